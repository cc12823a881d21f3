//! The coordinator, which schedules all jobs; one node is elected for it through kv.
//!
//! ```text
//!             ┌────────────── kv: system keyspace ──────────────┐
//!  submit ───►│ spec, state, active   plan, splits, done   lease │
//!             └──▲───────────────────────▲─────────────────▲────┘
//!     watches active jobs         records (fenced)      election
//!             ┌──┴───────────────────────┴─────────────────┴────┐
//!  workers ──►│ term: scheduler, one loop                        │──► files: commit, _SUCCESS
//!             └──────────────────────────────────────────────────┘
//! ```
//!
//! All that a successor needs is in kv, and every write of a coordinator carries the condition that
//! it is still the elected one. What is only in memory (what runs where) comes back with the
//! workers' heartbeats. The other nodes watch only the lease's key and the list of active jobs.
//!
//! What this module must never do: tell a worker anything that a deposed coordinator believes. Each
//! answer carries the coordinator's epoch, and workers follow only the highest that they have seen.

mod changes;
mod context;
mod election;
mod handed;
mod layouts;
mod level;
mod links;
mod observer;
mod output;
mod partitions;
mod plan;
mod purge;
mod records;
mod retry;
mod select;
mod sent;
mod store;
mod term;

pub(crate) use context::Context;
pub(crate) use election::Coordinator;
pub use level::ClusterLevel;
pub(crate) use links::check_input;
pub(crate) use observer::{Leadership, Observed};
pub(crate) use output::OutputFolder;
pub(crate) use sent::{SentHeartbeat, SentReport};
pub(crate) use store::Store;
pub(crate) use term::{HeartbeatReply, WorkOrder, WorkOrderInput};
