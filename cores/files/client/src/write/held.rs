//! Chunks that writers on this node have bytes in, which no file refers to yet: they must not be
//! taken for garbage, however long a writer takes.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use lock_api::{Mutex, RawMutex};
use onefold_files_host::Host;
use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Command};
use onefold_types::ChunkId;

/// The chunks that are held on a node, and how many writers hold each. Cheap to clone.
pub struct HeldChunks<L>(Arc<Mutex<L, BTreeMap<ChunkId, usize>>>);

impl<L> Clone for HeldChunks<L> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<L: RawMutex> Default for HeldChunks<L> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<L: RawMutex> HeldChunks<L> {
    /// Tells the namespace that they are still needed.
    pub async fn touch(&self, host: &impl Host) {
        for chunks in self.chunks().chunks(COMMAND_CHUNKS_MAX) {
            if let Err(error) = host.run(&Command::Touch { chunks: chunks.to_vec() }).await {
                host.warn(format_args!(
                    "chunks of unfinished files were not touched error={error}"
                ));
            }
        }
    }

    /// What is held now.
    pub fn chunks(&self) -> Vec<ChunkId> {
        self.0.lock().keys().copied().collect()
    }

    /// A writer's holds, none yet.
    pub(super) fn holder(&self) -> Holder<L> {
        Holder { held: self.clone(), chunks: Vec::new() }
    }
}

/// The holds of one writer; they end with it.
pub(super) struct Holder<L: RawMutex> {
    held: HeldChunks<L>,
    chunks: Vec<ChunkId>,
}

impl<L: RawMutex> Holder<L> {
    /// Holds a chunk.
    pub(super) fn hold(&mut self, chunk: ChunkId) {
        if self.chunks.last() != Some(&chunk) {
            self.chunks.push(chunk);
            *self.held.0.lock().entry(chunk).or_default() += 1;
        }
    }
}

impl<L: RawMutex> Drop for Holder<L> {
    fn drop(&mut self) {
        let mut counts = self.held.0.lock();
        for chunk in &self.chunks {
            if let Some(count) = counts.get_mut(chunk) {
                *count -= 1;
                if *count == 0 {
                    counts.remove(chunk);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_is_held_until_its_last_holder_is_gone() {
        let held = HeldChunks::<parking_lot::RawMutex>::default();
        let (mut one, mut two) = (held.holder(), held.holder());
        for chunk in [1, 1, 2, 1] {
            one.hold(ChunkId(chunk));
        }
        two.hold(ChunkId(1));
        drop(one);
        assert_eq!(held.chunks(), vec![ChunkId(1)]);
        drop(two);
        assert!(held.chunks().is_empty());
    }
}
