//! Whether a file of the target is that of the source.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use futures::TryStreamExt;
use md5::{Digest, Md5};
use onefold_files::attributes::Field;
use onefold_files::posix::{mode_of, owners_of};
use onefold_files::{Attributes, FilePath};

use super::listing::File;
use crate::{Files, Result, fetch};

/// How much two times of one change may differ: what some file systems round off.
const ROUNDING: Duration = Duration::from_millis(1);

/// Bytes of a file that are read at once for its checksum.
const PIECE_BYTES: usize = 1 << 20;

pub(super) enum Difference {
    None,
    /// The local target has the same bytes, and should have this time.
    Time(PathBuf, SystemTime),
    Content,
}

impl Difference {
    /// Gives a local file with the right bytes its time, so that the next comparison is quicker.
    pub(super) fn settle_time(self) {
        let Self::Time(path, time) = self else { return };
        let file = std::fs::File::options().write(true).open(path);
        if let Err(error) = file.and_then(|file| file.set_modified(time)) {
            tracing::debug!(%error, "a file keeps its time");
        }
    }

    fn content_if(differs: bool) -> Self {
        if differs { Self::Content } else { Self::None }
    }
}

/// With `checksum`, equal times prove nothing.
pub(super) async fn compare(
    files: &Files,
    source: &File,
    target: Option<&File>,
    checksum: bool,
) -> Difference {
    let Some(target) = target.filter(|target| target.bytes() == source.bytes()) else {
        return Difference::Content;
    };
    let (local, remote, info) = match (source, target) {
        (File::Remote { info: one, .. }, File::Remote { info: other, .. }) => {
            let is_same =
                one.etag == other.etag && has_fields_of(&other.attributes, &one.attributes);
            return Difference::content_if(!is_same);
        }
        (File::Local { path: local, .. }, File::Remote { path, info })
        | (File::Remote { path, info }, File::Local { path: local, .. }) => (local, path, info),
        (File::Local { .. }, File::Local { .. }) => unreachable!("one side is the cluster"),
    };
    let is_upload = matches!(source, File::Local { .. });
    // What cannot be read is named when it is to be copied.
    let Ok(modified) = std::fs::metadata(local).and_then(|local| local.modified()) else {
        return Difference::Content;
    };
    let stored = fetch::modified(info);
    let apart = modified.duration_since(stored).unwrap_or_else(|error| error.duration());
    if apart <= ROUNDING && !checksum {
        return Difference::None;
    }
    let is_md5 = info.etag.len() == 32;
    if !is_md5 && !checksum {
        // A file that was stored in parts has no MD5. It is copied once, and its time tells from then on.
        return Difference::Content;
    }
    let there = if is_md5 { Some(info.etag.clone()) } else { stored_md5(files, remote).await.ok() };
    let read = local.clone();
    let digest = tokio::task::spawn_blocking(move || md5_of(&read)).await;
    if !matches!(digest, Ok(Ok(digest)) if Some(&digest) == there.as_ref()) {
        return Difference::Content;
    }
    if is_upload { Difference::None } else { Difference::Time(local.clone(), stored) }
}

/// Whether a copy has what users have set on its source. A source that no mount has written says nothing about modes.
fn has_fields_of(copy: &Attributes, source: &Attributes) -> bool {
    let rights = |attributes| (mode_of(attributes), owners_of(attributes));
    let has_field = |field| copy.headers_of(field).eq(source.headers_of(field));
    copy.content_type == source.content_type
        && copy.metadata == source.metadata
        && [Field::Content, Field::Tags, Field::Xattrs].into_iter().all(has_field)
        && (mode_of(source).is_none() || rights(copy) == rights(source))
}

/// The MD5 of a local file, as an ETag has it.
fn md5_of(path: &Path) -> std::io::Result<String> {
    use std::io::Read;

    let mut file = std::fs::File::open(path)?;
    let mut digest = Md5::new();
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let bytes = file.read(&mut piece)?;
        if bytes == 0 {
            break;
        }
        digest.update(&piece[..bytes]);
    }
    Ok(onefold_files::etag::plain(digest.finalize().into()))
}

/// The MD5 of a file of the cluster whose ETag is none.
async fn stored_md5(files: &Files, path: &FilePath) -> Result<String> {
    let mut pieces = files.open(path.bucket(), path.key()).await?.read(0..u64::MAX);
    let mut digest = Md5::new();
    while let Some(piece) = pieces.try_next().await? {
        digest.update(&piece);
    }
    Ok(onefold_files::etag::plain(digest.finalize().into()))
}

#[cfg(test)]
mod tests {
    use onefold_files::posix::example;

    use super::*;

    #[test]
    fn a_copy_differs_by_its_type_metadata_or_mode() {
        let source = example(0o100_600);
        let typed = Attributes { content_type: Some("a/b".into()), ..source.clone() };
        let noted = Attributes { metadata: [("a".into(), "b".into())].into(), ..source.clone() };
        assert!(has_fields_of(&source, &source));
        assert!(has_fields_of(&source, &Attributes::default()));
        for copy in [typed, noted, example(0o100_644)] {
            assert!(!has_fields_of(&copy, &source), "{copy:?}");
        }
    }
}
