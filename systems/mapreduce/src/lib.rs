//! MapReduce over the files of a cluster, or of one machine.
//!
//! ```text
//! api          what a job is, what is known of it, what can be asked
//! service      the interface on a node and from outside; what a node runs
//! coordinator  who decides: elected through kv, its state in kv
//!              … by the pure scheduler of onefold-mapreduce-core
//! worker       who works: slots, attempts, map output for others
//!   task       … one attempt at a time: split → lines → mapper → runs; runs → reducer → part file
//!   input · program · shuffle · output
//!   attempt    … what those four know of the attempt that they work for
//!   shell      … parses users' command lines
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
    AttemptFailure, AttemptLog, AttemptOutcome, AttemptSpan, Counters, InputFormat, JobDescription,
    JobId, JobPage, JobSpec, JobStatus, JobSummary, JobTimeline, LogRequest, MapReduce,
    MapReduceError, Phase, Program, Setting, ShippedFile, TaskCounts, TaskKind, TaskName, Words,
    limits, wait, warnings,
};
pub use input::decompress;
pub use input::pattern::leads_through_hidden;
pub use local::{LocalOptions, local_etag, run_local};
pub use onefold_sandbox::Demands;
pub use program::streaming::file_socket::{TASK_SOCKET, open_in_task};
pub use program::wasm::install_module_engine;
pub use service::{MapReduceNode, RemoteMapReduce, methods};
pub use worker::Protection;
