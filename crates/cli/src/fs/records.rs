//! Records at the end of files, and bytes within them.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::{Bytes, BytesMut};
use futures::TryStreamExt;
use onefold_files::limits::{APPEND_BYTES_MAX, APPEND_RECORDS_MAX};
use onefold_files::posix::is_symlink;
use onefold_files::{AppendRequest, Appended, Condition, CreateOptions, FilePath, FilesError};
use onefold_transfer::links;
use onefold_worker::spawn;
use serde::Serialize;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::mpsc;

use super::{Files, Native};
use crate::output::{Format, print_json};

/// Lines that were read and wait for the append before them.
const LINES_WAITING: usize = APPEND_RECORDS_MAX;

/// Bytes at which an append of lines is full; one line may make it longer.
const BATCH_BYTES: usize = 512 << 10;

/// How long one call waits for news of a file.
const WAIT: Duration = Duration::from_secs(25);

/// Pause after a call that failed while a file is followed.
const PAUSE: Duration = Duration::from_millis(500);

/// Bytes that are read at once in the search for the last lines.
const LOOK_BYTES: u64 = 64 << 10;

async fn open(source: &Path) -> anyhow::Result<Box<dyn AsyncRead + Unpin + Send>> {
    if source == Path::new("-") {
        return Ok(Box::new(tokio::io::stdin()));
    }
    let file = tokio::fs::File::open(source).await;
    Ok(Box::new(file.with_context(|| format!("cannot read {}", source.display()))?))
}

/// Everything of a source, which has at most so many bytes.
async fn read_all(source: &Path, what: &str) -> anyhow::Result<Bytes> {
    let mut bytes = Vec::new();
    let mut limited = open(source).await?.take(APPEND_BYTES_MAX as u64 + 1);
    limited.read_to_end(&mut bytes).await.context("cannot read the input")?;
    ensure!(bytes.len() <= APPEND_BYTES_MAX, "{what} has at most 16 MiB; this is more");
    Ok(bytes.into())
}

/// What an append of a whole input did.
#[derive(Default, Serialize)]
struct Totals {
    /// The number of the first record.
    first: u64,
    /// Where it begins.
    offset: u64,
    records: u64,
    bytes: u64,
}

pub(super) async fn append(
    files: &Files,
    path: &str,
    source: &Path,
    lines: bool,
    format: Format,
) -> anyhow::Result<()> {
    let path: FilePath = path.parse()?;
    ensure_usage!(!path.is_directory(), "{path} is a folder; append to a file");
    let path = links::file_to_change(files, &path).await?;
    let mut done = Totals::default();
    if lines {
        let (sender, mut lines) = mpsc::channel(LINES_WAITING);
        let reading = spawn(read_lines(BufReader::new(open(source).await?), sender));
        while let Some(first) = lines.recv().await {
            let (mut lengths, mut bytes) = (vec![first.len() as u64], BytesMut::from(first));
            // Whatever was read meanwhile goes along: the fuller the appends, the fewer.
            while lengths.len() < APPEND_RECORDS_MAX
                && bytes.len() < BATCH_BYTES
                && let Ok(line) = lines.try_recv()
            {
                lengths.push(line.len() as u64);
                bytes.extend_from_slice(&line);
            }
            send(files, &path, lengths, bytes.freeze(), &mut done).await?;
        }
        reading.await??;
    } else {
        let bytes = read_all(source, "a record").await?;
        ensure!(!bytes.is_empty(), "the input is empty; a record has at least one byte");
        send(files, &path, vec![bytes.len() as u64], bytes, &mut done).await?;
    }
    if format == Format::Json {
        return print_json(&done);
    }
    match done.records {
        0 => println!("nothing to append"),
        1 => println!("record {} at byte {}", done.first, done.offset),
        // Others may have appended in between.
        records => println!("{records} records, the first one {}", done.first),
    }
    Ok(())
}

/// Appends a source of any size, as records that are as large as they can be.
pub(super) async fn append_in_pieces(
    files: &Files,
    path: &FilePath,
    source: &Path,
) -> anyhow::Result<()> {
    let mut source = open(source).await?;
    let path = &links::file_to_change(files, path).await?;
    loop {
        let mut piece = Vec::new();
        let bytes = (&mut source).take(APPEND_BYTES_MAX as u64).read_to_end(&mut piece).await?;
        if bytes == 0 {
            return Ok(());
        }
        send(files, path, vec![bytes as u64], piece.into(), &mut Totals::default()).await?;
    }
}

async fn send(
    files: &Files,
    path: &FilePath,
    lengths: Vec<u64>,
    bytes: Bytes,
    done: &mut Totals,
) -> anyhow::Result<()> {
    let (records, size) = (lengths.len() as u64, bytes.len() as u64);
    let (bucket, key) = (path.bucket().to_owned(), path.key().to_owned());
    let options = CreateOptions { condition: Condition::InTree, ..CreateOptions::default() };
    let request = AppendRequest { bucket, key, lengths, options, offset: None };
    let Appended { first, offset, .. } = files.append(request, bytes).await?;
    if done.records == 0 {
        (done.first, done.offset) = (first, offset);
    }
    done.records += records;
    done.bytes += size;
    Ok(())
}

/// Hands on lines with their ends; the last one gets an end if it has none, so that it stays a line.
async fn read_lines(
    mut source: impl AsyncBufRead + Unpin,
    lines: mpsc::Sender<Bytes>,
) -> anyhow::Result<()> {
    for number in 1_u64.. {
        let mut line = Vec::new();
        let mut limited = (&mut source).take(APPEND_BYTES_MAX as u64);
        if limited.read_until(b'\n', &mut line).await.context("cannot read the input")? == 0 {
            break;
        }
        if line.last() != Some(&b'\n') {
            ensure!(line.len() < APPEND_BYTES_MAX, "line {number} has more than 16 MiB");
            line.push(b'\n');
        }
        // Nobody takes lines any more after an append has failed.
        if lines.send(line.into()).await.is_err() {
            break;
        }
    }
    Ok(())
}

pub(super) async fn write_at(
    files: &Native,
    path: &str,
    source: &Path,
    offset: u64,
) -> anyhow::Result<()> {
    let bytes = read_all(source, "one write").await?;
    files.write_at(&file_to_change(files, path).await?, offset, bytes).await?;
    Ok(())
}

pub(super) async fn truncate(files: &Native, path: &str, size: u64) -> anyhow::Result<()> {
    files.truncate(&file_to_change(files, path).await?, size).await?;
    Ok(())
}

async fn file_to_change(files: &Native, path: &str) -> anyhow::Result<FilePath> {
    let plain: Files = files.clone();
    Ok(links::file_to_change(&plain, &path.parse()?).await?)
}

/// Where the end of a file begins.
#[derive(Clone, Copy)]
pub(super) enum Start {
    LastLines(u64),
    LastBytes(u64),
    LastRecords(u64),
    Record(u64),
}

pub(super) async fn tail(
    files: &Native,
    path: &str,
    start: Start,
    follow: bool,
) -> anyhow::Result<()> {
    let mut path: FilePath = path.parse()?;
    ensure_usage!(!path.is_directory(), "{path} is a folder; name a file in it");
    let plain: Files = files.clone();
    path = links::resolve_folders(&plain, &path).await?;
    let info = files.stat(path.bucket(), path.key()).await?;
    links::check_has_bytes(&path, &info)?;
    if is_symlink(&info.attributes) {
        path = links::follow_to_file(&plain, &path).await?;
    }
    let from = if let Start::Record(from) = start { from } else { u64::MAX };
    let page = files.records(&path, from, 1).await?;
    let mut at = match start {
        Start::Record(_) if page.total == 0 => {
            bail!("{path} was never appended to and has no records")
        }
        Start::Record(from) if from > page.total => {
            bail!(
                "{path} has {} records; the last one has the number {}",
                page.total,
                page.total - 1
            )
        }
        Start::Record(_) => page.offset,
        Start::LastRecords(count) if page.total > 0 => {
            files.records(&path, page.total.saturating_sub(count), 1).await?.offset
        }
        Start::LastRecords(count) | Start::LastLines(count) => {
            last_lines(files, &path, count).await?
        }
        Start::LastBytes(count) => {
            files.stat(path.bucket(), path.key()).await?.size.saturating_sub(count)
        }
    };
    let (mut out, mut identity) = (tokio::io::stdout(), page.identity);
    loop {
        let found = match files.open(path.bucket(), path.key()).await {
            Ok(reader) => files.records(&path, u64::MAX, 1).await.map(|page| (reader, page)),
            Err(error) => Err(error),
        };
        let (reader, now) = match found {
            Ok((reader, page)) => (reader, page.identity),
            Err(FilesError::NoSuchKey { .. }) if follow => {
                wait_for_another(files, &path).await?;
                (at, identity) = (0, 0);
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        ensure!(!is_symlink(&reader.info().attributes), "{path} has become a link; run this again");
        let before = std::mem::replace(&mut identity, now);
        if before != 0 && before != now {
            eprintln!("{path} is another file now; going on at its beginning");
            at = 0;
            continue;
        }
        if reader.info().size < at {
            // One that was never appended to is another one whenever it changes.
            let place = if before == 0 { "beginning" } else { "end" };
            eprintln!("{path} became shorter; going on at its {place}");
            at = if before == 0 { 0 } else { reader.info().size };
        }
        let mut pieces = reader.read(at..u64::MAX);
        while let Some(piece) = pieces.try_next().await? {
            at += piece.len() as u64;
            out.write_all(&piece).await?;
        }
        out.flush().await?;
        if !follow {
            return Ok(());
        }
        let mut etag = reader.info().etag.clone();
        while etag == reader.info().etag {
            match files.wait_for_change(&path, &etag, WAIT).await {
                Ok(info) => etag = info.etag,
                // Whoever opens it next finds out.
                Err(FilesError::NoSuchKey { .. }) => break,
                Err(error @ FilesError::NoSuchBucket { .. }) => return Err(error.into()),
                Err(error) => {
                    tracing::info!(%error, "waiting for the file again");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

/// A file that is followed was removed or renamed, as logs are when they are rotated.
async fn wait_for_another(files: &Native, path: &FilePath) -> anyhow::Result<()> {
    eprintln!("{path} is gone; waiting for another one");
    loop {
        match files.stat(path.bucket(), path.key()).await {
            Ok(_) => return Ok(()),
            Err(FilesError::NoSuchKey { .. }) => tokio::time::sleep(PAUSE).await,
            Err(error) => return Err(error.into()),
        }
    }
}

/// Where the last lines of a file begin.
async fn last_lines(files: &Native, path: &FilePath, count: u64) -> anyhow::Result<u64> {
    let reader = files.open(path.bucket(), path.key()).await?;
    let size = reader.info().size;
    let (mut start, mut found) = (size, 0);
    while start > 0 {
        let from = start.saturating_sub(LOOK_BYTES);
        let bytes = reader.read_bytes(from..start).await?;
        for (place, _) in bytes.iter().enumerate().rev().filter(|(_, byte)| **byte == b'\n') {
            let after = from + place as u64 + 1;
            // The end of the last line begins none.
            found += u64::from(after < size);
            if found == count && after < size {
                return Ok(after);
            }
        }
        start = from;
    }
    Ok(if count == 0 { size } else { 0 })
}
