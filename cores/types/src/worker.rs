//! What operators see of a node's background workers. The handle that records it is in `onefold-worker`.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// What a worker is doing. Ordered by how much it needs an operator's attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WorkerState {
    /// It waits for work.
    Idle,
    /// It has work in progress.
    Busy,
    /// Its last attempt failed, and it will try again.
    Failing,
}

impl WorkerState {
    /// The name in tables and in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Busy => "busy",
            Self::Failing => "failing",
        }
    }
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerError {
    /// When it failed.
    pub at: Timestamp,
    /// Why.
    pub message: String,
}

impl WorkerError {
    #[doc(hidden)]
    pub fn new(at: Timestamp, message: String) -> Self {
        Self { at, message }
    }
}

/// A worker at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerStatus {
    /// Lower-case words with hyphens, such as `chunk-repair`.
    pub name: String,
    /// What it is doing.
    pub state: WorkerState,
    /// When it entered that state, by its node's clock.
    pub since: Timestamp,
    /// Seconds in that state, by a monotonic clock.
    pub elapsed_s: u64,
    /// Failed attempts since the process started.
    pub errors_total: u64,
    /// The last of them, even if later attempts succeeded.
    pub last_error: Option<WorkerError>,
}

impl WorkerStatus {
    /// A worker that has just entered its state, and has never failed.
    #[doc(hidden)]
    pub fn new(name: String, state: WorkerState, since: Timestamp) -> Self {
        Self { name, state, since, elapsed_s: 0, errors_total: 0, last_error: None }
    }

    /// Combines two instances of one worker, such as those of two keyspaces. The result has the more urgent
    /// state, and the errors of both.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        let (mut shown, rest) =
            if self.urgency() >= other.urgency() { (self, other) } else { (other, self) };
        shown.errors_total += rest.errors_total;
        if shown.state != WorkerState::Failing && rest.failed_at() > shown.failed_at() {
            shown.last_error = rest.last_error;
        }
        shown
    }

    fn urgency(&self) -> (WorkerState, u64) {
        // All instances have been idle only since the last one became so.
        let age = if self.state == WorkerState::Idle { !self.elapsed_s } else { self.elapsed_s };
        (self.state, age)
    }

    fn failed_at(&self) -> Option<Timestamp> {
        self.last_error.as_ref().map(|error| error.at)
    }
}

#[cfg(test)]
mod tests {
    use super::WorkerState::{Busy, Failing, Idle};
    use super::*;

    #[test]
    fn merged_instances_show_the_most_urgent_one_with_its_own_error() {
        let status = |state, elapsed_s, failed_at| WorkerStatus {
            elapsed_s,
            errors_total: 1,
            last_error: Some(WorkerError::new(Timestamp(failed_at), String::new())),
            ..WorkerStatus::new("compaction".to_owned(), state, Timestamp(0))
        };
        for (one, other, expected) in [
            (status(Failing, 90, 1), status(Busy, 99, 2), (Failing, 90, 1)),
            (status(Failing, 90, 1), status(Failing, 5, 2), (Failing, 90, 1)),
            (status(Idle, 90, 2), status(Idle, 5, 1), (Idle, 5, 2)),
        ] {
            for merged in [one.clone().merge(other.clone()), other.merge(one)] {
                let failed_at = merged.last_error.expect("both had one").at.get();
                assert_eq!((merged.state, merged.elapsed_s, failed_at), expected);
                assert_eq!(merged.errors_total, 2);
            }
        }
    }
}
