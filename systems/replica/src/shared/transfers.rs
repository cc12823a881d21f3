//! The snapshots that a node is receiving, or has staged for its apply threads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use onefold_raft::SnapshotMark;
use onefold_replica_core::metrics::{SnapshotCounters, SnapshotMetrics};
use onefold_types::GroupId;
use tokio::sync::watch;

use super::lock;
use crate::state::{Generation, Staged, Staging};

/// The snapshots that are coming in or wait to be installed, at most one for each group; and the
/// counts of both directions.
#[derive(Default)]
pub(crate) struct Transfers {
    pub(crate) by_group: Mutex<BTreeMap<GroupId, Arc<Transfer>>>,
    pub(crate) counts: SnapshotCounters,
}

/// One snapshot on its way.
pub(crate) struct Transfer {
    pub(crate) id: u64,
    pub(crate) mark: SnapshotMark,
    pub(crate) generation: Generation,
    /// Held while a piece is written, so that pieces are written one after the other and none after
    /// the transfer was given up.
    pub(crate) received: Mutex<Received>,
    /// How many pieces are written. One that has overtaken others waits for this.
    pub(crate) pieces: watch::Sender<u64>,
}

pub(crate) struct Received {
    pub(crate) staging: Staging,
    pub(crate) last_piece_at: Instant,
    /// Given up, or taken to be installed.
    pub(crate) is_over: bool,
}

impl Transfer {
    pub(crate) fn new(staging: Staging) -> Self {
        Self {
            id: staging.transfer(),
            mark: staging.mark().clone(),
            generation: staging.generation(),
            pieces: watch::Sender::new(staging.position().pieces),
            received: Mutex::new(Received {
                staging,
                last_piece_at: Instant::now(),
                is_over: false,
            }),
        }
    }

    pub(crate) fn is_idle_for(&self, time: Duration) -> bool {
        // One whose piece is just being taken is not idle, and need not be waited for.
        self.received.try_lock().is_ok_and(|received| received.last_piece_at.elapsed() > time)
    }
}

impl Transfers {
    /// Takes the staged snapshot with this mark, to be installed. What else there is of the group
    /// stays: it is replaced by the next transfer.
    pub(crate) fn take_staged(&self, group: GroupId, mark: &SnapshotMark) -> Option<Staged> {
        let mut by_group = lock(&self.by_group);
        let transfer = by_group.get(&group).filter(|transfer| transfer.mark == *mark)?;
        let mut received = lock(&transfer.received);
        let staged = received.staging.staged()?;
        received.is_over = true;
        drop(received);
        by_group.remove(&group);
        Some(staged)
    }

    /// Ends the transfer of a group that is destroyed. Whoever would begin another one under the
    /// lock sees that.
    pub(crate) fn forget(&self, group: GroupId) {
        if let Some(transfer) = lock(&self.by_group).remove(&group) {
            lock(&transfer.received).is_over = true;
        }
    }

    /// The counts of both directions.
    pub(crate) fn metrics(&self) -> SnapshotMetrics {
        self.counts.values()
    }

    pub(crate) fn find(&self, group: GroupId, id: u64) -> Option<Arc<Transfer>> {
        lock(&self.by_group).get(&group).filter(|transfer| transfer.id == id).cloned()
    }
}
