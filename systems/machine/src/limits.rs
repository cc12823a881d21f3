//! Every bound of a program, in one place.

pub use onefold_mapreduce_core::module::JOB_MODULE_BYTES_MAX;

/// Largest module in bytes.
pub const MODULE_BYTES_MAX: usize = 256 << 20;

/// How far a program's memory may grow when a service does not say otherwise.
pub const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// How far any program's memory may grow: what a 32-bit address reaches.
pub const MEMORY_BYTES_MAX: u64 = 4 << 30;

/// What a program may do for one event, in units of about one instruction: seconds of work.
pub const FUEL_PER_EVENT: u64 = 3_000_000_000;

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
