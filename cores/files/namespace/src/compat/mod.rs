//! What exists only because replicas of earlier releases read the log, or have written it.

mod commands;

pub use commands::not_yet;

use onefold_types::{ClusterTime, Feature};

use super::state::Change;

/// The level of a command. Release 0.4.0 names none, but only its commands have a reversible time. Those of earlier
/// releases cannot be told apart, and count as level 0.
pub(crate) fn level_of(named: Option<u32>, time: ClusterTime) -> u32 {
    let unnamed = if time.is_reversible { Feature::ReversibleTime.level() } else { 0 };
    named.unwrap_or(unnamed)
}

impl Change<'_> {
    /// Whether this command is of level 4 or a later one.
    pub(crate) fn is_at_level_4(&self) -> bool {
        self.level >= 4
    }

    /// Whether this command may tell a damaged header from an absent one, which replicas of 0.3.0 do not.
    pub(crate) fn sees_damage(&self) -> bool {
        self.is_at_level_4()
    }
}
