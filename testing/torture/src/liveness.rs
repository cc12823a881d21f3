//! Liveness: soon after a majority of the nodes is whole, every system answers at each of them.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use onefold_local::retry_for;
use tokio::time::Instant;

use crate::cluster::{Node, TIMEOUT};
use crate::run::Run;
use crate::workloads::Workload;

/// How long beyond the bound an answer is waited for, to tell a slow system from one that is stuck.
pub const OVERTIME: Duration = Duration::from_secs(30);

/// Asks all these systems at all these nodes, which nothing disturbs any more, and notes which are late.
/// The time counts from when the nodes' processes are up. `when` describes the moment.
pub async fn check(run: &Run, workloads: &[&dyn Workload], nodes: &[Node], when: &str) {
    let up = || try_join_all(nodes.iter().map(|node| node.check("/livez")));
    if let Err(error) = retry_for(TIMEOUT, up).await {
        return run.report.lock().add_stall(format!("{when}, {error:#}"));
    }
    let began = Instant::now();
    let deadline = began + run.liveness_bound + OVERTIME;
    let probes = workloads.iter().map(|workload| async move {
        (workload.system(), workload.probe(nodes, deadline).await, began.elapsed())
    });
    let outcomes = join_all(probes).await;
    let waits = outcomes.iter().map(|(system, _, waited)| format!("{system} {waited:.1?}"));
    eprintln!("waited {when}: {}", waits.collect::<Vec<_>>().join(", "));
    let mut report = run.report.lock();
    report.liveness.checks += 1;
    for (system, outcome, waited) in outcomes {
        let longest = report.liveness.waited_ms_max.entry(system).or_default();
        *longest = waited.as_millis().max(*longest);
        report.judge_wait(system, outcome, waited, when);
    }
}
