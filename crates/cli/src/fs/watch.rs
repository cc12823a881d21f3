//! `onefold fs watch`: a line for each change of a bucket.

use std::io::{BufWriter, Write};

use anyhow::bail;
use clap::Args;
use onefold_files::journal::{ChangeCursor, ChangePage, ChangesRequest, FileChange};
use onefold_files::{ChangeFollower, FilePath};
use serde::Serialize;

use super::Files;
use crate::output::{Format, plain, time_in_utc};
use crate::terminal::escaped;

/// What to watch.
#[derive(Args)]
pub struct WatchArgs {
    /// /BUCKET, or /BUCKET/PREFIX for the keys that start with it.
    pub(super) path: String,
    /// Begin after the line that had this cursor [default: now].
    #[arg(long, value_name = "CURSOR")]
    from: Option<ChangeCursor>,
    /// End when all changes so far are printed, with a line that has the cursor to go on from.
    #[arg(long)]
    no_wait: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    cursor: String,
    kind: &'static str,
    bucket: &'a str,
    #[serde(flatten)]
    change: Option<Details<'a>>,
}

#[derive(Serialize)]
struct Details<'a> {
    key: &'a str,
    /// Milliseconds since 1970.
    time: u64,
    cause: &'static str,
    size: Option<u64>,
    etag: Option<&'a str>,
    version: Option<String>,
    requester: Option<&'a str>,
}

impl<'a> Line<'a> {
    /// A line that only tells a place.
    fn mark(bucket: &'a str, kind: &'static str, cursor: &ChangeCursor) -> Self {
        Self { cursor: cursor.to_string(), kind, bucket, change: None }
    }

    fn of(bucket: &'a str, change: &'a FileChange) -> Self {
        let has_file = !change.etag.is_empty();
        let details = Details {
            key: &change.key,
            time: change.time.0,
            cause: change.cause.name(),
            size: has_file.then_some(change.size),
            etag: has_file.then_some(&change.etag),
            version: change.version.map(|version| version.to_string()),
            requester: (!change.requester.is_empty()).then_some(&change.requester),
        };
        Self { change: Some(details), ..Self::mark(bucket, change.kind.name(), &change.cursor) }
    }

    fn write(&self, out: &mut impl Write, format: Format) -> anyhow::Result<()> {
        let Self { cursor, kind, bucket, change } = self;
        if format == Format::Json {
            return Ok(writeln!(out, "{}", escaped(&serde_json::to_string(self)?))?);
        }
        let Some(change) = change else { return Ok(writeln!(out, "{cursor}  {kind}")?) };
        // With Z for the zone, since scripts count the words of a line.
        let when = format!("{}Z", time_in_utc(change.time));
        let size = change.size.map_or_else(|| "-".to_owned(), |size| size.to_string());
        let path = plain(format!("/{bucket}/{}", change.key));
        Ok(writeln!(out, "{cursor}  {kind:<8}  {:<6}  {when}  {size:>8}  {path}", change.cause)?)
    }
}

pub(super) async fn run(files: &Files, arguments: WatchArgs, format: Format) -> anyhow::Result<()> {
    let path: FilePath = arguments.path.parse()?;
    let bucket = path.bucket();
    // A wrong address or a missing right is told at once, so the first request is not repeated.
    let mut page = files.changes(ChangesRequest::new(bucket, path.key(), arguments.from)).await?;
    print(bucket, &page, format)?;
    if arguments.no_wait {
        let end = page.next.row + page.rows_behind;
        while page.next.row < end {
            page = files.changes(ChangesRequest::new(bucket, path.key(), Some(page.next))).await?;
            print(bucket, &page, format)?;
        }
        return Line::mark(bucket, "end", &page.next).write(&mut std::io::stdout(), format);
    }
    if page.changes.is_empty() {
        eprintln!("watching {} from {}", plain(path.to_string()), page.next);
    }
    let mut follower = ChangeFollower::new(bucket, path.key(), Some(page.next));
    loop {
        match follower.next_page(&**files).await {
            Ok(page) => print(bucket, &page, format)?,
            Err(error) if ChangeFollower::may_pass(&error) => {
                eprintln!("warning: {}; trying again", plain(error.to_string()));
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// A gap is an error, so that no script overlooks it.
fn print(bucket: &str, page: &ChangePage, format: Format) -> anyhow::Result<()> {
    let mut out = BufWriter::new(std::io::stdout().lock());
    if let Some(gap) = page.gap {
        Line::mark(bucket, "gap", &page.next).write(&mut out, format)?;
        out.flush()?;
        bail!("{gap}; list the bucket again, and go on with --from {}", page.next);
    }
    for change in &page.changes {
        Line::of(bucket, change).write(&mut out, format)?;
    }
    Ok(out.flush()?)
}
