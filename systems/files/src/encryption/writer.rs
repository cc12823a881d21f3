//! Encrypting what goes into a file.
//!
//! The ETag is the MD5 of the plaintext, or under a client's key that of the ciphertext. Only that one is computed,
//! unless a client with its own key also wants its `Content-MD5` checked.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use onefold_cipher::{SECTOR_BYTES, Sectors};
use onefold_files_api::{FileInfo, FilesError, FinishOptions};

use super::FileKey;
use crate::etag;
use crate::hasher::{self, Hasher};
use crate::streams::FileWriter;

pub(super) struct Encrypting {
    inner: Box<dyn FileWriter>,
    cipher: Sectors,
    /// As in S3, the ETag tells nothing of what a client's key protects.
    hides_digest: bool,
    /// Of the plaintext, if the ETag or a check needs that.
    hasher: Option<Hasher>,
    offset: u64,
    /// Less than a sector, between writes.
    pending: BytesMut,
}

impl Encrypting {
    pub(super) fn new(
        mut inner: Box<dyn FileWriter>,
        key: &FileKey,
        part: u16,
        may_check_md5: bool,
    ) -> Self {
        if !key.is_wrapped {
            inner.skip_md5();
        }
        Self {
            inner,
            cipher: Sectors::new(&key.key, part),
            hides_digest: key.is_wrapped,
            hasher: (may_check_md5 || !key.is_wrapped).then(Hasher::new),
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
        if let Some(hasher) = &mut self.hasher {
            hasher.update(bytes).await;
        }
        self.encrypt_and_write(self.pending.len() / SECTOR_BYTES * SECTOR_BYTES).await
    }

    async fn finish(
        mut self: Box<Self>,
        mut options: FinishOptions,
    ) -> Result<FileInfo, FilesError> {
        self.encrypt_and_write(self.pending.len()).await?;
        if let Some(hasher) = &mut self.hasher {
            let digest = hasher.finish().await;
            etag::check(options.expected_md5.take(), digest)?;
            if !self.hides_digest {
                options.etag.get_or_insert_with(|| etag::plain(digest));
            }
        } else if options.expected_md5.is_some() {
            return Err(hasher::skipped());
        }
        self.inner.finish(options).await
    }

    async fn abort(self: Box<Self>) {
        self.inner.abort().await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use md5::{Digest, Md5};
    use onefold_cipher::Key;

    use super::*;
    use crate::encryption::WHOLE;
    use crate::testing::MemoryFiles;
    use crate::{Attributes, CreateOptions, FileSystem};

    const TEXT: Bytes = Bytes::from_static(&[7; 3 * SECTOR_BYTES / 2]);

    /// Notes whether it was told to skip its MD5.
    struct Spy(Box<dyn FileWriter>, Arc<AtomicBool>);

    #[async_trait]
    impl FileWriter for Spy {
        async fn write(&mut self, bytes: Bytes) -> Result<(), FilesError> {
            self.0.write(bytes).await
        }

        async fn finish(self: Box<Self>, options: FinishOptions) -> Result<FileInfo, FilesError> {
            self.0.finish(options).await
        }

        fn skip_md5(&mut self) {
            self.1.store(true, Ordering::Relaxed);
        }

        async fn abort(self: Box<Self>) {}
    }

    /// The ETag, and whether plaintext and ciphertext were hashed.
    async fn store(key: &FileKey, expected_md5: Option<[u8; 16]>) -> (String, bool, bool) {
        let (files, is_skipped) = (MemoryFiles::default(), Arc::new(AtomicBool::default()));
        files.create_bucket("bucket").await.unwrap();
        let inner = files.create("bucket", "file", CreateOptions::default()).await.unwrap();
        let inner = Box::new(Spy(inner, is_skipped.clone()));
        let mut writer = Box::new(Encrypting::new(inner, key, WHOLE, expected_md5.is_some()));
        let hashes_plaintext = writer.hasher.is_some();
        writer.write(TEXT).await.unwrap();
        let info = writer.finish(FinishOptions { expected_md5, ..FinishOptions::default() }).await;
        (info.unwrap().etag, hashes_plaintext, !is_skipped.load(Ordering::Relaxed))
    }

    #[tokio::test]
    async fn only_the_md5_that_the_etag_or_a_check_needs_is_computed() {
        let of_plaintext = Md5::digest(&TEXT).into();
        let managed = FileKey::create(&mut Attributes::default(), None);
        for expected in [None, Some(of_plaintext)] {
            assert_eq!(store(&managed, expected).await, (etag::plain(of_plaintext), true, false));
        }
        let wrapped = FileKey::create(&mut Attributes::default(), Some(&Key::random()));
        let mut ciphertext = TEXT.to_vec();
        Sectors::new(&wrapped.key, WHOLE).encrypt(0, &mut ciphertext);
        let etag = etag::plain(Md5::digest(&ciphertext).into());
        assert_eq!(store(&wrapped, None).await, (etag.clone(), false, true));
        assert_eq!(store(&wrapped, Some(of_plaintext)).await, (etag, true, true));
    }
}
