//! `onefold backup ls`: what one backup holds.

use std::io::{BufWriter, Write, stdout};
use std::sync::Arc;

use anyhow::{Context, ensure};
use clap::Args;
use onefold_backup::{BackupName, Choice, Meter, Stored};
use onefold_files::image::BucketEntry;
use onefold_image::pages::Entries;
use onefold_image::{Blob, Manifest, Part, Source, is_within};
use onefold_types::Timestamp;
use serde::Serialize;

use super::flags::{TargetArgs, end_of_second, moment, path};
use super::run_with_progress;
use crate::output::{Format, bytes, plain, print_rows, time};
use crate::terminal::escaped;

/// What is listed.
#[derive(Args)]
pub struct LsArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// A bucket, folder or file [default: the keyspaces and buckets].
    #[arg(value_name = "/BUCKET[/PATH]", value_parser = path)]
    path: Option<(String, String)>,
    /// Which backup [default: the newest].
    #[arg(long, value_name = "NAME")]
    backup: Option<BackupName>,
    /// The last backup before this time.
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "backup")]
    at: Option<Timestamp>,
    /// Also the files in all folders below.
    #[arg(short, long, requires = "path")]
    recursive: bool,
    /// Also older versions and delete markers.
    #[arg(long, requires = "path")]
    versions: bool,
}

#[derive(Serialize)]
struct PartRow<'a> {
    kind: &'static str,
    name: &'a str,
    entries: u64,
    bytes: u64,
}

#[derive(Default, Serialize)]
struct FileRow {
    kind: &'static str,
    path: String,
    size: Option<u64>,
    modified: Option<Timestamp>,
    version: Option<String>,
    /// Whether the backup lacks bytes of it, which the cluster could not read.
    is_missing: bool,
}

/// Runs the verb.
pub async fn run(arguments: LsArgs, format: Format) -> anyhow::Result<()> {
    let LsArgs { target, path, backup, at, recursive, versions } = arguments;
    let by_time = at.map(end_of_second).map(Choice::Before);
    let choice = backup.map(Choice::Named).or(by_time).unwrap_or(Choice::Newest);
    let place = target.place()?;
    let repository = place.open().await?;
    let work = async {
        let Some((bucket, path)) = path else {
            return print_parts(&repository.choose(choice).await?.image, format);
        };
        let stored = repository.stored(choice, Arc::new(Meter::new(0))).await?;
        print_files(&stored, (&bucket, &path), recursive, versions, format).await
    };
    run_with_progress(&repository, None, work).await.with_context(|| place.target.to_string())
}

fn print_parts(image: &Manifest, format: Format) -> anyhow::Result<()> {
    let keyspaces = image.keyspaces.iter().map(|it| PartRow {
        kind: "keyspace",
        name: &it.name,
        entries: it.head.keys,
        bytes: it.head.bytes,
    });
    let buckets = image.buckets.iter().map(|it| PartRow {
        kind: "bucket",
        name: &it.name,
        entries: it.files,
        bytes: it.bytes,
    });
    let rows: Vec<_> = keyspaces.chain(buckets).collect();
    print_rows(format, &["kind", "name", "keys or files", "size"], &rows, |row| {
        vec![row.kind.into(), row.name.into(), row.entries.to_string(), bytes(row.bytes)]
    })
}

/// Prints rows as they come: there may be millions.
async fn print_files(
    source: &Stored,
    (bucket, path): (&str, &str),
    is_recursive: bool,
    with_versions: bool,
    format: Format,
) -> anyhow::Result<()> {
    ensure!(source.manifest().bucket(bucket).is_some(), "the backup has no bucket {bucket:?}");
    let mut entries = Entries::new(Some(source.pages(&Part::Bucket(bucket.to_owned()))));
    let (mut out, mut last) = (BufWriter::new(stdout()), None);
    let inside = path.len() + usize::from(!path.is_empty() && !path.ends_with('/'));
    while let Some(entry) = entries.take().await? {
        let BucketEntry::Version(stored) = entry else { continue };
        let key = stored.slot.key.as_str();
        if key > path && !key.starts_with(path) {
            break;
        }
        if !is_within(key, path) || stored.slot.sequence.is_some() && !with_versions {
            continue;
        }
        let mut blobs = stored.content.extents.iter().copied().flat_map(Blob::all_of);
        let mut row =
            match key.get(inside..).and_then(|rest| rest.find('/')).filter(|_| !is_recursive) {
                Some(end) => FileRow {
                    kind: "folder",
                    path: format!("/{bucket}/{}", &key[..=inside + end]),
                    ..FileRow::default()
                },
                None => FileRow {
                    kind: if stored.info.is_some() { "file" } else { "deleted" },
                    path: format!("/{bucket}/{key}"),
                    size: stored.info.map(|info| info.size),
                    modified: Some(stored.modified),
                    version: with_versions.then(|| stored.version.to_string()),
                    is_missing: !blobs.all(|blob| source.has(blob)),
                },
            };
        row.is_missing |= source.backup().uncopied.items.iter().any(|item| item.name == row.path);
        if row.modified.is_none() && last.as_ref() == Some(&row.path) {
            continue;
        }
        if format == Format::Json {
            write!(
                out,
                "{}\n  {}",
                if last.is_none() { '[' } else { ',' },
                escaped(&serde_json::to_string(&row)?)
            )?;
        } else {
            let modified = row.modified.map(|it| time(it.get())).unwrap_or_default();
            let size = row.size.map_or(row.kind.into(), bytes);
            let version = row.version.map(|it| format!("{it:16}  ")).unwrap_or_default();
            let note = if row.is_missing { "  (missing)" } else { "" };
            writeln!(out, "{modified:23}  {size:>10}  {version}{}{note}", plain(row.path.clone()))?;
        }
        last = Some(row.path);
    }
    ensure!(
        last.is_some() || path.is_empty(),
        "the backup has no {path:?} in the bucket {bucket:?}; --versions also lists deleted files"
    );
    if format == Format::Json {
        writeln!(out, "{}]", if last.is_none() { '[' } else { '\n' })?;
    }
    Ok(out.flush()?)
}
