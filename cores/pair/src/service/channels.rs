//! Connections between clients and a service that outlive its primary.
//!
//! A client's connection ends at some node, the channel's front, which numbers the messages of both
//! directions. The service's side is replicated state: what was taken, and what the front has not got
//! yet. So a front that is answered by nobody asks the next primary, and nothing is done twice or lost.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::aging::Aging;
use super::digest::{Digested, fold, fold_all};
use super::process::ProcessKind;
use super::program::Number;
use crate::Position;
use crate::limits::{ANSWERS_BYTES_MAX, CHANNEL_BYTES_MAX, CLOSED_MAX, CLOSED_MS};

/// What a front calls one of its channels. Never used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChannelId {
    /// The front, drawn at random when its process started.
    pub front: u64,
    /// The channel among those of the front.
    pub number: u64,
}

/// What a channel carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChannelKind {
    /// HTTP requests, each with one answer, one after the other.
    Requests,
    /// Bytes, either way at any time.
    Stream,
    /// Requests for a handler, one after the other, as [`Frame`](super::Frame)s. Of format level 4.
    Handler,
    /// One connection to a command, as frames. Of format level 4.
    Command,
}

impl ChannelKind {
    /// The kind of process that it leads to, or `None` for a program that is written for events.
    pub const fn process(self) -> Option<ProcessKind> {
        match self {
            Self::Requests | Self::Stream => None,
            Self::Handler => Some(ProcessKind::Handler),
            Self::Command => Some(ProcessKind::Command),
        }
    }
}

/// Something for a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// These bytes.
    Bytes(Bytes),
    /// The program could not handle the request, which changed nothing.
    Failed(String),
    /// The service closes the connection.
    End,
    /// The head of a streamed answer. This reply and those below are of format level 4.
    Head(Bytes),
    /// The next bytes of a streamed answer, or of a command's connection.
    Piece(Bytes),
    /// A streamed answer is complete, or a command has half-closed its connection.
    Complete,
    /// The front may send [frames](super::Frame::cost) for so many more bytes.
    Credit(usize),
    /// The channel is cut off for this reason, and the client may try again on another.
    Interrupted(String),
    /// A request with this key reached the program before, and its answer is not kept.
    NotKept,
}

impl Reply {
    /// The bytes or the text that it carries.
    pub fn payload(&self) -> &[u8] {
        match self {
            Self::Bytes(bytes) | Self::Head(bytes) | Self::Piece(bytes) => bytes,
            Self::Failed(reason) | Self::Interrupted(reason) => reason.as_bytes(),
            Self::End | Self::Complete | Self::Credit(_) | Self::NotKept => &[],
        }
    }

    /// Whether a request that gets it gets nothing more.
    pub const fn ends_request(&self) -> bool {
        !matches!(self, Self::Head(_) | Self::Piece(_) | Self::Credit(_))
    }

    pub(super) fn len(&self) -> usize {
        self.payload().len()
    }
}

/// A reply that waits until its front has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(into = "(u64, Position, Reply)", from = "(u64, Position, Reply)")]
pub(super) struct Waiting {
    /// Its number on the channel, from 1.
    pub(super) sequence: u64,
    /// The entry that caused it.
    pub(super) position: Position,
    pub(super) reply: Reply,
    /// Of the reply.
    digest: u64,
}

impl From<(u64, Position, Reply)> for Waiting {
    fn from((sequence, position, reply): (u64, Position, Reply)) -> Self {
        let digest = reply.digest();
        Self { sequence, position, reply, digest }
    }
}

impl From<Waiting> for (u64, Position, Reply) {
    fn from(waiting: Waiting) -> Self {
        (waiting.sequence, waiting.position, waiting.reply)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Channel {
    pub(super) id: ChannelId,
    pub(super) kind: ChannelKind,
    /// Messages that were taken.
    pub(super) taken: u64,
    /// Replies that were made.
    made: u64,
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    /// The service closed it, or its client read too slowly.
    pub(super) is_ended: bool,
    /// The request that waits for an answer.
    pub(super) request: Option<Number>,
}

/// What a service knows of its clients.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Channels {
    /// A checkpoint shares each of them until it changes.
    channels: BTreeMap<Number, Arc<Channel>>,
    ids: BTreeMap<ChannelId, Number>,
    /// The channels of the requests that wait for an answer.
    requests: BTreeMap<Number, Number>,
    /// Those that were closed lately: a message of theirs that comes late opens none anew.
    closed: Aging<ChannelId, ()>,
    bytes: usize,
}

impl Channels {
    pub(super) fn len(&self) -> usize {
        self.channels.len()
    }

    /// Bytes of all replies that wait.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn open(&mut self, number: Number, id: ChannelId, kind: ChannelKind) {
        let channel = Channel {
            id,
            kind,
            taken: 0,
            made: 0,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            is_ended: false,
            request: None,
        };
        self.channels.insert(number, Arc::new(channel));
        self.ids.insert(id, number);
    }

    pub(super) fn number(&self, id: ChannelId) -> Option<Number> {
        self.ids.get(&id).copied()
    }

    pub(super) fn get(&self, number: Number) -> Option<&Channel> {
        self.channels.get(&number).map(|channel| &**channel)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (Number, &Channel)> {
        self.channels.iter().map(|(number, channel)| (*number, &**channel))
    }

    /// Whether a channel was there and is no more.
    pub(super) fn was_closed(&self, id: ChannelId) -> bool {
        self.closed.get(&id).is_some()
    }

    /// Removes a channel, and says what it was.
    pub(super) fn close(&mut self, number: Number, now_ms: u64) -> Option<Arc<Channel>> {
        let channel = self.channels.remove(&number)?;
        self.ids.remove(&channel.id);
        self.bytes -= channel.waiting_bytes;
        if let Some(request) = channel.request {
            self.requests.remove(&request);
        }
        let is_full = self.closed.len() >= CLOSED_MAX;
        let is_due = |at_ms| is_full || now_ms.saturating_sub(at_ms) >= CLOSED_MS;
        self.closed.remove_oldest(is_due);
        self.closed.put(channel.id, (), now_ms);
        Some(channel)
    }

    /// Takes the next message of a channel, whose front has the replies up to `received`. Says how many
    /// bytes of pieces that acknowledges.
    pub(super) fn take(&mut self, number: Number, received: u64) -> usize {
        let Some(channel) = self.channels.get_mut(&number) else { return 0 };
        let channel = Arc::make_mut(channel);
        channel.taken += 1;
        let mut delivered_bytes = 0;
        while let Some(had) = channel.waiting.pop_front_if(|it| it.sequence <= received) {
            channel.waiting_bytes -= had.reply.len();
            self.bytes -= had.reply.len();
            if let Reply::Piece(piece) = &had.reply {
                delivered_bytes += piece.len();
            }
        }
        delivered_bytes
    }

    /// The message that was taken last wants an answer; `request` is what the program calls it.
    pub(super) fn ask(&mut self, number: Number, request: Number) {
        if let Some(channel) = self.channels.get_mut(&number) {
            Arc::make_mut(channel).request = Some(request);
            self.requests.insert(request, number);
        }
    }

    /// Whether a request waits for an answer.
    pub(super) fn is_asked(&self, request: Number) -> bool {
        self.requests.contains_key(&request)
    }

    /// Whether there is room for another reply.
    pub(super) fn has_room(&self, reply: &Reply) -> bool {
        reply.len() <= CHANNEL_BYTES_MAX && self.bytes + reply.len() <= ANSWERS_BYTES_MAX
    }

    /// Gives a reply to whom the program calls `to`; says on which channel, and under which number. Nobody
    /// gets it if that is closed or answered. Whoever reads too slowly is cut off.
    pub(super) fn reply(
        &mut self,
        to: Number,
        reply: Reply,
        position: Position,
    ) -> Option<(ChannelId, u64, Reply)> {
        let asking = self.requests.get(&to).copied();
        let number = asking.unwrap_or(to);
        let channel = self.channels.get(&number)?;
        let is_of_requests = matches!(channel.kind, ChannelKind::Requests | ChannelKind::Handler);
        if channel.is_ended || (asking.is_none() && is_of_requests) {
            return None;
        }
        let fits =
            self.has_room(&reply) && channel.waiting_bytes + reply.len() <= CHANNEL_BYTES_MAX;
        let channel = Arc::make_mut(self.channels.get_mut(&number)?);
        if reply.ends_request() {
            // Otherwise the request stays with its channel, whose close tells the process.
            self.requests.remove(&to);
            channel.request = None;
        }
        let reply = match channel.kind.process() {
            _ if fits => reply,
            Some(_) => Reply::Interrupted("too many bytes wait for the service's clients".into()),
            None => Reply::End,
        };
        channel.is_ended = matches!(reply, Reply::End | Reply::Interrupted(_));
        channel.made += 1;
        channel.waiting_bytes += reply.len();
        self.bytes += reply.len();
        channel.waiting.push_back((channel.made, position, reply.clone()).into());
        Some((channel.id, channel.made, reply))
    }

    /// The replies on a channel behind one that its front has.
    pub(super) fn behind(&self, number: Number, received: u64) -> impl Iterator<Item = &Waiting> {
        let waiting = self.channels.get(&number).into_iter().flat_map(|it| &it.waiting);
        waiting.skip_while(move |it| it.sequence <= received)
    }
}

impl Digested for ChannelId {
    fn digest(&self) -> u64 {
        fold([self.front, self.number])
    }
}

impl Digested for Reply {
    fn digest(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.digest(),
            Self::Failed(reason) => !reason.as_str().digest(),
            Self::End => 1,
            Self::Head(bytes) => fold([2, bytes.digest()]),
            Self::Piece(bytes) => fold([3, bytes.digest()]),
            Self::Complete => 4,
            Self::Credit(bytes) => fold([5, *bytes as u64]),
            Self::Interrupted(reason) => fold([6, reason.as_str().digest()]),
            Self::NotKept => 7,
        }
    }
}

impl Digested for Waiting {
    fn digest(&self) -> u64 {
        fold([self.sequence, self.position.0, self.digest])
    }
}

impl Digested for Channel {
    fn digest(&self) -> u64 {
        let Self { id, kind, taken, made, waiting, waiting_bytes, is_ended, request } = self;
        fold([
            id.digest(),
            *kind as u64,
            *taken,
            *made,
            fold_all(waiting),
            *waiting_bytes as u64,
            u64::from(*is_ended),
            request.map_or(0, |request| request.0),
        ])
    }
}

impl Digested for Channels {
    fn digest(&self) -> u64 {
        let numbers = self.channels.keys().map(|number| number.0);
        fold([
            fold_all(numbers),
            fold_all(self.channels.values().map(|channel| &**channel)),
            self.closed.digest(),
            self.bytes as u64,
        ])
    }
}
