//! Parity in front of a piece that many files or keys share, so that a damaged spot in it costs none of them.
//!
//! ```text
//! magic │ a checksum of each block │ magic │ XOR of the even blocks │ XOR of the odd blocks │ the piece's blocks
//! ```
//!
//! The checksums find the damaged blocks, and one even and one odd block can be rebuilt. So any damage is repaired
//! that is no longer than a block. No reference points to the parity, and earlier releases never read it. The piece's
//! digest decides whether a repair has worked.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

const MAGIC: &[u8] = b"parity\x00\x01";
const CHECKSUM_BYTES: usize = 4;

/// A piece is cut into so many blocks, within the bounds of their size.
const BLOCKS: usize = 64;
const BLOCK_BYTES_MIN: usize = 16;
/// The size of a disk's sector.
const BLOCK_BYTES_MAX: usize = 4096;

/// The blocks of parity, which is also the most blocks that can be rebuilt.
pub(crate) const PARITY_BLOCKS: usize = 2;

/// The size of the blocks of a piece that is stored in so many bytes.
pub(crate) fn block_bytes(stored_bytes: usize) -> usize {
    stored_bytes.div_ceil(BLOCKS).clamp(BLOCK_BYTES_MIN, BLOCK_BYTES_MAX)
}

fn header_bytes(stored_bytes: usize) -> usize {
    2 * MAGIC.len() + CHECKSUM_BYTES * stored_bytes.div_ceil(block_bytes(stored_bytes))
}

/// The size of all that lies in front of such a piece.
pub(crate) fn bytes(stored_bytes: usize) -> usize {
    header_bytes(stored_bytes) + PARITY_BLOCKS * block_bytes(stored_bytes)
}

fn checksum(block: &[u8]) -> [u8; CHECKSUM_BYTES] {
    (xxh3_64(block) as u32).to_le_bytes()
}

fn xor_into(target: &mut [u8], source: &[u8]) {
    for (byte, other) in target.iter_mut().zip(source) {
        *byte ^= other;
    }
}

fn parity_blocks(stored: &[u8]) -> Vec<u8> {
    let mut blocks = vec![0; PARITY_BLOCKS * block_bytes(stored.len())];
    for stripe in stored.chunks(blocks.len()) {
        xor_into(&mut blocks, stripe);
    }
    blocks
}

/// What is written in front of a stored piece.
pub(crate) fn encode(stored: &[u8]) -> Vec<u8> {
    let mut parity = MAGIC.to_vec();
    parity.extend(stored.chunks(block_bytes(stored.len())).flat_map(checksum));
    parity.extend(MAGIC);
    parity.extend(parity_blocks(stored));
    parity
}

/// Whether the bytes in front of a piece are its parity. One of the two magics may be damaged.
pub(crate) fn is_present(front: &[u8], stored_bytes: usize) -> bool {
    front.len() == bytes(stored_bytes)
        && (front.starts_with(MAGIC) || front[..header_bytes(stored_bytes)].ends_with(MAGIC))
}

/// Rebuilds the blocks that do not match their checksums. The result is wrong if there are too many.
pub(crate) fn repair(parity: &[u8], mut stored: Vec<u8>) -> Bytes {
    assert_eq!(parity.len(), bytes(stored.len()), "the parity is that of this piece");
    let (header, written) = parity.split_at(header_bytes(stored.len()));
    let mut errors = parity_blocks(&stored);
    xor_into(&mut errors, written);
    let size = block_bytes(stored.len());
    let checksums = header[MAGIC.len()..].chunks(CHECKSUM_BYTES);
    let blocks = stored.chunks_mut(size).zip(checksums);
    for ((block, expected), error) in blocks.zip(errors.chunks(size).cycle()) {
        if checksum(block) != expected {
            xor_into(block, error);
        }
    }
    stored.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_of_a_blocks_length_is_repaired_wherever_it_begins() {
        for length in [1, 16, 33, 1100] {
            let stored = Vec::from_iter((0..length).map(|at: usize| (at * at % 251) as u8));
            let packed = [encode(&stored), stored.clone()].concat();
            for start in 0..packed.len() {
                let mut damaged = packed.clone();
                xor_into(&mut damaged[start..], &vec![0x5a; block_bytes(length)]);
                let piece = damaged.split_off(bytes(length));
                assert!(
                    piece == stored || repair(&damaged, piece) == stored,
                    "{length} bytes, from {start}"
                );
            }
        }
    }
}
