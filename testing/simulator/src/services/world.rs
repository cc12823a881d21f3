//! The world of one seed: its clock, its events, its nodes, and what passes between them.

use onefold_replica_core::liveness::LivenessChange;
use onefold_types::NodeId;

use super::{
    calls::Callee,
    client::Client,
    coverage::{Coverage, FaultKind, Faults},
    event::{Event, Packet},
    history::History,
    member::Member,
    network::Network,
    node::{Node, Running, Then},
    plan::Plan,
    sabotage::Sabotage,
    store::{Call, Store},
};
use crate::{
    clock::{Clock, MILLISECOND, Micros},
    queue::Queue,
    random::Random,
    trace::Trace,
    violation::Checked,
};

/// How often a node looks around.
pub(super) const TICK: Micros = 50 * MILLISECOND;

/// Ticks between two beats.
const BEAT_TICKS: u64 = 4;

/// Ticks between two looks of a supervisor.
const LOOK_TICKS: u64 = 10;

/// After this a question to the store is asked again.
const PATIENCE: Micros = 400 * MILLISECOND;

/// Wall clocks are up to some minutes wrong.
const WALL_OFFSET_MS_MAX: u64 = 300_000;

/// Everything that exists while a seed runs.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) sabotage: Option<Sabotage>,
    pub(super) random: Random,
    pub(super) now: Micros,
    queue: Queue<Event>,
    pub(super) events: u64,
    /// The node with number i + 1 is at position i.
    pub(super) nodes: Vec<Node>,
    pub(super) network: Network,
    pub(super) store: Store,
    pub(super) callee: Callee,
    pub(super) clients: Vec<Client>,
    pub(super) history: History,
    /// Replicas that there ever were, and requests.
    pub(super) members: u64,
    pub(super) requests: u64,
    pub(super) coverage: Coverage,
    pub(super) faults: Faults,
    pub(super) trace: Trace,
    /// When a client was last answered, and the longest time between two answers.
    pub(super) answered_at: Micros,
    pub(super) longest_pause: Micros,
    pub(super) is_healed: bool,
    /// Clients begin nothing new.
    pub(super) is_over: bool,
}

impl World {
    /// A cluster in which a service was deployed just now.
    pub(super) fn new(seed: u64, sabotage: Option<Sabotage>, trace: Trace) -> Self {
        let mut random = Random::new(seed);
        let plan = Plan::draw(seed, &mut random);
        trace.show(|| format!("{plan:#?}"));
        let drift = plan.drift_ppm_max;
        let mut node = |id| {
            let drift = random.within(0..=2 * drift) as i64 - drift as i64;
            let offset = random.within(0..=2 * WALL_OFFSET_MS_MAX) as i64;
            Node {
                id: NodeId(id),
                process: 0,
                running: None,
                clock: Clock::new(0, drift, offset - WALL_OFFSET_MS_MAX as i64, 0),
                paused_until: 0,
                store_cut_until: 0,
            }
        };
        let nodes = (1..=plan.nodes).map(&mut node).collect();
        let clients = (0..plan.clients).map(|_| Client::new(random.any())).collect();
        let mut world = Self {
            plan,
            sabotage,
            random,
            now: 0,
            queue: Queue::default(),
            events: 0,
            nodes,
            network: Network::default(),
            store: Store::new(NodeId(1), sabotage),
            callee: Callee::default(),
            clients,
            history: History::default(),
            members: 0,
            requests: 0,
            coverage: Coverage::default(),
            faults: Faults::default(),
            trace,
            answered_at: 0,
            longest_pause: 0,
            is_healed: false,
            is_over: false,
        };
        world.ids().into_iter().for_each(|id| world.start(id));
        for client in 0..world.plan.clients {
            world.schedule(MILLISECOND, Event::Client { client, turn: 0 });
        }
        world.schedule(world.plan.fault_interval, Event::Fault);
        world.schedule(world.plan.fault_interval, Event::Operator);
        world
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize - 1]
    }

    pub(super) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.0 as usize - 1]
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// The process of a node that runs.
    pub(super) fn running(&mut self, id: NodeId) -> Option<&mut Running> {
        self.node_mut(id).running.as_mut()
    }

    pub(super) fn member(&mut self, id: NodeId) -> Option<&mut Member> {
        self.running(id)?.member.as_mut()
    }

    /// Milliseconds of a node's own clock.
    pub(super) fn now_ms(&self, id: NodeId) -> u64 {
        self.node(id).clock.monotonic(self.now) / MILLISECOND
    }

    /// What a node takes for the time of day.
    pub(super) fn wall_ms(&self, id: NodeId) -> u64 {
        self.node(id).clock.wall(self.now) / MILLISECOND
    }

    /// Explains what happens.
    pub(super) fn explain(&self, what: impl FnOnce() -> String) {
        self.trace.show(|| format!("{:>16}{}", "", what()));
    }

    /// Puts an event into the future.
    pub(super) fn schedule(&mut self, delay: Micros, event: Event) {
        self.queue.schedule(self.now + delay, event);
    }

    /// Runs until a time, or until something is violated.
    pub(super) fn run_until(&mut self, end: Micros) -> Checked {
        while let Some((at, event)) = self.queue.next(end) {
            self.now = at;
            if let Some((id, process)) = event.owner() {
                let node = self.node(id);
                if node.running.is_none() || process.is_some_and(|it| it != node.process) {
                    continue;
                }
                if node.paused_until > at {
                    let until = node.paused_until;
                    self.queue.schedule(until, event);
                    continue;
                }
            }
            self.events += 1;
            let (name, one, other) = event.fingerprint();
            self.trace.add(&(at, name, one, other));
            self.trace.show(|| format!("{:>14.6}  {name} {one} {other}", at as f64 / 1e6));
            self.happen(event)?;
        }
        self.now = end;
        Ok(())
    }

    fn happen(&mut self, event: Event) -> Checked {
        match event {
            Event::Tick { node, process } => {
                self.schedule(self.node(node).clock.truly(TICK), Event::Tick { node, process });
                self.tick(node)
            }
            Event::Deliver { from, to, packet } => self.receive(to, from, *packet),
            Event::Ask { node, process, question, call } => {
                let before = self.store.view;
                let store_reply = Box::new(self.store.handle(*call));
                if self.store.view != before {
                    self.explain(|| format!("the store has {:?}", self.store.view));
                }
                if self.is_store_lost(node) {
                    self.faults.hit(FaultKind::AnswerLost);
                    return Ok(());
                }
                let delay = self.store_delay();
                self.schedule(delay, Event::StoreReply { node, process, question, store_reply });
                Ok(())
            }
            Event::StoreReply { node, question, store_reply, .. } => {
                let running = self.running(node).expect("it runs");
                match running.answered(question) {
                    Some(question) => self.store_answered(node, &question, *store_reply),
                    None => Ok(()),
                }
            }
            Event::Overdue { node, question, .. } => {
                self.send_question(node, question);
                Ok(())
            }
            Event::Run { node, member, .. } => self.run_entries(node, member),
            Event::Response { node, call, connection, .. } => {
                self.responded(node, call, connection)
            }
            Event::Client { client, turn } => self.client_turn(client, turn),
            Event::Start { node, process } => {
                if self.node(node).process == process && self.node(node).running.is_none() {
                    self.start(node);
                }
                Ok(())
            }
            Event::Ambush { node, .. } if !self.is_healed => {
                self.ambushed(node);
                Ok(())
            }
            Event::Fault if !self.is_healed => {
                self.fault()?;
                let delay = self.random.within(1..=2 * self.plan.fault_interval);
                self.schedule(delay, Event::Fault);
                Ok(())
            }
            Event::Reconnect if !self.is_healed => {
                self.network.heal();
                Ok(())
            }
            Event::Operator if !self.is_healed => {
                let delay = self.random.within(1..=6 * self.plan.fault_interval);
                self.schedule(delay, Event::Operator);
                self.operate()
            }
            Event::Ambush { .. } | Event::Fault | Event::Reconnect | Event::Operator => Ok(()),
        }
    }

    /// Switches a node on. It knows nothing of before.
    pub(super) fn start(&mut self, id: NodeId) {
        let (process, front) = (self.random.any(), self.random.any());
        let others = self.ids().into_iter().filter(|other| *other != id).collect();
        let node = self.node_mut(id);
        node.process += 1;
        let running = node.running.insert(Running::new(process, front));
        running.liveness.watch(&others);
        let process = node.process;
        let delay = self.random.within(1..=TICK);
        self.schedule(delay, Event::Tick { node: id, process });
    }

    /// Ends the process of a node, and has it started again later.
    pub(super) fn crash(&mut self, id: NodeId) {
        if self.node_mut(id).running.take().is_none() {
            return;
        }
        self.explain(|| format!("n{id} crashes"));
        // Some come back before anybody noticed.
        let is_quick = self.random.chance(400);
        let most = if is_quick { TICK } else { self.plan.down_max };
        let (delay, process) = (self.random.within(1..=most), self.node(id).process);
        self.schedule(delay, Event::Start { node: id, process });
    }

    fn tick(&mut self, id: NodeId) -> Checked {
        let running = self.running(id).expect("it runs");
        running.ticks += 1;
        let ticks = running.ticks;
        let changes = running.liveness.tick(1);
        self.lives_changed(id, &changes)?;
        if ticks.is_multiple_of(BEAT_TICKS) {
            let running = self.running(id).expect("it runs");
            let watched: Vec<NodeId> = running.liveness.watched().collect();
            let beat = running.liveness.beat();
            watched.into_iter().for_each(|to| self.send(id, to, Packet::Beat(beat)));
        }
        self.member_tick(id)?;
        if ticks.is_multiple_of(LOOK_TICKS) {
            self.look(id)?;
        }
        Ok(())
    }

    fn lives_changed(&mut self, id: NodeId, changes: &[LivenessChange]) -> Checked {
        for change in changes {
            if let LivenessChange::Down(down) = change {
                self.node_down(id, *down)?;
            }
        }
        Ok(())
    }

    fn receive(&mut self, id: NodeId, from: NodeId, packet: Packet) -> Checked {
        match packet {
            Packet::Beat(beat) => {
                let changes = self.running(id).expect("it runs").liveness.receive(from, beat);
                self.lives_changed(id, &changes)
            }
            Packet::Pair(message) => self.hear(id, from, message),
            Packet::Install { transfer, view, life, base } => {
                self.install(id, from, transfer, view, life, *base)
            }
            Packet::Installed { transfer, installed } => {
                self.installed(id, from, transfer, installed)
            }
            Packet::Message(asked) => self.asked(id, from, asked),
            Packet::Close(channel) => self.close(id, channel),
            Packet::Answer { to, outcome } => self.outcome(to, outcome),
            Packet::Holds => {
                let holds = self.member(id).is_some();
                self.send(id, from, Packet::Held(holds));
                Ok(())
            }
            Packet::Held(holds) => {
                self.running(id).expect("it runs").supervisor.heard(from, holds);
                Ok(())
            }
        }
    }

    /// How long a packet takes.
    fn delay(&mut self) -> Micros {
        let delay = self.random.within(50..=self.plan.delay_max);
        let is_late = self.plan.straggler > 0 && self.random.chance(self.plan.straggler);
        if is_late { delay * self.random.within(10..=200) } else { delay }
    }

    /// Sends a packet, best effort. To itself a node gets everything.
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let packet = Box::new(packet);
        if from == to {
            self.schedule(1, Event::Deliver { from, to, packet });
            return;
        }
        let is_doubled = self.plan.doubled > 0 && self.random.chance(self.plan.doubled);
        if is_doubled {
            self.faults.hit(FaultKind::PacketDoubled);
            self.transmit(from, to, packet.clone());
        }
        self.transmit(from, to, packet);
    }

    fn transmit(&mut self, from: NodeId, to: NodeId, packet: Box<Packet>) {
        let is_lost = self.plan.loss > 0 && self.random.chance(self.plan.loss);
        if is_lost || !self.network.reaches(from, to) {
            self.faults.hit(FaultKind::PacketLost);
            return;
        }
        let mut delay = self.delay();
        if matches!(*packet, Packet::Install { .. }) {
            delay += self.random.within(1..=self.plan.transfer_max);
        }
        let arrival = self.network.arrival(from, to, self.now + delay);
        self.queue.schedule(arrival, Event::Deliver { from, to, packet });
    }

    /// Asks the store something, again and again until it answers.
    pub(super) fn ask_store(&mut self, id: NodeId, call: Call, then: Then) {
        let question = self.running(id).expect("it runs").question(call, then);
        self.send_question(id, question);
    }

    fn send_question(&mut self, id: NodeId, question: u64) {
        let (now_ms, process) = (self.now_ms(id), self.node(id).process);
        let running = self.running(id).expect("it runs");
        let Some(call) = running.asked(question, now_ms) else { return };
        let (call, is_long) = (Box::new(call.clone()), matches!(call, Call::Save { .. }));
        self.schedule(PATIENCE, Event::Overdue { node: id, process, question });
        if self.is_store_lost(id) {
            self.faults.hit(FaultKind::QuestionLost);
            return;
        }
        let mut delay = self.store_delay();
        if is_long {
            delay += self.random.within(1..=self.plan.transfer_max);
        }
        self.schedule(delay, Event::Ask { node: id, process, question, call });
    }

    fn store_delay(&mut self) -> Micros {
        let delay = self.random.within(50..=self.plan.store_delay_max);
        let is_late = self.plan.straggler > 0 && self.random.chance(self.plan.straggler);
        if is_late { delay * self.random.within(10..=100) } else { delay }
    }

    fn is_store_lost(&mut self, id: NodeId) -> bool {
        let is_lost = self.plan.store_loss > 0 && self.random.chance(self.plan.store_loss);
        is_lost || self.node(id).store_cut_until > self.now
    }
}
