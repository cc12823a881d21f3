//! `onefold fs quota`: what buckets and folders may hold.

use anyhow::bail;
use onefold_client::{Client, ClientError};
use onefold_files::{FilePath, FilesError, FolderQuota, Quota, Totals};
use onefold_transfer::paths::as_folder;
use onefold_transport::RemoteCode;
use serde::Serialize;

use crate::output::{Format, bytes, print_json, print_rows};

#[derive(Serialize)]
struct QuotaReport {
    bucket: String,
    /// Empty for the bucket itself.
    folder: String,
    used: Totals,
    quota: Quota,
    /// The others above and below it that have a quota.
    folders: Vec<FolderQuota>,
}

pub(super) async fn run(
    client: &Client,
    path: &str,
    asked: Quota,
    is_none: bool,
    format: Format,
) -> anyhow::Result<()> {
    let path = as_folder(&path.parse()?)?;
    if is_none {
        return set(client, &path, Quota::default()).await;
    }
    let is_shown = asked == Quota::default();
    let quota = match report(client, &path).await {
        report if is_shown => return print(&report?, format),
        // Setting one replaces quotas that are damaged.
        Err(error) if !path.is_bucket() && is_damage(&error) => Quota::default(),
        report => report?.quota,
    };
    // What is not named stays as it is.
    let quota = Quota { files: asked.files.or(quota.files), bytes: asked.bytes.or(quota.bytes) };
    set(client, &path, quota).await
}

fn is_damage(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(FilesError::Internal { .. }))
}

fn remote_code(error: &ClientError) -> Option<RemoteCode> {
    if let ClientError::Call(error) = error { error.remote_code() } else { None }
}

async fn set(client: &Client, path: &FilePath, quota: Quota) -> anyhow::Result<()> {
    if path.is_bucket() {
        return Ok(client.files().set_quota(path.bucket(), quota).await?);
    }
    match client.set_folder_quota(path, quota).await {
        Err(error) if remote_code(&error) == Some(RemoteCode::Unsupported) => {
            bail!("the nodes run a release without quotas of folders; upgrade them")
        }
        answer => Ok(answer??),
    }
}

async fn report(client: &Client, path: &FilePath) -> anyhow::Result<QuotaReport> {
    let mut folders = match client.folder_quotas(path).await {
        Err(error) if remote_code(&error) == Some(RemoteCode::Unsupported) => Vec::new(),
        // Some may see the size of a bucket, and no name in it.
        Err(error) if remote_code(&error) == Some(RemoteCode::Denied) && path.is_bucket() => {
            Vec::new()
        }
        answer => answer??,
    };
    let (used, quota) = if path.is_bucket() {
        let bucket = client.files().head_bucket(path.bucket()).await?;
        (bucket.used, bucket.quota)
    } else if let Some(place) = folders.iter().position(|other| other.folder == path.key()) {
        let own = folders.remove(place);
        (own.used, own.quota)
    } else {
        match client.files().totals(path).await {
            Err(FilesError::NoSuchKey { .. }) => {
                bail!("there is no folder {path}; create it first")
            }
            totals => (totals?, Quota::default()),
        }
    };
    let bucket = path.bucket().to_owned();
    Ok(QuotaReport { bucket, folder: path.key().to_owned(), used, quota, folders })
}

fn share(used: u64, most: Option<u64>, show: fn(u64) -> String) -> String {
    match most {
        Some(most) => format!("{} of {}", show(used), show(most)),
        None => show(used),
    }
}

fn print(report: &QuotaReport, format: Format) -> anyhow::Result<()> {
    if format == Format::Json {
        return print_json(report);
    }
    let count = |files: u64| files.to_string();
    println!("bytes  {}", share(report.used.bytes, report.quota.bytes, bytes));
    println!("files  {}", share(report.used.files, report.quota.files, count));
    if report.folders.is_empty() {
        return Ok(());
    }
    println!();
    print_rows(format, &["bytes", "files", "folder"], &report.folders, |other| {
        vec![
            share(other.used.bytes, other.quota.bytes, bytes),
            share(other.used.files, other.quota.files, count),
            format!("/{}/{}", report.bucket, other.folder),
        ]
    })
}
