//! Every bound of a program, in one place.

pub use onefold_mapreduce_core::module::JOB_MODULE_BYTES_MAX;

/// Largest module in bytes.
pub const MODULE_BYTES_MAX: usize = 256 << 20;

/// How far a program's memory may grow when a service does not say otherwise.
pub const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// How far any program's memory may grow: what a 32-bit address reaches.
pub const MEMORY_BYTES_MAX: u64 = 4 << 30;

/// What a program may do for one event without a time budget, in units of about one instruction: half a second of work.
pub const FUEL_PER_EVENT: u64 = 3_000_000_000;

/// No processor uses the fuel of more events in a second.
pub(crate) const EVENTS_PER_SECOND_MAX: u64 = 16;

/// Bytes of the stack on which a program's functions call each other. Whoever runs a program needs a
/// thread with [`THREAD_STACK_BYTES`].
pub const STACK_BYTES: usize = 1 << 20;

/// Bytes of stack of a thread that runs programs: theirs, and what the machine itself needs.
pub const THREAD_STACK_BYTES: usize = 2 << 20;

/// Bytes of stack of a job's module. Its task sorts and writes files on top of them.
pub(crate) const JOB_STACK_BYTES: usize = 512 << 10;

/// Bytes of jobs' modules whose machine code a process keeps.
pub(crate) const JOB_CACHE_BYTES_MAX: usize = 128 << 20;

/// Most entries of all tables of functions of a program.
pub const TABLE_ELEMENTS_MAX: usize = 1_000_000;

/// Most bytes that a program passes on to the next one at an upgrade.
pub const SAVED_BYTES_MAX: usize = i32::MAX as usize;

/// How much more than one event an upgrade may take: it writes down or reads all that a program knows.
pub const UPGRADE_FACTOR: u64 = 20;

/// Most bytes that a program sends, orders to be written and logs during one event.
pub const OUTPUT_BYTES_MAX: usize = 64 << 20;

/// Most bytes that a program finds in the cluster during one event. They become part of the log.
pub const FOUND_BYTES_MAX: usize = 64 << 20;

/// Longest line of a program's log in bytes. What is longer is divided.
pub const LINE_BYTES_MAX: usize = 16 << 10;

/// Most functions that the reason of a fault names.
pub(crate) const FRAMES_MAX: usize = 4;

/// What a call of the machine costs of [`FUEL_PER_EVENT`], beside one for each byte.
pub(crate) const FUEL_PER_CALL: u64 = 500;

/// What it costs to read something of the cluster.
pub(crate) const FUEL_PER_QUESTION: u64 = 200_000;

/// A WASI program that has used this part of an event's fuel is suspended at its next input or output, and goes on
/// in another event.
pub(crate) const SLICES_PER_EVENT: u64 = 16;

/// The fuel of so many events is what a WASI program without a time budget may use without waiting or taking input.
pub const BUSY_EVENTS_MAX: u64 = 40;

/// Most bytes of a WASI program's saved call stack.
pub const SAVED_STACK_BYTES_MAX: usize = 8 << 20;

/// Most bytes that a component passes to the host in one call.
pub(crate) const ARGUMENT_BYTES_MAX: usize = 64 << 20;

/// Most bytes that one call of WASI reads or is offered to write.
pub(crate) const TRANSFER_BYTES_MAX: usize = 1 << 20;

/// Most handles or file descriptors of a WASI program.
pub const HANDLES_MAX: usize = 200_000;

/// Most bytes of the headers and unsent bodies to which a component has handles.
pub const RESOURCE_BYTES_MAX: usize = 64 << 20;

/// Most bytes of one set of headers, with 32 for each header.
pub const HEADER_BYTES_MAX: usize = 128 << 10;

/// Requests or connections that wait for a WASI program. Further ones wait at their fronts.
pub const BACKLOG_MAX: usize = 1024;

/// Unread bytes of one connection or body from which its sender has to wait.
pub(crate) const INBOX_BYTES_MAX: usize = TRANSFER_BYTES_MAX;

/// Unread bytes of all of them from which only those get more for which the program waits.
pub const UNREAD_BYTES_MAX: usize = 64 << 20;

/// Most lines that a WASI program logs in one event. Further ones are dropped.
pub(crate) const LINES_PER_STEP_MAX: usize = 2000;

/// Milliseconds for which a handler may work on a request of which no byte moves.
pub const HANDLER_STALL_MS_MAX: u64 = 300_000;

/// Milliseconds for which a handler may go on after its client has left.
pub const HANDLER_GRACE_MS: u64 = 10_000;

/// Milliseconds for which a handler may compute at least while it unwinds. An interpreter that is stopped there takes
/// no further request, and its first traceback reads and compiles sources.
pub(crate) const UNWINDING_MS_MIN: u64 = 30_000;

/// Milliseconds for which a program may sleep or compute, and still be on trial at its start.
pub const START_SLEEP_MS_MAX: u64 = 10_000;

/// Traps in a row, without a connection to blame, after which a `main` has failed.
pub const TRAPS_MAX: u32 = 3;

/// Each of those tries has so many times the time of the one before, since it may only have been slow.
pub(crate) const RETRY_TIME_FACTOR: u64 = 3;

/// Milliseconds between those tries.
pub(crate) const TRAP_RETRY_MS: u64 = 200;

/// The bounds that can be set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How far a program's memory may grow, in bytes. More than [`MEMORY_BYTES_MAX`] is the same as that.
    pub memory_bytes: u64,
    /// What a program may do for one event, in units of about one instruction.
    pub fuel_per_event: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { memory_bytes: MEMORY_BYTES_DEFAULT, fuel_per_event: FUEL_PER_EVENT }
    }
}

/// Most bytes of a key that the node derives from a password.
pub(crate) const DERIVED_KEY_BYTES_MAX: u64 = 1024;

/// Most rounds of one PBKDF2. They take a few seconds, in which the program cannot be interrupted.
pub(crate) const PBKDF2_ROUNDS_MAX: u64 = 10_000_000;

/// Most bytes that one scrypt fills, in all its lanes. OWASP's settings fill 128 MiB at most.
pub(crate) const SCRYPT_BYTES_MAX: u64 = 128 << 20;
