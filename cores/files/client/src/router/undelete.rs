//! Bringing back a removed bucket. Its files are in the group that had it, which the root no longer knows.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;

use futures_util::future::try_join_all;
use onefold_files_api::{FilesError, RemovedBucket};
use onefold_files_namespace::{Command, Lookup, ROOT, Reply, Tombstone};
use onefold_types::{GroupId, SessionTag};

use super::Router;

impl Router<'_> {
    /// The buckets that can be brought back, by name; with `name`, the last one that had it.
    ///
    /// # Errors
    /// When a group does not answer.
    pub async fn removed_buckets(
        self,
        name: Option<&str>,
    ) -> Result<Vec<RemovedBucket>, FilesError> {
        if let Some(name) = name {
            let found = self.find_tombstone(name).await?;
            return Ok(Vec::from_iter(found.map(|(_, tombstone)| tombstone.describe())));
        }
        let groups = self.others().await?.into_iter().chain([ROOT]);
        let lists =
            groups.map(|group| self.read::<Vec<RemovedBucket>>(group, Lookup::RemovedBuckets));
        let mut all = try_join_all(lists).await?.concat();
        all.sort_by_key(|bucket| (bucket.name.clone(), bucket.removed));
        Ok(all)
    }

    /// Makes the removed files of the last bucket of this name those of the present one, which is created with the
    /// former settings if there is none. Says whether there was such a bucket. It can be repeated after a failure.
    ///
    /// # Errors
    /// When a group does not answer, or another account has the name now.
    pub async fn undelete_bucket(self, bucket: &str, tag: SessionTag) -> Result<bool, FilesError> {
        let Some((group, tombstone)) = self.find_tombstone(bucket).await? else { return Ok(false) };
        let create = Command::CreateBucketWith {
            bucket: bucket.to_owned(),
            settings: tombstone.documents(),
        };
        let mut with_settings = match self.create(&create, Some(group), tag).await {
            Ok(_) => true,
            Err(FilesError::BucketExists { .. }) => false,
            Err(error) => return Err(error),
        };
        self.move_bucket(bucket, group).await?;
        loop {
            let step =
                Command::Inherit { bucket: bucket.to_owned(), former: tombstone.id, with_settings };
            match self.run_in(group, &step, None).await? {
                Reply::Progress { more: true } => with_settings = false,
                Reply::Progress { more: false } => return Ok(true),
                other => return Err(other.unexpected()),
            }
        }
    }

    async fn find_tombstone(
        self,
        bucket: &str,
    ) -> Result<Option<(GroupId, Tombstone)>, FilesError> {
        let find = |group| async move {
            let found: Option<Tombstone> =
                self.read(group, Lookup::Tombstone(bucket.to_owned())).await?;
            Ok::<_, FilesError>(found.map(|tombstone| (group, tombstone)))
        };
        let groups = self.others().await?.into_iter().chain([ROOT]);
        let found = try_join_all(groups.map(find)).await?;
        Ok(found.into_iter().flatten().max_by_key(|(_, tombstone)| tombstone.removed))
    }
}
