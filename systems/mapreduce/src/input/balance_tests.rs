//! Planner and scheduler together: what each worker gets of input that grows with the cluster.

use std::collections::BTreeMap;

use onefold_types::NodeId;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::{MapInput, SplitPlanner};
use crate::api::{FileRange, JobId, TaskKind};
use crate::job::{
    Action, AttemptName, AttemptReport, Heartbeat, Job, Report, Scheduler, Work, WorkerId,
};

const JOB: JobId = JobId(1);
const MIB: u64 = 1 << 20;
const CLUSTERS: [usize; 4] = [3, 12, 24, 500];

/// The time between two heartbeats, in which a slot maps 16 MiB.
const STEP_MS: u64 = 100;
const STEP_BYTES: u64 = 16 * MIB;

/// What one worker was given.
#[derive(Clone, Debug, Default)]
struct Share {
    maps: usize,
    reduces: usize,
    bytes: u64,
    remote_bytes: u64,
}

/// Runs a job with two reducers for each node over files of one size, each on its hosts.
fn run(nodes: usize, slots: u32, file_bytes: u64, files: &[Vec<NodeId>]) -> Vec<Share> {
    let mut planner = SplitPlanner::new(64 * MIB, nodes * slots as usize);
    for (number, hosts) in files.iter().enumerate() {
        let (file, etag) = (number.to_string(), String::new());
        planner.add(FileRange { file, etag, offset: 0, length: file_bytes }, hosts);
    }
    let inputs = planner.finish().expect("few splits");
    let mut scheduler = Scheduler::new(0, 0, 3000);
    let mut shares = vec![Share::default(); nodes];
    // For each worker, its attempts and the steps at which they end.
    let mut running = vec![BTreeMap::<AttemptName, u64>::new(); nodes];
    for step in 0..1000 {
        scheduler.tick(step * STEP_MS);
        if step == 1 {
            let hosts = inputs.iter().map(|input| input.hosts.clone()).collect();
            scheduler.add_job(JOB, Job::new(1, STEP_MS, hosts, 2 * nodes as u32, Vec::new()), []);
        }
        for (node, (running, share)) in (0..).map(NodeId).zip(running.iter_mut().zip(&mut shares)) {
            let told = scheduler.heartbeat(&heartbeat(node, slots, running, step));
            running.retain(|_, end| *end > step);
            for Work { name, .. } in told.start {
                let mut steps = 2;
                if name.task.kind == TaskKind::Map {
                    let input = &inputs[name.task.index as usize];
                    steps = input.bytes().div_ceil(STEP_BYTES);
                    share.maps += 1;
                    share.bytes += input.bytes();
                    share.remote_bytes += remote_bytes(input, node, files);
                } else {
                    share.reduces += 1;
                }
                running.insert(name, step + steps);
            }
        }
        if has_ended(&mut scheduler) {
            let maps: usize = shares.iter().map(|share| share.maps).sum();
            assert_eq!(maps, inputs.len(), "no task runs twice");
            return shares;
        }
    }
    panic!("the job never ends");
}

fn heartbeat(node: NodeId, slots: u32, ends: &BTreeMap<AttemptName, u64>, step: u64) -> Heartbeat {
    let report = |(&name, &end): (&AttemptName, &u64)| {
        let report = if end > step {
            Report::Running { permille: 0 }
        } else {
            Report::Succeeded { tally: Box::default() }
        };
        AttemptReport { name, report }
    };
    let (worker, attempts) = (WorkerId { node, incarnation: 1 }, ends.iter().map(report).collect());
    Heartbeat { worker, slots, attempts, jobs: Vec::new() }
}

fn has_ended(scheduler: &mut Scheduler) -> bool {
    scheduler.take_actions().into_iter().any(|(_, action)| {
        let job = scheduler.job_mut(JOB).expect("the job");
        match action {
            Action::Record(record) => job.recorded(record.task, record.attempt),
            Action::Commit { task, attempt } => job.committed(task, attempt),
            Action::End(_) => return true,
        }
        false
    })
}

fn remote_bytes(input: &MapInput, node: NodeId, files: &[Vec<NodeId>]) -> u64 {
    let hosts = |range: &FileRange| &files[range.file.parse::<usize>().expect("a file's number")];
    input.ranges.iter().filter(|it| !hosts(it).contains(&node)).map(|it| it.length).sum()
}

/// Files with three replicas each, on any of the first `nodes`.
fn anywhere(nodes: usize, files: usize) -> Vec<Vec<NodeId>> {
    let mut random = SmallRng::seed_from_u64(1);
    let hosts = |_| {
        let nodes = rand::seq::index::sample(&mut random, nodes, 3);
        nodes.into_iter().map(|node| NodeId(node as u64)).collect()
    };
    (0..files).map(hosts).collect()
}

/// No worker reads more than `percent` of the mean, at most `remote_percent` of all bytes cross the
/// network, and each worker has its two reducers.
fn assert_even(shares: &[Share], percent: u64, remote_percent: u64) {
    let nodes = shares.len() as u64;
    let all: u64 = shares.iter().map(|share| share.bytes).sum();
    let remote: u64 = shares.iter().map(|share| share.remote_bytes).sum();
    assert!(100 * remote <= remote_percent * all, "{nodes} nodes: {remote} of {all} are remote");
    for share in shares {
        assert!(100 * share.bytes * nodes <= percent * all, "{nodes} nodes, {all} B: {share:?}");
        assert_eq!(share.reduces, 2, "{nodes} nodes");
    }
}

#[test]
fn small_files_are_read_evenly_and_where_they_lie() {
    for (nodes, slots) in CLUSTERS.into_iter().zip([16, 8, 2, 2]) {
        let shares = run(nodes, slots, MIB, &anywhere(nodes, 32 * nodes));
        assert_even(&shares, 110, 0);
        assert!(shares.iter().all(|share| share.maps == slots as usize), "{shares:?}");
    }
}

#[test]
fn large_files_are_read_evenly_and_where_they_lie() {
    for nodes in CLUSTERS {
        let each = if nodes < 100 { 16 } else { 4 };
        let shares = run(nodes, 2, 64 * MIB, &anywhere(nodes, each * nodes));
        assert_even(&shares, 100 + 100 / each as u64, 10);
    }
}

#[test]
fn nodes_that_hold_a_replica_of_everything_read_no_more_than_others() {
    for nodes in CLUSTERS {
        let hosts = |file: usize| [0, 1, file % nodes].map(|node| NodeId(node as u64)).to_vec();
        let files: Vec<_> = (0..32 * nodes).map(hosts).collect();
        assert_even(&run(nodes, 2, MIB, &files), 110, 0);
    }
}

#[test]
fn nodes_that_hold_nothing_get_their_share() {
    for nodes in CLUSTERS {
        assert_even(&run(nodes, 2, MIB, &anywhere(3, 32 * nodes)), 110, 100);
    }
}
