//! What holds of one server between any two steps.
//!
//! Properties of a whole group (figure 3 of the paper) are the simulator's to check.

use crate::{Raft, Role};

impl Raft {
    /// Always on: this server alone keeps the order of its indexes, whatever its peers send.
    pub(crate) fn assert_indexes_in_order(&self) {
        assert!(self.applied <= self.handed, "only entries that were handed out are applied");
        assert!(self.handed <= self.commit, "only committed entries are handed out");
        assert!(self.commit <= self.log.last_index(), "the log reaches the commit index");
    }

    /// Checks what a server knows against itself, in time that grows with its appends in flight.
    ///
    /// For simulators and tests. Nodes do not call it, since some of it relies on correct peers.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn check_invariants(&self) {
        self.assert_indexes_in_order();
        assert!(self.log.snapshot().index <= self.commit, "only committed entries are compacted");
        assert!(self.log.last_term() <= self.term, "no entry is of a later term than its server");
        let unapplied_bytes = self.log.bytes_between(self.applied.next(), self.handed);
        assert_eq!(self.unapplied_bytes, unapplied_bytes, "unapplied bytes equal their entries");
        if self.role != Role::Leader {
            assert!(self.progress.is_empty(), "only a leader tracks followers");
            assert!(self.transferee.is_none(), "only a leader transfers leadership");
            return;
        }
        assert_eq!(self.leader, Some(self.config.id), "a leader knows that it leads");
        assert_eq!(self.vote, Some(self.config.id), "a leader voted for itself");
        assert_eq!(self.log.last_term(), self.term, "a leader's log ends in its own term");
        for progress in self.progress.values() {
            progress.check_invariants(self.log.last_index());
        }
    }
}
