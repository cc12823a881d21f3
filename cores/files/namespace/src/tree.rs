//! The tree of a bucket: finding, entering and taking entries, and the totals on the way to them.
//!
//! Each directory knows how many files and bytes are below it. So a change rewrites the directories
//! above it, and in return a quota is exact, and a folder of any size is counted, moved and removed
//! at once.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::journal::ChangeKind;
use onefold_files_api::{FilesError, Totals};
use onefold_table_core::{TableError, View};

use super::header::{directory_salt, may_be_linked};
use super::keys;
use super::layers::{Found, find_entry};
use super::pages::expand;
use super::records::{BucketRecord, Directory, Entry, FileRecord, SharedId, decode};
use super::state::{Applied, Change};

pub(super) fn no_such_bucket(bucket: &str) -> FilesError {
    FilesError::NoSuchBucket { bucket: bucket.to_owned() }
}

pub(super) fn no_such_key(bucket: &str, key: &str) -> FilesError {
    FilesError::NoSuchKey { bucket: bucket.to_owned(), key: key.to_owned() }
}

/// The names of entries on the way to a key: directories with their `/`, then the rest, which is
/// empty for the marker of a directory.
pub(super) fn components(key: &str) -> (Vec<&str>, &str) {
    let mut directories: Vec<&str> = key.split_inclusive('/').collect();
    match directories.last() {
        Some(last) if !last.ends_with('/') => {
            let file = directories.pop().expect("it has a last element");
            (directories, file)
        }
        _ => (directories, ""),
    }
}

/// A bucket as users find it.
pub(super) fn get_bucket(
    view: &dyn View,
    bucket: &str,
) -> Result<Option<BucketRecord>, TableError> {
    if bucket.starts_with(HIDDEN) { Ok(None) } else { get_any_bucket(view, bucket) }
}

pub(super) fn get_any_bucket(
    view: &dyn View,
    bucket: &str,
) -> Result<Option<BucketRecord>, TableError> {
    view.get(&keys::bucket(bucket))?.map(|bytes| decode("bucket", &bytes)).transpose()
}

/// The directory that the names lead to.
pub(super) fn find_directory(
    view: &dyn View,
    root: &Directory,
    names: &[&str],
) -> Result<Option<Directory>, TableError> {
    walk_down(view, root, names, |_| true)
}

/// Finds a directory, unless a snapshot shares it or a directory above it.
pub(super) fn find_own_directory(
    view: &dyn View,
    root: &Directory,
    names: &[&str],
) -> Result<Option<Directory>, TableError> {
    walk_down(view, root, names, |found| found.is_own)
}

fn walk_down(
    view: &dyn View,
    root: &Directory,
    names: &[&str],
    is_wanted: impl Fn(&Found) -> bool,
) -> Result<Option<Directory>, TableError> {
    let mut directory = root.clone();
    for name in names {
        match find_entry(view, &directory, name)?.filter(&is_wanted) {
            Some(Found { entry: Entry::Directory(next), .. }) => directory = next,
            _ => return Ok(None),
        }
    }
    Ok(Some(directory))
}

pub(super) fn find_file(
    view: &dyn View,
    root: &Directory,
    key: &str,
) -> Result<Option<FileRecord>, TableError> {
    let (directories, name) = components(key);
    let Some(directory) = find_directory(view, root, &directories)? else { return Ok(None) };
    match find_entry(view, &directory, name)?.map(|found| found.entry) {
        Some(Entry::File(mut file)) => expand(view, &mut file.content).map(|()| Some(file)),
        _ => Ok(None),
    }
}

/// The directories from a bucket's root to the one where an entry changes. Each may be written to.
pub(super) struct DirectoryPath<'a> {
    bucket: &'a str,
    names: &'a [&'a str],
    /// The root, and one for each name; and whether the one above does not know it as it is.
    steps: Vec<(Directory, bool)>,
}

impl DirectoryPath<'_> {
    /// Where the way leads.
    pub(super) fn directory(&mut self) -> &mut Directory {
        let (directory, is_new) = self.steps.last_mut().expect("it starts with the root");
        *is_new = true;
        directory
    }

    fn end(&self) -> &Directory {
        &self.steps.last().expect("it starts with the root").0
    }
}

impl Entry {
    fn totals(&self) -> Totals {
        match self {
            Self::Directory(directory) => directory.totals,
            Self::File(file) => file.totals(),
            Self::Gone => Totals::default(),
        }
    }
}

impl Change<'_> {
    /// Opens the way to the directory that the names lead to; what is missing is made.
    pub(super) fn open_path<'a>(
        &mut self,
        bucket: &'a str,
        names: &'a [&'a str],
    ) -> Applied<DirectoryPath<'a>> {
        let mut way =
            DirectoryPath { bucket, names, steps: vec![(self.bucket(bucket)?.tree, false)] };
        for name in names {
            let found = find_entry(&self.table, way.end(), name)?;
            let step = match found.map(|found| (found.entry, found.is_own)) {
                Some((Entry::Directory(next), true)) => (next, false),
                Some((Entry::Directory(shared), false)) => (self.derive(&shared)?, true),
                _ => (Directory::new(SharedId(self.next_id())), true),
            };
            way.steps.push(step);
        }
        Ok(way)
    }

    /// Opens the way to the directory that has an entry; nothing is changed if it does not exist.
    fn open_path_to<'a>(
        &mut self,
        bucket: &'a str,
        names: &'a [&'a str],
        name: &str,
    ) -> Applied<Option<(DirectoryPath<'a>, Found)>> {
        // What is below a shared directory is shared.
        let mut passed = vec![(self.bucket(bucket)?.tree, true)];
        let next = |(above, is_own): &(Directory, bool), name| {
            let found = find_entry(&self.table, above, name)?;
            Ok::<_, TableError>(
                found.map(|found| Found { is_own: found.is_own && *is_own, ..found }),
            )
        };
        for name in names {
            match next(passed.last().expect("it starts with the root"), name)? {
                Some(Found { entry: Entry::Directory(directory), is_own }) => {
                    passed.push((directory, is_own));
                }
                _ => return Ok(None),
            }
        }
        let Some(found) = next(passed.last().expect("it starts with the root"), name)? else {
            return Ok(None);
        };
        let mut way = DirectoryPath { bucket, names, steps: Vec::with_capacity(passed.len()) };
        for (directory, is_own) in passed {
            let step = if is_own { (directory, false) } else { (self.derive(&directory)?, true) };
            way.steps.push(step);
        }
        Ok(Some((way, found)))
    }

    /// Writes back the directories of a way below which `less` went and `more` came.
    pub(super) fn close_path(
        &mut self,
        way: DirectoryPath<'_>,
        less: Totals,
        more: Totals,
    ) -> Applied<()> {
        let DirectoryPath { bucket, names, mut steps } = way;
        if more.bytes > less.bytes || more.files > less.files {
            self.note_growth(bucket, names);
        }
        while let Some((mut directory, is_new)) = steps.pop() {
            directory.totals = directory.totals + more - less;
            let is_empty = directory.totals.files == 0;
            let Some((above, _)) = steps.last() else {
                if is_empty && directory.layers.len() > 1 {
                    self.give_up_directory(&directory)?;
                    directory = Directory::new(SharedId(self.next_id()));
                }
                self.merge_later(&directory, bucket, "")?;
                self.change_bucket(bucket)?.tree = directory;
                break;
            };
            let name = names[steps.len() - 1];
            if is_empty {
                self.hide(above, name)?;
                self.give_up_empty(&directory)?;
            } else if is_new || less != more {
                if is_new {
                    self.merge_later(&directory, bucket, &names[..steps.len()].concat())?;
                }
                let entry = Entry::Directory(directory).encode();
                self.table.put(keys::entry(above.own(), name.as_bytes()), entry);
            }
        }
        Ok(())
    }

    /// Removes an entry from a directory's own layer, and from sight if a layer below has it too.
    fn hide(&mut self, directory: &Directory, name: &str) -> Applied<()> {
        let key = keys::entry(directory.own(), name.as_bytes());
        let below = Directory { layers: directory.layers[1..].to_vec(), ..directory.clone() };
        match find_entry(&self.table, &below, name)? {
            Some(_) => self.table.put(key, Entry::Gone.encode()),
            None => self.table.delete(key),
        }
        Ok(())
    }

    /// A name that parts from the other names of its file takes room in a quota, even if no total grows.
    fn note_link(&mut self, bucket: &str, above: &[&str], name: &str) -> Applied<()> {
        self.note_growth(bucket, above);
        self.posix().note_key(bucket, [&above.concat(), name].concat())
    }

    /// Enters something where nothing is.
    fn enter(&mut self, bucket: &str, above: &[&str], name: &str, entry: &Entry) -> Applied<()> {
        if let Entry::Directory(directory) = entry {
            self.merge_later(directory, bucket, &[&above.concat(), name].concat())?;
        }
        if matches!(entry, Entry::File(file) if may_be_linked(&file.info.attributes)) {
            self.note_link(bucket, above, name)?;
        }
        let way = self.open_path(bucket, above)?;
        if name.is_empty() && way.end().totals.files > 0 {
            self.posix().note_key(bucket, above.concat())?;
        }
        self.table.put(keys::entry(way.end().own(), name.as_bytes()), entry.encode());
        self.close_path(way, Totals::default(), entry.totals())
    }

    /// Enters a file under its key; the caller has dealt with one that was there.
    pub(super) fn enter_file(&mut self, bucket: &str, key: &str, file: FileRecord) -> Applied<()> {
        self.enter_noted(bucket, key, ChangeKind::Created, file)
    }

    /// The same, with what the journal says of it.
    pub(super) fn enter_noted(
        &mut self,
        bucket: &str,
        key: &str,
        kind: ChangeKind,
        file: FileRecord,
    ) -> Applied<()> {
        self.note_file(bucket, key, kind, &file.info);
        let (above, name) = components(key);
        self.enter(bucket, &above, name, &Entry::File(file))
    }

    /// Replaces the record of a file by one that differs only in its attributes.
    pub(super) fn amend_file(&mut self, bucket: &str, key: &str, file: FileRecord) -> Applied<()> {
        let (above, name) = components(key);
        // What was taken shares the bytes with what a snapshot has of the file.
        self.take(bucket, &above, name)?;
        self.enter_noted(bucket, key, ChangeKind::Metadata, file)
    }

    /// Takes an entry out of the tree, and the directories that this leaves empty. The caller has to
    /// enter it somewhere or to give it up.
    fn take(&mut self, bucket: &str, above: &[&str], name: &str) -> Applied<Option<Entry>> {
        let Some((way, found)) = self.open_path_to(bucket, above, name)? else { return Ok(None) };
        let taken = match found.entry {
            Entry::File(mut file) if found.is_own => {
                self.take_pages(&mut file.content)?;
                Entry::File(file)
            }
            entry if found.is_own => entry,
            Entry::Directory(shared) => Entry::Directory(self.derive(&shared)?),
            Entry::File(mut shared) => {
                expand(&self.table, &mut shared.content)?;
                self.share_file(&shared)?;
                Entry::File(shared)
            }
            Entry::Gone => unreachable!("what is gone is not found"),
        };
        match &taken {
            Entry::File(file) if may_be_linked(&file.info.attributes) => {
                self.note_link(bucket, above, name)?;
            }
            Entry::File(_) if !name.is_empty() => {}
            _ => self.posix().note_key(bucket, [&above.concat(), name].concat())?,
        }
        self.hide(way.end(), name)?;
        self.close_path(way, taken.totals(), Totals::default())?;
        Ok(Some(taken))
    }

    /// Changes the record of a file where it is. `change` keeps the references of its chunks right, and its
    /// [pages](super::pages).
    pub(super) fn change_in_place(
        &mut self,
        bucket: &str,
        key: &str,
        change: impl FnOnce(&mut Self, &mut FileRecord) -> Applied<()>,
    ) -> Applied<()> {
        let (above, name) = components(key);
        let Some((way, Found { entry: Entry::File(mut file), is_own })) =
            self.open_path_to(bucket, &above, name)?
        else {
            return Err(no_such_key(bucket, key).into());
        };
        if !is_own {
            expand(&self.table, &mut file.content)?;
            self.share_file(&file)?;
        }
        let before = file.totals();
        let etag = file.info.etag.clone();
        let modified = file.info.modified;
        if may_be_linked(&file.info.attributes) {
            self.note_link(bucket, &above, name)?;
        }
        let salt = name.is_empty().then(|| directory_salt(&file.info.attributes));
        change(self, &mut file)?;
        if salt.is_some_and(|salt| salt != directory_salt(&file.info.attributes)) {
            self.posix().note_key(bucket, key.to_owned())?;
        }
        let is_same =
            file.info.etag == etag && file.info.modified == modified && file.totals() == before;
        let kind = if is_same { ChangeKind::Metadata } else { ChangeKind::Created };
        self.note_file(bucket, key, kind, &file.info);
        let after = file.totals();
        self.table.put(keys::entry(way.end().own(), name.as_bytes()), Entry::File(file).encode());
        self.close_path(way, before, after)
    }

    /// Takes a file out of the tree, as [`take`](Self::take) does.
    pub(super) fn take_file(&mut self, bucket: &str, key: &str) -> Applied<Option<FileRecord>> {
        let (above, name) = components(key);
        Ok(match self.take(bucket, &above, name)? {
            Some(Entry::File(file)) => {
                self.note_file(bucket, key, ChangeKind::Deleted, &file.info);
                Some(file)
            }
            Some(_) => unreachable!("a directory's name ends in a slash"),
            None => None,
        })
    }

    /// Takes a directory, or the whole tree for the empty key, with all it holds.
    pub(super) fn take_directory(&mut self, bucket: &str, key: &str) -> Applied<Option<Directory>> {
        let Some(directory) = self.detach_directory(bucket, key)? else { return Ok(None) };
        self.note_folder(bucket, key, ChangeKind::Deleted, &directory)?;
        Ok(Some(directory))
    }

    fn detach_directory(&mut self, bucket: &str, key: &str) -> Applied<Option<Directory>> {
        let (names, _) = components(key);
        let Some((name, above)) = names.split_last() else {
            if self.bucket(bucket)?.tree.totals.files == 0 {
                return Ok(None);
            }
            self.posix().note_key(bucket, String::new())?;
            let empty = Directory::new(SharedId(self.next_id()));
            return Ok(Some(core::mem::replace(&mut self.change_bucket(bucket)?.tree, empty)));
        };
        Ok(match self.take(bucket, above, name)? {
            Some(Entry::Directory(directory)) => Some(directory),
            _ => None,
        })
    }

    /// Enters a directory where nothing is: under a key that ends in a slash, or as the whole tree of
    /// an empty bucket.
    pub(super) fn enter_directory(
        &mut self,
        bucket: &str,
        key: &str,
        directory: Directory,
    ) -> Applied<()> {
        self.note_tree(bucket, key);
        self.note_folder(bucket, key, ChangeKind::Created, &directory)?;
        let (names, _) = components(key);
        let Some((name, above)) = names.split_last() else {
            self.merge_later(&directory, bucket, "")?;
            let empty = core::mem::replace(&mut self.change_bucket(bucket)?.tree, directory);
            return self.give_up_empty(&empty);
        };
        self.enter(bucket, above, name, &Entry::Directory(directory))
    }
}
