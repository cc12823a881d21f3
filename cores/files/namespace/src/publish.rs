//! Merges a folder into another one in one step: how a job adds its result to a table.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;

use onefold_files_api::{FilePath, Removal, Versioning, validate_key};

use super::command::Reply;
use super::files::{invalid, precondition_failed};
use super::records::corrupt;
use super::state::{Applied, Change};
use super::tree::{components, find_directory, find_file, no_such_key};
use super::walk::Walk;

/// Most files and folders that one command moves or removes. Its group does nothing else meanwhile.
const STEPS_MAX: usize = 20_000;

impl Change<'_> {
    /// See [`Command::Publish`](super::Command::Publish).
    pub(super) fn publish(
        &mut self,
        marker: &FilePath,
        to: &str,
        replaces_folders: bool,
    ) -> Applied<Reply> {
        let bucket = marker.bucket();
        let from = folder_of(marker.key());
        if !to.ends_with('/') || to.starts_with(from) || from.starts_with(to) {
            return Err(invalid("a folder is merged only into a folder apart from it").into());
        }
        if !self.has_file_at(bucket, marker.key())? {
            return Err(no_such_key(bucket, marker.key()).into());
        }
        let has_versions = self.bucket(bucket)?.versioning != Versioning::Never;
        let mut steps = 0;
        let mut emptied = String::new();
        let mut key = from.to_owned();
        while let Some(next) = self.first_key(bucket, from, &key)? {
            key = next;
            count_step(&mut steps)?;
            if key.ends_with('/') {
                self.remove_latest(bucket, &key, false, Removal::Final)?;
                continue;
            }
            let target = format!("{to}{}", &key[from.len()..]);
            validate_key(&target)?;
            let folder = folder_of(&target);
            if folder != to {
                if !has_versions && (replaces_folders || !self.has_folder_at(bucket, folder)?) {
                    let source = FilePath::existing(bucket, folder_of(&key));
                    self.replace(&source, &FilePath::existing(bucket, folder))?;
                    self.posix().renumber_at(bucket, folder)?;
                    continue;
                }
                if replaces_folders && folder != emptied {
                    self.empty_folder(bucket, folder, &mut steps)?;
                    folder.clone_into(&mut emptied);
                }
            }
            if key != marker.key() && self.has_file_at(bucket, &target)? {
                return Err(precondition_failed(bucket, &target, "the file exists").into());
            }
            self.move_for_good(bucket, &key, &target)?;
        }
        Ok(Reply::Done)
    }

    fn has_file_at(&self, bucket: &str, key: &str) -> Applied<bool> {
        Ok(find_file(&self.table, &self.bucket(bucket)?.tree, key)?.is_some())
    }

    fn has_folder_at(&self, bucket: &str, key: &str) -> Applied<bool> {
        Ok(find_directory(&self.table, &self.bucket(bucket)?.tree, &components(key).0)?.is_some())
    }

    /// The first key in a folder that is not less than `start`.
    fn first_key(&self, bucket: &str, folder: &str, start: &str) -> Applied<Option<String>> {
        let tree = self.bucket(bucket)?.tree;
        let mut walk = Walk::starting_at(&self.table, &tree, start.as_bytes())?;
        let Some(found) = walk.next()? else { return Ok(None) };
        let key = String::from_utf8(found.key).map_err(|error| corrupt("name", error))?;
        Ok(key.starts_with(folder).then_some(key))
    }

    fn empty_folder(&mut self, bucket: &str, folder: &str, steps: &mut usize) -> Applied<()> {
        let mut key = folder.to_owned();
        while let Some(next) = self.first_key(bucket, folder, &key)? {
            key = next;
            count_step(steps)?;
            self.remove_latest(bucket, &key, false, Removal::Undoable)?;
        }
        Ok(())
    }

    /// Leaves no version under the former name, where a quota would count it again, unless that is locked.
    fn move_for_good(&mut self, bucket: &str, from: &str, to: &str) -> Applied<()> {
        let file = find_file(&self.table, &self.bucket(bucket)?.tree, from)?;
        let file = file.ok_or_else(|| no_such_key(bucket, from))?;
        self.share_file(&file)?;
        if self.why_locked(&file.info.attributes, false).is_none() {
            self.remove_version(bucket, from, file.info.attributes.version())?;
        }
        // An older version may have come to light.
        self.remove_latest(bucket, from, false, Removal::Final)?;
        self.place(bucket, to, file)?;
        Ok(())
    }
}

/// A key up to its last slash.
pub(super) fn folder_of(key: &str) -> &str {
    key.rfind('/').map_or("", |slash| &key[..=slash])
}

fn count_step(steps: &mut usize) -> Applied<()> {
    *steps += 1;
    if *steps <= STEPS_MAX {
        return Ok(());
    }
    Err(invalid(format!(
        "more than {STEPS_MAX} files and folders do not change in one step; write fewer files, or \
         fewer partitions at a time"
    ))
    .into())
}
