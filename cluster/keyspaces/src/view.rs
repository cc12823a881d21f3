//! What the etcd clients of one keyspace are shown of the cluster.

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_admin::{GroupReport, NodeState, StatusScope};
use onefold_etcd::{Alarm, AlarmKind, ClusterView, Member, PeerView, StatusView};
use onefold_kv::{Keyspaces, LocalKv, Standing};
use onefold_log::Log;
use onefold_membership::placement::Placement;
use onefold_node_core::registry::NodeRecord;
use onefold_replica::Group;
use onefold_table::Table;
use onefold_transport::{Class, TransportStatus};
use onefold_types::{ClusterId, GroupId, NodeId};

use crate::reports::Reports;

/// What etcd's status, member list and metrics show of this node beside its keyspaces.
pub struct NodeStatistics {
    /// For the durations of its syncs.
    pub log: Log,
    /// For the durations of its writes.
    pub table: Arc<dyn Table>,
    /// The traffic on the peer port.
    pub inbound: Arc<TransportStatus>,
    /// Whether the peer port is encrypted.
    pub has_peer_tls: bool,
    /// Whether the etcd ports are.
    pub has_client_tls: bool,
    /// Renders the node's own metrics.
    pub metrics: Box<dyn Fn() -> String + Send + Sync>,
}

/// The cluster as the clients of one keyspace see it.
pub(crate) struct KeyspaceView {
    pub(crate) placement: Arc<Placement>,
    pub(crate) statistics: Arc<NodeStatistics>,
    pub(crate) id: GroupId,
    pub(crate) stores: Keyspaces,
    pub(crate) reports: Reports,
}

impl KeyspaceView {
    /// The replica and the store over it, if the keyspace is served from this node's.
    fn replica(&self) -> Option<(Group, LocalKv)> {
        let kv = self.stores.local(self.id)?;
        Some((self.placement.member.host.group(self.id)?, kv))
    }

    /// What a holder says of the group. Until one is asked, a replica that is about to leave knows it, too.
    fn report(&self) -> Option<GroupReport> {
        let report = self.reports.for_client(self.id);
        report.or_else(|| {
            self.placement.member.host.group(self.id).filter(|it| !it.is_retired())?;
            self.placement
                .local
                .status(StatusScope::Replicas)
                .groups
                .into_iter()
                .find(|it| it.group == self.id)
        })
    }

    /// The leader by the holders' word of a moment ago, or else by their last report.
    fn leader_elsewhere(&self) -> Option<NodeId> {
        let reported = self.report().and_then(|report| report.leader);
        let Some(standing) = self.stores.standing(self.id) else { return reported };
        standing.leader.or(reported).filter(|_| standing.has_leader)
    }
}

impl ClusterView for KeyspaceView {
    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.has_replica() {
                self.stores.refresh_standing(self.id, &self.placement.member.peers).await;
            }
        })
    }

    fn has_replica(&self) -> bool {
        self.replica().is_some()
    }

    fn cluster_id(&self) -> u64 {
        match self.id {
            GroupId::KV => self.placement.member.cluster.0,
            group => cluster_id(self.placement.member.cluster, group),
        }
    }

    fn member_id(&self) -> u64 {
        self.placement.member.id.get()
    }

    fn members(&self) -> Vec<Member> {
        match self.id {
            GroupId::KV => members_of_cluster(self),
            group => members_of_keyspace(self, group),
        }
    }

    fn leader(&self) -> Option<u64> {
        let leader = match self.replica() {
            Some((group, _)) => group.leadership().borrow().leader,
            None => self.leader_elsewhere(),
        };
        leader.map(NodeId::get)
    }

    fn status(&self) -> StatusView {
        if let Some((group, kv)) = &self.replica() {
            return replica_status(self, group, kv);
        }
        let standing = self.stores.standing(self.id).unwrap_or_default();
        let counts = self.stores.relay_counts(self.id).unwrap_or_default();
        let mut status = StatusView {
            db_size: standing.bytes,
            db_size_in_use: standing.bytes,
            db_size_quota: standing.quota_bytes,
            keys: standing.keys,
            revision: standing.revision.get(),
            compacted: standing.compacted.get(),
            raft_index: standing.commit.get(),
            raft_term: standing.term.get(),
            applied: standing.applied.get(),
            puts: counts.puts,
            deletions: counts.deletions,
            proposals_pending: counts.proposals_pending,
            proposals_failed: counts.proposals_failed,
            leader_changes: counts.leader_changes,
            fsync_durations: self.statistics.log.status().fsync_durations,
            commit_durations: self.statistics.table.write_durations(),
        };
        if let Some(report) = self.report() {
            status.raft_index = status.raft_index.max(report.commit.get());
            status.raft_term = status.raft_term.max(report.term.get());
            status.applied = status.applied.max(report.applied.get());
        }
        status
    }

    fn peers(&self) -> Vec<PeerView> {
        traffic(self)
    }

    /// Those of the replica from which this node serves: its own, or the best of the holders'.
    fn alarms(&self) -> Vec<Alarm> {
        let standing = match self.replica() {
            Some((_, kv)) => kv.standing(),
            None => self.stores.standing(self.id).unwrap_or_default(),
        };
        alarms(self.placement.member.id, &standing)
    }

    fn own_metrics(&self) -> String {
        (self.statistics.metrics)()
    }
}

/// The nodes that stay or are expected, as clients of the default keyspace see them.
fn members_of_cluster(view: &KeyspaceView) -> Vec<Member> {
    let voters = match view.replica() {
        Some((group, _)) => group.status().voters,
        None => view.report().map(|report| report.members.voters).unwrap_or_default(),
    };
    let describe = |record: &NodeRecord| match record.state {
        // One that has not come yet has no name, as in etcd.
        NodeState::Invited => {
            Member { name: String::new(), ..member(view, record, None, record.is_learner) }
        }
        _ => member(
            view,
            record,
            view.placement.addresses.of_default(record.id),
            !voters.contains(&record.id) && is_newcomer(record),
        ),
    };
    let registry = view.placement.member.registry.get();
    registry
        .having(|state| state == NodeState::Invited || state.is_staying())
        .map(describe)
        .collect()
}

/// Whether a node waits to be promoted, or for its data. Only such a one is shown as a learner: probes and clients
/// avoid learners, and a node that merely has no replica answers everything.
pub(crate) fn is_newcomer(record: &NodeRecord) -> bool {
    record.is_learner || record.state == NodeState::Joining
}

/// All nodes, since each of them answers.
fn members_of_keyspace(view: &KeyspaceView, group: GroupId) -> Vec<Member> {
    let catalog = view.placement.member.catalog.get();
    let Some(keyspace) = catalog.of_group(group) else { return Vec::new() };
    let describe = |record: &NodeRecord| {
        // Without a port of its own it is chosen by user, where the default one is served.
        let address = match keyspace.port {
            Some(port) => view.placement.addresses.of_keyspace(record.id, port),
            None => view.placement.addresses.of_default(record.id),
        };
        member(view, record, address, !keyspace.members.contains(&record.id) && is_newcomer(record))
    };
    view.placement.member.registry.get().members().map(describe).collect()
}

fn member(
    view: &KeyspaceView,
    record: &NodeRecord,
    clients_at: Option<String>,
    is_learner: bool,
) -> Member {
    let NodeStatistics { has_peer_tls, has_client_tls, .. } = *view.statistics;
    let url = |has_tls, address: &String| {
        format!("{}://{address}", if has_tls { "https" } else { "http" })
    };
    Member {
        id: record.id.get(),
        name: format!("node{}", record.id),
        peer_urls: vec![url(has_peer_tls, &record.address)],
        client_urls: clients_at.iter().map(|address| url(has_client_tls, address)).collect(),
        is_learner,
    }
}

/// The status of this node's replica of a keyspace.
fn replica_status(view: &KeyspaceView, group: &Group, kv: &LocalKv) -> StatusView {
    let status = group.status();
    let store = kv.status_here().unwrap_or_default();
    let host = view.placement.member.host.metrics();
    let counted = host.groups.get(&kv.group()).copied().unwrap_or_default();
    let (puts, deletions) = kv.written_here();
    StatusView {
        // The table is all groups'; what is free in it goes to whichever needs it.
        db_size: store.bytes(),
        db_size_in_use: store.bytes(),
        db_size_quota: store.quota_bytes,
        keys: store.keys,
        puts,
        deletions,
        revision: store.header.revision.get(),
        compacted: store.compacted.get(),
        raft_index: status.commit.get(),
        raft_term: status.term.get(),
        applied: status.applied.get(),
        proposals_pending: host.node.proposals_waiting,
        proposals_failed: counted.proposals_refused_total
            + counted.proposals_too_large_total
            + counted.proposals_unknown_total,
        leader_changes: counted.leader_changes_total,
        fsync_durations: view.statistics.log.status().fsync_durations,
        commit_durations: view.statistics.table.write_durations(),
    }
}

/// What goes between this node and the others, whatever it is for.
fn traffic(view: &KeyspaceView) -> Vec<PeerView> {
    let outbound = view.placement.member.peers.status();
    let others = view.placement.member.others().into_iter();
    let peer = |id: NodeId| {
        let dialled = outbound.nodes.of(id);
        let served = view.statistics.inbound.nodes.of(id);
        let both = [&dialled, &served].into_iter().flatten();
        PeerView {
            id: id.get(),
            is_connected: view.placement.member.peers.is_connected(id, Class::Consensus),
            sent_bytes: both.clone().map(|traffic| traffic.sent_bytes.get()).sum(),
            received_bytes: both.map(|traffic| traffic.received_bytes.get()).sum(),
            send_failures: dialled.as_ref().map_or(0, |it| it.failures_total.get()),
            round_trips: dialled.map(|it| it.round_trips.counts()).unwrap_or_default(),
        }
    };
    others.map(peer).collect()
}

/// The alarms of a node that serves a keyspace from a replica with this standing.
fn alarms(node: NodeId, standing: &Standing) -> Vec<Alarm> {
    let kinds =
        [(standing.is_full, AlarmKind::NoSpace), (standing.is_state_lost, AlarmKind::Corrupt)];
    let raised = kinds.into_iter().filter(|(is_raised, _)| *is_raised);
    raised.map(|(_, kind)| Alarm { member: node.get(), kind }).collect()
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
