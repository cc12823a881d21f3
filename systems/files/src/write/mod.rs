//! Writing files: from a caller's bytes to extents in chunks, and then to a file.
//!
//! ```text
//! FileWriter ─▶ pieces of 1 MiB ─┬─▶ MD5, on another thread
//!                                └─▶ chunk of its own, or a shared one for a small file
//! finish ─▶ all pieces acknowledged ─▶ one command makes the file visible
//! ```
//!
//! Records that are appended to a file go the same way, each file's behind each other in one chunk.

mod append;
mod appenders;
mod copy;
mod pools;
mod writer;

use onefold_files_client::write;

pub(crate) use self::append::{Appender, check as check_append};
pub(crate) use self::copy::copy_extents;
pub(crate) use self::pools::Pools;
pub(crate) use self::writer::LocalWriter;
use crate::master::ChunkAllocator;
pub(crate) use appenders::Appenders;

pub(crate) type ChunkPool = write::ChunkPool<ChunkAllocator>;
pub(crate) type HeldChunks = write::HeldChunks<parking_lot::RawMutex>;
pub(crate) type PieceWriter = write::PieceWriter<ChunkAllocator>;
type OwnedChunk = write::OwnedChunk<ChunkAllocator>;
