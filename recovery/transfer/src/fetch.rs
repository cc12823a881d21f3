//! From the cluster to here.

use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::TryStreamExt;
use onefold_files::posix::mode_of;
use onefold_files::symlinks::LINKS_MAX;
use onefold_files::{FileInfo, FilePath, FileReader, has_appended};
use tempfile::NamedTempFile;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::aliases::without_clashes;
use crate::error::message;
use crate::links::{self, Entry};
use crate::meter::Meter;
use crate::upload::MODIFIED;
use crate::{Error, Failures, Files, Pair, Result, check_distinct};

/// What a new file may at most permit if the cluster has no mode for it; the process's mask takes away from it.
const MODE: u32 = 0o666;

/// The bits of a mode that are fetched. Set-user-ID and its kin would lend out the rights of whoever fetches.
const ACCESS_BITS: u32 = 0o777;
const OWNER_BITS: u32 = 0o700;

/// Writes a file of the cluster to a writer.
///
/// # Errors
/// When the cluster or the writer fails.
pub async fn download(
    files: &Files,
    source: &FilePath,
    target: &mut (impl AsyncWrite + Unpin),
) -> Result<()> {
    let reader = links::open(files, source).await?;
    copy(&reader, target, |_| {}).await
}

async fn copy(
    reader: &FileReader,
    target: &mut (impl AsyncWrite + Unpin),
    mut counted: impl FnMut(u64),
) -> Result<()> {
    let cannot_write = |error| Error::Stream("write the output", error);
    let mut pieces = reader.read(0..u64::MAX);
    while let Some(piece) = pieces.try_next().await? {
        target.write_all(&piece).await.map_err(cannot_write)?;
        counted(piece.len() as u64);
    }
    target.flush().await.map_err(cannot_write)
}

/// When the content of a file was last changed: before it was stored if that is known, else in the cluster.
pub(crate) fn modified(info: &FileInfo) -> SystemTime {
    let stored = UNIX_EPOCH + Duration::from_millis(info.modified.get());
    changed_before(info).unwrap_or(stored)
}

fn changed_before(info: &FileInfo) -> Option<SystemTime> {
    // A change in place leaves the metadata as it was, and with it the time of the content before.
    if has_appended(&info.etag) {
        return None;
    }
    info.attributes.metadata.get(MODIFIED).and_then(|text| {
        let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
        let nanoseconds = format!("{fraction:0<9}");
        let nanoseconds = nanoseconds.get(..9)?.parse().ok()?;
        UNIX_EPOCH.checked_add(Duration::new(seconds.parse().ok()?, nanoseconds))
    })
}

/// Whether a fetched file is as old as it was, or new.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Times {
    /// It has the time of its source.
    Kept,
    /// It has the time of the fetch.
    New,
}

/// Fetches files of the cluster.
///
/// # Errors
/// When one could not be fetched, or there were `failures` before; the others were fetched.
pub async fn fetch_pairs(
    files: &Files,
    pairs: Vec<Pair>,
    times: Times,
    failures: Failures,
) -> Result<()> {
    check_distinct(pairs.iter().map(|pair| (&pair.remote, pair.local.display())))?;
    let meter = Meter::new(&**failures.observer(), "fetching", &pairs);
    failures.attempt_all(pairs.iter().map(|pair| fetch(files, pair, times, &meter))).await
}

/// Fetches a file of the cluster. A plain file is replaced when the new one is whole; into a pipe, a device
/// and what a link leads to it is written.
async fn fetch(files: &Files, pair: &Pair, times: Times, meter: &Meter) -> Result<()> {
    let Pair { local: target, remote: source, .. } = pair;
    let reader = links::open(files, source).await?;
    let shown = target.display();
    let cannot_write = Error::local("write", target);
    let cannot_fetch = |error: Error| error.during(format!("cannot fetch {source} into {shown}"));
    let count = |bytes| meter.add(bytes);
    let there = match std::fs::metadata(target) {
        Ok(there) if there.is_dir() => {
            return Err(Error::Unfit(format!("{shown} is a folder; {source} is a file")));
        }
        Ok(there) if !there.is_file() => {
            let file = tokio::fs::OpenOptions::new().write(true).open(target).await;
            let mut file = file.map_err(cannot_write)?;
            // As text: whose reader is gone did not get everything, which is an error here.
            let copied = copy(&reader, &mut file, count).await;
            return copied.map_err(|error| Error::Unfit(message(&cannot_fetch(error))));
        }
        Ok(there) => Some(there),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(cannot_write(error)),
    };
    let target = resolve_links(target).map_err(cannot_write)?;
    let folder = target.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new("."));
    std::fs::create_dir_all(folder).map_err(cannot_write)?;
    let mode = mode_of(&reader.info().attributes).map(|mode| mode & ACCESS_BITS);
    let partial = new_partial(folder, mode, there.is_some()).map_err(cannot_write)?;
    // Its mode may not allow opening it again.
    let file = partial.as_file().try_clone().map_err(cannot_write)?;
    let mut file = tokio::fs::File::from_std(file);
    copy(&reader, &mut file, count).await.map_err(cannot_fetch)?;
    let file = file.into_std().await;
    if times == Times::Kept {
        file.set_modified(modified(reader.info())).map_err(cannot_write)?;
    }
    replace(partial, &file, &target, there.as_ref(), mode).map_err(cannot_write)
}

/// The file that a path means, which need not exist.
fn resolve_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(next) = std::fs::read_link(&path) else { return Ok(path) };
        path = path.parent().unwrap_or(Path::new("")).join(next);
    }
    Err(io::Error::other("too many links lead to each other"))
}

/// A file that takes another one's place when it is whole: beside it, or where the system has room for
/// such files if nothing can be created there.
fn new_partial(folder: &Path, mode: Option<u32>, is_there: bool) -> io::Result<NamedTempFile> {
    // The file that is there may be private. `replace` gives this one its mode.
    let mode = if is_there { 0o600 } else { mode.unwrap_or(MODE) };
    let mut builder = tempfile::Builder::new();
    builder.prefix(".onefold-").suffix(".partial").permissions(Permissions::from_mode(mode));
    match builder.tempfile_in(folder) {
        Err(error)
            if is_there
                && matches!(
                    error.kind(),
                    io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem
                ) =>
        {
            builder.tempfile()
        }
        created => created,
    }
}

/// Puts a whole file in its place, with the owner and the permissions of the one that was there. Group and
/// others keep only what `mode` gives them too.
fn replace(
    partial: NamedTempFile,
    file: &File,
    target: &Path,
    there: Option<&Metadata>,
    mode: Option<u32>,
) -> io::Result<()> {
    if let Some(there) = there {
        // Only root can give files away. The mode comes after it, since a new owner takes bits of it.
        if fchown(file, Some(there.uid()), Some(there.gid())).is_err() {
            tracing::debug!("{} gets another owner", target.display());
        }
        let withheld = mode.map_or(0, |mode| !mode & ACCESS_BITS & !OWNER_BITS);
        file.set_permissions(Permissions::from_mode(there.mode() & !withheld))?;
    }
    match partial.persist(target) {
        Ok(_) => Ok(()),
        // Nothing else can have this name: a file that is mounted by itself, or a folder that is closed.
        Err(error) if there.is_some() => {
            let mut source = error.file.reopen()?;
            let mut target = OpenOptions::new().write(true).truncate(true).open(target)?;
            io::copy(&mut source, &mut target).map(drop)
        }
        Err(error) => Err(error.error),
    }
}

/// What is below a folder of the cluster, paired with its places in a local one. Empty folders are made.
///
/// # Errors
/// When the folder is missing or cannot be listed. What is wrong with something in it is noted.
pub async fn pairs_in(
    files: &Files,
    source: &FilePath,
    target: &Path,
    failures: &mut Failures,
) -> Result<Vec<Pair>> {
    let mut pairs = Vec::new();
    let mut is_there = false;
    let mut own_failures = Failures::new(failures.observer().clone());
    let visit = |Entry { name, path, info }: Entry| {
        is_there = true;
        let Some(local) = local_name(&name) else {
            let reason = "its name cannot be that of a local file; fetch it by itself";
            return Err(Error::Unfit(format!(
                "/{}/{:?} is left out: {reason}",
                path.bucket(),
                path.key()
            )));
        };
        let local = target.join(local);
        if path.is_directory() {
            return make_folder(&local, mode_of(&info.attributes));
        }
        pairs.push(Pair { local, remote: path, bytes: info.size });
        Ok(())
    };
    let walked = links::walk(files, source, &mut own_failures, visit).await;
    is_there |= !own_failures.is_empty();
    failures.join(own_failures);
    walked?;
    if !is_there && !source.is_bucket() {
        return Err(Error::Unfit(format!("there is no folder {source}")));
    }
    without_clashes(files, source, target, pairs, failures).await
}

/// Makes a local folder unless it is there. Its owner may always fill it.
pub(crate) fn make_folder(folder: &Path, mode: Option<u32>) -> Result<()> {
    let failed = Error::local("create the folder", folder);
    if let Some(above) = folder.parent() {
        std::fs::create_dir_all(above).map_err(failed)?;
    }
    let mode = (mode.unwrap_or(ACCESS_BITS) & ACCESS_BITS) | OWNER_BITS;
    DirBuilder::new().recursive(true).mode(mode).create(folder).map_err(failed)
}

/// The local path that a key below a folder stands for, if it stays below the folder.
pub fn local_name(key: &str) -> Option<&Path> {
    let names = key.strip_suffix('/').unwrap_or(key);
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('\0');
    (key.is_empty() || names.split('/').all(is_name)).then_some(Path::new(names))
}

#[cfg(test)]
mod tests {

    use std::sync::Arc;

    use onefold_files::mount::mode::{DIRECTORY, FILE as REGULAR};
    use onefold_files::testing::MemoryFiles;

    use super::*;
    use crate::links::tests::{FILE, LINK, bucket_of, no_failures};

    async fn get(files: &Files, local: &Path) -> Result<()> {
        let pair = Pair { local: local.to_owned(), remote: "/bucket/a".parse()?, bytes: 3 };
        fetch_pairs(files, vec![pair], Times::New, no_failures()).await
    }

    #[tokio::test]
    async fn a_file_takes_the_place_of_a_file_and_of_nothing_else() {
        let files: Files = Arc::new(MemoryFiles::new());
        files.create_bucket("bucket").await.unwrap();
        crate::upload(&files, &b"new"[..], &"/bucket/a".parse().unwrap(), &onefold_copy::Silent)
            .await
            .unwrap();
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        std::fs::create_dir(path("real")).unwrap();
        std::fs::write(path("real/data"), "old").unwrap();
        std::fs::set_permissions(path("real/data"), Permissions::from_mode(0o640)).unwrap();
        std::os::unix::fs::symlink("real/data", path("link")).unwrap();
        std::os::unix::fs::symlink("real/later", path("dangling")).unwrap();
        for name in ["link", "dangling"] {
            get(&files, &path(name)).await.unwrap();
            assert!(path(name).is_symlink());
        }
        assert_eq!(std::fs::read(path("real/later")).unwrap(), b"new");
        assert_eq!(std::fs::read(path("real/data")).unwrap(), b"new");
        let mode = std::fs::metadata(path("real/data")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        get(&files, Path::new("/dev/null")).await.unwrap();
        assert!(!std::fs::metadata("/dev/null").unwrap().is_file());
        assert!(get(&files, &path("real")).await.is_err(), "it is a folder");
        assert_eq!(std::fs::read_dir(path("real")).unwrap().count(), 2, "nothing is left behind");
    }

    #[tokio::test]
    async fn a_folder_comes_with_its_modes_and_with_what_its_links_lead_to() {
        let files = bucket_of(&[
            ("app/closed/", DIRECTORY | 0o500, ""),
            ("app/closed/file", FILE, "content"),
            ("app/link", LINK, "closed/file"),
            ("app/private", REGULAR | 0o400, "secret"),
            ("app/program", REGULAR | 0o4700, "exit"),
            ("app/replaced", REGULAR | 0o600, "secret"),
        ])
        .await;
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        std::fs::write(path("replaced"), "public").unwrap();
        std::fs::set_permissions(path("replaced"), Permissions::from_mode(0o744)).unwrap();

        let mut failures = no_failures();
        let source: FilePath = "/bucket/app/".parse().unwrap();
        let pairs = pairs_in(&files, &source, folder.path(), &mut failures).await.unwrap();
        fetch_pairs(&files, pairs, Times::New, failures).await.unwrap();

        assert!(!path("link").is_symlink());
        assert_eq!(std::fs::read(path("link")).unwrap(), b"content");
        assert_eq!(std::fs::read(path("private")).unwrap(), b"secret");
        for (name, expected) in
            [("closed", 0o700), ("private", 0o400), ("program", 0o700), ("replaced", 0o700)]
        {
            // A folder may inherit the set-group-ID bit.
            let mode = std::fs::metadata(path(name)).unwrap().mode() & 0o5777;
            assert_eq!(mode, expected, "{name}");
        }
    }

    #[test]
    fn keys_that_lead_elsewhere_are_no_local_names() {
        for good in ["a", "a/b/", "a\nb", "..a/b", ""] {
            assert!(local_name(good).is_some(), "{good:?}");
        }
        for bad in ["../a", "a//b", "/a", "a/./b", "a/..", "/", "a\0"] {
            assert!(local_name(bad).is_none(), "{bad:?}");
        }
    }
}
