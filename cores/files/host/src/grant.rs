//! What the master answers a writer that asks for a chunk.

use onefold_files_chunkserver::At;
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

/// The right to append to a new chunk through its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The chunk and its version.
    pub at: At,
    /// Who orders the appends.
    pub primary: NodeId,
}
