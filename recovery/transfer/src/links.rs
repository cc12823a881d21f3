//! Symbolic links in the cluster. Here they count as what they lead to, as local ones do on the way in.
//!
//! None becomes a local link: a later download would write through it, to wherever its maker chose.

use std::future::ready;
use std::sync::Arc;

use futures::TryStreamExt;
use futures::stream::BoxStream;
use onefold_copy::{Observer, files_below};
use onefold_files::mount::mode;
use onefold_files::posix::{is_symlink, kind_of};
use onefold_files::symlinks::{self, Followed, LinkError};
use onefold_files::{FileInfo, FilePath, FileReader, FilesError};

use crate::{Error, Failures, Files, Result};

/// Most links to folders that one walk follows. A few that lead into each other's folders make a vast tree.
const FOLDER_LINKS_MAX: usize = 10_000;

/// Follows a link within its bucket. The cluster checks the user's rights with each call.
///
/// # Errors
/// When it leads nowhere, out of its bucket, or in a circle.
pub async fn follow(files: &Files, link: &FilePath) -> Result<Followed> {
    symlinks::follow(&**files, link, |_| ready(Ok(()))).await.map_err(|error| match error {
        LinkError::Files(error) if error.is_retryable() => error.into(),
        // As text: a right that is missing at one link's end does not end a whole transfer.
        error => Error::Unfit(format!("{link} is a link that cannot be followed: {error}")),
    })
}

/// A path with each link among its folders replaced by what that leads to. A file with just this key comes first.
///
/// # Errors
/// As [`follow`].
pub async fn resolve_folders(files: &Files, path: &FilePath) -> Result<FilePath> {
    let bucket = path.bucket();
    if !path.key().contains('/') {
        return Ok(path.clone());
    }
    match files.stat(bucket, path.key()).await {
        Err(FilesError::NoSuchKey { .. }) => {}
        Err(error) if error.is_retryable() => return Err(error.into()),
        Ok(_) | Err(_) => return Ok(path.clone()),
    }
    let mut key = String::new();
    for name in path.key().split_inclusive('/') {
        key.push_str(name);
        let Some(link) = key.strip_suffix('/') else { break };
        // Who may read what is in a folder need not have the right to a file of its name.
        let is_link = files.stat(bucket, link).await.is_ok_and(|info| is_symlink(&info.attributes));
        if is_link
            && let Followed::Folder(folder) =
                follow(files, &FilePath::existing(bucket, link)).await?
        {
            key = folder.key().to_owned();
        }
    }
    Ok(FilePath::existing(bucket, &key))
}

/// The file that a link leads to.
///
/// # Errors
/// As [`follow`], and when it leads to a folder.
pub async fn follow_to_file(files: &Files, link: &FilePath) -> Result<FilePath> {
    match follow(files, link).await? {
        Followed::File(file, info) => check_has_bytes(&file, &info).map(|()| file),
        Followed::Folder(folder) => {
            Err(Error::Unfit(format!("{link} is a link to the folder {folder}")))
        }
    }
}

/// The file that a change in place is meant for: the named one, or the one that a link leads to.
///
/// # Errors
/// As [`follow_to_file`].
pub async fn file_to_change(files: &Files, path: &FilePath) -> Result<FilePath> {
    let path = &resolve_folders(files, path).await?;
    match files.stat(path.bucket(), path.key()).await {
        Ok(info) if is_symlink(&info.attributes) => follow_to_file(files, path).await,
        Ok(info) => check_has_bytes(path, &info).map(|()| path.clone()),
        Err(error) if error.is_retryable() => Err(error.into()),
        // The change may create the file, and needs no right to read. The nodes refuse it for a link.
        Err(_) => Ok(path.clone()),
    }
}

/// Opens a file, or the one that a link leads to.
///
/// # Errors
/// When it cannot be opened, or as [`follow_to_file`].
pub async fn open(files: &Files, path: &FilePath) -> Result<FileReader> {
    let mut path = path.clone();
    let mut opened = files.open(path.bucket(), path.key()).await;
    if let Err(FilesError::NoSuchKey { .. }) = opened {
        path = resolve_folders(files, &path).await?;
        opened = files.open(path.bucket(), path.key()).await;
    }
    let reader = opened?;
    if !is_symlink(&reader.info().attributes) {
        return check_has_bytes(&path, reader.info()).map(|()| reader);
    }
    let file = follow_to_file(files, &path).await?;
    Ok(files.open(file.bucket(), file.key()).await?)
}

/// A regular file or the marker of a folder.
pub(crate) struct Entry {
    /// Below the top of the walk. That of a marker is empty or ends in `/`.
    pub(crate) name: String,
    /// Where it is stored, which is elsewhere if a link led to it.
    pub(crate) path: FilePath,
    pub(crate) info: FileInfo,
}

/// The top of a walk, or a folder that a link has led to.
struct Folder<'a> {
    /// Below the top of the walk.
    name: String,
    /// The length of its key.
    key_bytes: usize,
    /// The keys of the links that it was reached through.
    way: Vec<String>,
    keys: BoxStream<'a, std::result::Result<(String, FileInfo), FilesError>>,
    /// What comes next in it.
    head: Option<Entry>,
}

/// All below a folder, by ascending names.
pub(crate) struct Walk<'a> {
    files: &'a Files,
    top: &'a FilePath,
    observer: Arc<dyn Observer>,
    /// Says whether a link of this name that leads nowhere is an error.
    is_wanted: &'a dyn Fn(&str) -> bool,
    /// Other names can come between a link and those in its folder, so several are listed at once.
    folders: Vec<Folder<'a>>,
    folder_links: usize,
    last: Option<String>,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(
        files: &'a Files,
        top: &'a FilePath,
        is_wanted: &'a dyn Fn(&str) -> bool,
        observer: Arc<dyn Observer>,
    ) -> Self {
        let mut walk = Self {
            files,
            top,
            observer,
            is_wanted,
            folders: Vec::new(),
            folder_links: 0,
            last: None,
        };
        walk.enter(top, String::new(), Vec::new());
        walk
    }

    fn enter(&mut self, path: &FilePath, name: String, way: Vec<String>) {
        let keys = files_below(&**self.files, path);
        self.folders.push(Folder { name, key_bytes: path.key().len(), way, keys, head: None });
    }

    /// The next entry as it is stored, and the links that have led to it.
    async fn next_stored(&mut self) -> Result<Option<(Entry, Vec<String>)>> {
        for folder in self.folders.iter_mut().filter(|folder| folder.head.is_none()) {
            if let Some((key, info)) = folder.keys.try_next().await? {
                let name = format!("{}{}", folder.name, &key[folder.key_bytes..]);
                let path = FilePath::existing(self.top.bucket(), &key);
                folder.head = Some(Entry { name, path, info });
            }
        }
        self.folders.retain(|folder| folder.head.is_some());
        let name = |folder: &Folder<'_>| folder.head.as_ref().map(|entry| entry.name.clone());
        let first = self.folders.iter_mut().min_by_key(|folder| name(folder));
        Ok(first.and_then(|folder| Some((folder.head.take()?, folder.way.clone()))))
    }

    /// The inner error concerns one entry, and the outer one ends the walk.
    pub(crate) async fn next(&mut self) -> Result<Option<Result<Entry>>> {
        while let Some((Entry { name, path: stored, info }, mut way)) = self.next_stored().await? {
            if self.last.replace(name.clone()).as_ref() == Some(&name) {
                if name.ends_with('/') {
                    continue;
                }
                return Ok(Some(Err(Error::Unfit(format!(
                    "{stored} is left out: a link gives another file its name"
                )))));
            }
            let found = if is_symlink(&info.attributes) {
                follow(self.files, &stored).await
            } else {
                Ok(Followed::File(stored.clone(), info))
            };
            match found {
                Ok(Followed::File(_, info)) if is_special(&info) => {
                    leave_out(&*self.observer, &stored)
                }
                Ok(Followed::File(path, info)) => return Ok(Some(Ok(Entry { name, path, info }))),
                Ok(Followed::Folder(path)) => {
                    self.folder_links += 1;
                    if self.folder_links > FOLDER_LINKS_MAX {
                        return Err(Error::Unfit(format!(
                            "more than {FOLDER_LINKS_MAX} links in {} lead to folders; copy it from a mount",
                            self.top
                        )));
                    }
                    way.push(stored.key().to_owned());
                    if way.iter().any(|link| link.starts_with(path.key())) {
                        return Ok(Some(Err(Error::Unfit(format!(
                            "{stored} leads back to a folder that it lies in"
                        )))));
                    }
                    self.enter(&path, format!("{name}/"), way);
                }
                Err(Error::Unfit(_)) if !(self.is_wanted)(&name) => {}
                Err(error) => return Ok(Some(Err(error))),
            }
        }
        Ok(None)
    }
}

/// Visits all below a folder, each marker before what is in its folder. What is wrong with one entry is noted.
pub(crate) async fn walk(
    files: &Files,
    top: &FilePath,
    failures: &mut Failures,
    mut visit: impl FnMut(Entry) -> Result<()>,
) -> Result<()> {
    let mut walk = Walk::new(files, top, &|_| true, failures.observer().clone());
    while let Some(entry) = walk.next().await? {
        if let Err(error) = entry.and_then(&mut visit) {
            failures.note(error)?;
        }
    }
    Ok(())
}

/// Whether it is a pipe, a socket or a device.
pub(crate) fn is_special(info: &FileInfo) -> bool {
    let ordinary = [mode::FILE, mode::DIRECTORY, mode::SYMLINK];
    kind_of(&info.attributes).is_some_and(|kind| !ordinary.contains(&kind))
}

/// Tells that such a file is not read.
pub(crate) fn leave_out(observer: &dyn Observer, path: &FilePath) {
    observer.notice(&format!("left out: {:?} is a pipe, a socket or a device", path.to_string()));
}

/// Refuses to read or change a pipe, a socket or a device.
///
/// # Errors
/// When it is one.
pub fn check_has_bytes(path: &FilePath, info: &FileInfo) -> Result<()> {
    if is_special(info) {
        return Err(Error::Unfit(format!(
            "{path} is a pipe, a socket or a device; use it in a mount"
        )));
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::Bytes;
    use onefold_files::testing::MemoryFiles;
    use onefold_files::{CreateOptions, FinishOptions, posix};

    use super::*;

    pub(crate) const FILE: u32 = mode::FILE | 0o644;
    pub(crate) const LINK: u32 = mode::SYMLINK | 0o777;

    pub(crate) fn no_failures() -> Failures {
        Failures::new(Arc::new(onefold_copy::Silent))
    }

    /// A bucket with these keys, modes and contents.
    pub(crate) async fn bucket_of(entries: &[(&str, u32, &str)]) -> Files {
        let files: Files = Arc::new(MemoryFiles::new());
        files.create_bucket("bucket").await.unwrap();
        for (key, mode, content) in entries {
            let options =
                CreateOptions { attributes: posix::example(*mode), ..CreateOptions::default() };
            let mut writer = files.create("bucket", key, options).await.unwrap();
            writer.write(Bytes::copy_from_slice(content.as_bytes())).await.unwrap();
            writer.finish(FinishOptions::default()).await.unwrap();
        }
        files
    }

    async fn read(files: &Files, key: &str) -> Result<Bytes> {
        let reader = open(files, &FilePath::new("bucket", key)?).await?;
        Ok(reader.read_bytes(0..u64::MAX).await?)
    }

    #[tokio::test]
    async fn a_link_is_read_as_what_it_leads_to_or_says_why_not() {
        let files = bucket_of(&[
            ("days/1/log", FILE, "monday"),
            ("days/index", FILE, "all"),
            ("in/today", LINK, "../days/1"),
            ("in/log", LINK, "./today//log"),
            ("in/index", LINK, "today/../index"),
            ("in/absolute", LINK, "/days/index"),
            ("in/outside", LINK, "../../other/file"),
            ("in/dangling", LINK, "absent"),
            ("in/round", LINK, "round"),
        ])
        .await;
        assert_eq!(read(&files, "in/log").await.unwrap(), "monday");
        assert_eq!(read(&files, "in/index").await.unwrap(), "all");
        assert_eq!(read(&files, "in/today/log").await.unwrap(), "monday");
        for (key, reason) in [
            ("in/today", "the folder /bucket/days/1/"),
            ("in/absolute", "of some machine"),
            ("in/outside", "out of its bucket"),
            ("in/dangling", "leads nowhere"),
            ("in/round", "too many links"),
        ] {
            let error = read(&files, key).await.unwrap_err().to_string();
            assert!(error.contains(reason), "{key}: {error}");
        }
    }

    #[tokio::test]
    async fn a_walk_enters_linked_folders_and_ends_at_a_circle() {
        let files = bucket_of(&[
            ("a/file", FILE, "1"),
            ("a/pipe", 0o010_644, ""),
            ("a/to-b", LINK, "../b"),
            ("b/file", FILE, "2"),
            ("b/to-a", LINK, "../a"),
        ])
        .await;
        let mut failures = no_failures();
        let mut seen = Vec::new();
        let visit = |entry: Entry| {
            seen.push(format!("{} {}", entry.name, entry.path));
            Ok(())
        };
        walk(&files, &"/bucket/a/".parse().unwrap(), &mut failures, visit).await.unwrap();
        assert_eq!(seen, ["file /bucket/a/file", "to-b/file /bucket/b/file"]);
        assert!(failures.end().unwrap_err().to_string().contains("to-a leads back"));
    }
}
