//! What a reader asks of a replica.

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consistency {
    /// Shows every write that was acknowledged anywhere before the read began (Raft dissertation,
    /// section 6.4).
    Linearizable,
    /// Shows every write that was acknowledged longer ago than this.
    BoundedStale(Duration),
    /// Whatever this replica has applied.
    Local,
}
