//! Copying and moving a folder within the cluster file by file, where the cluster cannot do it in one step.

use std::future::ready;
use std::pin::pin;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use onefold_copy::{Observer, files_below};
use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{Condition, CopyOptions, FilePath, Removal};

use crate::{Error, Failures, Files, PARALLEL, Result};

/// Copies one file, unless a file is in the place of one of its folders.
pub(crate) async fn copy_file(files: &Files, from: &FilePath, to: &FilePath) -> Result<()> {
    let options = CopyOptions { condition: Condition::InTree, ..CopyOptions::default() };
    let copied = files.copy(from, to, options).await;
    copied.map(drop).map_err(|error| Error::from(error).during(format!("cannot copy {from}")))
}

/// Copies all files of a folder into another one.
///
/// # Errors
/// When any could not be copied; the others were.
pub async fn copy_each(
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
        let copied = async {
            copy_file(files, &FilePath::new(source.bucket(), &key)?, &place.join(name)?).await
        };
        Ok(copied.await)
    };
    let mut copies = keys.map_ok(copy).try_buffer_unordered(PARALLEL);
    let mut failures = Failures::<Error>::new(observer);
    while let Some(copied) = copies.try_next().await? {
        if let Err(error) = copied {
            failures.note(error)?;
        }
    }
    failures.end()
}

/// Moves a folder into another bucket, each file by itself. A file that is written meanwhile stays.
///
/// # Errors
/// When any file stays. The others were moved.
pub async fn move_each(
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

    // A marker has its folder's mode and owner, so it comes before the files and goes after them.
    let mut folders = pin!(markers());
    while let Some(key) = folders.try_next().await? {
        let (from, to) = ends(&key);
        files.copy(&from, &to, CopyOptions::default()).await?;
    }

    let move_file = |key: String| async move {
        let (from, to) = ends(&key);
        let moved = files.rename(&from, &to, Condition::IfAbsent).await;
        Ok(moved.map_err(|error| Error::from(error).during(format!("cannot move {from}"))))
    };
    let move_all = async {
        let mut moves = pin!(names().map_ok(move_file).try_buffer_unordered(PARALLEL));
        let mut failures = Failures::<Error>::new(observer);
        while let Some(moved) = moves.try_next().await? {
            if let Err(error) = moved {
                failures.note(error)?;
            }
        }
        failures.end()
    };
    let advice =
        format!("`onefold fs sync s3:/{source} s3:/{place}` copies those; then remove {source}");
    move_all.await.map_err(|error| error.during(format!("some files stay; {advice}")))?;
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
