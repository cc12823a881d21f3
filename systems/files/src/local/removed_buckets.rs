//! The calls that remove buckets and bring them back.

use onefold_files_namespace::Command;
use onefold_transport::Router;
use onefold_types::Feature;

use super::LocalFiles;
use crate::api::{FileSystem, FilesError, RemovedBucket, Response};
use crate::remote::methods::{ListRemovedBuckets, PurgeBucket, UndeleteBucket};
use crate::sessions::Once;

impl LocalFiles {
    /// Deletes an empty bucket for a client, in a way that can be undone if the cluster's level allows it.
    pub(super) async fn remove_bucket(&self, bucket: String) -> Result<Response, FilesError> {
        let command = if self.groups().confirm(Feature::RemovedBuckets).await? {
            Command::RemoveBucket { bucket }
        } else {
            Command::DeleteBucket { bucket }
        };
        self.commands.run(&command).await?.into_response()
    }

    async fn removed_buckets(&self, name: Option<&str>) -> Result<Vec<RemovedBucket>, FilesError> {
        if !self.groups().confirm(Feature::RemovedBuckets).await? {
            return Ok(Vec::new());
        }
        self.commands.router().removed_buckets(name).await
    }

    async fn undelete_bucket(&self, bucket: &str) -> Result<bool, FilesError> {
        if !self.groups().confirm(Feature::RemovedBuckets).await? {
            return Ok(false);
        }
        let turn = self.commands.sessions().turn();
        Box::pin(self.commands.router().undelete_bucket(bucket, Once::from(&turn).tag())).await
    }

    pub(super) fn register_removed_buckets(&self, router: &mut Router) {
        router.answer(ListRemovedBuckets, self, async |files, name| {
            Ok(files.removed_buckets(name.as_deref()).await)
        });
        router.answer(UndeleteBucket, self, async |files, bucket| {
            Ok(files.undelete_bucket(&bucket).await)
        });
        router.answer(PurgeBucket, self, async |files, bucket| {
            match files.delete_bucket(&bucket).await {
                // The client may have repeated the call.
                Err(FilesError::NoSuchBucket { .. }) => Ok(Ok(())),
                deleted => Ok(deleted),
            }
        });
    }
}
