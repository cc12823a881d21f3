//! Reviving the groups that have lost their majority, in place and while the others serve.
//!
//! The node that an operator asks takes these steps. Each can be repeated, so a revival that broke off is finished by
//! asking again.
//!
//! 1. Every node that answers refuses the lost ones, and then says how far its replicas are.
//! 2. `system` is revived if need be, and the registry records the lost nodes as removed.
//! 3. The other groups are revived, the root of the namespace before the groups that it keeps chunks for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use onefold_admin::{PlanRevival, Revival, Revive};
use onefold_files::{Command, GroupCommand};
use onefold_kv::{Kv, LeaderCommand, RangeRequest};
use onefold_membership::Membership;
use onefold_membership::error::MembershipError;
use onefold_membership::fan_out::ask_each;
use onefold_membership::sync::RegistrySync;
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_node_core::records::Record;
use onefold_node_core::registry::{ChangeRefused, change};
use onefold_node_core::revival::{Plan, Replica, Stopped, Survey};
use onefold_part::{AuditRules, Part, audit};
use onefold_records::schema;
use onefold_replica::{AnswerSize, Consistency, NotRevived};
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{Feature, GroupId, NodeId};

use crate::error::unavailable;
use crate::rollbacks::forget_watermark;

/// A node that takes longer to describe its replicas counts as silent.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a revived group may take to elect its leader and apply its log.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

methods! {
    /// Has a node refuse these nodes from now on, and describe its replicas.
    645 SurveyReplicas "node.survey_replicas" BTreeSet<NodeId> => BTreeMap<GroupId, Replica>, Peer on Cluster;
    /// Has a group go on from this node's replica. Answered when the group serves.
    646 ReviveReplica "node.revive_replica" (GroupId, onefold_replica::Revive) => Result<(), NotRevived>, Peer on Cluster;
}

/// Revives groups for operators, and this node's replicas for the other nodes.
pub struct Reviver {
    /// This node's cluster.
    pub member: Arc<Membership>,
    /// What refuses removed nodes.
    pub sync: Arc<RegistrySync>,
}

impl Reviver {
    /// Removes the `lost` nodes for good, and revives the groups that have no majority without them. Changes nothing
    /// if there is no such group.
    ///
    /// # Errors
    /// `Conflict` when the nodes contradict that word; `Unavailable` when it is worth asking again.
    pub async fn revive(&self, lost: BTreeSet<NodeId>) -> Result<Revival, RemoteError> {
        let member = &self.member;
        self.check_level().await?;
        let unknown = lost.iter().find(|node| member.registry.get().state(**node).is_none());
        // Without `system`, a node that has just started does not know the removed nodes.
        if let Some(unknown) = unknown.filter(|_| member.registry.is_read()) {
            return Err(MembershipError::from(ChangeRefused::Unknown(*unknown)).into());
        }
        // Nobody is refused before the operator's word has been checked.
        let plan = self.checked_plan(&BTreeSet::new(), &lost).await?;
        if plan.groups.is_empty() {
            self.check_one_history()?;
            return Ok(plan.outcome(BTreeSet::new()));
        }
        let mut plan = self.checked_plan(&lost, &lost).await?;

        // No node's number that this node has seen is given again.
        let numbers_seen = member.registry.get().next;
        if let Some(system) = plan.groups.get_mut(&GroupId::SYSTEM) {
            self.revive_group(GroupId::SYSTEM, system).await?;
        }
        // Also when an earlier attempt has revived `system`.
        member.registry.supersede_copies(numbers_seen).await.map_err(unavailable)?;
        member.supersede_copies().await.map_err(unavailable)?;
        member
            .registry
            .change(|registry| Ok(change::give_up(registry, &lost)))
            .await
            .map_err(unavailable)?;

        // Before the other groups serve again: until then no standby gets an image.
        let numbers = Vec::from_iter(lost.iter().map(ToString::to_string));
        let numbers = if lost.is_empty() { "none".to_owned() } else { numbers.join(", ") };
        schema::REVIVAL.of().set(&member.system, &numbers).await.map_err(unavailable)?;
        for &group in plan.groups.keys() {
            forget_watermark(member, group).await.map_err(unavailable)?;
        }

        if let Some(root) = plan.groups.get_mut(&GroupId::NAMESPACE) {
            self.revive_group(GroupId::NAMESPACE, root).await?;
        } else if plan.groups.keys().any(|group| group.is_namespace()) {
            // The root compares routes and pins with the groups once they all answer.
            let told = member
                .routes
                .files
                .propose_sized(recover(), None, AnswerSize::Small, ELECTION_TIMEOUT)
                .await;
            told.map_err(unavailable)?;
        }
        let is_left = |group: GroupId| group != GroupId::SYSTEM && group != GroupId::NAMESPACE;
        let others = plan.groups.iter_mut().filter(|(group, _)| is_left(**group));
        try_join_all(others.map(|(group, stopped)| self.revive_group(*group, stopped))).await?;

        // The catalog may not have been known before.
        let mut outcome = plan.outcome(lost);
        name_groups(&mut outcome, &member.catalog.get());
        let left = self.plan(&self.survey(&BTreeSet::new()).await);
        outcome.without_survivor = left.outcome(BTreeSet::new()).without_survivor;
        Ok(outcome)
    }

    /// What a revival without the silent nodes would do. Changes nothing.
    pub(crate) async fn dry_run(&self) -> Revival {
        let nobody = BTreeSet::new();
        let (survey, stored) = tokio::join!(self.survey(&nobody), self.stored_catalog());
        let plan = self.plan(&survey);
        let mut outcome = plan.outcome(plan.silent());
        // It may be out of date, so it does not decide which groups are revived.
        if let Some(catalog) = stored {
            name_groups(&mut outcome, &catalog);
            outcome.without_survivor = Plan::of(&survey, &catalog).outcome(nobody).without_survivor;
        }
        outcome
    }

    /// Nodes with two histories answer like a majority, and elect no leader.
    fn check_one_history(&self) -> Result<(), RemoteError> {
        let forked = self.member.host.forked_nodes();
        let Some(other) = forked.first().filter(|_| !self.member.leaderless().is_empty()) else {
            return Ok(());
        };
        let reason = format!(
            "node {} and node {other} hold two histories, and neither has a majority. Start the missing nodes if you \
             can. Otherwise stop the nodes of the history that is to give way, save its data with `onefold backup create \
             rescued --data-dir DIR --allow-missing`, and name them in --lost too",
            self.member.id
        );
        Err(RemoteError::new(RemoteCode::Conflict, reason))
    }

    /// The catalog in the nearest replica of `system`, if this node lacks a copy: it gets none while that group has
    /// no majority.
    async fn stored_catalog(&self) -> Option<Catalog> {
        if self.member.catalog.is_read() {
            return None;
        }
        let request =
            RangeRequest { serializable: true, ..RangeRequest::prefix(KeyspaceRecord::PREFIX) };
        let reading = tokio::time::timeout(SURVEY_TIMEOUT, self.member.system.range(request));
        let found = reading.await.ok()?.ok()?;
        let mut catalog = Catalog::default();
        for stored in &found.kvs {
            let record: KeyspaceRecord = serde_json::from_slice(&stored.value).ok()?;
            catalog.all.insert(record.key(), record);
        }
        Some(catalog)
    }

    async fn check_level(&self) -> Result<(), RemoteError> {
        let level = &self.member.level;
        if level.has(Feature::Revival)
            || Feature::Revival
                .is_in(level.current(onefold_records::Consistency::Serializable).await?)
        {
            return Ok(());
        }
        let reason = "groups are revived only in a cluster whose upgrade from 0.3.0 was finished; \
                      back up the survivors with `onefold backup create --data-dir`, then use \
                      `onefold start --force-new-cluster`";
        Err(RemoteError::new(RemoteCode::Conflict, reason))
    }

    fn plan(&self, survey: &Survey) -> Plan {
        Plan::of(survey, &self.member.catalog.get())
    }

    async fn checked_plan(
        &self,
        refused: &BTreeSet<NodeId>,
        lost: &BTreeSet<NodeId>,
    ) -> Result<Plan, RemoteError> {
        let survey = self.survey(refused).await;
        let plan = self.plan(&survey);
        plan.check(&survey, lost)
            .map_err(|refused| RemoteError::new(RemoteCode::Conflict, refused.to_string()))?;
        Ok(plan)
    }

    /// The replicas of all members that answer, after each has begun to refuse these nodes.
    async fn survey(&self, refused: &BTreeSet<NodeId>) -> Survey {
        let member = &self.member;
        let mut survey = Survey::from([(member.id, self.survey_here(refused).await)]);
        let ask = |id, left| member.peers.ask::<SurveyReplicas>(id, refused, left);
        let answers = ask_each(member.others(), SURVEY_TIMEOUT, ask).await;
        survey.extend(answers.into_iter().filter_map(|(id, replicas)| Some((id, replicas.ok()?))));
        survey
    }

    async fn survey_here(&self, refused: &BTreeSet<NodeId>) -> BTreeMap<GroupId, Replica> {
        self.sync.refuse_lost(refused);
        let host = &self.member.host;
        let describe = async |id| {
            let group = host.group(id)?;
            let position = group.position().await?;
            Some((id, Replica { position, time: group.last_command_time() }))
        };
        let replicas =
            join_all(host.status().into_iter().map(|status| describe(status.group))).await;
        replicas.into_iter().flatten().collect()
    }

    /// Leaves the candidate that has revived the group first in its list.
    async fn revive_group(&self, group: GroupId, stopped: &mut Stopped) -> Result<(), RemoteError> {
        let name = &stopped.name;
        while let Some(candidate) = stopped.candidates.first() {
            let order = onefold_replica::Revive {
                commands: vec![first_command(group)],
                ..candidate.order.clone()
            };
            let node = candidate.node;
            let answer = if node == self.member.id {
                self.revive_here(group, order).await?
            } else {
                let request = (group, order);
                let call = self.member.peers.ask::<ReviveReplica>(
                    node,
                    &request,
                    ELECTION_TIMEOUT + SURVEY_TIMEOUT,
                );
                call.await.map_err(|error| {
                    unavailable(format!("node {node} has not revived {name}: {error}; try again"))
                })?
            };
            match answer {
                Ok(()) => return Ok(()),
                Err(NotRevived::Behind) => drop(stopped.candidates.remove(0)),
                Err(changed) => return Err(unavailable(format!("{name}: {changed}; try again"))),
            }
        }
        let reason = format!(
            "no survivor has all the data of {name} that another one knows to be committed; stop the node that \
             `onefold status` names as having lost its state, and name it as lost too"
        );
        Err(RemoteError::new(RemoteCode::Conflict, reason))
    }

    async fn revive_here(
        &self,
        id: GroupId,
        order: onefold_replica::Revive,
    ) -> Result<Result<(), NotRevived>, RemoteError> {
        let Some(group) = self.member.host.group(id) else { return Ok(Err(NotRevived::Changed)) };
        if let Err(refused) = group.revive(order).await {
            return Ok(Err(refused));
        }
        tracing::warn!(group = %id, "the group goes on from this node's replica, without its majority");
        group.read(Consistency::Linearizable, ELECTION_TIMEOUT).await.map_err(unavailable)?;
        Ok(Ok(()))
    }
}

impl Part for Reviver {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer(PlanRevival, &self, async |reviver, ()| {
            let planned = reviver.dry_run().await;
            if planned.groups.is_empty() {
                reviver.check_one_history()?;
            }
            Ok(planned)
        });
        router.answer(Revive, &self, async |reviver, lost| reviver.revive(lost).await);
        router.answer_node(SurveyReplicas, &self, async |reviver, _, lost| {
            Ok(reviver.survey_here(&lost).await)
        });
        router.answer_node(ReviveReplica, &self, async |reviver, _, (group, order)| {
            reviver.revive_here(group, order).await
        });
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            Revive(lost) => lost,
        }
    }
}

fn name_groups(revival: &mut Revival, catalog: &Catalog) {
    for revived in &mut revival.groups {
        if let Some(record) = catalog.of_group(revived.group) {
            revived.name.clone_from(&record.name);
        }
    }
}

/// Keeps a group from giving out again the revisions or numbers that it may have lost.
fn first_command(group: GroupId) -> bytes::Bytes {
    if group.is_namespace() { recover() } else { LeaderCommand::fork(rand::random()).encode() }
}

fn recover() -> bytes::Bytes {
    Command::from(GroupCommand::Recover).encode()
}
