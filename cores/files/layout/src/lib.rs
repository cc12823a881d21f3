//! What is on record of a chunk: its version and state, and which nodes hold its replicas or fragments.
//!
//! The namespace stores these values, and the master, chunkservers and readers act on them. They have a crate of
//! their own so that a chunkserver needs nothing of the namespace. Nothing here reads or changes a row.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod digest;
mod layout;
mod record;
pub mod testing;

pub use digest::{Digest, FileRange, RangeLevel, scramble};
pub use layout::{Class, Coded, Coding, Fragment, FragmentChecksum, Layout, Wanted};
pub use record::{ChunkRecord, ChunkState};
