//! What is known about a job, its bounds, and what can go wrong.

mod demands;
mod error;
pub mod limits;
mod status;
mod warnings;

pub use demands::Demands;
pub use error::MapReduceError;
pub use status::{
    AttemptFailure, AttemptLog, Counters, JobId, JobSummary, Phase, TaskCounts, TaskKind, TaskName,
};
pub use warnings::{NotedFiles, Warnings};
