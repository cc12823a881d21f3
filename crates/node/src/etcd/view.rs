//! What the etcd gateway of one keyspace is told about the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::{GroupReport, NodeState};
use onefold_etcd::{Alarm, AlarmKind, ClusterView, Member, PeerView, StatusView};
use onefold_kv::LocalKv;
use onefold_node_core::registry::NodeRecord;
use onefold_replica::Group;
use onefold_transport::Class;
use onefold_types::{ClusterId, GroupId, NodeId};
use parking_lot::RwLock;

use crate::admin::{self, metrics};
use crate::node::Node;

/// What other nodes say of groups that are not on this one.
pub(crate) type Reports = Arc<RwLock<BTreeMap<GroupId, GroupReport>>>;

/// The cluster as the clients of one keyspace see it.
pub(super) struct KeyspaceView {
    pub(super) node: Arc<Node>,
    pub(super) id: GroupId,
    /// The replica and the store over it, if this node holds one.
    pub(super) replica: Option<(Group, LocalKv)>,
    pub(super) reports: Reports,
}

impl KeyspaceView {
    fn report(&self) -> Option<GroupReport> {
        self.reports.read().get(&self.id).cloned()
    }
}

impl ClusterView for KeyspaceView {
    fn cluster_id(&self) -> u64 {
        match self.id {
            GroupId::KV => self.node.cluster.0,
            group => cluster_id(self.node.cluster, group),
        }
    }

    fn member_id(&self) -> u64 {
        self.node.id.get()
    }

    fn members(&self) -> Vec<Member> {
        match self.id {
            GroupId::KV => members_of_cluster(&self.node),
            group => members_of_keyspace(&self.node, group),
        }
    }

    fn leader(&self) -> Option<u64> {
        let leader = match &self.replica {
            Some((group, _)) => group.leadership().borrow().leader,
            None => self.report().and_then(|report| report.leader),
        };
        leader.map(NodeId::get)
    }

    fn status(&self) -> StatusView {
        if let Some((group, kv)) = &self.replica {
            return standing(&self.node, group, kv);
        }
        let Some(report) = self.report() else { return StatusView::default() };
        StatusView {
            raft_index: report.commit.get(),
            raft_term: report.term.get(),
            applied: report.applied.get(),
            ..StatusView::default()
        }
    }

    fn peers(&self) -> Vec<PeerView> {
        traffic(&self.node)
    }

    /// Those of this node's replica: nobody asks the others.
    fn alarms(&self) -> Vec<Alarm> {
        let here = self.replica.as_ref();
        here.map(|(group, kv)| troubles(&self.node, group, kv)).unwrap_or_default()
    }

    fn own_metrics(&self) -> String {
        metrics::render(&admin::reading(&self.node))
    }
}

/// The nodes that stay or are expected, as clients of the default keyspace see them.
fn members_of_cluster(node: &Node) -> Vec<Member> {
    let voters = node.group(GroupId::KV).status().voters;
    let told = |record: &NodeRecord| match record.state {
        // One that has not come yet has no name, as in etcd.
        NodeState::Invited => {
            Member { name: String::new(), ..member(node, record, None, record.is_learner) }
        }
        _ => {
            member(node, record, node.addresses.of_default(record.id), !voters.contains(&record.id))
        }
    };
    let registry = node.registry.get();
    registry.having(|state| state == NodeState::Invited || state.is_staying()).map(told).collect()
}

/// Every node answers. Those that hold no replica are shown as learners, so that clients prefer the
/// others.
fn members_of_keyspace(node: &Node, group: GroupId) -> Vec<Member> {
    let catalog = node.catalog.get();
    let Some(keyspace) = catalog.of_group(group) else { return Vec::new() };
    let told = |record: &NodeRecord| {
        // Without a port of its own it is chosen by user, where the default one is served.
        let address = match keyspace.port {
            Some(port) => node.addresses.of_keyspace(record.id, port),
            None => node.addresses.of_default(record.id),
        };
        member(node, record, address, !keyspace.members.contains(&record.id))
    };
    node.registry.get().members().map(told).collect()
}

fn member(
    node: &Node,
    record: &NodeRecord,
    clients_at: Option<String>,
    is_learner: bool,
) -> Member {
    let ports = &node.security.ports;
    let url = |tls: &Option<_>, address: &String| {
        format!("{}://{address}", if tls.is_some() { "https" } else { "http" })
    };
    Member {
        id: record.id.get(),
        name: format!("node{}", record.id),
        peer_urls: vec![url(&ports.peer, &record.address)],
        client_urls: clients_at.iter().map(|address| url(&ports.etcd, address)).collect(),
        is_learner,
    }
}

/// How this node's replica of a keyspace stands.
fn standing(node: &Node, group: &Group, kv: &LocalKv) -> StatusView {
    let status = group.status();
    let standing = kv.status_here().unwrap_or_default();
    let host = node.host.metrics();
    let counted = host.groups.get(&kv.group()).copied().unwrap_or_default();
    let (puts, deletions) = kv.written_here();
    StatusView {
        // The table is all groups'; what is free in it goes to whichever needs it.
        db_size: standing.bytes(),
        db_size_in_use: standing.bytes(),
        db_size_quota: standing.quota_bytes,
        keys: standing.keys,
        puts,
        deletions,
        revision: standing.header.revision.get(),
        compacted: standing.compacted.get(),
        raft_index: status.commit.get(),
        raft_term: status.term.get(),
        applied: status.applied.get(),
        proposals_pending: host.node.proposals_waiting,
        proposals_failed: counted.proposals_refused_total
            + counted.proposals_too_large_total
            + counted.proposals_unknown_total,
        leader_changes: counted.leader_changes_total,
        fsync_durations: node.log.status().fsync_durations,
        commit_durations: node.table.write_durations(),
    }
}

/// What goes between this node and the others, whatever it is for.
fn traffic(node: &Node) -> Vec<PeerView> {
    let outbound = node.peers.status();
    let registry = node.registry.get();
    let others = registry.members().map(|record| record.id).filter(|id| *id != node.id);
    let view = |id: NodeId| {
        let dialled = outbound.nodes.of(id);
        let served = node.inbound.nodes.of(id);
        let both = [&dialled, &served].into_iter().flatten();
        PeerView {
            id: id.get(),
            is_connected: node.peers.is_connected(id, Class::Consensus),
            sent_bytes: both.clone().map(|traffic| traffic.sent_bytes.get()).sum(),
            received_bytes: both.map(|traffic| traffic.received_bytes.get()).sum(),
            send_failures: dialled.as_ref().map_or(0, |it| it.failures_total.get()),
            round_trips: dialled.map(|it| it.round_trips.counts()).unwrap_or_default(),
        }
    };
    others.map(view).collect()
}

/// What this node knows of the trouble of its replica of a keyspace.
fn troubles(node: &Node, group: &Group, kv: &LocalKv) -> Vec<Alarm> {
    let is_wrong = group.status().is_state_lost;
    let is_full = kv.status_here().is_ok_and(|standing| standing.is_full);
    let kinds = [(is_full, AlarmKind::NoSpace), (is_wrong, AlarmKind::Corrupt)];
    let raised = kinds.into_iter().filter(|(is_raised, _)| *is_raised);
    raised.map(|(_, kind)| Alarm { member: node.id.get(), kind }).collect()
}

/// The number by which clients tell one keyspace from another: each group of each cluster has its
/// own. The steps are those of a mixer that maps no two numbers to one.
fn cluster_id(cluster: ClusterId, group: GroupId) -> u64 {
    let mut mixed = cluster.0 ^ group.get().wrapping_mul(0x9e37_79b9_7f4a_7c15);
    for _ in 0..2 {
        mixed ^= mixed >> 32;
        mixed = mixed.wrapping_mul(0xd6e8_feb8_6659_fd93);
    }
    mixed ^ (mixed >> 32)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_keyspace_of_a_cluster_has_a_number_of_its_own() {
        for cluster in [0, 7, u64::MAX].map(ClusterId) {
            let mut ids: BTreeSet<u64> =
                (16..2000).map(|group| cluster_id(cluster, GroupId(group))).collect();
            ids.insert(cluster.0);
            assert_eq!(ids.len(), 2000 - 16 + 1);
        }
    }
}
