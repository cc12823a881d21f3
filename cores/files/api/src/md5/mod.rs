//! MD5 with a state that can be saved, of one stream or of several in step.

mod lanes;

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes};
use fast_md5::{BLOCK_SIZE, transform};

pub use self::lanes::LANES;

/// MD5 (RFC 1321) around the compression function of `fast-md5`, whose own hasher does not give its state away.
#[derive(Clone)]
pub struct Md5 {
    words: [u32; 4],
    /// Blocks that `words` covers.
    blocks: u64,
    /// The bytes after them, fewer than a block.
    tail: [u8; BLOCK_SIZE],
    tail_bytes: usize,
}

impl Default for Md5 {
    fn default() -> Self {
        Self::new()
    }
}

impl Md5 {
    /// Words, blocks, the tail's length in a byte, and the tail with zeros behind it. Nodes of all releases resume
    /// each other's uploads from this.
    const ENCODED_BYTES: usize = 16 + 8 + BLOCK_SIZE;

    /// That of no bytes.
    pub fn new() -> Self {
        let words = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];
        Self { words, blocks: 0, tail: [0; BLOCK_SIZE], tail_bytes: 0 }
    }

    /// Takes in bytes.
    pub fn update(&mut self, mut bytes: &[u8]) {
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

    /// Takes in the bytes of up to [`LANES`] streams until one has none left, and leaves the others theirs.
    pub fn update_together(streams: &mut [(Self, Bytes)]) {
        assert!((1..=LANES).contains(&streams.len()));
        let (count, mut blocks) = (streams.len(), usize::MAX);
        for (md5, bytes) in &mut *streams {
            let to_boundary = (BLOCK_SIZE - md5.tail_bytes) % BLOCK_SIZE;
            md5.update(&bytes.split_to(to_boundary.min(bytes.len())));
            blocks = blocks.min(bytes.len() / BLOCK_SIZE);
        }
        if count > 1 {
            // Spare lanes repeat a stream.
            let lanes: [_; LANES] = core::array::from_fn(|lane| &streams[lane % count]);
            let states = lanes.map(|it| it.0.words);
            let inputs = lanes.map(|it| &it.1.as_chunks().0[..blocks]);
            let words = if count == 2 {
                lanes::compress_two([states[0], states[1]], [inputs[0], inputs[1]]).to_vec()
            } else {
                lanes::compress_four(states, inputs).to_vec()
            };
            for ((md5, bytes), words) in streams.iter_mut().zip(words) {
                (md5.words, md5.blocks) = (words, md5.blocks.wrapping_add(blocks as u64));
                bytes.advance(blocks * BLOCK_SIZE);
            }
        }
        for (md5, bytes) in streams.iter_mut().filter(|it| count == 1 || it.1.len() < BLOCK_SIZE) {
            md5.update(&core::mem::take(bytes));
        }
    }

    fn compress(&mut self, blocks: &[[u8; BLOCK_SIZE]]) {
        for block in blocks {
            transform(&mut self.words, block);
        }
        self.blocks = self.blocks.wrapping_add(blocks.len() as u64);
    }

    /// The digest (sections 3.1, 3.2 and 3.5).
    pub fn finish(mut self) -> [u8; 16] {
        let bits = self.blocks.wrapping_mul(8 * BLOCK_SIZE as u64) + 8 * self.tail_bytes as u64;
        self.update(&[0x80]);
        let zeros = (2 * BLOCK_SIZE - size_of::<u64>() - self.tail_bytes) % BLOCK_SIZE;
        self.update(&[0; BLOCK_SIZE][..zeros]);
        self.update(&bits.to_le_bytes());
        core::array::from_fn(|at| self.words[at / 4].to_le_bytes()[at % 4])
    }

    /// The state, from which another process can go on.
    pub fn encode(&self) -> Bytes {
        let mut state = Vec::with_capacity(Self::ENCODED_BYTES);
        self.words.iter().for_each(|word| state.put_u32_le(*word));
        state.put_u64_le(self.blocks);
        state.put_u8(self.tail_bytes as u8);
        state.put_slice(&self.tail[..self.tail_bytes]);
        state.resize(Self::ENCODED_BYTES, 0);
        state.into()
    }

    /// Nothing if the bytes are no state.
    pub fn decode(mut state: &[u8]) -> Option<Self> {
        if state.len() != Self::ENCODED_BYTES {
            return None;
        }
        let words = core::array::from_fn(|_| state.get_u32_le());
        let (blocks, tail_bytes) = (state.get_u64_le(), state.get_u8());
        let (tail, zeros) = state.split_at_checked(tail_bytes.into())?;
        let mut md5 = Self { words, blocks, ..Self::new() };
        md5.update(tail);
        zeros.iter().all(|byte| *byte == 0).then_some(md5)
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
    fn streams_in_step_have_the_states_that_they_would_have_alone() {
        let data = Bytes::from_iter((0..1000_u32).map(|at| (at * at % 251) as u8));
        for case in 0..2000 {
            let stream = |lane: usize| {
                let (mut md5, before) = (Md5::new(), case * (lane + 1) % 131);
                md5.update(&data[..before]);
                (md5, data.slice(before..before + case * (7 + lane) % 701))
            };
            let mut streams = Vec::from_iter((0..=case % LANES).map(stream));
            Md5::update_together(&mut streams);
            assert!(streams.iter().any(|(_, rest)| rest.is_empty()));
            for (lane, (mut md5, rest)) in streams.into_iter().enumerate() {
                let (mut alone, all) = stream(lane);
                alone.update(&all);
                md5.update(&rest);
                assert_eq!(md5.encode(), alone.encode());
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
