//! The MD5 of a stream, computed beside its transport.

use bytes::Bytes;
use md5::digest::common::hazmat::SerializableState;
use md5::{Digest, Md5};
use onefold_files_core::api::FilesError;
use tokio::task::JoinHandle;

/// Pieces up to this size are hashed at once: handing them over would cost more.
const INLINE_BYTES: usize = 32 << 10;

/// A running MD5.
pub(crate) enum Hasher {
    Idle(Md5),
    /// A thread has it, with the piece it works on.
    Busy(JoinHandle<Md5>),
}

impl Hasher {
    pub(crate) fn new() -> Self {
        Self::Idle(Md5::new())
    }

    /// Goes on from a [`state`](Self::state); nothing if the bytes are none.
    pub(crate) fn from_state(state: &[u8]) -> Option<Self> {
        Md5::deserialize(state.try_into().ok()?).ok().map(Self::Idle)
    }

    /// What another process needs to go on behind the bytes taken in so far.
    pub(crate) async fn state(&mut self) -> Result<Bytes, FilesError> {
        let md5 = self.settle().await?;
        let state = Bytes::copy_from_slice(&md5.serialize());
        *self = Self::Idle(md5);
        Ok(state)
    }

    /// Takes in bytes; waits only for those before them.
    pub(crate) async fn update(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        let mut md5 = self.settle().await?;
        *self = if bytes.len() <= INLINE_BYTES {
            md5.update(&bytes);
            Self::Idle(md5)
        } else {
            Self::Busy(tokio::task::spawn_blocking(move || {
                md5.update(&bytes);
                md5
            }))
        };
        Ok(())
    }

    /// The digest of everything taken in.
    pub(crate) async fn finish(&mut self) -> Result<[u8; 16], FilesError> {
        Ok(self.settle().await?.finalize().into())
    }

    async fn settle(&mut self) -> Result<Md5, FilesError> {
        match self {
            Self::Idle(md5) => Ok(md5.clone()),
            Self::Busy(task) => task.await.map_err(|error| FilesError::Internal {
                reason: format!("the checksum was not finished: {error}"),
            }),
        }
    }
}

/// The error of a writer that is asked for the MD5 which it was told to skip.
pub(crate) fn skipped() -> FilesError {
    FilesError::Internal {
        reason: "the MD5 of the file is needed, and was not computed".to_owned(),
    }
}
