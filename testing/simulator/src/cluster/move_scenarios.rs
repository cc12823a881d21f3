//! [Scenarios](super::scenarios) in which it matters what a retired replica keeps, and what it still does.

use onefold_raft::{MembershipChange, Raft};
use onefold_types::{LogIndex, NodeId, Term};

use super::{
    clock::{Micros, SECOND},
    scenarios::{GROUP, NODES, other_than},
    world::World,
};
use crate::violation::{Checked, Violation};

/// Longer than any election timeout, also of a replica without a state.
const TIMEOUTS: Micros = 6 * SECOND;

/// No message arrives within less.
const INSTANT: Micros = 1;

impl World {
    /// A replica votes, retires and restarts. Another candidate of the same term asks it.
    pub(super) fn ask_retired_for_second_vote(&mut self) -> Checked {
        let [voter, first, second] = self.await_roles()?;
        let log_end = self.position(voter, GROUP);
        self.isolate(second, &NODES);
        self.force_election(&[voter], first, GROUP)?;
        let end = self.now + SECOND;
        while self.now < end && self.node(voter).disk.groups[GROUP].hard_state.vote != Some(first) {
            self.run_for(INSTANT)?;
        }
        // The winner's first entry would make the voter's log too long for the other candidate.
        self.isolate(first, &NODES);
        self.retire_and_restart(voter, log_end)?;
        self.network.heal();
        self.isolate(first, &NODES);
        self.run_for(TIMEOUTS)
    }

    /// A voter misses a whole move. It asks the replica that has retired, with which it would be a majority.
    pub(super) fn ask_retired_with_old_log(&mut self) -> Checked {
        let [leader, source, lagging] = self.await_roles()?;
        let target = self.new_node()?;
        let all = self.serving();
        self.isolate(lagging, &all);
        self.add(target)?;
        self.remove(source)?;
        self.retire_and_restart(source, self.position(leader, GROUP))?;
        self.network.heal();
        self.network.split(&[source, lagging], &[leader, target]);
        self.run_for(TIMEOUTS)
    }

    /// A retired replica is a voter again before its snapshot has come. When the leader dies, it has the longer log.
    pub(super) fn lose_leader_beside_retired_voter(&mut self) -> Checked {
        let [leader, retired, lagging] = self.await_roles()?;
        self.remove(retired)?;
        self.retire_and_restart(retired, self.position(leader, GROUP))?;
        self.plan.transfer_cut = 1000;
        self.add(retired)?;
        self.write_and_die(leader, lagging)?;
        self.end_process(retired);
        self.start(retired)?;
        self.plan.transfer_cut = 0;
        self.await_recovery_of([retired, lagging])
    }

    /// An order to retire comes after its node was added again, and has the only copy of a write that is left.
    pub(super) fn order_voter_to_retire(&mut self) -> Checked {
        let [leader, voter, lagging] = self.await_roles()?;
        self.remove(voter)?;
        let left_by = self.position(leader, GROUP);
        self.add(voter)?;
        self.write_and_die(leader, lagging)?;
        self.retire_and_restart(voter, left_by)?;
        self.await_recovery_of([voter, lagging])
    }

    /// A node with a retired replica is added again while it is down. When it is back, the group is quiet.
    pub(super) fn add_retired_to_quiet_group(&mut self) -> Checked {
        let [leader, node, _] = self.await_roles()?;
        self.remove(node)?;
        self.retire_and_restart(node, self.position(leader, GROUP))?;
        self.end_process(node);
        self.add(node)?;
        self.run_until_holds("groups without work fall quiet", |world| {
            world.node(leader).raft(GROUP).is_some_and(Raft::is_quiet)
        })?;
        self.start(node)?;
        self.run_until_holds("nodes that come back catch up", |world| world.has_state(node, GROUP))
    }

    /// The leader and its two followers, which all have a key.
    fn await_roles(&mut self) -> Result<[NodeId; 3], Violation> {
        let leader = self.await_leader()?;
        self.call(leader, self.put_action(0, 0))?;
        self.run_for(SECOND)?;
        Ok([leader, other_than(leader), other_than(other_than(leader))])
    }

    /// The leader commits a write without one of its followers, and stays down.
    fn write_and_die(&mut self, leader: NodeId, lagging: NodeId) -> Checked {
        self.isolate(lagging, &NODES);
        self.call(leader, self.put_action(0, 0))?;
        self.run_for(SECOND / 2)?;
        self.end_process(leader);
        Ok(())
    }

    /// Heals the network. The two nodes that run must elect a leader, and both apply all that was committed.
    fn await_recovery_of(&mut self, nodes: [NodeId; 2]) -> Checked {
        self.network.heal();
        let committed = self.checkers[GROUP].committed_index();
        self.run_until_holds("a majority goes on without the others", |world| {
            let has_all = |core: &Raft| core.applied_index() > committed;
            nodes.iter().all(|id| world.node(*id).raft(GROUP).is_some_and(has_all))
        })
    }

    fn add(&mut self, id: NodeId) -> Checked {
        self.change(MembershipChange { join: [id].into(), ..MembershipChange::default() })
    }

    fn remove(&mut self, id: NodeId) -> Checked {
        self.change(MembershipChange { remove: [id].into(), ..MembershipChange::default() })
    }

    /// Asks the leader for a change, and gives it time.
    fn change(&mut self, change: MembershipChange) -> Checked {
        let leader = self.await_leader()?;
        self.ask_for(leader, GROUP, change)?;
        self.run_for(2 * SECOND)
    }

    fn retire_and_restart(&mut self, id: NodeId, left_by: (Term, LogIndex)) -> Checked {
        self.retire_replica(id, GROUP, left_by)?;
        self.run_for(SECOND)?;
        self.end_process(id);
        self.start(id)
    }
}
