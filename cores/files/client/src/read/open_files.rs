//! The files that readers on a node have open. Their chunks are kept from garbage collection, however
//! long a reader takes and whatever happens to the file meanwhile.

use alloc::collections::BTreeSet;
use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;

use lock_api::{Mutex, RawMutex};
use onefold_files_api::FilesError;
use onefold_files_api::content::Content;
use onefold_files_host::Host;
use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Command};
use onefold_types::ChunkId;

/// The contents that are being read on a node. Cheap to clone.
pub struct OpenFiles<L>(Arc<Mutex<L, Vec<Weak<Content>>>>);

impl<L> Clone for OpenFiles<L> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<L: RawMutex> Default for OpenFiles<L> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<L: RawMutex> OpenFiles<L> {
    /// Counts a content as open until the last clone of the result is dropped.
    pub fn open(&self, content: Content) -> Arc<Content> {
        let content = Arc::new(content);
        if !content.extents.is_empty() {
            let mut open = self.0.lock();
            if open.len() == open.capacity() {
                open.retain(|content| content.strong_count() > 0);
                // As many opens as there are entries pay for the next sweep.
                let entries = open.len();
                open.reserve(entries);
            }
            open.push(Arc::downgrade(&content));
        }
        content
    }

    /// The chunks of all open files.
    pub fn chunks(&self) -> BTreeSet<ChunkId> {
        let open: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        open.iter().flat_map(|content| &content.extents).map(|extent| extent.chunk).collect()
    }
}

/// Restarts the grace period of those of the chunks that wait for garbage collection. The others cost
/// no command, so that reading writes nothing to the log.
///
/// # Errors
/// When the namespace does not answer.
pub async fn keep_chunks(host: &impl Host, chunks: BTreeSet<ChunkId>) -> Result<(), FilesError> {
    for chunks in Vec::from_iter(chunks).chunks(COMMAND_CHUNKS_MAX) {
        let chunks = host.garbage_among(chunks).await?;
        if !chunks.is_empty() {
            host.run(&Command::Touch { chunks }).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use onefold_files_api::content::Extent;

    use super::*;

    #[test]
    fn closed_files_hold_no_chunks_and_no_memory() {
        let files = OpenFiles::<parking_lot::RawMutex>::default();
        let in_chunk = |chunk| {
            Content::in_chunks(vec![Extent { chunk: ChunkId(chunk), offset: 0, length: 1 }])
        };
        let kept = files.open(in_chunk(1));
        (2..10_000).for_each(|chunk| drop(files.open(in_chunk(chunk))));
        assert_eq!(files.chunks(), [ChunkId(1)].into());
        assert!(files.0.lock().len() < 16);
        drop(kept);
        assert!(files.chunks().is_empty());
    }
}
