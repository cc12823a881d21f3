//! A client's MD5 of a stream. It hashes only what it encrypts, and in the same task.

use bytes::Bytes;
use fast_md5::Md5;

/// A running MD5.
pub(crate) struct Hasher(Md5);

impl Default for Hasher {
    fn default() -> Self {
        Self::new()
    }
}

impl Hasher {
    pub(crate) fn new() -> Self {
        Self(Md5::new())
    }

    /// Takes in bytes.
    pub(crate) async fn update(&mut self, bytes: Bytes) {
        self.0.update(&bytes);
    }

    /// The digest of everything taken in. It then begins anew.
    pub(crate) async fn finish(&mut self) -> [u8; 16] {
        std::mem::replace(&mut self.0, Md5::new()).finalize()
    }
}
