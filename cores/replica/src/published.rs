//! What anybody may know of a group without waiting for a round of consensus.

use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use onefold_types::LogIndex;

use crate::lease::Lease;
use crate::metrics::{Counter, GroupCounters};

/// Numbers of one group, which [`Consensus`](crate::consensus::Consensus) keeps up to date.
#[derive(Default)]
pub struct Published {
    /// What was counted.
    pub counters: GroupCounters,
    /// Bytes of its entries on their way to the log. The driver counts them.
    pub unsynced: Counter,
    pub(crate) lease: Lease,
    pub(crate) last: Counter,
    pub(crate) is_quiet: AtomicBool,
    is_state_lost: AtomicBool,
    is_retired: AtomicBool,
    losses: AtomicU64,
}

impl Published {
    /// While this replica holds the lease: all that was acknowledged before now is committed up to here.
    #[inline]
    pub fn committed_under_lease(&self, now_micros: u64) -> Option<LogIndex> {
        self.lease.committed(now_micros)
    }

    /// The last entry in this replica's log.
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.last.get())
    }

    /// The group is silent, since nothing happens.
    pub fn is_quiet(&self) -> bool {
        self.is_quiet.load(Ordering::Acquire)
    }

    /// The state is lost, and waits for a snapshot.
    #[inline]
    pub fn is_state_lost(&self) -> bool {
        self.is_state_lost.load(Ordering::SeqCst)
    }

    /// How often the state was lost so far; none while it is.
    #[inline]
    pub fn losses(&self) -> Option<u64> {
        let losses = self.losses.load(Ordering::SeqCst);
        (!self.is_state_lost()).then_some(losses)
    }

    /// From now on the state is not shown to anybody, until it is whole again.
    pub fn set_state_lost(&self) {
        if !self.is_state_lost.swap(true, Ordering::SeqCst) {
            self.losses.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// The replica has left its group and given up its state.
    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::SeqCst)
    }

    /// From now on the replica is retired, until it is whole again.
    pub fn set_retired(&self) {
        self.is_retired.store(true, Ordering::SeqCst);
        self.set_state_lost();
    }

    /// A snapshot made the state whole.
    pub(crate) fn set_whole(&self) {
        self.is_retired.store(false, Ordering::SeqCst);
        self.is_state_lost.store(false, Ordering::SeqCst);
    }
}
