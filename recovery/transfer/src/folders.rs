//! Copying and moving a folder within the cluster: in one step where the cluster can, and else file by file.

use std::future::ready;
use std::pin::pin;
use std::sync::Arc;

use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use onefold_copy::{Observer, files_below};
use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{
    Condition, CopyOptions, ErrorKind, FilePath, FilesError, NativeFiles, Removal, has_appended,
};

use crate::paths::{file_exists, folder_exists};
use crate::{Error, Failures, Files, PARALLEL, Result};

/// Copies one file, unless a file is in the place of one of its folders.
pub(crate) async fn copy_file(files: &Files, from: &FilePath, to: &FilePath) -> Result<()> {
    let options = CopyOptions { condition: Condition::InTree, ..CopyOptions::default() };
    let copied = files.copy(from, to, options).await;
    copied.map(drop).map_err(|error| Error::from(error).during(format!("cannot copy {from}")))
}

/// Moves one file, and warns if it loses its records by being encrypted in another bucket.
///
/// # Errors
/// When the cluster fails or refuses.
pub async fn move_file(
    files: &Files,
    from: &FilePath,
    to: &FilePath,
    condition: Condition,
    observer: &dyn Observer,
) -> std::result::Result<(), FilesError> {
    files.rename(from, to, condition).await?;
    if from.bucket() != to.bucket()
        && let Ok(moved) = files.stat(to.bucket(), to.key()).await
        && moved.attributes.is_encrypted()
        && onefold_files::sectors::key_id(&moved.attributes).is_none()
        && has_appended(&moved.etag)
    {
        observer.notice(&format!(
            "warning: {to} was encrypted anew, and so has no records; `onefold fs undelete {from}` brings back the file that has them"
        ));
    }
    Ok(())
}

/// Copies a folder: at once where nothing is, else file by file into what is there.
///
/// # Errors
/// When any file could not be copied; the others were.
pub async fn copy(
    files: &Files,
    native: &dyn NativeFiles,
    source: &FilePath,
    place: &FilePath,
    observer: Arc<dyn Observer>,
) -> Result<()> {
    if source == place {
        return Err(Error::Unfit(format!("{source} would be copied onto itself")));
    }
    check_no_file(files, place).await?;
    let snapshot = async {
        let is_shared = native.can_share(source, place).await?;
        if is_shared {
            native.snapshot(source, place).await?;
        }
        Ok::<_, FilesError>(is_shared)
    };
    match snapshot.await {
        Ok(true) => return Ok(()),
        Ok(false) => {}
        // Something is there, a bucket has versions, or the user may copy only some of the files.
        Err(error)
            if matches!(error.kind(), ErrorKind::PreconditionFailed | ErrorKind::Invalid) => {}
        Err(error) => return Err(error.into()),
    }
    copy_each(files, source, place, observer).await
}

/// Moves a folder to a place where nothing is: at once, unless its files have to be written anew.
///
/// # Errors
/// When any file stays. The others were moved.
pub async fn rename(
    files: &Files,
    source: &FilePath,
    place: &FilePath,
    observer: Arc<dyn Observer>,
) -> Result<()> {
    check_no_file(files, place).await?;
    match files.rename(source, place, Condition::Always).await {
        Err(error) if error.is_for_default_key() || error.is_for_acls() => {
            if folder_exists(files, place).await? {
                return Err(Error::Unfit(format!("the folder {place} exists; name a new one")));
            }
            move_each(files, source, place, observer).await
        }
        renamed => Ok(renamed?),
    }
}

/// Refuses a place for a folder where a file is.
async fn check_no_file(files: &Files, folder: &FilePath) -> Result<()> {
    let file = FilePath::new(folder.bucket(), folder.key().trim_end_matches('/'))?;
    if file_exists(files, &file).await? {
        return Err(Error::Unfit(format!("{file} is a file; a folder cannot take its place")));
    }
    Ok(())
}

/// Takes a step for each key, a few at a time, and goes on where one fails.
async fn attempt_each<F: Future<Output = Result<()>>>(
    keys: impl Stream<Item = std::result::Result<String, FilesError>>,
    step: impl Fn(String) -> F,
    observer: Arc<dyn Observer>,
) -> Result<()> {
    let steps = keys.map_ok(|key| step(key).map(Ok));
    let mut outcomes = pin!(steps.try_buffer_unordered(PARALLEL));
    let mut failures = Failures::<Error>::new(observer);
    while let Some(outcome) = outcomes.try_next().await? {
        if let Err(error) = outcome {
            failures.note(error)?;
        }
    }
    failures.end()
}

async fn copy_each(
    files: &Files,
    source: &FilePath,
    place: &FilePath,
    observer: Arc<dyn Observer>,
) -> Result<()> {
    // A copy into the source itself would list its own copies.
    let is_inside = place.bucket() == source.bucket() && place.key().starts_with(source.key());
    let mut keys = files_below(&**files, source).map_ok(|(key, _)| key).boxed();
    if is_inside {
        let all: Vec<String> = keys.try_collect().await?;
        keys = futures::stream::iter(all).map(Ok).boxed();
    }
    let copy = |key: String| async move {
        let name = &key[source.key().len()..];
        copy_file(files, &FilePath::new(source.bucket(), &key)?, &place.join(name)?).await
    };
    attempt_each(keys, copy, observer).await
}

/// Moves a folder into another bucket, each file by itself. A file that is written meanwhile stays.
async fn move_each(
    files: &Files,
    source: &FilePath,
    place: &FilePath,
    observer: Arc<dyn Observer>,
) -> Result<()> {
    let keys = || files_below(&**files, source).map_ok(|(key, _)| key);
    let markers = || keys().try_filter(|key| ready(key.ends_with('/')));
    let names = || keys().try_filter(|key| ready(!key.ends_with('/')));
    let ends = |key: &str| {
        let moved = format!("{}{}", place.key(), &key[source.key().len()..]);
        (FilePath::existing(source.bucket(), key), FilePath::existing(place.bucket(), &moved))
    };

    observer.notice(&format!(
        "note: {source} moves file by file, since {place} has another key or other rights. If this is interrupted, \
         run `onefold fs sync s3:/{source} s3:/{place}`, and then remove {source}"
    ));

    // A marker has its folder's mode and owner, so it comes before the files and goes after them.
    let mut folders = pin!(markers());
    while let Some(key) = folders.try_next().await? {
        let (from, to) = ends(&key);
        files.copy(&from, &to, CopyOptions::default()).await?;
    }

    let listener = &*observer;
    let move_one = |key: String| async move {
        let (from, to) = ends(&key);
        let moved = move_file(files, &from, &to, Condition::IfAbsent, listener).await;
        moved.map_err(|error| Error::from(error).during(format!("cannot move {from}")))
    };
    let advice =
        format!("`onefold fs sync s3:/{source} s3:/{place}` copies those; then remove {source}");
    let moved = attempt_each(names(), move_one, observer.clone()).await;
    moved.map_err(|error| error.during(format!("some files stay; {advice}")))?;
    if pin!(names()).try_next().await?.is_some() {
        return Err(Error::Unfit(format!(
            "files were written during the move, and stay; {advice}"
        )));
    }

    let mut emptied = pin!(markers().try_chunks(REMOVE_KEYS_MAX));
    while let Some(keys) = emptied.try_next().await.map_err(|failed| failed.1)? {
        files.remove_many(source.bucket(), &keys, Removal::Undoable).await?;
    }
    Ok(())
}
