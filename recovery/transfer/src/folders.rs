//! Copying and moving a folder within the cluster file by file, where the cluster cannot do it in one step.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use onefold_copy::{Merge, Observer, files_below};
use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{Condition, CopyOptions, FileInfo, FilePath, Removal};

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

/// Moves a folder into another bucket. No file is removed before all are copied, and none that differs from its copy.
///
/// # Errors
/// When any file could not be copied, or was written meanwhile.
pub async fn move_each(
    files: &Files,
    source: &FilePath,
    place: &FilePath,
    observer: Arc<dyn Observer>,
) -> Result<()> {
    let advice =
        format!("`onefold fs sync s3:/{source} s3:/{place}` copies the rest; then remove {source}");
    let copied = copy_each(files, source, place, observer).await;
    copied.map_err(|error| error.during(format!("nothing is removed; {advice}")))?;

    let names = |folder: &FilePath| {
        let key_bytes = folder.key().len();
        files_below(&**files, folder).map_ok(move |(key, info)| (key[key_bytes..].to_owned(), info))
    };
    let mut pairs = Merge::new(names(source), names(place)).pairs().try_chunks(REMOVE_KEYS_MAX);
    let mut changed = 0;
    while let Some(some) = pairs.try_next().await.map_err(|failed| failed.1)? {
        let mut keys = Vec::new();
        for pair in some {
            let Some(file) = pair.source else { continue };
            if pair.target.is_some_and(|copy: FileInfo| copy.etag == file.etag) {
                keys.push(format!("{}{}", source.key(), pair.name));
            } else {
                changed += 1;
            }
        }
        files.remove_many(source.bucket(), &keys, Removal::Undoable).await?;
    }
    if changed > 0 {
        return Err(Error::Unfit(format!(
            "{changed} of the files were written during the move, and stay; {advice}"
        )));
    }
    Ok(())
}
