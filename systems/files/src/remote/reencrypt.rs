//! Copies and moves into a bucket whose default key the source is not under. The bytes cannot be shared then, so the
//! node refuses, and the client writes them anew.

use bytes::Bytes;
use futures::TryStreamExt;
use onefold_files_api::attributes::{CopySource, Operation, Value};

use super::RemoteFiles;
use super::client::{SMALL, ask_any_release};
use super::methods::RemoveUnchanged;
use crate::api::{
    Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FileReader, FileSystem, FilesError,
    FinishOptions,
};

impl RemoteFiles {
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
        let mut source = (from.clone(), read);
        let removal = ask_any_release::<RemoveUnchanged>(
            &self.leader,
            &mut source,
            Bytes::new(),
            SMALL,
            |_| false,
        );
        match removal.await?.response {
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

    /// The new file keeps the source's ETag, by which `fs sync` knows it.
    async fn write_anew(
        &self,
        from: &FilePath,
        reader: &FileReader,
        to: &FilePath,
        mut options: CreateOptions,
    ) -> Result<FileInfo, FilesError> {
        options.attributes.keep_for(Operation::Reencrypt);
        CopySource::new(from.bucket(), from.key()).store(&mut options.attributes);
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
