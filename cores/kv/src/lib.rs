//! The multi-version key-value store: etcd's data model as a pure state machine.
//!
//! ```text
//! a client's Change ──┬── log ──► KvStore ──► Observer ──┬─► watch::Hub    who waits for which keys
//! a LeaderCommand ────┘              │                   └─► leader::LeaseTable  when each lease expires
//! a client's Question ── a view of the table
//! ```
//!
//! Every transaction that writes makes one revision. History stays readable until it is compacted.
//! Nothing in memory grows with the number of keys: the table is the index.
//!
//! Clocks, locks and all waiting are the driver's: `onefold-kv` on a node, or the simulator.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod api;
#[cfg(feature = "node")]
pub mod batching;
#[cfg(feature = "node")]
pub mod leader;
#[cfg(feature = "node")]
pub mod store;
#[cfg(feature = "node")]
pub mod watch;

pub use api::*;
