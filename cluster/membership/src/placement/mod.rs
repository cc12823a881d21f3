//! Placement: which nodes hold each group, and who leads it.
//!
//! Operators' calls about [`nodes`] and [`keyspaces`] only record what shall be. The [`controller`] observes
//! the cluster, has the core plan steps, and takes them; it does not move [pinned](crate::pinned) leaders, and leaves its seats
//! to a node under maintenance. It keeps a log of events.

pub mod claims;
pub mod controller;
mod counts;
mod deletion;
pub mod events;
mod forgotten;
pub mod keyspaces;
pub mod losses;
pub mod maintenance;
mod namespace;
pub mod nodes;
pub mod rebalancing;
mod steps;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::BoxFuture;
use onefold_admin::{
    AddNode, CreateKeyspace, DeleteKeyspace, DiscardGroup, DrainNode, GetKeyspaceUsage,
    GetNodeStatus, GetScopedStatus, GiveUpNamespaceGroup, KeyspaceUsage, MemberReport,
    MisplacedLeader, NodeStatus, PauseRebalancing, PlacementStatus, PreferZones, RemoveNode,
    ReportParts, SetKeyspace, SetKeyspaceReplicas, SetMaintenance, SetTieBreaker, StatusScope,
};
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_node_core::placement::{Contents, World};
use onefold_node_core::registry::Registry;
use onefold_part::{AuditRules, Part, audit};
use onefold_transport::{CallError, RemoteCode, RemoteError, Router};
use onefold_types::{Feature, GroupId, NodeId, Timestamp};
use parking_lot::Mutex;

use crate::addresses::ClientAddresses;
use crate::distances::Distances;
use crate::fan_out::ask_each;
use crate::level::STATUS_TIMEOUT;
use crate::member::Membership;

/// What placement has to know of the systems on this node.
pub trait LocalNode: Send + Sync {
    /// This node's answer to [`GetScopedStatus`].
    fn status(&self, scope: StatusScope) -> NodeStatus;

    /// This node's answer to [`GetKeyspaceUsage`].
    fn keyspace_usage(&self) -> Vec<KeyspaceUsage>;

    /// What the groups of the namespace hold, as far as they answer.
    fn namespace_contents(&self) -> BoxFuture<'_, Contents>;

    /// The namespace group of a bucket, if that can be found out now.
    fn group_of_bucket<'a>(&'a self, bucket: &'a str) -> BoxFuture<'a, Option<GroupId>>;

    /// How many chunks still need each node that is drained or removed. A node is left out while that is
    /// unknown, or while it has a service to hand over.
    fn chunks_left<'a>(&'a self, registry: &'a Registry) -> BoxFuture<'a, BTreeMap<NodeId, u64>>;

    /// Waits until no request is served from this node's replica of a keyspace.
    fn until_released(&self, group: GroupId) -> BoxFuture<'_, ()>;

    /// One of the durable services whose logs are in a keyspace.
    ///
    /// # Errors
    /// When the services cannot be read.
    fn service_with_log_in<'a>(
        &'a self,
        keyspace: &'a str,
    ) -> BoxFuture<'a, Result<Option<String>, RemoteError>>;

    /// Keeps the etcd users of a keyspace that is about to be deleted, if that is possible now.
    fn keep_etcd_users<'a>(&'a self, keyspace: &'a KeyspaceRecord) -> BoxFuture<'a, ()>;

    /// Checks that the cluster takes writes.
    ///
    /// # Errors
    /// While it is a standby, or a restore fills it.
    fn check_writable(&self) -> BoxFuture<'_, Result<(), RemoteError>>;
}

/// What the changes of nodes and keyspaces are decided from.
pub struct Placement {
    /// This node's cluster.
    pub member: Arc<Membership>,
    /// Where the etcd clients of each node connect.
    pub addresses: ClientAddresses,
    /// The systems on this node.
    pub local: Arc<dyn LocalNode>,
    /// What the controller saw in its last round, while it runs on this node.
    pub last_round: Mutex<Option<LastRound>>,
    /// How far the zones are apart.
    pub distances: Arc<Distances>,
}

/// What the controller tells of a round.
pub struct LastRound {
    /// Where the groups are, and what moves.
    pub status: Arc<PlacementStatus>,
    misplaced: Vec<MisplacedLeader>,
}

impl Placement {
    /// The status of one node. A node of 0.2.0 gives all of it, whatever the scope.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn status_of(
        &self,
        id: NodeId,
        scope: StatusScope,
        timeout: Duration,
    ) -> Result<NodeStatus, CallError> {
        if id == self.member.id {
            return Ok(self.local.status(scope));
        }
        let (peers, began) = (&self.member.peers, Instant::now());
        match peers.ask::<GetScopedStatus>(id, &scope, timeout).await {
            Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => {
                peers.ask::<GetNodeStatus>(id, &(), timeout.saturating_sub(began.elapsed())).await
            }
            answer => answer,
        }
    }

    /// How the replicas are on each of these nodes that answers in time.
    pub async fn statuses(
        &self,
        of: BTreeSet<NodeId>,
        timeout: Duration,
    ) -> BTreeMap<NodeId, NodeStatus> {
        self.statuses_in(StatusScope::Replicas, of.into_iter().collect(), timeout).await
    }

    async fn statuses_in(
        &self,
        scope: StatusScope,
        of: Vec<NodeId>,
        timeout: Duration,
    ) -> BTreeMap<NodeId, NodeStatus> {
        let answers = ask_each(of, timeout, |id, left| self.status_of(id, scope, left)).await;
        answers.into_iter().filter_map(|(id, status)| Some((id, status.ok()?))).collect()
    }

    /// The cluster as its nodes report it now, and each node's report of its replicas.
    async fn observe(&self) -> (World, BTreeMap<NodeId, NodeStatus>) {
        self.observe_in(StatusScope::Replicas).await
    }

    async fn observe_in(&self, scope: StatusScope) -> (World, BTreeMap<NodeId, NodeStatus>) {
        let registry = (*self.member.registry.get()).clone();
        let members = registry.members().map(|record| record.id).collect();
        let statuses = self.statuses_in(scope, members, STATUS_TIMEOUT).await;
        let chunks_left = self.local.chunks_left(&registry).await;
        let (catalog, assignments) = (self.member.catalog.get(), self.member.assignments.get());
        let mut world = World::new(registry, &catalog, &assignments, &statuses, chunks_left);
        world.may_move =
            self.member.level.has(Feature::ReplicaMoves) && self.member.assignments.is_read();
        world.slow = world.up.iter().copied().filter(|id| self.member.peers.is_slow(*id)).collect();
        (world, statuses)
    }

    /// What the keyspaces on a node take; nothing if it does not answer.
    async fn keyspace_usage_of(&self, id: NodeId) -> Vec<KeyspaceUsage> {
        if id == self.member.id {
            return self.local.keyspace_usage();
        }
        self.member.peers.ask::<GetKeyspaceUsage>(id, &(), STATUS_TIMEOUT).await.unwrap_or_default()
    }
}

impl Part for Placement {
    fn register(self: Arc<Self>, router: &mut Router) {
        nodes::register(&self, router);
        keyspaces::register(&self, router);
        deletion::register(&self, router);
        counts::register(&self, router);
        controller::register(&self, router);
        steps::register(&self, router);
        events::register(&self.member, router);
        maintenance::register(&self.member, router);
        rebalancing::register(&self.member, router);
        zones::register(&self.member, router);
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            AddNode(node) => node,
            DrainNode(drain) => drain,
            SetMaintenance(maintenance) => maintenance,
            PauseRebalancing(is_paused) => is_paused,
            PreferZones((subject, zones)) => (subject.to_string(), zones),
            SetTieBreaker(zone) => zone,
            RemoveNode(removal) => removal,
            DiscardGroup(name) => name,
            GiveUpNamespaceGroup(group) => group.to_string(),
            CreateKeyspace(new) => new.name,
            SetKeyspace(change) => change,
            SetKeyspaceReplicas(choice) => choice,
            DeleteKeyspace(name) => name,
        }
    }

    fn report(&self, wanted: ReportParts, report: &mut MemberReport) {
        if let Some(round) = self.last_round.lock().as_ref().filter(|_| wanted.status) {
            report.misplaced_leaders.clone_from(&round.misplaced);
        }
    }
}

fn wall_time() -> Timestamp {
    Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}
