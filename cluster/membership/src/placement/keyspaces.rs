//! Operators create, change and list keyspaces; clients find them by name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::{
    CreateKeyspace, FindKeyspace, KeyspaceEndpoint, KeyspaceInfo, KeyspaceLimits, KeyspaceState,
    KeyspaceUsage, ListKeyspaces, NewKeyspace, NodeStatus, SetKeyspace, StatusScope,
};
use onefold_node_core::catalog::{DEFAULT_NAME, KeyspaceRecord, Refused, change};
use onefold_node_core::placement::{World, founders};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};
use tokio::time::timeout;

use super::{Placement, forgotten};
use crate::records::RecordsError;

/// How long the answer waits for a new keyspace to serve.
const CREATION_WAIT: Duration = Duration::from_secs(5);

/// Why the catalog is not read or changed.
pub type CatalogError = RecordsError<Refused>;

/// Enters the methods into the node's router.
pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    router.answer(CreateKeyspace, placement, async |placement, new| {
        placement.local.check_writable().await?;
        Ok(create(&placement, new).await?)
    });
    router.answer(SetKeyspace, placement, async |placement, wanted| {
        placement.local.check_writable().await?;
        Ok(placement.member.catalog.change(|catalog| change::set_limits(catalog, &wanted)).await?)
    });
    router.answer(ListKeyspaces, placement, async |placement, ()| Ok(list(&placement).await?));
    router.answer(FindKeyspace, placement, async |placement, name| {
        Ok(find(&placement, &name).await?)
    });
}

/// Creates a keyspace, and waits a few seconds for it to serve.
pub async fn create(placement: &Placement, new: NewKeyspace) -> Result<KeyspaceInfo, CatalogError> {
    change::check_name(&new.name).map_err(CatalogError::Refused)?;
    let (world, statuses) = placement.observe().await;
    forgotten::adopt(&placement.member, &world, &statuses).await?;
    if let Some(port) = new.port {
        check_port(placement, port, &world, &statuses).map_err(CatalogError::Refused)?;
    }
    let offset_max = placement.addresses.port_offset_max(&placement.member.registry.get());
    let created = placement.member.catalog.change(|catalog| {
        let founders = founders(&new.name, catalog, &world);
        change::create(catalog, &new, &founders, offset_max)
    });
    let group = created.await?;
    await_creation(placement, &new.name, group).await;
    let catalog = placement.member.catalog.read().await?;
    match catalog.all.get(&new.name) {
        Some(record) if record.group == group => Ok(info(placement, record).await),
        // It was given up, or somebody was quick to delete it.
        _ => Err(CatalogError::Refused(Refused::Unknown(new.name))),
    }
}

/// Refuses a port at which a node listens itself. Another node of the same machine would take it
/// once that node is down, and clients would find the wrong keyspace there.
fn check_port(
    placement: &Placement,
    port: u16,
    world: &World,
    statuses: &BTreeMap<NodeId, NodeStatus>,
) -> Result<(), Refused> {
    let members = || world.registry.members();
    let wanted: BTreeSet<_> =
        members().filter_map(|member| placement.addresses.of_keyspace(member.id, port)).collect();
    for member in members() {
        let status = statuses.get(&member.id);
        let gateways = status.into_iter().flat_map(|it| [&it.etcd, &it.s3, &it.http]);
        let mut taken = gateways.chain([&member.address]);
        if let Some(address) = taken.find(|address| wanted.contains(*address)) {
            let (address, id) = (address.clone(), member.id);
            return Err(Refused::PortOfNode { port, address, node: id });
        }
    }
    Ok(())
}

/// Waits until this node knows that the keyspace serves, but not for too long.
async fn await_creation(placement: &Placement, name: &str, group: GroupId) {
    let mut news = placement.member.catalog.subscribe();
    let is_over = news.wait_for(|catalog| match catalog.all.get(name) {
        Some(record) => record.group != group || record.state != KeyspaceState::Creating,
        None => catalog.is_gone(group),
    });
    let _ = timeout(CREATION_WAIT, is_over).await;
}

async fn list(placement: &Placement) -> Result<Vec<KeyspaceInfo>, CatalogError> {
    let catalog = placement.member.catalog.read().await?;
    let (world, statuses) = placement.observe_in(StatusScope::Full).await;
    let mut infos = vec![default_info(placement, &world)];
    let named = catalog.keyspaces();
    infos.extend(named.map(|record| info_from(placement, record, &world, &statuses)));
    let leaders: BTreeSet<NodeId> = infos.iter().filter_map(|info| info.leader).collect();
    let usage = join_all(leaders.into_iter().map(|id| usage(placement, id))).await;
    let usage: BTreeMap<_, _> = usage.into_iter().flatten().collect();
    for info in &mut infos {
        info.usage = info.leader.and_then(|leader| usage.get(&(leader, info.group)).copied());
    }
    Ok(infos)
}

/// What the keyspaces on a node take; nothing if it does not answer.
async fn usage(placement: &Placement, id: NodeId) -> Vec<((NodeId, GroupId), KeyspaceUsage)> {
    let usage = placement.keyspace_usage_of(id).await;
    usage.into_iter().map(|usage| ((id, usage.group), usage)).collect()
}

async fn find(placement: &Placement, name: &str) -> Result<GroupId, CatalogError> {
    if name == DEFAULT_NAME {
        return Ok(GroupId::KV);
    }
    if let Ok(group) = change::serving(&placement.member.catalog.get(), name) {
        return Ok(group);
    }
    let catalog = placement.member.catalog.read().await?;
    change::serving(&catalog, name).map_err(CatalogError::Refused)
}

async fn info(placement: &Placement, record: &KeyspaceRecord) -> KeyspaceInfo {
    let (world, statuses) = placement.observe_in(StatusScope::Keyspace(record.group)).await;
    let mut info = info_from(placement, record, &world, &statuses);
    if let Some(leader) = info.leader {
        let usage = placement.keyspace_usage_of(leader).await;
        info.usage = usage.into_iter().find(|usage| usage.group == info.group);
    }
    info
}

fn info_from(
    placement: &Placement,
    record: &KeyspaceRecord,
    world: &World,
    statuses: &BTreeMap<NodeId, NodeStatus>,
) -> KeyspaceInfo {
    let mut endpoints = Vec::new();
    for id in world.registry.members().map(|member| member.id) {
        let Some(port) = record.port else { break };
        let Some(address) = placement.addresses.of_keyspace(id, port) else { continue };
        let problem = match statuses.get(&id) {
            None => Some("the node does not answer".to_owned()),
            Some(status) => {
                let open = status.client_ports.iter().find(|it| it.group == record.group);
                open.map_or(Some("not open yet".to_owned()), |it| it.problem.clone())
            }
        };
        endpoints.push(KeyspaceEndpoint { node: id, address, problem });
    }
    KeyspaceInfo {
        name: record.name.clone(),
        state: record.state,
        group: record.group,
        port: record.port,
        members: record.members.clone(),
        leader: leader(world, record.group),
        endpoints,
        unready: statuses
            .iter()
            .filter(|(_, status)| !status.serving.contains(&record.group))
            .map(|(id, _)| *id)
            .collect(),
        limits: record.limits,
        usage: None,
    }
}

/// The keyspace that every cluster has.
fn default_info(placement: &Placement, world: &World) -> KeyspaceInfo {
    let view = world.group(GroupId::KV);
    let mut endpoints = Vec::new();
    for id in world.registry.members().map(|member| member.id) {
        let Some(address) = placement.addresses.of_default(id) else { continue };
        let is_silent = !world.up.contains(&id);
        let problem = is_silent.then(|| "the node does not answer".to_owned());
        endpoints.push(KeyspaceEndpoint { node: id, address, problem });
    }
    KeyspaceInfo {
        name: DEFAULT_NAME.to_owned(),
        state: KeyspaceState::Active,
        group: GroupId::KV,
        port: None,
        members: view.map(|view| view.members.voters.clone()).unwrap_or_default(),
        leader: leader(world, GroupId::KV),
        endpoints,
        unready: BTreeSet::new(),
        limits: KeyspaceLimits::default(),
        usage: None,
    }
}

fn leader(world: &World, group: GroupId) -> Option<NodeId> {
    world.group(group).map(|view| view.leader)
}

impl From<CatalogError> for RemoteError {
    fn from(error: CatalogError) -> Self {
        error.to_remote(|refused| match refused {
            Refused::Unknown(_) => RemoteCode::NotFound,
            Refused::Exists { .. } => RemoteCode::AlreadyExists,
            Refused::Full => RemoteCode::Exhausted,
            Refused::Name(_)
            | Refused::Reserved(_)
            | Refused::Own(_)
            | Refused::OwnLimits(_)
            | Refused::PortRange { .. } => RemoteCode::Invalid,
            Refused::PortTaken { .. } | Refused::PortOfNode { .. } | Refused::WrongState { .. } => {
                RemoteCode::Conflict
            }
            Refused::NoNodes => RemoteCode::Unavailable,
            Refused::Forgotten { .. } => RemoteCode::Conflict,
        })
    }
}
