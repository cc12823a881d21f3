//! The open chunks of a node's writers, and how pieces of files get into them.
//!
//! A piece whose append fails is written again in another chunk; the failed chunk gets no more
//! appends and is sealed. So a file may have bytes in several chunks and never a byte twice.

mod confirm;
mod held;
mod pieces;
mod pool;
mod retained;
mod stripes;
#[cfg(test)]
mod tests;

use onefold_files_api::FilesError;
use onefold_files_host::{Grant, Host};
use onefold_files_layout::Layout;
use onefold_types::ChunkId;

pub use self::confirm::{Unconfirmed, confirm};
pub use self::held::HeldChunks;
pub use self::pieces::PieceWriter;
pub use self::pool::{ChunkPool, OwnedChunk};
pub use self::stripes::StripeWriters;

/// The master as a node's writers reach it, wherever it is. Cheap to clone.
pub trait Allocator: Clone + Send + Sync + 'static {
    /// What the writers run on.
    type Host: Host;

    /// Whether the host runs tasks that wait. If not, only its writer drives an append.
    const HAS_EXECUTOR: bool = true;

    /// The writers' node.
    fn host(&self) -> &Self::Host;

    /// Gets a new chunk.
    fn allocate(&self) -> impl Future<Output = Result<Grant, FilesError>> + Send;

    /// Gets a new chunk that is coded while it is written, unless the writers are to use copies now.
    fn allocate_coded(&self) -> impl Future<Output = Result<Option<Layout>, FilesError>> + Send {
        async { Ok(None) }
    }

    /// Says that a chunk gets no more appends.
    fn seal(&self, chunk: ChunkId) -> impl Future<Output = Result<(), FilesError>> + Send;
}

type Lock<A> = <<A as Allocator>::Host as Host>::Lock;
