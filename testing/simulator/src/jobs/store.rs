//! What is durable of a job, and the promises about it.

use std::collections::BTreeMap;

use onefold_mapreduce_core::api::TaskName;
use onefold_mapreduce_core::job::{AttemptId, Outcome, Policy, TaskRecord};
use onefold_types::NodeId;

use crate::random::Random;
use crate::violation::{Checked, Violation, ensure};

/// Why the attempts of a job with faulty code fail.
pub(super) const BAD_CODE: &str = "bad code";

/// The content of an output file: the map tasks whose whole output went in.
pub(super) type Content = Vec<u32>;

#[derive(Default)]
pub(super) struct StoredJob {
    pub(super) submitted_ms: u64,
    pub(super) hosts: Vec<Vec<NodeId>>,
    pub(super) reduces: u32,
    pub(super) policy: Policy,
    pub(super) has_bad_code: bool,
    pub(super) is_cancelled: bool,
    /// How many coordinators have taken it.
    pub(super) coordinators: u32,
    pub(super) records: BTreeMap<TaskName, TaskRecord>,
    pub(super) temporary: BTreeMap<(TaskName, AttemptId), Content>,
    pub(super) committed: BTreeMap<TaskName, (AttemptId, Content)>,
    pub(super) has_ended: bool,
}

impl StoredJob {
    pub(super) fn draw(random: &mut Random, nodes: u64) -> Self {
        Self {
            submitted_ms: random.within(0..=10_000),
            hosts: (0..random.within(0..=20))
                .map(|_| vec![NodeId(random.within(0..=nodes))])
                .collect(),
            reduces: random.within(0..=5) as u32,
            policy: Policy {
                user: random.pick(&["ann", "bob"]).to_owned(),
                attempts_max: [random.pick(&[1, 4, 4]); 2],
                is_speculative: [random.chance(800), random.chance(800)],
            },
            has_bad_code: random.chance(200),
            ..Self::default()
        }
    }

    /// Renames an attempt's file, and answers whether the task has a committed one.
    pub(super) fn commit(&mut self, task: TaskName, attempt: AttemptId) -> Result<bool, Violation> {
        if let Some(content) = self.temporary.remove(&(task, attempt)) {
            self.committed.entry(task).or_insert((attempt, content));
        }
        let Some((kept, _)) = self.committed.get(&task) else { return Ok(false) };
        ensure(*kept == attempt, "one attempt at a task is committed", || {
            format!("{task}: {kept}, then {attempt}")
        })?;
        Ok(true)
    }

    /// `counted` is the job's sum of a counter that each attempt sets to 1.
    pub(super) fn end(&mut self, outcome: &Outcome, counted: u64) -> Checked {
        self.has_ended = true;
        let has_cause = match outcome {
            Outcome::Succeeded => return self.check_result(counted),
            Outcome::Failed { reason } => reason.contains(BAD_CODE),
            Outcome::Cancelled => self.is_cancelled,
        };
        ensure(has_cause, "only its user keeps a job from succeeding", || format!("{outcome:?}"))
    }

    fn check_result(&self, counted: u64) -> Checked {
        let maps = self.hosts.len() as u32;
        let expected: Vec<Content> = match self.reduces {
            0 => (0..maps).map(|map| vec![map]).collect(),
            reduces => vec![(0..maps).collect(); reduces as usize],
        };
        let is_whole = self.committed.values().map(|(_, content)| content).eq(&expected);
        ensure(is_whole, "the result has all input once", || {
            format!("{maps} maps: {:?}", self.committed)
        })?;
        // The counters of a map task are lost if its worker and the coordinator die before it is on record.
        let tasks = u64::from(maps + self.reduces);
        let is_right = counted == tasks || (counted < tasks && self.coordinators > 1);
        ensure(is_right, "each task counts once", || format!("{counted} of {tasks}"))
    }
}
