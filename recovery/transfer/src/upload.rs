//! From here into the cluster.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use bytes::BytesMut;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use onefold_copy::Observer;
use onefold_files::mount::mode;
use onefold_files::posix::{DEFAULT_MODE, WantedMode, mode_of};
use onefold_files::{
    Attributes, Condition, CreateOptions, ErrorKind, FileInfo, FilePath, FinishOptions,
    ListRequest, content_types,
};
use onefold_types::retry::RetryPolicy;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::local::Archived;
use crate::meter::Meter;
use crate::{Error, Failures, Fidelity, Files, Found, PARALLEL, Pair, Result, check_distinct};

const BUFFER_BYTES: usize = 1 << 20;

/// How long a file is tried again after it last got further than before.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The metadata that says when a file was changed before it was stored: seconds since 1970, as rclone
/// writes and reads them.
pub(crate) const MODIFIED: &str = "mtime";

/// What a new file keeps of its local permissions, as under the usual umask.
pub(crate) const INITIAL_PERMISSIONS: u32 = 0o755;

/// What group and others may do in a folder that has no mode.
const SHARED_PERMISSIONS: u32 = 0o055;

/// Stores local files in their order, and begins none but the first after the deadline. Says how many it stored.
///
/// # Errors
/// When any of those could not be stored.
pub async fn upload_until(
    files: &Files,
    pairs: &[Pair],
    deadline: Instant,
    observer: Arc<dyn Observer>,
) -> Result<usize> {
    let meter = Meter::new(&*observer, "storing", pairs);
    let mut begun: usize = 0;
    // The next file is taken only when there is room for it.
    let in_time = pairs.iter().take_while(|_| {
        let is_in_time = begun == 0 || Instant::now() < deadline;
        begun += usize::from(is_in_time);
        is_in_time
    });
    let uploads = in_time.map(|pair| upload_file(files, pair, Fidelity::Plain, &meter));
    Failures::new(observer).attempt_all(uploads).await?;
    Ok(begun)
}

/// Stores what was found in local folders.
///
/// # Errors
/// When something could not be stored; all else was.
pub async fn upload_found(files: &Files, found: Found) -> Result<()> {
    let Found { files: pairs, empty, mut failures, fidelity, archived, folder_modes } = found;
    check_distinct(pairs.iter().map(|pair| (pair.local.display(), &pair.remote)))?;
    // Folders first, so that no file lies open in one that is to be private.
    make_private_folders(files, folder_modes, &**failures.observer()).await?;
    let uploads = stream::iter(&archived).map(|archived| upload_archived(files, archived).boxed());
    uploads.boxed().buffered(PARALLEL).try_collect::<()>().await?;
    for folder in empty {
        if let Err(error) = files.make_directory(folder.bucket(), folder.key()).await {
            failures.note(error)?;
        }
    }
    let meter = Meter::new(&**failures.observer(), "storing", &pairs);
    failures.attempt_all(pairs.iter().map(|pair| upload_file(files, pair, fidelity, &meter))).await
}

/// Creates each missing folder whose mode keeps somebody out. Other folders need no marker.
async fn make_private_folders(
    files: &Files,
    mut folders: Vec<(FilePath, u32)>,
    observer: &dyn Observer,
) -> Result<()> {
    folders.retain(|(folder, mode)| {
        !folder.is_bucket() && mode & SHARED_PERMISSIONS != SHARED_PERMISSIONS
    });
    // A marker would make the folders above it exist.
    folders.sort();
    for (folder, mode) in folders {
        let bucket = folder.bucket();
        let request = ListRequest {
            bucket: bucket.into(),
            prefix: folder.key().into(),
            limit: 1,
            ..ListRequest::default()
        };
        match files.list(request).await {
            Ok(listing) if listing.entries.is_empty() => {}
            Err(error) if error.is_retryable() => return Err(error.into()),
            // Storing files takes no right to list.
            Err(error) => {
                observer.notice(&format!(
                    "warning: {:?} is not made private: {error}",
                    folder.to_string()
                ));
                continue;
            }
            Ok(_) => continue,
        }
        let mut options =
            CreateOptions { condition: Condition::InTree, ..CreateOptions::default() };
        WantedMode::Exact(mode).store(&mut options.attributes);
        let marker = files.create(bucket, folder.key(), options).await?;
        marker.finish(FinishOptions::default()).await?;
    }
    Ok(())
}

async fn upload_archived(files: &Files, archived: &Archived) -> Result<()> {
    let Archived { remote, metadata, target } = archived;
    let attributes = attributes_of(metadata, Fidelity::Archive);
    let stored = store(files, target.as_slice(), remote, attributes, |_| {}).await;
    stored.map(drop).map_err(|error| error.during(format!("cannot store {remote}")))
}

/// The time and the mode that something local gets in the cluster. Those of a pipe say nothing about its bytes.
fn attributes_of(metadata: &Metadata, fidelity: Fidelity) -> Attributes {
    let mut attributes = Attributes::default();
    if !metadata.is_file() && !metadata.is_dir() && !metadata.is_symlink() {
        return attributes;
    }
    if let Ok(modified) = metadata.modified()
        && let Ok(since) = modified.duration_since(UNIX_EPOCH)
    {
        let seconds = format!("{}.{:09}", since.as_secs(), since.subsec_nanos());
        attributes.metadata.insert(MODIFIED.to_owned(), seconds);
    }
    let initial = metadata.mode() & (mode::KIND | INITIAL_PERMISSIONS);
    if fidelity == Fidelity::Archive {
        WantedMode::Exact(metadata.mode()).store(&mut attributes);
    } else if initial != DEFAULT_MODE {
        WantedMode::Initial(initial).store(&mut attributes);
    }
    attributes
}

/// Stores a local file, once more from its start when what was stored of it is lost on the way.
async fn upload_file(files: &Files, pair: &Pair, fidelity: Fidelity, meter: &Meter) -> Result<()> {
    let mut give_up = Instant::now() + TIMEOUT;
    let mut sent_max = 0;
    let shown = pair.local.display();
    let mut backoff = RetryPolicy::REQUEST.backoff();
    loop {
        let cannot_read = Error::local("read", &pair.local);
        let source = tokio::fs::File::open(&pair.local).await.map_err(cannot_read)?;
        let metadata = source.metadata().await.map_err(cannot_read)?;
        let attributes = attributes_of(&metadata, fidelity);
        let mut sent = 0;
        let counted = |bytes| {
            sent += bytes;
            if sent > sent_max {
                (give_up, sent_max) = (Instant::now() + TIMEOUT, sent);
            }
            meter.add(bytes);
        };
        match write(files, source, &pair.remote, attributes, counted).await {
            Ok(_) => return Ok(()),
            // What a pipe has given it does not give again.
            Err(error)
                if is_retryable(&error) && metadata.is_file() && Instant::now() < give_up =>
            {
                tracing::debug!("storing {shown} again: {error}");
                meter.rewind(sent);
            }
            Err(error) => return Err(error.during(format!("cannot store {shown}"))),
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

/// A file whose fate is not known can be stored again too: it becomes the same file.
fn is_retryable(error: &Error) -> bool {
    error
        .of_cluster()
        .is_some_and(|error| error.is_retryable() || error.kind() == ErrorKind::Unknown)
}

/// Stores what a reader gives.
///
/// # Errors
/// When the reader or the cluster fails.
pub async fn upload(
    files: &Files,
    source: impl AsyncRead + Unpin,
    target: &FilePath,
    observer: &dyn Observer,
) -> Result<FileInfo> {
    let meter = Meter::new(observer, "storing", &[]);
    write(files, source, target, Attributes::default(), |bytes| meter.add(bytes)).await
}

async fn write(
    files: &Files,
    source: impl AsyncRead + Unpin,
    target: &FilePath,
    mut attributes: Attributes,
    counted: impl FnMut(u64),
) -> Result<FileInfo> {
    if target.is_directory() {
        return Err(Error::Unfit(format!("{target} names a folder; give the file a name")));
    }
    attributes.content_type = content_types::by_extension(target.key()).map(str::to_owned);
    store(files, source, target, attributes, counted).await
}

/// Stores a file, a link or the marker of a folder.
async fn store(
    files: &Files,
    mut source: impl AsyncRead + Unpin,
    target: &FilePath,
    attributes: Attributes,
    mut counted: impl FnMut(u64),
) -> Result<FileInfo> {
    let needs_mode = matches!(WantedMode::of(&attributes), Some(WantedMode::Exact(_)));
    let options = CreateOptions { attributes, condition: Condition::InTree };
    let mut writer = files.create(target.bucket(), target.key(), options).await?;
    let mut buffer = BytesMut::new();
    loop {
        buffer.reserve(BUFFER_BYTES);
        let bytes = source
            .read_buf(&mut buffer)
            .await
            .map_err(|error| Error::Stream("read the input", error))?;
        if bytes == 0 {
            break;
        }
        writer.write(buffer.split().freeze()).await?;
        counted(bytes as u64);
    }
    let stored = writer.finish(FinishOptions::default()).await?;
    if needs_mode && mode_of(&stored.attributes).is_none() {
        return Err(Error::Unfit(
            "the cluster has stored it as a plain file; finish its upgrade, and store it again"
                .to_owned(),
        ));
    }
    Ok(stored)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::tests::bucket_of;

    #[tokio::test]
    async fn a_stored_file_has_the_type_of_its_extension() {
        let files = bucket_of(&[]).await;
        for (key, expected) in [("index.html", Some("text/html")), ("notes", None)] {
            let target = FilePath::new("bucket", key).unwrap();
            let stored =
                upload(&files, &b"text"[..], &target, &onefold_copy::Silent).await.unwrap();
            assert_eq!(stored.attributes.content_type.as_deref(), expected);
        }
    }
}
