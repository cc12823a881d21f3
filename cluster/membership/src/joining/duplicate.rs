//! Noticing that another process runs as this node: a copied data directory.
//!
//! Every member that the other process is connected to refuses this one. Right after a restart that
//! happens too, until the connections of the former process are found dead; so it only counts once
//! it lasted longer than any dead connection does, and while none of those let this process in.

use std::time::Duration;

use onefold_transport::{CallError, Limits, Peers, Refusal};
use onefold_types::NodeId;
use tokio::time::Instant;

use super::probe::Probe;

/// Pause between two checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a member may take to answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long members must have refused this process before it stops.
const STOP_AFTER: Duration = Limits::SILENCE_TIMEOUT.saturating_mul(2);

/// What one round of asking all members found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// Somebody talks to this process, or nobody answers at all.
    Unclear,
    /// A member refused it as a second process of its node, and no other let it in.
    Refused,
}

/// How long rounds have been refused without a break. Pure: the time is an argument.
#[derive(Debug, Default)]
struct RefusalTimer {
    refused_since: Option<Duration>,
}

impl RefusalTimer {
    /// Whether it is time to stop.
    fn has_expired(&mut self, round: Round, now: Duration) -> bool {
        match round {
            Round::Unclear => {
                self.refused_since = None;
                false
            }
            Round::Refused => {
                let since = *self.refused_since.get_or_insert(now);
                now.saturating_sub(since) >= STOP_AFTER
            }
        }
    }
}

/// Ends when another process runs as this node. `witnesses` gives the nodes to which that one would be connected.
pub async fn until_duplicated(node: NodeId, peers: &Peers, witnesses: &dyn Fn() -> Vec<NodeId>) {
    let started = Instant::now();
    let mut timer = RefusalTimer::default();
    let mut refusals_seen = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let refusals = refusals(peers);
        // No member is asked unless a handshake was refused.
        let round = if refusals > refusals_seen {
            ask(node, peers, witnesses()).await
        } else {
            Round::Unclear
        };
        refusals_seen = refusals;
        if timer.has_expired(round, started.elapsed()) {
            return;
        }
    }
}

/// How often another process was refused as a second one of a node, or this one was.
fn refusals(peers: &Peers) -> u64 {
    let kind = Refusal::DuplicateNode { node: NodeId::default() }.kind();
    let status = peers.status();
    let refused = status.handshakes_refused_total.kinds();
    refused.filter(|(found, _)| *found == kind).map(|(_, count)| count).sum()
}

async fn ask(node: NodeId, peers: &Peers, mut others: Vec<NodeId>) -> Round {
    if others.is_empty() {
        others = peers.addresses().into_keys().filter(|other| *other != node).collect();
    }
    let calls = others.into_iter().map(|other| peers.ask::<Probe>(other, &(), PROBE_TIMEOUT));
    let answers = futures::future::join_all(calls).await;
    let is_refused = |error: &CallError| {
        matches!(
            error,
            CallError::Refused { reason: Refusal::DuplicateNode { node: refused }, .. }
                if *refused == node
        )
    };
    let is_let_in = answers.iter().any(Result::is_ok);
    let is_refused = answers.iter().filter_map(|answer| answer.as_ref().err()).any(is_refused);
    if is_refused && !is_let_in { Round::Refused } else { Round::Unclear }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_refusals_without_a_break_count() {
        let mut timer = RefusalTimer::default();
        let half = STOP_AFTER / 2;
        assert!(!timer.has_expired(Round::Refused, Duration::ZERO));
        assert!(!timer.has_expired(Round::Refused, half));
        assert!(!timer.has_expired(Round::Unclear, STOP_AFTER));
        assert!(!timer.has_expired(Round::Refused, STOP_AFTER + half));
        assert!(!timer.has_expired(Round::Refused, 2 * STOP_AFTER));
        assert!(timer.has_expired(Round::Refused, 2 * STOP_AFTER + half));
    }
}
