//! Clients: each does one thing after the other, through any node, and tries again under the same
//! sequence number until it has an answer or gives up.

use onefold_checker::{
    history::Action,
    linearizability::{RegisterInput, RegisterOutput},
};
use onefold_types::{NodeId, SessionId, SessionTag};

use super::{
    clock::{MILLISECOND, Micros, SECOND},
    coverage::{Branch, FaultKind},
    event::{Ask, Event, Freshness, Outcome, Query, Request},
    history::{Asked, OpId, Seen, command, key_bytes, value_of},
    world::World,
};
use crate::violation::{Checked, Violation};

/// Operations of one burst of a client, after which it is silent for long.
const BURST_MAX: u64 = 30;

/// One client.
#[derive(Debug)]
pub(super) struct Client {
    session: SessionId,
    /// Operations that it began.
    number: u64,
    current: Option<Attempted>,
    /// Only the latest turn that was scheduled counts.
    turn: u64,
    /// Operations until it is silent.
    burst: u64,
    /// What it saw last of each key: (group, key, value).
    known: Vec<(usize, u64, Option<u64>)>,
    /// The groups that it asks for something in the end.
    probes: Vec<usize>,
    last_node: Option<NodeId>,
}

/// The operation that a client waits for.
#[derive(Debug)]
struct Attempted {
    op: OpId,
    request: Request,
    freshness: Freshness,
    began: Micros,
    /// Requests sent, and those of them that were refused for certain.
    sent: u64,
    refused: u64,
}

impl Request {
    /// Whether it may be sent more than once: it is read, or executed once at most.
    fn may_repeat(&self) -> bool {
        !matches!(self.ask, Ask::Write { tag: None, .. })
    }
}

impl Client {
    pub(super) fn new(session: u64) -> Self {
        Self {
            session: SessionId(session),
            number: 0,
            current: None,
            turn: 0,
            burst: 1,
            known: Vec::new(),
            probes: Vec::new(),
            last_node: None,
        }
    }

    pub(super) fn session(&self) -> SessionId {
        self.session
    }

    /// Whether it waits for an answer.
    pub(super) fn is_busy(&self) -> bool {
        self.current.is_some() || !self.probes.is_empty()
    }

    /// It is to write to each group once more.
    pub(super) fn probe(&mut self, groups: usize) {
        self.probes = (0..groups).collect();
    }

    fn learn(&mut self, group: usize, key: u64, value: Option<u64>) {
        match self.known.iter_mut().find(|(g, k, _)| (*g, *k) == (group, key)) {
            Some(known) => known.2 = value,
            None => self.known.push((group, key, value)),
        }
    }

    fn knows(&self, group: usize, key: u64) -> Option<u64> {
        let known = self.known.iter().find(|(g, k, _)| (*g, *k) == (group, key));
        known.and_then(|(_, _, value)| *value)
    }
}

impl World {
    /// All clients begin.
    pub(super) fn wake_clients(&mut self) {
        for client in 0..self.clients.len() {
            let delay = self.random.within(0..=2 * self.plan.think_time);
            self.plan_turn(client, delay);
        }
    }

    fn plan_turn(&mut self, client: usize, delay: Micros) {
        let state = &mut self.clients[client];
        state.turn += 1;
        let turn = state.turn;
        self.schedule(delay, Event::Client { client, turn });
    }

    /// A client begins, tries again, or gives up.
    pub(super) fn client_turn(&mut self, client: usize, turn: u64) -> Checked {
        if self.clients[client].turn != turn {
            return Ok(());
        }
        let (request_timeout, is_healed) = (self.plan.request_timeout, self.is_healed);
        let Some(current) = &self.clients[client].current else {
            let group = if is_healed {
                self.clients[client].probes.pop()
            } else {
                Some(self.random.within(0..=self.plan.groups as u64 - 1) as usize)
            };
            if let Some(group) = group {
                self.begin_operation(client, group);
                self.attempt(client);
            }
            return Ok(());
        };
        if !is_healed && self.now >= current.began + request_timeout {
            self.give_up(client)?;
            self.think(client);
            return Ok(());
        }
        if !current.request.may_repeat() && current.sent > current.refused {
            // Nobody knows whether it was done, and it must not be done twice.
            self.give_up(client)?;
            self.think(client);
            return Ok(());
        }
        self.attempt(client);
        Ok(())
    }

    /// The client does nothing for a while.
    fn think(&mut self, client: usize) {
        let state = &mut self.clients[client];
        state.burst = state.burst.saturating_sub(1);
        let is_over = state.burst == 0;
        if is_over {
            state.burst = self.random.within(1..=BURST_MAX);
        }
        let mut delay = self.random.within(1..=2 * self.plan.think_time);
        if !self.is_healed && is_over && self.plan.lull > 0 {
            delay += self.random.within(1..=2 * self.plan.lull);
        }
        self.plan_turn(client, delay);
    }

    /// Draws what the client does next.
    fn begin_operation(&mut self, client: usize, group: usize) {
        let key = self.random.within(0..=self.plan.keys - 1);
        let state = &mut self.clients[client];
        state.number += 1;
        let op = OpId { client: client as u32, number: state.number };
        if self.plan.is_store(group) {
            let (ask, freshness) = self.ask_of_store(group, op);
            let request = Request { op, group, ask };
            let (began, sent, refused) = (self.now, 0, 0);
            self.clients[client].current =
                Some(Attempted { op, request, freshness, began, sent, refused });
            return;
        }
        let state = &mut self.clients[client];
        let value = u64::from(op.client) << 32 | op.number;
        let known = state.knows(group, key);
        let mut freshness = Freshness::Linearizable;
        let input = if !self.is_healed && self.random.chance(self.plan.reads) {
            freshness = match self.random.within(0..=9) {
                0..=5 => Freshness::Linearizable,
                6..=8 => Freshness::Bounded(self.random.within(1..=4) * SECOND),
                _ => Freshness::Local,
            };
            RegisterInput::Get
        } else {
            match self.random.within(0..=9) {
                0..=3 => RegisterInput::Put(value),
                4 => RegisterInput::Delete,
                5..=7 => RegisterInput::CompareAndSwap { expected: known, new: value },
                _ => RegisterInput::Swap(value),
            }
        };
        let ask = match input {
            RegisterInput::Get => Ask::Read { query: Query::Key(key_bytes(key)), freshness },
            _ => Ask::Write {
                tag: Some(SessionTag {
                    session: self.clients[client].session,
                    sequence: op.number,
                    acknowledged_below: op.number,
                }),
                command: command(key, input, self.plan.value_bytes_max),
            },
        };
        let floor = self.history.floor(group);
        self.history.begins(op, Asked { group, key, input, called: self.now, floor });
        self.clients[client].current = Some(Attempted {
            op,
            request: Request { op, group, ask },
            freshness,
            began: self.now,
            sent: 0,
            refused: 0,
        });
    }

    /// Has an idle client send an action to a chosen node. If it is refused there, or hears nothing
    /// for some seconds, it goes on as any client does.
    pub(super) fn begin_at(&mut self, client: usize, node: NodeId, group: usize, action: Action) {
        let state = &mut self.clients[client];
        state.number += 1;
        state.last_node = Some(node);
        let op = OpId { client: client as u32, number: state.number };
        let (ask, freshness) = self.ask_for_action(group, op, action);
        let request = Request { op, group, ask };
        self.schedule(MILLISECOND, Event::Request { node, request: Box::new(request.clone()) });
        self.clients[client].current =
            Some(Attempted { op, request, freshness, began: self.now, sent: 1, refused: 0 });
        self.plan_turn(client, 3 * SECOND);
    }

    /// A client gives its operation up at once, and rests.
    pub(super) fn abandon(&mut self, client: usize) -> Checked {
        self.give_up(client)?;
        self.think(client);
        Ok(())
    }

    /// Sends the current operation to some node, and looks again after a while.
    fn attempt(&mut self, client: usize) {
        let serving = self.serving();
        let mut node = self.random.pick(&serving);
        let state = &mut self.clients[client];
        let Some(current) = state.current.as_mut() else { return };
        // Most stay with the node that answered last.
        if let Some(last) = state.last_node.filter(|last| serving.contains(last))
            && current.sent == 0
            && self.random.chance(700)
        {
            node = last;
        }
        state.last_node = Some(node);
        current.sent += 1;
        let request = current.request.clone();
        let delay = self.random.within(1..=5 * MILLISECOND);
        let is_faulty = !self.is_healed;
        if is_faulty && self.random.chance(10) {
            self.faults.hit(FaultKind::RequestLost);
        } else {
            if is_faulty && request.may_repeat() && self.random.chance(10) {
                self.faults.hit(FaultKind::RequestDuplicated);
                let late = self.random.within(1..=3 * SECOND);
                let request = Box::new(request.clone());
                self.schedule(late, Event::Request { node, request });
                // What one copy is refused the other may get.
                let current = self.clients[client].current.as_mut().expect("it attempts");
                current.sent += 1;
            }
            self.schedule(delay, Event::Request { node, request: Box::new(request) });
        }
        let timeout = self.random.within(500..=2_000) * MILLISECOND;
        self.plan_turn(client, timeout);
    }

    fn give_up(&mut self, client: usize) -> Checked {
        let state = &mut self.clients[client];
        state.last_node = None;
        let Some(current) = state.current.take() else { return Ok(()) };
        let is_refused = current.sent == current.refused;
        if !is_refused {
            self.coverage.hit(Branch::OutcomeUnknown);
        }
        let group = current.request.group;
        if self.plan.is_store(group) {
            let node = NodeId(0);
            self.accounts[group].given_up(current.op, node, is_refused, self.now);
            return Ok(());
        }
        self.history.given_up(current.op, is_refused)
    }

    /// An answer reaches a client.
    pub(super) fn answered(&mut self, op: OpId, node: NodeId, outcome: Outcome) -> Checked {
        let client = op.client as usize;
        let Some(current) = &self.clients[client].current else { return Ok(()) };
        if current.op != op {
            return Ok(());
        }
        let (group, freshness) = (current.request.group, current.freshness);
        let retried_since = (current.sent > 1).then_some(current.began);
        if let (Outcome::Written(_), Some(began)) = (&outcome, retried_since) {
            self.count_retried_write(group, began);
        }
        match outcome {
            outcome @ (Outcome::Written(_) | Outcome::Answered(_)) if self.plan.is_store(group) => {
                self.store_answered(group, op, node, outcome)?;
            }
            Outcome::Answered(_) => unreachable!("only stores answer so"),
            Outcome::Written(answer) => {
                self.history.written(op, &answer, self.now)?;
                self.learn_from(client, op);
            }
            Outcome::Read { revision, value } => {
                let value = value.and_then(|value| value_of(&value));
                let seen = Seen { revision, output: RegisterOutput::Value(value) };
                let key = self.history.key_of(op);
                match freshness {
                    Freshness::Linearizable => self.history.read(op, seen, self.now)?,
                    // By a clock that may be slow.
                    Freshness::Bounded(lag) => {
                        self.history.stale_read(op, seen, Some(lag + lag / 4))?;
                    }
                    Freshness::Local => self.history.stale_read(op, seen, None)?,
                }
                self.clients[client].learn(group, key, value);
            }
            Outcome::Refused => {
                self.clients[client].current.as_mut().expect("it waits").refused += 1;
                let pause = self.random.within(20..=400) * MILLISECOND;
                self.plan_turn(client, pause);
                return Ok(());
            }
            Outcome::Unknown => {
                let pause = self.random.within(20..=400) * MILLISECOND;
                self.plan_turn(client, pause);
                return Ok(());
            }
            Outcome::Trimmed => {
                // Only a later operation of the session can have trimmed it.
                return Err(Violation {
                    invariant: "a client that waits gets its answer",
                    detail: format!("{op} was trimmed"),
                });
            }
        }
        self.clients[client].current = None;
        self.think(client);
        Ok(())
    }

    fn learn_from(&mut self, client: usize, op: OpId) {
        let (group, key, value) = self.history.value_after(op);
        self.clients[client].learn(group, key, value);
    }

    /// An answer leaves for a client.
    pub(super) fn answer_client(&mut self, op: OpId, outcome: Outcome) {
        let node = self.clients[op.client as usize].last_node.unwrap_or_default();
        if !self.is_healed && self.random.chance(10) {
            self.faults.hit(FaultKind::AnswerLost);
            return;
        }
        let delay = self.random.within(1..=5 * MILLISECOND);
        self.schedule(delay, Event::Answer { op, node, outcome: Box::new(outcome) });
    }
}
