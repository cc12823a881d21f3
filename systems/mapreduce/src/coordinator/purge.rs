//! Removes a job's own files so that a bucket with versions keeps nothing of them. Locked versions stay.

use std::collections::BTreeSet;

use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{
    FilePath, FileSystem, FilesError, ListEntry, Removal, RemoveTarget, Version, VersionEntry,
    VersionedFiles, VersionsRequest,
};

/// Removes folders that were stored for a job alone.
pub(super) async fn remove_staged(files: &dyn FileSystem, folders: BTreeSet<FilePath>) {
    for folder in folders {
        if let Err(error) = purge_folder(files, folder.bucket(), folder.key()).await {
            tracing::warn!(%folder, %error, "files that went along with a job are not removed");
        }
    }
}

/// Removes a temporary folder with all versions and delete markers in it. A locked version keeps its markers, so that
/// its file never shows again.
pub(super) async fn purge_folder(
    files: &dyn FileSystem,
    bucket: &str,
    folder: &str,
) -> Result<(), FilesError> {
    files.remove_tree(bucket, folder, Removal::Final).await?;
    let Some(files) = files.versioned() else { return Ok(()) };
    let locked = remove_versions(files, bucket, folder, &|entry| entry.file.is_some()).await?;
    remove_versions(files, bucket, folder, &|entry| !locked.contains(&entry.key)).await.map(drop)
}

/// Removes some of the versions in a folder, and answers the keys of those that stay although they were chosen.
async fn remove_versions(
    files: &dyn VersionedFiles,
    bucket: &str,
    folder: &str,
    is_chosen: &(dyn Fn(&VersionEntry) -> bool + Sync),
) -> Result<BTreeSet<String>, FilesError> {
    let mut request = VersionsRequest {
        bucket: bucket.to_owned(),
        prefix: folder.to_owned(),
        limit: REMOVE_KEYS_MAX,
        ..VersionsRequest::default()
    };
    let mut locked = BTreeSet::new();
    let mut page = files.list_versions(request.clone()).await?;
    while !page.entries.is_empty() {
        page.entries.retain(is_chosen);
        let targets = page.entries.drain(..).map(|entry| target(&entry.key, entry.version));
        let targets: Vec<RemoveTarget> = targets.collect();
        // The next page is read while the version that it starts after still exists.
        request.after = page.next.take();
        if request.after.is_some() {
            page = files.list_versions(request.clone()).await?;
        }
        if targets.is_empty() {
            continue;
        }
        let outcomes = files.remove_versions(bucket, &targets).await?;
        for (target, outcome) in targets.into_iter().zip(outcomes) {
            locked.extend(outcome.is_err().then_some(target.key));
        }
    }
    Ok(locked)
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
