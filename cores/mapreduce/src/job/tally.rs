//! What a task tells about its result.

use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use crate::api::{Counters, Warnings};

/// What an attempt that succeeded adds to its job's state, or the sum over several. The names of its fields are a
/// format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// What it counted.
    pub counters: Counters,
    /// What the job's user should know.
    #[serde(skip_serializing_if = "Warnings::is_empty")]
    pub warnings: Warnings,
}

impl Record for Tally {
    const NAME: &'static str = "the report of the task";
}

impl Tally {
    pub(super) fn merge(&mut self, other: &Self) {
        self.counters.merge(&other.counters);
        self.warnings.merge(&other.warnings);
    }

    pub(super) fn subtract(&mut self, other: &Self) {
        self.counters.subtract(&other.counters);
        self.warnings.subtract(&other.warnings);
    }
}
