//! Answers about keyspaces: to operators and to clients that name one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::{
    CreateKeyspace, DeleteKeyspace, FindKeyspace, KeyspaceEndpoint, KeyspaceInfo, KeyspaceLimits,
    KeyspaceState, KeyspaceUsage, ListKeyspaces, NewKeyspace, NodeStatus, SetKeyspace,
};
use onefold_node_core::catalog::{DEFAULT_NAME, KeyspaceRecord, Refused, change};
use onefold_node_core::placement::{self, World};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};
use tokio::time::timeout;

use crate::admin;
use crate::following::records::RecordsError;
use crate::image::refuse_if_closed;
use crate::node::Node;
use crate::placement::look;

/// How long the answer waits for a new keyspace to serve.
const CREATION_WAIT: Duration = Duration::from_secs(5);

pub(crate) type CatalogError = RecordsError<Refused>;

/// Enters the methods into the node's router.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(CreateKeyspace, node, async |node, new| {
        refuse_if_closed(&node)?;
        Ok(create(&node, new).await?)
    });
    router.answer(DeleteKeyspace, node, async |node, name| {
        refuse_if_closed(&node)?;
        Ok(node.catalog.change(|catalog| change::delete(catalog, &name)).await?)
    });
    router.answer(SetKeyspace, node, async |node, wanted| {
        refuse_if_closed(&node)?;
        Ok(node.catalog.change(|catalog| change::set_limits(catalog, &wanted)).await?)
    });
    router.answer(ListKeyspaces, node, async |node, ()| Ok(list(&node).await?));
    router.answer(FindKeyspace, node, async |node, name| Ok(find(&node, &name).await?));
}

pub(crate) async fn create(node: &Node, new: NewKeyspace) -> Result<KeyspaceInfo, CatalogError> {
    change::check_name(&new.name).map_err(CatalogError::Refused)?;
    let (world, statuses) = look(node).await;
    if let Some(port) = new.port {
        check_port(node, port, &world, &statuses).map_err(CatalogError::Refused)?;
    }
    let offset_max = node.addresses.port_offset_max(&node.registry.get());
    let created = node.catalog.change(|catalog| {
        let founders = placement::founders(&new.name, catalog, &world.registry, &world.up);
        change::create(catalog, &new, &founders, offset_max)
    });
    let group = created.await?;
    await_creation(node, &new.name, group).await;
    let catalog = node.catalog.read().await?;
    match catalog.all.get(&new.name) {
        Some(record) if record.group == group => Ok(info(node, record).await),
        // It was given up, or somebody was quick to delete it.
        _ => Err(CatalogError::Refused(Refused::Unknown(new.name))),
    }
}

/// Refuses a port at which a node listens itself. Another node of the same machine would take it
/// once that node is down, and clients would find the wrong keyspace there.
fn check_port(
    node: &Node,
    port: u16,
    world: &World,
    statuses: &BTreeMap<NodeId, NodeStatus>,
) -> Result<(), Refused> {
    let members = || world.registry.members();
    let wanted: BTreeSet<_> =
        members().filter_map(|member| node.addresses.of_keyspace(member.id, port)).collect();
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
async fn await_creation(node: &Node, name: &str, group: GroupId) {
    let mut news = node.catalog.subscribe();
    let is_over = news.wait_for(|catalog| match catalog.all.get(name) {
        Some(record) => record.group != group || record.state != KeyspaceState::Creating,
        None => catalog.is_gone(group),
    });
    let _ = timeout(CREATION_WAIT, is_over).await;
}

async fn list(node: &Node) -> Result<Vec<KeyspaceInfo>, CatalogError> {
    let catalog = node.catalog.read().await?;
    let (world, statuses) = look(node).await;
    let mut infos = vec![default_info(node, &world)];
    let named = catalog.all.values();
    infos.extend(named.map(|record| info_from(node, record, &world, &statuses)));
    let leaders: BTreeSet<NodeId> = infos.iter().filter_map(|info| info.leader).collect();
    let usage = join_all(leaders.into_iter().map(|id| usage(node, id))).await;
    let usage: BTreeMap<_, _> = usage.into_iter().flatten().collect();
    for info in &mut infos {
        info.usage = info.leader.and_then(|leader| usage.get(&(leader, info.group)).copied());
    }
    Ok(infos)
}

/// What the keyspaces on a node take; nothing if it does not answer.
async fn usage(node: &Node, id: NodeId) -> Vec<((NodeId, GroupId), KeyspaceUsage)> {
    let usage = admin::usage_of(node, id).await;
    usage.into_iter().map(|usage| ((id, usage.group), usage)).collect()
}

async fn find(node: &Node, name: &str) -> Result<GroupId, CatalogError> {
    if name == DEFAULT_NAME {
        return Ok(GroupId::KV);
    }
    if let Ok(group) = change::serving(&node.catalog.get(), name) {
        return Ok(group);
    }
    let catalog = node.catalog.read().await?;
    change::serving(&catalog, name).map_err(CatalogError::Refused)
}

async fn info(node: &Node, record: &KeyspaceRecord) -> KeyspaceInfo {
    let (world, statuses) = look(node).await;
    let mut info = info_from(node, record, &world, &statuses);
    if let Some(leader) = info.leader {
        let usage = admin::usage_of(node, leader).await;
        info.usage = usage.into_iter().find(|usage| usage.group == info.group);
    }
    info
}

fn info_from(
    node: &Node,
    record: &KeyspaceRecord,
    world: &World,
    statuses: &BTreeMap<NodeId, NodeStatus>,
) -> KeyspaceInfo {
    let mut endpoints = Vec::new();
    for id in world.registry.members().map(|member| member.id) {
        let Some(port) = record.port else { break };
        let Some(address) = node.addresses.of_keyspace(id, port) else { continue };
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
fn default_info(node: &Node, world: &World) -> KeyspaceInfo {
    let view = world.group(GroupId::KV);
    let mut endpoints = Vec::new();
    for id in world.registry.members().map(|member| member.id) {
        let Some(address) = node.addresses.of_default(id) else { continue };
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
        })
    }
}
