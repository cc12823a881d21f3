//! Encryption that keeps lengths, and stays safe when a place is written twice (IEEE 1619).

use aes::Aes256;
use aes::cipher::KeyInit;
use xts_mode::{Xts128, get_tweak_default};

use crate::Key;
use crate::keystream::apply_keystream;

/// Bytes that are encrypted together. The last sector of a part may be shorter.
pub const SECTOR_BYTES: usize = 4096;
/// XTS needs one block of AES.
const XTS_BYTES_MIN: usize = 16;

/// The cipher for one part of an object.
pub struct Sectors {
    xts: Xts128<Aes256>,
    of_tail: [u8; 32],
}

impl Sectors {
    /// For the part of this number, of the object with this key.
    pub fn new(key: &Key, part: u16) -> Self {
        let derive = |purpose| key.derive(purpose, &part.to_le_bytes());
        let [data, tweak] = ["data", "tweak"].map(|it| Aes256::new(&derive(it).into()));
        Self { xts: Xts128::new(data, tweak), of_tail: derive("tail") }
    }

    /// Encrypts sectors of which the first begins at `offset` of the part.
    pub fn encrypt(&self, offset: u64, bytes: &mut [u8]) {
        self.each(offset, bytes, |sector, number| {
            self.xts.encrypt_sector(sector, get_tweak_default(number))
        });
    }

    /// Undoes that.
    pub fn decrypt(&self, offset: u64, bytes: &mut [u8]) {
        self.each(offset, bytes, |sector, number| {
            self.xts.decrypt_sector(sector, get_tweak_default(number))
        });
    }

    fn each(&self, offset: u64, bytes: &mut [u8], turn: impl Fn(&mut [u8], u128)) {
        const SECTOR: u64 = SECTOR_BYTES as u64;
        assert!(offset.is_multiple_of(SECTOR), "sectors are taken whole");
        for (number, sector) in (offset / SECTOR..).zip(bytes.chunks_mut(SECTOR_BYTES)) {
            if sector.len() < XTS_BYTES_MIN {
                apply_keystream(&self.of_tail, number * SECTOR, sector);
            } else {
                turn(sector, number.into());
            }
        }
    }
}
