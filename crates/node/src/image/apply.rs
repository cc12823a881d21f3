//! The steps of a load.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{KeyspaceState, LimitsChange, NewKeyspace};
use onefold_files::Query;
use onefold_image::methods::Apply;
use onefold_image::{DEFAULT_KEYSPACE, Step};
use onefold_kv::{Load, LoadStep, StoreImage};
use onefold_node_core::catalog::change;
use onefold_replica::Consistency;
use onefold_table::SpaceView;
use onefold_transport::{Class, RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, SessionTag};

use super::{of_call, of_files, of_keys, require_level, unavailable};
use crate::node::Node;
use crate::placement::catalog;

const STEP_TIMEOUT: Duration = Duration::from_secs(8);

methods! {
    /// Takes a step in a keyspace that the node has.
    530 pub(super) LoadHere "image.load_here" (GroupId, Load, SessionTag) => bool, Peer on Cluster;
}

pub(super) fn register(node: &Arc<Node>, router: &mut Router) {
    router
        .answer(Apply, node, async |node, (epoch, tag, step)| apply(&node, epoch, tag, step).await);
    router.answer_node(LoadHere, node, async |node, _, (group, load, tag)| {
        let here = node.stores.all_local().into_iter().find(|kv| kv.group() == group);
        here.ok_or_else(|| unavailable("the keyspace is not here yet"))?
            .load(load, tag)
            .await
            .map_err(of_keys)
    });
}

async fn apply(node: &Node, epoch: u64, tag: SessionTag, step: Step) -> Result<bool, RemoteError> {
    require_level(node).await?;
    match step {
        Step::System(step) => {
            return node.system.load(Load { epoch, step }, tag).await.map_err(of_keys);
        }
        Step::Keys(name, step) => return keys(node, &name, Load { epoch, step }, tag).await,
        Step::Files(steps) => {
            node.files
                .files()
                .load(onefold_files::image::Load { epoch, steps }, tag)
                .await
                .map_err(of_files)?;
        }
        Step::Keyspace(new) => {
            check_epoch(node, epoch).await?;
            set_keyspace(node, new).await?;
        }
        Step::DeleteKeyspace(name) => {
            check_epoch(node, epoch).await?;
            if node.catalog.read().await?.all.contains_key(&name) {
                node.catalog.change(|catalog| change::delete(catalog, &name)).await?;
            }
        }
    }
    Ok(true)
}

async fn keys(node: &Node, name: &str, load: Load, tag: SessionTag) -> Result<bool, RemoteError> {
    if matches!(load.step, LoadStep::Close(_)) {
        // It may be a new one that this loader has not closed yet.
        check_epoch(node, load.epoch).await?;
    }
    if name == DEFAULT_KEYSPACE {
        return node.kv.load(load, tag).await.map_err(of_keys);
    }
    let catalog = node.catalog.read().await?;
    let gone = || {
        RemoteError::new(
            RemoteCode::NotFound,
            format!("the keyspace {name:?} was deleted meanwhile"),
        )
    };
    let record = catalog.all.get(name).ok_or_else(gone)?;
    let mut members = Vec::from_iter(record.members.iter().copied());
    members.sort_by_key(|member| *member != node.id);
    let (request, mut last) =
        ((record.group, load, tag), unavailable("no node holds the keyspace"));
    for member in members {
        let call =
            node.peers.call::<LoadHere>(member, Class::Bulk, &request, Bytes::new(), STEP_TIMEOUT);
        match call.await.map_err(of_call) {
            Err(error) if error.code == RemoteCode::Unavailable => last = error,
            answer => return Ok(answer?.0),
        }
    }
    Err(last)
}

async fn set_keyspace(node: &Node, new: NewKeyspace) -> Result<(), RemoteError> {
    if new.name == DEFAULT_KEYSPACE {
        return Ok(());
    }
    let (name, limits) = (new.name.clone(), new.limits);
    let known = node.catalog.read().await?.all.get(&name).map(|record| record.state);
    let state = match known {
        Some(state) => state,
        None => catalog::create(node, new).await?.state,
    };
    if state != KeyspaceState::Active {
        return Err(unavailable(format!("the keyspace {name:?} is still {}", state.name())));
    }
    let wanted =
        LimitsChange { name, quota_bytes: Some(limits.quota_bytes), history: Some(limits.history) };
    Ok(node.catalog.change(|catalog| change::set_limits(catalog, &wanted)).await?)
}

async fn view(node: &Node, group: GroupId) -> Result<SpaceView, RemoteError> {
    node.group(group).read(Consistency::Linearizable, STEP_TIMEOUT).await.map_err(unavailable)
}

/// Refuses a loader after whom another one has closed the cluster.
async fn check_epoch(node: &Node, epoch: u64) -> Result<(), RemoteError> {
    if StoreImage(&view(node, GroupId::SYSTEM).await?).epoch().map_err(of_keys)? <= epoch {
        return Ok(());
    }
    Err(RemoteError::new(
        RemoteCode::Conflict,
        "another restore or switch has taken over; wait for that one",
    ))
}

/// Refuses a change of the keyspaces in a cluster that takes no writes, as this node knows it.
pub(crate) fn refuse_if_closed(node: &Node) -> Result<(), RemoteError> {
    Query(&node.group(GroupId::NAMESPACE).view()).check_open().map_err(of_files)
}
