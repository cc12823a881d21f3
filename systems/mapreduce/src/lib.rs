//! MapReduce over the files of a cluster, or of one machine.
//!
//! ```text
//! api          what a job is, and what is known of it
//! compat       the same in the forms of releases 0.1.0 to 0.3.0
//! service      the interface on a node and from outside; what a node runs
//! coordinator  who decides: elected through kv, its state in kv
//!              … by the pure scheduler of onefold-mapreduce-core
//! worker       who works: slots, attempts, map output for others
//!   task       … one attempt at a time: split → lines → mapper → runs; runs → reducer → part file
//!   input · program · shuffle · output
//!   attempt    … what those four know of the attempt that they work for
//!   rows       … the typed values of tables, which they pass to each other
//!   shell      … judges a run of a user's command line
//! local        the same job in one process, without a cluster
//! ```
//!
//! Without the feature `engines` only what clients need is here: `api`, `compat`, and the calls of `service`.
//!
//! The model is that of the MapReduce paper (Dean and Ghemawat, OSDI 2004), with Hadoop's names and
//! Hadoop Streaming's conventions. A user's guide is `docs/mapreduce.md`; map output on disk and on
//! the wire is described in `docs/formats/shuffle.md`.
//!
//! What this crate must never do: show output that is not complete under a final name, count an
//! input record twice or not at all because something was executed again, or hold more in memory
//! than its stated bounds.
//!
//! Internal to Onefold: this crate has no stable API.

// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "engines"), allow(dead_code, unused_imports))]

mod api;
#[cfg(feature = "engines")]
mod attempt;
mod compat;
#[cfg(feature = "engines")]
mod coordinator;
#[cfg(feature = "engines")]
mod hive;
#[cfg(feature = "engines")]
mod input;
#[cfg(feature = "engines")]
mod local;
#[cfg(feature = "engines")]
mod output;
#[cfg(feature = "engines")]
mod program;
#[cfg(feature = "engines")]
mod rows;
mod service;
#[cfg(feature = "engines")]
mod shell;
#[cfg(feature = "engines")]
mod shuffle;
#[cfg(feature = "engines")]
mod task;
#[cfg(feature = "engines")]
mod timing;
#[cfg(feature = "engines")]
mod worker;

use onefold_mapreduce_core::job;

pub use api::{
    AttemptFailure, AttemptLog, AttemptOutcome, AttemptSpan, Counters, Demands, Dialect, Header,
    InputFormat, JobDefinition, JobDescription, JobId, JobPage, JobProgram, JobSettings, JobState,
    JobSummary, JobTimeline, Load, LogRequest, MapReduceError, NotedFiles, OutputFormat, Parts,
    Phase, Property, PythonStep, Rounds, ShippedFile, SideFile, StepOutline, StepRoute, StepSource,
    TableFormat, TaskCounts, TaskKind, TaskName, Warnings, Words, limits,
};
#[cfg(feature = "engines")]
pub use attempt::limit_task_memory;
pub use compat::{JobSpec, JobStatus, Program, Setting, warnings};
#[cfg(feature = "engines")]
pub use coordinator::ClusterLevel;
#[cfg(feature = "engines")]
pub use input::decompress;
#[cfg(feature = "engines")]
pub use input::pattern::leads_through_hidden;
#[cfg(feature = "engines")]
pub use local::{LocalOptions, ScratchFolder, local_etag, run_local, run_local_job};
#[cfg(feature = "engines")]
pub use program::python::{write_python_package, write_python_runtime};
#[cfg(feature = "engines")]
pub use program::streaming::file_socket::{TASK_SOCKET, open_in_task};
#[cfg(feature = "engines")]
pub use program::wasm::install_module_engine;
pub use service::{MapReduce, RemoteMapReduce, methods, wait, wait_for_job};
#[cfg(feature = "engines")]
pub use service::{MapReduceNode, NodeOptions};
#[cfg(feature = "engines")]
pub use worker::Protection;
