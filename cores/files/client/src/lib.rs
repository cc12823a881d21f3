//! What GFS calls the client: all that a node does to write and read files for its users.
//!
//! ```text
//! write    pieces of files into open chunks, which the master grants
//! read     pieces from the nearest replica, or from fragments
//! check    which files can be read, from their names down to their bytes
//! router   commands and lookups to the group of the namespace that has their bucket
//! ```
//!
//! It runs on nodes: programs reach it through the calls in `onefold-files`. It never places, seals or repairs a
//! chunk itself, and reaches the master only as a [`write::Allocator`].
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod check;
pub mod read;
pub mod router;
pub mod write;
