//! Bytes that tell which write they come from. Its number has their length in the low 24 bits, so a reader
//! can make them again and compare.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

const LENGTH_BITS: u32 = 24;
const WORD_BYTES: usize = size_of::<u64>();

/// A number that no write had, for so many bytes: 8 or more, and less than 16 MiB.
pub fn fresh(length: usize) -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    numbered(NEXT.fetch_add(1, Ordering::Relaxed), length)
}

/// The same for a writer that counts by itself.
pub fn numbered(number: u64, length: usize) -> u64 {
    assert!((WORD_BYTES..1 << LENGTH_BITS).contains(&length));
    number << LENGTH_BITS | length as u64
}

pub fn length(id: u64) -> usize {
    (id & ((1 << LENGTH_BITS) - 1)) as usize
}

/// The number, then words that differ from each other and from those of other writes.
pub fn bytes(id: u64) -> Bytes {
    let mut bytes = Vec::with_capacity(length(id) + WORD_BYTES);
    let mut word = id;
    while bytes.len() < length(id) {
        bytes.extend_from_slice(&word.to_le_bytes());
        word = word.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(id | 1);
    }
    bytes.truncate(length(id));
    bytes.into()
}

/// The write whose bytes these are.
pub fn of(content: &[u8]) -> Option<u64> {
    at_start(content).filter(|id| length(*id) == content.len())
}

/// The write whose bytes, whole and right, these begin with.
pub fn at_start(content: &[u8]) -> Option<u64> {
    let id = u64::from_le_bytes(*content.first_chunk()?);
    (length(id) >= WORD_BYTES && content.starts_with(&bytes(id))).then_some(id)
}
