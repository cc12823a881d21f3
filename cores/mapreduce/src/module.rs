//! Between tasks and the engine that runs a job's WebAssembly module, so that neither depends on the other.
//! `docs/formats/job.md` is the interface as a module sees it.

use alloc::boxed::Box;
use alloc::string::String;

/// Largest module of a job. Compiling cannot be interrupted, so this is its only bound.
pub const JOB_MODULE_BYTES_MAX: usize = 32 << 20;

/// Compiles modules.
pub trait Engine: Sync {
    /// A module, and whether it had to be compiled for this call.
    ///
    /// # Errors
    /// Why it cannot be a job, and what to do.
    fn load(&self, bytes: &[u8]) -> Result<(Box<dyn Module>, bool), String>;
}

/// A compiled module.
pub trait Module {
    /// Calls an export of a fresh instance.
    ///
    /// # Errors
    /// When it does not return.
    fn run(&self, export: &str, host: &mut dyn Host) -> Result<(), Failure>;
}

/// Why and where a run ended early.
#[derive(Debug)]
pub struct Failure {
    /// The number of the record or key that the module was working on, from 1; else 0.
    pub position: u64,
    /// A predicate, such as `failed: …`. After an [`Abort`] the host knows better.
    pub reason: String,
}

/// Ends a run, for a reason that the host keeps.
#[derive(Debug, thiserror::Error)]
#[error("was stopped")]
pub struct Abort;

/// The task under a module. Nothing that it is passed has been checked.
pub trait Host {
    /// The length of the next batch of input, or 0 at the end. The batch is copied and consumed if it fits.
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, Abort>;

    /// Takes a batch of pairs for the reducers.
    fn emit(&mut self, pairs: &[u8]) -> Result<(), Abort>;

    /// Takes lines of output.
    fn write(&mut self, lines: &[u8]) -> Result<(), Abort>;

    /// The length of a parameter, side file or property of the task, which is copied if it fits.
    fn get(&mut self, kind: u32, name: &str, buffer: &mut [u8]) -> Result<Option<u64>, Abort>;

    /// Adds to a counter.
    fn count(&mut self, name: &str, amount: u64) -> Result<(), Abort>;

    /// Takes a line for the log.
    fn log(&mut self, line: &[u8]);

    /// Allows the module's memory to grow to this size.
    fn grow(&mut self, bytes: u64) -> Result<(), Abort>;

    /// Called several times a second while the module computes, with its [position](Failure::position).
    fn tick(&mut self, position: u64) -> Result<(), Abort>;
}
