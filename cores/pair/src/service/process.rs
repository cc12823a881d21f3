//! An ordinary WASI program as a state machine: inputs go in, outputs come out, and both are plain data.
//!
//! Where the program would block, its call stack is saved in its image. So a process can be checkpointed,
//! undone and transferred between any two inputs, like a program that is written for events.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;
pub use onefold_types::service_options::{FileContent, FileSet, FileSetId};
use serde::{Deserialize, Serialize};

use super::budget::Timing;
use super::image::Image;
use super::program::{Fault, Number};

/// Bytes that a process sends on a connection before it waits for [`Input::Delivered`].
pub const CONNECTION_WINDOW_BYTES: usize = 1 << 20;

/// The same for the body of an answer. It is larger, since a handler that waits delays all other requests.
pub const ANSWER_WINDOW_BYTES: usize = 16 << 20;

/// Most outgoing calls that a process has open.
pub const CALLS_MAX: usize = 64;

/// Largest body of an outgoing request, in bytes.
pub const CALL_BODY_BYTES_MAX: usize = 16 << 20;

/// How a process gets its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessKind {
    /// It exports `wasi:http/incoming-handler`, and gets requests, one at a time.
    Handler,
    /// It has a `main` that listens, and gets connections, whatever they speak.
    Command,
}

/// What a process is started with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// Its arguments, of which the first is its name.
    pub arguments: Vec<String>,
    /// Its environment variables.
    pub environment: Vec<(String, String)>,
    /// A handler begins each request with its initial memory. Its scratch files stay.
    pub is_fresh: bool,
}

/// What a process gets beside its [`Launch`] from format level 5 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// The files that come with it.
    pub files: Option<FileSetId>,
}

/// A copy of scratch files, in parts of bounded size. It does not change with the process.
pub type Export = Box<dyn Iterator<Item = (String, FileContent)> + Send>;

/// The number of an outgoing call. A process uses none twice; its successor begins again at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CallId(pub u64);

/// An outgoing HTTP request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// The method, such as `GET`.
    pub method: String,
    /// `SCHEME://AUTHORITY/PATH?QUERY`, as the program gave it.
    pub url: String,
    /// The headers, with names in lower case. `host` and hop-by-hop headers are not among them.
    pub headers: Vec<(String, Bytes)>,
    /// The whole body.
    pub body: Bytes,
    /// The time limits that the program asked for.
    pub timeouts: CallTimeouts,
}

/// The time limits of `wasi:http`'s request options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallTimeouts {
    /// Until the connection is made.
    pub connect_ms: Option<u64>,
    /// Until the head of the response has come.
    pub first_byte_ms: Option<u64>,
    /// Between two pieces of the response.
    pub between_bytes_ms: Option<u64>,
}

/// Why an outgoing call has no complete response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallError {
    /// The host is not on the service's allow-list.
    Denied,
    /// The host's address is one that the service may not call.
    AddressProhibited,
    /// The URL is malformed.
    InvalidUrl,
    /// The host's name could not be resolved.
    HostNotFound,
    /// No connection could be made.
    ConnectionRefused,
    /// No connection was made in time.
    ConnectionTimeout,
    /// The TLS handshake failed.
    Tls,
    /// The response did not come in time.
    ResponseTimeout,
    /// The response is longer than the limit.
    ResponseTooLarge,
    /// The connection broke, or its primary was lost. The host may have carried the request out.
    ConnectionTerminated,
    /// A handler called its own service, which cannot answer before the handler returns.
    Loop,
}

/// What has become of an outgoing call: a head, pieces and the end, or at any point a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallProgress {
    /// The head of the response.
    Head {
        /// The status code.
        status: u16,
        /// The headers, with names in lower case and without hop-by-hop headers.
        headers: Vec<(String, Bytes)>,
    },
    /// The next bytes of its body.
    Piece(Bytes),
    /// The body is complete.
    End,
    /// Nothing more will come.
    Failed(CallError),
}

/// Something that a process is told. It ignores numbers that it does not know, or no longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Input {
    /// [`Process::wake_at_ms`] has come. The first one starts the program.
    Wake,
    /// An HTTP request for a handler.
    Request {
        /// The request.
        number: Number,
        /// Request line, headers, an empty line, and the body or its beginning, without chunked framing.
        message: Bytes,
        /// If not, [`Data`](Self::Data) and [`End`](Self::End) bring the rest of the body.
        is_complete: bool,
    },
    /// A connection for a command, and its client's address.
    Opened(Number, SocketAddr),
    /// The next bytes of a connection, or of a request's body.
    Data(Number, Bytes),
    /// The body is complete, or the client has half-closed the connection. Output still reaches it.
    End(Number),
    /// The client is gone, or was cut off.
    Closed(Number),
    /// So many more bytes of [`Output::Data`] have reached the client's front.
    Delivered(Number, usize),
    /// News of an outgoing call.
    Call(CallId, CallProgress),
}

/// Something that a process does. All but the log waits for the output rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The whole answer to a request: status line, headers, an empty line, the body.
    Answer(Number, Bytes),
    /// Status line, headers and empty line of an answer whose body follows as [`Data`](Self::Data).
    Head(Number, Bytes),
    /// The next bytes of a connection, or of an answer's body.
    Data(Number, Bytes),
    /// The answer is complete, or the connection is closed after what was sent.
    End(Number),
    /// Nothing more is sent on a connection. The client's bytes still arrive.
    HalfClose(Number),
    /// The request fails with status 500, or is cut off if its head has left; a connection is reset.
    Fail(Number, String),
    /// The answer is cut off after its head has left, and what the request did stays.
    BreakOff(Number, String),
    /// An outgoing call.
    Call(CallId, Call),
    /// The program wants no more of a call's response. The request may or may not have left.
    Cancel(CallId),
    /// A line of the service's log.
    Log(String),
}

/// What is different for each input, and the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepContext {
    /// Milliseconds since the Unix epoch, never less than before.
    pub time_ms: u64,
    /// All random bytes of the step come from this.
    pub seed: [u8; 32],
}

/// Where input comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Source {
    /// A request or connection that the process does not have yet.
    NewClient,
    /// A connection, or the body of a request.
    Client(Number),
    /// The response to an outgoing call.
    Call(CallId),
}

/// How a process is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessStatus {
    /// The program has not waited for anything yet. Clients queue.
    Starting,
    /// It serves.
    Running,
    /// It has exited or keeps trapping, for this reason. Clients fail until another process takes its files.
    Failed(String),
}

/// The part of a [`Program`](super::Program) that was written for WASI. Its image has all of its state.
pub trait Process {
    /// How it gets its clients.
    fn kind(&self) -> ProcessKind;

    /// Prepares a process that has not begun, with the [files](Self::files) of its predecessor. No code runs.
    ///
    /// # Errors
    /// When the files are damaged, or larger than its memory may be.
    fn launch(&mut self, launch: &Launch, files: Option<&Image>) -> Result<(), Fault>;

    /// Has a process that was just launched follow the rules of format level 5, and gives it files.
    ///
    /// # Errors
    /// When the files do not fit, or would replace one that a predecessor has changed.
    fn set_up(&mut self, _files: Option<&FileSet>, _time_ms: u64) -> Result<(), Fault> {
        Ok(())
    }

    /// Whether it was launched without a [`Setup`], and that makes a difference.
    fn has_former_rules(&self) -> bool {
        false
    }

    /// Takes an input, and runs the program until it waits or has used a time slice.
    ///
    /// # Errors
    /// When the program failed. Only [`Output::Log`] counts then. The caller restores the state before the
    /// input, and calls [`Self::recover`].
    fn step(
        &mut self,
        input: &Input,
        context: StepContext,
        timing: &mut Timing,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault>;

    /// Takes an input at which [`Self::step`] failed, here or on the primary, without running the program on it.
    /// The process fails the client that is to blame, and decides when to try again.
    ///
    /// # Errors
    /// When the machine under it lacks memory. The replica must not go on.
    fn recover(
        &mut self,
        input: &Input,
        reason: &str,
        context: StepContext,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault>;

    /// When it wants [`Input::Wake`]. A time that has passed means at once, in turns with other inputs.
    fn wake_at_ms(&self) -> Option<u64>;

    /// Whether it has room for more input from a source. The service holds that input back until it has.
    /// Every replica asks, so the answer may depend only on what is in the image.
    fn has_room(&self, source: Source) -> bool;

    /// The clients that it was given, and that its program has not accepted yet.
    fn unaccepted_clients(&self) -> usize {
        0
    }

    /// How it is.
    fn status(&self) -> &ProcessStatus;

    /// Its scratch files, without the changes of a request that can still be undone.
    fn files(&mut self) -> Image;

    /// A copy of a file or directory among those [files](Self::files).
    ///
    /// # Errors
    /// When there is no such path.
    fn export_files(&mut self, path: &str) -> Result<Export, Fault> {
        Err(Fault::new(format_args!("it has no file {path:?}")))
    }

    /// Bytes that its scratch files count against its memory.
    fn file_bytes(&self) -> u64;
}
