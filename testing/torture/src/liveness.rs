//! Liveness: soon after a majority of the nodes is whole, every system answers at each of them.

use std::time::Duration;

use anyhow::{Context, anyhow};
use futures::StreamExt;
use futures::future::{join_all, try_join_all};
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use crate::cluster::{Node, TIMEOUT};
use crate::run::Run;
use crate::workloads::Workload;
use onefold_local::retry_for;

/// How long beyond the bound an answer is waited for, to tell a slow system from one that is stuck.
const OVERTIME: Duration = Duration::from_secs(30);
/// After so long a further attempt begins beside one that has no answer yet.
const HEDGE_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after an attempt that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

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
        let seconds = waited.as_secs_f64();
        match outcome {
            Ok(()) if waited <= run.liveness_bound => {}
            Ok(()) => report.add_stall(format!("{system}: an answer took {seconds:.1} s {when}")),
            Err(error) => {
                report
                    .add_stall(format!("{system}: no answer for {seconds:.0} s {when}: {error:#}"));
            }
        }
    }
}

/// Tries something at each node until it has worked there, or until the deadline.
pub async fn at_each<'a, F>(
    nodes: &'a [Node],
    deadline: Instant,
    attempt: impl Fn(&'a Node) -> F,
) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<()>>,
{
    let attempt = &attempt;
    let probes = nodes.iter().map(|node| async move {
        hedged(deadline, || attempt(node)).await.with_context(|| format!("at node {}", node.id))
    });
    try_join_all(probes).await.map(drop)
}

/// Tries until an attempt works. One that hangs does not hold up the next, and may still succeed: so the
/// time that this takes is the system's, and not that of a client's timeout.
async fn hedged<F>(deadline: Instant, attempt: impl Fn() -> F) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<()>>,
{
    let mut attempts = FuturesUnordered::new();
    let (mut next, mut last) = (Instant::now(), anyhow!("every request hangs"));
    loop {
        tokio::select! {
            Some(outcome) = attempts.next() => match outcome {
                Ok(()) => return Ok(()),
                Err(error) => (next, last) = (next.min(Instant::now() + RETRY_PAUSE), error),
            },
            () = sleep_until(next) => {
                attempts.push(attempt());
                next = Instant::now() + HEDGE_INTERVAL;
            }
            () = sleep_until(deadline) => return Err(last),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn an_attempt_that_hangs_does_not_hold_up_the_next() {
        let count = Cell::new(0);
        let attempt = || async {
            if count.replace(count.get() + 1) == 0 { std::future::pending().await } else { Ok(()) }
        };
        hedged(Instant::now() + TIMEOUT, attempt).await.unwrap();
    }

    #[tokio::test]
    async fn a_system_that_never_answers_fails_at_the_deadline() {
        let deadline = Instant::now() + Duration::from_millis(10);
        assert!(hedged(deadline, std::future::pending).await.is_err());
    }
}
