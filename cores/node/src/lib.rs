//! Who is in a cluster and who is where, as pure decisions.
//!
//! ```text
//! registry (the nodes) ────┐
//! catalog (the keyspaces) ─┼─▶ World ─▶ placement ─▶ steps: change members, move a leader, note it
//! what each node reports ──┘
//! ```
//!
//! Registry and catalog say what shall be. `onefold-node` keeps them in the system keyspace, gathers the
//! reports and takes the steps. Nothing here decides who votes: the groups do.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod api;
#[cfg(feature = "node")]
pub mod catalog;
pub mod distance;
#[cfg(feature = "node")]
pub mod placement;
#[cfg(feature = "node")]
pub mod records;
#[cfg(feature = "node")]
pub mod recovery;
#[cfg(feature = "node")]
pub mod registry;
#[cfg(feature = "node")]
pub mod revival;
pub mod slow;
pub mod words;

pub use onefold_authz::grants;
