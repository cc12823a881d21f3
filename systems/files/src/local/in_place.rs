//! Writes at an offset of an existing file.

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_files_namespace::{Command, FileRecord, Lookup, ROOT};

use super::LocalFiles;
use super::sectors::Change;
use crate::api::limits::APPEND_BYTES_MAX;
use crate::api::{ErrorKind, FileInfo, FilePath, FilesError, NativeFiles};
use crate::content::Extent;
use crate::storage::Storage;
use crate::versioned::Hosted;
use crate::write::{ChunkPool, PieceWriter};

/// How often a small file is written over that others change meanwhile.
const ATTEMPTS_MAX: usize = 20;

impl LocalFiles {
    /// Writes over bytes that a file has in its record: they have no chunk that could be referred to, so
    /// all of them behind the offset are written along.
    async fn write_over_inline(
        &self,
        path: &FilePath,
        offset: u64,
        bytes: &Bytes,
    ) -> Result<FileInfo, FilesError> {
        let mut refused = None;
        let unnamed = self.unnamed();
        for _ in 0..ATTEMPTS_MAX {
            let FileRecord { info, content, .. } = self.find(path.bucket(), path.key()).await?;
            let end = offset as usize + bytes.len();
            let behind = content.inline.get(end..).unwrap_or_default();
            let extents = self.store_for(path.bucket(), [bytes, behind].concat().into()).await?;
            let (bucket, key) = (path.bucket().to_owned(), path.key().to_owned());
            let etag = Some(info.etag);
            // Under the client's name for it, another attempt would bring back the first refusal.
            let files = if refused.is_none() { self } else { &unnamed };
            match files.change(Command::WriteAt { bucket, key, offset, extents, etag }).await {
                Err(error) if error.kind() == ErrorKind::PreconditionFailed => {
                    refused = Some(error);
                }
                written => return written,
            }
        }
        Err(refused.expect("at least one attempt is made"))
    }

    /// Stores bytes that no file refers to yet. They stay for the time of grace, or while they are
    /// [kept](Self::keep).
    ///
    /// # Errors
    /// When too few nodes take them.
    pub fn store(
        &self,
        storage: Storage,
        bytes: Bytes,
    ) -> BoxFuture<'_, Result<Vec<Extent>, FilesError>> {
        Box::pin(self.store_in(self.pools.of_group(ROOT, storage), bytes))
    }

    /// As [`store`](Self::store), in the chunks that this bucket's group uses.
    ///
    /// # Errors
    /// When too few nodes take them.
    pub fn store_for<'a>(
        &'a self,
        bucket: &'a str,
        bytes: Bytes,
    ) -> BoxFuture<'a, Result<Vec<Extent>, FilesError>> {
        Box::pin(async move { self.store_in(self.pools.of_bucket(bucket).await, bytes).await })
    }

    async fn store_in(&self, pool: ChunkPool, bytes: Bytes) -> Result<Vec<Extent>, FilesError> {
        let mut pieces = PieceWriter::new(pool, &self.held);
        pieces.submit_all(bytes).await?;
        Ok(pieces.settle().await?.extents)
    }
}

#[async_trait]
impl NativeFiles for LocalFiles {
    async fn write_at(
        &self,
        file: &FilePath,
        offset: u64,
        bytes: Bytes,
    ) -> Result<FileInfo, FilesError> {
        if bytes.len() > APPEND_BYTES_MAX {
            let (what, maximum) = ("the write".to_owned(), APPEND_BYTES_MAX as u64);
            return Err(FilesError::TooLarge { what, bytes: bytes.len() as u64, maximum });
        }
        let found = self.find(file.bucket(), file.key()).await?;
        let lookup = Lookup::Encrypts(file.bucket().to_owned());
        if found.info.attributes.is_encrypted()
            || self.commands.look_up(lookup, self.settings_consistency()).await?
        {
            let path = (file.bucket(), file.key());
            let reply = self.change_sectors(path, Change::WriteAt(offset, &bytes)).await?;
            return reply.into_response()?.try_into();
        }
        if offset < found.content.inline.len() as u64 {
            return self.write_over_inline(file, offset, &bytes).await;
        }
        let extents = self.store_for(file.bucket(), bytes.clone()).await?;
        let (bucket, key) = (file.bucket().to_owned(), file.key().to_owned());
        match self.change(Command::WriteAt { bucket, key, offset, extents, etag: None }).await {
            // It was replaced meanwhile by a file that is in its record.
            Err(error) if error.kind() == ErrorKind::PreconditionFailed => {
                self.write_over_inline(file, offset, &bytes).await
            }
            written => written,
        }
    }
}
