//! Names come, go and move.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::limits::INLINE_BYTES_MAX;
use onefold_files_api::mount::{
    Nanos, NewFile, Outcome, Place, Posix, REMOVALS_MAX, Refusal, Rules, Stat, Target, Token, mode,
};
use onefold_files_api::{FilePath, Removal, Versioning};

use super::Inodes;
use super::nodes::{Node, hash};
use super::require;
use crate::groups::Access;
use crate::header::{Header, History, set_metadata_time};
use crate::records::FileRecord;
use crate::state::Applied;
use crate::tree::find_file;

/// Twice `PATH_MAX`, since escapes make names longer.
pub(super) const KEY_BYTES_MAX: usize = 8192;

/// Most names of a file. Each has a record, and a write changes them all.
const LINKS_MAX: usize = 256;

/// A directory, and what it has under a name.
struct Slot {
    directory: Node,
    /// Of the kind that the name says.
    same: Option<Node>,
    /// Whether there is a file in the place of a directory, or the other way round.
    has_other: bool,
}

fn wrong_kind(place: &Place) -> Refusal {
    if place.name.ends_with('/') { Refusal::NotDirectory } else { Refusal::IsDirectory }
}

fn check_new_name(place: &Place) -> Applied<String> {
    let key = place.key();
    require(!place.name.is_empty(), Refusal::Invalid)?;
    require(key.len() <= KEY_BYTES_MAX, Refusal::NameTooLong)?;
    Ok(key)
}

impl Inodes<'_, '_> {
    fn slot(&self, bucket: &str, place: &Place) -> Applied<Slot> {
        let bare = place.name.strip_suffix('/');
        require(!bare.unwrap_or(&place.name).contains('/'), Refusal::Invalid)?;
        let other = bare.map_or_else(|| format!("{}/", place.name), String::from);
        let tree = self.tree(bucket)?;
        let directory = tree.directory(&place.directory)?;
        let (same, other) = (tree.child(&directory, &place.name)?, tree.child(&directory, &other)?);
        Ok(Slot { directory, same, has_other: other.is_some() })
    }

    /// The directory of a name that nothing has.
    fn vacant(&mut self, bucket: &str, place: &Place) -> Applied<Node> {
        self.change.claim(Access::key(bucket, &check_new_name(place)?))?;
        let slot = self.slot(bucket, place)?;
        require(slot.same.is_none() && !slot.has_other, Refusal::Exists)?;
        Ok(slot.directory)
    }

    /// Sets the times of a directory whose entries change. It has a marker then, and so outlasts its last entry.
    fn touch_directory(&mut self, bucket: &str, directory: &mut Node, now: Nanos) -> Applied<Stat> {
        (directory.header.posix.mtime, directory.header.posix.ctime) = (now, now);
        self.save(bucket, directory)?;
        Ok(directory.stat_with(1))
    }

    /// Writes down the numbers of the directories above a key, so that hints come out the same in a copy of the bucket.
    fn fix_path(&mut self, bucket: &str, directory: &str) -> Applied<()> {
        let path = self.tree(bucket)?.path(directory)?.into_iter().skip(1);
        path.filter(|it| !it.is_stored()).try_for_each(|mut it| self.save(bucket, &mut it))
    }

    pub(super) fn record_of(&self, bucket: &str, node: &Node) -> Applied<FileRecord> {
        let file = find_file(&self.change.table, &self.change.bucket(bucket)?.tree, &node.key)?;
        Ok(file.ok_or(Refusal::NotFound)?)
    }

    fn entered(
        &self,
        bucket: &str,
        key: &str,
        directories: Vec<Stat>,
        replaced: Option<Stat>,
    ) -> Applied<Outcome> {
        let tree = self.tree(bucket)?;
        let node = tree.existing(key)?;
        Ok(Outcome::Entered {
            entry: tree.stat(&node)?,
            directories,
            replaced,
            rules: tree.rules(&node)?,
        })
    }

    pub(super) fn create_node(
        &mut self,
        bucket: &str,
        place: &Place,
        posix: Posix,
        content: Bytes,
        now: Nanos,
    ) -> Applied<Outcome> {
        let is_directory = posix.is(mode::DIRECTORY);
        require(is_directory == place.name.ends_with('/'), Refusal::Invalid)?;
        require(content.is_empty() || posix.is(mode::SYMLINK), Refusal::Invalid)?;
        require(content.len() <= INLINE_BYTES_MAX, Refusal::NameTooLong)?;
        let mut directory = self.vacant(bucket, place)?;
        let posix = posix.created_in(&directory.header.posix, now);
        let header = Header { salt: self.new_salt(), posix, ..Header::default() };
        let key = place.key();
        self.place_new(bucket, &key, header, content)?;
        let directory = self.touch_directory(bucket, &mut directory, now)?;
        self.entered(bucket, &key, vec![directory], None)
    }

    /// Makes an empty, open file with the number and the attributes that its mount has shown already.
    pub(super) fn create_numbered(
        &mut self,
        bucket: &str,
        token: Token,
        file: NewFile,
    ) -> Applied<Target> {
        let NewFile { place, posix, serial, directory_time } = file;
        require(posix.is(mode::FILE) && !place.name.ends_with('/'), Refusal::Invalid)?;
        let mut directory = self.vacant(bucket, &place)?;
        let file = Target { key: place.key(), ino: token.ino(serial) };
        let salt = file.ino.0 ^ hash(directory.ino.0, &place.name);
        self.change.notes.stays_open = true;
        self.place_new(
            bucket,
            &file.key,
            Header { salt, posix, ..Header::default() },
            Bytes::new(),
        )?;
        self.touch_directory(bucket, &mut directory, directory_time)?;
        Ok(file)
    }

    fn place_new(
        &mut self,
        bucket: &str,
        key: &str,
        header: Header,
        content: Bytes,
    ) -> Applied<()> {
        let mut file = self.small_file(content);
        let attributes = &mut file.info.attributes;
        self.store_header(header, attributes);
        if !header.posix.is(mode::DIRECTORY) {
            set_metadata_time(attributes, header.posix.mtime);
            self.change.lock_by_default(bucket, attributes)?;
        }
        self.change.place_same(bucket, key, file).map(drop)
    }

    pub(super) fn link(
        &mut self,
        bucket: &str,
        file: &Target,
        to: &Place,
        now: Nanos,
    ) -> Applied<Outcome> {
        let mut directory = self.vacant(bucket, to)?;
        let tree = self.tree(bucket)?;
        let mut node = tree.target(file)?;
        node.check_sound()?;
        require(node.directory.is_none() && !to.name.ends_with('/'), Refusal::NotPermitted)?;
        require(1 + tree.other_names(&node)?.len() < LINKS_MAX, Refusal::TooManyLinks)?;
        (node.header.history, node.header.posix.ctime) = (History::Linked, now);
        self.save_all(bucket, &mut node, |_| {})?;

        let (key, mut copy) = (to.key(), self.record_of(bucket, &node)?);
        let salt = node.ino.0 ^ hash(directory.ino.0, &to.name);
        self.store_header(Header { salt, ..node.header }, &mut copy.info.attributes);
        self.change.lock_anew(bucket, &mut copy.info.attributes)?;
        copy.info.modified = self.change.time;
        self.change.share_file(&copy)?;
        self.change.place_same(bucket, &key, copy)?;
        let directory = self.touch_directory(bucket, &mut directory, now)?;
        for key in [&node.key, &key] {
            self.fix_path(bucket, key)?;
            self.add_hints(bucket, key)?;
        }
        self.entered(bucket, &key, vec![directory], None)
    }

    /// Removes one name, which `onefold fs undelete` brings back. Answers the inode as it is then.
    fn unlink(
        &mut self,
        bucket: &str,
        node: &Node,
        is_replaced: bool,
        now: Nanos,
    ) -> Applied<Stat> {
        if let Some(directory) = &node.directory {
            let is_bare = node.info.is_some() && directory.totals.bytes == 0;
            require(directory.totals.files == 1 && is_bare, Refusal::NotEmpty)?;
        }
        self.change.claim(Access::key(bucket, &node.key))?;
        // A new version needs no delete marker below it.
        if !is_replaced || self.change.bucket(bucket)?.versioning == Versioning::Never {
            self.change.remove_latest(bucket, &node.key, false, Removal::Undoable)?;
            // SQLite removes a journal for each transaction.
            self.change.trim_removed(bucket, &node.key)?;
        }
        self.drop_hint(bucket, node)?;
        let mut others = self.tree(bucket)?.other_names(node)?;
        for other in &mut others {
            other.header.posix.ctime = now;
            self.save(bucket, other)?;
        }
        Ok(others.first().unwrap_or(node).stat_with(others.len()))
    }

    pub(super) fn remove_node(
        &mut self,
        bucket: &str,
        place: &Place,
        now: Nanos,
    ) -> Applied<Outcome> {
        let Slot { mut directory, same, has_other } = self.slot(bucket, place)?;
        let node = same.ok_or(if has_other { wrong_kind(place) } else { Refusal::NotFound })?;
        // The marker that the directory may get must not keep anybody from making room.
        self.change.ignores_quota = true;
        let entry = self.unlink(bucket, &node, false, now)?;
        directory.info.take_if(|_| node.is_marker());
        let directories = vec![self.touch_directory(bucket, &mut directory, now)?];
        Ok(Outcome::Entered { entry, directories, replaced: None, rules: Rules::default() })
    }

    pub(super) fn remove_files(
        &mut self,
        bucket: &str,
        directory: &Target,
        names: &[String],
        time: Nanos,
    ) -> Applied<Outcome> {
        require(names.len() <= REMOVALS_MAX, Refusal::Invalid)?;
        let tree = self.tree(bucket)?;
        let mut directory = tree.directory(directory)?;
        let mut files = BTreeMap::new();
        for name in names {
            require(!name.is_empty() && !name.contains('/'), Refusal::Invalid)?;
            files.insert(name, tree.child(&directory, name)?);
        }
        // As for a single name.
        self.change.ignores_quota = true;
        for file in files.values().flatten() {
            self.unlink(bucket, file, false, time)?;
        }
        self.touch_directory(bucket, &mut directory, time)?;
        Ok(Outcome::Done)
    }

    pub(super) fn rename_node(
        &mut self,
        bucket: &str,
        from: &Place,
        to: &Place,
        may_replace: bool,
        now: Nanos,
    ) -> Applied<Outcome> {
        let key = check_new_name(to)?;
        let (mut source, mut target) = (self.slot(bucket, from)?, self.slot(bucket, to)?);
        let mut node = source.same.ok_or(Refusal::NotFound)?;
        node.check_sound()?;
        require(!node.is_marker(), Refusal::NotPermitted)?;
        require(node.directory.is_some() == to.name.ends_with('/'), Refusal::Invalid)?;
        require(may_replace || target.same.is_none() && !target.has_other, Refusal::Exists)?;
        require(target.same.is_some() || !target.has_other, wrong_kind(to))?;
        if target.same.as_ref().is_some_and(|it| it.ino == node.ino) {
            return self.entered(bucket, &key, Vec::new(), None);
        }
        require(node.directory.is_none() || !key.starts_with(&node.key), Refusal::Invalid)?;
        self.change.claim(Access::file_or_folder(bucket, &node.key))?;
        self.change.claim(Access::file_or_folder(bucket, &key))?;

        // Without versions, a rename adds at most the markers of its directories, which a full quota must not refuse.
        self.change.ignores_quota = self.change.bucket(bucket)?.versioning == Versioning::Never;
        let mut directories = vec![self.touch_directory(bucket, &mut source.directory, now)?];
        if target.directory.ino != source.directory.ino {
            directories.push(self.touch_directory(bucket, &mut target.directory, now)?);
        }
        let replaced = target.same.map(|it| self.unlink(bucket, &it, true, now)).transpose()?;
        self.move_entry(bucket, &node, &key)?;
        self.change.carry_quotas(
            &FilePath::existing(bucket, &node.key),
            &FilePath::existing(bucket, &key),
        )?;
        if node.directory.is_some() || node.header.history == History::Linked {
            self.fix_path(bucket, &to.directory.key)?;
        }
        node.header.posix.ctime = now;
        self.keep_number(bucket, &node, &key)?;
        self.entered(bucket, &key, directories, replaced)
    }

    fn move_entry(&mut self, bucket: &str, node: &Node, to: &str) -> Applied<()> {
        let has_versions = self.change.bucket(bucket)?.versioning != Versioning::Never;
        if node.directory.is_some() {
            require(!has_versions, Refusal::NotRenamable)?;
            let directory =
                self.change.take_directory(bucket, &node.key)?.ok_or(Refusal::NotFound)?;
            return self.change.enter_directory(bucket, to, directory);
        }
        if !has_versions {
            let file = self.change.take_file(bucket, &node.key)?.ok_or(Refusal::NotFound)?;
            return self.change.enter_file(bucket, to, file);
        }
        let mut file = self.record_of(bucket, node)?;
        file.info.modified = self.change.time;
        self.change.lock_anew(bucket, &mut file.info.attributes)?;
        self.change.share_file(&file)?;
        self.change.place_same(bucket, to, file)?;
        self.change.remove_latest(bucket, &node.key, false, Removal::Final).map(drop)
    }

    /// Gives what has moved to a key the number that it had `before`.
    pub(super) fn keep_number(&mut self, bucket: &str, before: &Node, key: &str) -> Applied<()> {
        let tree = self.tree(bucket)?;
        let mut node = tree.existing(key)?;
        let Header { salt, posix, history, mut vacated } = before.header;
        let left = hash(before.parent.0, before.name());
        if before.directory.is_some() && tree.generation(left)? == salt {
            vacated = Some((left, salt.wrapping_add(1)));
        }
        node.ino = before.ino;
        let salt = node.ino.0 ^ hash(node.parent.0, node.name());
        node.header = Header { salt, posix, history: history.max(History::Renamed), vacated };
        self.drop_hint(bucket, before)?;
        self.save_all(bucket, &mut node, |_| {})?;
        self.add_hints(bucket, key)
    }
}
