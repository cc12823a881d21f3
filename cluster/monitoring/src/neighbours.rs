//! Finds out whether a busy S3 account of this node delays the clients of other nodes
//! (`docs/decisions/0076-fair-shares.md`).
//!
//! A node asks only while it has such an account, and only the next few nodes by number. So an idle cluster sends
//! nothing, and the cost for a node is the same in any cluster.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_membership::Membership;
use onefold_s3::{LatestRequests, NEIGHBOUR_INTERVAL, Traffic};
use onefold_transport::{Router, methods};
use onefold_types::{Feature, NodeId};
use onefold_worker::{Demand, Worker};

const NEIGHBOURS_MAX: usize = 8;

/// Above the longest round trip, and well below the time after which a window opens.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

methods! {
    /// How long the latest requests at a node's etcd and S3 ports took.
    690 GetLatestRequests "node.latest_requests" () => LatestRequests, Peer on Cluster;
}

/// Enters the method into the node's router.
pub fn register(traffic: &Arc<Traffic>, router: &mut Router) {
    router.answer_node(GetLatestRequests, traffic, async |traffic, _, ()| {
        Ok(traffic.admission.latest_requests())
    });
}

/// Gives this node's S3 port the answers of its neighbours. Never ends.
pub async fn watch(member: &Membership, traffic: &Traffic, coordination: &Demand, worker: &Worker) {
    loop {
        traffic.admission.until_busy().await;
        if member.level.has(Feature::NeighbourDelays) {
            let _busy = worker.busy();
            let answers = ask_neighbours(member).await;
            traffic.admission.observe_neighbours(&answers);
            // This node may lead or follow in the keyspace that is written there.
            if answers.iter().any(|(_, answer)| answer.has_etcd_write()) {
                coordination.note();
            }
        }
        tokio::time::sleep(NEIGHBOUR_INTERVAL).await;
    }
}

/// Without those that do not answer.
async fn ask_neighbours(member: &Membership) -> Vec<(NodeId, LatestRequests)> {
    let nodes = member.next_by_number(NEIGHBOURS_MAX);
    let mut calls = Vec::new();
    for node in &nodes {
        calls.push(member.peers.ask::<GetLatestRequests>(*node, &(), CALL_TIMEOUT));
    }
    let answers = join_all(calls).await;
    let by_node = nodes.into_iter().zip(answers);
    by_node.filter_map(|(node, answer)| Some((node, answer.ok()?))).collect()
}
