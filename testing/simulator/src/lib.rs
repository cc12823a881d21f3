//! The deterministic world: real cores of a whole cluster in one thread, under a virtual clock, on
//! a network and on disks that fail in every way that a seed can think of.
//!
//! A seed decides everything. The same seed gives the same run, event for event, so every failure
//! that is found once can be replayed, traced and fixed. Nothing in here reads a clock, a file or a
//! random source; only the binary draws a first seed from the time.
//!
//! [`cluster`] runs whole nodes with many groups, their logs, tables and key-value stores, and clients
//! whose histories [`onefold_checker`] judges; [`raft`] is that world with one bare group. [`files`] runs
//! what writes files: chunkservers, writers, and the work of the namespace's leader. [`buckets`] runs a
//! namespace of several groups, between which files and buckets move. [`services`] runs
//! a service on a pair of nodes, [`jobs`] the scheduler of MapReduce, and [`mounts`] two mounts of a bucket.
//! [`check`] leaves nothing to chance: it looks at every interleaving of a
//! small group, to a stated depth.
//!
//! Internal to Onefold: this crate has no stable API.

mod clock;
mod counted;
mod network;
mod queue;
mod random;
mod sampling;
mod seeded;
mod tasks;
mod totals;
mod trace;
mod violation;

pub mod buckets;
pub mod check;
pub mod cluster;
pub mod files;
pub mod jobs;
pub mod mounts;
pub mod raft;
pub mod services;

pub use random::Random;
pub use seeded::{Failure, Report, Simulation};
pub use totals::Summary;
pub use trace::Trace;
pub use violation::Violation;
