//! The world of one seed: its clock, its events, its nodes.

use std::collections::BTreeSet;

use onefold_checker::Examined;
use onefold_raft::{Membership, Role};
use onefold_types::{GroupId, LogIndex, NodeId, Term};

use super::{
    checker::Checker,
    client::Client,
    clock::{Clock, Micros},
    controller::Controller,
    coverage::{Coverage, FaultKind, Faults},
    divergence::Hashes,
    event::{Event, Packet},
    history::History,
    network::Network,
    node::{Hosted, Node, Process, Reply, Standing},
    operator::Operator,
    plan::Plan,
    queue::Queue,
    sabotage::Sabotage,
    store::record::Account,
    store_watch::Watcher,
};
use crate::{
    random::Random,
    trace::Trace,
    violation::{Checked, Violation},
};

/// Everything that exists while a seed runs.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) sabotage: Option<Sabotage>,
    pub(super) random: Random,
    pub(super) now: Micros,
    /// For how long all machines were switched off so far.
    pub(super) off_ms: u64,
    queue: Queue<Event>,
    pub(super) events: u64,
    /// The node with number i + 1 is at position i.
    pub(super) nodes: Vec<Node>,
    pub(super) network: Network,
    pub(super) clients: Vec<Client>,
    pub(super) watchers: Vec<Watcher>,
    /// What is known of each group with a whole store.
    pub(super) accounts: Vec<Account>,
    /// What the checkers of whole stores looked at.
    pub(super) looked: Examined,
    pub(super) operator: Operator,
    pub(super) controller: Controller,
    pub(super) checkers: Vec<Checker>,
    pub(super) history: History,
    pub(super) hashes: Vec<Hashes>,
    /// Snapshots of replicas whose state was changed.
    pub(super) changed_transfers: BTreeSet<u64>,
    pub(super) coverage: Coverage,
    pub(super) faults: Faults,
    pub(super) trace: Trace,
    pub(super) is_healed: bool,
    /// The node whose round it is.
    pub(super) stepping: NodeId,
    /// The first violation within that round.
    pub(super) violated: Option<Violation>,
    /// Where a leader put the last command that it took.
    pub(super) proposed: Option<(LogIndex, Term)>,
}

/// The group with a number of the world.
pub(super) fn group_id(group: usize) -> GroupId {
    GroupId(group as u64 + 1)
}

/// The other way round.
pub(super) fn place_of(group: GroupId) -> usize {
    group.0 as usize - 1
}

impl World {
    /// A cluster that has just been switched on.
    pub(super) fn new(
        seed: u64,
        draw: fn(&mut Random) -> Plan,
        sabotage: Option<Sabotage>,
        trace: Trace,
    ) -> Result<Self, Violation> {
        let mut random = Random::new(seed);
        let plan = draw(&mut random);
        let founders = Membership::of_voters((1..=plan.founders).map(NodeId));
        let checkers = (0..plan.groups).map(|group| Checker::new(group, founders.clone()));
        let mut world = Self {
            checkers: checkers.collect(),
            history: History::new(plan.groups),
            hashes: (0..plan.groups).map(|_| Hashes::default()).collect(),
            changed_transfers: BTreeSet::new(),
            clients: (0..plan.clients).map(|_| Client::new(random.any())).collect(),
            watchers: Watcher::of_plan(&plan, &mut random),
            accounts: (0..plan.groups).map(|_| Account::default()).collect(),
            looked: Examined::default(),
            operator: Operator::default(),
            controller: Controller::default(),
            plan,
            sabotage,
            random,
            now: 0,
            off_ms: 0,
            queue: Queue::default(),
            events: 0,
            nodes: Vec::new(),
            network: Network::default(),
            coverage: Coverage::default(),
            faults: Faults::default(),
            trace,
            is_healed: false,
            stepping: NodeId(0),
            violated: None,
            proposed: None,
        };
        world.trace.show(|| format!("{:#?}", world.plan));
        for _ in 0..world.plan.founders {
            let id = world.add_node(founders.clone());
            world.start(id)?;
        }
        world.wake_clients();
        world.wake_watchers();
        match (world.plan.raft_workload, world.plan.spares_for_moves) {
            (Some(raft_workload), _) => world.begin_raft_workload(raft_workload)?,
            (None, Some(spares)) => world.begin_moves(spares)?,
            (None, None) => world.schedule(world.plan.change_interval, Event::Operator),
        }
        world.schedule(world.plan.fault_interval, Event::Fault);
        Ok(world)
    }

    /// Puts up a machine that never ran before.
    pub(super) fn add_node(&mut self, formed: Membership) -> NodeId {
        let id = NodeId(self.nodes.len() as u64 + 1);
        let drift = self.drift();
        let offset = self.wall_offset();
        let clock = Clock::new(self.now, drift, offset, self.off_ms);
        self.nodes.push(Node::new(id, self.plan.groups, clock, formed, self.sabotage));
        id
    }

    pub(super) fn drift(&mut self) -> i64 {
        let max = self.plan.drift_ppm_max;
        // Leases are at risk at the extremes.
        let any = self.random.within(0..=2 * max);
        self.random.pick(&[0, any, 2 * max]) as i64 - max as i64
    }

    /// Wall clocks are up to some minutes wrong.
    pub(super) fn wall_offset(&mut self) -> i64 {
        self.random.within(0..=600_000) as i64 - 300_000
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize - 1]
    }

    pub(super) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.0 as usize - 1]
    }

    /// The process of a node that is known to run.
    pub(super) fn process(&mut self, id: NodeId) -> &mut Process {
        self.node_mut(id).process.as_mut().expect("it runs")
    }

    /// A group on a node that runs.
    pub(super) fn hosted(&mut self, id: NodeId, group: usize) -> Option<&mut Hosted> {
        let process = self.nodes[id.0 as usize - 1].process.as_mut()?;
        Some(&mut process.groups[group])
    }

    /// The nodes that should run.
    pub(super) fn serving(&self) -> Vec<NodeId> {
        let serving = self.nodes.iter().filter(|node| node.standing == Standing::Serving);
        serving.map(|node| node.id).collect()
    }

    /// Explains the event that was shown last.
    pub(super) fn explain(&self, what: impl FnOnce() -> String) {
        self.trace.show(|| format!("{:>16}{}", "", what()));
    }

    /// Puts an event into the future.
    pub(super) fn schedule(&mut self, delay: Micros, event: Event) {
        self.queue.schedule(self.now + delay, event);
    }

    /// Puts an event at a time.
    pub(super) fn schedule_at(&mut self, at: Micros, event: Event) {
        self.queue.schedule(at, event);
    }

    /// Runs until a time, or until something is violated.
    pub(super) fn run_until(&mut self, end: Micros) -> Checked {
        while let Some((at, event)) = self.queue.next(end) {
            self.now = at;
            if let Some(until) = self.paused_until(&event) {
                // A host takes what arrived before it looks at the clock.
                self.queue.schedule(until + u64::from(matches!(event, Event::Tick { .. })), event);
                continue;
            }
            self.events += 1;
            self.trace.add(&(at, event.fingerprint()));
            self.trace.show(|| format!("{:>14.6}  {event}", at as f64 / 1e6));
            self.happen(event)?;
        }
        self.now = end;
        Ok(())
    }

    /// A process that is paused does nothing; what it should do waits.
    fn paused_until(&self, event: &Event) -> Option<Micros> {
        let node = match event {
            Event::Tick { node, .. }
            | Event::Deliver { to: node, .. }
            | Event::Synced { node, .. }
            | Event::Apply { node, .. }
            | Event::TableSynced { node, .. }
            | Event::Transfer { node, .. }
            | Event::LeaderTick { node, .. }
            | Event::Own { node, .. }
            | Event::Retire { node, .. }
            | Event::WatchAsked { node, .. }
            | Event::AskedForProgress { node, .. }
            | Event::SendUpdate { node, .. }
            | Event::Request { node, .. } => *node,
            _ => return None,
        };
        Some(self.node(node).paused_until).filter(|until| *until > self.now)
    }

    fn happen(&mut self, event: Event) -> Checked {
        match event {
            Event::Tick { node, life, turn } if self.node(node).lives(life) => {
                if self.process(node).turn == turn { self.run_rounds(node) } else { Ok(()) }
            }
            Event::Deliver { from, to, packet } if self.node(to).process.is_some() => {
                self.receive(to, from, *packet)
            }
            Event::Synced { node, life, appends } if self.node(node).lives(life) => {
                self.synced(node, appends)?;
                self.settle(node)
            }
            Event::Apply { node, life, group } if self.node(node).lives(life) => {
                self.apply_turn(node, group)?;
                self.settle(node)
            }
            Event::TableSynced { node, life, applied } if self.node(node).lives(life) => {
                self.table_synced(node, applied);
                self.settle(node)
            }
            Event::Transfer { node, life, group, transfer, attempt }
                if self.node(node).lives(life) =>
            {
                self.transfer_overdue(node, group, transfer, attempt)?;
                self.settle(node)
            }
            Event::Start { node, life } if self.node(node).life == life => self.start(node),
            Event::DiskFreed { node, life } if self.node(node).life == life => {
                self.node_mut(node).disk.is_full = false;
                self.start(node)
            }
            Event::Ambush { node, life } if self.node(node).lives(life) && !self.is_healed => {
                self.ambush(node)
            }
            Event::Request { node, request } => {
                self.requested(node, *request)?;
                self.settle(node)
            }
            Event::Answer { op, node, outcome } => self.answered(op, node, *outcome),
            Event::LeaderTick { node, life, group, term } if self.node(node).lives(life) => {
                self.leader_tick(node, group, term)?;
                self.settle(node)
            }
            Event::Own { node, life, group, own, command } if self.node(node).lives(life) => {
                self.propose(node, group, None, &command, Reply::Own(group, own))?;
                self.settle(node)
            }
            Event::Watcher { watcher, turn } => {
                self.watcher_turn(watcher, turn);
                Ok(())
            }
            Event::WatchAsked { node, watcher, stream, start } => {
                self.watch_asked(node, watcher, stream, start)
            }
            Event::AskedForProgress { node, watcher, stream } => {
                self.asked_for_progress(node, watcher, stream);
                Ok(())
            }
            Event::SendUpdate { node, life, group } if self.node(node).lives(life) => {
                self.send_update_now(node, group);
                Ok(())
            }
            Event::WatchMessage { watcher, stream, delivered } => {
                self.delivered(watcher, stream, *delivered);
                Ok(())
            }
            Event::Client { client, turn } => self.client_turn(client, turn),
            Event::Flap { from, to, left } if !self.is_healed => {
                self.flap(from, to, left);
                Ok(())
            }
            Event::Reconnect if !self.is_healed => {
                self.network.heal();
                Ok(())
            }
            Event::RaftClient if !self.is_healed => self.raft_client_turn(),
            Event::Wait { node } => {
                self.wait_for_processor(node);
                Ok(())
            }
            Event::Operator if self.plan.spares_for_moves.is_none() => self.operate(),
            Event::Controller => self.control(),
            Event::Retire { node, group, left_by } => self.retire_replica(node, group, left_by),
            Event::Fault if !self.is_healed => {
                self.fault()?;
                let delay = self.random.within(1..=2 * self.plan.fault_interval);
                self.schedule(delay, Event::Fault);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Hands a packet to the network.
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        if self.nodes.len() < to.0 as usize {
            return;
        }
        // A connection never doubles a call, and the answer to a proposal is for one call.
        let may_double = self.plan.duplication > 0 && !matches!(packet, Packet::Propose { .. });
        let copies = if may_double && self.random.chance(self.plan.duplication) {
            self.faults.hit(FaultKind::PacketDuplicated);
            2
        } else {
            1
        };
        let mut packet = Some(packet);
        for copy in (0..copies).rev() {
            if !self.network.reaches(from, to) {
                self.explain(|| format!("cut off from n{from} to n{to}"));
                continue;
            }
            if self.plan.loss > 0 && self.random.chance(self.plan.loss) {
                self.faults.hit(FaultKind::PacketLost);
                self.explain(|| format!("lost from n{from} to n{to}"));
                continue;
            }
            let mut delay = self.random.within(1..=self.plan.delay_max);
            if self.plan.straggler > 0 && self.random.chance(self.plan.straggler) {
                self.faults.hit(FaultKind::PacketDelayed);
                delay *= 20;
            }
            delay += self.plan.slowness.under_way(from, to, &mut self.random);
            let arrival = self.network.arrival(from, to, self.now + delay);
            let packet = if copy == 0 { packet.take() } else { packet.clone() };
            let packet = Box::new(packet.expect("the last copy takes it"));
            self.schedule_at(arrival, Event::Deliver { from, to, packet });
        }
    }

    /// The nodes that believe to lead a group.
    pub(super) fn leaders(&self, group: usize) -> Vec<NodeId> {
        let leads = |node: &&Node| node.raft(group).is_some_and(|core| core.role() == Role::Leader);
        self.nodes.iter().filter(leads).map(|node| node.id).collect()
    }

    /// The node that leads the latest term of a group, if one does.
    pub(super) fn leader(&self, group: usize) -> Option<NodeId> {
        let leaders = self.nodes.iter().filter_map(|node| {
            let core = node.raft(group).filter(|core| core.role() == Role::Leader)?;
            Some((core.term(), node.id))
        });
        leaders.max().map(|(_, id)| id)
    }
}
