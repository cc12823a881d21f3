//! A program's whole state at one moment, made of parts that images share.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// A hash over a whole state: replicas with different ones have come apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Digest(pub u64);

/// A piece of memory that does not change any more.
#[derive(Debug, PartialEq, Eq)]
pub struct Chunk {
    hash: u64,
    bytes: Box<[u8]>,
}

impl Chunk {
    /// A copy of some bytes.
    pub fn new(bytes: &[u8]) -> Self {
        Self { hash: xxh3_64(bytes), bytes: bytes.into() }
    }

    /// The hash of the bytes.
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    /// The bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// A program's state at one moment. Cloning copies pointers, not memory: the next image shares each
/// chunk that did not change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    /// The program's memory in chunks of [`crate::limits::CHUNK_BYTES`]; `None` has only zeros.
    pub chunks: Vec<Option<Arc<Chunk>>>,
    /// What it has beside its memory, as it likes.
    pub rest: Bytes,
}

impl Image {
    /// A hash over all of it.
    pub fn digest(&self) -> Digest {
        let seed = xxh3_64(&self.rest) ^ self.chunks.len() as u64;
        let present = self.chunks.iter().enumerate().filter_map(|(i, it)| Some((i, it.as_ref()?)));
        Digest(present.fold(seed, |hash, (index, chunk)| {
            xxh3_64_with_seed(&chunk.hash.to_le_bytes(), hash ^ index as u64)
        }))
    }

    /// Bytes of the chunks that have more than zeros.
    pub fn bytes(&self) -> u64 {
        self.chunks.iter().flatten().map(|chunk| chunk.bytes.len() as u64).sum()
    }

    /// The places of the chunks that differ from an earlier image, those that are zeros now included.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = usize> + 'a {
        let same = |index: usize| match (self.chunks.get(index), earlier.chunks.get(index)) {
            (Some(Some(now)), Some(Some(then))) => Arc::ptr_eq(now, then) || now == then,
            (Some(None), None | Some(None)) => true,
            _ => false,
        };
        (0..self.chunks.len()).filter(move |index| !same(*index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_share_what_did_not_change() {
        let chunk = |byte| Some(Arc::new(Chunk::new(&[byte; 4])));
        let before = Image { chunks: [chunk(1), chunk(2), None].into(), rest: Bytes::new() };
        let mut after = before.clone();
        after.chunks[1] = None;
        after.chunks.push(None);
        after.chunks.push(chunk(5));
        assert_eq!(after.changed_since(&before).collect::<Vec<_>>(), [1, 4]);
        assert_ne!(after.digest(), before.digest());
        let rest = Bytes::from_static(b"globals");
        assert_ne!(Image { rest, ..before.clone() }.digest(), before.digest());
    }
}
