//! The machine: WebAssembly programs that run alike everywhere, and whose whole state can be taken and given
//! back. It is what a replicated service runs ([`onefold_pair::Program`]). [`JobEngine`] runs the modules of
//! MapReduce jobs with the same checks and compiler; of the rules below they need only the third.
//!
//! ```text
//!  module for events ──▶ check ──────────┐                         ┌─▶ events ◀──▶ the host of an event
//!                                        ├─▶ rewrite ─▶ compiled ──┤
//!  WASI program ──▶ link ──▶ suspend ────┘   exports               └─▶ process ◀──▶ abi, wasi, scratch
//!                   into one  its stack      all state
//!                   module    becomes data                 state: memory, globals, tables ◀──▶ image
//! ```
//!
//! # Rules
//!
//! 1. **Nothing is left open.** Where WebAssembly allows more than one result, the engine has one: NaNs have
//!    one form, memory grows up to a limit or the event fails, time and random bytes come from the host, and
//!    the primary's `watchdog` ends what takes too long. How deep calls can nest depends on the processor too: a
//!    fault that is the primary's is in the log, so that matters only to a backup whose frames are larger.
//! 2. **Nothing is left behind.** What an image does not have does not exist: all mutable globals and changing
//!    tables are in it, exported or not. What could not be in it is refused before it runs.
//! 3. **Nothing is trusted.** Modules come from users. A fault, whatever it is, is the program's own, has a
//!    reason for whoever wrote it, and leaves something that can be restored.
//!
//! ```
//! use onefold_machine::{Engine, Limits};
//!
//! let module = r#"(module (memory (export "memory") 1) (func (export "handle") (param i32 i64 i32)))"#;
//! let module = Engine::new(Limits::default()).compile(module.as_bytes())?;
//! let mut program = module.program()?;
//! assert_eq!(program.image().chunks.len(), 4, "64 KiB in chunks of 16");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Internal to Onefold: this crate has no stable API.

mod abi;
mod check;
mod compiled;
mod engine;
mod events;
mod fault;
mod instance;
mod job;
pub mod limits;
mod lines;
mod link;
mod memory;
mod process;
mod rewrite;
mod scratch;
mod signatures;
mod state;
mod suspend;
#[cfg(test)]
mod tests;
mod trusted;
mod variables;
mod wasi;
mod watchdog;

pub use check::ModuleError;
pub use engine::{Engine, Module};
pub use job::JobEngine;
pub use limits::Limits;
