//! The controller against a model of a cluster, in rounds of a second, with steps that get lost and
//! controllers that forget. Copies and majorities are checked after every step.

#![allow(clippy::unwrap_used)]

mod survival;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_types::{GroupId, LogIndex, NodeId, Term, Timestamp};

use super::testing::{set, voters};
use super::{COMMON_GROUPS, Controller, GroupView, Observation, Plan, Step, World};
use crate::api::{GroupMembers, NodeState};
use crate::catalog::Catalog;
use crate::registry::NodeRecord;

const DEAD_AFTER_S: u64 = 60;

struct Group {
    leader: NodeId,
    term: Term,
    commit: u64,
    members: GroupMembers,
    /// Nodes that have its data, members or not.
    data: BTreeSet<NodeId>,
}

struct Cluster {
    /// Only what shall be, and who answers.
    world: World,
    catalog: Catalog,
    groups: BTreeMap<GroupId, Group>,
    controller: Controller,
    observed: Observation,
    /// Entries that a group commits in each round.
    writes: BTreeMap<GroupId, u64>,
    /// Nodes on which no data arrives, but that of the small system group.
    full: BTreeSet<NodeId>,
    /// One in so many steps is lost, and the controller changes ten times less often; zero for never.
    loss: u64,
    random: u64,
    copies: usize,
    kinds: BTreeSet<alloc::string::String>,
}

impl Cluster {
    /// The cluster's own groups and some keyspaces on three nodes, and more nodes beside them.
    fn new(nodes: u64, keyspaces: u64) -> Self {
        let mut cluster = Self {
            world: World { may_move: true, hosted: 3 + keyspaces as usize, ..World::default() },
            catalog: Catalog::default(),
            groups: BTreeMap::new(),
            controller: Controller::new(Duration::from_secs(DEAD_AFTER_S)),
            observed: Observation::default(),
            writes: BTreeMap::new(),
            full: BTreeSet::new(),
            loss: 0,
            random: 1,
            copies: 0,
            kinds: BTreeSet::new(),
        };
        for node in (1..=nodes).map(NodeId) {
            let state = if node.get() <= 3 { NodeState::Active } else { NodeState::Joining };
            cluster.world.registry.all.insert(node, NodeRecord::new(node, "h", Some(1), state));
            cluster.world.up.insert(node);
        }
        for group in [1, 2, 3].into_iter().chain(16..16 + keyspaces).map(GroupId) {
            let (members, data) = (voters(&[1, 2, 3]), set(&[1, 2, 3]));
            if group.is_in_catalog() {
                cluster.world.placed.insert(group, data.clone());
                cluster.world.replicas.insert(group, 3);
            }
            let leader = NodeId(1 + group.get() % 3);
            cluster.groups.insert(group, Group { leader, term: Term(1), commit: 1, members, data });
        }
        cluster
    }

    fn in_zones(mut self, zones: u64) -> Self {
        for node in self.world.registry.all.clone().keys() {
            let record = self.world.registry.all.get_mut(node).unwrap();
            // The founders share one.
            record.location.zone = format!("z{}", record.id.get().saturating_sub(3) % zones);
        }
        self
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % bound
    }

    fn is_lost(&mut self, times: u64) -> bool {
        self.loss > 0 && self.below(self.loss * times) == 0
    }

    /// What the groups do by themselves in a second, and what the nodes then report.
    fn observe(&mut self) -> World {
        let mut world = self.world.clone();
        for (&id, group) in &mut self.groups {
            for node in group.data.intersection(&world.up) {
                world.hosting.entry(*node).or_default().insert(id);
            }
            let members = &mut group.members;
            let answering = &members.voters & &world.up;
            if 2 * answering.len() <= members.voters.len() {
                continue;
            }
            if !answering.contains(&group.leader) {
                (group.leader, group.term) = (*answering.first().unwrap(), group.term.next());
            }
            for node in &(&members.joining & &group.data) & &world.up {
                members.joining.remove(&node);
                members.learners.remove(&node);
                members.voters.insert(node);
            }
            let has_room = |node: &NodeId| id == GroupId::SYSTEM || !self.full.contains(node);
            for node in (&members.learners & &world.up).into_iter().filter(has_room) {
                self.copies += usize::from(group.data.insert(node));
            }
            group.commit += self.writes.get(&id).copied().unwrap_or_default();
            let lag = group.data.intersection(&world.up).map(|node| (*node, 0)).collect();
            let (leader, term, commit) = (group.leader, group.term, LogIndex(group.commit));
            world.groups.push(GroupView {
                group: id,
                leader,
                term,
                members: members.clone(),
                commit,
                lag,
            });
        }
        world
    }

    fn take(&mut self, step: Step) {
        let up = &self.world.up;
        match step {
            Step::Change(id, change) => {
                let Group { members, data, leader, .. } = self.groups.get_mut(&id).unwrap();
                let copies = |members: &GroupMembers| (&(&members.voters & data) & up).len();
                let before = copies(members);
                let losing = &change.learn | &change.remove;
                assert!(!losing.contains(leader), "a leader hands over first");
                members.voters = &members.voters - &losing;
                members.joining = &(&members.joining | &change.join) - &losing;
                members.learners =
                    &(&(&members.learners | &change.join) | &change.learn) - &change.remove;
                let full = if id.is_in_catalog() { 3 } else { 5 };
                assert!(copies(members) >= before.min(full), "{id} has lost a copy");
                assert!(2 * copies(members) > members.voters.len(), "{id} has lost its majority");
            }
            Step::Transfer { group, to, .. } => {
                let group = self.groups.get_mut(&group).unwrap();
                assert!(group.data.contains(&to) && group.members.voters.contains(&to));
                (group.leader, group.term) = (to, group.term.next());
            }
            Step::Retire(id, node) => {
                let group = self.groups.get_mut(&id).unwrap();
                assert!(!group.members.contains(node), "a member of {id} has given up its data");
                group.data.remove(&node);
            }
            Step::Settle(node) => self.set_state(node.get(), NodeState::Active),
            Step::Bury(node) => self.set_state(node.get(), NodeState::Removed),
        }
    }

    fn set_state(&mut self, node: u64, state: NodeState) {
        self.world.registry.all.get_mut(&NodeId(node)).unwrap().state = state;
    }

    /// Says how many steps were planned.
    fn run(&mut self, seconds: u64) -> usize {
        let mut planned = 0;
        for _ in 0..seconds {
            self.observed.now += Duration::from_secs(1);
            self.observed.time.0 += 1000;
            if self.is_lost(10) {
                self.controller = Controller::new(Duration::from_secs(DEAD_AFTER_S));
            }
            let mut world = self.observe();
            if world.group(GroupId::SYSTEM).is_none() {
                continue;
            }
            let Plan { steps, places, events, status, .. } =
                self.controller.plan(&mut world, &self.catalog, &self.observed);
            for node in &world.up {
                assert!(
                    status.moves.iter().filter(|it| it.to == *node).count() <= 16,
                    "moves are paced"
                );
            }
            planned += steps.len() + places.len();
            self.kinds.extend(events.into_iter().map(|event| event.kind));
            for step in steps {
                if !self.is_lost(1) {
                    self.take(step);
                }
            }
            for place in places {
                if !self.is_lost(1) {
                    self.world.place(place.group, &place.members);
                }
            }
        }
        planned
    }

    /// Runs until nothing has been planned for longer than any wait, and checks that all is then in its place.
    fn settle(&mut self) {
        self.loss = 0;
        assert!(
            (0..20).any(|_| self.run(DEAD_AFTER_S + 10) == 0),
            "the controller does not come to rest"
        );
        for (id, members) in &self.world.placed {
            let group = &self.groups[id];
            assert_eq!(&group.members.voters, members, "{id}");
            assert!((&group.data & &self.world.up).is_subset(members), "{id} has left data behind");
        }
    }

    /// How many placed groups each node holds that answers; the cluster's own count as one.
    fn held(&self) -> Vec<usize> {
        let units =
            || self.world.placed.iter().filter(|(id, _)| id.is_in_catalog() || **id == GroupId::KV);
        let count = |node| units().filter(|(_, it)| it.contains(node)).count();
        self.world.up.iter().map(count).collect()
    }

    fn all_serve(&mut self) -> bool {
        self.observe().groups.len() == self.groups.len()
    }

    fn kill(&mut self, node: u64) {
        self.world.up.remove(&NodeId(node));
    }
}

#[test]
fn replicas_spread_evenly_over_new_nodes_with_few_copies_to_spare() {
    let mut cluster = Cluster::new(12, 40);
    cluster.settle();
    assert!(cluster.held().iter().all(|held| (10..=11).contains(held)), "{:?}", cluster.held());
    let holders = &cluster.groups[&GroupId::SYSTEM].data;
    assert_eq!(holders.len(), 5);
    assert!(COMMON_GROUPS.iter().all(|group| cluster.groups[group].data == *holders));
    // Nine nodes need about ten replicas each.
    assert!(cluster.copies <= 9 * 13, "{} copies", cluster.copies);
}

#[test]
fn nothing_moves_for_balance_before_the_upgrade_is_finished() {
    let mut cluster = Cluster::new(7, 6);
    cluster.world.may_move = false;
    cluster.kill(1);
    cluster.run(3 * DEAD_AFTER_S);
    assert_eq!(cluster.held(), [6, 6, 0, 0, 0, 0]);
    assert_eq!(cluster.groups[&GroupId::KV].data.len(), 7);
    cluster.world.may_move = true;
    cluster.settle();
    for group in COMMON_GROUPS {
        assert_eq!((&cluster.groups[&group].data & &cluster.world.up).len(), 5);
    }
}

#[test]
fn replicas_and_votes_move_apart_also_with_two_zones_only() {
    for zones in [2, 3] {
        let mut cluster = Cluster::new(9, 12).in_zones(zones);
        cluster.settle();
        for (id, group) in &cluster.groups {
            let zone = |node| &cluster.world.registry.all[node].location.zone;
            let used: BTreeSet<_> = group.members.voters.iter().map(zone).collect();
            assert_eq!(used.len() as u64, zones, "{id}");
        }
    }
}

#[test]
fn nine_nodes_that_die_one_by_one_serve_until_two_are_left_and_are_used_again() {
    let mut cluster = Cluster::new(9, 10);
    cluster.settle();
    for node in 1..=7 {
        cluster.kill(node);
        // Each death may be that of the controller.
        cluster.controller = Controller::new(Duration::from_secs(DEAD_AFTER_S));
        assert!(cluster.all_serve(), "after the death of node {node}");
        cluster.run(DEAD_AFTER_S + 30);
    }
    cluster.world.up = (1..=9).map(NodeId).collect();
    cluster.settle();
    assert!(cluster.held().iter().all(|held| (3..=4).contains(held)), "{:?}", cluster.held());
    assert_eq!(cluster.groups[&GroupId::SYSTEM].members.voters.len(), 5);
    assert_eq!(
        Vec::from_iter(&cluster.kinds),
        ["died", "elected", "joined", "moved", "returned", "silent"]
    );
}

#[test]
fn a_zone_that_is_cut_off_is_waited_for_much_longer() {
    let mut cluster = Cluster::new(12, 20).in_zones(3);
    cluster.settle();
    let copies = cluster.copies;
    let registry = cluster.world.registry.clone();
    cluster.world.up.retain(|node| registry.all[node].location.zone != "z0");
    assert_eq!(cluster.world.up.len(), 6);
    let quorate = cluster.all_serve();
    cluster.run(11 * DEAD_AFTER_S);
    assert_eq!(cluster.copies, copies);
    cluster.run(2 * DEAD_AFTER_S);
    assert_eq!(cluster.copies > copies, quorate);
}

#[test]
fn the_last_node_of_an_outage_gets_the_usual_time_to_return() {
    let mut cluster = Cluster::new(6, 12);
    cluster.settle();
    let copies = cluster.copies;
    cluster.kill(4);
    cluster.kill(5);
    cluster.run(3 * DEAD_AFTER_S);
    cluster.world.up.insert(NodeId(4));
    cluster.run(DEAD_AFTER_S - 5);
    assert_eq!(cluster.copies, copies);
    cluster.run(30);
    assert!(cluster.copies > copies);
}

#[test]
fn neither_a_flapping_node_nor_one_under_maintenance_moves_anything() {
    let mut cluster = Cluster::new(6, 12);
    cluster.settle();
    let copies = cluster.copies;
    for _ in 0..10 {
        cluster.kill(4);
        cluster.run(DEAD_AFTER_S - 5);
        cluster.world.up.insert(NodeId(4));
        cluster.run(2);
    }
    let until = Timestamp(cluster.observed.time.0 + 600_000);
    cluster.observed.maintenance.insert(NodeId(4), until);
    cluster.kill(4);
    cluster.run(590);
    assert!(cluster.kinds.contains("maintenance"));
    assert_eq!(cluster.copies, copies);
    cluster.settle();
    assert!(cluster.world.placed.values().all(|members| !members.contains(&NodeId(4))));
}

#[test]
fn a_draining_node_is_emptied_and_a_full_one_is_given_up_as_a_target() {
    let mut cluster = Cluster::new(7, 12);
    cluster.run(4);
    cluster.full.insert(NodeId(7));
    cluster.set_state(1, NodeState::Draining);
    cluster.run(700);
    let mut groups = cluster.groups.values();
    assert!(
        groups.all(|it| !it.members.voters.contains(&NodeId(1)) && it.members.voters.len() >= 3)
    );
    assert_eq!(cluster.held()[0], 0);
}

#[test]
fn a_node_that_takes_only_one_of_the_own_groups_is_given_up_for_another() {
    for full in [6, 7] {
        let mut cluster = Cluster::new(5, 0);
        cluster.settle();
        for node in [6, 7].map(NodeId) {
            let record = NodeRecord::new(node, "h", Some(1), NodeState::Joining);
            cluster.world.registry.all.insert(node, record);
            cluster.world.up.insert(node);
        }
        cluster.settle();
        cluster.full.insert(NodeId(full));
        cluster.kill(1);
        cluster.run(DEAD_AFTER_S + 400);
        for group in COMMON_GROUPS {
            assert_eq!(cluster.groups[&group].members.voters, set(&[2, 3, 4, 5, 13 - full]));
        }
    }
}

#[test]
fn large_keyspaces_and_busy_ones_end_on_different_nodes() {
    let mut cluster = Cluster::new(6, 4);
    cluster.settle();
    let on_first: Vec<_> =
        (16..20).map(GroupId).filter(|it| cluster.world.placed[it].contains(&NodeId(1))).collect();
    let [one, other, ..] = on_first[..] else { panic!("{on_first:?}") };
    let are_apart =
        |cluster: &Cluster| cluster.world.placed[&one].is_disjoint(&cluster.world.placed[&other]);
    cluster.writes = [(one, 5000), (other, 5000)].into();
    cluster.settle();
    assert!(are_apart(&cluster), "{:?}", cluster.world.placed);

    let mut cluster = Cluster::new(6, 2);
    cluster.observed.contents.bytes = [(GroupId(16), 8 << 30), (GroupId(17), 8 << 30)].into();
    cluster.settle();
    assert!(cluster.world.placed[&GroupId(16)].is_disjoint(&cluster.world.placed[&GroupId(17)]));
}

#[test]
#[ignore = "slow"]
fn moves_end_whichever_source_target_or_controller_dies_on_the_way() {
    for seed in 1..=40 {
        let mut cluster = Cluster::new(8, 6).in_zones(1 + seed % 3);
        (cluster.random, cluster.loss) = (seed, 4);
        for _ in 0..12 {
            let (node, before, down) =
                (1 + cluster.below(8), cluster.below(10), cluster.below(2 * DEAD_AFTER_S));
            cluster.run(before);
            cluster.kill(node);
            assert!(cluster.all_serve(), "seed {seed}: one death stops no group");
            cluster.run(down);
            cluster.world.up.insert(NodeId(node));
        }
        cluster.settle();
        let counts = cluster.world.placed.iter().map(|(id, it)| (id.is_in_catalog(), it.len()));
        assert!(counts.clone().all(|it| it == (true, 3) || it == (false, 5)), "seed {seed}");
    }
}

#[test]
#[ignore = "slow"]
fn a_thousand_keyspaces_spread_over_five_hundred_nodes() {
    let mut cluster = Cluster::new(500, 1000);
    cluster.run(45);
    assert!(cluster.held().iter().all(|held| (5..=7).contains(held)), "{:?}", cluster.held());
    assert!(cluster.copies <= 3300, "{} copies", cluster.copies);
}
