//! Identifiers and limits that every layer of Onefold shares.
//!
//! The room at the bottom of the house: plain values without behaviour, so that a term can never be
//! passed where an index is meant. Nothing in here does I/O, and nothing depends on another crate of
//! the workspace.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

mod adaptive_timeout;
pub mod address;
mod cluster_time;
mod durations;
mod feature;
mod identifiers;
mod leadership;
pub mod limits;
mod location;
mod locations;
#[doc(hidden)]
pub mod packed;
#[doc(hidden)]
#[doc(hidden)]
pub mod retry;
#[cfg(feature = "std")]
mod seldom;
mod serialized;
pub mod service;
pub mod service_options;
mod session;
pub mod share;
pub mod tagged;
pub mod worker;

pub use adaptive_timeout::AdaptiveTimeout;
pub use cluster_time::ClusterTime;
pub use durations::{BUCKET_BOUNDS_SECONDS, DurationCounts, DurationHistogram};
pub use feature::{Feature, LEVEL};
pub use identifiers::{
    ChunkId, ChunkVersion, ClusterId, GroupId, LogIndex, NodeId, Revision, SessionId, Term,
    Timestamp,
};
pub use leadership::Leadership;
pub use location::{LOCATION_NAME_CHARACTERS_MAX, Location};
pub use locations::{Distance, Locations, Spread};
#[cfg(feature = "std")]
pub use seldom::Seldom;
pub use serialized::serialize_after;
pub use session::SessionTag;

/// What the name of a bucket or keyspace begins with that a disaster has left without one of its own.
pub const RECOVERED_PREFIX: &str = "onefold-recovered-";
