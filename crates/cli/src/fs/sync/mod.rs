//! `onefold fs sync`: copies what is new or changed, and on request removes what is gone.

mod empty_source;
mod filter;
mod side;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use md5::{Digest, Md5};
use onefold_client::Client;
use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::posix::mode_of;
use onefold_files::{Condition, CopyOptions, FileInfo, FilePath, Removal, has_appended};
use serde::Serialize;

use self::filter::Filters;
use self::side::Side;
use super::Files;
use super::check::unreadable_below;
use crate::output::{Format, bytes, print_json, print_rows};
use crate::transfer::{self, Failures, Found, PARALLEL, Pair, Times};

/// How much two times of one change may differ: what some file systems round off.
const ROUNDING: Duration = Duration::from_millis(1);

/// Bytes of a file that are read at once for its checksum.
const PIECE_BYTES: usize = 1 << 20;

#[derive(clap::Args)]
pub struct SyncArgs {
    /// The folder to copy from: a local one, or /BUCKET/FOLDER.
    source: String,
    /// The folder that becomes like it. Where a path could be either, write s3://BUCKET/FOLDER or
    /// file:///FOLDER.
    target: String,
    /// Remove what the source does not have. In the cluster it can be brought back with `undelete`.
    #[arg(long)]
    delete: bool,
    /// Show what would be done, and do nothing.
    #[arg(short = 'n', long, alias = "dryrun")]
    dry_run: bool,
    /// Compare checksums also where size and time are the same.
    #[arg(short, long)]
    checksum: bool,
    #[command(flatten)]
    filters: Filters,
}

/// A file on one of the sides.
#[derive(Debug)]
enum Item {
    Local { path: PathBuf, bytes: u64 },
    Remote(FileInfo),
}

impl Item {
    fn bytes(&self) -> u64 {
        match self {
            Self::Local { bytes, .. } => *bytes,
            Self::Remote(info) => info.size,
        }
    }
}

/// What a folder holds, by the names below it; those of empty folders end in `/`.
#[derive(Default)]
struct Tree {
    files: BTreeMap<String, Item>,
    folders: BTreeSet<String>,
    /// Of the folders that have one, also of those that the filters leave out.
    folder_modes: BTreeMap<String, u32>,
    /// Where those files are stored that a link in the cluster leads to.
    linked: BTreeMap<String, FilePath>,
    failures: Failures,
}

impl Tree {
    /// Where a file of this tree is, if that is the tree of a folder in the cluster.
    fn path_of(&self, folder: &FilePath, name: &str) -> anyhow::Result<FilePath> {
        match self.linked.get(name) {
            Some(path) => Ok(path.clone()),
            None => Ok(folder.join(name)?),
        }
    }

    /// The modes of the folders that some names are or lie in, each with its place below a target.
    fn modes_above<'a>(
        &self,
        names: impl Iterator<Item = &'a String>,
        target: &FilePath,
    ) -> Vec<(FilePath, u32)> {
        let place =
            |name: &str| FilePath::existing(target.bucket(), &format!("{}{name}", target.key()));
        folders_above(names)
            .into_iter()
            .filter_map(|name| Some((place(name), *self.folder_modes.get(name)?)))
            .collect()
    }

    /// The folders that some names are or lie in, and whose modes the target lacks. A target that exists keeps its own.
    fn with_other_modes<'a>(
        &self,
        target: &Self,
        names: impl Iterator<Item = &'a String>,
    ) -> Vec<String> {
        let mut folders = folders_above(names);
        if target.folder_modes.contains_key("") {
            folders.remove("");
        }
        folders.retain(|name| {
            let mode = self.folder_modes.get(*name);
            mode.is_some() && mode != target.folder_modes.get(*name)
        });
        folders.into_iter().map(str::to_owned).collect()
    }

    fn has_files_in(&self, folder: &str) -> bool {
        let next = self.files.range(folder.to_owned()..).next();
        next.is_some_and(|(name, _)| name.starts_with(folder))
    }
}

/// The folders that some names are or lie in.
fn folders_above<'a>(names: impl Iterator<Item = &'a String>) -> BTreeSet<&'a str> {
    let mut above = BTreeSet::new();
    for name in names {
        above.insert("");
        above.extend(name.match_indices('/').map(|(slash, _)| &name[..=slash]));
    }
    above
}

/// One thing that is done to the target.
#[derive(Serialize)]
struct Step {
    action: &'static str,
    path: String,
    bytes: u64,
}

/// What was done.
#[derive(Serialize)]
struct Totals {
    copied: u64,
    bytes: u64,
    removed: u64,
    unchanged: u64,
}

pub(super) async fn run(
    client: &Client,
    files: &Files,
    arguments: SyncArgs,
    format: Format,
) -> anyhow::Result<()> {
    let SyncArgs { source, target, delete, dry_run, checksum, filters } = arguments;
    let (source, target) = side::both(files, &source, &target).await?;
    let mut from = source.read(files, &target).await?;
    let mut to = target.read_target(files, &source).await?;
    for tree in [&mut from, &mut to] {
        tree.files.retain(|name, _| filters.matches(name));
        tree.folders.retain(|name| filters.matches(name));
    }
    let (mut changed, times) =
        find_changed(files, (&source, &target), (&from, &to), checksum).await?;
    if changed.len() < from.files.len() {
        let lost = find_lost(client, &source, &target).await;
        changed.extend(lost.into_iter().filter(|name| from.files.contains_key(name)));
        changed.sort_unstable();
        changed.dedup();
    }
    let unchanged = (from.files.len() - changed.len()) as u64;
    let surplus = match &target {
        _ if !delete => Vec::new(),
        Side::Local(folder) => stop_at_links(folder, extraneous(&from, &to, true)),
        Side::Remote(_) => extraneous(&from, &to, false),
    };
    let empties_target = delete && from.files.is_empty() && !to.files.is_empty();
    if empties_target {
        empty_source::warn(&source, &target, to.files.len());
    }
    let changed_bytes = changed.iter().map(|name| from.files[name].bytes()).sum();
    if dry_run {
        let copy = |name: &String| Step {
            action: "copy",
            path: target.show(name),
            bytes: from.files[name].bytes(),
        };
        let remove = |name: &String| Step {
            action: "remove",
            path: target.show(name),
            bytes: to.files.get(name).map_or(0, Item::bytes),
        };
        let steps: Vec<Step> = changed.iter().map(copy).chain(surplus.iter().map(remove)).collect();
        print_rows(format, &["action", "bytes", "path"], &steps, |step| {
            vec![step.action.to_owned(), step.bytes.to_string(), step.path.clone()]
        })?;
        return from.failures.end();
    }
    for (path, time) in times {
        // The next comparison is quicker then.
        let file = std::fs::File::options().write(true).open(path);
        if let Err(error) = file.and_then(|file| file.set_modified(time)) {
            tracing::debug!(%error, "a file keeps its time");
        }
    }
    let copied = changed.len() as u64;
    let is_bucket = matches!(&target, Side::Remote(folder) if folder.is_bucket());
    let mut folders = &from.folders - &to.folders;
    if matches!((&source, &target), (Side::Remote(_), Side::Remote(_))) {
        folders.extend(from.with_other_modes(&to, changed.iter().chain(&from.folders)));
    }
    let folders = folders.into_iter().filter(|name| !(name.is_empty() && is_bucket)).collect();
    copy(files, (&source, &target), changed, folders, from).await?;
    // Nothing is removed unless all else went well: what looks surplus may only have been unreadable.
    let removed = surplus.len() as u64;
    if empties_target {
        empty_source::keep(files, &target, &surplus).await;
    }
    remove(files, &target, surplus).await?;
    let done = Totals { copied, bytes: changed_bytes, removed, unchanged };
    if format == Format::Json {
        return print_json(&done);
    }
    println!("{copied} copied ({}), {removed} removed, {unchanged} unchanged", bytes(done.bytes));
    Ok(())
}

/// What only the target has, what is in a folder before the folder. Local folders stay when they become
/// empty, and have to be named.
fn extraneous(from: &Tree, to: &Tree, is_local: bool) -> Vec<String> {
    let is_wanted = |folder: &str| {
        let mut next_folder = from.folders.range(folder.to_owned()..);
        from.has_files_in(folder) || next_folder.next().is_some_and(|name| name.starts_with(folder))
    };
    let files = to.files.keys().filter(|name| !from.files.contains_key(*name));
    let mut surplus: BTreeSet<String> = files.cloned().collect();
    let mut folders = to.folders.clone();
    if is_local {
        let above = |name: &String| {
            let slashes = name.match_indices('/').map(|(slash, _)| name[..=slash].to_owned());
            slashes.collect::<Vec<_>>()
        };
        folders.extend(surplus.iter().chain(&to.folders).flat_map(above));
    }
    surplus.extend(folders.into_iter().filter(|name| !name.is_empty() && !is_wanted(name)));
    surplus.into_iter().rev().collect()
}

/// Names a symbolic link to a folder in place of that folder and all in it, since those files lie outside the target.
fn stop_at_links(target: &Path, surplus: Vec<String>) -> Vec<String> {
    let mut kept = Vec::new();
    let mut link: Option<String> = None;
    // In ascending order, what is in a folder follows it.
    for name in surplus.into_iter().rev() {
        if link.as_ref().is_some_and(|link| name.starts_with(link)) {
            continue;
        }
        match name.strip_suffix('/').filter(|folder| target.join(folder).is_symlink()) {
            Some(folder) => {
                kept.push(folder.to_owned());
                link = Some(name);
            }
            None => kept.push(name),
        }
    }
    kept.reverse();
    kept
}

/// Names of files that the target lacks or has otherwise, and local files of the target that are the same but
/// for their time, with the right one.
async fn find_changed(
    files: &Files,
    sides: (&Side, &Side),
    (from, to): (&Tree, &Tree),
    checksum: bool,
) -> anyhow::Result<(Vec<String>, Vec<(PathBuf, SystemTime)>)> {
    let compare = from.files.iter().map(|(name, item)| async move {
        let Some(there) = to.files.get(name) else { return anyhow::Ok((Some(name), None)) };
        if item.bytes() != there.bytes() {
            return Ok((Some(name), None));
        }
        let (path, info, is_up) = match (item, there) {
            (Item::Remote(one), Item::Remote(other)) => {
                let mode = mode_of(&one.attributes);
                let has_other_mode = mode.is_some() && mode != mode_of(&other.attributes);
                return Ok(((one.etag != other.etag || has_other_mode).then_some(name), None));
            }
            (Item::Local { path, .. }, Item::Remote(info)) => (path, info, true),
            (Item::Remote(info), Item::Local { path, .. }) => (path, info, false),
            (Item::Local { .. }, Item::Local { .. }) => unreachable!("one side is the cluster"),
        };
        let local = std::fs::metadata(path).and_then(|local| local.modified());
        // What cannot be read is named when it is to be copied.
        let Ok(local) = local else { return Ok((Some(name), None)) };
        let stored = transfer::modified(info);
        let apart = local.duration_since(stored).unwrap_or_else(|error| error.duration());
        let is_md5 = info.etag.len() == 32;
        if apart <= ROUNDING && !checksum {
            return Ok((None, None));
        }
        if !is_md5 && !checksum {
            // Of what was stored in parts only the times tell. What was changed in place differs from
            // the file that it was stored from.
            let is_upload_time = !transfer::has_modified(info) && !has_appended(&info.etag);
            let is_older = is_up && local <= stored && is_upload_time;
            return Ok(((!is_older).then_some(name), None));
        }
        let there = match sides {
            (Side::Remote(folder), _) | (_, Side::Remote(folder)) if !is_md5 => {
                stored_md5(files, &from.path_of(folder, name)?).await.ok()
            }
            _ => Some(info.etag.clone()),
        };
        let read = path.clone();
        let digest = tokio::task::spawn_blocking(move || md5_of(&read)).await?;
        if !digest.is_ok_and(|digest| Some(digest) == there) {
            return Ok((Some(name), None));
        }
        Ok((None, (!is_up).then(|| (path.clone(), stored))))
    });
    let (mut changed, mut times) = (Vec::new(), Vec::new());
    let mut compared = stream::iter(compare).buffered(PARALLEL);
    while let Some((name, time)) = compared.try_next().await? {
        changed.extend(name.cloned());
        times.extend(time);
    }
    Ok((changed, times))
}

/// Names of files that the target cannot read, and the source can. Their records show no difference.
async fn find_lost(client: &Client, source: &Side, target: &Side) -> BTreeSet<String> {
    let Side::Remote(target) = target else { return BTreeSet::new() };
    let search = async {
        let mut lost = unreadable_below(client, target).await?;
        if let Side::Remote(source) = source
            && !lost.is_empty()
        {
            lost = &lost - &unreadable_below(client, source).await?;
        }
        anyhow::Ok(lost)
    };
    // Older clusters have no check of files.
    search.await.unwrap_or_else(|error| {
        tracing::debug!(%error, "unreadable files are not looked for");
        BTreeSet::new()
    })
}

/// The MD5 of a local file, as an ETag has it.
fn md5_of(path: &Path) -> std::io::Result<String> {
    use std::io::Read;

    let (mut file, mut digest) = (std::fs::File::open(path)?, Md5::new());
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
async fn stored_md5(files: &Files, path: &FilePath) -> anyhow::Result<String> {
    let mut pieces = files.open(path.bucket(), path.key()).await?.read(0..u64::MAX);
    let mut digest = Md5::new();
    while let Some(piece) = pieces.try_next().await? {
        digest.update(&piece);
    }
    Ok(onefold_files::etag::plain(digest.finalize().into()))
}

async fn copy(
    files: &Files,
    (source, target): (&Side, &Side),
    changed: Vec<String>,
    folders: Vec<String>,
    mut from: Tree,
) -> anyhow::Result<()> {
    match (source, target) {
        (Side::Local(folder), Side::Remote(to)) => {
            let filled = changed.iter().chain(&folders);
            transfer::make_private_folders(files, from.modes_above(filled, to)).await?;
            let pair = |name: &String| {
                let bytes = from.files[name].bytes();
                anyhow::Ok(Pair { local: folder.join(name), remote: to.join(name)?, bytes })
            };
            let pairs = changed.iter().map(pair).collect::<Result<_, _>>()?;
            let empty = folders.iter().map(|name| to.join(name)).collect::<Result<_, _>>()?;
            let found = Found { files: pairs, empty, failures: from.failures, ..Found::default() };
            transfer::upload_found(files, found).await
        }
        (Side::Remote(folder), Side::Local(to)) => {
            let made = transfer::make_folder(to, from.folder_modes.get("").copied());
            made.with_context(|| format!("cannot write {}", to.display()))?;
            let filled = from.folder_modes.keys().filter(|name| from.has_files_in(name));
            let folders: BTreeSet<String> = filled.cloned().chain(folders).collect();
            for name in folders {
                let mode = from.folder_modes.get(&name).copied();
                if let Err(error) = transfer::make_folder(&to.join(&name), mode) {
                    from.failures.note(error)?;
                }
            }
            let pair = |name: &String| {
                let bytes = from.files[name].bytes();
                anyhow::Ok(Pair {
                    local: to.join(name),
                    remote: from.path_of(folder, name)?,
                    bytes,
                })
            };
            let pairs = changed.iter().map(pair).collect::<Result<_, _>>()?;
            transfer::fetch_pairs(files, pairs, Times::Kept, from.failures).await
        }
        (Side::Remote(folder), Side::Remote(to)) => {
            // A folder has its mode and owner before anything is in it.
            for name in folders {
                let (marker, place) = (folder.join(&name)?, to.join(&name)?);
                let copied = files.copy(&marker, &place, CopyOptions::default()).await;
                copied.with_context(|| format!("cannot copy {marker}"))?;
            }
            let copies = changed.iter().map(|name| async move {
                let (from, to) = (folder.join(name)?, to.join(name)?);
                let options =
                    CopyOptions { condition: Condition::InTree, ..CopyOptions::default() };
                let copied = files.copy(&from, &to, options).await;
                copied.map(drop).with_context(|| format!("cannot copy {from}"))
            });
            transfer::all(copies, from.failures).await
        }
        (Side::Local(_), Side::Local(_)) => unreachable!("one side is the cluster"),
    }
}

async fn remove(files: &Files, target: &Side, surplus: Vec<String>) -> anyhow::Result<()> {
    match target {
        Side::Remote(folder) => {
            for some in surplus.chunks(REMOVE_KEYS_MAX) {
                let keys: Vec<_> =
                    some.iter().map(|name| format!("{}{name}", folder.key())).collect();
                files.remove_many(folder.bucket(), &keys, Removal::Undoable).await?;
            }
        }
        Side::Local(folder) => {
            for name in &surplus {
                let path = folder.join(name);
                let removed = match name.ends_with('/') {
                    true => std::fs::remove_dir(&path),
                    false => std::fs::remove_file(&path),
                };
                match removed {
                    // Something that takes no part is in it.
                    Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => {}
                    removed => {
                        removed.with_context(|| format!("cannot remove {}", path.display()))?;
                    }
                }
            }
        }
    }
    Ok(())
}
