//! The steps of a load.

use std::sync::Arc;
use std::time::Duration;

use crate::methods::Apply;
use crate::{DEFAULT_KEYSPACE, Step};
use bytes::Bytes;
use onefold_accounts::enforce_loaded_quotas;
use onefold_admin::{KeyspaceState, LimitsChange, NewKeyspace};
use onefold_files::image::LoadStep as FilesStep;
use onefold_kv::{Load, LoadStep, LocalKv, StoreImage};
use onefold_membership::placement::keyspaces;
use onefold_node_core::catalog::change;
use onefold_replica::Consistency;
use onefold_transport::{Class, Method, RemoteCode, RemoteError, Router, methods};
use onefold_types::{Feature, GroupId, NodeId, SessionTag};

use super::{ImageServer, from_call, from_files, from_kv, require_level, unavailable};

const STEP_TIMEOUT: Duration = Duration::from_secs(8);

methods! {
    /// Takes a step in a keyspace that the node has.
    530 pub(super) LoadHere "image.load_here" (GroupId, Load, SessionTag) => bool, Peer on Cluster;
    /// The epoch of the latest loader, from a node that has the system keyspace.
    531 EpochHere "image.epoch_here" () => u64, Peer on Cluster;
}

pub(super) fn register(server: &Arc<ImageServer>, router: &mut Router) {
    router.answer(Apply, server, async |server, (epoch, tag, step)| {
        apply(&server, epoch, tag, step).await
    });
    router.answer_node(LoadHere, server, async |server, _, (group, load, tag)| {
        let kv = server.stores.local(group);
        let kv = kv.ok_or_else(|| unavailable("the keyspace is not here yet"))?;
        load_into(&server, &kv, load, tag).await
    });
    router.answer_node(EpochHere, server, async |server, _, ()| epoch_here(&server).await);
}

async fn load_into(
    server: &ImageServer,
    kv: &LocalKv,
    load: Load,
    tag: SessionTag,
) -> Result<bool, RemoteError> {
    if matches!(load.step, LoadStep::End { .. })
        && has_feature(server, Feature::CountedLoads).await?
    {
        return kv.load_counted(load, tag).await.map_err(from_kv);
    }
    kv.load(load, tag).await.map_err(from_kv)
}

/// Fails if the level cannot be learned, since a load must leave out nothing that the cluster relies on.
async fn has_feature(server: &ImageServer, feature: Feature) -> Result<bool, RemoteError> {
    let level = &server.member.level;
    if level.has(feature) {
        return Ok(true);
    }
    let current = Box::pin(level.current(onefold_records::Consistency::Linearizable)).await?;
    Ok(feature.is_in(current))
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
            let holders = server.stores.holders(GroupId::SYSTEM);
            return load_at(server, holders, (GroupId::SYSTEM, Load { epoch, step }, tag)).await;
        }
        Step::Keys(name, step) => return keys(server, &name, Load { epoch, step }, tag).await,
        Step::Files(steps) => {
            // Steps that close and open at once bring no quotas.
            let closes = steps.iter().any(|step| matches!(step, FilesStep::Close(_)));
            let ends_load = steps.contains(&FilesStep::Open) && !closes;
            if ends_load && has_feature(server, Feature::AccountLimits).await? {
                enforce_loaded_quotas(&server.member, &server.files).await?;
            }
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
            if let Some(keyspace) = server.member.catalog.read().await?.all.get(&name) {
                super::keep_etcd_users(&server.member, &server.stores, keyspace).await;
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
    let (group, holders) = if name == DEFAULT_KEYSPACE {
        (GroupId::KV, server.stores.holders(GroupId::KV))
    } else {
        let catalog = server.member.catalog.read().await?;
        let record = catalog.all.get(name).ok_or_else(gone)?;
        (record.group, Vec::from_iter(record.members.iter().copied()))
    };
    load_at(server, holders, (group, load, tag)).await
}

/// Takes a step in a keyspace: here if it is served from here, else at one of its holders.
async fn load_at(
    server: &ImageServer,
    holders: Vec<NodeId>,
    request: (GroupId, Load, SessionTag),
) -> Result<bool, RemoteError> {
    let Some(kv) = server.stores.local(request.0) else {
        return ask_holders::<LoadHere>(server, holders, &request).await;
    };
    load_into(server, &kv, request.1, request.2).await
}

async fn ask_holders<M: Method>(
    server: &ImageServer,
    holders: Vec<NodeId>,
    request: &M::Request,
) -> Result<M::Response, RemoteError> {
    let mut last = unavailable("no node holds the keyspace");
    for holder in holders.into_iter().filter(|holder| *holder != server.member.id) {
        let peers = &server.member.peers;
        let call = peers.call::<M>(holder, Class::Bulk, request, Bytes::new(), STEP_TIMEOUT);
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

async fn epoch_here(server: &ImageServer) -> Result<u64, RemoteError> {
    let system = &server.member.routes.system;
    if !system.is_local() {
        return Err(unavailable("the system keyspace is not here"));
    }
    let view = system.replica().read(Consistency::Linearizable, STEP_TIMEOUT).await;
    StoreImage(&view.map_err(unavailable)?).epoch().map_err(from_kv)
}

/// Refuses a loader after whom another one has closed the cluster.
async fn check_epoch(server: &ImageServer, epoch: u64) -> Result<(), RemoteError> {
    let system = &server.member.routes.system;
    let latest = match system.is_local() {
        true => epoch_here(server).await?,
        false => ask_holders::<EpochHere>(server, system.holders(), &()).await?,
    };
    if latest <= epoch {
        return Ok(());
    }
    Err(RemoteError::new(
        RemoteCode::Conflict,
        "another restore or switch has taken over; wait for that one",
    ))
}
