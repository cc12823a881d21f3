//! Times the same small write, sync and read on each disk, so that disks can be compared whatever else they do.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};

use super::queue::{Progress, Queue};

const PROBE_BYTES: usize = 4096;

/// Rounds of a probe on a disk that is slow. One that is limited to a few operations a second passes a single round
/// once nothing else uses it.
const ROUNDS_WHEN_SLOW: u32 = 8;

/// A busy disk is not a slow one: so many operations in the queue, and so many bytes moved meanwhile, each excuse
/// one more latency of the probe.
const QUEUED_PER_LATENCY: u64 = 8;
const BYTES_PER_LATENCY: u64 = 1 << 20;

/// The probe of one disk.
#[derive(Default)]
pub(super) struct Probe {
    /// It has no name, so a crash leaves nothing behind. Locked across I/O, and only on the disk's threads.
    file: Mutex<Option<File>>,
    state: Mutex<State>,
    moved_bytes: AtomicU64,
}

#[derive(Default)]
struct State {
    running: Option<Run>,
    /// None after a failure, as on a full disk.
    last: Option<Duration>,
}

#[derive(Clone, Copy)]
struct Run {
    began: Instant,
    rounds: u32,
    queued: u64,
    moved_bytes: u64,
}

impl Probe {
    /// Counts bytes that the disk has read or written for others.
    pub(super) fn count(&self, bytes: usize) {
        self.moved_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The latency of the last run, or of the one under way if that is longer already. Begins the next one, and
    /// does not block.
    pub(super) fn sample(
        self: &Arc<Self>,
        queue: &Arc<Queue>,
        folder: PathBuf,
        is_slow: bool,
    ) -> Option<Duration> {
        let mut state = self.state.lock();
        if let Some(run) = state.running {
            return state.last.max(Some(self.latency(run)));
        }
        let run = Run {
            began: Instant::now(),
            rounds: if is_slow { ROUNDS_WHEN_SLOW } else { 1 },
            queued: queue.pending(),
            moved_bytes: self.moved_bytes.load(Ordering::Relaxed),
        };
        state.running = Some(run);
        let probe = self.clone();
        drop(queue.spawn(move |progress| {
            let outcome = probe.run(&folder, run.rounds, progress);
            let last = outcome.ok().map(|()| probe.latency(run));
            *probe.state.lock() = State { running: None, last };
        }));
        state.last
    }

    /// Lets go of the disk. Blocks.
    pub(super) fn close(&self) {
        self.file.lock().take();
    }

    fn latency(&self, run: Run) -> Duration {
        let moved_bytes = self.moved_bytes.load(Ordering::Relaxed) - run.moved_bytes;
        let per_round = moved_bytes / u64::from(run.rounds);
        let load = 1 + run.queued / QUEUED_PER_LATENCY + per_round / BYTES_PER_LATENCY;
        run.began.elapsed() / run.rounds / u32::try_from(load).unwrap_or(u32::MAX)
    }

    fn run(&self, folder: &Path, rounds: u32, progress: Progress<'_>) -> io::Result<()> {
        let mut kept = self.file.lock();
        let file = kept.take().map_or_else(|| tempfile::tempfile_in(folder), Ok)?;
        let mut block = [0; PROBE_BYTES];
        for _ in 0..rounds {
            // A file system that compresses would store nothing for zeros.
            rand::fill(&mut block);
            file.write_all_at(&block, 0)?;
            onefold_disk::sync_data(&file, folder)?;
            let _ = fadvise(&file, 0, None, Advice::DontNeed);
            file.read_exact_at(&mut block, 0)?;
            progress();
        }
        *kept = Some(file);
        Ok(())
    }
}
