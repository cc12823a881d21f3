//! The real scheduler, and a driver that carries out its actions in order, after a while.

use std::collections::VecDeque;

use onefold_mapreduce_core::api::{JobId, TaskKind};
use onefold_mapreduce_core::job::{Action, Job, Outcome, Scheduler};

use super::coverage::{Branch, FaultKind};
use super::sabotage::Sabotage;
use super::worker::COUNTER;
use super::world::World;
use crate::violation::Checked;

const HOLD_MS: u64 = 300;
const WORKER_TIMEOUT_MS: u64 = 1000;

pub(super) struct Coordinator {
    epoch: u64,
    scheduler: Scheduler,
    /// Each with the earliest time at which it is carried out.
    actions: VecDeque<(u64, JobId, Action)>,
}

impl Coordinator {
    pub(super) fn elect(epoch: u64, now_ms: u64) -> Self {
        Self {
            epoch,
            scheduler: Scheduler::new(now_ms, HOLD_MS, WORKER_TIMEOUT_MS),
            actions: VecDeque::new(),
        }
    }

    pub(super) fn step(&mut self, world: &mut World) -> Checked {
        self.scheduler.tick(world.now_ms);
        self.load_jobs(world);
        self.answer_heartbeats(world);
        world.jobs.keys().filter_map(|id| self.scheduler.job(*id)).for_each(Job::check_invariants);
        for (id, action) in self.scheduler.take_actions() {
            self.actions.push_back((world.now_ms + world.random.within(0..=400), id, action));
        }
        while !world.injects(FaultKind::CoordinatorCrash, 12) {
            let Some((_, id, action)) = self.actions.pop_front_if(|it| it.0 <= world.now_ms) else {
                return Ok(());
            };
            self.act(world, id, action)?;
        }
        *self = Self::elect(self.epoch + 1, world.now_ms);
        Ok(())
    }

    fn load_jobs(&mut self, world: &mut World) {
        let mut cancels = world.injects(FaultKind::Cancel, 1);
        let active = world
            .jobs
            .iter_mut()
            .filter(|(_, it)| it.submitted_ms <= world.now_ms && !it.has_ended);
        for (&id, stored) in active {
            stored.is_cancelled |= std::mem::take(&mut cancels);
            if let Some(job) = self.scheduler.job_mut(id) {
                if stored.is_cancelled {
                    job.cancel();
                }
                continue;
            }
            let mut records = Vec::from_iter(stored.records.values().cloned());
            if world.sabotage == Some(Sabotage::OutputKeptTwice) {
                records.retain(|record| record.task.kind == TaskKind::Map);
            }
            let mut job =
                Job::new(self.epoch, world.now_ms, stored.hosts.clone(), stored.reduces, records);
            job.policy = stored.policy.clone();
            stored.coordinators += 1;
            self.scheduler.add_job(id, job, stored.records.values().map(|record| record.worker));
        }
    }

    fn answer_heartbeats(&mut self, world: &mut World) {
        for node in 0..world.workers.len() {
            let Some(heartbeat) = world.workers[node].heartbeat(world.now_ms) else { continue };
            if world.injects(FaultKind::LostHeartbeat, 100) {
                continue;
            }
            for _ in 0..=u8::from(world.injects(FaultKind::DoubledHeartbeat, 50)) {
                let instructions = self.scheduler.heartbeat(&heartbeat);
                let delay_ms = if world.injects(FaultKind::LateAnswer, 120) { 700 } else { 0 };
                if !world.injects(FaultKind::LostAnswer, 100) {
                    world
                        .answers
                        .schedule(world.now_ms + delay_ms, (heartbeat.worker, instructions));
                }
            }
        }
    }

    fn act(&mut self, world: &mut World, id: JobId, action: Action) -> Checked {
        world.note(format_args!("{id}: {action:?}"));
        let job = self.scheduler.job_mut(id).expect("nothing follows the end of a job");
        let stored = world.jobs.get_mut(&id).expect("jobs stay stored");
        let mut cover = |branch, is_taken| {
            if is_taken {
                world.totals.coverage.hit(branch);
            }
        };
        match action {
            Action::Record(record) => {
                cover(Branch::Adopted, record.attempt.epoch < self.epoch);
                job.recorded(record.task, record.attempt);
                if !(world.sabotage == Some(Sabotage::CommitWithoutRecord)
                    && job.has_output(record.task))
                {
                    cover(Branch::Redone, stored.records.insert(record.task, record).is_some());
                }
            }
            Action::Commit { task, attempt } => {
                cover(Branch::CommitRepeated, stored.committed.contains_key(&task));
                if stored.commit(task, attempt)? {
                    job.committed(task, attempt);
                } else {
                    job.commit_failed(task, attempt, "removed".to_owned());
                }
            }
            Action::End(outcome) => {
                cover(Branch::JobFailed, matches!(outcome, Outcome::Failed { .. }));
                cover(Branch::JobCancelled, outcome == Outcome::Cancelled);
                stored.end(&outcome, job.counters().get(COUNTER, COUNTER))?;
                self.scheduler.remove_job(id);
            }
        }
        Ok(())
    }
}
