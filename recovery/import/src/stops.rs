//! Remembers that the removals of an import wait for a person, so that running it again confirms nothing.
//!
//! A stop is one of the bucket's guards, so it moves with the bucket, is in its backups, and ends with it.

use bytes::Bytes;
use md5::{Digest, Md5};
use onefold_files::{FileSystem, FilesError, GuardSwap, LocalFiles, Removal};
use onefold_image::ImageError;
use onefold_image::server::from_files;
use onefold_transport::Router;
use onefold_types::Feature;

use crate::Error;
use crate::importer::Job;
use crate::methods::{GetStop, SetStop};

pub(crate) fn register(files: &LocalFiles, router: &mut Router) {
    router.answer(GetStop, files, async |files, (bucket, source)| {
        read(&files, &bucket, &source).await.map_err(from_files)
    });
    router.answer(SetStop, files, async |files, (bucket, source, present)| {
        write(&files, &bucket, &source, present).await.map_err(from_files)
    });
}

/// The owner of the guard of the imports from a source.
fn owner(source: &str) -> u64 {
    u128::from_be_bytes(Md5::digest(source).into()) as u64
}

async fn read(files: &LocalFiles, bucket: &str, source: &str) -> Result<Option<u64>, FilesError> {
    if !files.groups().confirm(Feature::GuardedOrders).await? {
        return Ok(None);
    }
    let value = match files.guard(bucket, owner(source)).await {
        // A dry run has not created the bucket.
        Err(FilesError::NoSuchBucket { .. }) => return Ok(None),
        value => value?.unwrap_or_default(),
    };
    Ok(value.first_chunk().copied().map(u64::from_be_bytes))
}

async fn write(
    files: &LocalFiles,
    bucket: &str,
    source: &str,
    present: Option<u64>,
) -> Result<(), FilesError> {
    if !files.groups().confirm(Feature::GuardedOrders).await? {
        return Ok(());
    }
    let owner = owner(source);
    let expected = files.guard(bucket, owner).await?;
    let next =
        present.map(|count| Bytes::copy_from_slice(&count.to_be_bytes())).unwrap_or_default();
    let swap = GuardSwap { bucket: bucket.to_owned(), owner, expected, next };
    // A guard changes only together with a command, and this one changes nothing else.
    files.guarded(swap).remove_many(bucket, &[], Removal::Undoable).await.map(drop)
}

impl Job {
    /// The versions that were here when removals began to wait, in this run or an earlier one.
    pub(crate) async fn stop(&self) -> Result<Option<u64>, Error> {
        let recorded =
            match self.cluster.ask::<GetStop>(&(self.bucket.clone(), self.source_name())).await {
                // The node runs a release that records no stops.
                Err(ImageError::Refused(_)) => None,
                answer => answer?,
            };
        Ok(recorded.or(*self.present_at_stop.lock()))
    }

    pub(crate) async fn set_stop(&self, present: Option<u64>) -> Result<(), Error> {
        if self.run.options.is_dry_run {
            return Ok(());
        }
        *self.present_at_stop.lock() = present;
        match self.cluster.ask::<SetStop>(&(self.bucket.clone(), self.source_name(), present)).await
        {
            Err(ImageError::Refused(_)) => Ok(()),
            answer => Ok(answer?),
        }
    }

    fn source_name(&self) -> String {
        self.origin(&self.source.target().prefix)
    }
}
