//! What a program has handles or file descriptors for.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use onefold_pair::Number;
use onefold_pair::process::{CallError, CallId, CallTimeouts};
use serde::{Deserialize, Serialize};

use super::bodies::BodyId;
use super::channels::Peer;
use super::conditions::Condition;
use super::messages::{Head, Headers};
use crate::scratch::{FileError, OpenFile};

/// What a file descriptor of preview 1 stands for.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Descriptor {
    /// Standard input, which is empty.
    Empty,
    /// Standard output or error.
    Log,
    Listener {
        is_blocking: bool,
    },
    Connection {
        number: Number,
        is_blocking: bool,
    },
    File(OpenFile),
}

/// What a handle of preview 2 stands for.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Resource {
    Pollable(Condition),
    /// Why a stream of the network has failed.
    StreamError(CallError),
    /// Standard input, which is empty.
    EmptyStream,
    /// Standard output or error.
    LogStream,
    InputStream(Peer),
    ConnectionStream(Number),
    BodyStream(BodyId),
    /// Anything of `wasi:filesystem`, and the streams of files with their errors.
    File(FileResource),
    Network,
    Socket(Box<Socket>),
    Fields {
        headers: Headers,
        is_mutable: bool,
    },
    /// A request or response, and its body until that is consumed.
    Incoming {
        head: Box<Head>,
        body: Option<Peer>,
    },
    IncomingBody {
        peer: Peer,
        has_stream: bool,
    },
    FutureTrailers {
        peer: Peer,
        is_taken: bool,
    },
    /// A request or response, and its body once the program has asked for that.
    Outgoing {
        head: Box<Head>,
        body: Option<BodyId>,
    },
    OutgoingBody {
        body: BodyId,
        has_stream: bool,
    },
    ResponseOutparam(Number),
    RequestOptions(CallTimeouts),
    FutureResponse {
        call: CallId,
        is_taken: bool,
    },
    /// The addresses of a name that the program has not taken yet. Of version 2.
    Addresses(Vec<IpAddr>),
}

/// A resource of `wasi:filesystem`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum FileResource {
    Descriptor(OpenFile),
    /// An input or output stream.
    Stream(OpenFile),
    /// A `directory-entry-stream`.
    Listing(OpenFile),
    /// Why a stream has failed.
    Error(FileError),
}

impl Resource {
    /// The bytes that it has beside its fixed size.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Fields { headers, .. } => headers.bytes(),
            Self::Incoming { head, .. } | Self::Outgoing { head, .. } => head.bytes(),
            _ => 0,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Socket {
    pub(super) state: SocketState,
    /// What the program has bound it to. Clients come through the service's port, whatever this is.
    pub(super) address: SocketAddr,
    /// The options that were set, by their place in the table of options.
    pub(super) options: BTreeMap<usize, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SocketState {
    Unbound,
    BindStarted,
    Bound,
    ListenStarted,
    Listening,
    Connected(Number, SocketAddr),
}
