//! What the system says of the disk and the open files, now and over the last hour.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use onefold_admin::doctor::{Disk, Machine, OpenFiles, Syncs};
use onefold_worker::{Worker, blocking};
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};

use crate::status::Storage;

/// When the first of the node's certificates expires, in seconds since 1970.
pub type CertificateExpiry = Arc<dyn Fn() -> Option<u64> + Send + Sync>;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
const SAMPLES_MAX: usize = 60;
/// Syncs are judged over so many of the newest, so that a disk which was replaced is soon forgiven.
const SYNC_SAMPLES: usize = 10;

/// How the disk was in each of the last minutes, the oldest first.
#[derive(Default)]
pub struct DiskHistory(Mutex<VecDeque<Sample>>);

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    free_bytes: u64,
    syncs: Syncs,
}

impl DiskHistory {
    fn add(&self, sample: Sample) {
        let mut samples = self.0.lock();
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    /// The syncs of the last minutes, of all that there were.
    fn recent(&self, all: Syncs) -> Syncs {
        let samples = self.0.lock();
        samples.iter().nth_back(SYNC_SAMPLES).map_or(all, |earlier| all.since(earlier.syncs))
    }

    /// What was filled in the calmer half of the last hour: one large upload is no pace.
    fn filled(&self) -> Option<(u64, Duration)> {
        let samples = self.0.lock();
        let (last, middle) = (samples.get(SAMPLES_MAX - 1)?, &samples[SAMPLES_MAX / 2]);
        let between = |from: &Sample, to: &Sample| {
            (from.free_bytes.saturating_sub(to.free_bytes), to.at - from.at)
        };
        Some(between(&samples[0], middle).min(between(middle, last)))
    }
}

/// Keeps the history. Never ends.
pub(crate) async fn sample(history: &DiskHistory, storage: &Storage, worker: &Worker) {
    let take_sample = || async {
        let path = storage.data_dir.path().to_owned();
        let disk = blocking(move || disk_of(&path)).await;
        let free_bytes =
            disk.ok_or("the data directory's file system does not tell its size")?.free_bytes;
        history.add(Sample { at: Instant::now(), free_bytes, syncs: syncs(storage) });
        Ok::<(), &str>(())
    };
    worker.run_every(SAMPLE_INTERVAL, take_sample).await;
}

/// How the machine is; nothing while the runtime shuts down.
pub(crate) async fn read(history: &DiskHistory, storage: &Storage) -> Option<Machine> {
    let path = storage.data_dir.path().to_owned();
    let ask =
        move || (disk_of(&path), std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count));
    let (disk, open) = tokio::task::spawn_blocking(ask).await.ok()?;
    Some(Machine {
        disk,
        filled: history.filled(),
        syncs: history.recent(syncs(storage)),
        open_files: OpenFiles { open: open as u64, limit: getrlimit(Resource::Nofile).current },
    })
}

fn syncs(storage: &Storage) -> Syncs {
    storage.log.status().fsync_durations.into()
}

/// The size and free space of the disk that holds `path`, if the system reports them.
pub fn disk_of(path: &Path) -> Option<Disk> {
    let disk = rustix::fs::statvfs(path).ok()?;
    Some(Disk {
        size_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
        free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
    })
}

/// Milliseconds since 1970.
pub(crate) fn clock_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(minutes: u32, free_bytes: impl Fn(u64) -> u64) -> DiskHistory {
        let (history, began) = (DiskHistory::default(), Instant::now());
        for minute in 0..minutes {
            history.add(Sample {
                at: began + SAMPLE_INTERVAL * minute,
                free_bytes: free_bytes(minute.into()),
                syncs: Syncs { count: minute.into(), ..Syncs::default() },
            });
        }
        history
    }

    #[test]
    fn a_pace_is_what_went_on_for_an_hour() {
        let steady = |minute| 1000 - minute;
        assert_eq!(history(59, steady).filled(), None);
        assert_eq!(history(200, steady).filled(), Some((29, SAMPLE_INTERVAL * 29)));
        let once = history(60, |minute| if minute < 50 { 1000 } else { 100 });
        assert_eq!(once.filled().map(|(bytes, _)| bytes), Some(0));
    }

    #[test]
    fn only_recent_syncs_count() {
        let all = Syncs { count: 200, ..Syncs::default() };
        assert_eq!(history(3, |_| 0).recent(all).count, 200);
        assert_eq!(history(200, |_| 0).recent(all).count, 11);
    }
}
