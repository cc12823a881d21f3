//! When a client's copy or move can share the bytes of its source, and the calls for those that cannot.

use onefold_files_api::attributes::{Fate, Field, Operation};
use onefold_files_namespace::Command;
use onefold_transport::Router;
use onefold_types::Feature;

use super::LocalFiles;
use crate::api::settings::BucketSetting;
use crate::api::{
    FileInfo, FilePath, FileSystem, FilesError, ListEntry, ListRequest, RemoveCondition,
    RemoveTarget, Request, VersionedFiles,
};
use crate::remote::methods::{CanShare, RemoveUnchanged};
use crate::sharing::{Sharing, is_exempt_from_default_key};

impl LocalFiles {
    /// Refuses a request that would bring bytes into a bucket which are not encrypted as its default says, or a folder
    /// with ACLs from another bucket.
    pub(super) async fn check_sharing(&self, request: &Request) -> Result<(), FilesError> {
        let Some(Sharing { from, to, is_folder }) = Sharing::of(request) else { return Ok(()) };
        let check = async {
            if !self.is_under_default_key(from, to, is_folder).await? {
                return Err(FilesError::needs_default_key(to.bucket()));
            }
            if is_folder && self.brings_acls(from, to).await? {
                return Err(FilesError::brings_acls(from));
            }
            Ok(())
        };
        match check.await {
            // The command says what is missing, or repeats the answer of an attempt that has moved the file.
            Err(FilesError::NoSuchKey { .. } | FilesError::NoSuchBucket { .. }) => Ok(()),
            checked => checked,
        }
    }

    /// Whether a file, or all files of a folder, can keep their bytes in the target's bucket.
    async fn is_under_default_key(
        &self,
        from: &FilePath,
        to: &FilePath,
        is_folder: bool,
    ) -> Result<bool, FilesError> {
        if self.recent_setting(to.bucket(), BucketSetting::Encryption).await?.is_none() {
            return Ok(true);
        }
        let named = self.default_key(to.bucket()).await?;
        let is_covered = |key: &str, info: &FileInfo| {
            let source = &info.attributes;
            if is_exempt_from_default_key(key, info) {
                return true;
            }
            named.as_ref().map_or_else(|| source.is_encrypted(), |named| named.is_key_of(source))
        };
        if !is_folder {
            let source = self.find(from.bucket(), from.key()).await?.info;
            return Ok(is_covered(from.key(), &source));
        }
        // Some files may be older than the default of their bucket, or have named another key.
        self.all_below(from, |entry| is_covered(&entry.key, &entry.info)).await
    }

    /// A snapshot keeps its files as they are. Copies come under the default key, and have no ACL where ACLs count.
    async fn can_share(&self, from: &FilePath, to: &FilePath) -> Result<bool, FilesError> {
        Ok(self.is_under_default_key(from, to, true).await? && !self.brings_acls(from, to).await?)
    }

    /// Whether a folder has files with rights of their own that would count in the target's bucket.
    ///
    /// # Errors
    /// When the folder cannot be listed.
    #[doc(hidden)]
    pub async fn brings_acls(&self, from: &FilePath, to: &FilePath) -> Result<bool, FilesError> {
        if self.recent_setting(to.bucket(), BucketSetting::Ownership).await?.is_none() {
            return Ok(false);
        }
        let keeps_all = |entry: &ListEntry| {
            let mut fields = entry.info.attributes.fields();
            fields.all(|field| field.fate(Operation::NativeCopy) == Fate::Kept)
        };
        Ok(!self.all_below(from, keeps_all).await?)
    }

    /// Whether a file has tags, or any in a folder.
    ///
    /// # Errors
    /// When it cannot be looked up.
    #[doc(hidden)]
    pub async fn has_tags(&self, path: &FilePath) -> Result<bool, FilesError> {
        if !path.is_bucket() && !path.is_directory() {
            return Ok(self.stat(path.bucket(), path.key()).await?.attributes.has(Field::Tags));
        }
        Ok(!self.all_below(path, |entry| !entry.info.attributes.has(Field::Tags)).await?)
    }

    async fn all_below(
        &self,
        folder: &FilePath,
        holds: impl Fn(&ListEntry) -> bool,
    ) -> Result<bool, FilesError> {
        let bucket = folder.bucket().to_owned();
        let prefix = folder.key().to_owned();
        let mut request =
            ListRequest { bucket, prefix, limit: usize::MAX, ..ListRequest::default() };
        loop {
            let page = self.list(request.clone()).await?;
            if !page.entries.iter().all(&holds) {
                return Ok(false);
            }
            let Some(last) = page.next else { return Ok(true) };
            request.start_after = Some(last);
        }
    }

    async fn remove_unchanged(&self, file: FilePath, read: FileInfo) -> Result<(), FilesError> {
        if self.groups().confirm(Feature::RightsOfCopies).await? {
            return self.commands.run(&Command::RemoveUnchanged { file, read }).await.map(drop);
        }
        // Replicas of 0.4.0 compare only the ETag, so the fields are compared just before.
        let (bucket, key) = (file.bucket().to_owned(), file.key().to_owned());
        if !self.stat(&bucket, &key).await?.is_as_read(&read) {
            let reason = "it was changed meanwhile".to_owned();
            return Err(FilesError::PreconditionFailed { bucket, key, reason });
        }
        let condition = RemoveCondition { etag: Some(read.etag), ..RemoveCondition::default() };
        let target = RemoveTarget { key, condition, ..RemoveTarget::default() };
        self.remove_versions(&bucket, &[target]).await?.pop().transpose().map(drop)
    }

    pub(super) fn register_copies(&self, router: &mut Router) {
        router.answer(RemoveUnchanged, self, async |files, (file, read)| {
            Ok(files.remove_unchanged(file, read).await)
        });
        router.answer(CanShare, self, async |files, (from, to)| {
            Ok(files.can_share(&from, &to).await)
        });
    }
}
