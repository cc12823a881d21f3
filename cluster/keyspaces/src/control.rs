//! What etcd clients may change in the cluster: its members, its leader, a noted downgrade.
//!
//! Everything goes through what `onefold node` uses: the registry and the controller.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_admin::{NewNode, NodeRemoval, NodeState};
use onefold_etcd::{ClusterControl, ControlError};
use onefold_kv::KvError;
use onefold_membership::error::MembershipError;
use onefold_membership::pinned::PinnedLeaders;
use onefold_membership::placement::controller::TRANSFER_TIMEOUT;
use onefold_membership::placement::{Placement, nodes};
use onefold_membership::records::RecordsError;
use onefold_node_core::placement::CAUGHT_UP_ENTRIES;
use onefold_node_core::registry::{ChangeRefused, NodeRecord, Registry, change};
use onefold_records::Consistency::Linearizable;
use onefold_records::{Record, schema};
use onefold_replica::{Group, TransferError};
use onefold_types::{GroupId, NodeId};
use tokio::time::{Instant, sleep};

use crate::view::is_newcomer;
use crate::votes::{Votes, is_active_voter, unhealthy};

const DOWNGRADE: Record<String> = schema::ETCD_DOWNGRADE.of();

/// How long the controller may take to give a promoted learner its vote.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the voters are checked meanwhile.
const PROMOTION_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What the clients of one keyspace may change.
pub(crate) struct Control {
    pub(crate) placement: Arc<Placement>,
    pub(crate) group: GroupId,
}

impl ClusterControl for Control {
    fn refresh(&self) -> BoxFuture<'_, Result<(), ControlError>> {
        Box::pin(async move { self.latest().await.map(drop) })
    }

    fn add_member(
        &self,
        address: String,
        as_learner: bool,
    ) -> BoxFuture<'_, Result<u64, ControlError>> {
        Box::pin(async move {
            self.may_change_cluster()?;
            let world = nodes::world(&self.placement).await.map_err(from_membership)?;
            let registry = &world.registry;
            let is_there = |state: NodeState| state != NodeState::Removed;
            if registry.having(is_there).any(|record| record.address == address) {
                return Err(ControlError::AddressTaken);
            }
            Votes::count(&world, GroupId::KV)?.may_add(as_learner)?;
            let new = NewNode { address, replaces: None };
            let invitation =
                nodes::invite(&self.placement, new, as_learner).await.map_err(from_membership)?;
            self.refresh().await?;
            Ok(invitation.node.get())
        })
    }

    fn remove_member(&self, member: u64) -> BoxFuture<'_, Result<(), ControlError>> {
        Box::pin(async move {
            self.may_change_cluster()?;
            let world = nodes::world(&self.placement).await.map_err(from_membership)?;
            let (node, group) = (present(&world.registry, member)?, GroupId::KV);
            if is_active_voter(&world, group, node) {
                Votes::count(&world, group)?.may_remove()?;
            }
            let removal = NodeRemoval { node, force: false };
            nodes::remove(&self.placement, removal).await.map_err(from_membership)?;
            self.refresh().await
        })
    }

    fn move_member(&self, member: u64, address: String) -> BoxFuture<'_, Result<(), ControlError>> {
        Box::pin(async move {
            self.may_change_cluster()?;
            let node = present(&self.latest().await?, member)?;
            nodes::relocate(&self.placement, node, &address).await.map_err(from_membership)?;
            self.refresh().await
        })
    }

    fn promote_member(&self, member: u64) -> BoxFuture<'_, Result<(), ControlError>> {
        Box::pin(async move {
            self.may_change_cluster()?;
            let node = present(&self.latest().await?, member)?;
            let group = GroupId::KV;
            let world = nodes::world(&self.placement).await.map_err(from_membership)?;
            let view = world.group(group);
            let view = view.ok_or_else(|| unhealthy("the group has no leader"))?;
            let is_seated =
                view.members.voters.contains(&node) || view.members.joining.contains(&node);
            let is_full_member =
                |record: &NodeRecord| record.state != NodeState::Invited && !is_newcomer(record);
            if is_seated || world.registry.all.get(&node).is_some_and(is_full_member) {
                return Err(ControlError::NotLearner);
            }
            let lag = view.lag.get(&node).filter(|_| view.members.learners.contains(&node));
            if lag.is_none_or(|lag| *lag > CAUGHT_UP_ENTRIES) {
                return Err(ControlError::LearnerNotReady);
            }
            let decide = |registry: &Registry| change::promote(registry, node);
            let promoted = self.placement.member.registry.change(decide).await;
            promoted.map_err(|error| from_membership(error.into()))?;
            self.refresh().await?;
            self.until_votes(node).await
        })
    }

    fn move_leader(&self, to: u64) -> BoxFuture<'_, Result<(), ControlError>> {
        Box::pin(async move {
            let replica =
                self.placement.member.host.group(self.group).filter(|it| !it.is_retired());
            transfer(&replica.ok_or(ControlError::NotLeader)?, to, &self.placement.member.pinned)
                .await
        })
    }

    fn set_downgrade(&self, target: Option<String>) -> BoxFuture<'_, Result<(), ControlError>> {
        Box::pin(async move {
            self.may_change_cluster()?;
            let system = &self.placement.member.system;
            let written = match target {
                Some(target) => DOWNGRADE.set(system, &target).await,
                None => DOWNGRADE.remove(system).await.map(drop),
            };
            written.map_err(from_kv)
        })
    }

    fn downgrade(&self) -> BoxFuture<'_, Result<Option<String>, ControlError>> {
        Box::pin(async move {
            DOWNGRADE.value(&self.placement.member.system, Linearizable).await.map_err(from_kv)
        })
    }
}

impl Control {
    /// The root user of another keyspace than the default one is not one of the cluster.
    fn may_change_cluster(&self) -> Result<(), ControlError> {
        if self.group == GroupId::KV {
            return Ok(());
        }
        let text = "the cluster is not changed through a keyspace; ask at the port of the default \
                    keyspace, or use onefold node";
        Err(ControlError::Refused(text.to_owned()))
    }

    /// The registry as it is now, which this node then knows.
    async fn latest(&self) -> Result<Registry, ControlError> {
        self.placement.member.registry.read().await.map_err(|error| from_membership(error.into()))
    }

    /// Waits until a node votes in the group.
    async fn until_votes(&self, node: NodeId) -> Result<(), ControlError> {
        let until = Instant::now() + PROMOTION_TIMEOUT;
        // This node may hold no replica.
        while !is_active_voter(
            &nodes::world(&self.placement).await.map_err(from_membership)?,
            GroupId::KV,
            node,
        ) {
            if Instant::now() > until {
                let text = "the learner becomes a voter as soon as the group needs one";
                return Err(ControlError::TimedOut(text.to_owned()));
            }
            sleep(PROMOTION_POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Hands the leadership of a group from this node to a member, at an operator's request.
async fn transfer(group: &Group, to: u64, pinned: &PinnedLeaders) -> Result<(), ControlError> {
    let to = NodeId(to);
    let status = group.status();
    if status.leader == Some(to) {
        pinned.pin(group.id());
        return Ok(());
    }
    if !status.voters.contains(&to) {
        return Err(ControlError::BadTransferee);
    }
    // Before it is moved, so that it is not moved back in between.
    pinned.pin(group.id());
    let transfer = group.transfer_leadership(to, TRANSFER_TIMEOUT).await;
    transfer.map_err(|error| match error {
        TransferError::NotLeader { .. } => ControlError::NotLeader,
        TransferError::Refused { .. } => ControlError::BadTransferee,
        error @ TransferError::TimedOut { .. } => ControlError::TimedOut(error.to_string()),
        error => ControlError::Unavailable(error.to_string()),
    })
}

/// A member that is in the cluster or expected, and not on its way out.
fn present(registry: &Registry, member: u64) -> Result<NodeId, ControlError> {
    let node = NodeId(member);
    match registry.state(node) {
        None | Some(NodeState::Removed | NodeState::Removing) => Err(ControlError::MemberNotFound),
        Some(_) => Ok(node),
    }
}

fn from_membership(error: MembershipError) -> ControlError {
    match error {
        MembershipError::Registry(RecordsError::Refused(refused)) => match refused {
            ChangeRefused::Unknown(_) | ChangeRefused::Removed(_) => ControlError::MemberNotFound,
            ChangeRefused::AddressTaken { .. } => ControlError::AddressTaken,
            ChangeRefused::Last(_) => ControlError::TooFewStarted,
            ChangeRefused::NotReady => ControlError::Unavailable(refused.to_string()),
            other => ControlError::Refused(other.to_string()),
        },
        MembershipError::Registry(RecordsError::Kv { source, .. }) => from_kv(source),
        MembershipError::MajorityLost(_) => ControlError::Unavailable(error.to_string()),
        MembershipError::AnotherProcess(_)
        | MembershipError::Unreachable { .. }
        | MembershipError::Copied { .. } => ControlError::Refused(error.to_string()),
        other => ControlError::Unavailable(other.to_string()),
    }
}

fn from_kv(error: KvError) -> ControlError {
    match error {
        KvError::TimedOut { .. } => ControlError::TimedOut(error.to_string()),
        other => ControlError::Unavailable(other.to_string()),
    }
}
