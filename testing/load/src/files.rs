//! Load on files, after section 6.1 of the GFS paper.

use std::sync::Arc;

use anyhow::{Context, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use futures::TryStreamExt;
use onefold_client::Client;
use onefold_files::limits::{APPEND_BYTES_MAX, APPEND_RECORDS_MAX};
use onefold_files::{
    AppendRequest, Condition, CreateOptions, FilePath, FileReader, FileSystem, FilesError,
    FinishOptions, Removal,
};

use crate::measure::{Load, Measured, Sample, measure, random};

/// Bytes that a client hands over at once.
const PIECE_BYTES: usize = 1 << 20;

/// Bytes of the region that a reader picks (GFS section 6.1.1).
const REGION_BYTES: u64 = 4 << 20;

/// Files that are there to be read.
const FILES_READ: usize = 16;

/// Bytes of records in one call of an append.
const BATCH_BYTES: usize = 256 << 10;

/// What the clients do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Each writes new files, one after the other.
    Write,
    /// Each reads random regions of 4 MiB of large files.
    Read,
    /// All append records to one file, many records to a call.
    Append,
    /// The same with one record to a call.
    AppendOne,
    /// Each creates small files.
    Create,
    /// Each reads whole small files.
    Get,
    /// Each asks for the attributes of small files.
    Stat,
    /// Each makes a folder and removes it, in turn.
    Mkdir,
    /// Each gives a file one name after the other.
    Rename,
}

impl Workload {
    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    fn default_bytes(self) -> u64 {
        match self {
            Self::Write | Self::Read => 64 << 20,
            Self::Append | Self::AppendOne => 1 << 10,
            Self::Create | Self::Get | Self::Stat | Self::Mkdir | Self::Rename => 4 << 10,
        }
    }
}

type Files = Arc<dyn FileSystem>;

/// Measures each workload in a new bucket, which is removed afterwards. `size` is that of a file or a record.
///
/// # Errors
/// When the bucket exists, or no call of a workload succeeds.
pub async fn run(
    client: &Client,
    workloads: &[Workload],
    load: &Load,
    size: Option<u64>,
    bucket: &str,
) -> anyhow::Result<Vec<Measured>> {
    let files: Files = client.files();
    match files.create_bucket(bucket).await {
        Err(FilesError::BucketExists { .. }) => {
            let what = "the bucket for the measurement exists; name another one with --bucket";
            return Err(anyhow::anyhow!("{what}: {bucket}"));
        }
        created => created?,
    }
    let mut measured = Vec::new();
    let mut outcome = Ok(());
    for &workload in workloads {
        let size = size.unwrap_or(workload.default_bytes());
        match one(&files, workload, load, size, bucket).await {
            Ok(rows) => measured.extend(rows),
            Err(error) => {
                outcome = Err(error.context(format!("{} failed", workload.name())));
                break;
            }
        }
        files.remove_tree(bucket, "", Removal::Final).await?;
    }
    files.remove_tree(bucket, "", Removal::Final).await?;
    files.delete_bucket(bucket).await?;
    outcome.map(|()| measured)
}

async fn one(
    files: &Files,
    workload: Workload,
    load: &Load,
    size: u64,
    bucket: &str,
) -> anyhow::Result<Vec<Measured>> {
    ensure!(size > 0, "a file needs at least one byte");
    let what = workload.name();
    let files = files.clone();
    let bucket = Arc::<str>::from(bucket);
    // Each client begins elsewhere in it, so that no two files are the same.
    let data = random(PIECE_BYTES + 4096);
    match workload {
        Workload::Write | Workload::Create => {
            let work = move |client: usize, number: u64| {
                let files = files.clone();
                let bucket = bucket.clone();
                let data = data.clone();
                async move {
                    let key = format!("{client}/{number}");
                    write(&files, &bucket, &key, size, &data.slice(number as usize % 4096..))
                        .await?;
                    Ok(Sample { operations: 1, bytes: size })
                }
            };
            measure(&what, load, work).await
        }
        Workload::Read | Workload::Get | Workload::Stat => {
            let mut readers: Vec<FileReader> = Vec::new();
            for number in 0..FILES_READ {
                let key = number.to_string();
                write(&files, &bucket, &key, size, &data.slice(number..)).await?;
                readers.push(files.open(&bucket, &key).await?);
            }
            let readers = Arc::new(readers);
            let work = move |client: usize, number: u64| {
                let files = files.clone();
                let bucket = bucket.clone();
                let readers = readers.clone();
                async move {
                    let place = (client + number as usize) % FILES_READ;
                    if workload == Workload::Stat {
                        let found = files.stat(&bucket, &place.to_string()).await?;
                        ensure!(found.size == size, "a file has another size than was written");
                        return Ok(Sample { operations: 1, bytes: 0 });
                    }
                    if workload == Workload::Get {
                        let reader = files.open(&bucket, &place.to_string()).await?;
                        return read(&reader, 0, size).await;
                    }
                    let regions = size.div_ceil(REGION_BYTES);
                    let at = rand::random::<u64>() % regions * REGION_BYTES;
                    read(&readers[place], at, at + REGION_BYTES).await
                }
            };
            measure(&what, load, work).await
        }
        Workload::Mkdir => {
            make_folders(&files, &bucket, load).await?;
            let work = move |client: usize, number: u64| {
                let files = files.clone();
                let bucket = bucket.clone();
                async move {
                    let key = format!("{client}/folder/");
                    if number.is_multiple_of(2) {
                        files.make_directory(&bucket, &key).await?;
                    } else {
                        ensure!(files.remove(&bucket, &key).await?, "a folder was gone");
                    }
                    Ok(Sample { operations: 1, bytes: 0 })
                }
            };
            measure(&what, load, work).await
        }
        Workload::Rename => {
            make_folders(&files, &bucket, load).await?;
            let work = move |client: usize, number: u64| {
                let files = files.clone();
                let bucket = bucket.clone();
                let data = data.clone();
                async move {
                    let path = |number| FilePath::new(&bucket, &format!("{client}/{number}"));
                    let to = path(number)?;
                    if number == 0 {
                        write(&files, &bucket, to.key(), size, &data).await?;
                    } else {
                        files.rename(&path(number - 1)?, &to, Condition::Always).await?;
                    }
                    Ok(Sample { operations: 1, bytes: 0 })
                }
            };
            measure(&what, load, work).await
        }
        Workload::Append | Workload::AppendOne => {
            let length = usize::try_from(size).ok().filter(|length| *length <= APPEND_BYTES_MAX);
            let length = length.context("a record has at most 16 MiB")?;
            let records = match workload {
                Workload::Append => (BATCH_BYTES / length).clamp(1, APPEND_RECORDS_MAX),
                _ => 1,
            };
            let data = random(records * length);
            let work = move |_: usize, _: u64| {
                let files = files.clone();
                let data = data.clone();
                let request = AppendRequest {
                    bucket: bucket.to_string(),
                    key: "records".to_owned(),
                    lengths: vec![size; records],
                    ..AppendRequest::default()
                };
                async move {
                    let bytes = data.len() as u64;
                    files.append(request, data).await?;
                    Ok(Sample { operations: records as u64, bytes })
                }
            };
            measure(&what, load, work).await
        }
    }
}

/// Makes the folder in which each client works, so that it is there whatever they do.
async fn make_folders(files: &Files, bucket: &str, load: &Load) -> anyhow::Result<()> {
    for client in 0..load.clients.iter().copied().max().unwrap_or_default() {
        files.make_directory(bucket, &format!("{client}/")).await?;
    }
    Ok(())
}

async fn write(
    files: &Files,
    bucket: &str,
    key: &str,
    size: u64,
    data: &Bytes,
) -> anyhow::Result<()> {
    let mut writer = files.create(bucket, key, CreateOptions::default()).await?;
    let mut left = size;
    while left > 0 {
        let piece = data.slice(..data.len().min(PIECE_BYTES).min(left as usize));
        left -= piece.len() as u64;
        writer.write(piece).await?;
    }
    writer.finish(FinishOptions::default()).await?;
    Ok(())
}

async fn read(reader: &FileReader, from: u64, to: u64) -> anyhow::Result<Sample> {
    let mut bytes = 0;
    let mut pieces = reader.read(from..to);
    while let Some(piece) = pieces.try_next().await? {
        bytes += piece.len() as u64;
    }
    Ok(Sample { operations: 1, bytes })
}
