//! The unit that is compressed, sealed and checked, and shared between backups.

use std::fmt;

use bytes::Bytes;
use onefold_cipher::{Key, Vault};
use serde::{Deserialize, Serialize};

/// Before compression. The largest are pages.
pub(crate) const PIECE_BYTES_MAX: usize = onefold_image::PAGE_BYTES_MAX;
const COMPRESSION_LEVEL: i32 = 3;

pub(crate) type Digest = [u8; 32];

/// The name of a pack, drawn at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PackId([u8; 16]);

impl PackId {
    pub(crate) fn random() -> Self {
        Self(rand::random())
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        let id = Self(u128::from_str_radix(name, 16).ok()?.to_be_bytes());
        (id.to_string() == name).then_some(id)
    }

    pub(crate) fn object(self) -> String {
        format!("{}/{self}", crate::repository::PACKS)
    }
}

impl fmt::Display for PackId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// Where a piece lies, and what it must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Piece {
    pub(crate) pack: PackId,
    pub(crate) offset: u32,
    pub(crate) stored_bytes: u32,
    pub(crate) plain_bytes: u32,
    pub(crate) digest: Digest,
}

impl Piece {
    pub(crate) fn end(&self) -> u64 {
        u64::from(self.offset) + u64::from(self.stored_bytes)
    }
}

/// Turns bytes into what is stored, and back. All of it computes for long: call it through `blocking`.
#[derive(Clone)]
pub(crate) struct Codec(Vault);

impl Codec {
    pub(crate) fn new(key: Option<&Key>) -> Self {
        // So that the same key may also be that of a data directory.
        Self(key.map(|key| Vault::new(Key::new(key.derive("backup", &[])))).unwrap_or_default())
    }

    /// With a key it is keyed, so that nobody can try whether some content is there.
    pub(crate) fn digest(&self, plain: &[u8]) -> Digest {
        match self.0.key() {
            Some(key) => key.derive("digest", plain),
            None => {
                let digest = ring::digest::digest(&ring::digest::SHA256, plain);
                digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
            }
        }
    }

    pub(crate) fn encode(&self, digest: &Digest, plain: &[u8]) -> Bytes {
        let compressed = zstd::bulk::compress(plain, COMPRESSION_LEVEL);
        self.0.seal(digest, compressed.expect("there is room for the worst case").into())
    }

    /// Nothing unless it is exactly what was encoded.
    pub(crate) fn decode(&self, digest: &Digest, plain_bytes: u32, stored: Bytes) -> Option<Bytes> {
        let length = Some(plain_bytes as usize).filter(|length| *length <= PIECE_BYTES_MAX)?;
        let plain = zstd::bulk::decompress(&self.0.open(digest, stored)?, length).ok()?;
        (plain.len() == length && self.digest(&plain) == *digest).then(|| plain.into())
    }
}
