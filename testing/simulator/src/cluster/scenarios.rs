//! Orders of events that random faults hardly ever bring about.
//!
//! A scenario scripts the faults and the one client of a healthy cluster of three nodes. It asserts
//! only that what it waits for happens: the checkers and the recovery are those of any other seed.

use std::time::Duration;

use onefold_checker::history::{Action, Span};
use onefold_types::NodeId;

use super::{
    clock::{MILLISECOND, Micros, SECOND},
    coverage::Branch,
    plan::Plan,
    sabotage::Sabotage,
    world::World,
};
use crate::{
    random::Random,
    trace::Trace,
    violation::{Checked, Violation},
};

pub(super) const GROUP: usize = 0;
const CLIENT: usize = 0;
pub(super) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// How often a script looks whether what it waits for has happened.
const POLL: Micros = 10 * MILLISECOND;

type Scenario = (fn(&mut Random) -> Plan, fn(&mut World) -> Checked);

/// Seed `n` plays the scenario at `n` modulo their number.
const ALL: [Scenario; 13] = [
    (Plan::draw_scenario, World::renew_at_deposed_leader),
    (Plan::draw_scenario_with_lease, World::read_at_deposed_leader),
    (Plan::draw_scenario, World::expire_after_losing_leadership),
    (Plan::draw_scenario, World::clear_checkpoint_after_losing_leadership),
    (Plan::draw_scenario, World::expire_leases_with_several_keys),
    (Plan::draw_scenario, World::crash_after_truncation),
    (Plan::draw_scenario, World::crash_after_snapshot),
    (Plan::draw_scenario, World::ask_retired_for_second_vote),
    (Plan::draw_scenario, World::ask_retired_with_old_log),
    (Plan::draw_scenario, World::lose_leader_beside_retired_voter),
    (Plan::draw_quiet_scenario, World::add_retired_to_quiet_group),
    (Plan::draw_scenario, World::order_voter_to_retire),
    (Plan::draw_scenario, World::stall_beyond_lease),
];

/// The world at the end of a seed's scenario, ready to recover.
pub(super) fn play(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<World, Violation> {
    let (draw, script) = ALL[(seed % ALL.len() as u64) as usize];
    let mut world = World::new(seed, draw, sabotage, trace)?;
    script(&mut world)?;
    world.plan.think_time = 100 * MILLISECOND;
    Ok(world)
}

impl World {
    /// A leader that slept through the end of a lease is asked to renew it.
    fn renew_at_deposed_leader(&mut self) -> Checked {
        let leader = self.await_leader()?;
        let lease = self.grant_with_keys(leader, 3, 1)?;
        self.ask_deposed(leader, Action::KeepAlive { lease })
    }

    /// A leader that slept beyond its leadership lease is asked to read.
    fn read_at_deposed_leader(&mut self) -> Checked {
        let leader = self.await_leader()?;
        self.grant_with_keys(leader, 3, 1)?;
        self.ask_deposed(leader, read_all())
    }

    /// A leader finds a lease expired, and its proposal reaches a successor that has renewed it.
    fn expire_after_losing_leadership(&mut self) -> Checked {
        let leader = self.await_leader()?;
        let lease = self.grant_with_keys(leader, 5, 1)?;
        self.stall_proposals(leader, 8 * SECOND);
        self.run_for(6 * SECOND)?;
        let successor = self.depose(leader)?;
        self.call(successor, Action::KeepAlive { lease })?;
        self.run_for(2 * SECOND)?;
        self.call(successor, read_all())
    }

    /// A renewal waits for the checkpoint of its lease to be cleared, while a successor reads it.
    fn clear_checkpoint_after_losing_leadership(&mut self) -> Checked {
        self.plan.store.options.lease_checkpoint_interval = Duration::from_secs(2);
        let leader = self.await_leader()?;
        let lease = self.grant_with_keys(leader, 30, 1)?;
        self.run_for(13 * SECOND)?;
        self.stall_proposals(leader, 1_500 * MILLISECOND);
        self.begin_at(CLIENT, leader, GROUP, Action::KeepAlive { lease });
        self.run_for(100 * MILLISECOND)?;
        let successor = self.depose(leader)?;
        self.await_answer()?;
        self.run_for(22 * SECOND)?;
        self.call(successor, read_all())
    }

    /// Leases that hold several keys expire while nobody else deletes.
    fn expire_leases_with_several_keys(&mut self) -> Checked {
        for _ in 0..3 {
            let leader = self.await_leader()?;
            self.grant_with_keys(leader, 2, 3)?;
            self.run_for(2 * SECOND)?;
        }
        Ok(())
    }

    /// All nodes stand still for longer than a lease has left.
    fn stall_beyond_lease(&mut self) -> Checked {
        let leader = self.await_leader()?;
        self.grant_with_keys(leader, 10, 1)?;
        self.run_for(SECOND)?;
        let (now, wakes) = (self.now, self.now + 15 * SECOND);
        self.nodes.iter_mut().for_each(|node| node.pause(now, wakes));
        self.run_until(wakes + SECOND)
    }

    /// A long uncommitted tail is replaced by a shorter one, and its node crashes before more comes.
    fn crash_after_truncation(&mut self) -> Checked {
        let leader = self.await_leader()?;
        self.isolate(leader, &NODES);
        for key in 0..8 {
            self.begin_at(CLIENT, leader, GROUP, self.put_action(key, 0));
            self.run_for(POLL)?;
            self.abandon(CLIENT)?;
        }
        self.depose(leader)?;
        self.network.heal();
        self.run_for(SECOND)?;
        self.crash(leader)?;
        self.run_for(2 * SECOND)
    }

    /// A follower crashes right after it has acknowledged a snapshot.
    fn crash_after_snapshot(&mut self) -> Checked {
        for _ in 0..2 {
            let leader = self.await_leader()?;
            let follower = other_than(leader);
            self.isolate(follower, &NODES);
            for key in 0..40 {
                self.call(leader, self.put_action(key % 4, 0))?;
            }
            let installed = self.coverage.count(Branch::SnapshotInstalled);
            self.network.heal();
            self.run_for_at_most(5 * SECOND, |world| {
                world.coverage.count(Branch::SnapshotInstalled) > installed
            })?;
            self.run_for(5 * POLL)?;
            self.crash(follower)?;
        }
        Ok(())
    }

    /// Cuts a leader off and pauses it while the others go on; the action is the first thing that it
    /// sees when it wakes.
    fn ask_deposed(&mut self, leader: NodeId, action: Action) -> Checked {
        let (now, wakes) = (self.now, self.now + 10 * SECOND);
        self.isolate(leader, &NODES);
        self.node_mut(leader).pause(now, wakes);
        self.run_for(8 * SECOND)?;
        self.call(other_than(leader), read_all())?;
        self.run_until(self.now.max(wakes - POLL))?;
        self.call(leader, action)
    }

    /// The leader, once it has had time to announce itself.
    pub(super) fn await_leader(&mut self) -> Result<NodeId, Violation> {
        let has_leader = |world: &Self| world.leader(GROUP).is_some();
        self.run_until_holds("a healthy cluster elects a leader", has_leader)?;
        self.run_for(2 * SECOND)?;
        Ok(self.leader(GROUP).unwrap_or(NODES[0]))
    }

    /// Has another node win an election at once, and gives that node.
    fn depose(&mut self, leader: NodeId) -> Result<NodeId, Violation> {
        let successor = other_than(leader);
        self.force_election(&[leader], successor, GROUP)?;
        self.run_for(500 * MILLISECOND)?;
        Ok(successor)
    }

    fn stall_proposals(&mut self, id: NodeId, time: Micros) {
        self.node_mut(id).proposals_stalled_until = self.now + time;
    }

    fn grant_with_keys(
        &mut self,
        node: NodeId,
        ttl_seconds: u64,
        keys: u64,
    ) -> Result<u64, Violation> {
        self.call(node, Action::Grant { ttl_seconds })?;
        let Some(&lease) = self.accounts[GROUP].leases.last() else {
            let detail = self.describe_state();
            return Err(Violation { invariant: "a healthy cluster grants leases", detail });
        };
        for key in 0..keys {
            self.call(node, self.put_action(key, lease))?;
        }
        Ok(lease)
    }

    /// The checker tells writers apart by their values, so the value is the time.
    pub(super) fn put_action(&self, key: u64, lease: u64) -> Action {
        Action::Put { key: format!("k{key}"), value: self.now.to_string(), lease, previous: false }
    }

    /// Sends an action to a node, and waits until the client has an answer or has given up.
    pub(super) fn call(&mut self, node: NodeId, action: Action) -> Checked {
        self.begin_at(CLIENT, node, GROUP, action);
        self.await_answer()
    }

    fn await_answer(&mut self) -> Checked {
        let timeout = self.plan.request_timeout;
        self.run_for_at_most(timeout, |world| !world.clients[CLIENT].is_busy())?;
        self.abandon(CLIENT)
    }

    pub(super) fn run_for(&mut self, time: Micros) -> Checked {
        self.run_until(self.now + time)
    }

    fn run_for_at_most(&mut self, time: Micros, is_done: impl Fn(&Self) -> bool) -> Checked {
        let end = self.now + time;
        while self.now < end && !is_done(self) {
            self.run_for(POLL)?;
        }
        Ok(())
    }
}

pub(super) fn other_than(id: NodeId) -> NodeId {
    NodeId(id.0 % NODES.len() as u64 + 1)
}

fn read_all() -> Action {
    Action::Range { span: Span::everything(), at: None, serializable: false }
}
