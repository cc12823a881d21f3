//! AES-256 in counter mode, from any offset on.

use aes::Aes256Enc;
use ctr::Ctr128BE;
use ctr::cipher::{KeyIvInit, StreamCipher, StreamCipherSeek};

/// Encrypts or decrypts bytes that lie at `offset`.
pub(crate) fn apply_keystream(key: &[u8; 32], offset: u64, bytes: &mut [u8]) {
    let mut stream = Ctr128BE::<Aes256Enc>::new(key.into(), &Default::default());
    stream.seek(offset);
    stream.apply_keystream(bytes);
}
