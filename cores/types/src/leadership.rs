//! What a replica knows of its group's leader.

use crate::{NodeId, Term};

/// Who leads a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The term.
    pub term: Term,
    /// Whether this replica is the leader.
    pub is_self: bool,
}
