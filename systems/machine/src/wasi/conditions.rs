//! What a program can wait for.

use onefold_pair::Number;
use onefold_pair::process::CallId;
use serde::{Deserialize, Serialize};

use super::bodies::BodyId;
use super::channels::{Opening, Peer};
use super::clock::NS_PER_MS;
use super::system::{Interrupt, System};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Condition {
    Always,
    /// The clock has reached so many nanoseconds since the Unix epoch.
    Time(u64),
    /// A connection can be accepted.
    Backlog,
    /// The same if the socket with this handle listens; all else that a socket does is done at once.
    Socket(u32),
    Readable(Peer),
    /// So many bytes can be read, or no more will come.
    Buffered(Peer, usize),
    /// All input has come.
    Ended(Peer),
    ConnectionWritable(Number),
    BodyWritable(BodyId),
    /// The head of a response has come, or never will.
    Response(CallId),
}

impl System {
    pub(super) fn holds(&self, condition: Condition) -> bool {
        let channels = &self.outside.channels;
        match condition {
            Condition::Always => true,
            Condition::Time(due_ns) => self.outside.clock_ns >= due_ns,
            Condition::Socket(handle) if !self.handles.listeners.contains_key(&handle) => true,
            Condition::Backlog | Condition::Socket(_) => !channels.backlog.is_empty(),
            Condition::Readable(peer) => channels.has_buffered(peer, 1),
            Condition::Buffered(peer, bytes) => channels.has_buffered(peer, bytes),
            Condition::Ended(peer) => {
                channels.get(peer).is_none_or(|channel| channel.end.is_some())
            }
            Condition::ConnectionWritable(number) => self.connection_credit(number) != Some(0),
            Condition::BodyWritable(body) => self.body_credit(body) != Some(0),
            Condition::Response(call) => channels.get(Peer::Call(call)).is_none_or(|channel| {
                channel.end.is_some() || !matches!(channel.opening, Opening::Awaited)
            }),
        }
    }

    /// Suspends the program until one of the conditions holds.
    pub(super) fn wait(&mut self, conditions: Vec<Condition>) -> Interrupt {
        self.handles.awaited = conditions;
        Interrupt::Wait
    }

    /// Suspends the program unless the condition holds.
    pub(super) fn require(&mut self, condition: Condition) -> Result<(), Interrupt> {
        if self.holds(condition) { Ok(()) } else { Err(self.wait(vec![condition])) }
    }

    /// Whether a program that waits can go on.
    pub(crate) fn is_wait_over(&self) -> bool {
        self.handles.awaited.iter().any(|condition| self.holds(*condition))
    }

    /// When a program that waits can go on without further input, in milliseconds since the Unix epoch.
    pub(crate) fn wait_ends_ms(&self) -> Option<u64> {
        let ends = self.handles.awaited.iter().filter_map(|condition| match condition {
            _ if self.holds(*condition) => Some(0),
            Condition::Time(due_ns) => Some(due_ns.div_ceil(NS_PER_MS)),
            _ => None,
        });
        ends.min()
    }
}
