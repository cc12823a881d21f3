//! Placement: which nodes hold each group, and who leads it.
//!
//! Operators' calls about [`nodes`] and [`keyspaces`] only record what shall be. The [`controller`] observes
//! the cluster, has the core plan steps, and takes them; it does not move [`pinned`] leaders, and leaves its seats
//! to a node under maintenance. It keeps a log of events.

pub mod controller;
mod events;
pub mod keyspaces;
mod maintenance;
pub mod nodes;
pub mod pinned;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use futures::future::join_all;
use onefold_admin::{GetKeyspaceUsage, GetNodeStatus, KeyspaceUsage, NodeStatus, PlacementStatus};
use onefold_node_core::placement::World;
use onefold_node_core::registry::Registry;
use onefold_transport::{CallError, RemoteError, Router};
use onefold_types::{GroupId, NodeId, Timestamp};
use parking_lot::Mutex;

use self::pinned::PinnedLeaders;
use crate::addresses::ClientAddresses;
use crate::level::STATUS_TIMEOUT;
use crate::member::Membership;

/// What placement has to know of the systems on this node.
#[async_trait]
pub trait LocalNode: Send + Sync {
    /// This node's answer to [`GetNodeStatus`].
    fn status(&self) -> NodeStatus;

    /// This node's answer to [`GetKeyspaceUsage`].
    fn keyspace_usage(&self) -> Vec<KeyspaceUsage>;

    /// How many chunks still need each node that is drained or removed. A node is left out while that is
    /// unknown, or while it has a service to hand over.
    async fn chunks_left(&self, registry: &Registry) -> BTreeMap<NodeId, u64>;

    /// Waits until no request is served from this node's replica of a keyspace.
    async fn until_released(&self, group: GroupId);

    /// Checks that the cluster takes writes.
    ///
    /// # Errors
    /// While it is a standby, or a restore fills it.
    fn check_writable(&self) -> Result<(), RemoteError>;
}

/// What the changes of nodes and keyspaces are decided from.
pub struct Placement {
    /// This node's cluster.
    pub member: Arc<Membership>,
    /// Where the etcd clients of each node connect.
    pub addresses: ClientAddresses,
    /// The leaders that operators have moved through this node.
    pub pinned: Arc<PinnedLeaders>,
    /// The systems on this node.
    pub local: Arc<dyn LocalNode>,
    /// What the controller saw in its last round, while it runs on this node.
    pub last_round: Mutex<Option<Arc<PlacementStatus>>>,
}

impl Placement {
    /// Answers operators, and the controller on another node.
    pub fn register(self: &Arc<Self>, router: &mut Router) {
        nodes::register(self, router);
        keyspaces::register(self, router);
        controller::register(self, router);
        steps::register(self, router);
        events::register(&self.member, router);
        maintenance::register(&self.member, router);
    }

    /// The status of one node.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn status_of(&self, id: NodeId, timeout: Duration) -> Result<NodeStatus, CallError> {
        if id == self.member.id {
            return Ok(self.local.status());
        }
        self.member.peers.ask::<GetNodeStatus>(id, &(), timeout).await
    }

    /// The status of each of these nodes that answers in time.
    pub async fn statuses(
        &self,
        of: BTreeSet<NodeId>,
        timeout: Duration,
    ) -> BTreeMap<NodeId, NodeStatus> {
        let ask = |id| async move { Some((id, self.status_of(id, timeout).await.ok()?)) };
        join_all(of.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// The cluster as its nodes report it now, and each node's report.
    async fn observe(&self) -> (World, BTreeMap<NodeId, NodeStatus>) {
        let registry = (*self.member.registry.get()).clone();
        let members = registry.members().map(|record| record.id).collect();
        let statuses = self.statuses(members, STATUS_TIMEOUT).await;
        let chunks_left = self.local.chunks_left(&registry).await;
        let (catalog, assignments) = (self.member.catalog.get(), self.member.assignments.get());
        let mut world = World::new(registry, &catalog, &assignments, &statuses, chunks_left);
        world.may_move = self.member.level.may_move_replicas() && self.member.assignments.is_read();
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

fn wall_time() -> Timestamp {
    Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}
