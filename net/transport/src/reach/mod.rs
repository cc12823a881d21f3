//! How a cluster is reached although its nodes fail.
//!
//! A client asks [`AnyNode`]; a node finds the leader of a group by a [`LeaderSearch`]. What either
//! repeats must be harmless to repeat, and a number from [`Sessions`] makes any command so. Small requests
//! share calls through a [`Batcher`].

mod any_node;
mod batch;
mod leader;
mod sessions;

pub use any_node::{AnyNode, Attempts, Persistence, Reply};
pub use batch::{BATCH_BYTES_MAX, Batch, Batcher, Replies};
pub use leader::LeaderSearch;
pub use sessions::{Sessions, Turn};
