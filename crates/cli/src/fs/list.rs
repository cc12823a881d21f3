//! What there is: listings, single files, sums.

use anyhow::{anyhow, ensure};
use onefold_files::encryption::{WrappedKey, needs_customer_key};
use onefold_files::{FileInfo, FilePath, FilesError, ListRequest, Totals, content_types};
use onefold_transfer::paths::as_folder;
use onefold_transfer::patterns::{expand, expand_all};
use serde::Serialize;

use super::{Files, Native};
use crate::observer;
use crate::output::{Format, bytes, counted, plain, print_json, print_rows, time, time_in_utc};

#[derive(Serialize)]
struct Row {
    path: String,
    kind: &'static str,
    size: Option<u64>,
    modified_ms: Option<u64>,
    etag: Option<String>,
}

impl Row {
    fn file(path: String, info: FileInfo) -> Self {
        Self {
            path,
            kind: "file",
            size: Some(info.size),
            modified_ms: Some(info.modified.get()),
            etag: Some(info.etag),
        }
    }

    fn folder(path: String, kind: &'static str) -> Self {
        Self { path, kind, size: None, modified_ms: None, etag: None }
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.modified_ms.map(time_in_utc).unwrap_or_default(),
            self.size.map(|size| size.to_string()).unwrap_or_else(|| self.kind.to_owned()),
            self.path.clone(),
        ]
    }
}

/// How folders are listed.
#[derive(Clone, Copy)]
pub(super) enum Depth {
    /// The folder itself.
    Itself,
    /// What is in it.
    Inside,
    /// Everything below it.
    Below,
}

pub(super) async fn list(
    files: &Files,
    paths: &[String],
    depth: Depth,
    format: Format,
) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    let mut failures = observer::failures::<anyhow::Error>();
    if paths.is_empty() {
        rows = buckets(files).await?;
    }
    for path in paths {
        let found = match path.as_str() {
            "/" => buckets(files).await,
            path => list_matches(files, path, depth).await,
        };
        match found {
            Ok(found) => rows.extend(found),
            Err(error) => failures.note(error)?,
        }
    }
    if !rows.is_empty() || failures.is_empty() {
        print_rows(format, &["modified (UTC)", "size", "path"], &rows, Row::cells)?;
    }
    failures.end()
}

async fn buckets(files: &Files) -> anyhow::Result<Vec<Row>> {
    let row = |bucket: onefold_files::BucketInfo| Row {
        modified_ms: Some(bucket.created.get()),
        ..Row::folder(format!("/{}", bucket.name), "bucket")
    };
    Ok(files.list_buckets().await?.into_iter().map(row).collect())
}

async fn list_matches(files: &Files, argument: &str, depth: Depth) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for path in expand(files, argument).await? {
        rows.extend(list_path(files, &path, depth).await?);
    }
    Ok(rows)
}

async fn list_path(files: &Files, path: &FilePath, depth: Depth) -> anyhow::Result<Vec<Row>> {
    if !path.is_directory() {
        match files.stat(path.bucket(), path.key()).await {
            Ok(info) => return Ok(vec![Row::file(path.to_string(), info)]),
            Err(FilesError::NoSuchKey { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let folder = as_folder(path)?;
    let mut rows = Vec::new();
    let mut found = false;
    let mut start_after = None;
    loop {
        let request = ListRequest {
            bucket: folder.bucket().to_owned(),
            prefix: folder.key().to_owned(),
            delimiter: (!matches!(depth, Depth::Below)).then(|| "/".to_owned()),
            start_after,
            limit: if matches!(depth, Depth::Itself) { 1 } else { usize::MAX },
        };
        let page = files.list(request).await?;
        found |= !page.entries.is_empty() || !page.common_prefixes.is_empty();
        if matches!(depth, Depth::Itself) {
            rows.push(Row::folder(folder.to_string(), "folder"));
            break;
        }
        for entry in page.entries {
            // A folder's marker is the folder, not something in it.
            if entry.key != folder.key() {
                rows.push(Row::file(format!("/{}/{}", folder.bucket(), entry.key), entry.info));
            }
        }
        for prefix in page.common_prefixes {
            rows.push(Row::folder(format!("/{}/{prefix}", folder.bucket()), "folder"));
        }
        start_after = page.next;
        if start_after.is_none() {
            break;
        }
    }
    ensure!(found || folder.is_bucket(), "there is no file or folder {path}");
    rows.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(rows)
}

pub(super) async fn stat(files: &Native, path: &str, format: Format) -> anyhow::Result<()> {
    let path: FilePath = path.parse()?;
    if path.is_bucket() {
        let bucket = files.head_bucket(path.bucket()).await?;
        return match format {
            Format::Json => print_json(&bucket),
            Format::Table => {
                println!("bucket    {}\ncreated   {}", bucket.name, time(bucket.created.get()));
                let files = counted(bucket.used.files, "file");
                println!("holds     {} in {files}", bytes(bucket.used.bytes));
                Ok(())
            }
        };
    }
    let mut info = match files.stat(path.bucket(), path.key()).await {
        Err(FilesError::NoSuchKey { .. }) => return stat_folder(files, &path, format).await,
        found => found?,
    };
    info.attributes.content_type =
        content_types::of_file(path.key(), &info.attributes).map(str::to_owned);
    if info.attributes.is_encrypted() {
        let kind = match WrappedKey::of(&info.attributes) {
            Some(wrapped) => {
                format!("SSE-KMS with {}, version {}", wrapped.key_id, wrapped.version)
            }
            None if needs_customer_key(&info.attributes) => "SSE-C".to_owned(),
            None => "SSE-S3".to_owned(),
        };
        info.attributes.forget_encryption();
        info.attributes.headers.insert("encrypted".to_owned(), kind);
    }
    if format == Format::Json {
        return print_json(&info);
    }
    println!("path      {}", plain(path.to_string()));
    println!("size      {} ({} bytes)", bytes(info.size), info.size);
    println!("modified  {}", time(info.modified.get()));
    println!("etag      {}", info.etag);
    if let Some(content_type) = &info.attributes.content_type {
        println!("type      {}", plain(content_type.to_owned()));
    }
    for (name, value) in info.attributes.headers.iter().chain(&info.attributes.metadata) {
        println!("{}", plain(format!("{name:9} {value}")));
    }
    Ok(())
}

#[derive(Serialize)]
struct Sum {
    path: String,
    files: u64,
    bytes: u64,
}

impl Sum {
    /// What is in a file or a folder.
    async fn of(files: &Native, path: &FilePath) -> anyhow::Result<Self> {
        let mut path = path.clone();
        let totals = match files.totals(&path).await {
            Err(FilesError::NoSuchKey { .. }) if !path.is_directory() => {
                path = path.join("/")?;
                files.totals(&path).await
            }
            found => found,
        };
        let Totals { files, bytes } = totals.map_err(|error| match error {
            FilesError::NoSuchKey { .. } => anyhow!("there is no file or folder {path}"),
            error => error.into(),
        })?;
        Ok(Self { path: path.to_string(), files, bytes })
    }
}

async fn stat_folder(files: &Native, path: &FilePath, format: Format) -> anyhow::Result<()> {
    let sum = Sum::of(files, path).await?;
    if format == Format::Json {
        return print_json(&sum);
    }
    println!(
        "folder    {}\nholds     {} in {}",
        plain(sum.path.clone()),
        bytes(sum.bytes),
        counted(sum.files, "file")
    );
    Ok(())
}

pub(super) async fn sums(
    files: &Files,
    native: &Native,
    paths: &[String],
    format: Format,
) -> anyhow::Result<()> {
    let mut sums = Vec::new();
    for path in expand_all(files, paths).await? {
        sums.push(Sum::of(native, &path).await?);
    }
    print_rows(format, &["bytes", "files", "path"], &sums, |sum| {
        vec![sum.bytes.to_string(), sum.files.to_string(), sum.path.clone()]
    })
}
