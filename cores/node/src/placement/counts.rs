//! How many replicas each group shall have.
//!
//! A request needs the groups `system` and `files` and the group of its bucket, so each of them has to survive what
//! the bucket's chunks survive: 2F + 1 voters for F lost nodes. But no group gets so many that one zone has half of them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{Distance, GroupId, NodeId};

use super::members::{VOTERS_MAX, VOTERS_MIN};
use super::{COMMON_GROUPS, World};
use crate::api::NodeState;
use crate::catalog::Catalog;
use crate::registry::Registry;

/// The setting `auto` survives two nodes, and three in a cluster of this size or more.
const LARGE_CLUSTER_NODES: usize = 9;

const MORE_REPLICAS: [usize; 2] = [7, 9];

/// The numbers of replicas that operators have chosen.
#[derive(Clone, Debug, Default)]
pub struct ChosenReplicas {
    /// Of each group of the namespace.
    pub namespace: Option<u8>,
    /// The most parity fragments that the code of any bucket has.
    pub parity: usize,
    /// Of keyspaces, by name.
    pub keyspaces: BTreeMap<String, u8>,
}

impl ChosenReplicas {
    /// The replicas of each group of the namespace beside `files`.
    pub fn of_namespace(&self, registry: &Registry) -> usize {
        self.namespace.map_or_else(|| like_chunks(registry, self.parity), usize::from)
    }

    /// Enters into `world` how many voters each group shall have.
    pub(super) fn apply(&self, world: &mut World, catalog: &Catalog) {
        let namespace = self.of_namespace(&world.registry);
        let usual = usual_voters(&world.registry);
        for count in world.replicas.values_mut() {
            *count = usual.min(*count);
        }
        world.replicas.extend(COMMON_GROUPS.map(|group| (group, namespace.max(usual))));
        world.replicas.extend(catalog.namespace_groups().map(|record| (record.group, namespace)));
        let is_chosen = |group: GroupId| {
            self.namespace.is_some() && (group.is_namespace() || COMMON_GROUPS.contains(&group))
        };
        for group in Vec::from_iter(world.replicas.keys().copied()) {
            if !is_chosen(group) && is_safer_with_three(world, group) {
                world.replicas.insert(group, VOTERS_MIN);
            }
        }
        for record in catalog.keyspaces() {
            if let Some(count) = self.keyspaces.get(&record.name) {
                world.replicas.insert(record.group, usize::from(*count));
            }
        }
    }
}

/// Whether three voters survive a zone, and five do not for want of the nodes that are dead or drained. A group of
/// three waits for silent nodes too, since a new controller does not know yet that they are dead.
fn is_safer_with_three(world: &World, group: GroupId) -> bool {
    let Some(view) = world.group(group) else { return false };
    let has_three = view.members.voters.len() <= VOTERS_MIN;
    let is_gone = |node: &NodeId| {
        world.dead.contains(node)
            || world.yields_seats(*node)
            || has_three && !world.up.contains(node)
    };
    let mut nodes = possible_voters(&world.registry);
    let all = nodes.len();
    nodes.retain(|node| !is_gone(node));
    world.replicas[&group] == VOTERS_MAX
        && nodes.len() < all
        && would_lose(&world.registry, &nodes, VOTERS_MIN, VOTERS_MAX, Distance::Zone)
}

/// The nodes that could vote, silent ones included.
fn possible_voters(registry: &Registry) -> Vec<NodeId> {
    let staying = registry.having(NodeState::is_staying).filter(|record| !record.is_learner);
    staying.map(|record| record.id).collect()
}

/// Whether `more` voters in place of `count` would give one zone or rack so many that its loss stops a group.
fn would_lose(
    registry: &Registry,
    nodes: &[NodeId],
    count: usize,
    more: usize,
    domain: Distance,
) -> bool {
    let locations = registry.locations();
    let survives_one = |count| {
        let voters = locations.choose(&[], nodes, count);
        locations.losses_survived(&voters, voters.len() / 2 + 1, domain) > 0
    };
    survives_one(count) && !survives_one(more)
}

/// Five, unless only three survive the loss of any zone.
fn usual_voters(registry: &Registry) -> usize {
    if would_lose(registry, &possible_voters(registry), VOTERS_MIN, VOTERS_MAX, Distance::Zone) {
        VOTERS_MIN
    } else {
        VOTERS_MAX
    }
}

fn like_chunks(registry: &Registry, parity: usize) -> usize {
    let nodes = possible_voters(registry);
    let parity_of_auto = if nodes.len() < LARGE_CLUSTER_NODES { 2 } else { 3 };
    let wanted = (2 * parity.max(parity_of_auto) + 1).min(nodes.len());
    let mut count = usual_voters(registry);
    for more in MORE_REPLICAS {
        let loses = |domain| would_lose(registry, &nodes, count, more, domain);
        if more <= wanted && !loses(Distance::Zone) && !loses(Distance::Rack) {
            count = more;
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{in_zones, set, view, voters};

    #[test]
    fn no_dead_node_gives_a_zone_half_of_the_voters() {
        let count = |members: &[u64], dead: &[u64]| {
            let mut world = in_zones("aabbc");
            world.up.remove(&NodeId(2));
            world.dead = set(dead);
            world.groups.push(view(GroupId::SYSTEM.0, 1, voters(members)));
            ChosenReplicas::default().apply(&mut world, &Catalog::default());
            world.replicas[&GroupId::SYSTEM]
        };
        assert_eq!(count(&[1, 2, 3, 4, 5], &[]), 5, "it may only be restarting");
        assert_eq!(count(&[1, 2, 3, 4, 5], &[2]), 3);
        assert_eq!(count(&[1, 3, 5], &[]), 3, "a new controller adds no fourth");
    }

    #[test]
    fn no_drained_node_gives_a_zone_half_of_the_voters() {
        let mut world = in_zones("aaabbc");
        world.may_move = true;
        let drained = crate::registry::change::drain(&world.registry, NodeId(4), false);
        world.registry.apply(drained.unwrap());
        world.groups.push(view(GroupId::SYSTEM.0, 1, voters(&[1, 2, 4, 5, 6])));
        ChosenReplicas::default().apply(&mut world, &Catalog::default());
        assert_eq!(world.replicas[&GroupId::SYSTEM], 3);
    }

    #[test]
    fn no_added_node_gives_a_zone_half_of_the_voters() {
        for (zones, expected) in [
            ("aaaa", 5),
            ("aabb", 5),
            ("abc", 5),
            ("aabc", 3),
            ("abcd", 5),
            ("aaabc", 3),
            ("aabbc", 5),
            ("aaaaaaabc", 3),
            ("aaaaaabbc", 5),
            ("aaabbbccc", 7),
        ] {
            let registry = in_zones(zones).registry;
            assert_eq!(like_chunks(&registry, 0), expected, "{zones}");
        }
    }
}
