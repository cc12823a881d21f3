//! Finds the tables with a log and the unfinished results around a job's paths.

use futures::future::try_join_all;
use onefold_files::{ErrorKind, FilePath, FileSystem, FilesError, ListRequest};

use crate::input::layout::{Layout, Layouts, SIGN_FOLDERS, folders_above};

/// Names that are looked at in a folder that may hold signs.
const SIGN_NAMES: usize = 20;

/// Adds the folders above a prefix, whose signs no listing of that prefix shows.
pub(super) async fn add_above(
    files: &dyn FileSystem,
    bucket: &str,
    prefix: &str,
    layouts: &mut Layouts,
) -> Result<(), FilesError> {
    let mut listings = Vec::new();
    for folder in [""].into_iter().chain(folders_above(prefix)) {
        for signs in SIGN_FOLDERS {
            listings.push(files.list(ListRequest {
                bucket: bucket.to_owned(),
                prefix: format!("{folder}{signs}"),
                limit: SIGN_NAMES,
                ..ListRequest::default()
            }));
        }
    }
    for page in try_join_all(listings).await? {
        for entry in page.entries {
            add_sign(bucket, &entry.key, layouts);
        }
    }
    Ok(())
}

/// Adds the folder that a key is a sign of, if there is one.
pub(super) fn add_sign(bucket: &str, key: &str, layouts: &mut Layouts) {
    if let Some((folder, layout)) = Layout::shown_by(key) {
        layouts.add(format!("/{bucket}/{folder}"), layout);
    }
}

/// Forgets the results that have `_SUCCESS`. Their files have to be listed after this.
pub(super) async fn drop_finished(
    files: &dyn FileSystem,
    layouts: &mut Layouts,
) -> Result<(), FilesError> {
    for (folder, layout) in std::mem::take(&mut layouts.0) {
        if layout == Layout::Unfinished {
            let marker: FilePath = format!("{folder}_SUCCESS").parse()?;
            match files.stat(marker.bucket(), marker.key()).await {
                Ok(_) => continue,
                Err(error) if error.kind() == ErrorKind::NoSuchKey => {}
                Err(error) => return Err(error),
            }
        }
        layouts.add(folder, layout);
    }
    Ok(())
}
