//! The job: which task runs where, and what becomes of it. Pure and deterministic.
//!
//! ```text
//!  heartbeats ─►┌───────────┐─► replies: work, what to stop, what to forget
//!        time ─►│ Scheduler │─► actions: records to keep, outputs to commit, ends of jobs
//!               └─┬───────┬─┘
//!              Workers   Job, Job, …
//! ```
//!
//! A task becomes *done* by the first attempt that reports success (MapReduce paper, section 3.3).
//! What is done is recorded durably; an output file is committed, by renaming it, only after its
//! attempt is on record. So two attempts at a task, even under two coordinators, leave one result.

mod names;
mod pending;
mod policy;
mod schedule;
mod scheduler;
mod tally;
mod task;
mod workers;

#[cfg(test)]
mod tests;

pub use names::{AttemptId, WorkerId};
pub use policy::Policy;
pub use schedule::{Action, Job, MapSource, Outcome, Report};
pub use scheduler::{AttemptName, AttemptReport, Heartbeat, Instructions, Scheduler, Work};
pub use tally::Tally;
pub use task::TaskRecord;
