//! Erasure coding of chunks; `docs/formats/fragment.md` has the format.
//!
//! ```text
//!             fragment 0   fragment 1   fragment 2 (parity)
//! stripe 0    cell 0       cell 1       f(cell 0, cell 1)
//! stripe 1    cell 2       cell 3       f(cell 2, cell 3)
//! ```
//!
//! Each chunk is coded by itself, so extents know nothing of it. A fragment is a chunk file like any other, with an
//! id of its own. Its bytes follow from that id alone and never change, so any file of that name can serve a read.
//!
//! This crate only computes. It never knows where a fragment lies, or fetches one.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod geometry;
mod id;
mod matrix;

pub use geometry::{CELL_BYTES, Geometry};
pub use id::{FragmentId, chunk_of, name_of};
pub use matrix::{interpolate, interpolate_into};
