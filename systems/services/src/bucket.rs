//! The bucket in which services keep their modules and snapshots, each service in a folder of its own.

use bytes::Bytes;
use onefold_files::{CreateOptions, FileSystem, FilesError, FinishOptions, ListRequest, Removal};

use crate::store::Deployment;

pub(crate) const BUCKET: &str = onefold_files_client::router::SERVICES_BUCKET;

/// What the keys of a service's files begin with.
pub(crate) fn folder(deployment: &Deployment) -> String {
    format!("{}-{:016x}/", deployment.name, deployment.token)
}

/// Writes a whole file, and makes the bucket for the first one.
pub(crate) async fn write(
    files: &dyn FileSystem,
    key: &str,
    pieces: impl IntoIterator<Item = Bytes>,
) -> Result<(), FilesError> {
    let create = || files.create(BUCKET, key, CreateOptions::default());
    let mut writer = match create().await {
        Err(FilesError::NoSuchBucket { .. }) => match files.create_bucket(BUCKET).await {
            Ok(()) | Err(FilesError::BucketExists { .. }) => create().await?,
            Err(error) => return Err(error),
        },
        created => created?,
    };
    for piece in pieces {
        writer.write(piece).await?;
    }
    writer.finish(FinishOptions::default()).await.map(drop)
}

/// The keys with a prefix, ascending.
pub(crate) async fn keys(files: &dyn FileSystem, prefix: &str) -> Result<Vec<String>, FilesError> {
    let (mut keys, mut start_after) = (Vec::new(), None);
    loop {
        let (bucket, prefix) = (BUCKET.to_owned(), prefix.to_owned());
        let request =
            ListRequest { bucket, prefix, delimiter: None, start_after, limit: usize::MAX };
        let page = match files.list(request).await {
            Err(FilesError::NoSuchBucket { .. }) => return Ok(keys),
            page => page?,
        };
        keys.extend(page.entries.into_iter().map(|entry| entry.key));
        if page.next.is_none() {
            return Ok(keys);
        }
        start_after = page.next;
    }
}

/// Removes those files with a prefix that are needless, with the space that they take.
pub(crate) async fn remove(
    files: &dyn FileSystem,
    prefix: &str,
    is_needless: impl Fn(&str) -> bool,
) -> Result<(), FilesError> {
    for key in keys(files, prefix).await? {
        if is_needless(&key) {
            files.remove_many(BUCKET, &[key], Removal::Final).await?;
        }
    }
    Ok(())
}
