//! Encrypted files that change in place (`docs/decisions/0120-sealed-sectors.md`).
//!
//! Each sector of such a file is sealed by itself and grows by that, so the file's content is longer than the file.
//! Sizes, quotas and records count plain bytes. Extents and edits count stored ones.

use alloc::format;
use alloc::string::String;

use crate::Attributes;
use crate::content::Content;

/// Plain bytes of each sector but the last.
pub const SECTOR_BYTES: u64 = 4096;

/// What sealing adds to a sector.
pub const SEAL_BYTES: u64 = 32;

/// Stored bytes of each sector but the last.
pub const SEALED_SECTOR_BYTES: u64 = SECTOR_BYTES + SEAL_BYTES;

/// How long a writer has a file to itself after it has taken its turn, in milliseconds. A long write takes it again.
pub const TURN_MS: u64 = 5000;

/// Says which pieces an encrypted file consists of. A release that does not know its value refuses to read the file.
pub const LAYOUT_HEADER: &str = "x-onefold-sse-parts";

/// Begins that header's value for sealed sectors. An id of the file's key follows.
const LAYOUT_PREFIX: &str = "sectors:";

/// The header of a file whose sectors are sealed with the key of this id.
pub fn layout_header(key_id: u64) -> (String, String) {
    (LAYOUT_HEADER.into(), format!("{LAYOUT_PREFIX}{key_id:016x}"))
}

/// The id of the key, if a header is that of sealed sectors.
pub fn key_id_in((name, value): (&str, &str)) -> Option<u64> {
    let id = value.strip_prefix(LAYOUT_PREFIX).filter(|_| name == LAYOUT_HEADER)?;
    u64::from_str_radix(id, 16).ok()
}

/// The id of a file's key, if the file consists of sealed sectors.
pub fn key_id(attributes: &Attributes) -> Option<u64> {
    key_id_in((LAYOUT_HEADER, attributes.headers.get(LAYOUT_HEADER)?))
}

/// The start of the sector in which an offset lies.
pub fn sector_start(offset: u64) -> u64 {
    offset - offset % SECTOR_BYTES
}

/// How many bytes so many plain ones take. For the start of a sector, that is where it is stored.
pub fn stored_size(plain: u64) -> u64 {
    plain.saturating_add(plain.div_ceil(SECTOR_BYTES) * SEAL_BYTES)
}

/// How many plain bytes there are in so many stored ones.
pub fn plain_size(stored: u64) -> u64 {
    let last = (stored % SEALED_SECTOR_BYTES).saturating_sub(SEAL_BYTES);
    stored / SEALED_SECTOR_BYTES * SECTOR_BYTES + last
}

/// The size of any file with these attributes and this content.
pub fn file_size(attributes: &Attributes, content: &Content) -> u64 {
    if key_id(attributes).is_some() { plain_size(content.size()) } else { content.size() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_convert_both_ways_and_keep_their_order() {
        assert_eq!([0, 1, 4096, 4097].map(stored_size), [0, 33, 4128, 4161]);
        for size in 0..3 * SEALED_SECTOR_BYTES {
            assert_eq!(plain_size(stored_size(size)), size);
            assert!(plain_size(size) <= plain_size(size + 1));
        }
    }

    #[test]
    fn only_its_own_layout_has_a_key_id() {
        let mut attributes = Attributes::default();
        attributes.complete([(LAYOUT_HEADER.into(), "1-2:5242880".into())]);
        assert_eq!(key_id(&attributes), None);
        attributes.complete([layout_header(7)]);
        assert_eq!(key_id(&attributes), Some(7));
        assert!(attributes.is_encrypted());
    }
}
