//! The MD5 of a stream, computed beside its transport.

use bytes::{Buf, BufMut, Bytes};
use fast_md5::{BLOCK_SIZE, transform};
use onefold_files_core::api::FilesError;
use tokio::task::JoinHandle;

/// Pieces up to this size are hashed at once: handing them over would cost more.
const INLINE_BYTES: usize = 32 << 10;

/// A running MD5.
pub(crate) enum Hasher {
    Idle(Md5),
    /// A thread has it, with the piece it works on.
    Busy(JoinHandle<Md5>),
}

impl Hasher {
    pub(crate) fn new() -> Self {
        Self::Idle(Md5::new())
    }

    /// Goes on from a [`state`](Self::state); nothing if the bytes are none.
    pub(crate) fn from_state(state: &[u8]) -> Option<Self> {
        Md5::decode(state).map(Self::Idle)
    }

    /// What another process needs to go on behind the bytes taken in so far.
    pub(crate) async fn state(&mut self) -> Result<Bytes, FilesError> {
        let md5 = self.settle().await?;
        let state = md5.encode();
        *self = Self::Idle(md5);
        Ok(state)
    }

    /// Takes in bytes; waits only for those before them.
    pub(crate) async fn update(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        let mut md5 = self.settle().await?;
        *self = if bytes.len() <= INLINE_BYTES {
            md5.update(&bytes);
            Self::Idle(md5)
        } else {
            Self::Busy(tokio::task::spawn_blocking(move || {
                md5.update(&bytes);
                md5
            }))
        };
        Ok(())
    }

    /// The digest of everything taken in.
    pub(crate) async fn finish(&mut self) -> Result<[u8; 16], FilesError> {
        Ok(self.settle().await?.finish())
    }

    async fn settle(&mut self) -> Result<Md5, FilesError> {
        match self {
            Self::Idle(md5) => Ok(md5.clone()),
            Self::Busy(task) => task.await.map_err(|error| FilesError::Internal {
                reason: format!("the checksum was not finished: {error}"),
            }),
        }
    }
}

/// MD5 (RFC 1321) around the compression function of `fast-md5`, whose own hasher does not give its state away.
#[derive(Clone)]
pub(crate) struct Md5 {
    words: [u32; 4],
    /// Blocks that `words` covers.
    blocks: u64,
    /// The bytes after them, fewer than a block.
    tail: [u8; BLOCK_SIZE],
    tail_bytes: usize,
}

impl Md5 {
    /// Words, blocks, the tail's length in a byte, and the tail with zeros behind it. Nodes of all releases resume
    /// each other's uploads from this.
    const ENCODED_BYTES: usize = 16 + 8 + BLOCK_SIZE;

    fn new() -> Self {
        let words = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];
        Self { words, blocks: 0, tail: [0; BLOCK_SIZE], tail_bytes: 0 }
    }

    fn update(&mut self, mut bytes: &[u8]) {
        if self.tail_bytes > 0 {
            let (now, later) = bytes.split_at(bytes.len().min(BLOCK_SIZE - self.tail_bytes));
            self.tail[self.tail_bytes..][..now.len()].copy_from_slice(now);
            self.tail_bytes += now.len();
            if self.tail_bytes < BLOCK_SIZE {
                return;
            }
            self.compress(&[self.tail]);
            bytes = later;
        }
        let (blocks, tail) = bytes.as_chunks();
        self.compress(blocks);
        self.tail[..tail.len()].copy_from_slice(tail);
        self.tail_bytes = tail.len();
    }

    fn compress(&mut self, blocks: &[[u8; BLOCK_SIZE]]) {
        for block in blocks {
            transform(&mut self.words, block);
        }
        self.blocks = self.blocks.wrapping_add(blocks.len() as u64);
    }

    /// Sections 3.1, 3.2 and 3.5.
    fn finish(mut self) -> [u8; 16] {
        let bits = self.blocks.wrapping_mul(8 * BLOCK_SIZE as u64) + 8 * self.tail_bytes as u64;
        self.update(&[0x80]);
        let zeros = (2 * BLOCK_SIZE - size_of::<u64>() - self.tail_bytes) % BLOCK_SIZE;
        self.update(&[0; BLOCK_SIZE][..zeros]);
        self.update(&bits.to_le_bytes());
        std::array::from_fn(|at| self.words[at / 4].to_le_bytes()[at % 4])
    }

    fn encode(&self) -> Bytes {
        let mut state = Vec::with_capacity(Self::ENCODED_BYTES);
        self.words.iter().for_each(|word| state.put_u32_le(*word));
        state.put_u64_le(self.blocks);
        state.put_u8(self.tail_bytes as u8);
        state.put_slice(&self.tail[..self.tail_bytes]);
        state.resize(Self::ENCODED_BYTES, 0);
        state.into()
    }

    fn decode(mut state: &[u8]) -> Option<Self> {
        if state.len() != Self::ENCODED_BYTES {
            return None;
        }
        let words = std::array::from_fn(|_| state.get_u32_le());
        let (blocks, tail_bytes) = (state.get_u64_le(), state.get_u8());
        let (tail, zeros) = state.split_at_checked(tail_bytes.into())?;
        let mut md5 = Self { words, blocks, ..Self::new() };
        md5.update(tail);
        zeros.iter().all(|byte| *byte == 0).then_some(md5)
    }
}

/// The error of a writer that is asked for the MD5 which it was told to skip.
pub(crate) fn skipped() -> FilesError {
    FilesError::Internal {
        reason: "the MD5 of the file is needed, and was not computed".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use md5::Digest;
    use md5::digest::common::hazmat::SerializableState;

    use super::*;

    #[test]
    fn digests_and_states_are_those_of_the_library_that_older_nodes_use() {
        let data: Vec<u8> = (1..=200).collect();
        for cut in 0..data.len() {
            let mut first = Md5::new();
            first.update(&data[..cut]);
            for end in cut..data.len() {
                let mut resumed = Md5::decode(&first.encode()).unwrap();
                resumed.update(&data[cut..end]);
                let theirs = md5::Md5::new_with_prefix(&data[..end]);
                assert_eq!(resumed.encode()[..], theirs.serialize()[..]);
                assert_eq!(resumed.finish()[..], theirs.finalize()[..]);
            }
        }
    }

    #[test]
    fn malformed_states_are_refused() {
        let good = Md5::new().encode();
        assert!(Md5::decode(&good[1..]).is_none());
        // A tail of a whole block, and a byte behind the tail.
        for at in [24, 25] {
            let mut state = good.to_vec();
            state[at] = 64;
            assert!(Md5::decode(&state).is_none());
        }
    }
}
