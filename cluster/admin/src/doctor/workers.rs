//! Whether background workers get their work done.

use super::{Check, Finding, Severity};
use crate::words::duration;
use crate::{ClusterReport, WorkerState};

/// Every worker retries, and an election or a restart fails a few attempts.
const FAILING_S_MAX: u64 = 60;

/// The workers that have had no success for a minute or more.
pub fn failing_workers(cluster: &ClusterReport) -> Vec<Finding> {
    let mut found = Vec::new();
    for member in &cluster.nodes {
        let node = member.node;
        let workers = member.workers.as_deref().unwrap_or_default();
        let failing = workers.iter().filter(|it| it.state == WorkerState::Failing);
        for worker in failing.filter(|it| it.elapsed_s >= FAILING_S_MAX) {
            let reason = worker.last_error.as_ref().map_or("", |error| &error.message);
            let (name, time) = (&worker.name, duration(worker.elapsed_s));
            let problem = format!("{name} on node {node} has been failing for {time}: {reason}");
            let remedy =
                "it retries by itself once the cause is gone; see `onefold status --workers`";
            found.push(Finding::new(Severity::Warning, Check::Workers, problem, remedy).at(node));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use onefold_types::NodeId;
    use onefold_worker::Worker;

    use super::*;
    use crate::StatusDetails;
    use crate::doctor::judge_workers;

    #[test]
    fn only_a_worker_that_keeps_failing_is_a_finding() {
        let worker = Worker::new("chunk-repair");
        let judged = |elapsed_s| {
            let mut status = worker.status();
            status.elapsed_s = elapsed_s;
            let workers = [(NodeId(2), vec![status])].into();
            judge_workers(&StatusDetails { workers, ..StatusDetails::default() })
        };
        worker.fail(&"no room");
        assert_eq!(judged(FAILING_S_MAX - 1), []);
        let found = judged(FAILING_S_MAX);
        let found: Vec<_> = found.iter().map(|it| (it.node, it.problem.as_str())).collect();
        let expected = "chunk-repair on node 2 has been failing for 60 s: no room";
        assert_eq!(found, [(Some(NodeId(2)), expected)]);
        worker.recover();
        assert_eq!(judged(FAILING_S_MAX), []);
    }
}
