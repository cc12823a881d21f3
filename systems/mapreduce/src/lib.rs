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
//!   shell      … judges a run of a user's command line
//! local        the same job in one process, without a cluster
//! ```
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

mod api;
mod attempt;
mod compat;
mod coordinator;
mod hive;
mod input;
mod local;
mod output;
mod program;
mod service;
mod shell;
mod shuffle;
mod task;
mod timing;
mod worker;

use onefold_mapreduce_core::job;

pub use api::{
    AttemptFailure, AttemptLog, AttemptOutcome, AttemptSpan, Counters, Demands, Header,
    InputFormat, JobDefinition, JobDescription, JobId, JobPage, JobProgram, JobSettings, JobState,
    JobSummary, JobTimeline, LogRequest, MapReduceError, NotedFiles, OutputFormat, Parts, Phase,
    Property, ShippedFile, SideFile, TableFormat, TaskCounts, TaskKind, TaskName, Warnings, Words,
    limits,
};
pub use compat::{JobSpec, JobStatus, Program, Setting, warnings};
pub use coordinator::ClusterLevel;
pub use input::decompress;
pub use input::pattern::leads_through_hidden;
pub use local::{LocalOptions, local_etag, run_local, run_local_job};
pub use program::streaming::file_socket::{TASK_SOCKET, open_in_task};
pub use program::wasm::install_module_engine;
pub use service::{
    MapReduce, MapReduceNode, NodeOptions, RemoteMapReduce, methods, wait, wait_for_job,
};
pub use worker::Protection;
