//! A member's handle on its cluster.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;

use onefold_admin::GetLevel;
use onefold_kv::{Keyspaces, LocalKv, RoutedKv};
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_node_core::placement::assignments::Assignment;
use onefold_node_core::registry::{Formed, NodeRecord, Registry};
use onefold_records::{WatchedCopy, schema};
use onefold_replica::{Group, Host};
use onefold_transport::{CallError, Peers};
use onefold_types::{ClusterId, ClusterTime, Feature, GroupId, NodeId};

use crate::fan_out::ask_each;
use crate::groups::common_group;
use crate::level::{Level, STATUS_TIMEOUT};
use crate::pinned::PinnedLeaders;
use crate::records::WatchedRecords;
use crate::routes::OwnRoutes;
use crate::zone_rules::KnownZoneRules;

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
    pub system: RoutedKv,
    /// Where its group is, and that of the files.
    pub routes: OwnRoutes,
    /// Which nodes there are.
    pub registry: Arc<WatchedRecords<NodeRecord>>,
    /// Which keyspaces there are, and who holds each.
    pub catalog: WatchedRecords<KeyspaceRecord>,
    /// Who shall hold the cluster's own groups, once they are not on every node.
    pub assignments: WatchedRecords<Assignment>,
    /// The preferred zones and the tie-breaker.
    pub zone_rules: WatchedCopy<KnownZoneRules>,
    /// Which formats the cluster may write.
    pub level: Level,
    /// The leaders that were chosen on purpose through this node.
    pub pinned: PinnedLeaders,
}

impl Membership {
    /// The membership of a node whose groups run. `is_founding` says whether this process founded the cluster.
    /// The store over its replica of the system group is entered into the keyspaces beside it.
    pub fn new(
        id: NodeId,
        address: String,
        formed: Formed,
        is_founding: bool,
        peers: Peers,
        host: Host,
        (stores, system): (Keyspaces, LocalKv),
    ) -> Self {
        let own = [GroupId::SYSTEM, GroupId::NAMESPACE].map(|group| common_group(&host, group));
        let routes = OwnRoutes::new(own, system, stores, peers.clone());
        let system = routes.system_keyspace();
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
            routes,
            registry,
            catalog,
            assignments,
            zone_rules: WatchedCopy::new(schema::ZONE_RULES.prefix),
            level,
            pinned: PinnedLeaders::default(),
        }
    }

    /// This node's replica of one of the cluster's own groups. It may be empty, or retired.
    pub fn group(&self, common: GroupId) -> Group {
        common_group(&self.host, common)
    }

    /// Has every node read the registry, the catalog and the assignments anew after the system group has lost its last
    /// changes. No number is skipped: a keyspace whose number the catalog has passed counts as deleted.
    ///
    /// # Errors
    /// When the system keyspace does not answer, or a record does not decode.
    pub async fn supersede_copies(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.registry.supersede_copies(0).await?;
        self.catalog.supersede_copies(0).await?;
        self.assignments.supersede_copies(0).await?;
        Ok(())
    }

    /// Tells the host as soon as the cluster's level allows a time that goes back.
    pub async fn await_reversible_time(&self) {
        self.level.until_has(Feature::ReversibleTime).await;
        self.host.allow_time_reversal();
    }

    /// Tells the host as soon as the cluster's level says that all replicas can compare their histories.
    pub async fn await_fork_detection(&self) {
        self.level.until_has(Feature::ForkDetection).await;
        self.host.require_comparisons();
    }

    /// Has watches of keyspaces elsewhere share subscriptions, as soon as the cluster's level says that every holder
    /// serves those.
    pub async fn await_subscriptions(&self) {
        self.level.until_has(Feature::WatchSubscriptions).await;
        self.routes.stores.allow_subscriptions(true);
    }

    /// The system group's time, as well as this node knows it without asking.
    pub fn time(&self) -> ClusterTime {
        self.routes.system.recent_time()
    }

    /// The cluster's own groups of which this node knows no leader. One that does not hold the default keyspace
    /// takes the system group's leader for a sign of it: the same nodes have both.
    pub fn leaderless(&self) -> Vec<GroupId> {
        let is_held = self.assignments.get().holders().is_none_or(|it| it.contains(&self.id));
        let kv = self.group(GroupId::KV);
        let lacks_leader = is_held && !kv.is_retired() && kv.leadership().borrow().leader.is_none();
        let mut groups: Vec<_> = self.routes.leaderless().collect();
        groups.extend(lacks_leader.then_some(GroupId::KV));
        groups.sort_unstable();
        groups
    }

    /// The other nodes that this one stays in touch with: the holders of the system group if only some nodes hold
    /// it and they have a leader, else all.
    pub fn contacts(&self) -> Vec<NodeId> {
        let (holders, is_placed) =
            (self.routes.system.holders(), self.assignments.get().holders().is_some());
        let is_led = self.routes.system.leadership().borrow().leader.is_some();
        if is_placed && is_led && !holders.is_empty() { holders } else { self.others() }
    }

    /// The members that answer now, this node among them.
    pub async fn answering(&self) -> BTreeSet<NodeId> {
        let ask = |id, left| self.peers.ask::<GetLevel>(id, &(), left);
        let answers = ask_each(self.others(), STATUS_TIMEOUT, ask).await;
        let has_answered = |answer: &Result<u32, CallError>| match answer {
            Ok(_) => true,
            Err(error) => error.remote_code().is_some(),
        };
        let others = answers.into_iter().filter(|(_, answer)| has_answered(answer));
        others.map(|(id, _)| id).chain([self.id]).collect()
    }

    /// The members that only vote.
    pub fn tie_breakers(&self) -> BTreeSet<NodeId> {
        self.registry.get().tie_breakers(&self.zone_rules.get().rules)
    }

    /// The members beside this node, as far as it knows.
    pub fn others(&self) -> Vec<NodeId> {
        self.registry.get().members().map(|it| it.id).filter(|id| *id != self.id).collect()
    }

    /// Up to `count` members that follow this node by number; the first one follows the last.
    pub fn next_by_number(&self, count: usize) -> Vec<NodeId> {
        let mut nodes = self.others();
        nodes.sort_unstable_by_key(|node| (*node < self.id, *node));
        nodes.truncate(count);
        nodes
    }
}
