//! When a client's copy or move can share the bytes of its source, and the calls for those that cannot.

use onefold_files_api::attributes::{Fate, Operation};
use onefold_transport::Router;

use super::LocalFiles;
use crate::api::settings::BucketSetting;
use crate::api::{
    Attributes, FilePath, FileSystem, FilesError, ListEntry, ListRequest, RemoveCondition,
    RemoveTarget, Request, VersionedFiles,
};
use crate::encryption::needs_customer_key;
use crate::mount::mode;
use crate::posix;
use crate::remote::methods::{CanShare, RemoveUnchanged};

impl LocalFiles {
    /// Refuses a request that would bring bytes into a bucket which are not encrypted as its default says.
    pub(super) async fn check_default_key(&self, request: &Request) -> Result<(), FilesError> {
        let (from, to, is_folder) = match request {
            Request::Copy { from, to, .. } if from != to => (from, to, false),
            Request::Rename { from, to, .. }
            | Request::Replace { from, to }
            | Request::Snapshot { from, to }
                if from.bucket() != to.bucket() =>
            {
                (from, to, from.is_directory())
            }
            _ => return Ok(()),
        };
        match self.is_under_default_key(from, to, is_folder).await {
            Ok(false) => Err(FilesError::needs_default_key(to.bucket())),
            // The command says what is missing, or repeats the answer of an attempt that has moved the file.
            Ok(true) | Err(FilesError::NoSuchKey { .. } | FilesError::NoSuchBucket { .. }) => {
                Ok(())
            }
            Err(error) => Err(error),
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
        let is_covered = |key: &str, source: &Attributes| {
            // Folders, links and devices have no bytes to encrypt, and only its client has the key of a file under SSE-C.
            let is_special = posix::kind_of(source).is_some_and(|kind| kind != mode::FILE);
            if key.ends_with('/') || is_special || needs_customer_key(source) {
                return true;
            }
            named.as_ref().map_or_else(|| source.is_encrypted(), |named| named.is_key_of(source))
        };
        if !is_folder {
            let source = self.find(from.bucket(), from.key()).await?.info.attributes;
            return Ok(is_covered(from.key(), &source));
        }
        // Some files may be older than the default of their bucket, or have named another key.
        self.all_below(from, |entry| is_covered(&entry.key, &entry.info.attributes)).await
    }

    /// A snapshot keeps its files as they are. Copies come under the default key, and have no ACL where ACLs count.
    async fn can_share(&self, from: &FilePath, to: &FilePath) -> Result<bool, FilesError> {
        if !self.is_under_default_key(from, to, true).await? {
            return Ok(false);
        }
        if self.recent_setting(to.bucket(), BucketSetting::Ownership).await?.is_none() {
            return Ok(true);
        }
        let keeps_all = |entry: &ListEntry| {
            let mut fields = entry.info.attributes.fields();
            fields.all(|field| field.fate(Operation::NativeCopy) == Fate::Kept)
        };
        self.all_below(from, keeps_all).await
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

    async fn remove_unchanged(&self, file: &FilePath, etag: String) -> Result<(), FilesError> {
        let condition = RemoveCondition { etag: Some(etag), ..RemoveCondition::default() };
        let key = file.key().to_owned();
        let target = RemoveTarget { key, condition, ..RemoveTarget::default() };
        match self.remove_versions(file.bucket(), &[target]).await?.pop() {
            // The client may have repeated the call.
            Some(Ok(_) | Err(FilesError::NoSuchKey { .. })) | None => Ok(()),
            Some(Err(refusal)) => Err(refusal),
        }
    }

    pub(super) fn register_copies(&self, router: &mut Router) {
        router.answer(RemoveUnchanged, self, async |files, (file, etag)| {
            Ok(files.remove_unchanged(&file, etag).await)
        });
        router.answer(CanShare, self, async |files, (from, to)| {
            Ok(files.can_share(&from, &to).await)
        });
    }
}
