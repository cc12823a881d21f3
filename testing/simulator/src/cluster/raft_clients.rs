//! The clients of a bare Raft group: they ask anything of any node, and wait for no answer.

use std::collections::BTreeSet;

use bytes::Bytes;
use onefold_raft::{Membership, MembershipChange};
use onefold_replica_core::{Apply, StateMachine, consensus::Proposal, state::seal_command};
use onefold_table_core::{SpaceView, TableError};
use onefold_types::{NodeId, Timestamp};

use super::{
    clock::Micros,
    event::Event,
    node::{Asker, Node, Reply},
    plan::TICK,
    world::{World, group_id},
};
use crate::violation::Checked;

/// The only group.
pub(super) const GROUP: usize = 0;

/// Longest time for which clients lose interest.
const PAUSE_MAX: Micros = 100 * TICK;

/// What is done to a bare group. Chances are per mille.
#[derive(Clone, Copy, Debug)]
pub(super) struct RaftWorkload {
    /// Nodes that wait to be told who is in the group.
    pub(super) spares: u64,
    /// Commands proposed at once.
    pub(super) batch_max: u64,
    /// Clients that change the members, and that lose interest for a while.
    pub(super) changes: u64,
    pub(super) pauses: u64,
    /// Faults that come with a wrong hint about who is down.
    pub(super) wrong_hints: u64,
    /// Faults that come with the loss of a state. In such a world nobody leaves the group: the last
    /// node that has a state must not.
    pub(super) state_losses: u64,
}

/// A state machine without data: a replica's state is how far it is, the members, and the host's hash.
pub(super) struct EmptyMachine;

impl StateMachine for EmptyMachine {
    fn apply(&mut self, _: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError> {
        Ok(command.slice(..8))
    }

    fn restored(&mut self, _: &SpaceView) -> Result<(), TableError> {
        Ok(())
    }
}

impl World {
    pub(super) fn begin_raft_workload(&mut self, raft_workload: RaftWorkload) -> Checked {
        for _ in 0..raft_workload.spares {
            let id = self.add_node(Membership::default());
            self.start(id)?;
        }
        for node in self.serving() {
            self.schedule(1, Event::Wait { node });
        }
        self.schedule(self.plan.think_time, Event::RaftClient);
        Ok(())
    }

    fn raft_workload(&self) -> RaftWorkload {
        self.plan.raft_workload.expect("the group is a bare one")
    }

    /// A client does something.
    pub(super) fn raft_client_turn(&mut self) -> Checked {
        let RaftWorkload { pauses, changes, .. } = self.raft_workload();
        let pause = if self.random.chance(pauses) { PAUSE_MAX } else { 0 };
        let delay = self.random.within(1..=2 * self.plan.think_time + pause);
        self.schedule(delay, Event::RaftClient);
        let ids = self.serving();
        let anyone = self.random.pick(&ids);
        let id = match (self.leader(GROUP), self.deposed_leader()) {
            (_, Some(deposed)) if self.random.chance(700) => deposed,
            (Some(leader), _) if self.random.chance(850) => leader,
            _ => anyone,
        };
        if self.random.chance(changes) {
            let change = self.draw_change();
            self.ask_for(id, GROUP, change)?;
        }
        match self.random.within(0..=999) {
            0..650 => self.propose_some(id),
            650..950 if self.is_listening(id) => {
                self.ask_core(id, GROUP, Asker::Nobody)?;
                self.settle(id)
            }
            950..965 => {
                let to = self.random.pick(&ids);
                self.hand_over(id, GROUP, to)
            }
            965..970 => {
                self.order(anyone, |consensus, world| consensus.campaign(world, group_id(GROUP)))
            }
            _ => Ok(()),
        }
    }

    fn is_listening(&self, id: NodeId) -> bool {
        self.node(id).process.is_some() && self.node(id).paused_until <= self.now
    }

    /// A node that believes to lead while another leads a later term: clients may believe it too.
    fn deposed_leader(&self) -> Option<NodeId> {
        let leader = self.leader(GROUP);
        self.leaders(GROUP).into_iter().find(|&id| Some(id) != leader)
    }

    /// Proposes commands that were never proposed before.
    pub(super) fn propose_some(&mut self, id: NodeId) -> Checked {
        if !self.is_listening(id) {
            return Ok(());
        }
        let count = self.random.within(1..=self.raft_workload().batch_max);
        self.explain(|| format!("{count} commands proposed to n{id}"));
        for _ in 0..count {
            let mut command = vec![0; self.random.within(8..=self.plan.value_bytes_max) as usize];
            command[..8].copy_from_slice(&self.random.any().to_le_bytes());
            let command = seal_command(Timestamp(1), None, &command).expect("it is small");
            let proposal = Proposal { group: group_id(GROUP), command, reply: Reply::Nobody };
            self.process(id).arrived.proposals.push(proposal);
        }
        self.settle(id)
    }

    fn draw_change(&mut self) -> MembershipChange {
        let mut change = MembershipChange::default();
        let may_leave = self.raft_workload().state_losses == 0;
        let rate = self.random.pick(&[150, 300, 600]);
        for id in self.serving() {
            if self.random.chance(rate) {
                let set: &mut BTreeSet<NodeId> = match self.random.within(0..=2) {
                    0 | 1 if !may_leave => &mut change.join,
                    0 => &mut change.remove,
                    1 => &mut change.learn,
                    _ => &mut change.join,
                };
                set.insert(id);
            }
        }
        change
    }

    /// A state is not to be trusted; one at a time, because the others must be able to rebuild it.
    pub(super) fn lose_state(&mut self, id: NodeId) -> Checked {
        let members = self.membership(id, GROUP);
        let is_lost = |node: &Node| match &node.process {
            Some(process) => process.groups[GROUP].published.is_state_lost(),
            None => node.is_discarded[GROUP],
        };
        if members.is_joint() || members.voters.len() < 2 || self.nodes.iter().any(is_lost) {
            return Ok(());
        }
        self.explain(|| format!("n{id} loses its state"));
        self.order(id, |consensus, world| consensus.give_state_up(world, group_id(GROUP)))
    }

    /// The processor is needed elsewhere.
    pub(super) fn wait_for_processor(&mut self, id: NodeId) {
        let Some((wait, slice)) = self.plan.slowness.wait(id, &mut self.random) else { return };
        let now = self.now;
        self.node_mut(id).pause(now, now + wait);
        self.schedule(wait + slice, Event::Wait { node: id });
    }
}
