//! Asking many nodes, some at a time and within one deadline.

use std::time::Duration;

use futures::future::join_all;
use onefold_types::NodeId;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// Calls that are begun at once.
const CALLS_AT_ONCE_MAX: usize = 64;

/// After this long a call makes room for the next one. Otherwise silent nodes would use up the time
/// of those behind them, which would then pass for silent too.
const TURN: Duration = Duration::from_millis(50);

/// Calls `ask` for each node, with the time that is left of `deadline`. The answers are in the order of the nodes.
pub async fn ask_each<F: Future>(
    nodes: Vec<NodeId>,
    deadline: Duration,
    ask: impl Fn(NodeId, Duration) -> F,
) -> Vec<(NodeId, F::Output)> {
    let (began, turns, ask) = (Instant::now(), &Semaphore::new(CALLS_AT_ONCE_MAX), &ask);
    let calls = nodes.into_iter().map(|node| async move {
        let turn = turns.acquire().await;
        let mut call = Box::pin(ask(node, deadline.saturating_sub(began.elapsed())));
        let early = timeout(TURN, &mut call).await;
        drop(turn);
        match early {
            Ok(answer) => (node, answer),
            Err(_) => (node, call.await),
        }
    });
    join_all(calls).await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use tokio_util::sync::CancellationToken;

    use super::*;

    #[tokio::test]
    async fn some_nodes_are_asked_at_a_time_and_silent_ones_do_not_hold_up_the_others() {
        let (asked, last_is_asked) = (Cell::new(0), CancellationToken::new());
        let (nodes, deadline) = (Vec::from_iter((1..=200).map(NodeId)), Duration::from_secs(60));
        let mut asking = pin!(ask_each(nodes.clone(), deadline, async |node, left| {
            asked.set(asked.get() + 1);
            if node == NodeId(200) {
                last_is_asked.cancel();
            }
            last_is_asked.cancelled().await;
            left
        }));
        assert!(futures::poll!(&mut asking).is_pending());
        assert!((1..=CALLS_AT_ONCE_MAX).contains(&asked.get()));
        let (answered, left): (Vec<_>, Vec<_>) = asking.await.into_iter().unzip();
        assert_eq!(answered, nodes);
        assert!(left[199] <= deadline - TURN);
    }
}
