//! What the file system decides, without disks, clocks or a network. `onefold-files` drives it on
//! nodes, and the simulator under faults.
//!
//! Without the feature `node` only what clients need is here.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]
// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

extern crate alloc;

pub mod api;
#[cfg(feature = "node")]
pub mod chunk;
#[cfg(feature = "node")]
pub mod erasure;
pub mod etag;
#[cfg(feature = "node")]
pub mod host;
#[cfg(feature = "node")]
pub mod master;
// `wide` does not compile for x86-64 without SSE2.
#[cfg(not(target_os = "none"))]
pub mod md5;
pub mod mount;
#[cfg(feature = "node")]
pub mod namespace;
#[cfg(feature = "node")]
pub mod read;
pub mod request;
#[cfg(feature = "node")]
pub mod router;
#[cfg(feature = "node")]
pub mod write;

pub use api::content;
