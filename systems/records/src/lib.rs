//! How the parts of a node use the system keyspace.
//!
//! ```text
//! schema     every record: its key, its encoding, and its fate in images
//! encoding   how values are stored
//! table      reading and writing records as values of their type
//! follow     the one loop that reads a range of records and watches it
//! copy       a node's copy of all records under a prefix, which never goes back
//! lock       a key that one node holds under a lease
//! ```
//!
//! Internal to Onefold: this crate has no stable API.

mod copy;
pub mod encoding;
mod follow;
mod lock;
pub mod schema;
mod table;

pub use copy::{View, WatchedCopy};
pub use follow::{Applied, Follower, follow};
pub use lock::LeaseLock;
pub use table::{Consistency, Record, Stored, Table, UpdateError, commit};
