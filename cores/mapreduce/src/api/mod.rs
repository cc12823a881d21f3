//! What is known about a job, its bounds, and what can go wrong.

mod error;
pub mod limits;
mod status;

pub use error::MapReduceError;
pub use status::{
    AttemptFailure, AttemptLog, Counters, JobId, JobSummary, Phase, TaskCounts, TaskKind, TaskName,
};
