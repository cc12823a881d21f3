//! Snapshots of folders, and what was removed.

use anyhow::{bail, ensure};
use onefold_client::Client;
use onefold_files::{
    CopyOptions, FilePath, FilesError, RemovedBucket, RemovedInfo, Totals, Versioning,
};
use onefold_transfer::paths::{Target, as_folder, folder_exists};
use serde::Serialize;

use super::{Files, Native};
use crate::output::{Format, bytes, counted, print_json, print_rows, time_in_utc};

/// Says how much was copied or brought back.
fn print_totals(totals: Totals, format: Format) -> anyhow::Result<()> {
    if format == Format::Json {
        return print_json(&totals);
    }
    println!("{}, {}", counted(totals.files, "file"), bytes(totals.bytes));
    Ok(())
}

pub(super) async fn snapshot(
    files: &Native,
    source: &str,
    target: &str,
    format: Format,
) -> anyhow::Result<()> {
    let (source, target): (FilePath, FilePath) = (source.parse()?, target.parse()?);
    if !source.is_directory() {
        // A file keeps its name in a folder.
        let plain: Files = files.clone();
        let copy = Target::find(&plain, &target.to_string(), 1).await?.file(source.file_name())?;
        match files.copy(&source, &copy, CopyOptions::default()).await {
            Err(FilesError::NoSuchKey { .. }) => {}
            copied => {
                return print_totals(Totals { files: 1, bytes: copied?.size }, format);
            }
        }
    }
    if target.is_bucket() {
        super::ensure_bucket(&**files, target.bucket()).await?;
    }
    print_totals(files.snapshot(&as_folder(&source)?, &as_folder(&target)?).await?, format)
}

/// All that was removed from a bucket under keys that start like this.
async fn removed_below(files: &Native, path: &FilePath) -> anyhow::Result<Vec<RemovedInfo>> {
    let mut all: Vec<RemovedInfo> = Vec::new();
    loop {
        let after = all.last().map(|last| (last.key.clone(), last.number));
        let page = files.list_removed(path.bucket(), path.key(), after).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

#[derive(Serialize)]
struct RemovedRow {
    bucket: String,
    #[serde(flatten)]
    removed: RemovedInfo,
}

impl From<RemovedBucket> for RemovedRow {
    fn from(RemovedBucket { name, removed, totals, .. }: RemovedBucket) -> Self {
        Self {
            bucket: name,
            removed: RemovedInfo { key: String::new(), number: 0, removed, totals },
        }
    }
}

/// The last removed bucket of a name. A group that does not answer must not stop work on the present bucket.
async fn former_bucket(client: &Client, name: &str) -> Option<RemovedBucket> {
    client.removed_buckets(Some(name)).await.ok()?.ok()?.pop()
}

fn lacks_bucket(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(FilesError::NoSuchBucket { .. }))
}

pub(super) async fn list_removed(
    client: &Client,
    files: &Native,
    paths: &[String],
    format: Format,
) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for path in paths {
        if path == "/" {
            rows.extend(client.removed_buckets(None).await??.into_iter().map(RemovedRow::from));
            continue;
        }
        let path: FilePath = path.parse()?;
        let row = |removed| RemovedRow { bucket: path.bucket().to_owned(), removed };
        let former =
            if path.is_bucket() { former_bucket(client, path.bucket()).await } else { None };
        let below = match removed_below(files, &path).await {
            Err(error) if former.is_some() && lacks_bucket(&error) => Vec::new(),
            below => below?,
        };
        rows.extend(former.map(RemovedRow::from));
        rows.extend(below.into_iter().map(row));
    }
    print_rows(format, &["removed (UTC)", "size", "files", "path"], &rows, |row| {
        let RemovedInfo { key, removed, totals, .. } = &row.removed;
        let path = format!("/{}/{key}", row.bucket);
        vec![time_in_utc(removed.get()), totals.bytes.to_string(), totals.files.to_string(), path]
    })
}

pub(super) async fn undelete(
    client: &Client,
    files: &Native,
    path: &str,
    to: Option<&str>,
    recursive: bool,
    format: Format,
) -> anyhow::Result<()> {
    let path: FilePath = path.parse()?;
    let bucket = path.bucket();
    let is_back = path.is_bucket() && undelete_bucket(client, files, bucket, recursive).await?;
    if is_back && !recursive && !has_removed_content(files, bucket).await? {
        eprintln!(
            "/{bucket} was empty when it was removed; -r brings back what was removed from it before"
        );
        return print_totals(Totals::default(), format);
    }
    let recursive = recursive || (to.is_none() && was_removed_singly(files, &path).await);
    if to.is_none() {
        undelete_folders_above(files, &path).await?;
    }
    let undeleted = if recursive {
        undelete_below(files, &as_folder(&path)?).await
    } else {
        undelete_one(files, &path, to).await
    };
    if undeleted.as_ref().is_err_and(lacks_bucket) && former_bucket(client, bucket).await.is_some()
    {
        bail!("the whole bucket was removed; `onefold fs undelete /{bucket}` brings it back");
    }
    print_totals(undeleted?, format)
}

/// Brings back the markers of the removed folders above a path. They have the owners and modes that keep it private.
async fn undelete_folders_above(files: &Native, path: &FilePath) -> anyhow::Result<()> {
    // The undeletion itself says what is wrong with its path, and a user's rights may end below a folder.
    let removed =
        async |key| files.list_removed(path.bucket(), key, None).await.unwrap_or_default();
    if removed(path.key()).await.is_empty() {
        return Ok(());
    }
    let plain: Files = files.clone();
    for (slash, _) in path.key().trim_end_matches('/').match_indices('/') {
        let key = &path.key()[..=slash];
        let newest = removed(key).await.into_iter().rfind(|removed| removed.key == key);
        let is_marker = newest.is_some_and(|newest| newest.totals == Totals { files: 1, bytes: 0 });
        let folder = FilePath::existing(path.bucket(), key);
        if is_marker && !folder_exists(&plain, &folder).await? {
            files.restore(&folder, None).await?;
        }
    }
    Ok(())
}

/// Whether a path names a folder of which only single files are kept, as after `rm -r` while versioning is suspended.
async fn was_removed_singly(files: &Native, path: &FilePath) -> bool {
    let look = async {
        if files.head_bucket(path.bucket()).await?.versioning == Versioning::Never {
            return anyhow::Ok(false);
        }
        let folder = as_folder(path)?;
        let removed = removed_below(files, path).await?;
        let is_named =
            |removed: &RemovedInfo| [path.key(), folder.key()].contains(&removed.key.as_str());
        let is_inside = |removed: &RemovedInfo| removed.key.starts_with(folder.key());
        Ok(!removed.iter().any(is_named) && removed.iter().any(is_inside))
    };
    // The undeletion itself meets the same error, and explains it.
    look.await.unwrap_or(false)
}

/// Brings back a removed bucket, unless the command can mean what was removed from the present one of that name.
async fn undelete_bucket(
    client: &Client,
    files: &Native,
    bucket: &str,
    recursive: bool,
) -> anyhow::Result<bool> {
    let is_meant = match files.list_removed(bucket, "", None).await {
        Err(FilesError::NoSuchBucket { .. }) => true,
        Ok(own) => {
            let has_own = own.iter().any(|removed| recursive || removed.key.is_empty());
            !has_own && former_bucket(client, bucket).await.is_some()
        }
        Err(_) => false,
    };
    Ok(is_meant && client.undelete_bucket(bucket).await??)
}

/// Whether the whole content of a bucket was removed at once, and is kept.
async fn has_removed_content(files: &Native, bucket: &str) -> anyhow::Result<bool> {
    let page = files.list_removed(bucket, "", None).await?;
    Ok(page.first().is_some_and(|removed| removed.key.is_empty()))
}

async fn undelete_one(files: &Native, path: &FilePath, to: Option<&str>) -> anyhow::Result<Totals> {
    let restored = restore(files, path, to).await;
    let is_missing =
        |error: &anyhow::Error| matches!(error.downcast_ref(), Some(FilesError::Invalid { .. }));
    // A folder may be meant that is written without its slash.
    if restored.as_ref().is_err_and(is_missing)
        && !path.is_directory()
        && let Ok(restored) = restore(files, &path.join("/")?, to).await
    {
        return Ok(restored);
    }
    restored
}

/// Brings something back to its place or, with `to`, to another one in its bucket.
async fn restore(files: &Native, path: &FilePath, to: Option<&str>) -> anyhow::Result<Totals> {
    let Some(to) = to else { return Ok(files.exchange(path).await?) };
    let to = super::uri::without_scheme(to);
    let place = if to.starts_with('/') { to.parse()? } else { FilePath::new(path.bucket(), to)? };
    ensure_usage!(
        place.bucket() == path.bucket() && !place.is_bucket(),
        "{to} is not a file or directory in /{}, where {path} was; copy it from there",
        path.bucket()
    );
    let place = match (path.is_directory(), place.is_directory()) {
        (true, _) => as_folder(&place)?,
        (false, true) => place.join(path.file_name())?,
        (false, false) => place,
    };
    Ok(files.restore(path, Some(place.key())).await?)
}

/// Brings back what was removed file by file: of each key the newest, where nothing has its place.
async fn undelete_below(files: &Native, folder: &FilePath) -> anyhow::Result<Totals> {
    let mut all = removed_below(files, folder).await?;
    all.dedup_by(|later, earlier| later.key == earlier.key);
    let mut sum = Totals::default();
    let mut is_taken = false;
    for removed in all {
        let restored = match removed.key.as_str() {
            "" => files.restore(&format!("/{}", folder.bucket()).parse()?, None).await,
            key => files.restore(&FilePath::new(folder.bucket(), key)?, None).await,
        };
        match restored {
            Ok(totals) => sum = sum + totals,
            Err(FilesError::PreconditionFailed { .. }) => is_taken |= removed.key == folder.key(),
            Err(error) => return Err(error.into()),
        }
    }
    ensure!(
        sum.files > 0 || !is_taken,
        "{folder} has other files now; without -r, what was removed there takes their place"
    );
    ensure!(sum.files > 0, "nothing that was removed below {folder} can be brought back");
    Ok(sum)
}
