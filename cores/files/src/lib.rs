//! What the file system decides, without disks, clocks or a network. `onefold-files` drives it on
//! nodes, and the simulator under faults.
//!
//! Without the feature `node` only what clients need is here.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod api;
pub mod content;
pub mod etag;
#[cfg(feature = "node")]
pub mod namespace;
