//! A folder in the place of another one: how a result that was made elsewhere becomes visible, all of
//! it at once, and what it replaces stays within reach.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::limits::REPLACE_FILES_MAX;
use onefold_files_api::{FilePath, FilesError, Removal, Versioning, validate_key};

use super::command::Reply;
use super::files::invalid;
use super::records::{Entry, FileRecord, RemovedEntry, corrupt};
use super::state::{Applied, Change};
use super::tree::{components, find_directory, no_such_key};
use super::walk::Walk;

/// The key of a file that has a folder's name, if it can have one.
fn same_name(folder: &str) -> Option<&str> {
    folder.strip_suffix('/').filter(|name| !name.is_empty() && !name.ends_with('/'))
}

impl Change<'_> {
    /// Moves a folder to a place, and keeps what was there as removed.
    pub(super) fn replace(&mut self, from: &FilePath, to: &FilePath) -> Applied<Reply> {
        let (source, target) = (self.bucket(from.bucket())?, self.bucket(to.bucket())?);
        let is_folder = |path: &FilePath| path.is_directory() && !path.is_bucket();
        if !is_folder(from) || !is_folder(to) {
            return Err(invalid("only a folder takes the place of a folder").into());
        }
        validate_key(to.key())?;
        if find_directory(&self.table, &source.tree, &components(from.key()).0)?.is_none() {
            return Err(no_such_key(from.bucket(), from.key()).into());
        }
        if from == to {
            return Ok(Reply::Done);
        }
        if from.bucket() == to.bucket() && to.key().starts_with(from.key()) {
            return Err(invalid(format!("{from} cannot be moved into itself")).into());
        }
        if [&source, &target].iter().any(|bucket| bucket.versioning != Versioning::Never) {
            return self.replace_files(from, to);
        }
        // The source first: it may come from within what it replaces.
        let directory = self.take_directory(from.bucket(), from.key())?;
        let directory = directory.expect("it was found just now");
        if let Some(file) = same_name(to.key()) {
            self.drop_file(to.bucket(), file, Removal::Undoable)?;
        }
        if let Some(replaced) = self.take_directory(to.bucket(), to.key())? {
            self.keep_removed(to.bucket(), to.key(), RemovedEntry::Directory(replaced))?;
        }
        self.enter_directory(to.bucket(), to.key(), directory)?;
        Ok(Reply::Done)
    }

    /// Replaces a folder file by file, since each file has versions of its own.
    fn replace_files(&mut self, from: &FilePath, to: &FilePath) -> Applied<Reply> {
        let moved = self.files_below(from)?;
        for (key, file) in &moved {
            self.share_file(file)?;
            self.remove_latest(from.bucket(), key, false, Removal::Final)?;
        }
        let target = |key: &str| format!("{}{}", to.key(), &key[from.key().len()..]);
        let moved: BTreeMap<_, _> =
            moved.into_iter().map(|(key, file)| (target(&key), file)).collect();
        let replaced = self.files_below(to)?;
        if moved.len() + replaced.len() > REPLACE_FILES_MAX {
            return Err(too_many().into());
        }
        let replaced = replaced.into_iter().map(|(key, _)| key);
        for key in replaced.chain(same_name(to.key()).map(str::to_owned)) {
            if !moved.contains_key(&key) {
                self.remove_latest(to.bucket(), &key, false, Removal::Undoable)?;
            }
        }
        for (key, file) in moved {
            validate_key(&key)?;
            self.place(to.bucket(), &key, file)?;
        }
        Ok(Reply::Done)
    }

    pub(super) fn files_below(&self, folder: &FilePath) -> Applied<Vec<(String, FileRecord)>> {
        let (tree, prefix) = (self.bucket(folder.bucket())?.tree, folder.key().as_bytes());
        let mut files = Vec::new();
        let mut walk = Walk::starting_at(&self.table, &tree, prefix)?;
        while let Some(found) = walk.next()?
            && found.key.starts_with(prefix)
        {
            if files.len() == REPLACE_FILES_MAX {
                return Err(too_many().into());
            }
            let Entry::File(file) = found.entry(&self.table)? else { continue };
            let key = String::from_utf8(found.key).map_err(|error| corrupt("name", error))?;
            files.push((key, file));
        }
        Ok(files)
    }
}

fn too_many() -> FilesError {
    invalid(format!(
        "in buckets with versions folders of more than {REPLACE_FILES_MAX} files together do not \
         replace each other in one step; copy the files and remove those that are not wanted"
    ))
}
