//! One round of the controller: from what it observes, all that it does and tells.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use onefold_types::{GroupId, NodeId, Timestamp};

use super::events::History;
use super::health::Health;
use super::keyspaces::KeyspacePlanner;
use super::leaders::misplacement;
use super::load::Loads;
use super::replicas::{Conditions, ReplicaPlanner};
use super::world::moved_with;
use super::{ChosenReplicas, KeyspaceStep, Place, Planner, Step, World};
use crate::api::{
    AbsentNode, ClusterEvent, GroupLoad, KeyspaceState, LeaderlessGroup, MisplacedLeader, NodeLoad,
    PlacementStatus, ReplicaMove,
};
use crate::catalog::Catalog;

/// Misplaced leaders that a round names.
const MISPLACED_MAX: usize = 100;

/// What a round is planned from, beside the [`World`].
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The time by a monotonic clock.
    pub now: Duration,
    /// The time by the wall clock.
    pub time: Timestamp,
    /// When the maintenance of each node ends that has had one announced.
    pub maintenance: BTreeMap<NodeId, Timestamp>,
    /// Empty in most rounds.
    pub contents: Contents,
    /// None while the cluster's level fixes the numbers of replicas.
    pub replicas: Option<ChosenReplicas>,
}

/// What the groups hold.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// Bytes of the groups that have told.
    pub bytes: BTreeMap<GroupId, u64>,
    /// Recent moves of buckets: when, from which group, and to which.
    pub bucket_moves: Vec<(Timestamp, GroupId, GroupId)>,
    /// The most parity fragments that the code of any bucket has, if all groups have told.
    pub parity: Option<usize>,
}

/// What a round does and tells.
#[derive(Debug)]
pub struct Plan {
    /// Steps of groups and nodes.
    pub steps: Vec<Step>,
    /// Steps of keyspaces that come or go.
    pub keyspaces: Vec<KeyspaceStep>,
    /// Groups that shall be on other nodes.
    pub places: Vec<Place>,
    /// What has happened since the last round.
    pub events: Vec<ClusterEvent>,
    /// How things stand.
    pub status: PlacementStatus,
    /// The first groups that are not led from their preferred zones.
    pub misplaced: Vec<MisplacedLeader>,
}

/// Plans round after round, for as long as one node leads the system group.
#[derive(Debug)]
pub struct Controller {
    replace_dead_after: Duration,
    health: Health,
    loads: Loads,
    keyspaces: KeyspacePlanner,
    replicas: ReplicaPlanner,
    groups: Planner,
    history: History,
}

impl Controller {
    /// One that gives a node's seats to others when it has been silent for so long; never if that is zero.
    pub fn new(replace_dead_after: Duration) -> Self {
        Self {
            replace_dead_after,
            health: Health::default(),
            loads: Loads::default(),
            keyspaces: KeyspacePlanner::default(),
            replicas: ReplicaPlanner::default(),
            groups: Planner::default(),
            history: History::default(),
        }
    }

    /// Goes on from the events that earlier controllers have logged, the oldest first.
    pub fn resume(&mut self, logged: &[ClusterEvent]) {
        self.history.resume(logged);
    }

    /// Plans one round. Enters the dead nodes and the numbers of replicas into `world`.
    pub fn plan(&mut self, world: &mut World, catalog: &Catalog, observed: &Observation) -> Plan {
        let Observation { now, time, .. } = *observed;
        let mut maintenance = observed.maintenance.clone();
        maintenance.retain(|_, until| *until > time);
        let absent = self.health.observe(world, now, self.replace_dead_after, &maintenance);
        world.dead =
            absent.iter().filter(|it| it.replaced_in_s == Some(0)).map(|it| it.node).collect();
        if let Some(replicas) = &observed.replicas {
            replicas.apply(world, catalog);
        }
        self.loads.observe(world, now, &observed.contents.bytes);

        let is_well = |node: &NodeId| !maintenance.contains_key(node) && !world.slow.contains(node);
        let steady = self.health.steady(now).filter(is_well).collect();
        let forming = catalog.all.values().filter(|it| it.state == KeyspaceState::Creating);
        let forming: BTreeSet<GroupId> = forming.map(|it| it.group).collect();
        let conditions = Conditions { now, loads: &self.loads, steady: &steady, forming: &forming };
        let places = self.replicas.plan(world, &conditions);
        let mut steps = self.groups.plan(world);
        // What was planned for a group's former nodes may undo what its new ones are for.
        let replaced: BTreeSet<GroupId> =
            places.iter().flat_map(|place| moved_with(place.group)).collect();
        steps.retain(|it| !matches!(it, Step::Change(group, _) | Step::Retire(group, _) if replaced.contains(group)));

        let name = |group| catalog.name_of(group);
        let misplaced =
            world.groups.iter().filter_map(|view| misplacement(world, view, || name(view.group)));
        Plan {
            misplaced: misplaced.take(MISPLACED_MAX).collect(),
            steps,
            keyspaces: self.keyspaces.plan(catalog, world),
            places,
            events: self.history.observe(world, &absent, observed, &|it| catalog.shown_name(it)),
            status: self.status(world, now, absent, &name),
        }
    }

    fn status(
        &self,
        world: &World,
        now: Duration,
        absent: Vec<AbsentNode>,
        name: &dyn Fn(GroupId) -> String,
    ) -> PlacementStatus {
        let idle = |node| NodeLoad { node, replicas: 0, leads: 0, bytes: 0, writes_per_second: 0 };
        let mut nodes: BTreeMap<_, _> =
            world.registry.members().map(|it| (it.id, idle(it.id))).collect();
        let mut groups = Vec::new();
        for view in &world.groups {
            let (group, leader, members) = (view.group, view.leader, &view.members);
            let (bytes, writes_per_second) =
                (self.loads.bytes(group), self.loads.writes_per_second(group));
            for node in members.voters.iter().chain(&members.learners) {
                let Some(load) = nodes.get_mut(node) else { continue };
                load.replicas += 1;
                load.leads += u64::from(*node == leader);
                load.bytes += bytes;
                load.writes_per_second += writes_per_second;
            }
            let (voters, learners) = (members.voters.clone(), members.learners.len() as u64);
            groups.push(GroupLoad {
                group,
                name: name(group),
                leader,
                voters,
                learners,
                bytes,
                writes_per_second,
            });
        }
        let incoming = self.replicas.incoming.iter().flat_map(|(&(unit, to), incoming)| {
            moved_with(unit).map(move |group| (group, to, incoming))
        });
        let is_over = |group, to| world.group(group).is_some_and(|view| world.is_ready(view, to));
        let incoming = incoming.filter(|(group, to, _)| !is_over(*group, *to));
        let moves = incoming.map(|(group, to, incoming)| ReplicaMove {
            group,
            name: name(group),
            to,
            reason: incoming
                .reason
                .map_or("an earlier controller began it".to_owned(), |it| it.to_string()),
            waits_for: waits_for(world, group, to),
            elapsed_s: now.saturating_sub(incoming.since).as_secs(),
        });
        let (nodes, moves) = (nodes.into_values().collect(), moves.collect());
        let leaderless = world.placed.iter().filter(|(group, _)| world.group(**group).is_none());
        let leaderless = leaderless
            .map(|(&group, nodes)| LeaderlessGroup {
                group,
                name: name(group),
                nodes: nodes.clone(),
            })
            .collect();
        PlacementStatus { is_automatic: world.may_move, groups, leaderless, nodes, moves, absent }
    }
}

/// What keeps a node's new replica from being ready.
fn waits_for(world: &World, group: GroupId, node: NodeId) -> String {
    let Some(view) = world.group(group) else { return "a leader of the group".to_owned() };
    match view.lag.get(&node) {
        _ if !world.up.contains(&node) => format!("node {node} to answer"),
        _ if !view.members.contains(node) => "the leader to add it".to_owned(),
        None => "the data to arrive".to_owned(),
        Some(0) => "its vote".to_owned(),
        Some(lag) => format!("{lag} entries to be applied"),
    }
}
