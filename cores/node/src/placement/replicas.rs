//! Which nodes shall hold each placed group.
//!
//! A move takes two changes of that set. First a node is added. When it votes and has caught up, the group has
//! one replica too many, and the one goes that is worst then. Nothing records which replica was meant to go, so a
//! controller that takes over in between needs nothing from the one before.
//!
//! Nodes are added for these reasons, in this order: replicas are missing (a node is dead, drains or is removed),
//! two share a zone or rack, space or writes are uneven. The cluster's own groups are planned as one, and stay
//! where they are for the last two: keyspaces move around them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;
use core::time::Duration;

use onefold_types::{GroupId, Locations, NodeId, Spread};

use super::assignments::OWN_GROUPS;
use super::load::{Loads, Measure};
use super::members::{VOTERS_MAX, VOTERS_MIN, full_count};
use crate::api::NodeState;
use crate::placement::{GroupView, World};

/// Weight of the replicas that a node receives at once: to restore what is missing, and for any other reason.
const RESTORING_WEIGHT_MAX: u64 = 16;
const BALANCING_WEIGHT_MAX: u64 = 4;

/// The least loaded nodes that are tried as the target of one group's move.
const TARGETS_TRIED_MAX: usize = 8;

/// A move is given up when its target is silent after this time, or has not caught up after the other for each
/// unit of weight, as with a full disk. The node is then given nothing for the third.
const SILENT_TARGET_TIMEOUT: Duration = Duration::from_secs(30);
const MOVE_TIMEOUT: Duration = Duration::from_secs(300);
const TARGET_BACKOFF: Duration = Duration::from_secs(600);

/// Other nodes shall hold a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The group.
    pub group: GroupId,
    /// The nodes.
    pub members: BTreeSet<NodeId>,
    /// Why.
    pub reason: Reason,
}

/// Why the nodes of a group change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A node that has a replica is dead.
    Dead(NodeId),
    /// It drains.
    Draining(NodeId),
    /// It is removed.
    Removed(NodeId),
    /// It does not take the replica that it was given.
    GivenUp(NodeId),
    /// The group has fewer replicas than it shall.
    TooFew,
    /// It has more.
    TooMany,
    /// Two share a zone or a rack.
    Spread,
    /// Replicas and their sizes are uneven.
    Space,
    /// Writes are uneven.
    Writes,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dead(node) => write!(f, "node {node} is dead"),
            Self::Draining(node) => write!(f, "node {node} drains"),
            Self::Removed(node) => write!(f, "node {node} is removed"),
            Self::GivenUp(node) => write!(f, "node {node} did not take its replica"),
            Self::TooFew => f.write_str("it has too few replicas"),
            Self::TooMany => f.write_str("it has more replicas than it needs"),
            Self::Spread => f.write_str("replicas share a zone or rack"),
            Self::Space => f.write_str("replicas are spread unevenly"),
            Self::Writes => f.write_str("writes are spread unevenly"),
        }
    }
}

/// A replica that a node shall hold, and that is not ready.
#[derive(Clone, Copy, Debug)]
pub(super) struct Incoming {
    pub(super) since: Duration,
    /// None if an earlier controller began the move.
    pub(super) reason: Option<Reason>,
}

/// Derives changes, round by round. What it remembers only paces it.
#[derive(Debug, Default)]
pub(super) struct ReplicaPlanner {
    pub(super) incoming: BTreeMap<(GroupId, NodeId), Incoming>,
    backoff_until: BTreeMap<NodeId, Duration>,
}

/// What one round is planned from, beside the world.
pub(super) struct Conditions<'a> {
    pub(super) now: Duration,
    pub(super) loads: &'a Loads,
    /// Nodes that may be given replicas for balance.
    pub(super) steady: &'a BTreeSet<NodeId>,
    /// Keyspaces that are being formed: their founders stay.
    pub(super) forming: &'a BTreeSet<GroupId>,
}

impl ReplicaPlanner {
    /// The changes of one round, at most one for each group.
    pub(super) fn plan(&mut self, world: &World, conditions: &Conditions<'_>) -> Vec<Place> {
        let now = conditions.now;
        self.backoff_until.retain(|_, until| *until > now);
        let units = Units { world, own: world.own_groups() };
        let groups = units.placed().filter(|(group, _)| !conditions.forming.contains(group));
        self.note_incoming(&units, groups.clone(), now);
        let mut round = Round::new(self, &units, conditions);
        let mut places = Vec::from_iter(first_assignment(world));
        let mut at_rest = Vec::new();
        for (&group, members) in groups {
            match round.restore(group, members).or_else(|| round.trim(group, members)) {
                Some(place) => places.push(place),
                None => at_rest.push((group, members)),
            }
        }
        if world.may_move {
            places.extend(at_rest.into_iter().filter_map(|(group, it)| round.improve(group, it)));
        }
        for Place { group, members, reason } in &places {
            if let Reason::GivenUp(node) = reason {
                self.backoff_until.insert(*node, now + TARGET_BACKOFF);
            }
            let Some(before) = world.placed.get(group) else { continue };
            for node in members.difference(before) {
                self.incoming
                    .insert((*group, *node), Incoming { since: now, reason: Some(*reason) });
            }
        }
        places
    }

    fn note_incoming<'a>(
        &mut self,
        units: &Units<'_>,
        groups: impl Iterator<Item = (&'a GroupId, &'a BTreeSet<NodeId>)>,
        now: Duration,
    ) {
        let (world, before) = (units.world, core::mem::take(&mut self.incoming));
        for (&group, members) in groups {
            for &node in members.iter().filter(|node| may_vote(world, group, **node)) {
                let known = before.get(&(group, node));
                let is_incoming = units.view(group).map_or(known.is_some(), |view| {
                    !view.members.voters.contains(&node)
                        || known.is_some() && !world.is_ready(view, node)
                });
                if is_incoming {
                    let new = Incoming { since: now, reason: None };
                    self.incoming.insert((group, node), known.copied().unwrap_or(new));
                }
            }
        }
    }
}

/// What is placed as one: each keyspace, and the cluster's own groups together.
struct Units<'a> {
    world: &'a World,
    own: Option<GroupView>,
}

impl<'a> Units<'a> {
    fn placed(
        &self,
    ) -> impl Iterator<Item = (&'a GroupId, &'a BTreeSet<NodeId>)> + Clone + use<'a> {
        self.world.placed.iter().filter(|(group, _)| group.is_in_catalog() || **group == OWN_GROUPS)
    }

    fn view(&self, group: GroupId) -> Option<&GroupView> {
        if group == OWN_GROUPS { self.own.as_ref() } else { self.world.group(group) }
    }
}

/// Takes the cluster's own groups off the nodes that do not vote in the system group, once there are more nodes
/// than they need.
fn first_assignment(world: &World) -> Option<Place> {
    let needed = full_count(world, OWN_GROUPS).min(VOTERS_MAX);
    let is_due = world.may_move
        && !world.placed.contains_key(&OWN_GROUPS)
        && world.registry.having(NodeState::is_staying).count() > needed;
    let members = &world.group(GroupId::SYSTEM).filter(|_| is_due)?.members;
    let members = &(&members.voters | &members.outgoing) | &members.joining;
    Some(Place { group: OWN_GROUPS, members, reason: Reason::TooMany })
}

/// Whether a node stays in the cluster, and has a vote in a group or can get one.
fn may_vote(world: &World, group: GroupId, node: NodeId) -> bool {
    let votes = || world.group(group).is_some_and(|view| view.members.voters.contains(&node));
    world
        .registry
        .all
        .get(&node)
        .is_some_and(|it| it.state.is_staying() && (!it.is_learner || votes()))
}

/// One round: the loads as they will be when the moves under way have ended.
struct Round<'a> {
    world: &'a World,
    units: &'a Units<'a>,
    conditions: &'a Conditions<'a>,
    incoming: &'a BTreeMap<(GroupId, NodeId), Incoming>,
    locations: Locations,
    /// Nodes that may be given a replica.
    targets: Vec<NodeId>,
    /// Whether the nodes stand in more than one zone or rack.
    has_places: bool,
    loads: BTreeMap<(Measure, NodeId), u64>,
    /// The weight that each node is receiving.
    receiving: BTreeMap<NodeId, u64>,
    /// The replica that each group with one too many is expected to lose.
    leaving: BTreeMap<GroupId, NodeId>,
}

impl<'a> Round<'a> {
    fn new(
        planner: &'a ReplicaPlanner,
        units: &'a Units<'a>,
        conditions: &'a Conditions<'a>,
    ) -> Self {
        let world = units.world;
        let is_target = |node: &NodeId| {
            world.up.contains(node)
                && !world.stalled.contains_key(node)
                && !planner.backoff_until.contains_key(node)
        };
        let active = world.registry.having(|state| state == NodeState::Active);
        let targets: Vec<NodeId> =
            active.filter(|it| !it.is_learner).map(|it| it.id).filter(is_target).collect();
        let places: BTreeSet<_> = world.registry.members().map(|it| &it.location).collect();
        let mut round = Self {
            world,
            units,
            conditions,
            incoming: &planner.incoming,
            locations: world.registry.locations(),
            targets,
            has_places: places.len() > 1,
            loads: BTreeMap::new(),
            receiving: BTreeMap::new(),
            leaving: BTreeMap::new(),
        };
        for (group, members) in units.placed() {
            members.iter().for_each(|node| round.add_load(*group, *node));
        }
        for (group, node) in planner.incoming.keys() {
            *round.receiving.entry(*node).or_default() += round.size(*group);
        }
        for (group, members) in units.placed() {
            let counted = round.counted(*group, members);
            if counted.len() > round.wanted(*group) {
                let worst = round.worst(*group, &counted);
                round.remove_load(*group, worst);
                round.leaving.insert(*group, worst);
            }
        }
        round
    }

    /// Replaces members that are gone, dead or draining, and adds those that are missing.
    fn restore(&mut self, group: GroupId, before: &BTreeSet<NodeId>) -> Option<Place> {
        let (world, view) = (self.world, self.units.view(group));
        let is_gone = |node: &NodeId| match world.registry.state(*node) {
            None | Some(NodeState::Removed) => true,
            Some(NodeState::Removing) => view.is_some_and(|view| !view.members.contains(*node)),
            Some(_) => false,
        };
        let mut members: BTreeSet<NodeId> =
            before.iter().copied().filter(|it| !is_gone(it)).collect();
        if group == OWN_GROUPS {
            // Whom etcd's `member add --learner` has invited learns the default keyspace.
            let learners = world.registry.having(NodeState::is_staying).filter(|it| it.is_learner);
            members.extend(learners.map(|it| it.id));
        }
        let counted = self.counted(group, &members);
        let missing = self.wanted(group).saturating_sub(counted.len());
        // Without a leader a group takes no member, and each node that is tried would keep an empty replica.
        if missing > 0 && (view.is_some() || !world.may_move) {
            let mut candidates = self.by_load(group, before);
            // One that was to leave and has not yet costs no copy; one that has only just answered may flap.
            let is_stranger = |node: &NodeId| view.is_none_or(|view| !view.members.contains(*node));
            candidates
                .sort_by_key(|node| (is_stranger(node), !self.conditions.steady.contains(node)));
            for node in self.locations.choose(&counted, &candidates, missing) {
                if self.receive(group, node, RESTORING_WEIGHT_MAX) {
                    members.insert(node);
                }
            }
        }
        let reason = before.iter().find_map(|node| match world.registry.state(*node) {
            None | Some(NodeState::Removing | NodeState::Removed) => Some(Reason::Removed(*node)),
            _ => world.yields_seats(*node).then(|| self.why_yields(*node)),
        });
        (members != *before).then(|| Place {
            group,
            members,
            reason: reason.unwrap_or(Reason::TooFew),
        })
    }

    /// Lets one member go that the group can do without.
    fn trim(&self, group: GroupId, members: &BTreeSet<NodeId>) -> Option<Place> {
        let world = self.world;
        let view =
            self.units.view(group).filter(|it| world.may_move && it.members.outgoing.is_empty())?;
        let without =
            |node: NodeId, reason| Some(Place { group, members: members - &[node].into(), reason });
        let counted = self.counted(group, members);
        let ready = counted.iter().filter(|node| world.is_ready(view, **node)).count();
        for &node in members.iter().filter(|node| may_vote(world, group, **node)) {
            let votes = view.members.voters.contains(&node);
            let is_spare = !votes || ready >= self.wanted(group);
            if world.yields_seats(node) {
                let is_burden =
                    world.dead.contains(&node) && world.ready_beside(view, node) >= VOTERS_MIN;
                if is_spare || is_burden {
                    return without(node, self.why_yields(node));
                }
            } else if is_spare && self.is_overdue(group, node) {
                return without(node, Reason::GivenUp(node));
            }
        }
        let is_incoming = |node: &NodeId| self.incoming.contains_key(&(group, *node));
        if counted.len() <= self.wanted(group)
            || ready < self.wanted(group)
            || counted.iter().any(is_incoming)
        {
            return None;
        }
        let unready = counted.iter().find(|node| !world.is_ready(view, **node));
        without(*unready.or(self.leaving.get(&group))?, Reason::TooMany)
    }

    /// Adds a node to a group that is whole, if it is then better without one of the others.
    fn improve(&mut self, group: GroupId, members: &BTreeSet<NodeId>) -> Option<Place> {
        let (counted, view) = (self.counted(group, members), self.units.view(group)?);
        if counted.len() != self.wanted(group) || !self.is_settled(view, members, &counted) {
            return None;
        }
        let measure = self.conditions.loads.measure(group);
        let weight = self.conditions.loads.weight(group, measure);
        // Less than the weight would only swap the roles of the two; the rest is against sizes and rates that drift.
        let gain_min = weight + (weight / 2).max(1);
        let heaviest = counted.iter().map(|node| self.load(measure, *node)).max()?;
        let mut candidates = self.by_load(group, members);
        candidates.retain(|node| self.conditions.steady.contains(node));
        let apart =
            self.has_places.then(|| self.locations.farthest(&counted, &candidates)).flatten();
        let is_only_for_spread = group == OWN_GROUPS || self.world.is_rebalancing_paused;
        candidates.truncate(if is_only_for_spread { 0 } else { TARGETS_TRIED_MAX });
        candidates.retain(|node| self.load(measure, *node) + gain_min <= heaviest);

        let spread = self.locations.spread(counted.iter().copied());
        for node in apart.into_iter().chain(candidates) {
            let with: Vec<NodeId> = counted.iter().copied().chain([node]).collect();
            let before = self.load(measure, node);
            self.add_load(group, node);
            let worst = self.worst(group, &with);
            self.remove_load(group, node);
            let reason = match measure {
                _ if self.spread_without(&with, worst) > spread => Reason::Spread,
                _ if is_only_for_spread => continue,
                _ if worst == node || before + gain_min > self.load(measure, worst) => continue,
                Measure::Space => Reason::Space,
                Measure::Writes => Reason::Writes,
            };
            if self.receive(group, node, BALANCING_WEIGHT_MAX) {
                self.remove_load(group, worst);
                return Some(Place { group, members: members | &[node].into(), reason });
            }
        }
        None
    }

    /// Whether nothing is under way in a group, and all its voters are well.
    fn is_settled(&self, view: &GroupView, members: &BTreeSet<NodeId>, counted: &[NodeId]) -> bool {
        view.members.outgoing.is_empty()
            && view.members.voters.len() == counted.len()
            && view.members.learners.is_subset(members)
            && counted.iter().all(|node| {
                self.world.is_ready(view, *node) && self.conditions.steady.contains(node)
            })
    }

    fn is_overdue(&self, group: GroupId, node: NodeId) -> bool {
        let timeout = match self.world.up.contains(&node) {
            true => {
                MOVE_TIMEOUT.saturating_mul(u32::try_from(self.size(group)).unwrap_or(u32::MAX))
            }
            false => SILENT_TARGET_TIMEOUT,
        };
        self.incoming
            .get(&(group, node))
            .is_some_and(|it| self.conditions.now.saturating_sub(it.since) > timeout)
    }

    fn why_yields(&self, node: NodeId) -> Reason {
        if self.world.dead.contains(&node) { Reason::Dead(node) } else { Reason::Draining(node) }
    }

    /// The members that make up the group's number of replicas.
    fn counted(&self, group: GroupId, members: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let counts =
            |node: &NodeId| may_vote(self.world, group, *node) && !self.world.yields_seats(*node);
        members.iter().copied().filter(counts).collect()
    }

    /// The one of some nodes that a group is best without: by zones and racks, then by load.
    fn worst(&self, group: GroupId, nodes: &[NodeId]) -> NodeId {
        let measure = self.conditions.loads.measure(group);
        let leader = self.world.group(group).map(|view| view.leader);
        let rank = |node: &NodeId| {
            let is_new =
                self.incoming.contains_key(&(group, *node)) || !self.world.is_wanted(group, *node);
            (
                self.spread_without(nodes, *node),
                self.load(measure, *node),
                !is_new,
                Some(*node) != leader,
                Reverse(*node),
            )
        };
        nodes.iter().copied().max_by_key(rank).expect("a group has members")
    }

    fn spread_without(&self, nodes: &[NodeId], node: NodeId) -> Spread {
        self.locations.spread(nodes.iter().copied().filter(|other| *other != node))
    }

    /// The targets but these, the least loaded first. Among equals the order of each group begins with another node.
    fn by_load(&self, group: GroupId, except: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let measure = self.conditions.loads.measure(group);
        let mut nodes: Vec<NodeId> =
            self.targets.iter().copied().filter(|it| !except.contains(it)).collect();
        let first = (group.get() % nodes.len().max(1) as u64) as usize;
        nodes.rotate_left(first);
        nodes.sort_by_cached_key(|node| self.load(measure, *node));
        nodes
    }

    /// Counts a new replica on a node, unless that is receiving too much already.
    fn receive(&mut self, group: GroupId, node: NodeId, weight_max: u64) -> bool {
        let size = self.size(group);
        let receiving = self.receiving.entry(node).or_default();
        if *receiving > 0 && *receiving + size > weight_max {
            return false;
        }
        *receiving += size;
        self.add_load(group, node);
        true
    }

    fn wanted(&self, group: GroupId) -> usize {
        full_count(self.world, group)
    }

    fn size(&self, group: GroupId) -> u64 {
        self.conditions.loads.weight(group, Measure::Space)
    }

    fn load(&self, measure: Measure, node: NodeId) -> u64 {
        self.loads.get(&(measure, node)).copied().unwrap_or_default()
    }

    fn add_load(&mut self, group: GroupId, node: NodeId) {
        for measure in [Measure::Space, Measure::Writes] {
            *self.loads.entry((measure, node)).or_default() +=
                self.conditions.loads.weight(group, measure);
        }
    }

    fn remove_load(&mut self, group: GroupId, node: NodeId) {
        for measure in [Measure::Space, Measure::Writes] {
            *self.loads.entry((measure, node)).or_default() -=
                self.conditions.loads.weight(group, measure);
        }
    }
}
