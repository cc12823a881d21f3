//! The ids by which clients name versions: this cluster's own, and those that imported versions had in their source.
//!
//! An imported version has both, and either names it. The source's is found by a look through the versions of its
//! key, so that no index has to follow moves, images and standbys.

use onefold_files::attributes::Value;
use onefold_files::import::{KeepsId, MarkerIds, origin};
use onefold_files::limits::PAGE_ENTRIES_MAX;
use onefold_files::{FileInfo, FilesError, Version, VersionEntry, VersionedFiles, VersionsRequest};
use onefold_types::Timestamp;
use s3s::{S3Result, s3_error};

use crate::errors::from_files;

/// Most keys have few versions. Later pages are larger.
const FIRST_PAGE_ENTRIES: usize = 16;
/// The ids of S3 and MinIO are at least so long.
const FOREIGN_ID_CHARS_MIN: usize = 32;

/// The id that a version had in the store that it was imported from.
fn source_id<'a>(key: &str, info: &'a FileInfo) -> Option<&'a str> {
    let id = origin(key, info)?.splitn(3, ' ').nth(2)?;
    let is_numbered = info.attributes.version() != Version::Null;
    (is_numbered && Version::parse(id).is_none()).then_some(id)
}

/// The version id of an answer about a file; none in a bucket that never had versions.
pub(crate) fn version_id(key: &str, info: &FileInfo) -> Option<String> {
    let kept = KeepsId::of(&info.attributes).and_then(|_| source_id(key, info));
    kept.map(str::to_owned).or_else(|| Some(Version::of(&info.attributes)?.to_string()))
}

/// When the imported delete marker with this id was made, if it hides this version.
fn marker_time(key: &str, hidden: &FileInfo, id: &str) -> Option<Timestamp> {
    // A copy may have the header of its original.
    origin(key, hidden)?;
    MarkerIds::of(&hidden.attributes)?.time_of(id)
}

/// The version or delete marker of a key that has this id.
///
/// # Errors
/// `NoSuchVersion` if the id is none of this cluster's, and no imported version has it.
pub(crate) async fn find_version(
    files: &dyn VersionedFiles,
    (bucket, key): (&str, &str),
    id: &str,
) -> Result<Version, FilesError> {
    if let Some(version) = Version::parse(id) {
        return Ok(version);
    }
    let has_id = |entry: &VersionEntry| {
        let Some(info) = &entry.file else { return false };
        source_id(key, info) == Some(id) || marker_time(key, info, id).is_some()
    };
    let mut found = find_entry(files, (bucket, key), has_id).await?;
    let info = found.as_ref().and_then(|entry| entry.file.as_ref());
    if let Some(time) = info.and_then(|info| marker_time(key, info, id)) {
        let is_marker = |entry: &VersionEntry| entry.file.is_none() && entry.modified == time;
        found = find_entry(files, (bucket, key), is_marker).await?;
    }
    found.map(|entry| entry.version).ok_or_else(|| FilesError::NoSuchVersion {
        bucket: bucket.to_owned(),
        key: key.to_owned(),
        version: id.to_owned(),
    })
}

/// The newest among a key's versions and delete markers that is sought.
async fn find_entry(
    files: &dyn VersionedFiles,
    (bucket, key): (&str, &str),
    is_sought: impl Fn(&VersionEntry) -> bool,
) -> Result<Option<VersionEntry>, FilesError> {
    let mut request = VersionsRequest {
        bucket: bucket.to_owned(),
        prefix: key.to_owned(),
        limit: FIRST_PAGE_ENTRIES,
        ..VersionsRequest::default()
    };
    loop {
        let page = files.list_versions(request.clone()).await?;
        for entry in page.entries.into_iter().take_while(|entry| entry.key == key) {
            if is_sought(&entry) {
                return Ok(Some(entry));
            }
        }
        request.after = page.next.filter(|(last_key, _)| last_key == key);
        request.limit = (request.limit * 4).min(PAGE_ENTRIES_MAX);
        if request.after.is_none() {
            return Ok(None);
        }
    }
}

/// The version that a request names, if it names one.
///
/// # Errors
/// `NoSuchVersion`; `InvalidArgument` for what is no version id in any store.
pub(crate) async fn named_version(
    files: &dyn VersionedFiles,
    path: (&str, &str),
    id: Option<&str>,
) -> S3Result<Option<Version>> {
    let Some(id) = id.filter(|id| !id.is_empty()) else { return Ok(None) };
    match find_version(files, path, id).await {
        Ok(version) => Ok(Some(version)),
        Err(FilesError::NoSuchVersion { .. }) if id.len() < FOREIGN_ID_CHARS_MIN => {
            Err(s3_error!(InvalidArgument, "invalid version id specified"))
        }
        Err(error) => Err(from_files(&error)),
    }
}
