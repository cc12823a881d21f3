//! Orders to retire, on their way and at their nodes; and what reaches a replica that has left.

use onefold_raft::Raft;
use onefold_types::{LogIndex, NodeId, Term};

use super::{
    clock::{Micros, SECOND},
    event::Event,
    move_coverage::Branch,
    sabotage::Sabotage,
    world::{World, group_id},
};
use crate::violation::Checked;

/// Orders that are lost and that are late, per mille, and by how much at most.
const ORDERS_LOST: u64 = 400;
const ORDERS_LATE: u64 = 500;
const LATE_MAX: Micros = 30 * SECOND;

impl World {
    /// Sends an order to each node that has a replica and is no member, by what a leader says.
    pub(super) fn order_retirements(&mut self, leader: NodeId, group: usize) {
        let (members, left_by) = (self.membership(leader, group), self.position(leader, group));
        for node in self.surplus_replicas(group) {
            if members.contains(node) || (!self.is_healed && self.random.chance(ORDERS_LOST)) {
                continue;
            }
            let is_late = !self.is_healed && self.random.chance(ORDERS_LATE);
            let delay_max = if is_late { LATE_MAX } else { self.plan.delay_max };
            let delay = self.random.within(1..=delay_max);
            self.schedule(delay, Event::Retire { node, group, left_by });
        }
    }

    /// The running nodes that shall not hold a group, and have a replica that is not retired.
    fn surplus_replicas(&self, group: usize) -> Vec<NodeId> {
        let holders = &self.controller.placements[group].holders;
        let has_log = |core: &Raft| core.last_index() > LogIndex::ZERO;
        let others = self.nodes.iter().filter(|node| !holders.contains(&node.id));
        let surplus =
            others.filter(|node| node.raft(group).is_some_and(has_log) && !node.is_retired(group));
        surplus.map(|node| node.id).collect()
    }

    /// Whether all replicas that have moved away are retired.
    pub(super) fn are_leavers_retired(&self) -> bool {
        (0..self.controller.placements.len()).all(|group| self.surplus_replicas(group).is_empty())
    }

    /// What an order carries: the term and the commit index of a leader that runs.
    pub(super) fn position(&self, leader: NodeId, group: usize) -> (Term, LogIndex) {
        let core = self.node(leader).raft(group).expect("it leads");
        (core.term(), core.commit_index())
    }

    /// An order arrives. A real node also refuses one that its records contradict; here those are out of date.
    pub(super) fn retire_replica(
        &mut self,
        id: NodeId,
        group: usize,
        mut left_by: (Term, LogIndex),
    ) -> Checked {
        if self.sabotage == Some(Sabotage::LateOrderObeyed) {
            left_by.0 = Term(u64::MAX);
        }
        if self.node(id).is_retired(group) {
            return Ok(());
        }
        let mut has_retired = None;
        self.order(id, |consensus, world| {
            has_retired = Some(consensus.retire(world, group_id(group), left_by)?);
            Ok(())
        })?;
        let Some(has_retired) = has_retired else { return Ok(()) };
        if !has_retired {
            let is_voter = self.checkers[group].members().is_voter(id);
            self.controller.coverage.hit(if is_voter {
                Branch::RefusedAsVoter
            } else {
                Branch::Refused
            });
            return Ok(());
        }
        self.explain(|| format!("n{id} g{group} retires"));
        // The log is compacted at once, so a start may find it ahead of a table that has not heard of this.
        self.node_mut(id).is_discarded[group] = true;
        self.node_mut(id).has_retired[group] = true;
        let branch =
            if self.controller.placements.get(group).is_some_and(|it| it.holders.contains(&id)) {
                Branch::RetiredLate
            } else if self.membership(id, group).contains(id) {
                Branch::RetiredUninformed
            } else {
                Branch::Retired
            };
        self.controller.coverage.hit(branch);
        self.ambush_step(id)
    }

    /// A node starts with a replica.
    pub(super) fn count_start(&mut self, id: NodeId, group: usize, core: &Raft, is_retired: bool) {
        let had_retired = std::mem::replace(&mut self.node_mut(id).has_retired[group], is_retired);
        let branch = if is_retired {
            Branch::StartedRetired
        } else if had_retired {
            Branch::RetirementUndone
        } else if core.membership().is_voter(id) && !self.checkers[group].members().contains(id) {
            Branch::ReturnedReplaced
        } else {
            return;
        };
        self.controller.coverage.hit(branch);
    }

    /// A client's request arrives at a node that runs.
    pub(super) fn count_stale_route(&mut self, id: NodeId, group: usize) {
        if self.node(id).is_retired(group) {
            self.controller.coverage.hit(Branch::AskedRetired);
        } else if self.is_removed(id, group) {
            self.controller.coverage.hit(Branch::AskedRemoved);
        }
    }

    /// Whether a replica has its data, and knows that it is no member.
    pub(super) fn is_removed(&self, id: NodeId, group: usize) -> bool {
        let is_out = |core: &Raft| !core.membership().contains(id);
        self.node(id).raft(group).is_some_and(is_out) && self.has_state(id, group)
    }
}
