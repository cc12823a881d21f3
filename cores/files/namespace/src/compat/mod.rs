//! What exists only because replicas of earlier releases read the log, or have written it.

mod commands;

pub use commands::not_yet;

use super::state::Change;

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
