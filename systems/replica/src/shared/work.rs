//! What the consensus thread hands to an apply thread.

use std::sync::Arc;

use onefold_raft::{Entry, SnapshotMark};
use onefold_replica_core::consensus;
use onefold_types::GroupId;

use super::cell::GroupCell;
use super::inbox::Proposer;
use crate::state::GroupState;

pub(crate) type Waiter = consensus::Waiter<Proposer>;

/// One item in the queue of an apply thread.
pub(crate) enum Work {
    /// Apply these entries, and answer who waits for them; both in the order of the log.
    Apply { group: GroupId, entries: Vec<Entry>, waiters: Vec<Waiter> },
    /// Replace the state by the staged snapshot.
    Install { group: GroupId, mark: SnapshotMark },
    /// A group is on this thread from now on.
    Host { cell: Arc<GroupCell>, state: Box<GroupState> },
    /// A group is on this node no more.
    Abandon { group: GroupId },
    /// Give the state up, since it is wrong or the replica retires. Nothing is to be applied until a snapshot is installed.
    Discard { group: GroupId },
    /// Somebody wants to read what was committed.
    Hurry { group: GroupId },
    /// Do what came before this, and end.
    End,
}
