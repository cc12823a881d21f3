//! The controller where nodes are removed: no planned change lowers the number of voters.

#![allow(clippy::unwrap_used)]

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId};

use super::testing::{set, take, view, voters, world};
use super::{Controller, Observation, Place, World};
use crate::api::{KeyspaceLimits, KeyspaceState, NewKeyspace, NodeState};
use crate::catalog::{Catalog, change};

use NodeState::{Active, Joining, Removed, Removing};

/// The system group on up to five of the nodes that have joined, and a keyspace on the first three.
struct Cluster {
    world: World,
    catalog: Catalog,
    controller: Controller,
}

impl Cluster {
    fn new(states: &[NodeState]) -> Self {
        let (mut world, mut catalog) = (world(states), Catalog::default());
        let new = NewKeyspace { name: "a".into(), port: None, limits: KeyspaceLimits::default() };
        let group = catalog.apply(change::create(&catalog, &new, &set(&[1, 2, 3]), 0).unwrap());
        catalog.all.get_mut("a").unwrap().state = KeyspaceState::Active;
        let joined = (1..).zip(states).filter(|(_, state)| **state != Joining);
        let joined: Vec<u64> = joined.map(|(node, _)| node).take(5).collect();
        world.groups = vec![view(1, 1, voters(&joined)), view(group.get(), 1, voters(&[1, 2, 3]))];
        world.placed.insert(group, set(&[1, 2, 3]));
        world.replicas.insert(group, 3);
        world.hosted = 2;
        Self { world, catalog, controller: Controller::new(core::time::Duration::ZERO) }
    }

    fn voters(&self) -> Vec<BTreeSet<NodeId>> {
        self.world.groups.iter().map(|view| view.members.voters.clone()).collect()
    }

    /// Takes the steps of some rounds; the groups never have fewer voters than `floors`.
    fn run(&mut self, rounds: usize, floors: [usize; 2]) {
        for _ in 0..rounds {
            let plan =
                self.controller.plan(&mut self.world, &self.catalog, &Observation::default());
            for step in plan.steps {
                take(&mut self.world, &step);
            }
            for Place { group, members, .. } in plan.places {
                self.world.placed.insert(group, members);
            }
            for (voters, floor) in self.voters().iter().zip(floors) {
                assert!(voters.len() >= floor, "{voters:?} in {:?}", self.world.registry);
            }
        }
    }
}

#[test]
fn a_node_leaves_a_group_only_when_another_votes_in_its_place() {
    for nodes in 4..=7 {
        for (leaver, successor) in (1..=3).flat_map(|node| [(node, Joining), (node, Active)]) {
            for silent_rounds in [0, 1, 10] {
                let mut states = vec![Active; nodes];
                (states[leaver - 1], states[nodes - 1]) = (Removing, successor);
                let mut cluster = Cluster::new(&states);
                let floors = [(nodes - 1).min(5), 3];
                cluster.world.up.remove(&NodeId(nodes as u64));
                cluster.run(silent_rounds, floors);
                cluster.world.up.insert(NodeId(nodes as u64));
                cluster.run(20, floors);
                assert_eq!(cluster.world.registry.state(NodeId(leaver as u64)), Some(Removed));
                assert_eq!(cluster.voters().iter().map(BTreeSet::len).collect::<Vec<_>>(), floors);
            }
        }
    }
}

#[test]
fn a_cluster_that_shrinks_keeps_as_many_voters_as_it_has_nodes() {
    let mut cluster = Cluster::new(&[Active, Removing, Removing, Active]);
    cluster.run(20, [2, 2]);
    assert_eq!(cluster.voters(), [set(&[1, 4]), set(&[1, 4])]);
}

#[test]
fn a_node_that_is_down_holds_up_no_removal_by_force() {
    let mut cluster = Cluster::new(&[Active, Active, Removing, Joining]);
    cluster.world.up.remove(&NodeId(4));
    cluster.run(10, [3, 3]);
    cluster.world.registry.all.get_mut(&NodeId(3)).unwrap().force = true;
    cluster.run(10, [2, 2]);
    assert_eq!(cluster.world.registry.state(NodeId(3)), Some(Removed));
}

#[test]
fn a_learner_is_given_no_keyspace() {
    let mut cluster = Cluster::new(&[Active, Active, Removing, Active, Active]);
    cluster.world.registry.all.get_mut(&NodeId(5)).unwrap().is_learner = true;
    cluster.run(20, [4, 3]);
    assert_eq!(cluster.world.placed[&GroupId(16)], set(&[1, 2, 4]));
}

#[test]
fn a_node_that_is_replaced_keeps_its_chunks_until_the_new_one_has_joined() {
    let mut registry = world(&[Active, Active, Removing, Joining]).registry;
    assert_eq!(registry.leaving(), set(&[3]));
    registry.all.get_mut(&NodeId(4)).unwrap().replaces = Some(NodeId(3));
    assert_eq!(registry.leaving(), set(&[]));
    registry.all.get_mut(&NodeId(4)).unwrap().state = Active;
    assert_eq!(registry.leaving(), set(&[3]));
}
