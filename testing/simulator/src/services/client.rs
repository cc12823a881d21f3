//! Clients with the fronts that they are connected to.
//!
//! A client asks one thing after the other. Its connection dies with the node that it ends at; then a
//! request with a key is repeated elsewhere until it is answered, and of another one nobody knows what
//! became of it.

use std::collections::VecDeque;

use bytes::Bytes;
use onefold_pair::{ChannelId, ChannelKind, Frame, Inbound, Mark, Reply, process::ProcessKind};
use onefold_types::NodeId;

use super::{
    coverage::Branch,
    event::{Asked, Asker, Event, Outcome, Packet, Process, weight},
    program::{ACCOUNTS, Act, Answer, Request, encode},
    world::World,
};
use crate::{
    clock::{MILLISECOND, Micros},
    random::Random,
    violation::{Checked, Violation, ensure},
};

/// How long a front waits before it asks again.
const PATIENCE: Micros = 600 * MILLISECOND;

/// How often a front asks for a request without a key.
const ATTEMPTS_MAX: u64 = 40;

pub(super) struct Client {
    random: Random,
    /// Raised with each step: what belongs to an earlier one says nothing.
    pub(super) turn: u64,
    connection: Option<Connection>,
    asks: Option<Asking>,
}

/// A client's connection, as its front knows it.
struct Connection {
    front: NodeId,
    process: Process,
    channel: ChannelId,
    kind: ChannelKind,
    /// Messages that the service took, and replies that came.
    sent: u64,
    received: u64,
    /// The node that its front takes for the primary.
    primary: NodeId,
}

/// A request without an answer.
struct Asking {
    op: u64,
    key: Option<Bytes>,
    bytes: Bytes,
    /// What is to be sent of it on the present connection.
    pieces: VecDeque<Bytes>,
    /// What has come of a streamed answer on it.
    streamed: Vec<u8>,
    attempts: u64,
    /// It was asked on an earlier connection.
    is_repeated: bool,
}

impl Client {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: Random::new(seed), turn: 0, connection: None, asks: None }
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.asks.is_none()
    }
}

impl World {
    /// The client's next step comes after a while.
    fn client_later(&mut self, client: usize, delay: Micros) {
        let turn = self.clients[client].turn;
        self.schedule(delay, Event::Client { client, turn });
    }

    fn is_connected(&self, client: usize) -> bool {
        self.clients[client].connection.as_ref().is_some_and(|connection| {
            let node = self.node(connection.front);
            node.running.is_some() && node.process == connection.process
        })
    }

    pub(super) fn client_turn(&mut self, client: usize, turn: u64) -> Checked {
        if self.clients[client].turn != turn {
            return Ok(());
        }
        self.clients[client].turn += 1;
        if !self.is_connected(client) && !self.connect(client)? {
            return Ok(());
        }
        if self.clients[client].asks.is_none() {
            if self.is_over {
                return Ok(());
            }
            self.begin_request(client);
        }
        let most = if self.is_healed { u64::MAX } else { ATTEMPTS_MAX };
        let asks = self.clients[client].asks.as_mut().expect("it asks");
        asks.attempts += 1;
        if asks.attempts > most {
            return self.disconnect(client);
        }
        if asks.attempts > 1 {
            self.look_for_primary(client);
        }
        self.send_piece(client);
        self.client_later(client, PATIENCE);
        Ok(())
    }

    /// Connects to some node that runs. Whether that went well.
    fn connect(&mut self, client: usize) -> Result<bool, Violation> {
        self.lose_connection(client);
        let running = self.nodes.iter().filter(|node| node.running.is_some());
        let running: Vec<NodeId> = running.map(|node| node.id).collect();
        if running.is_empty() {
            self.client_later(client, PATIENCE);
            return Ok(false);
        }
        let (streams, ids) = (self.plan.streams, self.ids());
        let this = &mut self.clients[client];
        let (front, primary) = (this.random.pick(&running), this.random.pick(&ids));
        let is_keyed = this.asks.as_ref().is_some_and(|asks| asks.key.is_some());
        let is_stream = !is_keyed && this.random.chance(streams);
        let process = self.node(front).process;
        let running = self.running(front).expect("it runs");
        running.channels += 1;
        let channel = ChannelId { front: running.front, number: running.channels };
        let kind = match self.plan.process {
            Some(ProcessKind::Handler) => ChannelKind::Handler,
            Some(ProcessKind::Command) => ChannelKind::Command,
            None if is_stream => ChannelKind::Stream,
            None => ChannelKind::Requests,
        };
        let connection =
            Connection { front, process, channel, kind, sent: 0, received: 0, primary };
        let this = &mut self.clients[client];
        this.connection = Some(connection);
        if let Some(asks) = &mut this.asks {
            (asks.is_repeated, asks.attempts) = (true, 0);
            asks.pieces = messages(kind, &asks.bytes, asks.bytes.len());
            asks.streamed.clear();
        }
        Ok(true)
    }

    /// The connection is gone. What was asked without a key may have happened or not.
    fn lose_connection(&mut self, client: usize) {
        let this = &mut self.clients[client];
        if this.connection.take().is_some()
            && this.asks.take_if(|asks| asks.key.is_none()).is_some()
        {
            self.coverage.hit(Branch::OutcomeUnknown);
        }
    }

    /// Closes the connection, and goes on with another one.
    fn disconnect(&mut self, client: usize) -> Checked {
        if let Some(Connection { front, channel, primary, .. }) = self.clients[client].connection {
            self.send(front, primary, Packet::Close(channel));
        }
        self.lose_connection(client);
        self.client_later(client, MILLISECOND);
        Ok(())
    }

    fn begin_request(&mut self, client: usize) {
        self.requests += 1;
        let (op, plan) = (self.requests, &self.plan);
        let this = &mut self.clients[client];
        let Connection { kind, sent, .. } = *this.connection.as_ref().expect("it is connected");
        let random = &mut this.random;
        let register = random.within(1..=plan.registers) as u8;
        let act = match random.within(0..=99) {
            0..20 => Act::Get(register),
            20..32 => Act::Put(register, op),
            32..36 => Act::Delete(register),
            36..44 => Act::CompareAndSwap(register, random.chance(500).then(|| op - op.min(3)), op),
            44..54 => Act::Swap(register, op),
            54..76 => Act::Transfer {
                from: random.within(0..=u64::from(ACCOUNTS) - 1) as u8,
                to: random.within(0..=u64::from(ACCOUNTS) - 1) as u8,
                amount: random.within(0..=200),
            },
            76..86 => Act::Sum,
            86..91 => Act::Draw,
            91..95 if plan.process.is_none() => Act::Look,
            _ => Act::Order,
        };
        let fails = plan.failing > 0 && random.chance(plan.failing);
        let bytes = random.within(plan.weight_max / 2..=plan.weight_max);
        let request = encode(&Request { op, act, fails, weight: weight(bytes) });
        let is_keyed = matches!(kind, ChannelKind::Requests | ChannelKind::Handler)
            && random.chance(plan.keyed);
        let key = is_keyed.then(|| Bytes::copy_from_slice(&op.to_le_bytes()));
        let (bytes, pieces) = match kind {
            ChannelKind::Requests => (Bytes::from(request), 1),
            ChannelKind::Handler => (Bytes::from(request), random.within(1..=2)),
            ChannelKind::Stream | ChannelKind::Command => {
                let length = (request.len() as u32).to_le_bytes();
                (Bytes::from([&length[..], &request].concat()), random.within(1..=2))
            }
        };
        let cut = if pieces == 1 {
            bytes.len()
        } else {
            random.within(1..=bytes.len() as u64 - 1) as usize
        };
        let mut pieces = messages(kind, &bytes, cut);
        if kind == ChannelKind::Command && sent == 0 {
            pieces.push_front(Frame::Connect(([192, 0, 2, 1], 1).into()).encode());
        }
        this.asks = Some(Asking {
            op,
            key,
            bytes,
            pieces,
            streamed: Vec::new(),
            attempts: 0,
            is_repeated: false,
        });
        let now = self.now;
        self.explain(|| {
            format!("client {client} asks {op}: {act:?}{}", if fails { ", to fail" } else { "" })
        });
        self.history.asked(op, act, fails, now);
    }

    /// Nobody answered a front: it looks who leads by now, as far as its node knows.
    fn look_for_primary(&mut self, client: usize) {
        let Some(front) = self.clients[client].connection.as_ref().map(|it| it.front) else {
            return;
        };
        let known = self.running(front).and_then(|running| running.supervisor.view());
        let other = self.random.pick(&self.ids());
        if let Some(connection) = &mut self.clients[client].connection {
            connection.primary = known.map_or(other, |view| view.primary);
        }
    }

    /// Gives the next piece of the request to the primary, as far as the front knows it; when all were taken,
    /// asks for the answer.
    fn send_piece(&mut self, client: usize) {
        let this = &mut self.clients[client];
        let (Some(connection), Some(asks)) = (&this.connection, &this.asks) else { return };
        let piece = asks.pieces.front();
        let inbound = Inbound {
            channel: connection.channel,
            kind: connection.kind,
            sequence: piece.map_or(0, |_| connection.sent + 1),
            received: connection.received,
            key: asks.key.clone(),
            bytes: piece.cloned().unwrap_or_default(),
        };
        let by = Asker { client, turn: this.turn, channel: connection.channel };
        let (front, primary) = (connection.front, connection.primary);
        self.send(front, primary, Packet::Message(Asked { by, inbound }));
    }

    /// The front of a client's connection heard what became of its message.
    pub(super) fn outcome(&mut self, to: Asker, outcome: Outcome) -> Checked {
        let Asker { client, turn, channel } = to;
        let ids = self.ids();
        let this = &mut self.clients[client];
        let is_present = this.turn == turn;
        let Some(connection) = this.connection.as_mut().filter(|it| it.channel == channel) else {
            return Ok(());
        };
        match outcome {
            Outcome::Replies(replies, life) => {
                let is_taken = is_present && replies.is_empty();
                if let Some(asks) = this.asks.as_mut().filter(|_| is_taken)
                    && asks.pieces.pop_front().is_some()
                {
                    connection.sent += 1;
                    this.turn += 1;
                    self.client_later(client, 1);
                    return Ok(());
                }
                replies.into_iter().try_for_each(|(sequence, mark, reply)| {
                    self.replied(client, channel, sequence, &reply, (mark, life))
                })
            }
            // What was said of an earlier message is no news.
            _ if !is_present => Ok(()),
            Outcome::NotHere(hint) => {
                let other = this.random.pick(&ids);
                connection.primary = hint.unwrap_or(other);
                this.turn += 1;
                let delay = this.random.within(1..=100) * MILLISECOND;
                self.client_later(client, delay);
                Ok(())
            }
            Outcome::Broken => {
                self.lose_connection(client);
                self.clients[client].turn += 1;
                self.client_later(client, MILLISECOND);
                Ok(())
            }
            Outcome::Overloaded => {
                ensure(false, "there is room for a few clients", || format!("client {client}"))
            }
        }
    }

    /// A reply came, perhaps once more.
    fn replied(
        &mut self,
        client: usize,
        channel: ChannelId,
        sequence: u64,
        reply: &Reply,
        (mark, life): (Mark, usize),
    ) -> Checked {
        let (now, think_time) = (self.now, self.plan.think_time);
        let this = &mut self.clients[client];
        let Some(connection) = this.connection.as_mut().filter(|it| it.channel == channel) else {
            return Ok(());
        };
        if sequence <= connection.received {
            return Ok(());
        }
        ensure(sequence == connection.received + 1, "no reply is missing", || {
            format!("client {client} got {sequence} after {}", connection.received)
        })?;
        connection.received = sequence;
        if *reply == Reply::NotKept {
            self.coverage.hit(Branch::OutcomeUnknown);
            this.asks = None;
        }
        if matches!(reply, Reply::End | Reply::Interrupted(_) | Reply::NotKept) {
            self.clients[client].turn += 1;
            return self.disconnect(client);
        }
        let Some(mut asks) = this.asks.take() else {
            return ensure(false, "only who asks is answered", || format!("client {client}"));
        };
        // Whoever is answered was heard.
        connection.sent += std::mem::take(&mut asks.pieces).len() as u64;
        this.turn += 1;
        if connection.kind == ChannelKind::Handler && !reply.ends_request() {
            asks.streamed.extend_from_slice(reply.payload());
            this.asks = Some(asks);
            self.coverage.hit(Branch::Streamed);
            self.client_later(client, 1);
            return Ok(());
        }
        let delay = this.random.within(1..=2 * think_time);
        let is_leaving = this.random.chance(100);
        if asks.is_repeated {
            self.coverage.hit(Branch::KeyRepeated);
        }
        let answer = match reply {
            Reply::Failed(_) => None,
            Reply::Complete => Some(&asks.streamed[..]),
            reply => Some(reply.payload()),
        };
        let answer = answer.map(|bytes| Answer::decode(bytes).expect("programs answer well"));
        self.explain(|| format!("client {client} is answered {}: {answer:?}", asks.op));
        self.longest_pause = self.longest_pause.max(now - self.answered_at);
        self.answered_at = now;
        self.history.answered(asks.op, answer, mark, life, now)?;
        if is_leaving {
            self.disconnect(client)?;
        }
        self.client_later(client, delay);
        Ok(())
    }
}

/// The messages that carry a request which is cut at a place, or at its end.
fn messages(kind: ChannelKind, request: &Bytes, cut: usize) -> VecDeque<Bytes> {
    let first = request.slice(..cut);
    let rest = request.slice(cut..);
    let pieces = [first.clone(), rest.clone()].into_iter().filter(|piece| !piece.is_empty());
    let frames = match kind {
        ChannelKind::Requests | ChannelKind::Stream => return pieces.collect(),
        ChannelKind::Command => pieces.map(Frame::Data).collect(),
        ChannelKind::Handler if rest.is_empty() => vec![Frame::Request(first)],
        ChannelKind::Handler => vec![Frame::Head(first), Frame::Data(rest), Frame::End],
    };
    frames.iter().map(Frame::encode).collect()
}
