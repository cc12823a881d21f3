//! Correction of flipped bits in the blocks and large values of a closed table.
//!
//! Each such record has a checksum, by which one flipped bit in it can be found. The checksum of the whole file has
//! to confirm the result, so a corrected file is exactly the one that was written.

use std::fs;
use std::path::Path;

use bytes::Buf;
use xxhash_rust::xxh3::xxh3_128;

/// The most bytes in which a flipped bit is looked for. The search takes quadratic time.
pub(super) const CORRECTED_BYTES_MAX: usize = 64 << 10;

const BLOCK_MAGIC: &[u8] = b"LSM\x03";
/// The magic, the type, the payload's checksum, its stored and its plain length, and the header's checksum.
const BLOCK_HEADER_BYTES: usize = 4 + 1 + 16 + 4 + 4 + 4;

const VALUE_MAGIC: &[u8] = b"BLOB";
/// The magic, the payload's checksum, a sequence number, the key's length, and the value's plain and stored length.
const VALUE_HEADER_BYTES: usize = 4 + 16 + 8 + 2 + 4 + 4;

/// What the header of a block or a value says about its payload.
struct Header {
    start: usize,
    end: usize,
    checksum: u128,
}

impl Header {
    fn parse(record: &[u8]) -> Option<Self> {
        Self::of_block(record).or_else(|| Self::of_value(record))
    }

    fn of_block(record: &[u8]) -> Option<Self> {
        let (header, own_checksum) = record.get(..BLOCK_HEADER_BYTES)?.split_last_chunk::<4>()?;
        let mut fields = header.strip_prefix(BLOCK_MAGIC)?;
        let _block_type = fields.get_u8();
        let checksum = fields.get_u128_le();
        let end = BLOCK_HEADER_BYTES + fields.get_u32_le() as usize;
        let is_intact = xxh3_128(header).to_le_bytes().starts_with(own_checksum);
        is_intact.then_some(Self { start: BLOCK_HEADER_BYTES, end, checksum })
    }

    fn of_value(record: &[u8]) -> Option<Self> {
        let mut fields = record.get(..VALUE_HEADER_BYTES)?.strip_prefix(VALUE_MAGIC)?;
        let checksum = fields.get_u128_le();
        let _sequence = fields.get_u64_le();
        let key_bytes = usize::from(fields.get_u16_le());
        let _plain_bytes = fields.get_u32_le();
        let end = VALUE_HEADER_BYTES + key_bytes + fields.get_u32_le() as usize;
        Some(Self { start: VALUE_HEADER_BYTES, end, checksum })
    }
}

/// The bytes that a damaged file was written with, if they can be found.
pub(super) fn corrected(file: &Path, checksum: u128) -> Option<Vec<u8>> {
    let archive = sfa::Reader::new(file).ok()?;
    let mut bytes = fs::read(file).ok()?;
    for section in archive.toc().iter() {
        let mut start = usize::try_from(section.pos()).ok()?;
        let end = start + usize::try_from(section.len()).ok()?;
        while let Some(length) = correct_first(bytes.get_mut(start..end)?) {
            start += length;
        }
    }
    (xxh3_128(&bytes) == checksum).then_some(bytes)
}

/// Corrects the first of some records where needed, and returns its length unless it stays damaged.
fn correct_first(records: &mut [u8]) -> Option<usize> {
    if let Some(length) = intact_length(records) {
        return Some(length);
    }
    // The claimed length may itself be wrong, so the header is always searched.
    let claimed = Header::parse(records).map(|header| header.end);
    let searched = claimed.filter(|length| *length <= CORRECTED_BYTES_MAX).unwrap_or(0);
    let searched = searched.max(VALUE_HEADER_BYTES).min(records.len());
    for bit in 0..8 * searched {
        records[bit / 8] ^= 1 << (bit % 8);
        if let Some(length) = intact_length(records) {
            return Some(length);
        }
        records[bit / 8] ^= 1 << (bit % 8);
    }
    None
}

fn intact_length(record: &[u8]) -> Option<usize> {
    let Header { start, end, checksum } = Header::parse(record)?;
    (xxh3_128(record.get(start..end)?) == checksum).then_some(end)
}
