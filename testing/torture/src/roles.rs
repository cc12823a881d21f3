//! Which machine has which role at the moment, so that faults can be aimed at it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{join_all, select_ok};
use onefold_admin::{GroupReport, ServiceInfo, ServiceState};
use onefold_types::{GroupId, NodeId};
use tokio::time::timeout;

use crate::cluster::{Cluster, Node};
use crate::system::System;

/// How long a question about roles may take before a fault goes on without the answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How many nodes are asked about services. Each of them asks all others in turn.
const WITNESSES: usize = 3;

/// The machines that run a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct View {
    pub epoch: u64,
    pub primary: u64,
    pub backup: u64,
}

/// The machine that leads a group, if a node knows one.
pub async fn leader(cluster: &Cluster, group: GroupId) -> Option<u64> {
    let replicas = replicas(cluster, group).await;
    let (_, leader) = replicas.iter().filter_map(|(_, it)| Some((it.term, it.leader?))).max()?;
    cluster.machine_of(leader)
}

/// The machine that leads the keyspace of the workload of that name.
pub async fn keyspace_leader(cluster: &Cluster) -> Option<u64> {
    let keyspaces = timeout(ANSWER_TIMEOUT, cluster.client.keyspaces()).await.ok()?.ok()?;
    let name = System::Keyspace.to_string();
    let keyspace = keyspaces.into_iter().find(|keyspace| keyspace.name == name)?;
    cluster.machine_of(keyspace.leader?)
}

/// The members that serve the keyspace of a workload without a replica of it, by the numbers of their machines. None
/// if that is not known.
pub async fn without_replica(cluster: &Cluster, system: System) -> BTreeSet<NodeId> {
    let Some(group) = group_of(cluster, system).await else { return BTreeSet::new() };
    let holders: BTreeSet<u64> = replicas(cluster, group).await.iter().map(|(id, _)| *id).collect();
    if holders.is_empty() {
        return BTreeSet::new();
    }
    let machines = cluster.members().into_iter().map(|node| node.id);
    machines.filter(|id| !holders.contains(id)).map(NodeId).collect()
}

async fn group_of(cluster: &Cluster, system: System) -> Option<GroupId> {
    if system != System::Keyspace {
        return Some(GroupId::KV);
    }
    let keyspaces = timeout(ANSWER_TIMEOUT, cluster.client.keyspaces()).await.ok()?.ok()?;
    let name = system.to_string();
    keyspaces.iter().find(|keyspace| keyspace.name == name).map(|keyspace| keyspace.group)
}

/// The members that answer and have a replica of a group, each with what it says of it.
pub async fn replicas(cluster: &Cluster, group: GroupId) -> Vec<(u64, GroupReport)> {
    let asking = cluster.members().into_iter().map(|node| async move {
        let status = timeout(ANSWER_TIMEOUT, node.client.node_status()).await.ok()?.ok()?;
        Some((node.id, status.groups.into_iter().find(|it| it.group == group)?))
    });
    join_all(asking).await.into_iter().flatten().collect()
}

/// A service, as the first node knows it that answers.
pub async fn service(cluster: &Cluster, system: System) -> Option<ServiceInfo> {
    let members = cluster.members();
    let asking = members.iter().take(WITNESSES);
    let asking = asking.map(|node| ask(node, system).map(|found| found.ok_or(())).boxed());
    Some(select_ok(asking).await.ok()?.0)
}

/// Who runs a service, if several nodes say the same, and that its backup has its state.
pub async fn protected(cluster: &Cluster, system: System) -> Option<View> {
    let members = cluster.members();
    let answers = join_all(members.iter().take(WITNESSES).map(|node| ask(node, system))).await;
    let mut views = answers.into_iter().map(|service| {
        let service = service.filter(|service| service.state == ServiceState::Protected)?;
        let primary = cluster.machine_of(service.primary)?;
        Some(View { epoch: service.epoch.0, primary, backup: cluster.machine_of(service.backup?)? })
    });
    let first = views.next()??;
    views.all(|other| other == Some(first)).then_some(first)
}

/// A service has the name of its system.
async fn ask(node: &Node, system: System) -> Option<ServiceInfo> {
    let services = timeout(ANSWER_TIMEOUT, node.client.services()).await.ok()?.ok()?;
    services.into_iter().find(|service| service.name == system.to_string())
}
