//! The calls of `onefold disk`. They need no majority: each node keeps the list of its own disks.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{AddDisk, DrainDisk, GetDisks, RemoveDisk, TakeOverDisk};
use onefold_disaster::{Recovery, forked_nodes};
use onefold_files::{ClusterIds, DiskInfo, StoreError, TakeOver};
use onefold_membership::STATUS_TIMEOUT;
use onefold_membership::fan_out::ask_each;
use onefold_records::Consistency::Serializable;
use onefold_transport::{CallError, Method, RemoteCode, RemoteError, Router};
use onefold_types::{Feature, NodeId};

use crate::status::LocalStatus;

/// Longer than it takes to find out that a disk hangs.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(50);

/// Enters the methods into the node's router.
pub fn register(local: &Arc<LocalStatus>, router: &mut Router) {
    router.answer(GetDisks, local, async |local, node| list(&local, node, STATUS_TIMEOUT).await);
    router.answer(AddDisk, local, async |local, disk| {
        if disk.node != local.member.id {
            return pass_on::<AddDisk>(&local, disk.node, &disk, CHANGE_TIMEOUT).await;
        }
        if !local.member.level.confirm(Feature::Disks).await {
            let reason = "the release before would not see a further disk; when all nodes are upgraded, \
                          run `onefold upgrade finish`";
            return Err(RemoteError::new(RemoteCode::Conflict, reason));
        }
        local.disks.add(disk.path.into()).await.map_err(refused)
    });
    router.answer(TakeOverDisk, local, async |local, (disk, key_file)| {
        if disk.node != local.member.id {
            return pass_on::<TakeOverDisk>(&local, disk.node, &(disk, key_file), CHANGE_TIMEOUT)
                .await;
        }
        local.member.level.require(Feature::DiskTakeOver, "taking over a disk").await?;
        let may_confuse_chunks = local.storage.data_dir.lock().may_reuse_chunk_numbers();
        if may_confuse_chunks {
            let reason = "this node was forced into a new cluster before the upgrade from 0.3.0 was finished, so \
                          the former cluster's disks may have other chunks under the same numbers; run `onefold \
                          backup create TARGET --data-dir DIR` on the former nodes' data directories, and restore \
                          what is missing from that";
            return Err(RemoteError::new(RemoteCode::Conflict, reason));
        }
        let in_service = gather(&local)
            .await
            .into_values()
            .flatten()
            .filter(|disk| !disk.state.is_out_of_service());
        let in_service = in_service.filter_map(|disk| u64::from_str_radix(&disk.id?, 16).ok());
        let order = TakeOver {
            in_service: in_service.collect(),
            forked: forked_nodes(&local.member).await.unwrap_or_else(|_| local.member.host.forked_nodes()),
            key_file: key_file.map(PathBuf::from),
            forced: cluster_ids(&local).await,
        };
        local.disks.take_over(disk.path.into(), order).await.map_err(refused)
    });
    router.answer(DrainDisk, local, async |local, (disk, undo)| {
        if disk.node != local.member.id {
            return pass_on::<DrainDisk>(&local, disk.node, &(disk, undo), CHANGE_TIMEOUT).await;
        }
        local.disks.drain(disk.path.into(), !undo).await.map_err(refused)
    });
    router.answer(RemoveDisk, local, async |local, (disk, force)| {
        if disk.node != local.member.id {
            return pass_on::<RemoveDisk>(&local, disk.node, &(disk, force), CHANGE_TIMEOUT).await;
        }
        local.disks.remove(disk.path.into(), force).await.map_err(refused)
    });
}

/// Nothing unless the cluster was forced. If that cannot be read, a disk with another id is refused and stays as it is.
async fn cluster_ids(local: &LocalStatus) -> Option<ClusterIds> {
    let recovery = Recovery::read(&local.member, Serializable).await.ok()??;
    let survivors = recovery.survivors();
    Some(ClusterIds { current: local.member.cluster, former: recovery.former, survivors })
}

/// The disks of all nodes that answer.
async fn gather(local: &LocalStatus) -> BTreeMap<NodeId, Vec<DiskInfo>> {
    let others = ask_each(local.member.others(), STATUS_TIMEOUT, |id, left| list(local, id, left));
    let others = others.await.into_iter().filter_map(|(id, disks)| Some((id, disks.ok()?)));
    others.chain([(local.member.id, local.disks.list())]).collect()
}

async fn list(
    local: &LocalStatus,
    node: NodeId,
    timeout: Duration,
) -> Result<Vec<DiskInfo>, RemoteError> {
    if node == local.member.id {
        return Ok(local.disks.list());
    }
    pass_on::<GetDisks>(local, node, &node, timeout).await
}

async fn pass_on<M: Method>(
    local: &LocalStatus,
    node: NodeId,
    request: &M::Request,
    timeout: Duration,
) -> Result<M::Response, RemoteError> {
    if !local.member.registry.get().state(node).is_some_and(|state| state.is_member()) {
        let reason = format!("the cluster has no node {node}; `onefold node list` names them");
        return Err(RemoteError::new(RemoteCode::NotFound, reason));
    }
    local.member.peers.ask::<M>(node, request, timeout).await.map_err(|error| match error {
        CallError::Remote(error) => error,
        error => {
            let reason = format!("node {node} does not answer ({error}); only it knows its disks");
            RemoteError::new(RemoteCode::Unavailable, reason)
        }
    })
}

fn refused(error: StoreError) -> RemoteError {
    RemoteError::new(RemoteCode::Conflict, error.to_string())
}
