//! The requests and connections of a process: frames become its inputs, and its outputs become replies.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::backlog::Backlog;
use super::calls::Calls;
use super::channels::Reply;
use super::frame::Frame;
use super::keyed::Known;
use super::process::{Input, ProcessKind, Source};
use super::program::Number;
use super::turn::Turn;
use crate::limits::{CREDIT_BYTES_MIN, DETACHED_MS, KEYED_STREAM_BYTES_MAX, PIECE_BYTES_MAX};

/// What a service with a process has beside the state of every service.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProcessState {
    pub(super) kind: ProcessKind,
    /// The requests or connections that the process has not ended.
    clients: BTreeMap<Number, Client>,
    pub(super) backlog: Backlog,
    pub(super) calls: Calls,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Client {
    /// All of its input is logged.
    is_complete: bool,
    /// Bytes that the process has taken, and for which the front has no credit yet.
    consumed_bytes: usize,
    /// Bytes that have reached the front, and of which the process does not know yet.
    delivered_bytes: usize,
    /// A streamed answer so far, for whoever repeats the request's key.
    recording: Option<Vec<u8>>,
    /// The service's age when the client left a request with a key, which goes on without it.
    detached_ms: Option<u64>,
}

impl ProcessState {
    pub(super) fn new(kind: ProcessKind) -> Self {
        Self {
            kind,
            clients: BTreeMap::new(),
            backlog: Backlog::default(),
            calls: Calls::default(),
        }
    }

    /// How many requests or connections wait for the process, or are being served.
    pub(super) fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Whether the process may be given another client. A handler has one at a time: a request that it has
    /// not seen can be given up without a trace, and outlasts a restart.
    pub(super) fn admits(&self) -> bool {
        self.kind == ProcessKind::Command || self.clients.len() == self.backlog.arrivals()
    }

    /// Takes the next message of a channel.
    pub(super) fn receive(
        &mut self,
        turn: &mut Turn<'_>,
        channel: Number,
        received: u64,
        key: Option<&Bytes>,
        message: &Bytes,
    ) {
        let delivered_bytes = turn.state.channels.take(channel, received);
        let Some(known) = turn.state.channels.get(channel).filter(|known| !known.is_ended) else {
            return;
        };
        let number = known.request.unwrap_or(channel);
        let mut client = self.clients.get_mut(&number);
        if let Some(client) = &mut client
            && let Some(bytes) = gather(&mut client.delivered_bytes, delivered_bytes)
        {
            self.backlog.push(Input::Delivered(number, bytes));
        }
        match (Frame::decode(message), client) {
            (Some(Frame::Request(message)), _) => self.ask(turn, channel, key, message, true),
            (Some(Frame::Head(message)), _) => self.ask(turn, channel, key, message, false),
            (Some(Frame::Connect(address)), _) => {
                self.clients.insert(channel, Client::default());
                self.backlog.push(Input::Opened(channel, address));
            }
            (Some(Frame::Data(bytes)), Some(_)) => self.backlog.push(Input::Data(number, bytes)),
            (Some(Frame::End), Some(client)) => {
                client.is_complete = true;
                self.backlog.push(Input::End(number));
            }
            // The rest of a request that is answered or repeats another, or a mere acknowledgement.
            _ => {}
        }
    }

    fn ask(
        &mut self,
        turn: &mut Turn<'_>,
        channel: Number,
        key: Option<&Bytes>,
        message: Bytes,
        is_complete: bool,
    ) {
        let state = &mut *turn.state;
        let number = state.next_number();
        state.channels.ask(channel, number);
        match key.map_or(Known::No, |key| state.answers.ask_process(key, number, state.age_ms)) {
            Known::No => {
                self.clients.insert(number, Client { is_complete, ..Client::default() });
                self.backlog.push(Input::Request { number, message, is_complete });
            }
            Known::Open => {}
            Known::Answered(reply) => turn.reply_only(number, reply),
            Known::Refused(reason) => turn.reply_only(number, Reply::Failed(reason.to_string())),
        }
    }

    /// The process has taken bytes of a client, whose front may send as many more.
    pub(super) fn credit(&mut self, turn: &mut Turn<'_>, number: Number, bytes: &[u8]) {
        if let Some(client) = self.clients.get_mut(&number).filter(|client| !client.is_complete)
            && let Some(bytes) = gather(&mut client.consumed_bytes, Frame::cost(bytes))
        {
            turn.reply_only(number, Reply::Credit(bytes));
        }
    }

    /// The client of a channel is gone.
    pub(super) fn close(&mut self, turn: &mut Turn<'_>, channel: Number) {
        let age_ms = turn.state.age_ms;
        let Some(closed) = turn.state.channels.close(channel, age_ms) else { return };
        let number = closed.request.unwrap_or(channel);
        let has_key = turn.state.answers.leave(number, age_ms);
        let Some(client) = self.clients.get_mut(&number) else { return };
        if self.backlog.is_arriving(number) {
            self.interrupt(turn, number, "the first request with this key was given up");
        } else if has_key && client.is_complete {
            client.detached_ms = Some(age_ms);
        } else {
            self.cut_off(turn, number);
        }
    }

    /// Passes on a whole answer.
    pub(super) fn answer(&mut self, turn: &mut Turn<'_>, number: Number, answer: Bytes) {
        if self.finish(number).is_some() {
            turn.reply(number, &Reply::Bytes(answer));
        }
    }

    /// Passes on the head of a streamed answer.
    pub(super) fn head(&mut self, turn: &mut Turn<'_>, number: Number, head: Bytes) {
        let Some(client) = self.clients.get_mut(&number) else { return };
        if turn.state.answers.is_open(number) {
            client.recording = Some(head.to_vec());
        }
        // However long the handler took until now, its answer gets the whole time.
        client.detached_ms = client.detached_ms.map(|_| turn.state.age_ms);
        turn.reply_only(number, Reply::Head(head));
    }

    /// Passes on bytes of a connection, or of an answer's body.
    pub(super) fn send(&mut self, turn: &mut Turn<'_>, number: Number, mut bytes: Bytes) {
        let Some(client) = self.clients.get_mut(&number) else { return };
        let is_too_long = |kept: &mut Vec<u8>| kept.len() + bytes.len() > KEYED_STREAM_BYTES_MAX;
        if client.recording.take_if(is_too_long).is_some() {
            turn.settle_key(number, &Reply::NotKept);
        }
        if let Some(recording) = &mut client.recording {
            recording.extend_from_slice(&bytes);
        }
        if let Some(detached_ms) = client.detached_ms {
            // An endless answer for nobody would occupy the handler for ever.
            if client.recording.is_none() || turn.state.age_ms - detached_ms >= DETACHED_MS {
                self.cut_off(turn, number);
            }
            return;
        }
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(PIECE_BYTES_MAX));
            turn.reply_only(number, Reply::Piece(piece));
        }
    }

    /// Ends the output of a connection, which stays open for input.
    pub(super) fn half_close(&self, turn: &mut Turn<'_>, number: Number) {
        if self.clients.contains_key(&number) {
            turn.reply_only(number, Reply::Complete);
        }
    }

    /// Completes a streamed answer, or closes a connection.
    pub(super) fn end(&mut self, turn: &mut Turn<'_>, number: Number) {
        let Some(client) = self.finish(number) else { return };
        if let Some(recording) = client.recording {
            turn.settle_key(number, &Reply::Bytes(recording.into()));
        }
        let last = match self.kind {
            ProcessKind::Handler => Reply::Complete,
            ProcessKind::Command => Reply::End,
        };
        turn.reply_only(number, last);
    }

    /// Fails a client. Its key is free again only if what the request did is undone.
    pub(super) fn fail(
        &mut self,
        turn: &mut Turn<'_>,
        number: Number,
        reason: String,
        is_undone: bool,
    ) {
        if self.finish(number).is_none() {
            return;
        }
        let failed = Reply::Failed(reason);
        if is_undone {
            turn.free_key(number, &failed);
        }
        turn.reply(number, &failed);
        if self.kind == ProcessKind::Command {
            turn.reply_only(number, Reply::End);
        }
    }

    /// Fails a request whose answer has begun. What it did stays, so its key stays used.
    pub(super) fn break_off(&mut self, turn: &mut Turn<'_>, number: Number, reason: String) {
        if self.finish(number).is_some() {
            turn.settle_key(number, &Reply::NotKept);
            turn.reply_only(number, Reply::Failed(reason));
        }
    }

    /// Keeps the keys of the answers that have begun, since a successor gets the files that their requests wrote.
    pub(super) fn settle_begun_answers(&mut self, turn: &mut Turn<'_>) {
        for (number, client) in &mut self.clients {
            if client.recording.take().is_some() {
                turn.settle_key(*number, &Reply::NotKept);
            }
        }
    }

    /// Another process of the same kind takes over. It gets the clients that this one never saw.
    pub(super) fn pass_on(&mut self, turn: &mut Turn<'_>, reason: &str) {
        let known = self.clients.keys().filter(|number| !self.backlog.is_arriving(**number));
        for number in known.copied().collect::<Vec<_>>() {
            self.interrupt(turn, number, reason);
        }
        self.backlog.keep_only_arrivals();
        self.calls = Calls::default();
    }

    /// Ends a client of which no trace stays, so that it can try again.
    fn interrupt(&mut self, turn: &mut Turn<'_>, number: Number, reason: &str) {
        self.remove(number);
        let interrupted = Reply::Interrupted(reason.to_string());
        turn.free_key(number, &interrupted);
        turn.reply_only(number, interrupted);
    }

    /// Tells the process that a client is gone. It may have done the request, so the key stays used.
    fn cut_off(&mut self, turn: &mut Turn<'_>, number: Number) {
        self.remove(number);
        self.backlog.push(Input::Closed(number));
        turn.settle_key(number, &Reply::NotKept);
    }

    /// The process has ended a client. It must not wait for input that it will no longer get.
    fn finish(&mut self, number: Number) -> Option<Client> {
        let has_unread = self.backlog.has(Source::Client(number));
        let client = self.remove(number)?;
        if has_unread || !client.is_complete {
            self.backlog.push(Input::Closed(number));
        }
        Some(client)
    }

    fn remove(&mut self, number: Number) -> Option<Client> {
        self.backlog.discard(Source::Client(number));
        self.clients.remove(&number)
    }

    pub(super) fn check_invariants(&self, is_connected: impl Fn(Number) -> bool) {
        self.backlog.check_invariants(|number| self.clients.contains_key(&number));
        for (number, client) in &self.clients {
            let is_attached = client.detached_ms.is_none();
            assert_eq!(is_connected(*number), is_attached, "a client goes with its channel");
        }
    }
}

/// Adds to a count, and takes all of it once it is worth a reply or an input.
fn gather(count: &mut usize, bytes: usize) -> Option<usize> {
    *count += bytes;
    (*count >= CREDIT_BYTES_MIN).then(|| core::mem::take(count))
}
