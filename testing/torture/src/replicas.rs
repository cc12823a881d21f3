//! Whether groups and chunks have all their replicas on living nodes, by the nodes' own account.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use onefold_admin::{ClusterStatus, GroupMembers, Role};
use onefold_types::{GroupId, NodeId};

/// The replicas that are promised where there are enough nodes. A keyspace may have any of these numbers.
const REPLICAS_OF_OWN_GROUPS: usize = 5;
const REPLICAS_MIN: usize = 3;
const REPLICAS_MAX: usize = 7;

/// How much is asked of the groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Each has all its voters, and all of them live. A further node may die.
    Healed,
    /// Besides, no other node is a member or keeps a replica.
    Settled,
}

/// Fails with the first thing that is missing. Returns the number of replicas of each group, by its name.
pub fn check(
    status: &ClusterStatus,
    living: &BTreeSet<NodeId>,
    demand: Demand,
) -> anyhow::Result<BTreeMap<String, usize>> {
    let mut groups = BTreeSet::from([GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE]);
    groups.extend(status.keyspaces.keys());
    let mut counts = BTreeMap::new();
    for group in groups {
        let name = status.group_name(group);
        let nodes = status.nodes.iter().filter_map(|node| node.status.as_ref());
        let replicas = nodes
            .filter_map(|node| Some((node.node, node.groups.iter().find(|it| it.group == group)?)));
        let holders = replicas.clone().map(|(node, _)| node).collect();
        let leaders = replicas.map(|(_, it)| it).filter(|it| it.role == Role::Leader);
        let leader =
            leaders.max_by_key(|it| it.term).with_context(|| format!("{name} has no leader"))?;
        check_group(group, &leader.members, &holders, living, demand).context(name.clone())?;
        counts.insert(name, leader.members.voters.len());
    }
    let files = status.files.as_ref().context("the files do not answer")?;
    // Until the master has missed a node, it counts that node's replicas.
    let unnoticed = files.servers.iter().find(|it| it.alive && !living.contains(&it.node));
    ensure!(unnoticed.is_none(), "the master of the files counts on a node that is gone");
    let (short, unavailable) = (files.chunks_under_replicated, files.chunks_unavailable);
    ensure!(short + unavailable == 0, "{short} chunks lack a replica, {unavailable} have none");
    Ok(counts)
}

fn check_group(
    group: GroupId,
    members: &GroupMembers,
    holders: &BTreeSet<NodeId>,
    living: &BTreeSet<NodeId>,
    demand: Demand,
) -> anyhow::Result<()> {
    let GroupMembers { voters, outgoing, learners, .. } = members;
    let list = |nodes: &BTreeSet<NodeId>| {
        nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    ensure!(outgoing.is_empty(), "its voters are changing");
    ensure!(voters.is_subset(living), "dead nodes vote: {}", list(&(voters - living)));
    let is_full = voters.len() == REPLICAS_OF_OWN_GROUPS.min(living.len())
        || voters.len() == REPLICAS_MAX
        || group.is_in_catalog() && voters.len() == REPLICAS_MIN;
    ensure!(is_full, "its voters are {}, among {} living nodes", list(voters), living.len());
    if demand == Demand::Settled {
        ensure!(learners.is_empty(), "it has the learners {}", list(learners));
        ensure!(holders == voters, "{} vote, and {} have a replica", list(voters), list(holders));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u64]) -> BTreeSet<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    /// Whether a group counts as healed, and as settled, while the nodes 1 to 6 live.
    fn verdict(group: GroupId, voters: &[u64], learners: &[u64], holders: &[u64]) -> [bool; 2] {
        let members =
            GroupMembers { voters: nodes(voters), learners: nodes(learners), ..Default::default() };
        let (holders, living) = (nodes(holders), nodes(&[1, 2, 3, 4, 5, 6]));
        [Demand::Healed, Demand::Settled]
            .map(|demand| check_group(group, &members, &holders, &living, demand).is_ok())
    }

    #[test]
    fn a_dead_voter_and_too_few_or_too_many_are_found() {
        for voters in [&[1, 2, 3, 4, 7][..], &[1, 2, 3], &[1, 2, 3, 4], &[1, 2, 3, 4, 5, 6]] {
            assert_eq!(verdict(GroupId::KV, voters, &[], voters), [false; 2], "{voters:?}");
        }
        assert_eq!(verdict(GroupId(16), &[1, 2, 3], &[], &[1, 2, 3]), [true; 2]);
        assert_eq!(verdict(GroupId(16), &[1, 2], &[], &[1, 2]), [false; 2]);
    }

    #[test]
    fn a_learner_or_a_surplus_replica_is_found_in_the_end() {
        let five = [1, 2, 3, 4, 5];
        assert_eq!(verdict(GroupId::SYSTEM, &five, &[], &five), [true; 2]);
        assert_eq!(verdict(GroupId::SYSTEM, &five, &[6], &five), [true, false]);
        assert_eq!(verdict(GroupId::SYSTEM, &five, &[], &[1, 2, 3, 4, 5, 6]), [true, false]);
    }
}
