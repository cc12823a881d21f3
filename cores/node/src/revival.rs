//! Which groups have lost their majority, and from which survivor each goes on.
//!
//! The choice follows from the survivors' logs alone, and every member that is not declared lost has to answer. So
//! two operators who revive a group at once choose the same survivor.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use onefold_raft::{Position, Revive};
use onefold_types::{GroupId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::api::{KeyspaceState, Revival, RevivedGroup};
use crate::catalog::Catalog;
use crate::placement::COMMON_GROUPS;
use crate::words::list;

/// One node's replica of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Replica {
    /// How far its log is.
    pub position: Position,
    /// When the last command was proposed that it has applied.
    pub time: Timestamp,
}

/// The replicas of each node that answers.
pub type Survey = BTreeMap<NodeId, BTreeMap<GroupId, Replica>>;

/// Why nothing is revived.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// A node that was called lost is not.
    #[error("node {} answers, so it is not lost; name only nodes that are gone for good", list(.0))]
    Answering(BTreeSet<NodeId>),
    /// A silent member could bring another history back.
    #[error(
        "node {} does not answer either, and may have newer data of a group without a majority; start it, or name it \
         as lost too",
        list(.0)
    )]
    Silent(BTreeSet<NodeId>),
}

/// A group without a majority.
#[derive(Clone, Debug)]
pub struct Stopped {
    /// What operators call it.
    pub name: String,
    /// The survivors that have its data, the best first.
    pub candidates: Vec<Candidate>,
    /// Its members that do not answer.
    silent: BTreeSet<NodeId>,
}

/// A survivor that a group can go on from.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// What it would be told, without commands.
    pub order: Revive,
    time: Timestamp,
}

/// The groups without a majority.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// Those that can be revived, `system` first.
    pub groups: BTreeMap<GroupId, Stopped>,
    without_survivor: Vec<String>,
}

impl Plan {
    /// Compares the replicas. The catalog may be old or empty, since `system` may be among the groups.
    pub fn of(survey: &Survey, catalog: &Catalog) -> Self {
        let mut all: BTreeSet<GroupId> =
            survey.values().flat_map(BTreeMap::keys).copied().collect();
        all.extend(COMMON_GROUPS);
        all.extend(catalog.all.values().map(|record| record.group));
        let mut plan = Self::default();
        for group in all {
            let record = catalog.of_group(group);
            if catalog.is_gone(group)
                || record.is_some_and(|record| record.state != KeyspaceState::Active)
            {
                continue;
            }
            let name = catalog.name_of(group);
            let replicas =
                survey.iter().filter_map(|(node, replicas)| Some((*node, replicas.get(&group)?)));
            let placed = record.map(|record| &record.members);
            match stopped(name, &replicas.collect(), &survey.keys().copied().collect(), placed) {
                Some(stopped) if stopped.candidates.is_empty() => {
                    plan.without_survivor.push(stopped.name)
                }
                Some(stopped) => drop(plan.groups.insert(group, stopped)),
                None => {}
            }
        }
        plan
    }

    /// The nodes that have to be declared lost.
    pub fn silent(&self) -> BTreeSet<NodeId> {
        self.groups.values().flat_map(|stopped| &stopped.silent).copied().collect()
    }

    /// Checks an operator's word against what the nodes say.
    ///
    /// # Errors
    /// When one of the `lost` nodes answers, or a silent member is not among them.
    pub fn check(&self, survey: &Survey, lost: &BTreeSet<NodeId>) -> Result<(), Refused> {
        let answering: BTreeSet<NodeId> =
            lost.iter().copied().filter(|node| survey.contains_key(node)).collect();
        if !answering.is_empty() {
            return Err(Refused::Answering(answering));
        }
        let unnamed = &self.silent() - lost;
        if !unnamed.is_empty() {
            return Err(Refused::Silent(unnamed));
        }
        Ok(())
    }

    /// What comes of it, if each group goes on from its first candidate.
    pub fn outcome(&self, lost: BTreeSet<NodeId>) -> Revival {
        let revived = |(group, stopped): (&GroupId, &Stopped)| {
            let Candidate { node, time, .. } = *stopped.candidates.first()?;
            Some(RevivedGroup {
                group: *group,
                name: stopped.name.clone(),
                survivor: node,
                complete_until: time,
            })
        };
        let groups = self.groups.iter().filter_map(revived).collect();
        Revival { lost, groups, without_survivor: self.without_survivor.clone() }
    }
}

/// Nothing if the nodes that answer can elect a leader by themselves. `placed` are the nodes that the catalog has for the group.
fn stopped(
    name: String,
    replicas: &BTreeMap<NodeId, &Replica>,
    answering: &BTreeSet<NodeId>,
    placed: Option<&BTreeSet<NodeId>>,
) -> Option<Stopped> {
    let positions = || replicas.values().map(|replica| &replica.position);
    let newest = positions().max_by_key(|position| position.last).cloned().unwrap_or_default();
    // A voter that was rolled back to before the group existed has no replica, and is not told to make one.
    let can_vote = |node: &NodeId| {
        replicas.contains_key(node) || placed.is_none_or(|nodes| nodes.contains(node))
    };
    if newest.membership.is_quorum(&answering.iter().copied().filter(can_vote).collect()) {
        return None;
    }
    let term = positions().map(|position| position.term).max().unwrap_or_default().next();
    let committed = positions().map(|position| position.committed).max().unwrap_or_default();
    let voters: BTreeSet<NodeId> =
        replicas.keys().copied().filter(|node| newest.membership.is_voter(*node)).collect();
    let candidate = |(node, replica): (&NodeId, &&Replica)| {
        let order = Revive {
            voters: voters.clone(),
            term,
            last: replica.position.last,
            committed,
            commands: Vec::new(),
        };
        replica.position.has_state.then_some(Candidate { node: *node, order, time: replica.time })
    };
    let mut candidates: Vec<Candidate> = replicas.iter().filter_map(candidate).collect();
    candidates.sort_by_key(|candidate| (Reverse(candidate.order.last), candidate.node));
    Some(Stopped { name, candidates, silent: &newest.membership.members() - answering })
}

#[cfg(test)]
mod tests {
    use onefold_raft::Membership;
    use onefold_types::{LogIndex, Term};

    use super::*;
    use crate::catalog::HeldGroups;

    fn nodes(numbers: &[u64]) -> BTreeSet<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    /// Nodes with replicas of the cluster's own groups, which have the voters 1 to 5: each with the term and the
    /// index of its last entry.
    fn survey(logs: &[(u64, u64, u64)]) -> Survey {
        let of_node = |&(node, term, index)| {
            let position = Position {
                term: Term(term),
                last: (Term(term), LogIndex(index)),
                committed: (Term(1), LogIndex(node)),
                membership: Membership::of_voters(nodes(&[1, 2, 3, 4, 5])),
                has_state: true,
            };
            let replica = Replica { position, time: Timestamp(index) };
            (NodeId(node), COMMON_GROUPS.map(|group| (group, replica.clone())).into())
        };
        logs.iter().map(of_node).collect()
    }

    #[test]
    fn a_group_with_a_majority_is_left_alone() {
        let plan = Plan::of(&survey(&[(1, 1, 9), (2, 1, 9), (3, 1, 9)]), &Catalog::default());
        assert_eq!(plan.outcome(BTreeSet::new()), Revival::default());
    }

    #[test]
    fn the_most_up_to_date_survivor_is_chosen_and_all_silent_members_must_be_named() {
        let survey = survey(&[(1, 2, 90), (2, 3, 40)]);
        let plan = Plan::of(&survey, &Catalog::default());
        let Candidate { node, order, .. } = &plan.groups[&GroupId::KV].candidates[0];
        assert_eq!(*node, NodeId(2));
        assert_eq!(order.voters, nodes(&[1, 2]));
        assert_eq!(order.term, Term(4));
        assert_eq!(order.committed, (Term(1), LogIndex(2)));
        assert_eq!(plan.check(&survey, &nodes(&[3, 4])), Err(Refused::Silent(nodes(&[5]))));
        assert_eq!(
            plan.check(&survey, &nodes(&[2, 3, 4, 5])),
            Err(Refused::Answering(nodes(&[2])))
        );
        assert_eq!(plan.check(&survey, &nodes(&[3, 4, 5])), Ok(()));
    }

    #[test]
    fn a_group_is_revived_whose_other_voters_answer_and_have_forgotten_it() {
        let mut survey = survey(&[(1, 1, 9), (2, 1, 9), (3, 1, 9), (4, 1, 9), (5, 1, 9)]);
        let group = GroupId(16);
        let holder = NodeId(5);
        let replicas = survey.get_mut(&holder).unwrap();
        replicas.insert(group, replicas[&GroupId::KV].clone());
        let mut catalog = Catalog::default();
        let held = HeldGroups { voters: [(group, [holder].into())].into(), silent: None };
        catalog.apply(held.adopt(&catalog).unwrap());

        let plan = Plan::of(&survey, &catalog);
        assert_eq!(plan.groups[&group].candidates[0].order.voters, [holder].into());
        assert_eq!(plan.check(&survey, &BTreeSet::new()), Ok(()));
    }

    #[test]
    fn a_replica_without_its_data_is_no_survivor() {
        let mut survey = survey(&[(1, 1, 9)]);
        survey.get_mut(&NodeId(1)).unwrap().get_mut(&GroupId::KV).unwrap().position.has_state =
            false;
        let outcome = Plan::of(&survey, &Catalog::default()).outcome(BTreeSet::new());
        assert_eq!(outcome.without_survivor, ["kv"]);
        assert_eq!(outcome.groups.len(), 2);
    }
}
