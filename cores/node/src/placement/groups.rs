//! Who should be in each group, and who should lead it: pure decisions.
//!
//! The registry says what the cluster shall be, the groups' leaders say what is. From both, and from
//! who answers, a [`Planner`] derives the next small step of each group. Nothing is remembered that
//! matters: whoever leads the system group next derives the same from what it sees, so a step that
//! was lost half-way is simply taken again.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_raft::MembershipChange;
use onefold_types::{GroupId, NodeId, Term};

use crate::api::NodeState;
use crate::placement::leaders::Candidates;
use crate::placement::members::{change, is_released, may_retire};
use crate::placement::{GroupView, World};
use crate::registry::NodeRecord;

/// Rounds in a row that a node must have answered before it is given a leadership that another
/// active node has.
const STEADY_ROUNDS: u32 = 3;

/// Seconds that a write may take before the node's groups are taken from it. As long as a leader
/// waits for its own write, see `disk_stall_ticks` of the Raft core.
const STUCK_S: u64 = 3;

/// Rounds after a transfer in which no leadership is moved for balance: its effect must be seen
/// first, and a group that was just moved must serve for a while.
const TRANSFER_PAUSE_ROUNDS: u32 = 3;

/// Rounds after an election in which no leadership is moved for balance. Where there was one there
/// may soon be another, as with a machine that has too much to do, and each move is one more.
const ELECTION_PAUSE_ROUNDS: u32 = 20;

/// Steps that change one group each, in one round: a node that goes may be in very many groups.
const GROUP_STEPS_MIN: usize = 16;
const GROUP_STEPS_PER_NODE: usize = 2;

/// Leaderships moved for balance in one round.
const BALANCE_STEPS_MAX: usize = 8;

/// Entries that a node may be behind and still count as caught up. A transfer stops proposals until
/// the new leader has them all.
pub const CAUGHT_UP_ENTRIES: u64 = 1_000;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Change the members of a group.
    Change(GroupId, MembershipChange),
    /// Have a group led by another node.
    Transfer {
        /// The group.
        group: GroupId,
        /// Who leads it.
        from: NodeId,
        /// Who shall lead it.
        to: NodeId,
    },
    /// A node that has left a group gives up its replica.
    Retire(GroupId, NodeId),
    /// The node has joined.
    Settle(NodeId),
    /// The node has left.
    Bury(NodeId),
}

/// Derives steps, round by round. What it remembers only makes it patient.
#[derive(Debug)]
pub struct Planner {
    /// Rounds in a row that each node answered.
    steady: BTreeMap<NodeId, u32>,
    /// Rounds in which leaderships stay where they are.
    pause: u32,
    /// In which term each group was led when it was last seen.
    terms: BTreeMap<GroupId, Term>,
    /// To whom leaderships were moved since then.
    moved: BTreeMap<GroupId, NodeId>,
}

impl Default for Planner {
    /// For a node that has just begun to lead the system group.
    fn default() -> Self {
        Self {
            steady: BTreeMap::new(),
            pause: ELECTION_PAUSE_ROUNDS,
            terms: BTreeMap::new(),
            moved: BTreeMap::new(),
        }
    }
}

impl Planner {
    /// The steps of one round.
    pub fn plan(&mut self, world: &World) -> Vec<Step> {
        self.steady.retain(|node, _| world.up.contains(node) && !world.stalled.contains_key(node));
        for node in world.up.iter().filter(|node| !world.stalled.contains_key(node)) {
            let rounds = self.steady.entry(*node).or_default();
            *rounds = rounds.saturating_add(1);
        }
        self.pause = self.pause.saturating_sub(1);
        if self.saw_election(world) {
            self.pause = ELECTION_PAUSE_ROUNDS;
        }

        let mut steps = Vec::new();
        let mut loads = loads(world);
        let steps_max = GROUP_STEPS_MIN.max(GROUP_STEPS_PER_NODE * world.up.len());
        for view in &world.groups {
            if steps.len() == steps_max {
                break;
            }
            if let Some(step) = hand_over(world, view, &mut loads) {
                self.pause = self.pause.max(TRANSFER_PAUSE_ROUNDS);
                steps.push(step);
            } else if let Some(change) = change(world, view) {
                steps.push(Step::Change(view.group, change));
            }
        }
        // Leaderships are moved for balance only when nothing else is going on.
        if steps.is_empty() && self.pause == 0 {
            steps = self.balance(world, loads);
            if !steps.is_empty() {
                self.pause = TRANSFER_PAUSE_ROUNDS;
            }
        }
        for step in &steps {
            if let Step::Transfer { group, to, .. } = step {
                self.moved.insert(*group, *to);
            }
        }
        let held = world.hosting.iter().flat_map(|(node, all)| all.iter().map(|it| (*it, *node)));
        let left = held.filter(|(group, node)| may_retire(world, *group, *node));
        steps.extend(left.take(steps_max).map(|(group, node)| Step::Retire(group, node)));
        for record in world.registry.members() {
            match record.state {
                NodeState::Joining if has_joined(world, record.id) => {
                    steps.push(Step::Settle(record.id));
                }
                NodeState::Removing if has_left(world, record) => {
                    steps.push(Step::Bury(record.id));
                }
                _ => {}
            }
        }
        steps
    }

    /// Whether a group got a leader since the last round whom nobody chose.
    fn saw_election(&mut self, world: &World) -> bool {
        let exists = |group: &GroupId| !group.is_in_catalog() || world.placed.contains_key(group);
        self.terms.retain(|group, _| exists(group));
        self.moved.retain(|group, _| exists(group));
        let mut has_seen = false;
        for view in &world.groups {
            let before = self.terms.insert(view.group, view.term);
            if before.is_none_or(|before| before >= view.term) {
                continue;
            }
            let was_moved = self.moved.remove(&view.group) == Some(view.leader);
            has_seen |= !was_moved && !world.held.contains(&view.group);
        }
        has_seen
    }

    /// Moves leaderships to better zones, and from nodes that lead two groups more than another. One of the cluster's own
    /// groups at a time, and a few keyspaces; none that a person has just moved.
    fn balance(&self, world: &World, mut loads: BTreeMap<NodeId, usize>) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut moved = BTreeSet::new();
        while steps.len() < BALANCE_STEPS_MAX {
            let movable = |view: &&GroupView| {
                let is_first = moved.is_empty() || view.group.is_in_catalog();
                // Another leader would begin the new replica's snapshot again.
                let is_copying = !view.members.joining.is_disjoint(&world.up);
                is_first
                    && !is_copying
                    && !moved.contains(&view.group)
                    && !world.held.contains(&view.group)
            };
            let Some((group, from, to)) = self.best_move(world, &loads, movable) else { break };
            moved.insert(group);
            *loads.entry(from).or_default() -= 1;
            *loads.entry(to).or_default() += 1;
            steps.push(Step::Transfer { group, from, to });
        }
        steps
    }

    /// The move of a leadership that gains most, if any gains.
    fn best_move(
        &self,
        world: &World,
        loads: &BTreeMap<NodeId, usize>,
        is_movable: impl Fn(&&GroupView) -> bool,
    ) -> Option<(GroupId, NodeId, NodeId)> {
        let load = |node: NodeId| loads.get(&node).copied().unwrap_or_default();
        let mut moves: Vec<_> = Vec::new();
        for view in world.groups.iter().filter(is_movable) {
            let Candidates { best, is_leader_worse } = Candidates::of(world, view);
            for to in best {
                let steady = self.steady.get(&to).copied().unwrap_or_default();
                let is_better = is_leader_worse || load(view.leader) >= load(to) + 2;
                if to != view.leader && steady >= STEADY_ROUNDS && is_better {
                    let gain = (is_leader_worse, load(view.leader) as isize - load(to) as isize);
                    let order = preference(view.group, &view.members.voters, to);
                    moves.push((core::cmp::Reverse(gain), order, view.group, view.leader, to));
                }
            }
        }
        let (_, _, group, from, to) = moves.into_iter().min()?;
        Some((group, from, to))
    }
}

/// Who leads how many groups.
fn loads(world: &World) -> BTreeMap<NodeId, usize> {
    let mut loads = BTreeMap::new();
    for view in &world.groups {
        *loads.entry(view.leader).or_default() += 1;
    }
    loads
}

/// The place of a voter in the order of those that should lead a group. The order of each group
/// begins with another voter, so that groups whose leaders are chosen by it are spread.
pub(crate) fn preference(group: GroupId, voters: &BTreeSet<NodeId>, node: NodeId) -> usize {
    let count = voters.len().max(1);
    let place = voters.iter().position(|voter| *voter == node).unwrap_or_default();
    // The first group that there is has the number 1.
    let first = (group.get().saturating_sub(1) % count as u64) as usize;
    (place + count - first) % count
}

/// How much later than others a node stands for election. The two that a group prefers stand at
/// once, so that the loss of either costs no time; the others let them go first, so that fewer
/// elections are split.
pub fn election_rank(group: GroupId, voters: &BTreeSet<NodeId>, node: NodeId) -> u32 {
    u32::from(preference(group, voters, node) >= 2)
}

/// Takes a group from a leader that is drained or removed, whose replica moves away, that is slow or a tie-breaker,
/// or whose disk stands still. A group that waits for that disk finds out by itself; the others would with their next write.
fn hand_over(world: &World, view: &GroupView, loads: &mut BTreeMap<NodeId, usize>) -> Option<Step> {
    let goes = matches!(
        world.registry.state(view.leader),
        Some(NodeState::Draining | NodeState::Removing | NodeState::Removed)
    );
    let is_stuck = world.stalled.get(&view.leader).is_some_and(|seconds| *seconds >= STUCK_S);
    let is_slow = world.slow.contains(&view.leader);
    let only_votes = world.zones.tie_breakers.contains(&view.leader);
    if !goes && !is_stuck && !is_slow && !only_votes && world.is_wanted(view.group, view.leader) {
        return None;
    }
    let to = Candidates::successors(world, view).into_iter().min_by_key(|node| {
        let load = loads.get(node).copied().unwrap_or_default();
        (load, preference(view.group, &view.members.voters, *node))
    })?;
    *loads.entry(to).or_default() += 1;
    Some(Step::Transfer { group: view.group, from: view.leader, to })
}

fn has_joined(world: &World, node: NodeId) -> bool {
    let is_in = |view: &GroupView| {
        let is_seated = view.members.voters.contains(&node)
            || view.members.learners.contains(&node) && !view.members.joining.contains(&node);
        is_seated && view.lag.get(&node).is_some_and(|lag| *lag <= CAUGHT_UP_ENTRIES)
    };
    // Placed groups are for active nodes.
    let own = world.groups.iter().filter(|view| !world.placed.contains_key(&view.group));
    world.up.contains(&node)
        && own.clone().count() + world.placed.len() == world.hosted
        && own.clone().all(is_in)
}

fn has_left(world: &World, record: &NodeRecord) -> bool {
    let is_out = |view: &GroupView| !view.members.contains(record.id);
    // A placed group without a leader holds up only the nodes that have a replica of it.
    let common = world.groups.iter().filter(|view| !world.placed.contains_key(&view.group)).count();
    let has_replica = |group| world.hosting.get(&record.id).is_some_and(|it| it.contains(group));
    let mut held = world
        .placed
        .iter()
        .filter(|(group, nodes)| nodes.contains(&record.id) || has_replica(*group));
    common + world.placed.len() == world.hosted
        && held.all(|(group, _)| world.group(*group).is_some())
        && is_released(world, record)
        && world.groups.iter().all(is_out)
}

#[cfg(test)]
mod tests;
