//! The settings of a run, and how it ends.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;
use std::{fmt, io};

/// The settings of one run.
#[derive(Clone, Debug)]
pub struct Simulation {
    /// Decides the order of threads, all delays, and the guests' random numbers.
    pub seed: u64,
    /// An existing folder, which becomes the guests' `TMPDIR`. Paths get into messages, so two runs have the same
    /// trace only in the same folder.
    pub folder: PathBuf,
    /// The run fails when the virtual clock passes this limit.
    pub virtual_time_max: Duration,
    /// The run fails when it has taken this long on the real clock.
    pub real_time_max: Duration,
    /// A file that gets a line for each system call and packet.
    pub trace_file: Option<PathBuf>,
}

impl Simulation {
    /// A run with limits that suit a test.
    pub fn new(seed: u64, folder: PathBuf) -> Self {
        Self {
            seed,
            folder,
            virtual_time_max: Duration::from_hours(2),
            real_time_max: Duration::from_mins(20),
            trace_file: None,
        }
    }
}

/// A run whose first guest has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How that guest has ended.
    pub status: ExitStatus,
    /// The time that has passed on the virtual clock.
    pub virtual_time: Duration,
    /// The number of system calls that the hypervisor has answered.
    pub calls: u64,
    /// The hash of the trace: each such call with its thread and time, and each byte on the network.
    pub trace: u64,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.virtual_time.as_secs_f64();
        write!(f, "{seconds:.3} simulated seconds, {} calls, trace {:016x}", self.calls, self.trace)
    }
}

/// Why a run has no outcome.
#[derive(Debug, thiserror::Error)]
pub enum SimulationError {
    /// This machine cannot run the hypervisor.
    #[error("the hypervisor needs Linux 5.19 on x86-64, and the right to debug its children: {0}")]
    Unsupported(io::Error),
    /// Nothing can happen any more.
    #[error("all guests wait for each other, without a deadline")]
    Deadlock,
    /// A thread waits in a system call that the hypervisor does not answer.
    #[error("the guest {program} waits in system call {number}, which the hypervisor has to learn")]
    Untrapped {
        /// The thread's name.
        program: String,
        /// The call's number.
        number: String,
    },
    /// A thread computes for minutes without a call. It probably waits for its clock, as Go's runtime does.
    #[error("the guest {program} spins without a system call; run its test on the real clock")]
    Spinning {
        /// The thread's name.
        program: String,
    },
    /// A limit of the [`Simulation`] has passed.
    #[error("the guests still run after {limit:?} of {clock} time")]
    TimeLimit {
        /// Which clock has passed its limit.
        clock: &'static str,
        /// The limit.
        limit: Duration,
    },
    /// The real machine has refused something.
    #[error(transparent)]
    System(#[from] io::Error),
}

impl From<rustix::io::Errno> for SimulationError {
    fn from(errno: rustix::io::Errno) -> Self {
        Self::System(errno.into())
    }
}
