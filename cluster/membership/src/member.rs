//! A member's handle on its cluster.

use std::sync::Arc;

use onefold_kv::LocalKv;
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_node_core::placement::assignments::Assignment;
use onefold_node_core::registry::{Formed, NodeRecord, Registry};
use onefold_replica::{Group, Host};
use onefold_transport::Peers;
use onefold_types::{ClusterId, GroupId, NodeId};

use crate::groups::common_group;
use crate::level::Level;
use crate::records::WatchedRecords;

/// Who this node is, who the other members are, and how it reaches them. It holds no system and no gateway.
pub struct Membership {
    /// This node.
    pub id: NodeId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Where the others reach it.
    pub address: String,
    /// The cluster as the data directory knew it at the start.
    pub formed: Formed,
    /// The connections to the other nodes.
    pub peers: Peers,
    /// This node's Raft groups.
    pub host: Host,
    /// The keyspace of the cluster's own records.
    pub system: LocalKv,
    /// Which nodes there are.
    pub registry: Arc<WatchedRecords<NodeRecord>>,
    /// Which keyspaces there are, and who holds each.
    pub catalog: WatchedRecords<KeyspaceRecord>,
    /// Who holds those of the cluster's own groups that are not on every node.
    pub assignments: WatchedRecords<Assignment>,
    /// Which formats the cluster may write.
    pub level: Level,
}

impl Membership {
    /// The membership of a node whose groups run. `is_founding` says whether this process founded the cluster.
    pub fn new(
        id: NodeId,
        address: String,
        formed: Formed,
        is_founding: bool,
        peers: Peers,
        host: Host,
        system: LocalKv,
    ) -> Self {
        let known = Registry::of_folder(&formed);
        let registry = Arc::new(WatchedRecords::new(Arc::new(system.clone()), known));
        let catalog = WatchedRecords::new(Arc::new(system.clone()), Catalog::default());
        let assignments = WatchedRecords::new(Arc::new(system.clone()), Default::default());
        let level = Level::new(id, peers.clone(), system.clone(), registry.clone(), is_founding);
        let cluster = formed.cluster;
        Self {
            id,
            cluster,
            address,
            formed,
            peers,
            host,
            system,
            registry,
            catalog,
            assignments,
            level,
        }
    }

    /// This node's replica of one of the cluster's own groups. That of the default keyspace may be retired.
    pub fn group(&self, common: GroupId) -> Group {
        common_group(&self.host, common)
    }

    /// The members beside this node, as far as it knows.
    pub fn others(&self) -> Vec<NodeId> {
        self.registry.get().members().map(|it| it.id).filter(|id| *id != self.id).collect()
    }
}
