//! Answers to operators: how this node and the cluster are.

pub(crate) mod console;
pub(crate) mod doctor;
pub(crate) mod http;
pub(crate) mod metrics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::{
    ClusterStatus, GetClusterStatus, GetKeyspaceUsage, GetMembers, GetNodeStatus, GroupMembers,
    GroupReport, KeyspaceUsage, Members, NodeReport, NodeStatus, Role, ScrubFiles,
};
use onefold_files::FileSystem;
use onefold_kv::LocalKv;
use onefold_services::ServicesNode;
use onefold_transport::{CallError, RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};

use crate::admin::metrics::Reading;
use crate::node::Node;

/// How long another node may take to say how it is.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Enters the methods into the node's router.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    console::register(node, router);
    router.answer(GetNodeStatus, node, async |node, ()| Ok(node_status(&node)));
    router.answer(GetClusterStatus, node, async |node, ()| Ok(cluster_status(&node).await));
    router.answer(GetMembers, node, async |node, ()| {
        let addresses = node.registry.get().members().map(|it| it.address.clone()).collect();
        Ok(Members { cluster: node.cluster, addresses })
    });
    doctor::register(node, router);
    router.answer(GetKeyspaceUsage, node, async |node, ()| Ok(usage(&node)));
    router.answer(ScrubFiles, node, async |node, ()| {
        let began = node.files.files().scrub().await;
        began.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))
    });
}

/// How this node is.
pub(crate) fn node_status(node: &Node) -> NodeStatus {
    let report = |status: onefold_replica::GroupStatus| GroupReport {
        group: status.group,
        role: match status.role {
            onefold_replica::Role::Leader => Role::Leader,
            onefold_replica::Role::Follower => Role::Follower,
            onefold_replica::Role::Candidate | onefold_replica::Role::PreCandidate => {
                Role::Candidate
            }
        },
        term: status.term,
        leader: status.leader,
        commit: status.commit,
        applied: status.applied,
        members: GroupMembers {
            voters: status.voters,
            outgoing: status.outgoing,
            learners: status.learners,
            joining: status.joining,
        },
        is_state_lost: status.is_state_lost,
    };
    let log = node.log.status();
    NodeStatus {
        node: node.id,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime_s: node.started.elapsed().as_secs(),
        etcd: node.config.etcd_listen.clone(),
        s3: node.config.s3_listen.clone(),
        http: node.config.http_listen.clone(),
        groups: node.host.status().into_iter().map(report).collect(),
        client_ports: node.ports.read().clone(),
        serving: node.served.groups(),
        held: node.moves.held(),
        log_bytes: log.bytes,
        log_writing_s: log.writing_for.as_secs(),
        table_bytes: node.table.size_bytes(),
    }
}

/// What the key-value stores on this node take. One that cannot be read is left out.
fn usage(node: &Node) -> Vec<KeyspaceUsage> {
    let usage = |kv: &LocalKv| {
        let status = kv.status_here().ok()?;
        Some(KeyspaceUsage {
            group: kv.group(),
            keys: status.keys,
            revision: status.header.revision.get(),
            compacted: status.compacted.get(),
            live_bytes: status.live_bytes,
            history_bytes: status.history_bytes,
            quota_bytes: status.quota_bytes,
            is_full: status.is_full,
            watchers: kv.watchers_here() as u64,
            leases: kv.leases_here() as u64,
        })
    };
    node.stores.all_local().iter().filter_map(usage).collect()
}

fn keyspace_names(node: &Node) -> BTreeMap<GroupId, String> {
    let catalog = node.catalog.get();
    catalog.all.values().map(|record| (record.group, record.name.clone())).collect()
}

/// What the metrics page shows.
pub(crate) fn reading(node: &Node) -> Reading {
    Reading {
        node: node.id,
        uptime_s: node.started.elapsed().as_secs(),
        certificate_expiry_s: node.security.ports.expiry(),
        clock_s: doctor::clock_ms() / 1000,
        disk: doctor::machine::disk_of(&node.config.data_dir),
        log: node.log.status(),
        table_bytes: node.table.size_bytes(),
        host: node.host.metrics(),
        groups: node.host.status(),
        names: keyspace_names(node),
        keyspaces: usage(node),
        files: node.files.files().metrics(),
        services: node.services.as_ref().map(ServicesNode::running).unwrap_or_default(),
        compilations: node.services.as_ref().map_or(0, ServicesNode::compilations_total),
        backups: node.backups.get(),
        standby: node.standby.get(),
        inbound: Some(Arc::clone(&node.inbound)),
        outbound: node.peers.status(),
    }
}

/// How every node is.
async fn cluster_status(node: &Node) -> ClusterStatus {
    let registry = node.registry.get();
    let reports = registry.members().map(|record| async move {
        let status = status_of(node, record.id, STATUS_TIMEOUT).await;
        let error = status.as_ref().err().map(ToString::to_string);
        NodeReport { node: record.id, address: record.address.clone(), status: status.ok(), error }
    });

    let (nodes, usage) = tokio::join!(join_all(reports), files_usage(node));
    ClusterStatus {
        cluster: node.cluster,
        answered_by: node.id,
        nodes,
        files: usage,
        keyspaces: keyspace_names(node),
    }
}

/// What the file system holds, if it says so in time.
pub(crate) async fn files_usage(node: &Node) -> Option<onefold_files::Usage> {
    tokio::time::timeout(STATUS_TIMEOUT, node.files.files().usage()).await.ok()?.ok()
}

/// How those of some nodes are that answer in time.
pub(crate) async fn statuses(
    node: &Node,
    of: BTreeSet<NodeId>,
    timeout: Duration,
) -> BTreeMap<NodeId, NodeStatus> {
    let ask = |id| async move { Some((id, status_of(node, id, timeout).await.ok()?)) };
    join_all(of.into_iter().map(ask)).await.into_iter().flatten().collect()
}

async fn status_of(node: &Node, id: NodeId, timeout: Duration) -> Result<NodeStatus, CallError> {
    if id == node.id {
        return Ok(node_status(node));
    }
    node.peers.ask::<GetNodeStatus>(id, &(), timeout).await
}

/// What the keyspaces on a node take; nothing if it does not answer.
pub(crate) async fn usage_of(node: &Node, id: NodeId) -> Vec<KeyspaceUsage> {
    if id == node.id {
        return usage(node);
    }
    node.peers.ask::<GetKeyspaceUsage>(id, &(), STATUS_TIMEOUT).await.unwrap_or_default()
}
