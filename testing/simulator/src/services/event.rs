//! What can happen next in the world, and what nodes say to each other.

use bytes::Bytes;
use onefold_pair::{Base, ChannelId, Inbound, Installed, Mark, Message, Number, Reply, View};
use onefold_replica_core::liveness::Beat;
use onefold_types::NodeId;

use super::store::{Call, StoreReply};

/// Numbers the processes of a node: what was begun in an earlier one has no effect in the next.
pub(super) type Process = u32;

/// One event in the queue.
#[derive(Debug)]
pub(super) enum Event {
    /// Time passes on a node.
    Tick { node: NodeId, process: Process },
    /// A packet arrives.
    Deliver { from: NodeId, to: NodeId, packet: Box<Packet> },
    /// A question arrives at the store.
    Ask { node: NodeId, process: Process, question: u64, call: Box<Call> },
    /// Its answer arrives.
    StoreReply { node: NodeId, process: Process, question: u64, store_reply: Box<StoreReply> },
    /// A question was not answered in time.
    Overdue { node: NodeId, process: Process, question: u64 },
    /// A backup has time for its next entries.
    Run { node: NodeId, process: Process, member: u64 },
    /// A part of the response to an outgoing call arrives.
    Response { node: NodeId, process: Process, call: Number, connection: u64 },
    /// A client goes on.
    Client { client: usize, turn: u64 },
    /// A node starts.
    Start { node: NodeId, process: Process },
    /// A node meets its fate in the middle of a step of the protocol.
    Ambush { node: NodeId, process: Process },
    /// Something breaks.
    Fault,
    /// All links are reconnected.
    Reconnect,
    /// An operator does something.
    Operator,
}

/// What nodes say to each other.
#[derive(Clone, Debug)]
pub(super) enum Packet {
    Beat(Beat),
    /// Between members.
    Pair(Message),
    /// A whole state for a new backup.
    Install {
        transfer: u64,
        view: View,
        life: usize,
        base: Box<Base>,
    },
    /// What became of it.
    Installed {
        transfer: u64,
        installed: Option<Installed>,
    },
    /// From a front to the primary.
    Message(Asked),
    /// The client of a channel is gone.
    Close(ChannelId),
    /// Back to the front.
    Answer {
        to: Asker,
        outcome: Outcome,
    },
    /// Whether a node has a replica.
    Holds,
    /// Whether it has.
    Held(bool),
}

/// Who waits for an answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker {
    pub(super) client: usize,
    pub(super) turn: u64,
    pub(super) channel: ChannelId,
}

/// A client's message and where its answer goes.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    pub(super) by: Asker,
    pub(super) inbound: Inbound,
}

/// What a front gets.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    /// Replies with their numbers, the entries that caused them, and the life of the service.
    Replies(Vec<(u64, Mark, Reply)>, usize),
    /// Somebody else may know more.
    NotHere(Option<NodeId>),
    Broken,
    Overloaded,
}

impl Event {
    /// Whom it happens to: it waits while that process stands still, and is void when it has ended.
    pub(super) const fn owner(&self) -> Option<(NodeId, Option<Process>)> {
        match self {
            Self::Tick { node, process }
            | Self::StoreReply { node, process, .. }
            | Self::Overdue { node, process, .. }
            | Self::Response { node, process, .. }
            | Self::Run { node, process, .. }
            | Self::Ambush { node, process } => Some((*node, Some(*process))),
            Self::Deliver { to, .. } => Some((*to, None)),
            _ => None,
        }
    }

    /// What makes it different from others at the same time, and its name.
    pub(super) fn fingerprint(&self) -> (&'static str, u64, u64) {
        match self {
            Self::Tick { node, .. } => ("ticks", node.0, 0),
            Self::Deliver { from, to, packet } => (packet.name(), from.0, to.0),
            Self::Ask { node, question, .. } => ("asks the store", node.0, *question),
            Self::StoreReply { node, question, .. } => ("hears from the store", node.0, *question),
            Self::Overdue { node, question, .. } => ("asks once more", node.0, *question),
            Self::Run { node, member, .. } => ("runs entries", node.0, *member),
            Self::Response { node, call, .. } => ("hears of a call", node.0, call.0),
            Self::Client { client, turn } => ("a client goes on", *client as u64, *turn),
            Self::Start { node, .. } => ("starts", node.0, 0),
            Self::Ambush { node, .. } => ("is ambushed", node.0, 0),
            Self::Fault => ("something breaks", 0, 0),
            Self::Reconnect => ("all links are reconnected", 0, 0),
            Self::Operator => ("an operator comes", 0, 0),
        }
    }
}

impl Packet {
    const fn name(&self) -> &'static str {
        match self {
            Self::Beat(_) => "beat",
            Self::Pair(Message::Records(_)) => "records",
            Self::Pair(Message::Held(_)) => "held",
            Self::Pair(Message::Withdrawn { .. }) => "withdrawn",
            Self::Install { .. } => "install",
            Self::Installed { .. } => "installed",
            Self::Message(_) => "message",
            Self::Close(_) => "close",
            Self::Answer { .. } => "answer",
            Self::Holds => "holds?",
            Self::Held(_) => "holds",
        }
    }
}

/// Weight of requests: all of it is the same memory.
pub(super) fn weight(bytes: u64) -> Bytes {
    static ZEROS: std::sync::OnceLock<Bytes> = std::sync::OnceLock::new();
    let zeros = ZEROS.get_or_init(|| vec![0; 8 << 20].into());
    zeros.slice(..bytes as usize)
}
