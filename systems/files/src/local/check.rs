//! The check of files, for whoever asks for it.

use futures::future::BoxFuture;
use onefold_files_client::check::check;
use onefold_files_namespace::Lookup;
use onefold_replica::Consistency;
use onefold_transport::Router;
use onefold_types::Feature;

use super::LocalFiles;
use crate::api::{FilePath, FilesError};
use crate::check::{CheckPage, CheckRequest, UnreadableFile};
use crate::image::BucketPlace;
use crate::remote::methods::{CheckFiles, ListUnavailable};
use crate::storage::FilesPage;

impl LocalFiles {
    /// Checks one page of the files at a path.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Unavailable`; `Invalid` before format level 5.
    pub fn check(&self, request: CheckRequest) -> BoxFuture<'_, Result<CheckPage, FilesError>> {
        Box::pin(async move {
            self.groups().require(Feature::FileChecks, "the check of files").await?;
            check(self.host(), &*self.keyring, &request).await
        })
    }

    /// The names of a bucket's files that cannot be read now. `from` is the `next` of the page before.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Unavailable`.
    pub async fn unavailable(
        &self,
        bucket: String,
        from: Option<BucketPlace>,
    ) -> Result<FilesPage, FilesError> {
        if !self.groups().confirm(Feature::FileChecks).await? {
            return self.files_in_unavailable_chunks(bucket, from).await;
        }
        let mut request = CheckRequest::new(FilePath::existing(&bucket, ""));
        request.from.place = from;
        let mut names = FilesPage::default();
        loop {
            let page = self.check(request.clone()).await?;
            names.paths.extend(page.unreadable.iter().map(UnreadableFile::name));
            let Some(next) = page.next else { return Ok(names) };
            // The caller's cursor cannot point into a file.
            if next.place != request.from.place {
                names.next = next.place;
                return Ok(names);
            }
            request.from = next;
        }
    }

    /// The answer below level 5, where other nodes may not know the calls of the check.
    async fn files_in_unavailable_chunks(
        &self,
        bucket: String,
        from: Option<BucketPlace>,
    ) -> Result<FilesPage, FilesError> {
        let chunks = self.leader.stock().await?.unavailable;
        if chunks.is_empty() {
            return Ok(FilesPage::default());
        }
        self.commands
            .look_up(Lookup::FilesIn(bucket, chunks, from), Consistency::Linearizable)
            .await
    }

    pub(super) fn register_check(&self, router: &mut Router) {
        router.answer(CheckFiles, self, async |files, request| Ok(files.check(request).await));
        router.answer(ListUnavailable, self, async |files, (bucket, from)| {
            Ok(files.unavailable(bucket, from).await)
        });
    }
}
