//! What a store tells its driver.

use alloc::vec::Vec;

use onefold_types::Revision;

use super::AuthState;
use crate::{Event, LeaseId};

/// All that one revision changed, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevisionEvents {
    /// The revision.
    pub revision: Revision,
    /// At least one. Each has its `prev_kv`, whether watchers want it or not.
    pub events: Vec<Event>,
    /// Whether each `prev_kv` has its value, too. Those of many large ones are in the history only, and
    /// those of all large ones unless the observer [wants them](Observer::wants_previous_values).
    pub is_whole: bool,
}

/// What happened to a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseChange {
    /// It exists from now on.
    Granted {
        /// The lease.
        id: LeaseId,
        /// Seconds to live after each keep-alive.
        ttl_seconds: i64,
    },
    /// Its time is over, and some of its keys are gone.
    Ending(LeaseId),
    /// It is gone.
    Ended(LeaseId),
}

/// How far the store is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The newest revision.
    pub revision: Revision,
    /// The oldest readable revision.
    pub compacted: Revision,
    /// Whether compacted history waits to be removed.
    pub sweep_is_due: bool,
    /// The bound on the store's room in bytes; 0 for none.
    pub quota_bytes: u64,
    /// Whether growth is refused.
    pub is_full: bool,
    /// Whether all writes are refused, and no lease ends.
    pub is_closed: bool,
    /// How many loads have replaced the history. Each gives earlier revisions another meaning.
    pub loads: u64,
}

/// What a round of commands changed, once readers can see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    /// The revisions that it made, in order.
    pub revisions: Vec<RevisionEvents>,
    /// What happened to leases, in order.
    pub leases: Vec<LeaseChange>,
    /// Users and roles, if they are others now.
    pub auth: Option<AuthState>,
    /// How far the store is now.
    pub position: Position,
}

/// Who hears what a store commits. Called on the thread that applies: it must not wait.
pub trait Observer: Send + 'static {
    /// A round is visible to readers.
    fn committed(&mut self, round: Round);

    /// The whole state is another one.
    fn restored(&mut self, position: Position, auth: &AuthState);

    /// Whether the events of the next round are to have the large values that they replace. Each takes a read of the
    /// table, which no cache helps with: nobody may have read it before.
    fn wants_previous_values(&self) -> bool {
        true
    }

    /// Whether it may hear of commits a few milliseconds late, and of many at once.
    fn accepts_batching(&self) -> bool {
        false
    }
}

/// Nobody listens.
impl Observer for () {
    fn committed(&mut self, _: Round) {}

    fn restored(&mut self, _: Position, _: &AuthState) {}
}
