//! Moves replicas, one of each group at a time, by the rules of the real controller: it decides by what any
//! node says that believes to lead, and removes a replica only while enough others have their data.

use std::collections::BTreeSet;

use onefold_raft::{Membership, MembershipChange};
use onefold_types::{LogIndex, NodeId};

use super::{
    clock::{MILLISECOND, Micros, SECOND},
    event::Event,
    move_coverage::{Branch, Coverage},
    node::Standing,
    world::World,
};
use crate::violation::Checked;

/// Longest time between two rounds.
const ROUND_MAX: Micros = 800 * MILLISECOND;

/// Moves whose source is switched off as they begin, per mille, and for how long at most.
const SOURCE_DIES: u64 = 250;
const DEAD_MAX: Micros = 30 * SECOND;

/// Longest time that a target has to catch up while there are faults.
const CATCH_UP_MAX: Micros = 40 * SECOND;

/// Steps after which all nodes lose power, per mille.
const POWER_LOSSES: u64 = 20;

/// Rounds in which a disk is lost, per mille. It may be only between two moves, which other faults seldom hit.
const DISK_LOSSES: u64 = 15;

/// What the controller knows.
#[derive(Debug, Default)]
pub(super) struct Controller {
    /// Of each group; empty in worlds without moves.
    pub(super) placements: Vec<Placement>,
    pub(super) coverage: Coverage,
}

/// Where one group shall be.
#[derive(Debug)]
pub(super) struct Placement {
    pub(super) holders: BTreeSet<NodeId>,
    /// The move whose target has yet to catch up. Its source and its target are both among the holders.
    current: Option<Move>,
    /// When a leader last began a change of the members.
    changed_at: Micros,
}

#[derive(Clone, Copy, Debug)]
struct Move {
    source: NodeId,
    target: NodeId,
    deadline: Micros,
}

impl World {
    /// Puts up the nodes that hold nothing yet. All groups begin on the founders.
    pub(super) fn begin_moves(&mut self, spares: u64) -> Checked {
        let founders: BTreeSet<NodeId> = self.serving().into_iter().collect();
        let placement = |_| Placement { holders: founders.clone(), current: None, changed_at: 0 };
        self.controller.placements = (0..self.plan.groups).map(placement).collect();
        self.schedule(ROUND_MAX, Event::Controller);
        (0..spares).try_for_each(|_| self.new_node().map(drop))
    }

    /// One round.
    pub(super) fn control(&mut self) -> Checked {
        let delay = self.random.within(1..=ROUND_MAX);
        self.schedule(delay, Event::Controller);
        if !self.is_healed && self.random.chance(DISK_LOSSES) {
            let victim = self.random.pick(&self.serving());
            self.damage(victim)?;
        }
        while self.operator.lost.pop().is_some() {
            self.new_node()?;
        }
        for group in 0..self.plan.groups {
            let leaders = self.leaders(group);
            if leaders.is_empty() {
                continue;
            }
            let leader = self.random.pick(&leaders);
            let members = self.membership(leader, group);
            if members.is_joint() {
                continue;
            }
            self.order_retirements(leader, group);
            self.change_members(leader, group, &members)?;
            self.place(group, &members);
        }
        Ok(())
    }

    /// Decides which nodes shall hold a group.
    fn place(&mut self, group: usize, members: &Membership) {
        let placement = &self.controller.placements[group];
        let Some(Move { source, target, deadline }) = placement.current else {
            if members.members() == placement.holders {
                self.begin_move(group);
            }
            return;
        };
        let (leaver, branch) = if self.is_ready(target, group, members) {
            let is_lost = self.node(source).standing == Standing::Lost;
            (source, if is_lost { Branch::LostReplaced } else { Branch::Moved })
        } else if self.now >= deadline && !self.is_healed {
            (target, Branch::GivenUp)
        } else {
            return;
        };
        self.explain(|| format!("n{leaver} shall not hold g{group} any more"));
        self.controller.coverage.hit(branch);
        let placement = &mut self.controller.placements[group];
        placement.holders.remove(&leaver);
        placement.current = None;
    }

    fn begin_move(&mut self, group: usize) {
        let holders = Vec::from_iter(self.controller.placements[group].holders.iter().copied());
        let lost = holders.iter().copied().find(|id| self.node(*id).standing == Standing::Lost);
        let is_due = self.random.within(0..=self.plan.change_interval) <= ROUND_MAX / 2;
        if lost.is_none() && (!is_due || self.is_healed || self.is_damage_pending()) {
            return;
        }
        let mut targets = self.serving();
        targets.retain(|id| !holders.contains(id));
        let target = self.random.pick(&targets);
        let down = holders.iter().copied().find(|id| self.node(*id).process.is_none());
        let source = lost.or(down).unwrap_or_else(|| self.random.pick(&holders));
        self.explain(|| format!("g{group} is to move from n{source} to n{target}"));
        if self.has_state(target, group) {
            self.controller.coverage.hit(Branch::AddedUnretired);
        }
        if self.random.chance(SOURCE_DIES) && self.end_process(source) {
            let (life, dead) = (self.node(source).life, self.random.within(1..=DEAD_MAX));
            self.schedule(dead, Event::Start { node: source, life });
        }
        let deadline = self.now + self.random.within(1..=CATCH_UP_MAX);
        let placement = &mut self.controller.placements[group];
        placement.holders.insert(target);
        placement.current = Some(Move { source, target, deadline });
    }

    /// Asks a leader for the next step towards the holders, if one is due. A learner that catches up is not
    /// asked for again: that would wake a quiet group, which has to wake by itself.
    fn change_members(&mut self, leader: NodeId, group: usize, members: &Membership) -> Checked {
        let holders = &self.controller.placements[group].holders;
        let join: BTreeSet<NodeId> = holders - &members.members();
        let remove: BTreeSet<NodeId> = &members.members() - holders;
        let ready = holders.iter().copied().filter(|id| self.is_ready(*id, group, members));
        let ready: Vec<NodeId> = ready.collect();
        let is_whole = |id: &&NodeId| self.node(**id).standing == Standing::Serving;
        let is_replaced = ready.len() == holders.iter().filter(is_whole).count();
        let needs_no_successor = remove.is_disjoint(&members.voters) && !remove.contains(&leader);
        let (concerned, change) = if let Some(&target) = join.first() {
            (target, MembershipChange { join, ..MembershipChange::default() })
        } else if remove.is_empty() || !(is_replaced || needs_no_successor) {
            return Ok(());
        } else if remove.contains(&leader) {
            self.controller.coverage.hit(Branch::LeaderMoved);
            let successor = self.random.pick(&ready);
            return self.hand_over(leader, group, successor);
        } else {
            let source = *remove.first().expect("it is not empty");
            (source, MembershipChange { remove, ..MembershipChange::default() })
        };
        if !self.ask_for(leader, group, change)? {
            return Ok(());
        }
        self.controller.placements[group].changed_at = self.now;
        let victim = self.random.pick(&[leader, concerned]);
        self.ambush_step(victim)
    }

    /// A step of a move has begun at a node: decides whether it is interrupted.
    pub(super) fn ambush_step(&mut self, id: NodeId) -> Checked {
        if self.plan.ambush > 0 && self.random.chance(POWER_LOSSES) {
            self.controller.coverage.hit(Branch::PowerLost);
            return self.crash_all(&self.serving());
        }
        self.plan_ambush(id);
        Ok(())
    }

    /// Whether a node votes, runs and has its data.
    fn is_ready(&self, id: NodeId, group: usize, members: &Membership) -> bool {
        members.voters.contains(&id) && self.has_state(id, group)
    }

    pub(super) fn has_state(&self, id: NodeId, group: usize) -> bool {
        self.node(id).process.as_ref().is_some_and(|process| {
            let hosted = &process.groups[group];
            !hosted.published.is_state_lost() && hosted.state.applied() > LogIndex::ZERO
        })
    }

    /// Whether no move is under way, and each group is on its holders, with its data.
    pub(super) fn are_groups_placed(&self) -> bool {
        self.controller.placements.iter().enumerate().all(|(group, placement)| {
            placement.current.is_none()
                && self.checkers[group].members().members() == placement.holders
                && placement.holders.iter().all(|id| self.has_state(*id, group))
        })
    }

    /// A write that its client sent several times since `began` is answered.
    pub(super) fn count_retried_write(&mut self, group: usize, began: Micros) {
        if self.controller.placements.get(group).is_some_and(|it| it.changed_at > began) {
            self.controller.coverage.hit(Branch::RetriedAcrossMove);
        }
    }
}
