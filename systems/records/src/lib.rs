//! How the parts of a node use the system keyspace.
//!
//! ```text
//! follow   the one loop that reads a range of records and watches it
//! copy     a node's copy of all records under a prefix, which never goes back
//! lock     a key that one node holds under a lease
//! ```
//!
//! This crate knows no record. Each part has its own keys and encodings.
//!
//! Internal to Onefold: this crate has no stable API.

mod copy;
mod follow;
mod lock;

pub use copy::{Consistency, View, WatchedCopy};
pub use follow::{Applied, Follower, follow};
pub use lock::LeaseLock;
