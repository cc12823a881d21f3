//! Files that change in place: each sector is a sealed record, so each write of it has a key of its own.

use ring::aead::{Aad, MAX_TAG_LEN};

use crate::key::{SALT_BYTES, fill_random};
use crate::{Key, SECTOR_BYTES};

/// What sealing adds to a sector.
pub const SEAL_BYTES: usize = MAX_TAG_LEN + SALT_BYTES;

const CONTEXT: &[u8] = b"sector";

impl Key {
    /// Seals sectors, of which only the last may be short.
    pub fn seal_sectors(&self, plain: &[u8]) -> Vec<u8> {
        let mut salts = vec![[0; SALT_BYTES]; plain.len().div_ceil(SECTOR_BYTES)];
        fill_random(salts.as_flattened_mut());
        let mut sealed = Vec::with_capacity(plain.len() + salts.len() * SEAL_BYTES);
        for (sector, salt) in plain.chunks(SECTOR_BYTES).zip(&salts) {
            self.seal_onto(&mut sealed, salt, CONTEXT, sector);
        }
        sealed
    }

    /// Undoes that; nothing if the key is another or a sector was changed. A sector of only zeros is a hole.
    pub fn open_sectors(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let mut plain = Vec::with_capacity(sealed.len());
        for sector in sealed.chunks(SECTOR_BYTES + SEAL_BYTES) {
            let start = plain.len();
            let length = sector.len().checked_sub(SEAL_BYTES)?;
            let (tagged, salt) = sector.split_last_chunk()?;
            plain.extend_from_slice(tagged);
            if sector.iter().any(|byte| *byte != 0) {
                let (key, nonce) = self.of_record(salt);
                key.open_in_place(nonce, Aad::from(CONTEXT), &mut plain[start..]).ok()?;
            }
            plain.truncate(start + length);
        }
        Some(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sectors_open_again_and_never_look_the_same() {
        let key = Key::random();
        for size in [0, 1, SECTOR_BYTES, 2 * SECTOR_BYTES + 5] {
            let plain = vec![7; size];
            let sealed = key.seal_sectors(&plain);
            assert_eq!(sealed.len(), size + size.div_ceil(SECTOR_BYTES) * SEAL_BYTES);
            assert_eq!(key.open_sectors(&sealed).as_ref(), Some(&plain));
            assert!(size == 0 || key.seal_sectors(&plain) != sealed);
        }
    }

    #[test]
    fn holes_are_zeros_and_anything_else_needs_its_key() {
        let key = Key::random();
        let mut sealed = [vec![0; SECTOR_BYTES + SEAL_BYTES], key.seal_sectors(b"abc")].concat();
        let plain = [&[0; SECTOR_BYTES][..], b"abc"].concat();
        assert_eq!(key.open_sectors(&sealed), Some(plain));
        assert_eq!(Key::random().open_sectors(&sealed), None);
        sealed[9] = 1;
        assert_eq!(key.open_sectors(&sealed), None);
    }
}
