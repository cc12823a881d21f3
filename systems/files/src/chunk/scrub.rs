//! The scrub: a node reads and verifies all its replicas in rounds, so that what its disk has lost is
//! found while other replicas are good.
//!
//! What it finds is treated as if a reader had found it: the store notes it, the next heartbeat tells
//! the leader, and the leader has the replica made anew.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use onefold_files_core::chunk::{ChunkError, ReplicaReport};
use onefold_transport::Router;
use onefold_types::{ChunkId, Timestamp};
use onefold_worker::Worker;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::folder::SCRUB;
use super::methods::ScrubNow;
use super::store::ChunkStore;
use crate::api::Scrub;
use crate::api::limits::PIECE_BYTES_MAX;

/// A round takes no longer, however much the node holds. Until it ends, a second replica may be lost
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

/// One round over all replicas, by ascending chunk. Kept on disk, so that restarts do not bring it
/// back to its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Round {
    progress: Scrub,
    /// All replicas up to this chunk were verified.
    after: Option<ChunkId>,
    /// Somebody asked for it, and waits.
    is_asked: bool,
}

impl Round {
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

/// Verifies a node's replicas. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Scrubber(Arc<Inner>);

struct Inner {
    store: ChunkStore,
    /// Where the round is written down.
    path: PathBuf,
    round: Mutex<Round>,
    asked: Notify,
}

/// What the system's clock shows.
pub(crate) fn wall_time() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

impl Scrubber {
    /// A scrubber of the replicas in a folder, which goes on where the last one was. Blocks.
    pub(crate) fn open(store: ChunkStore, folder: &Path) -> Self {
        let path = folder.join(SCRUB);
        // Without it, or with one that a crash has cut off, a round begins.
        let round = fs::read(&path).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
        let round = Mutex::new(round.unwrap_or_default());
        Self(Arc::new(Inner { store, path, round, asked: Notify::new() }))
    }

    /// How far the present round is, or the last one came.
    pub(crate) fn progress(&self) -> Scrub {
        self.0.round.lock().progress
    }

    /// Begins a fast round now, unless one runs. Answers when that round began.
    pub(crate) fn ask(&self) -> Timestamp {
        let mut round = self.0.round.lock();
        if !(round.progress.runs && round.is_asked) {
            // Another time than the last round's, which may have begun in this millisecond.
            let began = wall_time().max(round.progress.began.next());
            *round = Round::begin(began, self.0.store.used().1, true);
            self.0.asked.notify_one();
        }
        round.progress.began
    }

    /// Enters the scrubber's method into the node's router.
    pub(crate) fn register(&self, router: &mut Router) {
        let scrubber = self.clone();
        router.node_call::<ScrubNow, _, _>(move |_, (), _| {
            let began = scrubber.ask();
            async move { Ok((began, Bytes::new())) }
        });
    }

    /// Works until shutdown.
    pub(crate) async fn run(self, worker: Worker, shutdown: CancellationToken) {
        let work = async {
            let (mut saved, mut busy) = (Instant::now(), None);
            loop {
                let runs = self.progress().runs;
                busy = runs.then(|| busy.take().unwrap_or_else(|| worker.busy()));
                if runs {
                    self.verify_next().await;
                } else if self.0.round.lock().is_next_due(wall_time()) {
                    let bytes = self.0.store.used().1;
                    *self.0.round.lock() = Round::begin(wall_time(), bytes, false);
                } else {
                    let _ = tokio::time::timeout(IDLE, self.0.asked.notified()).await;
                }
                if saved.elapsed() >= SAVE_INTERVAL || (runs && !self.progress().runs) {
                    saved = Instant::now();
                    self.save().await;
                }
            }
        };
        shutdown.run_until_cancelled(work).await;
        self.save().await;
    }

    /// Verifies the next replica of the round, or ends it.
    async fn verify_next(&self) {
        let Round { after, progress: Scrub { began, .. }, .. } = *self.0.round.lock();
        let (page, _) = self.0.store.replicas().page(after, 1);
        let Some(replica) = page.first() else {
            let mut round = self.0.round.lock();
            // Somebody may just have asked for another one.
            if round.progress.began == began {
                round.progress.runs = false;
            }
            let Scrub { verified_bytes, damaged, .. } = round.progress;
            tracing::info!(verified_bytes, damaged, "all chunk replicas were verified");
            return;
        };
        let is_damaged = replica.damaged || !self.verify(replica, began).await;
        let mut round = self.0.round.lock();
        if round.progress.began == began {
            round.verified(replica.chunk, replica.length, is_damaged);
        }
    }

    /// Reads a replica at the round's pace; whether it is as it should be. One that cannot be read for
    /// another reason than damage, as when it is removed meanwhile, is left to the next round.
    async fn verify(&self, replica: &ReplicaReport, began: Timestamp) -> bool {
        let mut at = 0;
        while at < replica.length {
            let round = *self.0.round.lock();
            if round.progress.began != began {
                return true;
            }
            let step = (replica.length - at).min(PIECE_BYTES_MAX as u64);
            match self.0.store.verify(replica.chunk, at, step as usize).await {
                Ok(()) => {}
                Err(ChunkError::Corrupt { .. }) => return false,
                Err(ChunkError::NotFound { .. }) => {
                    return !self.0.store.report_if_lost(replica.chunk).await;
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

    async fn save(&self) {
        let (round, path) = (*self.0.round.lock(), self.0.path.clone());
        let write = move || -> io::Result<()> {
            let bytes = postcard::to_stdvec(&round).map_err(io::Error::other)?;
            // Not synced: what a crash takes away is work to be done again.
            let fresh = path.with_extension("new");
            fs::write(&fresh, bytes)?;
            fs::rename(&fresh, &path)
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::warn!(%error, "it was not written down how far the chunk replicas are verified");
        }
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
