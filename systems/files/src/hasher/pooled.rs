//! A node's MD5 of a stream, computed beside its transport.

use bytes::Bytes;
use onefold_files_api::md5::Md5;

use super::pool::{POOL, Stream};

/// First pieces up to this size are hashed at once: handing them over would cost more.
const INLINE_BYTES: usize = 32 << 10;

/// A running MD5. Those of one process are hashed together, which takes less CPU time.
pub struct Hasher(Place);

enum Place {
    Inline(Md5),
    Pooled(Stream),
}

impl Default for Hasher {
    fn default() -> Self {
        Self::new()
    }
}

impl Hasher {
    /// That of no bytes.
    pub fn new() -> Self {
        Self(Place::Inline(Md5::new()))
    }

    /// Goes on from a [`state`](Self::state); nothing if the bytes are none.
    pub(crate) fn from_state(state: &[u8]) -> Option<Self> {
        Md5::decode(state).map(Place::Inline).map(Self)
    }

    /// What another process needs to go on behind the bytes taken in so far.
    pub(crate) async fn state(&mut self) -> Bytes {
        self.settle().await.encode()
    }

    /// Takes in bytes; waits only while too many before them are not hashed.
    pub async fn update(&mut self, bytes: Bytes) {
        if let Place::Inline(md5) = &self.0
            && bytes.len() > INLINE_BYTES
            && let Some(stream) = POOL.open(md5.clone())
        {
            self.0 = Place::Pooled(stream);
        }
        match &mut self.0 {
            Place::Inline(md5) => md5.update(&bytes),
            Place::Pooled(stream) => stream.push(bytes).await,
        }
    }

    /// The digest of everything taken in.
    pub async fn finish(&mut self) -> [u8; 16] {
        self.settle().await.finish()
    }

    async fn settle(&mut self) -> Md5 {
        let md5 = match &mut self.0 {
            Place::Inline(md5) => return md5.clone(),
            Place::Pooled(stream) => stream.settle().await,
        };
        self.0 = Place::Inline(md5.clone());
        md5
    }
}
