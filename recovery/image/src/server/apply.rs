//! The steps of a load.

use std::sync::Arc;
use std::time::Duration;

use crate::methods::Apply;
use crate::{DEFAULT_KEYSPACE, Step};
use bytes::Bytes;
use onefold_admin::{KeyspaceState, LimitsChange, NewKeyspace};
use onefold_kv::{Load, LoadStep, StoreImage};
use onefold_membership::placement::keyspaces;
use onefold_node_core::catalog::change;
use onefold_replica::Consistency;
use onefold_table::SpaceView;
use onefold_transport::{Class, RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, SessionTag};

use super::{ImageServer, from_call, from_files, from_kv, require_level, unavailable};

const STEP_TIMEOUT: Duration = Duration::from_secs(8);

methods! {
    /// Takes a step in a keyspace that the node has.
    530 pub(super) LoadHere "image.load_here" (GroupId, Load, SessionTag) => bool, Peer on Cluster;
}

pub(super) fn register(server: &Arc<ImageServer>, router: &mut Router) {
    router.answer(Apply, server, async |server, (epoch, tag, step)| {
        apply(&server, epoch, tag, step).await
    });
    router.answer_node(LoadHere, server, async |server, _, (group, load, tag)| {
        server
            .stores
            .local(group)
            .ok_or_else(|| unavailable("the keyspace is not here yet"))?
            .load(load, tag)
            .await
            .map_err(from_kv)
    });
}

async fn apply(
    server: &ImageServer,
    epoch: u64,
    tag: SessionTag,
    step: Step,
) -> Result<bool, RemoteError> {
    require_level(&server.member).await?;
    match step {
        Step::System(step) => {
            return server.member.system.load(Load { epoch, step }, tag).await.map_err(from_kv);
        }
        Step::Keys(name, step) => return keys(server, &name, Load { epoch, step }, tag).await,
        Step::Files(steps) => {
            server
                .files
                .load(onefold_files::image::Load { epoch, steps }, tag)
                .await
                .map_err(from_files)?;
        }
        Step::Keyspace(new) => {
            check_epoch(server, epoch).await?;
            set_keyspace(server, new).await?;
        }
        Step::DeleteKeyspace(name) => {
            check_epoch(server, epoch).await?;
            if server.member.catalog.read().await?.all.contains_key(&name) {
                server.member.catalog.change(|catalog| change::delete(catalog, &name)).await?;
            }
        }
    }
    Ok(true)
}

async fn keys(
    server: &ImageServer,
    name: &str,
    load: Load,
    tag: SessionTag,
) -> Result<bool, RemoteError> {
    if matches!(load.step, LoadStep::Close(_)) {
        // It may be a new one that this loader has not closed yet.
        check_epoch(server, load.epoch).await?;
    }
    let gone = || {
        RemoteError::new(
            RemoteCode::NotFound,
            format!("the keyspace {name:?} was deleted meanwhile"),
        )
    };
    let (group, mut holders) = if name == DEFAULT_KEYSPACE {
        (GroupId::KV, server.stores.holders(GroupId::KV))
    } else {
        let catalog = server.member.catalog.read().await?;
        let record = catalog.all.get(name).ok_or_else(gone)?;
        (record.group, Vec::from_iter(record.members.iter().copied()))
    };
    if let Some(kv) = server.stores.local(group) {
        return kv.load(load, tag).await.map_err(from_kv);
    }
    holders.retain(|holder| *holder != server.member.id);
    let (request, mut last) = ((group, load, tag), unavailable("no node holds the keyspace"));
    for holder in holders {
        let call = server.member.peers.call::<LoadHere>(
            holder,
            Class::Bulk,
            &request,
            Bytes::new(),
            STEP_TIMEOUT,
        );
        match call.await.map_err(from_call) {
            Err(error) if error.code == RemoteCode::Unavailable => last = error,
            answer => return Ok(answer?.0),
        }
    }
    Err(last)
}

async fn set_keyspace(server: &ImageServer, new: NewKeyspace) -> Result<(), RemoteError> {
    if new.name == DEFAULT_KEYSPACE {
        return Ok(());
    }
    let (name, limits) = (new.name.clone(), new.limits);
    let known = server.member.catalog.read().await?.all.get(&name).map(|record| record.state);
    let state = match known {
        Some(state) => state,
        None => keyspaces::create(&server.placement, new).await?.state,
    };
    if state != KeyspaceState::Active {
        return Err(unavailable(format!("the keyspace {name:?} is still {}", state.name())));
    }
    let wanted =
        LimitsChange { name, quota_bytes: Some(limits.quota_bytes), history: Some(limits.history) };
    Ok(server.member.catalog.change(|catalog| change::set_limits(catalog, &wanted)).await?)
}

async fn view(server: &ImageServer, group: GroupId) -> Result<SpaceView, RemoteError> {
    server
        .member
        .group(group)
        .read(Consistency::Linearizable, STEP_TIMEOUT)
        .await
        .map_err(unavailable)
}

/// Refuses a loader after whom another one has closed the cluster.
async fn check_epoch(server: &ImageServer, epoch: u64) -> Result<(), RemoteError> {
    if StoreImage(&view(server, GroupId::SYSTEM).await?).epoch().map_err(from_kv)? <= epoch {
        return Ok(());
    }
    Err(RemoteError::new(
        RemoteCode::Conflict,
        "another restore or switch has taken over; wait for that one",
    ))
}
