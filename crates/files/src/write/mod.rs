//! Writing files: from a caller's bytes to extents in chunks, and then to a file.
//!
//! ```text
//! FileWriter ─▶ pieces of 1 MiB ─┬─▶ MD5, on another thread
//!                                └─▶ chunk of its own, or a shared one for a small file
//! finish ─▶ all pieces acknowledged ─▶ one command makes the file visible
//! ```
//!
//! Records that are appended to a file go the same way, each file's behind each other in one chunk.
//!
//! A piece whose append fails is written again in another chunk; the failed chunk gets no more
//! appends and is sealed. So a file may have bytes in several chunks and never a byte twice.

mod append;
pub(crate) mod core;
mod driver;
mod hasher;
mod held;
mod pieces;
mod pool;
mod writer;

pub(crate) use append::{Appender, check as check_append};
pub(crate) use driver::NodeDriver;
pub(crate) use held::HeldChunks;
pub(crate) use pieces::PieceWriter;
pub(crate) use pool::ChunkPool;
pub(crate) use writer::LocalWriter;
