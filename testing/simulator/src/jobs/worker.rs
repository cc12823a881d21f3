//! Workers: attempts that take a while, and map output that lasts as long as their process.

use std::collections::{BTreeMap, BTreeSet};

use onefold_mapreduce_core::api::{JobId, TaskKind, TaskName};
use onefold_mapreduce_core::job::{
    AttemptName, AttemptReport, Heartbeat, Instructions, MapSource, Report, Tally, Work, WorkerId,
};
use onefold_types::NodeId;

use super::coverage::{Branch, FaultKind};
use super::sabotage::Sabotage;
use super::store::{BAD_CODE, Content};
use super::world::World;
use crate::random::Random;

/// Group and name of the counter that each attempt sets to 1.
pub(super) const COUNTER: &str = "tasks";

pub(super) struct Worker {
    id: WorkerId,
    slots: u32,
    silent_until_ms: u64,
    running: BTreeMap<AttemptName, Running>,
    finished: BTreeMap<AttemptName, Report>,
    /// All attempts of this process: an answer that comes late may name one again.
    started: BTreeSet<AttemptName>,
    /// The file of an attempt is empty until that has succeeded.
    map_outputs: BTreeMap<AttemptName, Content>,
}

struct Running {
    began_ms: u64,
    takes_ms: u64,
    /// What it has read at its start, or why it could not.
    input: Result<Content, Report>,
}

impl Worker {
    pub(super) fn start(node: NodeId, random: &mut Random) -> Self {
        let (running, finished, started, map_outputs) = Default::default();
        let (id, slots) =
            (WorkerId { node, incarnation: random.any() }, random.within(1..=3) as u32);
        Self { id, slots, silent_until_ms: 0, running, finished, started, map_outputs }
    }

    pub(super) fn heartbeat(&self, now_ms: u64) -> Option<Heartbeat> {
        let running = self.running.iter().map(|(&name, it)| {
            (
                name,
                Report::Running {
                    permille: (1000 * (now_ms - it.began_ms) / it.takes_ms).min(990) as u32,
                },
            )
        });
        (now_ms >= self.silent_until_ms).then(|| Heartbeat {
            worker: self.id,
            slots: self.slots,
            attempts: running
                .chain(self.finished.clone())
                .map(|(name, report)| AttemptReport { name, report })
                .collect(),
            jobs: BTreeSet::from_iter(self.map_outputs.keys().map(|it| it.job))
                .into_iter()
                .collect(),
        })
    }
}

impl World {
    pub(super) fn step_worker(&mut self, node: usize) {
        let dies = self.injects(FaultKind::WorkerCrash, 10);
        if dies {
            self.workers[node] = Worker::start(NodeId(node as u64), &mut self.random);
        }
        if dies || self.injects(FaultKind::Stall, 10) {
            self.workers[node].silent_until_ms = self.now_ms + self.random.within(0..=4000);
        }
        let due = self.workers[node]
            .running
            .extract_if(.., |_, it| it.began_ms + it.takes_ms <= self.now_ms);
        for (name, running) in Vec::from_iter(due) {
            let report =
                running.input.map_or_else(|report| report, |input| self.finish(node, name, input));
            self.note(format_args!("node {node}: {name:?}: {report:?}"));
            self.workers[node].finished.insert(name, report);
        }
    }

    pub(super) fn instruct(
        &mut self,
        id: WorkerId,
        Instructions { start, stop, forget, ended }: Instructions,
    ) {
        let node = id.node.get() as usize;
        let worker = &mut self.workers[node];
        if worker.id != id {
            return;
        }
        for name in stop.into_iter().filter(|name| worker.running.remove(name).is_some()) {
            worker.finished.insert(name, Report::Stopped);
            self.totals.coverage.hit(Branch::Stopped);
        }
        worker.finished.retain(|name, _| !forget.contains(name));
        worker.map_outputs.retain(|name, _| !ended.contains(&name.job));
        start.into_iter().for_each(|work| self.start(node, work));
    }

    fn start(&mut self, node: usize, Work { name, sources }: Work) {
        if !self.workers[node].started.insert(name) {
            return;
        }
        self.note(format_args!("node {node} starts {name:?}"));
        self.totals.attempts += 1;
        if self
            .workers
            .iter()
            .flat_map(|it| it.running.keys())
            .any(|it| (it.job, it.task) == (name.job, name.task))
        {
            self.totals.coverage.hit(Branch::ConcurrentAttempts);
        }
        let input = match name.task.kind {
            TaskKind::Map => {
                self.workers[node].map_outputs.insert(name, Content::new());
                Ok(vec![name.task.index])
            }
            TaskKind::Reduce => self.fetch(name.job, &sources),
        };
        let takes_ms = if self.injects(FaultKind::Straggler, 50) {
            40_000
        } else {
            self.random.within(1..=1200)
        };
        self.workers[node].running.insert(name, Running { began_ms: self.now_ms, takes_ms, input });
    }

    fn fetch(&mut self, job: JobId, sources: &[MapSource]) -> Result<Content, Report> {
        let mut input = Content::new();
        for (map, &MapSource { attempt, worker }) in (0..).zip(sources) {
            let is_asked = |name: &AttemptName| {
                (name.job, name.task) == (job, TaskName::map(map))
                    && (name.attempt == attempt || self.sabotage == Some(Sabotage::StaleFetch))
            };
            let found = self.workers[worker.node.get() as usize]
                .map_outputs
                .iter()
                .find(|it| is_asked(it.0));
            match (found, self.sabotage) {
                (Some((_, content)), _) => input.extend(content),
                (None, Some(Sabotage::FinishedMapLost)) => {}
                (None, Some(Sabotage::FetchFailureHidden)) => return Err(Report::Stopped),
                (None, _) => {
                    self.totals.coverage.hit(Branch::OutputMissing);
                    return Err(Report::FetchFailed { map, attempt, reason: "missing".to_owned() });
                }
            }
        }
        Ok(input)
    }

    fn finish(&mut self, node: usize, name: AttemptName, content: Content) -> Report {
        if self.jobs[&name.job].has_bad_code && self.random.chance(160) {
            return Report::Failed { reason: BAD_CODE.to_owned(), by_user: true };
        }
        if self.injects(FaultKind::NodeFault, 30) {
            return Report::Failed {
                reason: "bad disk".to_owned(),
                by_user: self.sabotage == Some(Sabotage::UserBlamed),
            };
        }
        if name.task.kind == TaskKind::Reduce || self.jobs[&name.job].reduces == 0 {
            if !self.injects(FaultKind::RemovedFile, 20) {
                let job = self.jobs.get_mut(&name.job).expect("jobs stay stored");
                let before = job.temporary.insert((name.task, name.attempt), content);
                assert!(before.is_none(), "{name:?} was given to two workers");
            }
        } else if self.injects(FaultKind::DamagedOutput, 20) {
            self.workers[node].map_outputs.remove(&name);
        } else {
            self.workers[node].map_outputs.insert(name, content);
        }
        let mut tally = Tally::default();
        tally.counters.add(COUNTER, COUNTER, 1);
        Report::Succeeded { tally: Box::new(tally) }
    }
}
