//! The world of one seed: its clock, its events, its nodes, and what passes between them.

use std::{
    sync::{Arc, Mutex, MutexGuard, TryLockError},
    time::Duration,
};

use futures::{
    channel::oneshot,
    future::{Either, select},
};
use onefold_files_host::Host;
use onefold_types::{Locations, NodeId, Timestamp};

use super::{
    checker::Checker,
    coverage::{Coverage, FaultKind, Faults},
    namespace::Log,
    network::Network,
    node::{Node, Running},
    plan::Plan,
    sabotage::Sabotage,
    tasks::{Incarnation, Owner, Tasks, Work},
    topology::Standing,
};
pub(super) use crate::clock::{MILLISECOND, Micros, SECOND};
use crate::{
    queue::Queue,
    random::Random,
    trace::Trace,
    violation::{Checked, Violation, ensure},
};

pub(super) fn micros(time: Duration) -> Micros {
    time.as_micros() as Micros
}

/// The wall clocks of the world begin somewhere in the past.
const WALL_START_MS: u64 = 1_700_000_000_000;

/// A connection that says nothing is given up after this time.
const SILENCE_MAX: Micros = 300 * SECOND;

type Act = Box<dyn FnOnce(&Shared) + Send>;

/// Something that will happen.
struct Event {
    /// Whom it happens to: it waits while that process is paused, and is void when it has ended.
    owner: Option<Owner>,
    name: &'static str,
    act: Act,
}

/// Everything that exists while a seed runs, but for the tasks.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) sabotage: Option<Sabotage>,
    pub(super) random: Random,
    pub(super) now: Micros,
    queue: Queue<Event>,
    pub(super) events: u64,
    /// The node with number i + 1 is at position i.
    pub(super) nodes: Vec<Node>,
    /// Where they stand, as the cores want to know it.
    pub(super) locations: Arc<Locations>,
    pub(super) network: Network,
    pub(super) log: Log,
    pub(super) checker: Checker,
    pub(super) coverage: Coverage,
    pub(super) faults: Faults,
    pub(super) trace: Trace,
    pub(super) is_healed: bool,
    /// Clients begin nothing new.
    pub(super) is_over: bool,
    begun: Vec<(Owner, Work)>,
    ended: Vec<Owner>,
    violation: Option<Violation>,
}

/// The world as events and tasks reach it. Never locked while a task waits.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<World>>);

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        match self.0.try_lock() {
            Ok(world) => world,
            // Something is violated already, and what is left is cleared away.
            Err(TryLockError::Poisoned(world)) => world.into_inner(),
            Err(TryLockError::WouldBlock) => panic!("one thing happens at a time"),
        }
    }

    /// The process that runs on a node.
    pub(super) fn process(&self, id: NodeId) -> Option<Process> {
        let world = self.lock();
        let node = world.node(id);
        node.running.as_ref()?;
        Some(Process { shared: self.clone(), id, life: node.life })
    }
}

impl World {
    /// A world without running nodes.
    pub(super) fn new(seed: u64, sabotage: Option<Sabotage>, trace: Trace) -> Self {
        let mut random = Random::new(seed);
        let plan = Plan::draw(&mut random);
        let plan = if seed % 2 == 1 { plan.with_codes(&mut random) } else { plan };
        let plan = if seed % 4 >= 2 { plan.with_upkeep(&mut random) } else { plan };
        let upgraded_at = match seed % 5 {
            0 => Micros::MAX,
            1 => plan.duration / 3,
            _ => 0,
        };
        let upgraded_level = if seed % 5 == 4 { plan.upgraded_level } else { 4 };
        let plan = Plan { upgraded_at, upgraded_level, ..plan };
        trace.show(|| format!("{plan:#?}"));
        let mut world = Self {
            plan,
            sabotage,
            random,
            now: 0,
            queue: Queue::default(),
            events: 0,
            nodes: Vec::new(),
            locations: Arc::default(),
            network: Network::default(),
            log: Log::new(),
            checker: Checker::default(),
            coverage: Coverage::default(),
            faults: Faults::default(),
            trace,
            is_healed: false,
            is_over: false,
            begun: Vec::new(),
            ended: Vec::new(),
            violation: None,
        };
        for _ in 0..world.plan.nodes {
            world.add_node();
        }
        world
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize - 1]
    }

    pub(super) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.0 as usize - 1]
    }

    /// The members of the cluster.
    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.ids_where(|standing| standing != Standing::Gone)
    }

    /// Whether a process goes on.
    pub(super) fn lives(&self, (id, life): Owner) -> bool {
        let node = self.node(id);
        node.life == life && node.running.is_some()
    }

    /// Explains what happens.
    pub(super) fn explain(&self, what: impl FnOnce() -> String) {
        self.trace.show(|| format!("{:>14.6}    {}", self.now as f64 / 1e6, what()));
    }

    /// The first violation ends the run.
    pub(super) fn check(&mut self, checked: Checked) {
        if let Err(violation) = checked {
            self.violation.get_or_insert(violation);
        }
    }

    pub(super) fn ensure(
        &mut self,
        holds: bool,
        invariant: &'static str,
        detail: impl FnOnce() -> String,
    ) {
        self.check(ensure(holds, invariant, detail));
    }

    /// Puts an event into the future.
    pub(super) fn schedule(
        &mut self,
        delay: Micros,
        owner: Option<Owner>,
        name: &'static str,
        act: impl FnOnce(&Shared) + Send + 'static,
    ) {
        self.queue.schedule(self.now + delay, Event { owner, name, act: Box::new(act) });
    }

    /// Begins a task of a process, unless that has ended.
    pub(super) fn begin(&mut self, owner: Owner, work: Work) {
        if self.lives(owner) {
            self.begun.push((owner, work));
        }
    }

    /// The tasks of a process are to end.
    pub(super) fn end(&mut self, owner: Owner) {
        self.ended.push(owner);
    }

    /// What a node's clock shows, in milliseconds; it never goes back.
    pub(super) fn clock_ms(&self, id: NodeId) -> u64 {
        let drift = self.node(id).drift_ppm;
        (i128::from(self.now) * (1_000_000 + i128::from(drift)) / 1_000_000_000) as u64 + 1
    }

    /// What wall clocks show.
    pub(super) fn wall(&self) -> Timestamp {
        Timestamp(WALL_START_MS + self.now / MILLISECOND)
    }

    /// How long a message takes; nothing if it does not arrive.
    fn transmit(&mut self, from: NodeId, to: NodeId) -> Option<Micros> {
        let is_lost = self.plan.loss > 0 && self.random.chance(self.plan.loss);
        let is_late = self.plan.straggler > 0 && self.random.chance(self.plan.straggler);
        let delay = self.random.within(50..=self.plan.delay_max);
        let delay = if is_late { delay * self.random.within(10..=200) } else { delay };
        if is_lost || !self.network.reaches(from, to) {
            return None;
        }
        Some(self.network.arrival(from, to, self.now + delay) - self.now)
    }

    /// The next event, if it is not after `end`.
    fn next(&mut self, end: Micros) -> Option<Event> {
        loop {
            let (at, event) = self.queue.next(end)?;
            self.now = at;
            if let Some((id, life)) = event.owner {
                let node = self.node(id);
                if node.life != life || node.running.is_none() {
                    // Dropped with the world locked: an event holds no more than ends of channels.
                    continue;
                }
                let until = node.paused_until;
                if until > at {
                    self.queue.schedule(until, event);
                    continue;
                }
            }
            self.events += 1;
            self.trace.add(&(at, event.name, event.owner));
            return Some(event);
        }
    }
}

/// A process on a node, as its tasks see it.
#[derive(Clone)]
pub(super) struct Process {
    pub(super) shared: Shared,
    pub(super) id: NodeId,
    pub(super) life: Incarnation,
}

impl Process {
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.shared.lock()
    }

    pub(super) fn owner(&self) -> Owner {
        (self.id, self.life)
    }

    /// Does something with what the process has in memory.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut Running) -> T) -> T {
        act(self.world().running(self).expect("its task goes on"))
    }

    /// Waits for so long, or longer if the process is paused.
    pub(super) async fn wait(&self, time: Micros) {
        let (sender, receiver) = oneshot::channel();
        let wake = move |_: &Shared| {
            let _ = sender.send(());
        };
        self.world().schedule(time, Some(self.owner()), "wakes", wake);
        let _ = receiver.await;
    }

    /// Waits for something, but not for longer than this.
    pub(super) async fn within<T>(
        &self,
        time: Micros,
        work: impl Future<Output = T> + Send,
    ) -> Option<T> {
        let (work, sleep) = (Box::pin(work), Box::pin(self.wait(time)));
        match select(work, sleep).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }

    /// Has another node do something, and waits for its answer. A request arrives once at most, and
    /// perhaps after nobody waits for it any more.
    pub(super) async fn call<T, F>(
        &self,
        to: NodeId,
        timeout: Micros,
        name: &'static str,
        handler: impl FnOnce(Process) -> F + Send + 'static,
    ) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let client = self.clone();
        let arrive = move |shared: &Shared| {
            let Some(server) = shared.process(to) else { return };
            let handled = handler(server.clone());
            server.clone().spawn(async move {
                let answer = handled.await;
                client.answer(&server, sender, answer);
            });
        };
        {
            let mut world = self.world();
            // A process that starts anew knows nothing of earlier connections.
            let owner = Some((to, world.node(to).life));
            match world.transmit(self.id, to) {
                Some(delay) => world.schedule(delay, owner, name, arrive),
                None => {
                    world.faults.hit(FaultKind::RequestLost);
                    world.schedule(SILENCE_MAX, None, "is forgotten", move |_| drop(arrive));
                }
            }
        }
        self.within(timeout, receiver).await?.ok()
    }

    /// Brings an answer to this process.
    fn answer<T: Send + 'static>(&self, server: &Process, to: oneshot::Sender<T>, answer: T) {
        let mut world = self.world();
        match world.transmit(server.id, self.id) {
            Some(delay) => {
                let arrive = move |_: &Shared| drop(to.send(answer));
                world.schedule(delay, Some(self.owner()), "hears an answer", arrive);
            }
            None => {
                world.faults.hit(FaultKind::AnswerLost);
                world.schedule(SILENCE_MAX, None, "is forgotten", move |_| drop((to, answer)));
            }
        }
    }
}

/// A world and what its nodes are doing.
pub(super) struct Run {
    pub(super) shared: Shared,
    tasks: Tasks,
}

impl Run {
    pub(super) fn new(world: World) -> Self {
        Self { shared: Shared(Arc::new(Mutex::new(world))), tasks: Tasks::default() }
    }

    /// Runs until a time, or until something is violated.
    pub(super) fn until(&mut self, end: Micros) -> Checked {
        loop {
            self.settle()?;
            let Some(event) = self.shared.lock().next(end) else { break };
            (event.act)(&self.shared);
        }
        self.shared.lock().now = end;
        Ok(())
    }

    /// Lets all tasks go on until each waits for an event.
    fn settle(&mut self) -> Checked {
        loop {
            let (begun, ended) = {
                let mut world = self.shared.lock();
                if let Some(violation) = world.violation.take() {
                    return Err(violation);
                }
                (std::mem::take(&mut world.begun), std::mem::take(&mut world.ended))
            };
            for owner in ended {
                self.tasks.end(owner);
            }
            let has_begun = !begun.is_empty();
            for (owner, work) in begun {
                self.tasks.begin(owner, work);
            }
            if !self.tasks.go_on() && !has_begun {
                return Ok(());
            }
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.tasks = Tasks::default();
        // What is left holds the world, and would keep it in memory.
        let mut world = self.shared.lock();
        let running: Vec<_> = world.nodes.iter_mut().map(|node| node.running.take()).collect();
        let left = (running, std::mem::take(&mut world.queue), std::mem::take(&mut world.begun));
        drop(world);
        drop(left);
    }
}
