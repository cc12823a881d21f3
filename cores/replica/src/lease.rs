//! The leader's lease as readers see it, who need not wake the consensus thread while it lasts.

use core::sync::atomic::{AtomicU64, Ordering};

use onefold_types::LogIndex;

/// What the consensus thread said last of one group.
///
/// It says it before anything leaves the node that follows from the same state: an answer, a message that
/// tells others what is committed, the request to take over. So whoever reads here after that has
/// reached anybody reads this or later news.
#[derive(Default)]
pub(crate) struct Lease {
    /// Until when nobody else leads, by the node's monotonic clock; 0 while that is not known.
    until: AtomicU64,
    commit: AtomicU64,
}

impl Lease {
    /// Notes until when this replica may answer reads, and what is committed.
    #[inline]
    pub(crate) fn publish(&self, until: Option<u64>, commit: LogIndex) {
        // In this order: a leader knows what is committed before it has a lease.
        self.commit.store(commit.get(), Ordering::SeqCst);
        self.until.store(until.unwrap_or(0), Ordering::SeqCst);
    }

    /// All that was acknowledged before `now` is committed up to here; `None` if others have to be asked.
    #[inline]
    pub(crate) fn committed(&self, now: u64) -> Option<LogIndex> {
        // The other way round, or what is committed might be from before this replica led.
        let is_held = now < self.until.load(Ordering::SeqCst);
        is_held.then(|| LogIndex(self.commit.load(Ordering::SeqCst)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_answers_until_it_ends() {
        let lease = Lease::default();
        assert_eq!(lease.committed(0), None);
        lease.publish(Some(100), LogIndex(7));
        assert_eq!(lease.committed(99), Some(LogIndex(7)));
        assert_eq!(lease.committed(100), None);
        lease.publish(None, LogIndex(9));
        assert_eq!(lease.committed(99), None);
    }
}
