//! What the leader of a store does by itself: it counts the time of leases, removes compacted
//! history, and keeps the store within what was chosen for it.

mod lease_table;
mod options;
mod upkeep;

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::Term;

use crate::store::Position;
use crate::store::command::Command;
use crate::{LeaseId, Line};

pub use lease_table::{Found, Inherited, LeaseTable, TICK};
pub use options::{
    AutoCompaction, KvOptions, LEASE_CHECKPOINT_INTERVAL_DEFAULT, QUOTA_BYTES_DEFAULT,
    RETENTION_DEFAULT,
};
pub use upkeep::REVISIONS_KEPT_MIN;

/// A command that only a leader gives. It is no [`Change`](crate::store::Change) and cannot be
/// deserialized, so that no client's request can carry it.
#[derive(Debug)]
pub struct LeaderCommand(Command);

impl LeaderCommand {
    /// What a [`fork`](Self::fork) skips: more revisions than a replica can be behind.
    pub const FORK_REVISIONS_SKIPPED: u64 = 1_000_000_000;

    /// The leader of this term counts the time of leases from now on, and no earlier one does.
    pub fn lead(term: Term) -> Self {
        Self(Command::Lead(term))
    }

    /// Ends a lease whose time is over.
    pub fn expire(id: LeaseId, term: Term) -> Self {
        Self(Command::LeaseExpire { id, term })
    }

    /// Notes the seconds that leases have left; 0 for all of a lease's time.
    pub fn checkpoint(term: Term, left: Vec<(LeaseId, i64)>) -> Self {
        Self(Command::LeaseCheckpoint { term, left })
    }

    /// Removes what at most so many compacted events have left in the table.
    pub fn sweep(events_max: u32) -> Self {
        Self(Command::Sweep { events_max })
    }

    /// Has a store that may have lost its newest revisions go on as the history `line`, after all of those.
    pub fn fork(line: Line) -> Self {
        Self(Command::Fork { skipped: Self::FORK_REVISIONS_SKIPPED, line })
    }

    /// Sets the quota or gives up history, if that is due at this tick. A tick is a second.
    pub fn upkeep(options: &KvOptions, position: &Position, tick: u64) -> Option<Self> {
        upkeep::due(options, position, tick).map(Self)
    }

    /// The bytes for the log.
    pub fn encode(&self) -> Bytes {
        self.0.encode()
    }
}
