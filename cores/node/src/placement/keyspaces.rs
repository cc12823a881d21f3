//! How far each keyspace is, and on which nodes a new one begins: in different zones and racks if there are several.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId};

use crate::api::{KeyspaceState, NodeState};
use crate::catalog::{Catalog, KeyspaceRecord, replicas};
use crate::placement::World;
use crate::placement::assignments::OWN_GROUPS;

/// Rounds of the controller after which a keyspace that still has no leader is given up.
const CREATION_ROUNDS_MAX: u32 = 30;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyspaceStep {
    /// Its group has a leader: it serves.
    Activate(String, GroupId),
    /// It could not be formed in time: it goes.
    RollBack(String, GroupId),
    /// Nothing of it is left.
    Forget(String, GroupId),
}

/// Derives steps, round by round. What it remembers only makes it patient.
#[derive(Debug, Default)]
pub(super) struct KeyspacePlanner {
    /// For how many rounds each keyspace has been coming.
    creating: BTreeMap<GroupId, u32>,
}

impl KeyspacePlanner {
    /// The steps of one round.
    pub(super) fn plan(&mut self, catalog: &Catalog, world: &World) -> Vec<KeyspaceStep> {
        let mut creating = BTreeMap::new();
        let mut steps = Vec::new();
        for record in catalog.all.values() {
            let (name, group) = (record.name.clone(), record.group);
            match record.state {
                KeyspaceState::Creating => {
                    let rounds = self.creating.get(&group).copied().unwrap_or_default() + 1;
                    if world.group(group).is_some() {
                        steps.push(KeyspaceStep::Activate(name, group));
                    } else if rounds > CREATION_ROUNDS_MAX {
                        steps.push(KeyspaceStep::RollBack(name, group));
                    }
                    creating.insert(group, rounds);
                }
                KeyspaceState::Active => {}
                KeyspaceState::Deleting => {
                    // A node that does not answer destroys its replica when it comes back.
                    if !world.hosting.values().any(|groups| groups.contains(&group)) {
                        steps.push(KeyspaceStep::Forget(name, group));
                    }
                }
            }
        }
        self.creating = creating;
        steps
    }
}

/// How many of these groups each node holds or shall hold.
fn loads<'a>(records: impl Iterator<Item = &'a KeyspaceRecord>) -> BTreeMap<NodeId, usize> {
    let mut loads = BTreeMap::new();
    for node in records.flat_map(|record| &record.members) {
        *loads.entry(*node).or_default() += 1;
    }
    loads
}

/// The nodes with which a new group of the namespace begins: those that hold the fewest such groups.
pub fn namespace_founders(catalog: &Catalog, world: &World, wanted: usize) -> BTreeSet<NodeId> {
    let alike = loads(catalog.namespace_groups());
    emptiest(catalog, world, wanted, &|node, all| (count(&alike, node), all))
}

/// The nodes with which a new keyspace begins: those that hold the fewest groups, and of those the fewest keyspaces.
pub fn founders(name: &str, catalog: &Catalog, world: &World) -> BTreeSet<NodeId> {
    let (listed, others) = (loads(catalog.all.values()), loads(catalog.namespace_groups()));
    let rank = |node, all| (all, count(&listed, node) - count(&others, node));
    emptiest(catalog, world, replicas(name), &rank)
}

fn count(loads: &BTreeMap<NodeId, usize>, node: NodeId) -> usize {
    loads.get(&node).copied().unwrap_or_default()
}

/// So many active nodes that answer and may vote, by their `rank`, which is given the number of a node's replicas.
/// Among equals the order of each group begins with another node. Those whose disks take no writes come last.
///
/// The cluster's own groups count as the planner of replicas counts them, or it would move the new group at once.
fn emptiest(
    catalog: &Catalog,
    world: &World,
    wanted: usize,
    rank: &dyn Fn(NodeId, usize) -> (usize, usize),
) -> BTreeSet<NodeId> {
    let mut all = loads(catalog.all.values());
    let voters = world.group(OWN_GROUPS).map(|view| &view.members.voters);
    for node in world.placed.get(&OWN_GROUPS).or(voters).into_iter().flatten() {
        *all.entry(*node).or_default() += 1;
    }
    let active = world.registry.having(|state| state == NodeState::Active);
    let mut nodes: Vec<NodeId> = active
        .filter(|it| it.may_get_vote() && world.up.contains(&it.id))
        .map(|it| it.id)
        .collect();
    let first = (catalog.next_group().get() % nodes.len().max(1) as u64) as usize;
    nodes.rotate_left(first);
    // Stable: the turn decides among equals.
    nodes.sort_by_key(|node| (world.stalled.contains_key(node), rank(*node, count(&all, *node))));
    world.registry.locations().choose(&[], &nodes, wanted).into_iter().collect()
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::api::{KeyspaceLimits, NewKeyspace};
    use crate::catalog::{REPLICAS, change};
    use crate::grants::RESERVED_NAME;
    use crate::placement::testing::{self, set, view, voters};

    /// A cluster of active nodes, all of which answer.
    fn world(nodes: usize) -> World {
        testing::world(&vec![NodeState::Active; nodes])
    }

    fn create(catalog: &mut Catalog, world: &World, name: &str) -> GroupId {
        let founders = founders(name, catalog, world);
        let new =
            NewKeyspace { name: name.to_owned(), port: None, limits: KeyspaceLimits::default() };
        let change = change::create(catalog, &new, &founders, 0);
        catalog.apply(change.unwrap())
    }

    /// A catalog with one keyspace that serves, and its group's view.
    fn served(world: &mut World, members: &[u64]) -> Catalog {
        let mut catalog = Catalog::default();
        let group = create(&mut catalog, world, "a");
        let record = catalog.all.get_mut("a").unwrap();
        record.state = KeyspaceState::Active;
        record.members = set(members);
        world.groups.push(view(group.get(), members[0], voters(members)));
        catalog
    }

    #[test]
    fn replicas_and_preferred_leaders_are_spread_evenly() {
        let world = world(5);
        let mut catalog = Catalog::default();
        let mut preferred: BTreeMap<NodeId, usize> = BTreeMap::new();
        for number in 0..50 {
            let name = format!("k{number}");
            create(&mut catalog, &world, &name);
            let record = &catalog.all[&name];
            assert_eq!(record.founders.len(), REPLICAS);
            let first = record.founders.iter().copied().min_by_key(|node| {
                crate::placement::groups::preference(record.group, &record.founders, *node)
            });
            *preferred.entry(first.unwrap()).or_default() += 1;
        }
        let loads = loads(catalog.all.values());
        assert!(loads.values().all(|load| *load == 30), "{loads:?}");
        assert!(preferred.values().all(|load| (5..=15).contains(load)), "{preferred:?}");
    }

    #[test]
    fn keyspaces_share_no_node_while_one_has_none_and_reach_those_of_the_own_groups_last() {
        let (mut world, mut catalog) = (world(24), Catalog::default());
        let own = set(&[1, 2, 3, 4, 5]);
        world.placed.insert(OWN_GROUPS, own.clone());
        for number in 0..8 {
            let name = format!("k{number}");
            create(&mut catalog, &world, &name);
            assert_eq!(catalog.all[&name].founders.is_disjoint(&own), number < 6);
        }
        assert_eq!(loads(catalog.all.values()).len(), 24);
    }

    #[test]
    fn a_node_whose_disk_takes_no_writes_founds_nothing_while_others_can() {
        let mut world = world(4);
        world.stalled.insert(NodeId(2), 30);
        let mut catalog = Catalog::default();
        for name in ["a", "b"] {
            create(&mut catalog, &world, name);
            assert_eq!(catalog.all[name].founders, set(&[1, 3, 4]));
        }
    }

    #[test]
    fn the_logs_of_services_get_five_replicas() {
        let mut catalog = Catalog::default();
        create(&mut catalog, &world(7), RESERVED_NAME);
        assert_eq!(catalog.all[RESERVED_NAME].founders.len(), 5);
    }

    #[test]
    fn the_loss_of_a_zone_costs_one_replica() {
        let mut world = world(6);
        for (node, zone) in (1..).map(NodeId).zip(["a", "a", "a", "a", "b", "c"]) {
            world.registry.all.get_mut(&node).unwrap().location.zone = zone.to_owned();
        }
        let mut catalog = Catalog::default();
        create(&mut catalog, &world, "k");
        let members = catalog.all["k"].members.clone();
        assert!(members.is_superset(&[NodeId(5), NodeId(6)].into()), "{members:?}");
    }

    #[test]
    fn a_keyspace_serves_when_its_group_has_a_leader_and_is_given_up_when_it_gets_none() {
        let mut world = world(3);
        let mut catalog = Catalog::default();
        let group = create(&mut catalog, &world, "a");
        let mut planner = KeyspacePlanner::default();
        for _ in 0..CREATION_ROUNDS_MAX {
            assert_eq!(planner.plan(&catalog, &world), []);
        }
        let given_up = [KeyspaceStep::RollBack("a".to_owned(), group)];
        assert_eq!(planner.plan(&catalog, &world), given_up);
        world.groups.push(view(group.get(), 1, voters(&[1, 2, 3])));
        let serves = [KeyspaceStep::Activate("a".to_owned(), group)];
        assert_eq!(planner.plan(&catalog, &world), serves);
    }

    #[test]
    fn a_deleted_keyspace_is_forgotten_once_no_node_that_answers_has_it() {
        let mut world = world(3);
        let mut catalog = served(&mut world, &[1, 2, 3]);
        let group = catalog.all["a"].group;
        let change = change::delete(&catalog, "a").unwrap();
        catalog.apply(change);
        world.hosting.insert(NodeId(2), [group].into());
        let mut planner = KeyspacePlanner::default();
        assert_eq!(planner.plan(&catalog, &world), []);
        world.hosting.clear();
        let forgotten = [KeyspaceStep::Forget("a".to_owned(), group)];
        assert_eq!(planner.plan(&catalog, &world), forgotten);
    }
}
