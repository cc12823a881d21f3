//! The history of a running replica, for comparisons that the group's own messages cannot make.

use onefold_replica_core::frames::encode_summary;
use onefold_types::NodeId;

use crate::{Group, History, LogSummary, ReplicaError};

impl Group {
    /// The history of the entries that this replica has applied.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn history(&self) -> Result<History, ReplicaError> {
        self.cell.generations.history()
    }

    /// The history of the applied entries, as another replica [compares](Self::compare) it.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn summary(&self) -> Result<LogSummary, ReplicaError> {
        Ok(LogSummary::of_committed(self.history()?, self.status().voters))
    }

    /// Compares this replica with that of another node. If they have forked, this one ignores the other from now on,
    /// or stops its host.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn compare(&self, node: NodeId, theirs: LogSummary) -> Result<(), ReplicaError> {
        // A summary that fits admits nobody, since it lacks the entries that are not applied yet.
        if theirs.is_bounded() && self.summary()?.has_forked_from(&theirs) {
            self.shared.inbox.deliver(node, encode_summary(self.id(), theirs));
        }
        Ok(())
    }
}
