//! Copies and moves into a bucket whose default key the source is not under. The bytes cannot be shared then, so the
//! node refuses, and the client writes them anew. A node of 0.4.0 does not refuse, so the client does in its place.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::TryStreamExt;
use onefold_files_api::attributes::{CopySource, Operation, Value};

use super::RemoteFiles;
use super::client::{IF_KNOWN, files_error, is_unknown};
use super::methods::RemoveUnchanged;
use super::upload::Upload;
use crate::api::{
    Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FileReader, FileSystem, FilesError,
    FinishOptions, WriteTarget,
};
use crate::sharing::{Sharing, is_exempt_from_default_key};

impl RemoteFiles {
    /// Refuses to share bytes with a bucket that encrypts. A node of 0.4.0 does not tell with which key, so even files
    /// that may be under that key are refused.
    pub(super) async fn check_sharing(&self, sharing: Sharing<'_>) -> Result<(), FilesError> {
        let Sharing { from, to, is_folder } = sharing;
        if !self.encrypts_by_default(to).await? {
            return Ok(());
        }
        if !is_folder {
            match self.stat(from.bucket(), from.key()).await {
                Ok(source) if is_exempt_from_default_key(from.key(), &source) => return Ok(()),
                Ok(_) => {}
                // The command says what is missing, or repeats the answer of an attempt that has moved the file.
                Err(FilesError::NoSuchKey { .. }) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(FilesError::needs_default_key(to.bucket()))
    }

    /// Whether a file at or below a path would be encrypted. A node of 0.4.0 says that only to a writer.
    pub(super) async fn encrypts_by_default(&self, path: &FilePath) -> Result<bool, FilesError> {
        let bucket = path.bucket().to_owned();
        let mut key = path.key().to_owned();
        if key.is_empty() || key.ends_with('/') {
            key.push('_');
        }
        let target = WriteTarget::File { bucket, key, options: CreateOptions::default() };
        let mut upload = match Upload::start(self.clone(), target).await {
            Err(FilesError::NoSuchBucket { .. }) => return Ok(false),
            started => started?,
        };
        upload.abort().await;
        Ok(upload.key()?.is_some())
    }

    pub(super) async fn copy_anew(
        &self,
        from: &FilePath,
        to: &FilePath,
        options: CopyOptions,
    ) -> Result<FileInfo, FilesError> {
        let CopyOptions { attributes, condition, source_etag } = options;
        let reader = self.open(from.bucket(), from.key()).await?;
        if source_etag.is_some_and(|etag| etag != reader.info().etag) {
            return Err(replaced(from));
        }
        let mut copied = reader.info().attributes.clone();
        copied.keep_for(Operation::NativeCopy);
        let attributes = attributes.unwrap_or(copied);
        self.write_anew(from, &reader, to, CreateOptions { attributes, condition }).await
    }

    /// Copies a file and then removes it, as `mv` does between file systems. The source stays if it has changed
    /// meanwhile.
    pub(super) async fn move_anew(
        &self,
        from: &FilePath,
        to: &FilePath,
        condition: Condition,
    ) -> Result<(), FilesError> {
        let reader = self.open(from.bucket(), from.key()).await?;
        let mut attributes = reader.info().attributes.clone();
        attributes.keep_for(Operation::NativeCopy);
        self.write_anew(from, &reader, to, CreateOptions { attributes, condition }).await?;

        let mut read = reader.info().clone();
        read.attributes.forget_encryption();
        match self.remove_unchanged(from, read).await {
            Err(FilesError::PreconditionFailed { .. }) => {
                let reason = format!(
                    "it was changed during the move, and stays; {to} is a copy from before that; try again"
                );
                Err(FilesError::PreconditionFailed {
                    bucket: from.bucket().to_owned(),
                    key: from.key().to_owned(),
                    reason,
                })
            }
            removed => removed,
        }
    }

    async fn remove_unchanged(&self, file: &FilePath, read: FileInfo) -> Result<(), FilesError> {
        let call = (file.clone(), read);
        match self.leader.call::<RemoveUnchanged>(&call, Bytes::new(), IF_KNOWN).await {
            Ok(reply) => return reply.response,
            Err(error) if is_unknown(&error) => {}
            Err(error) => return Err(files_error(&error)),
        }
        // A node of 0.4.0 takes no condition from a client, so the file is compared just before.
        if !self.stat(file.bucket(), file.key()).await?.is_as_read(&call.1) {
            return Err(replaced(file));
        }
        self.remove(file.bucket(), file.key()).await.map(drop)
    }

    /// The new file keeps the source's ETag, by which `fs sync` knows it.
    async fn write_anew(
        &self,
        from: &FilePath,
        reader: &FileReader,
        to: &FilePath,
        mut options: CreateOptions,
    ) -> Result<FileInfo, FilesError> {
        options.attributes.keep_for(Operation::Reencrypt);
        // A node of 0.4.0 would keep the name of the source as a header of the file.
        if !self.has_older_node.load(Ordering::Relaxed) {
            CopySource::new(from.bucket(), from.key()).store(&mut options.attributes);
        }
        let mut writer = self.create(to.bucket(), to.key(), options).await?;
        let mut pieces = reader.read(0..reader.info().size);
        while let Some(piece) = pieces.try_next().await? {
            writer.write(piece).await?;
        }
        let etag = Some(reader.info().etag.clone());
        writer.finish(FinishOptions { etag, ..FinishOptions::default() }).await
    }
}

fn replaced(source: &FilePath) -> FilesError {
    FilesError::PreconditionFailed {
        bucket: source.bucket().to_owned(),
        key: source.key().to_owned(),
        reason: "it was changed while it was copied; try again".to_owned(),
    }
}
