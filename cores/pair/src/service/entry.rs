//! What a service's log consists of: everything that a replica cannot find out by itself.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::channels::{ChannelId, ChannelKind};
use super::image::Digest;
use super::process::{CallProgress, Launch, Setup};
use super::program::{Finding, ModuleId, Number};

/// Why an entry was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The service begins.
    Start,
    /// A channel was opened. It gets the next number.
    Open {
        /// What its front calls it.
        id: ChannelId,
        /// What it carries.
        kind: ChannelKind,
    },
    /// The next message of a channel.
    Message {
        /// The channel.
        channel: Number,
        /// Its front has the answers up to this one.
        received: u64,
        /// What makes the request the same as an earlier one, on whatever channel.
        key: Option<Bytes>,
        /// The message.
        bytes: Bytes,
    },
    /// A channel is closed, or its front is gone.
    Close {
        /// The channel.
        channel: Number,
    },
    /// A timer is due.
    Timer {
        /// The number of the timer.
        timer: u64,
    },
    /// The first of the waiting orders was carried out, or never will be.
    Done {
        /// The cause, in words for a person.
        problem: Option<String>,
    },
    /// Another program takes over the state. Replicas take an image, as at a checkpoint.
    Upgrade {
        /// Its module.
        module: ModuleId,
    },
    /// The service is begun anew from a snapshot, and what came after that is lost. Clients have to
    /// connect again.
    Anew {
        /// Random bytes come from this from now on, so that none are drawn twice. Nobody else shall know it.
        seed: [u8; 32],
    },
    /// Replicas take an image of their state.
    Checkpoint,
    /// What the image of the last checkpoint came to on the primary.
    Compare {
        /// The hash of all of it.
        digest: Digest,
    },
    /// The service goes on from a state on disk, which may have been copied or set back: another history may begin
    /// with the same state. Of format level 4.
    Reseed {
        /// As in [`Anew`](Self::Anew).
        seed: [u8; 32],
    },
    /// A service with a process begins. This cause and those below are of format level 4.
    Launch {
        /// What the process is started with.
        launch: Launch,
    },
    /// Another program takes over, without the memory. Replicas take an image, as at a checkpoint.
    Replace {
        /// Its module, which is the same in a restart.
        module: ModuleId,
        /// What it is started with, if it is a process.
        launch: Launch,
    },
    /// The time has come at which the process wants to run.
    Wake,
    /// The process has room for an input that waited.
    Feed,
    /// News of an outgoing call.
    Call {
        /// The service's number of the call.
        call: Number,
        /// The news.
        progress: CallProgress,
    },
    /// A backup became the primary while calls were open. Those that it must not repeat fail.
    TakeOver,
    /// As [`Launch`](Self::Launch). This cause and the next are of format level 5.
    LaunchWith {
        /// What the process is started with.
        launch: Launch,
        /// What it gets beside that.
        setup: Setup,
    },
    /// As [`Replace`](Self::Replace).
    ReplaceWith {
        /// Its module.
        module: ModuleId,
        /// What it is started with, if it is a process.
        launch: Launch,
        /// What it gets beside that.
        setup: Setup,
    },
}

impl Cause {
    /// The cause with which another program takes over. `setup` needs format level 5.
    pub fn replacing(module: ModuleId, launch: Launch, setup: Option<Setup>) -> Self {
        match setup {
            Some(setup) => Self::ReplaceWith { module, launch, setup },
            None => Self::Replace { module, launch },
        }
    }

    /// The module that takes over in this entry.
    pub const fn next_module(&self) -> Option<ModuleId> {
        match self {
            Self::Upgrade { module }
            | Self::Replace { module, .. }
            | Self::ReplaceWith { module, .. } => Some(*module),
            _ => None,
        }
    }

    /// Whether it comes again by itself if its entry is [interrupted](super::Budget::Time::interrupt).
    pub const fn comes_again(&self) -> bool {
        matches!(self, Self::Message { .. } | Self::Timer { .. } | Self::Wake | Self::Feed)
    }
}

/// One step of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Milliseconds since the entry before it.
    pub elapsed_ms: u64,
    /// Why it was made.
    pub cause: Cause,
    /// What the program read of the cluster meanwhile, in order. For a process, the readings of the clock in each step.
    pub findings: Vec<Finding>,
    /// Why the program could not handle it: it has changed nothing then.
    pub fault: Option<String>,
}

/// An entry that does not decode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an entry of the service's log does not decode: {0}")]
pub struct EntryError(String);

impl Entry {
    /// The entry as bytes.
    ///
    /// # Panics
    /// Never: plain data always serializes.
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(self).expect("plain data always serializes").into()
    }

    /// An entry from its bytes.
    ///
    /// # Errors
    /// When they are none.
    pub fn decode(bytes: &[u8]) -> Result<Self, EntryError> {
        postcard::from_bytes(bytes).map_err(|error| EntryError(alloc::format!("{error}")))
    }
}
