//! What a service runs, and what that may ask of the machine under it.

use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use bytes::Bytes;
pub use onefold_types::service::ModuleId;
use onefold_types::service_options::{FileSet, FileSetId};
use serde::{Deserialize, Serialize};

use super::budget::Budget;
use super::image::Image;
use super::process::Process;

/// What a program calls a connection or a request; never used twice.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Number(pub u64);

/// Something that happened. A program changes only when it is told of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// The service begins: before anything else, once in its life.
    Start,
    /// An HTTP request, as text: request line, headers, an empty line, the body. It wants one answer,
    /// now or at a later event.
    Request(Number, &'a [u8]),
    /// A connection was opened that does not speak HTTP.
    Opened(Number),
    /// Bytes from such a connection, cut anywhere.
    Data(Number, &'a [u8]),
    /// A connection is closed, or a request will be answered by nobody any more.
    Closed(Number),
    /// A timer that was set is due.
    Timer(u64),
    /// An order was carried out, or was not, for the reason given.
    Done(u64, Option<&'a str>),
}

/// Something of the cluster that a program reads while it handles an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// The value of a key of the key-value store.
    Get {
        /// The key.
        key: Bytes,
    },
    /// A part of a file.
    Read {
        /// `/BUCKET/KEY`.
        path: String,
        /// Where the part begins.
        offset: u64,
        /// Most bytes of it.
        length: u32,
    },
}

/// What was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finding {
    /// This.
    Found(Bytes),
    /// There is no such key or file.
    Absent,
    /// It could not be read.
    Failed(String),
}

/// A change outside the service. It is carried out once, after the event that ordered it is safe, and in
/// the order given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Writes a key of the key-value store.
    Put {
        /// The key.
        key: Bytes,
        /// Its value.
        value: Bytes,
    },
    /// Deletes a key.
    Delete {
        /// The key.
        key: Bytes,
    },
    /// Writes a whole file.
    Write {
        /// `/BUCKET/KEY`.
        path: String,
        /// Its content.
        bytes: Bytes,
    },
    /// Removes a file.
    Remove {
        /// `/BUCKET/KEY`.
        path: String,
    },
}

/// Why a program could not handle an event: it trapped, ran for too long, or broke a bound.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Fault(pub String);

impl Fault {
    /// A fault for a reason.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self(alloc::format!("{reason}"))
    }
}

/// What a program is given while it handles an event. All of it is the same on every replica.
pub trait Host {
    /// Milliseconds since the Unix epoch, the same for the whole event, never less than before.
    fn time_ms(&self) -> u64;

    /// Fills a buffer with random bytes that nobody can foretell.
    fn random(&mut self, buffer: &mut [u8]);

    /// Answers a request, or sends bytes on a connection. What is closed gets nothing.
    ///
    /// # Errors
    /// When the answer breaks a bound.
    fn send(&mut self, to: Number, bytes: Bytes) -> Result<(), Fault>;

    /// Closes a connection after what was sent on it.
    fn close(&mut self, connection: Number);

    /// Sets a timer, or sets it anew; `None` removes it.
    ///
    /// # Errors
    /// When there are too many.
    fn set_timer(&mut self, timer: u64, after_ms: Option<u64>) -> Result<(), Fault>;

    /// Reads something of the cluster.
    fn find(&mut self, question: Question) -> Finding;

    /// Orders a change, and says the number under which [`Event::Done`] tells of it.
    ///
    /// # Errors
    /// When too many wait.
    fn order(&mut self, order: Order) -> Result<u64, Fault>;

    /// Writes a line into the service's log.
    fn log(&mut self, line: &str);

    /// What ends the program in this event. It is not the same on every replica, and the program must not see it.
    fn budget(&self) -> Budget {
        Budget::Fuel
    }
}

/// A deterministic program: the same events with the same answers of the host make the same state, bit for
/// bit, on every machine. After a fault its state is void until [`Self::restore`].
pub trait Program {
    /// Handles one event.
    ///
    /// # Errors
    /// When the program could not.
    fn handle(&mut self, event: Event<'_>, host: &mut dyn Host) -> Result<(), Fault>;

    /// Says all that the program which takes its place has to know.
    ///
    /// # Errors
    /// When it cannot say.
    fn save(&mut self, host: &mut dyn Host) -> Result<Bytes, Fault>;

    /// Goes on with what another program said, instead of [`Event::Start`].
    ///
    /// # Errors
    /// When it cannot.
    fn load(&mut self, state: &[u8], host: &mut dyn Host) -> Result<(), Fault>;

    /// The state as it is.
    fn image(&mut self) -> Image;

    /// Goes back to an earlier state, or to one of the same program elsewhere.
    ///
    /// # Errors
    /// When the machine under it lacks what that takes.
    fn restore(&mut self, image: &Image) -> Result<(), Fault>;

    /// The program as a process, if it was written for WASI. It then takes no [`Event`], and neither saves nor loads.
    fn process(&self) -> Option<&dyn Process> {
        None
    }

    /// Like [`Self::process`].
    fn process_mut(&mut self) -> Option<&mut dyn Process> {
        None
    }
}

/// Makes programs that have not begun.
pub trait Modules {
    /// A program of a module.
    ///
    /// # Errors
    /// When the module cannot be had, or is none.
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault>;

    /// The files that a process is to be given.
    ///
    /// # Errors
    /// When they cannot be had.
    fn file_set(&mut self, id: FileSetId) -> Result<FileSet, Fault> {
        Err(Fault::new(format_args!("its files {id} are missing")))
    }
}
