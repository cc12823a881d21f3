//! Backup attempts for tasks that hold up the end (MapReduce paper, section 3.6).

use alloc::vec::Vec;

use super::{Job, WorkerId};
use crate::api::{TaskKind, TaskName};

/// No backup is started for an attempt younger than this.
const BACKUP_AGE_MS_MIN: u64 = 10_000;

/// A straggler has taken this many times the median of the finished tasks (MapReduce paper,
/// section 3.6).
const BACKUP_AGE_MEDIANS: u64 = 2;

impl Job {
    /// A task whose only attempt, on another node, takes suspiciously long.
    pub(super) fn straggler(&self, kind: TaskKind, worker: WorkerId) -> Option<TaskName> {
        let attempts = self.by_age.iter();
        let attempts = attempts.map(|&(since, task, _)| (self.now.saturating_sub(since), task));
        let has_one_attempt_elsewhere = |task: TaskName| {
            let Some(state) = self.task(task) else { return false };
            state.running.len() == 1
                && state.running.values().all(|only| only.worker.node != worker.node)
        };
        let (age, task) = attempts
            .take_while(|&(age, _)| age >= BACKUP_AGE_MS_MIN)
            .find(|&(_, task)| task.kind == kind && has_one_attempt_elsewhere(task))?;
        let mut durations: Vec<u64> = self.durations[kind as usize].iter().copied().collect();
        if durations.is_empty() {
            return None;
        }
        let middle = durations.len() / 2;
        let (_, median, _) = durations.select_nth_unstable(middle);
        (age > BACKUP_AGE_MEDIANS * *median).then_some(task)
    }
}
