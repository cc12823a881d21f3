//! Copies and moves into a bucket whose default key the source is not under. The bytes cannot be shared then, so the
//! node refuses, and the client writes them anew.

use futures::TryStreamExt;
use onefold_files_api::attributes::{Field, Operation, Setter};
use onefold_files_api::posix::{self, WantedMode};

use super::RemoteFiles;
use crate::api::{
    Attributes, Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FileSystem, FileWriter,
    FilesError, FinishOptions,
};

impl RemoteFiles {
    /// The copy keeps the source's ETag, by which `fs sync` knows it.
    pub(super) async fn copy_anew(
        &self,
        from: &FilePath,
        to: &FilePath,
        options: CopyOptions,
    ) -> Result<FileInfo, FilesError> {
        let reader = self.open(from.bucket(), from.key()).await?;
        let source = reader.info();
        if options.source_etag.is_some_and(|etag| etag != source.etag) {
            return Err(replaced(from));
        }
        let mut attributes = options.attributes.unwrap_or_else(|| source.attributes.clone());
        attributes.keep_for(Operation::Reencrypt);
        let mut writer = self.create_copy(to, attributes, options.condition).await?;
        let mut pieces = reader.read(0..source.size);
        while let Some(piece) = pieces.try_next().await? {
            writer.write(piece).await?;
        }
        let etag = Some(source.etag.clone());
        writer.finish(FinishOptions { etag, ..FinishOptions::default() }).await
    }

    /// Copies a file and then removes it, as `mv` does between file systems. The source stays if it has changed during
    /// the copy, and can otherwise be undeleted.
    pub(super) async fn move_anew(
        &self,
        from: &FilePath,
        to: &FilePath,
        condition: Condition,
    ) -> Result<(), FilesError> {
        let options = CopyOptions { condition, ..CopyOptions::default() };
        let copy = self.copy_anew(from, to, options).await?;
        if self.stat(from.bucket(), from.key()).await?.etag != copy.etag {
            return Err(replaced(from));
        }
        self.remove(from.bucket(), from.key()).await.map(drop)
    }

    /// Only administrators may set most fields. The copy of anybody else keeps its mode in place of its whole inode,
    /// and is refused if it would lose more.
    async fn create_copy(
        &self,
        to: &FilePath,
        attributes: Attributes,
        condition: Condition,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        let create = |attributes| {
            let options = CreateOptions { attributes, condition: condition.clone() };
            self.create(to.bucket(), to.key(), options)
        };
        let reduced = without_inode(&attributes);
        match (create(attributes).await, reduced) {
            (Err(error), Some(reduced)) if !error.is_retryable() => create(reduced).await,
            (created, _) => created,
        }
    }
}

/// The attributes with a mode in place of the inode, if every writer may set those.
fn without_inode(attributes: &Attributes) -> Option<Attributes> {
    let mode = posix::mode_of(attributes)?;
    let mut reduced = attributes.clone();
    reduced.remove(Field::Inode);
    reduced.remove(Field::FormerInode);
    WantedMode::Exact(mode).store(&mut reduced);
    let is_allowed = reduced.fields().all(|field| field.setter() == Setter::Writer);
    is_allowed.then_some(reduced)
}

fn replaced(source: &FilePath) -> FilesError {
    FilesError::PreconditionFailed {
        bucket: source.bucket().to_owned(),
        key: source.key().to_owned(),
        reason: "it was changed while it was copied; try again".to_owned(),
    }
}
