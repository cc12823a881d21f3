//! The operating system of one program: its clock, random bytes, log, handles and connections.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Shutdown, SocketAddr};

use chacha20::ChaCha20Rng;
use onefold_pair::process::{CONNECTION_WINDOW_BYTES, Input, Launch, Output, Source, StepContext};
use onefold_pair::{Fault, Number};
use rand_core::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};

use super::bodies::Bodies;
use super::channels::{Channel, Channels, Opening, Peer, Received};
use super::clock::{NS_PER_MS, Stopwatch};
use super::conditions::Condition;
use super::resources::{Descriptor, Resource};
use crate::limits::{
    BACKLOG_MAX, HANDLES_MAX, INBOX_BYTES_MAX, LINES_PER_STEP_MAX, RESOURCE_BYTES_MAX,
    TRANSFER_BYTES_MAX, UNREAD_BYTES_MAX,
};
use crate::lines::Lines;
use crate::scratch::Scratch;

/// Each byte may be a line of its own.
const FUEL_PER_PRINTED_BYTE: u64 = 50;

/// The highest handle that the canonical ABI allows.
const HANDLE_NUMBER_MAX: u32 = (1 << 28) - 1;

/// Why a function of the host does not return to the program.
#[derive(Debug)]
pub(crate) enum Interrupt {
    /// The program is suspended until [`System::is_wait_over`]. Then the function is called again.
    Wait,
    /// The same, but it can go on in the next step.
    Yield,
    Exit(u32),
    Fault(Fault),
}

impl From<Fault> for Interrupt {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// What belongs to the program's memory, and is rolled back with it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Handles {
    pub(super) descriptors: BTreeMap<u32, Descriptor>,
    /// The numbers that are free again.
    pub(super) closed_descriptors: BTreeSet<u32>,
    pub(super) resources: BTreeMap<u32, Resource>,
    /// Handles are used again only after all others, so one that was reclaimed stays invalid.
    last_handle: u32,
    /// The bytes of resources and bodies when they were last counted, and all that were added since.
    pub(super) charged_bytes: usize,
    pub(super) bodies: Bodies,
    /// The ports of the sockets that listen, by their handles.
    pub(super) listeners: BTreeMap<u32, u16>,
    pub(super) awaited: Vec<Condition>,
    /// When the `poll_oneoff` that waits was first called: its relative times count from then.
    pub(super) poll_began_ns: Option<u64>,
}

/// What others have seen or sent, and so is never rolled back with a request.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outside {
    pub(crate) launch: Launch,
    pub(super) clock_ns: u64,
    pub(super) channels: Channels,
    /// The one connection whose input the program may take in this step, so that a trap has one to blame.
    pub(crate) subject: Option<Number>,
    /// Nothing for a program of version 1. An image has it behind the rest.
    #[serde(skip)]
    pub(crate) version2: Option<Version2>,
}

/// What version 2 of the image adds (`docs/formats/process.md`).
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Version2 {
    pub(super) answer: AnswerProgress,
    /// The connections from which the program has read since it last wrote to them.
    unanswered: BTreeSet<Number>,
    pub(crate) background: Background,
}

/// Work that earlier requests have left behind, by the numbers that the handler gives it. 0 is none.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Background {
    pub(crate) running: u32,
    /// Undoing a request brings this one back, so the handler has to drop it.
    pub(crate) failed: u32,
}

/// How far the answer to a handler's present request is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AnswerProgress {
    #[default]
    Unsent,
    /// A part of it has left, so the request is never undone.
    Begun,
    /// Its client is gone as well, and the handler is not told.
    Muted,
    /// It was cut off for a fault, and the handler is told so that it can unwind.
    Stopped,
}

/// What is forgotten after a step.
#[derive(Default)]
pub(crate) struct Step {
    seed: [u8; 32],
    random: Option<Box<ChaCha20Rng>>,
    pub(crate) lines: Lines,
    log: Vec<String>,
    pub(super) outputs: Vec<Output>,
    /// What was written to each connection. It leaves in one piece.
    unsent: BTreeMap<Number, Vec<u8>>,
    pub(crate) has_taken_input: bool,
    /// A piece of an answer has left.
    pub(crate) has_streamed: bool,
    /// Fuel for what the present call has done beyond copying its arguments and results, about one for each byte.
    pub(crate) work: u64,
    pub(crate) stopwatch: Stopwatch,
}

#[derive(Default)]
pub(crate) struct System {
    pub(crate) handles: Handles,
    pub(crate) files: Scratch,
    pub(crate) outside: Outside,
    pub(crate) step: Step,
}

/// Steps.
impl System {
    pub(crate) fn begin_step(&mut self, input: &Input, context: StepContext) {
        self.step = Step { seed: context.seed, ..Step::default() };
        let time_ns = context.time_ms.saturating_mul(NS_PER_MS);
        self.outside.clock_ns = self.outside.clock_ns.max(time_ns);
        self.outside.channels.take(input, self.outside.version2.is_some());
    }

    pub(crate) fn end_step(&mut self, outputs: &mut Vec<Output>) {
        self.end_line();
        let Step { log, outputs: own, unsent, .. } = std::mem::take(&mut self.step);
        outputs.extend(log.into_iter().map(Output::Log));
        outputs.extend(own);
        outputs
            .extend(unsent.into_iter().map(|(number, bytes)| Output::Data(number, bytes.into())));
    }

    /// Whether the step works on input, and has said nothing so far.
    pub(crate) fn owes_output(&self) -> bool {
        self.step.has_taken_input && self.step.unsent.is_empty() && self.step.outputs.is_empty()
    }

    /// Whether a program that waits does so for a new client, among other things.
    pub(crate) fn awaits_clients(&self) -> bool {
        let is_for_clients =
            |condition: &Condition| matches!(condition, Condition::Backlog | Condition::Socket(_));
        self.handles.awaited.iter().any(is_for_clients)
    }

    pub(crate) fn has_open_calls(&self) -> bool {
        let channels = &self.outside.channels;
        channels
            .calls()
            .into_iter()
            .filter_map(|call| channels.get(call))
            .any(|call| call.end.is_none())
    }

    pub(crate) fn has_room(&self, source: Source) -> bool {
        let channels = &self.outside.channels;
        let is_full = channels.unread >= UNREAD_BYTES_MAX;
        let peer = match source {
            Source::NewClient => return !is_full && channels.backlog.len() < BACKLOG_MAX,
            Source::Client(number) => Peer::Client(number),
            Source::Call(call) => Peer::Call(call),
        };
        let Some(channel) = channels.get(peer) else { return true };
        if channel.unread() >= INBOX_BYTES_MAX {
            return false;
        }
        // Others' unread bytes must not keep from the program what it waits for.
        let is_awaited = |condition: &Condition| match *condition {
            Condition::Readable(awaited)
            | Condition::Buffered(awaited, _)
            | Condition::Ended(awaited) => awaited == peer,
            Condition::Response(call) => Peer::Call(call) == peer,
            _ => false,
        };
        !is_full || (self.handles.awaited.iter().any(is_awaited) && !self.is_wait_over())
    }

    /// The first client that the program has not accepted.
    pub(crate) fn next_client(&self) -> Option<Number> {
        self.outside.channels.backlog.front().copied()
    }

    pub(crate) fn unaccepted_clients(&self) -> usize {
        self.outside.channels.backlog.len()
    }
}

/// Random bytes and the log.
impl System {
    pub(super) fn fill_random(&mut self, buffer: &mut [u8]) {
        let Step { seed, random, .. } = &mut self.step;
        random.get_or_insert_with(|| Box::new(ChaCha20Rng::from_seed(*seed))).fill_bytes(buffer);
    }

    /// Takes what is written to standard output and error.
    pub(super) fn print(&mut self, text: &[u8]) {
        self.step.work += FUEL_PER_PRINTED_BYTE * text.len() as u64;
        let Step { lines, log, .. } = &mut self.step;
        lines.print(text, &mut |line| keep_line(log, line));
    }

    pub(crate) fn end_line(&mut self) {
        let Step { lines, log, .. } = &mut self.step;
        lines.end_line(&mut |line| keep_line(log, line));
    }

    /// Writes a line of the host's own into the log.
    pub(crate) fn log(&mut self, line: &str) {
        keep_line(&mut self.step.log, line);
    }
}

fn keep_line(log: &mut Vec<String>, line: &str) {
    if log.len() < LINES_PER_STEP_MAX {
        log.push(line.to_owned());
    } else if log.len() == LINES_PER_STEP_MAX {
        log.push(format!(
            "further lines are dropped: it wrote more than {LINES_PER_STEP_MAX} at once"
        ));
    }
}

/// The handles of preview 2.
impl System {
    pub(super) fn insert(&mut self, resource: Resource) -> Result<u32, Fault> {
        if self.handles.resources.len() >= HANDLES_MAX {
            return Err(Fault::new(format_args!(
                "it holds more than {HANDLES_MAX} handles; drop those that it no longer needs"
            )));
        }
        self.charge(resource.bytes())?;
        let Handles { resources, last_handle, .. } = &mut self.handles;
        loop {
            *last_handle = *last_handle % HANDLE_NUMBER_MAX + 1;
            if !resources.contains_key(last_handle) {
                break;
            }
        }
        resources.insert(*last_handle, resource);
        Ok(*last_handle)
    }

    /// Accounts for bytes that are added to a resource or body. All are counted only now and then.
    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), Fault> {
        self.step.work += bytes as u64;
        let handles = &mut self.handles;
        handles.charged_bytes += bytes;
        if handles.charged_bytes > RESOURCE_BYTES_MAX + RESOURCE_BYTES_MAX / 4 {
            handles.recount();
            handles.charged_bytes += bytes;
            if handles.charged_bytes > RESOURCE_BYTES_MAX {
                return Err(Fault::new(format_args!(
                    "it holds more than {} MiB of headers and unsent bodies; drop those that it no longer needs",
                    RESOURCE_BYTES_MAX >> 20
                )));
            }
        }
        Ok(())
    }
}

impl Handles {
    pub(super) fn recount(&mut self) {
        self.charged_bytes =
            self.resources.values().map(Resource::bytes).sum::<usize>() + self.bodies.bytes();
    }
}

/// Connections.
impl System {
    /// Suspends the program until the next step, unless this step is about the connection.
    fn turn_to(&mut self, number: Number) -> Result<(), Interrupt> {
        if self.outside.subject.replace(number) == Some(number) {
            Ok(())
        } else {
            Err(Interrupt::Yield)
        }
    }

    pub(super) fn accept(&mut self) -> Result<Option<(Number, SocketAddr)>, Interrupt> {
        let Some(number) = self.next_client() else { return Ok(None) };
        let opening =
            self.outside.channels.get(Peer::Client(number)).map(|channel| &channel.opening);
        let Some(&Opening::Connection(address)) = opening else { return Ok(None) };
        self.turn_to(number)?;
        self.outside.channels.backlog.pop_front();
        self.step.has_taken_input = true;
        Ok(Some((number, address)))
    }

    /// Reads input without taking it.
    pub(super) fn peek(&mut self, peer: Peer, most: usize) -> Result<Received, Interrupt> {
        let is_version2 = self.outside.version2.is_some();
        let has_news = |channel: &Channel| {
            channel.unread() > 0 || is_version2 && matches!(channel.end, Some(Err(_)))
        };
        if let Peer::Client(number) = peer
            && self.outside.channels.get(peer).is_some_and(has_news)
        {
            self.turn_to(number)?;
        }
        Ok(self.outside.channels.peek(peer, most.min(TRANSFER_BYTES_MAX)))
    }

    pub(super) fn receive(&mut self, peer: Peer, most: usize) -> Result<Received, Interrupt> {
        let received = self.peek(peer, most)?;
        if let Received::Bytes(bytes) = &received {
            self.outside.channels.consume(peer, bytes.len());
            self.step.has_taken_input |= !bytes.is_empty();
            if let (Some(version2), Peer::Client(number)) = (&mut self.outside.version2, peer) {
                version2.unanswered.insert(number);
            }
        }
        Ok(received)
    }

    /// How many bytes may be sent now. `None` if the connection is closed.
    pub(super) fn connection_credit(&self, number: Number) -> Option<usize> {
        self.outside.channels.get(Peer::Client(number))?.credit(
            CONNECTION_WINDOW_BYTES,
            0,
            self.time_ms(),
        )
    }

    pub(super) fn send(&mut self, number: Number, bytes: &[u8]) {
        let time_ms = self.time_ms();
        let Some(channel) = self.outside.channels.get_mut(Peer::Client(number)) else { return };
        channel.count_sent(bytes.len(), time_ms);
        if !channel.is_gone && !channel.is_half_closed && !bytes.is_empty() {
            self.step.unsent.entry(number).or_default().extend_from_slice(bytes);
        }
        self.note_answered(number);
    }

    pub(super) fn note_answered(&mut self, number: Number) {
        if let Some(version2) = &mut self.outside.version2 {
            version2.unanswered.remove(&number);
        }
    }

    /// Shuts down one direction of a connection, or both.
    pub(super) fn shut_down(&mut self, number: Number, direction: Shutdown) {
        match direction {
            Shutdown::Read => self.outside.channels.discard(Peer::Client(number)),
            Shutdown::Write => self.half_close(number),
            Shutdown::Both => self.close(Peer::Client(number)),
        }
    }

    fn half_close(&mut self, number: Number) {
        let Some(channel) = self.outside.channels.get_mut(Peer::Client(number)) else { return };
        let was_open = !channel.is_half_closed && !channel.is_gone;
        channel.is_half_closed = true;
        if was_open {
            self.flush_connection(number);
            self.step.outputs.push(Output::HalfClose(number));
        }
    }

    fn flush_connection(&mut self, number: Number) {
        if let Some(bytes) = self.step.unsent.remove(&number) {
            self.step.outputs.push(Output::Data(number, bytes.into()));
        }
    }

    /// Closes a connection after what was sent, or gives up a call.
    pub(super) fn close(&mut self, peer: Peer) {
        let Some(channel) = self.outside.channels.remove(peer) else { return };
        if let Peer::Client(number) = peer {
            self.note_answered(number);
        }
        match peer {
            Peer::Client(number) if !channel.is_gone => {
                self.flush_connection(number);
                self.step.outputs.push(Output::End(number));
            }
            Peer::Call(call) if channel.end.is_none() => {
                self.step.outputs.push(Output::Cancel(call))
            }
            _ => {}
        }
    }

    /// Resets a connection and drops its input; the program finds its client gone. False if that changes nothing.
    pub(crate) fn reset(&mut self, number: Number, reason: &str) -> bool {
        let channels = &mut self.outside.channels;
        let Some(channel) = channels.get(Peer::Client(number)) else { return false };
        let is_changed = !channel.is_gone || channel.unread() > 0;
        if !channel.is_gone {
            self.step.outputs.push(Output::Fail(number, reason.to_owned()));
        }
        channels.discard(Peer::Client(number));
        channels.lose(number, self.outside.version2.is_some());
        is_changed
    }

    /// Turns a reset into the end of the input, for a program that traps at the error. That is safe only between two
    /// messages, where no part can pass for the whole. False if it changes nothing.
    pub(crate) fn end_cleanly(&mut self, number: Number) -> bool {
        let Outside { version2, channels, .. } = &mut self.outside;
        let Some(channel) = channels.get_mut(Peer::Client(number)) else { return false };
        let is_answered = version2.as_ref().is_some_and(|own| !own.unanswered.contains(&number));
        let is_changed = is_answered && matches!(channel.end, Some(Err(_)));
        if is_changed {
            channel.end = Some(Ok(()));
        }
        is_changed
    }

    /// Fails a client, or gives up a call, and forgets it.
    pub(crate) fn abort(&mut self, peer: Peer, reason: &str) {
        if let Peer::Client(number) = peer {
            self.reset(number, reason);
        }
        self.close(peer);
    }

    pub(crate) fn abort_all(&mut self, reason: &str) {
        for peer in self.outside.channels.peers() {
            self.abort(peer, reason);
        }
    }

    pub(crate) fn cancel_calls(&mut self) {
        for call in self.outside.channels.calls() {
            self.close(call);
        }
    }

    /// Closes what a program that exits has open, and fails the clients that it has not accepted.
    pub(crate) fn close_all(&mut self, reason: &str) {
        while let Some(number) = self.next_client() {
            self.abort(Peer::Client(number), reason);
        }
        for peer in self.outside.channels.peers() {
            self.close(peer);
        }
    }
}
