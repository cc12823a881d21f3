//! Finds the fronts that are gone, so that services close the channels of their clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_types::NodeId;

use crate::host::Member;
use crate::methods::GetFront;
use crate::supervisor::Supervisor;

/// How often fronts are asked while clients wait for a process.
const ROUND: Duration = Duration::from_secs(1);

/// For other services only one of so many rounds counts.
const PATIENT_ROUNDS: u64 = 10;

/// How long a node may take to say which front it is.
const FRONT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node is silent until its clients count as gone.
const SILENCE: Duration = Duration::from_secs(60);

/// The same for a process whose other clients wait, perhaps for one of that node.
const BLOCKING_SILENCE: Duration = Duration::from_secs(2);

/// What is known of a node's front.
#[derive(Clone, Copy, Default)]
struct Probed {
    front: Option<u64>,
    /// When it was first asked in vain since it last answered.
    silent_since: Option<Instant>,
}

/// Works for as long as the future is polled.
pub(crate) async fn run(supervisor: Arc<Supervisor>) {
    let mut nodes = BTreeMap::new();
    for round in 1..u64::MAX {
        tokio::time::sleep(ROUND).await;
        let mut serving = supervisor.all();
        serving.retain(|member| member.has_clients() && member.leads());
        if serving.is_empty() {
            nodes.clear();
        }
        serving.retain(|member| round.is_multiple_of(PATIENT_ROUNDS) || is_blocked(member));
        if serving.is_empty() {
            continue;
        }
        probe(&supervisor, &mut nodes).await;
        for member in serving {
            let silence = if is_blocked(&member) { BLOCKING_SILENCE } else { SILENCE };
            if let Some(alive) = alive(&nodes, silence) {
                member.close_orphans(alive);
            }
        }
    }
}

fn is_blocked(member: &Member) -> bool {
    member.process().is_some_and(|process| process.waiting_clients > 0)
}

async fn probe(supervisor: &Supervisor, known: &mut BTreeMap<NodeId, Probed>) {
    let nodes = supervisor.topology.lock().nodes.clone();
    known.retain(|node, _| nodes.contains(node));
    let peers = &supervisor.context.peers;
    let asked_at = Instant::now();
    let asking = nodes.iter().map(|node| peers.ask::<GetFront>(*node, &(), FRONT_TIMEOUT));
    let answers = join_all(asking).await;
    for (node, answer) in nodes.iter().zip(answers) {
        let probed = known.entry(*node).or_default();
        if let Ok(front) = answer {
            *probed = Probed { front: Some(front), silent_since: None };
        } else {
            probed.silent_since.get_or_insert(asked_at);
        }
    }
}

/// The fronts that may be there. Nothing while a node may be there whose front is not known.
fn alive(nodes: &BTreeMap<NodeId, Probed>, silence: Duration) -> Option<BTreeSet<u64>> {
    let may_live = |probed: &&Probed| probed.silent_since.is_none_or(|at| at.elapsed() < silence);
    nodes.values().filter(may_live).map(|probed| probed.front).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_node_keeps_its_clients_for_a_while_even_if_its_front_is_not_known() {
        let answering = Probed { front: Some(7), silent_since: None };
        for (front, at_first) in [(Some(8), Some([7, 8].into())), (None, None)] {
            let silent = Probed { front, silent_since: Some(Instant::now()) };
            let nodes = [(NodeId(1), answering), (NodeId(2), silent)].into();
            assert_eq!(alive(&nodes, Duration::MAX), at_first);
            assert_eq!(alive(&nodes, Duration::ZERO), Some([7].into()));
        }
    }
}
