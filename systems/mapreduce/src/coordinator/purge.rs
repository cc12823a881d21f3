//! Removes a job's own files so that a bucket with versions keeps nothing of them. Locked versions stay.

use std::collections::BTreeSet;

use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{
    FilePath, FileSystem, FilesError, ListEntry, Removal, RemoveTarget, Version, VersionsRequest,
};

/// Removes folders that were stored for a job alone.
pub(super) async fn remove_staged(files: &dyn FileSystem, folders: BTreeSet<FilePath>) {
    for folder in folders {
        if let Err(error) = purge_folder(files, folder.bucket(), folder.key()).await {
            tracing::warn!(%folder, %error, "files that went along with a job are not removed");
        }
    }
}

/// Removes a temporary folder with all versions and delete markers in it.
pub(super) async fn purge_folder(
    files: &dyn FileSystem,
    bucket: &str,
    folder: &str,
) -> Result<(), FilesError> {
    files.remove_tree(bucket, folder, Removal::Final).await?;
    let Some(versioned) = files.versioned() else { return Ok(()) };
    let mut request = VersionsRequest {
        bucket: bucket.to_owned(),
        prefix: folder.to_owned(),
        limit: REMOVE_KEYS_MAX,
        ..VersionsRequest::default()
    };
    let mut has_locked = false;
    let mut page = versioned.list_versions(request.clone()).await?;
    while !page.entries.is_empty() {
        let targets = page.entries.iter().map(|entry| target(&entry.key, entry.version));
        let targets: Vec<RemoveTarget> = targets.collect();
        // The next page is read while the version that it starts after still exists.
        request.after = page.next.take();
        page.entries.clear();
        if request.after.is_some() {
            page = versioned.list_versions(request.clone()).await?;
        }
        has_locked |= versioned.remove_versions(bucket, &targets).await?.iter().any(Result::is_err);
    }
    if has_locked {
        // They have lost their delete markers.
        files.remove_tree(bucket, folder, Removal::Final).await?;
    }
    Ok(())
}

/// Removes files that a job has committed, and keeps the earlier versions of their keys.
pub(super) async fn purge_files(
    files: &dyn FileSystem,
    bucket: &str,
    entries: &[ListEntry],
    removal: Removal,
) -> Result<(), FilesError> {
    for entries in entries.chunks(REMOVE_KEYS_MAX) {
        let mut keys = Vec::new();
        let mut versions = Vec::new();
        for ListEntry { key, info } in entries {
            keys.push(key.clone());
            if let version @ Version::Number(_) = info.attributes.version() {
                versions.push(target(key, version));
            }
        }
        if let Some(versioned) = files.versioned().filter(|_| !versions.is_empty()) {
            versioned.remove_versions(bucket, &versions).await?;
        }
        files.remove_many(bucket, &keys, removal).await?;
    }
    Ok(())
}

fn target(key: &str, version: Version) -> RemoveTarget {
    RemoveTarget { key: key.to_owned(), version: Some(version), ..RemoveTarget::default() }
}
