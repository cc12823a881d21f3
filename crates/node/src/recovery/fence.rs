//! Stopping the nodes of a former cluster that come back.
//!
//! They cannot harm the new cluster, whose identity differs. But enough of them together are a majority of
//! the former one, and would serve its clients. So every node of the new cluster tells them that they were
//! removed, and every node asks for that as soon as it starts.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_transport::{CallError, Refusal};

use super::Recovery;
use crate::following::records::RETRY_PAUSE;
use crate::joining::formation::Probe;
use crate::node::Node;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn refuse_former(node: &Node, recovery: &Recovery) {
    node.identity.set_superseded(recovery.former.iter().copied().collect());
}

/// Learns which clusters this one has replaced. Never ends.
pub(crate) async fn follow(node: &Node) {
    // The node's own replica needs no majority, but may lag. The record is older than any node but the
    // survivor, so one linearizable read is enough.
    for serializable in [true, false] {
        let recovery = loop {
            match Recovery::read(node, serializable).await {
                Ok(recovery) => break recovery,
                Err(error) => tracing::debug!("reading which clusters were replaced: {error}"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };
        recovery.inspect(|recovery| refuse_former(node, recovery));
    }
    std::future::pending().await
}

/// Asks all other members once, and ends only if one says that this node was removed. Following the registry
/// finds that out too, but later than an election takes.
pub(crate) async fn until_refused_at_start(node: &Node) {
    let others = node.formed.members.iter().filter(|member| member.id != node.id);
    let mut answers: FuturesUnordered<_> =
        others.map(|member| node.peers.ask::<Probe>(member.id, &(), ANSWER_TIMEOUT)).collect();
    while let Some(answer) = answers.next().await {
        if let Err(CallError::Refused { reason: Refusal::Removed { node: id }, .. }) = answer
            && id == node.id
        {
            return;
        }
    }
    std::future::pending().await
}
