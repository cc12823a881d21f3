//! One task: its attempts and its result.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};

use onefold_types::NodeId;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use super::names::{AttemptId, WorkerId};
use super::tally::Tally;
use crate::api::TaskName;

/// The durable fact that an attempt is a task's result. The names of its fields are a format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskRecord {
    /// The task.
    pub task: TaskName,
    /// The attempt.
    pub attempt: AttemptId,
    /// Where it ran; map output is there.
    pub worker: WorkerId,
    /// Its counters and warnings.
    pub tally: Box<Tally>,
}

impl Record for TaskRecord {
    const NAME: &'static str = "the result of the task";
}

/// An attempt under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Running {
    pub(super) worker: WorkerId,
    pub(super) since: u64,
    pub(super) permille: u32,
}

/// The attempt that is a task's result.
#[derive(Clone, Debug)]
pub(super) struct Done {
    pub(super) attempt: AttemptId,
    pub(super) worker: WorkerId,
    pub(super) tally: Box<Tally>,
    /// Whether it is on record.
    pub(super) recorded: bool,
    /// Whether its output file has its final name.
    pub(super) committed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Task {
    pub(super) done: Option<Done>,
    /// The tally of its last result that was lost.
    pub(super) lost_tally: Option<Box<Tally>>,
    pub(super) running: BTreeMap<AttemptId, Running>,
    /// Attempts that are over, so that a report that comes twice counts once.
    pub(super) ended: BTreeSet<AttemptId>,
    /// The number of the last attempt that this coordinator started.
    pub(super) last_number: u32,
    /// Attempts that failed through the user's code or data.
    pub(super) failed_by_user: u32,
    /// Attempts that failed for any reason.
    pub(super) failed: u32,
    pub(super) failed_on: BTreeSet<NodeId>,
    /// How often the output turned out to be unreadable.
    pub(super) fetch_failures: u32,
}

impl Task {
    /// Share of the task that is done, in thousandths.
    pub(super) fn permille(&self) -> u32 {
        match self.done {
            Some(_) => 1000,
            None => self.running.values().map(|running| running.permille).max().unwrap_or(0),
        }
    }
}
