//! Runs one seed in steps, until all its jobs have ended.

use std::collections::BTreeMap;
use std::fmt;

use onefold_mapreduce_core::api::JobId;
use onefold_mapreduce_core::job::{Instructions, WorkerId};
use onefold_types::NodeId;

use super::coordinator::Coordinator;
use super::coverage::{Coverage, FaultKind, Faults};
use super::sabotage::Sabotage;
use super::store::StoredJob;
use super::worker::Worker;
use crate::queue::Queue;
use crate::random::Random;
use crate::seeded::{Report, Simulation};
use crate::totals::totals;
use crate::trace::Trace;
use crate::violation::{Violation, ensure};

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "jobs", bugs: &Sabotage::ALL, unguarded: run };

const STEP_MS: u64 = 100;
const FAULTS_UNTIL_MS: u64 = 60_000;

/// Enough for all jobs on one slot, after the faults.
const END_MS: u64 = 600_000;

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    jobs: u64 = "jobs",
    attempts: u64 = "attempts",
}

pub(super) struct World {
    pub(super) random: Random,
    pub(super) sabotage: Option<Sabotage>,
    pub(super) now_ms: u64,
    pub(super) jobs: BTreeMap<JobId, StoredJob>,
    /// By their nodes' numbers.
    pub(super) workers: Vec<Worker>,
    pub(super) answers: Queue<(WorkerId, Instructions)>,
    pub(super) totals: Totals,
    /// Each seed leaves some kinds out, since one fault can hide another.
    faults: Vec<FaultKind>,
    trace: Trace,
}

impl World {
    fn new(seed: u64, sabotage: Option<Sabotage>, trace: Trace) -> Self {
        let mut random = Random::new(seed);
        let (nodes, jobs) = (random.within(1..=7), random.within(1..=3));
        Self {
            jobs: (1..=jobs).map(|id| (JobId(id), StoredJob::draw(&mut random, nodes))).collect(),
            workers: (0..nodes).map(|node| Worker::start(NodeId(node), &mut random)).collect(),
            faults: FaultKind::ALL.iter().copied().filter(|_| random.chance(700)).collect(),
            answers: Queue::default(),
            totals: Totals { seeds: 1, jobs, ..Totals::default() },
            now_ms: 0,
            random,
            sabotage,
            trace,
        }
    }

    /// Whether a fault happens now.
    pub(super) fn injects(&mut self, fault: FaultKind, per_mille: u64) -> bool {
        let happens = self.now_ms < FAULTS_UNTIL_MS
            && self.faults.contains(&fault)
            && self.random.chance(per_mille);
        if happens {
            self.totals.faults.hit(fault);
            self.note(format_args!("{}", fault.name()));
        }
        happens
    }

    pub(super) fn note(&mut self, event: fmt::Arguments<'_>) {
        let line = format!("{:>7} ms  {event}", self.now_ms);
        self.trace.add(&line);
        self.trace.show(|| line);
    }
}

fn run(seed: u64, sabotage: Option<Sabotage>, trace: Trace) -> Result<Report<Totals>, Violation> {
    let mut world = World::new(seed, sabotage, trace);
    let mut coordinator = Coordinator::elect(1, 0);
    while let Some((id, _)) = world.jobs.iter().find(|(_, job)| !job.has_ended) {
        ensure(world.now_ms < END_MS, "every job ends", || format!("{id} still runs"))?;
        world.now_ms += STEP_MS;
        coordinator.step(&mut world)?;
        while let Some((_, (worker, instructions))) = world.answers.next(world.now_ms) {
            world.instruct(worker, instructions);
        }
        (0..world.workers.len()).for_each(|node| world.step_worker(node));
    }
    world.totals.simulated_seconds = world.now_ms / 1000;
    Ok(Report { trace_hash: world.trace.hash(), totals: world.totals })
}
