//! The scrub: all replicas of each disk are read and verified in rounds, so that what the disk has lost is
//! found while other replicas are good.
//!
//! What it finds is treated as if a reader had found it: the store notes it, the next heartbeat tells
//! the leader, and the leader has the replica made anew.

use std::convert::Infallible;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use onefold_files_chunkserver::{ChunkError, ReplicaReport};
use onefold_transport::Router;
use onefold_types::{ChunkId, Timestamp};
use onefold_worker::Worker;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::disk::Disk;
use super::folder::SCRUB;
use super::methods::ScrubNow;
use super::store::ChunkStore;
use crate::api::Scrub;
use crate::api::limits::PIECE_BYTES_MAX;

/// A round takes no longer, however much the disk holds. Until it ends, a second replica may be lost
/// beside one that is damaged and not known to be.
const ROUND_MS: u64 = 14 * 86_400_000;

/// Rounds begin at least this far apart.
const ROUNDS_APART_MS: u64 = 86_400_000;

/// Bytes read in a second even when fewer would do.
const BYTES_PER_SECOND_MIN: u64 = 4 << 20;

/// Bytes read in a second of a round that somebody asked for.
const BYTES_PER_SECOND_ASKED: u64 = 64 << 20;

/// How often it is written down where a round is. What was verified since is verified again after a
/// restart.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// How often it is looked whether a round is due.
const IDLE: Duration = Duration::from_secs(60);

/// How often it is looked whether all headers of a disk are read.
const UNREAD_INTERVAL: Duration = Duration::from_millis(100);

/// One round over a disk, by ascending chunk. Kept on disk, so that restarts do not bring it
/// back to its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Round {
    pub(super) progress: Scrub,
    /// All replicas up to this chunk were verified.
    after: Option<ChunkId>,
    /// Somebody asked for it, and waits.
    is_asked: bool,
}

impl Round {
    /// Where the last one in a folder was. Without its file, or with one that a crash has cut off, a new
    /// one is due. Blocks.
    pub(super) fn read(folder: &Path) -> Self {
        let bytes = fs::read(folder.join(SCRUB)).unwrap_or_default();
        postcard::from_bytes(&bytes).unwrap_or_default()
    }

    fn begin(now: Timestamp, bytes: u64, is_asked: bool) -> Self {
        let progress = Scrub { began: now, runs: true, bytes, ..Scrub::default() };
        Self { progress, after: None, is_asked }
    }

    /// Whether the next round is to begin.
    fn is_next_due(&self, now: Timestamp) -> bool {
        !self.progress.runs && now.0.saturating_sub(self.progress.began.0) >= ROUNDS_APART_MS
    }

    /// So many bytes a second end the round in time.
    fn bytes_per_second(&self, now: Timestamp) -> u64 {
        if self.is_asked {
            return BYTES_PER_SECOND_ASKED;
        }
        let left = self.progress.bytes.saturating_sub(self.progress.verified_bytes);
        let passed_ms = now.0.saturating_sub(self.progress.began.0);
        let left_s = (ROUND_MS.saturating_sub(passed_ms) / 1000).max(1);
        (left / left_s).max(BYTES_PER_SECOND_MIN)
    }

    fn verified(&mut self, chunk: ChunkId, bytes: u64, is_damaged: bool) {
        self.after = Some(chunk);
        self.progress.verified_bytes += bytes;
        self.progress.damaged += u64::from(is_damaged);
    }
}

/// The scrubs of a node's disks, as one. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Scrubber {
    store: ChunkStore,
    /// When the last round began that somebody asked for.
    asked: Arc<Mutex<Timestamp>>,
}

/// What the system's clock shows.
pub(crate) fn wall_time() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

impl Scrubber {
    pub(crate) fn new(store: ChunkStore) -> Self {
        Self { store, asked: Arc::default() }
    }

    /// How far the present rounds are, or the last ones came.
    pub(crate) fn progress(&self) -> Scrub {
        let asked = self.asked.lock();
        let all = self.store.disks().into_iter().map(|disk| disk.round.lock().progress);
        let sum = all.reduce(|sum, it| Scrub {
            began: sum.began.min(it.began),
            runs: sum.runs || it.runs,
            bytes: sum.bytes + it.bytes,
            verified_bytes: sum.verified_bytes + it.verified_bytes,
            damaged: sum.damaged + it.damaged,
        });
        let sum = sum.unwrap_or_default();
        // Who has asked does not wait for a disk that came back later.
        Scrub { began: sum.began.max(*asked), ..sum }
    }

    /// Begins a fast round on each disk where none runs. Answers the time by which they are known.
    pub(crate) fn ask(&self) -> Timestamp {
        let mut asked = self.asked.lock();
        let disks = self.store.disks();
        // Another time than that of any round, which may have begun in this millisecond.
        let later = disks.iter().map(|disk| disk.round.lock().progress.began.next());
        *asked = later.fold(wall_time().max(asked.next()), Timestamp::max);
        for disk in disks {
            let bytes = self.store.replicas().disk_usage(disk.id).bytes;
            let mut round = disk.round.lock();
            if !(round.progress.runs && round.is_asked) {
                *round = Round::begin(*asked, bytes, true);
                disk.round_asked.notify_one();
            }
        }
        *asked
    }

    /// Enters the scrubber's method into the node's router.
    pub(crate) fn register(&self, router: &mut Router) {
        let scrubber = self.clone();
        router.node_call::<ScrubNow, _, _>(move |_, (), _| {
            let began = scrubber.ask();
            async move { Ok((began, Bytes::new())) }
        });
    }
}

/// Scrubs a disk until this is dropped.
pub(super) async fn run(store: &ChunkStore, disk: &Arc<Disk>, worker: &Worker) -> Infallible {
    let usage = || store.replicas().disk_usage(disk.id);
    let is_running = || disk.round.lock().progress.runs;
    while usage().unread > 0 {
        tokio::time::sleep(UNREAD_INTERVAL).await;
    }
    let (mut saved, mut busy) = (Instant::now(), None);
    loop {
        let runs = is_running();
        busy = runs.then(|| busy.take().unwrap_or_else(|| worker.busy()));
        if runs {
            verify_next(store, disk).await;
            // Empty and damaged replicas wait for nothing.
            tokio::task::yield_now().await;
        } else if disk.round.lock().is_next_due(wall_time()) {
            let round = Round::begin(wall_time(), usage().bytes, false);
            *disk.round.lock() = round;
        } else {
            let _ = tokio::time::timeout(IDLE, disk.round_asked.notified()).await;
        }
        if saved.elapsed() >= SAVE_INTERVAL || (runs && !is_running()) {
            saved = Instant::now();
            save(disk).await;
        }
    }
}

/// Verifies the next replica of the round, or ends it.
async fn verify_next(store: &ChunkStore, disk: &Disk) {
    let Round { after, progress: Scrub { began, .. }, .. } = *disk.round.lock();
    let next = store.replicas().next_on(disk.id, after);
    let Some(replica) = next else {
        let mut round = disk.round.lock();
        // Somebody may just have asked for another one.
        if round.progress.began == began {
            round.progress.runs = false;
        }
        let Scrub { verified_bytes, damaged, .. } = round.progress;
        let folder = disk.files.folder().path().display();
        tracing::info!(%folder, verified_bytes, damaged, "all chunk replicas were verified");
        return;
    };
    let is_damaged = replica.damaged || !verify(store, disk, &replica, began).await;
    let mut round = disk.round.lock();
    if round.progress.began == began {
        round.verified(replica.chunk, replica.length, is_damaged);
    }
}

/// Reads a replica at the round's pace; whether it is as it should be. One that cannot be read for
/// another reason than damage, as when it is removed meanwhile, is left to the next round.
async fn verify(
    store: &ChunkStore,
    disk: &Disk,
    replica: &ReplicaReport,
    began: Timestamp,
) -> bool {
    if let Some(recorded) = store.recorded_checksum(replica.chunk).await
        && let Err(ChunkError::Corrupt { .. }) = store.check_fragment(replica.chunk, recorded).await
    {
        return false;
    }
    let mut at = 0;
    while at < replica.length {
        let round = *disk.round.lock();
        if round.progress.began != began {
            return true;
        }
        let step = (replica.length - at).min(PIECE_BYTES_MAX as u64);
        match store.verify(replica.chunk, at, step as usize).await {
            Ok(()) => {}
            Err(ChunkError::Corrupt { .. } | ChunkError::Foreign { .. }) => return false,
            Err(ChunkError::NotFound { .. }) => {
                return !store.report_if_lost(replica.chunk).await;
            }
            Err(error) => {
                tracing::debug!(%error, "a chunk replica was not verified");
                return true;
            }
        }
        at += step;
        let pause = step as f64 / round.bytes_per_second(wall_time()) as f64;
        tokio::time::sleep(Duration::from_secs_f64(pause)).await;
    }
    true
}

/// Writes down where a disk's round is.
pub(super) async fn save(disk: &Arc<Disk>) {
    let (round, target) = (*disk.round.lock(), disk.clone());
    let written = disk.queue.run(move |_| {
        let folder = target.files.folder();
        folder.check_present().map_err(io::Error::other)?;
        let (path, bytes) =
            (folder.path().join(SCRUB), postcard::to_stdvec(&round).map_err(io::Error::other)?);
        // Not synced: what a crash takes away is work to be done again.
        let fresh = path.with_extension("new");
        fs::write(&fresh, bytes)?;
        fs::rename(&fresh, &path)
    });
    if let Err(error) = written.await {
        disk.is_suspect.store(true, Ordering::Relaxed);
        tracing::warn!(%error, "it was not written down how far the chunk replicas are verified");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn a_round_ends_in_time_whatever_there_is() {
        let began = Timestamp(7 * DAY_MS);
        let small = Round::begin(began, 1 << 30, false);
        assert_eq!(small.bytes_per_second(began), BYTES_PER_SECOND_MIN);
        let mut large = Round::begin(began, 20 << 40, false);
        let rate = large.bytes_per_second(began);
        assert!(rate * ROUND_MS / 1000 >= (20 << 40) - ROUND_MS, "{rate}");
        large.verified(ChunkId(1), 5 << 40, false);
        let late = large.bytes_per_second(Timestamp(began.0 + 7 * DAY_MS));
        assert!(late > rate, "it has lost time");
        assert_eq!(Round::begin(began, 1, true).bytes_per_second(began), BYTES_PER_SECOND_ASKED);
    }

    #[test]
    fn the_next_round_begins_a_day_after_the_last_one_did() {
        assert!(Round::default().is_next_due(Timestamp(DAY_MS)));
        let mut round = Round::begin(Timestamp(DAY_MS), 0, false);
        assert!(!round.is_next_due(Timestamp(9 * DAY_MS)), "it runs");
        round.progress.runs = false;
        assert!(!round.is_next_due(Timestamp(2 * DAY_MS - 1)));
        assert!(round.is_next_due(Timestamp(2 * DAY_MS)));
    }
}
