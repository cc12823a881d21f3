//! Asks nodes until they answer.

use std::time::Duration;

use anyhow::{Context, anyhow};
use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use crate::cluster::Node;

/// After so long a further attempt begins beside one that has no answer yet.
const HEDGE_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after an attempt that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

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
pub async fn hedged<F>(deadline: Instant, attempt: impl Fn() -> F) -> anyhow::Result<()>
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
    use crate::cluster::TIMEOUT;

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
