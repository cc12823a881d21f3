//! Whether a front's message becomes an entry.

use alloc::vec::Vec;

use bytes::Bytes;

use super::Service;
use super::channels::{ChannelId, ChannelKind};
use super::entry::Cause;
use super::frame::Frame;
use super::keyed::without_fingerprint;
use super::process::{ProcessKind, Source};
use super::program::{Modules, Number};
use crate::limits::{ANSWERS_BYTES_MAX, BACKLOG_BYTES_MAX, CHANNELS_MAX, KEY_BYTES_MAX};

/// What a front passes on from a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inbound {
    /// The channel.
    pub channel: ChannelId,
    /// What it carries.
    pub kind: ChannelKind,
    /// The number of the message on the channel, from 1.
    pub sequence: u64,
    /// The front has the replies up to this one.
    pub received: u64,
    /// What makes the request the same as an earlier one.
    pub key: Option<Bytes>,
    /// The message. One without bytes only says what the front has.
    pub bytes: Bytes,
}

impl Inbound {
    /// Whether its front can only wait until a reply comes. Otherwise it goes on once the message is safe.
    pub fn awaits_reply(&self) -> bool {
        let is_whole_request = match self.kind {
            ChannelKind::Requests => !self.bytes.is_empty(),
            ChannelKind::Handler => matches!(Frame::decode(&self.bytes), Some(Frame::Request(_))),
            ChannelKind::Stream | ChannelKind::Command => false,
        };
        self.sequence == 0 || is_whole_request
    }
}

/// What becomes of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Entries have to be made for these causes, in this order.
    New(Vec<Cause>),
    /// It was taken before: its replies are there, or will be.
    Taken,
    /// The channel is not known any more, or a message before this one is missing. The client has to
    /// connect again.
    Broken,
    /// There are too many channels, or too many bytes wait.
    Overloaded,
    /// The channel is not made for the program that runs, which is this kind of process or none.
    OtherKind(Option<ProcessKind>),
}

impl<M: Modules> Service<M> {
    /// What is to be done about a client's message.
    pub fn deliver(&self, inbound: Inbound) -> Delivery {
        if inbound.kind.process().is_some() && Frame::decode(&inbound.bytes) == Some(Frame::Close) {
            return self.deliver_close(inbound.channel, inbound.kind);
        }
        let channels = &self.state.channels;
        let number = channels.number(inbound.channel);
        let known = number.and_then(|number| channels.get(number));
        let is_broken = match number {
            Some(number) => self.state.is_broken(number),
            // What was closed may be asked for again by who is late, and must not happen twice.
            None => inbound.sequence != 1 || channels.was_closed(inbound.channel),
        };
        if is_broken {
            return Delivery::Broken;
        }
        let taken = known.map_or(0, |known| known.taken);
        if inbound.sequence <= taken {
            return Delivery::Taken;
        }
        if inbound.kind.process() != self.process_kind() {
            return Delivery::OtherKind(self.process_kind());
        }
        let request = known.and_then(|known| known.request);
        let is_key_too_long =
            inbound.key.as_ref().is_some_and(|key| without_fingerprint(key).len() > KEY_BYTES_MAX);
        if inbound.sequence != taken + 1 || !is_in_turn(&inbound, request) || is_key_too_long {
            return Delivery::Broken;
        }
        let is_crowded = known.is_none() && channels.len() >= CHANNELS_MAX;
        if is_crowded || !self.has_room_for(&inbound.bytes, request.or(number)) {
            return Delivery::Overloaded;
        }
        let Inbound { channel: id, kind, received, key, bytes, .. } = inbound;
        let channel = number.unwrap_or(self.state.coming_number());
        let message = Cause::Message { channel, received, key, bytes };
        if known.is_some() {
            return Delivery::New([message].into());
        }
        Delivery::New([Cause::Open { id, kind }, message].into())
    }

    fn deliver_close(&self, id: ChannelId, kind: ChannelKind) -> Delivery {
        if let Some(channel) = self.state.channels.number(id) {
            return Delivery::New([Cause::Close { channel }].into());
        }
        if self.state.channels.was_closed(id) {
            return Delivery::Taken;
        }
        // Its first message may still come, and must find it closed.
        let channel = self.state.coming_number();
        Delivery::New([Cause::Open { id, kind }, Cause::Close { channel }].into())
    }

    fn has_room_for(&self, message: &Bytes, client: Option<Number>) -> bool {
        if message.is_empty() {
            return true;
        }
        if self.state.channels.bytes() >= ANSWERS_BYTES_MAX / 2 {
            return false;
        }
        let Some((process, state)) = self.process() else { return true };
        let backlog = &state.backlog;
        if backlog.bytes() < BACKLOG_BYTES_MAX {
            return true;
        }
        // The backlog may only shrink once the process has the bytes that it waits for.
        let is_read = |client| {
            let source = Source::Client(client);
            !backlog.is_arriving(client) && !backlog.has(source) && process.has_room(source)
        };
        match Frame::decode(message) {
            Some(Frame::Data(_)) => client.is_some_and(is_read),
            Some(Frame::End) => true,
            _ => false,
        }
    }
}

/// Whether a message may come next on a channel that has this request open.
fn is_in_turn(inbound: &Inbound, request: Option<Number>) -> bool {
    let Some(kind) = inbound.kind.process() else {
        return request.is_none() || inbound.bytes.is_empty();
    };
    let is_first = inbound.sequence == 1;
    match Frame::decode(&inbound.bytes) {
        Some(Frame::Request(_) | Frame::Head(_)) => {
            kind == ProcessKind::Handler && request.is_none()
        }
        Some(Frame::Connect(_)) => kind == ProcessKind::Command && is_first,
        Some(Frame::Data(_) | Frame::End | Frame::Close) => !is_first,
        None => inbound.bytes.is_empty(),
    }
}
