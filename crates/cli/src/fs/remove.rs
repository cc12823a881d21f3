//! Removing files, folders and buckets.

use anyhow::{bail, ensure};
use onefold_client::Client;
use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{FilePath, FilesError, Removal, Versioning};
use onefold_transfer::paths::{as_folder, folder_exists};
use onefold_transfer::patterns::{expand, is_literal};

use super::Files;
use crate::observer;

/// Which things are removed, and how.
#[derive(Clone, Copy)]
pub(super) struct RemoveOptions {
    pub(super) recursive: bool,
    /// What does not exist is no error.
    pub(super) force: bool,
    pub(super) removal: Removal,
}

pub(super) async fn remove_all(
    client: &Client,
    files: &Files,
    paths: &[String],
    how: RemoveOptions,
) -> anyhow::Result<()> {
    let mut failures = observer::failures::<anyhow::Error>();
    for argument in paths {
        if let Err(error) = remove(client, files, argument, how).await
            && !(how.force && is_missing(&error))
        {
            failures.note(error)?;
        }
    }
    failures.end()
}

async fn remove(
    client: &Client,
    files: &Files,
    argument: &str,
    how: RemoveOptions,
) -> anyhow::Result<()> {
    let found = expand(files, argument).await?;
    match &found[..] {
        [path] if is_literal(path, argument) => remove_path(client, files, path, how).await,
        found => remove_matches(files, argument, found, how).await,
    }
}

/// Removes what matches a pattern, which may be more than was meant: all of it can be brought back.
async fn remove_matches(
    files: &Files,
    pattern: &str,
    found: &[FilePath],
    how: RemoveOptions,
) -> anyhow::Result<()> {
    if let Some(bucket) = found.iter().find(|path| path.is_bucket()) {
        bail!("{pattern} matches the bucket {bucket}; a bucket is removed only by its name");
    }
    ensure!(
        how.removal == Removal::Undoable,
        "{pattern} is a pattern; for good, only what is named is removed. Without --for-good its \
         {} matches go, and can be brought back for a while",
        found.len()
    );
    let (folders, keys): (Vec<&FilePath>, Vec<_>) =
        found.iter().partition(|path| path.is_directory());
    if let Some(folder) = folders.first().filter(|_| !how.recursive) {
        bail!("{pattern} matches the folder {folder}; remove folders with -r. Nothing was removed");
    }
    for same_bucket in keys.chunk_by(|a, b| a.bucket() == b.bucket()) {
        for some in same_bucket.chunks(REMOVE_KEYS_MAX) {
            let keys: Vec<String> = some.iter().map(|path| path.key().to_owned()).collect();
            files.remove_many(some[0].bucket(), &keys, how.removal).await?;
        }
    }
    for folder in folders {
        files.remove_tree(folder.bucket(), folder.key(), how.removal).await?;
    }
    eprintln!(
        "removed {} matches of {pattern}; `onefold fs undelete` brings them back",
        found.len()
    );
    Ok(())
}

pub(super) async fn remove_path(
    client: &Client,
    files: &Files,
    path: &FilePath,
    how: RemoveOptions,
) -> anyhow::Result<()> {
    let RemoveOptions { recursive, removal, .. } = how;
    if path.is_bucket() {
        return remove_bucket(client, files, path, how).await;
    }
    let is_done = !path.is_directory() && {
        let removed = files.remove_many(path.bucket(), &[path.key().to_owned()], removal).await?;
        removed.first().copied().unwrap_or_default()
    };
    if is_done && !recursive {
        return Ok(());
    }
    let folder = as_folder(path)?;
    if !folder_exists(files, &folder).await? {
        if is_done {
            return Ok(());
        }
        let (bucket, key) = (path.bucket().to_owned(), path.key().to_owned());
        return Err(FilesError::NoSuchKey { bucket, key }.into());
    }
    ensure!(recursive, "{path} is a folder; remove it with -r");
    files.remove_tree(folder.bucket(), folder.key(), removal).await?;
    Ok(())
}

async fn remove_bucket(
    client: &Client,
    files: &Files,
    path: &FilePath,
    how: RemoveOptions,
) -> anyhow::Result<()> {
    let bucket = path.bucket();
    let mut had_files = false;
    if how.recursive || how.removal == Removal::Final {
        let info = files.head_bucket(bucket).await?;
        ensure!(
            !how.recursive || info.versioning == Versioning::Never,
            "{path} keeps the versions of its files; remove these with an S3 client first, or have \
             a lifecycle rule do it"
        );
        had_files = info.used.files > 0;
    }
    if how.recursive {
        files.remove_tree(bucket, "", how.removal).await?;
    }
    let deleted = match how.removal {
        Removal::Undoable => files.delete_bucket(bucket).await,
        Removal::Final => client.purge_bucket(bucket).await?,
    };
    if matches!(deleted, Err(FilesError::BucketNotEmpty { .. })) && !how.recursive {
        bail!("{path} is a bucket with something in it; remove all of it with -r");
    }
    deleted?;
    // The removal has succeeded, whether or not all groups answer this question.
    if had_files
        && how.removal == Removal::Undoable
        && let Ok(Ok(kept)) = client.removed_buckets(Some(bucket)).await
    {
        if kept.is_empty() {
            eprintln!(
                "warning: the bucket /{bucket} is removed permanently; buckets are kept only after `onefold upgrade finish`, and for --undelete-hours"
            );
        } else {
            eprintln!(
                "removed the bucket /{bucket}; `onefold fs undelete /{bucket}` brings it back"
            );
        }
    }
    Ok(())
}

fn is_missing(error: &anyhow::Error) -> bool {
    observer::is_unmatched(error)
        || matches!(
            error.chain().find_map(observer::files_error),
            Some(FilesError::NoSuchKey { .. } | FilesError::NoSuchBucket { .. })
        )
}
