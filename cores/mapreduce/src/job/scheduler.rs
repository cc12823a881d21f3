//! All jobs and all workers: what a heartbeat means, and what to answer.
//!
//! Both sides say what *is*, not what has changed: a worker lists all its attempts in each heartbeat,
//! and the answer compares them with what the worker should have. So a heartbeat or an answer that
//! is lost, late or doubled does no harm.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

use super::names::{AttemptId, WorkerId};
use super::schedule::{Action, Assignment, Availability, Job, MapSource, Report};
use super::workers::Workers;
use crate::api::limits::SPARE_SLOTS_MAX;
use crate::api::{JobId, TaskKind, TaskName};

/// How long all slots of a worker are held before it uses spare ones.
const SPARE_AFTER_MS: u64 = 1000;

/// An attempt among all jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AttemptName {
    /// The job.
    pub job: JobId,
    /// The task.
    pub task: TaskName,
    /// The attempt at it.
    pub attempt: AttemptId,
}

/// What a worker says about one of its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptReport {
    /// The attempt.
    pub name: AttemptName,
    /// How it stands.
    pub report: Report,
}

/// All that a worker has to say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// Who.
    pub worker: WorkerId,
    /// Attempts that it can work on at once.
    pub slots: u32,
    /// Its attempts: those under way, and those that are over and not settled.
    pub attempts: Vec<AttemptReport>,
    /// Jobs of which it keeps files.
    pub jobs: Vec<JobId>,
}

/// Work that a worker does not know about yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Work {
    /// The attempt to make.
    pub name: AttemptName,
    /// For a reduce task, where the output of each map task is.
    pub sources: Vec<MapSource>,
}

/// What a worker is told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Instructions {
    /// Attempts to start.
    pub start: Vec<Work>,
    /// Attempts to stop.
    pub stop: Vec<AttemptName>,
    /// Attempts that are over and need not be mentioned again.
    pub forget: Vec<AttemptName>,
    /// Jobs that are over; their files are not needed any more.
    pub ended: Vec<JobId>,
}

impl Instructions {
    /// Whether the worker should know at once. What it may forget can wait.
    pub fn is_urgent(&self) -> bool {
        !(self.start.is_empty() && self.stop.is_empty() && self.ended.is_empty())
    }
}

/// The state of a coordinator.
#[derive(Debug)]
pub struct Scheduler {
    now: u64,
    /// Until then no work is given out, so that workers can first tell what they are working on.
    hold_until: u64,
    workers: Workers,
    jobs: BTreeMap<JobId, Job>,
}

impl Scheduler {
    /// A coordinator that begins at `now`, in milliseconds of any clock that never goes back.
    pub fn new(now: u64, hold_ms: u64, worker_timeout_ms: u64) -> Self {
        Self {
            now,
            hold_until: now + hold_ms,
            workers: Workers::new(worker_timeout_ms),
            jobs: BTreeMap::new(),
        }
    }

    /// Takes a job. `record_workers` are those whose map output it counts on.
    pub fn add_job(
        &mut self,
        id: JobId,
        mut job: Job,
        record_workers: impl IntoIterator<Item = WorkerId>,
    ) {
        for worker in self.workers.iter() {
            job.worker_up(worker);
        }
        let mut lost = Vec::new();
        for worker in record_workers {
            let is_new = !self.workers.iter().any(|known| known == worker);
            if !self.workers.expect(worker, self.now) {
                lost.push(worker);
            } else if is_new {
                job.worker_up(worker);
                for other in self.jobs.values_mut() {
                    other.worker_up(worker);
                }
            }
        }
        for worker in lost {
            job.worker_down(worker);
        }
        let before = self.jobs.insert(id, job);
        assert!(before.is_none(), "{id} was added twice");
    }

    /// Forgets a job, whose end is on record.
    pub fn remove_job(&mut self, id: JobId) {
        self.jobs.remove(&id);
    }

    /// A job.
    pub fn job(&self, id: JobId) -> Option<&Job> {
        self.jobs.get(&id)
    }

    /// A job, to tell it something.
    pub fn job_mut(&mut self, id: JobId) -> Option<&mut Job> {
        self.jobs.get_mut(&id)
    }

    /// Workers that are alive.
    pub fn workers_alive(&self) -> usize {
        self.workers.len()
    }

    /// Time passes.
    pub fn tick(&mut self, now: u64) {
        self.now = self.now.max(now);
        for worker in self.workers.tick(self.now) {
            for job in self.jobs.values_mut() {
                job.worker_down(worker);
            }
        }
        for job in self.jobs.values_mut() {
            job.tick(self.now);
        }
    }

    /// A worker gives a sign of life.
    pub fn heartbeat(&mut self, heartbeat: &Heartbeat) -> Instructions {
        let worker = heartbeat.worker;
        let change = self.workers.heard(worker, heartbeat.slots, self.now);
        for job in self.jobs.values_mut() {
            if let Some(before) = change.down {
                job.worker_down(before);
            }
            if change.is_new {
                job.worker_up(worker);
            }
        }
        for AttemptReport { name, report } in &heartbeat.attempts {
            if let Some(job) = self.jobs.get_mut(&name.job) {
                job.report(worker, name.task, name.attempt, report.clone());
            }
        }
        self.instruct(heartbeat)
    }

    /// The answer as of now to a heartbeat that was [taken](Self::heartbeat) before. Asking again is no
    /// sign of life.
    pub fn instruct(&mut self, heartbeat: &Heartbeat) -> Instructions {
        let worker = heartbeat.worker;
        let mut instructions = Instructions::default();
        for AttemptReport { name, report } in &heartbeat.attempts {
            let job = self.jobs.get(&name.job);
            if matches!(report, Report::Running { .. }) {
                if !job.is_some_and(|job| job.wants(name.task, name.attempt)) {
                    instructions.stop.push(*name);
                }
            } else if job.is_none_or(|job| job.is_settled(name.task, name.attempt)) {
                instructions.forget.push(*name);
            }
        }
        let has_ended = |id: &&JobId| self.jobs.get(id).is_none_or(Job::is_ended);
        instructions.ended = heartbeat.jobs.iter().filter(has_ended).copied().collect();
        if self.now >= self.hold_until {
            self.give_work(worker);
        }
        let mentioned = heartbeat.attempts.iter().map(|attempt| attempt.name).collect();
        instructions.start = self.undelivered(worker, &mentioned);
        instructions
    }

    /// What the driver is to do for each job.
    pub fn take_actions(&mut self) -> Vec<(JobId, Action)> {
        let jobs = self.jobs.iter_mut();
        jobs.flat_map(|(&id, job)| job.take_actions().into_iter().map(move |action| (id, action)))
            .collect()
    }

    fn availability(&self, node: NodeId) -> Availability {
        let Some((worker, slots)) = self.workers.at(node) else { return Availability::Silent };
        let used: usize = self.jobs.values().map(|job| job.running_at(worker)).sum();
        if used < slots as usize { Availability::Free(worker) } else { Availability::Busy }
    }

    fn give_work(&mut self, worker: WorkerId) {
        while let Some((id, task)) = self.next_task(worker) {
            self.jobs.get_mut(&id).expect("it has chosen the task").assign(task, worker);
        }
    }

    /// A free slot goes to the user with the fewest attempts under way, and among that user's jobs to the one
    /// with the fewest.
    ///
    /// Where slow tasks hold all slots, a job that has none of them gets a spare one: unlike preemption, that
    /// throws no work away. Half of the spare slots are kept for users who have nothing on this worker.
    fn next_task(&self, worker: WorkerId) -> Option<(JobId, TaskName)> {
        let (_, slots) =
            self.workers.at(worker.node).filter(|(it, slots)| *it == worker && *slots > 0)?;
        let sum = |count: &dyn Fn(&Job) -> usize| self.jobs.values().map(count).sum::<usize>();
        let spare_used = sum(&|job| job.running_at(worker)).checked_sub(slots as usize);
        if spare_used.is_some()
            && sum(&|job| job.running_for(worker, SPARE_AFTER_MS)) < slots as usize
        {
            return None;
        }
        let mut by_share: Vec<_> = self.jobs.iter().filter(|(_, job)| !job.is_ended()).collect();
        let mut users: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (_, job) in &by_share {
            let (anywhere, here) = users.entry(&job.policy.user).or_default();
            *anywhere += job.running();
            *here += job.running_at(worker);
        }
        by_share.sort_by_key(|(_, job)| (users[job.policy.user.as_str()].0, job.running()));
        if let Some(used) = spare_used {
            by_share.retain(|(_, job)| {
                let (_, here) = users[job.policy.user.as_str()];
                let spare = if here == 0 { SPARE_SLOTS_MAX } else { SPARE_SLOTS_MAX / 2 };
                job.running_at(worker) == 0 && used < spare
            });
        }
        let availability = |node| self.availability(node);
        by_share.into_iter().find_map(|(&id, job)| Some((id, job.choose(worker, &availability)?)))
    }

    /// What a worker should be working on and has not mentioned.
    fn undelivered(&mut self, worker: WorkerId, mentioned: &BTreeSet<AttemptName>) -> Vec<Work> {
        let mut work = Vec::new();
        for (&id, job) in &mut self.jobs {
            let name = |assignment: Assignment| AttemptName {
                job: id,
                task: assignment.task,
                attempt: assignment.attempt,
            };
            let missing: Vec<AttemptName> =
                job.assigned(worker).map(name).filter(|name| !mentioned.contains(name)).collect();
            for name in missing {
                let sources = match name.task.kind {
                    TaskKind::Map => Some(Vec::new()),
                    TaskKind::Reduce => job.map_sources(),
                };
                match sources {
                    Some(sources) => work.push(Work { name, sources }),
                    // Map output was lost meanwhile; making it again may need the slot.
                    None => job.revoke(name.task, name.attempt),
                }
            }
        }
        work
    }
}
