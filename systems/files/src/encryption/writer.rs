//! Encrypting what goes into a file.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use onefold_cipher::{SECTOR_BYTES, Sectors};
use onefold_files_core::api::{FileInfo, FilesError, FinishOptions};

use super::FileKey;
use crate::etag;
use crate::hasher::Hasher;
use crate::streams::FileWriter;

pub(super) struct Encrypting {
    inner: Box<dyn FileWriter>,
    cipher: Sectors,
    /// As in S3, the ETag tells nothing of what a client's key protects.
    hides_digest: bool,
    /// Of the plain bytes.
    hasher: Hasher,
    offset: u64,
    /// Less than a sector, between writes.
    pending: BytesMut,
}

impl Encrypting {
    pub(super) fn new(inner: Box<dyn FileWriter>, key: &FileKey, part: u16) -> Self {
        Self {
            inner,
            cipher: Sectors::new(&key.key, part),
            hides_digest: key.is_wrapped,
            hasher: Hasher::new(),
            offset: 0,
            pending: BytesMut::new(),
        }
    }

    async fn encrypt_and_write(&mut self, count: usize) -> Result<(), FilesError> {
        let mut bytes = self.pending.split_to(count);
        self.cipher.encrypt(self.offset, &mut bytes);
        self.offset += count as u64;
        self.inner.write(bytes.freeze()).await
    }
}

#[async_trait]
impl FileWriter for Encrypting {
    async fn write(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        self.pending.extend_from_slice(&bytes);
        self.hasher.update(bytes).await?;
        self.encrypt_and_write(self.pending.len() / SECTOR_BYTES * SECTOR_BYTES).await
    }

    async fn finish(
        mut self: Box<Self>,
        mut options: FinishOptions,
    ) -> Result<FileInfo, FilesError> {
        self.encrypt_and_write(self.pending.len()).await?;
        let digest = self.hasher.finish().await?;
        etag::check(options.expected_md5.take(), digest)?;
        if !self.hides_digest {
            options.etag.get_or_insert_with(|| etag::plain(digest));
        }
        self.inner.finish(options).await
    }

    async fn abort(self: Box<Self>) {
        self.inner.abort().await;
    }
}
