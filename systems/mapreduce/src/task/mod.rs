//! Carrying out one attempt at one task, on a thread that may block.
//!
//! ```text
//! split ─ lines ─ mapper ─ collector ─ map output     │     segments ─ merge ─ reducer ─ part file
//! ```
//!
//! What this module must never do: make anything visible. An attempt leaves a file that only its own
//! name leads to; whether it becomes the task's result is decided elsewhere.

mod bad_records;
mod checkpoint;
mod map;
mod module;
mod nothing;
mod outcome;
mod python;
mod reduce;
mod setup;
mod tables;

pub(crate) use nothing::may_reduce_nothing;
pub(crate) use outcome::{TaskInput, execute, report_of};
pub(crate) use reduce::ReduceInput;
pub(crate) use setup::set_up;
