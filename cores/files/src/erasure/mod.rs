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

mod build;
mod geometry;
mod id;
mod matrix;
mod read;
#[cfg(test)]
mod tests;

pub use build::BuildRequest;
pub use geometry::{CELL_BYTES, Geometry};
pub(crate) use id::name_of;
pub use id::{FragmentId, chunk_of};
pub use matrix::interpolate;
pub(crate) use matrix::interpolate_into;
pub use read::Fragments;
