//! Comparing the groups of an image with earlier watermarks, each at the node that holds its view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId};
use onefold_worker::try_blocking;

use super::cut::{PIN_TIMEOUT, describe};
use super::read::pass_on;
use super::{ImageServer, from_call, unavailable};
use crate::methods::GetLineage;
use crate::{Lineage, Watermarks};

methods! {
    /// Tells the holder of the root's view which other nodes hold views: clients ask it for all.
    519 SetHolders "image.set_holders" (u64, BTreeSet<NodeId>) => (), Peer on Cluster;
}

pub(super) fn register(server: &Arc<ImageServer>, router: &mut Router) {
    router.answer_node(SetHolders, server, async |server, _, (id, holders)| {
        server.pins.set_other_holders(id, holders);
        Ok(())
    });
    router.answer(GetLineage, server, async |server, (id, node, earlier)| {
        if node != server.member.id {
            return ask(&server, id, node, &earlier).await;
        }
        let (groups, other_holders) = server.pins.groups_and_other_holders(id)?;
        let mut asking = Vec::new();
        for holder in other_holders {
            asking.push(ask(&server, id, holder, &earlier));
        }
        let parts = try_join_all(asking).await?;
        let compare = move || compare_here(&server, groups, &earlier);
        let mut lineage = try_blocking(unavailable, compare).await?;
        for part in parts {
            lineage.watermarks.extend(part.watermarks);
            lineage.rolled_back.extend(part.rolled_back);
        }
        Ok(lineage)
    });
}

/// The manifest does not lead to every holder, since a rollback may have taken all buckets of a group.
pub(super) async fn announce_holders(
    server: &ImageServer,
    id: u64,
    leaders: &BTreeMap<GroupId, NodeId>,
) -> Result<(), RemoteError> {
    let root = leaders[&GroupId::NAMESPACE];
    let mut others: BTreeSet<NodeId> = leaders.values().copied().collect();
    others.remove(&root);
    if others.is_empty() {
        return Ok(());
    }
    match server.member.peers.ask::<SetHolders>(root, &(id, others), PIN_TIMEOUT).await {
        Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(()),
        answer => answer.map_err(from_call),
    }
}

async fn ask(
    server: &ImageServer,
    id: u64,
    node: NodeId,
    earlier: &Watermarks,
) -> Result<Lineage, RemoteError> {
    match pass_on::<GetLineage>(server, node, &(id, node, earlier.clone())).await {
        Err(error) if error.code == RemoteCode::Unsupported => Ok(Lineage::default()),
        answer => answer,
    }
}

/// The views came from linearizable reads here, so these replicas have all that was committed before the image.
fn compare_here(
    server: &ImageServer,
    groups: Vec<GroupId>,
    earlier: &Watermarks,
) -> Result<Lineage, RemoteError> {
    let mut lineage = Lineage::default();
    for group in groups {
        let name = describe(&server.member.catalog.get(), group);
        let history = server.member.host.group(group).map(|replica| replica.history());
        let history = history.transpose().map_err(unavailable)?.unwrap_or_default();
        if history.watermark().is_none() {
            let reason = format!("{name} has left the node that held it");
            return Err(RemoteError::new(RemoteCode::Stale, reason));
        }
        lineage.add(group, name, &history, earlier);
    }
    Ok(lineage)
}
