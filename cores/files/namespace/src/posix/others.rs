//! What commands that know nothing of mounts do to inode numbers: a rename, a change in place and a copy onto itself
//! keep them, and whatever else is copied or brought back gets new ones.
//!
//! Where a mount has never been, nothing here writes a row. So until format level 3
//! replicas of the last release come to the same state.

use alloc::vec::Vec;

use onefold_files_api::attributes::Field;
use onefold_files_api::posix::{mode_of, refuse_symlink};
use onefold_files_api::{
    Attributes, CopyOptions, FileInfo, FilePath, RemoveTarget, Version, Versioning,
};

use super::Inodes;
use super::nodes::{file_header, nanos};
use crate::command::Reply;
use crate::envelope::UserAction;
use crate::files::check_attributes;
use crate::groups::Access;
use crate::header::{
    Header, History, damaged_attributes, header_or_remains, metadata_time, set_metadata_time,
};
use crate::records::FileRecord;
use crate::state::{Applied, Change};
use crate::tree::find_file;

impl Inodes<'_, '_> {
    fn is_damaged(&self, attributes: &Attributes) -> bool {
        self.change.sees_damage() && Header::of(attributes).is_err()
    }

    /// Makes a record that of a new inode with the same attributes. Damaged ones stay as they are.
    pub(crate) fn renumber(&mut self, attributes: &mut Attributes) {
        if let Some(Header { posix, .. }) = header_or_remains(attributes)
            && !self.is_damaged(attributes)
        {
            let header = Header { salt: self.new_salt(), posix, ..Header::default() };
            self.store_header(header, attributes);
        }
    }

    /// Renumbers a file, or a folder and thereby all in it. Without a header it would have the numbers of a twin
    /// that was there before, which matters if a part of that has moved away and kept its number.
    pub(crate) fn renumber_at(&mut self, bucket: &str, key: &str) -> Applied<()> {
        // One that holds bytes stays, or a rename would lose them.
        let has_bare_marker = key.is_empty()
            && self.change.is_at_level_3()?
            && find_file(&self.change.table, &self.change.bucket(bucket)?.tree, key)?
                .is_some_and(|it| it.info.size == 0);
        if !has_bare_marker && self.header_at(bucket, key)?.is_none() && !self.has_hints(bucket)? {
            return Ok(());
        }
        if key.is_empty() {
            // A folder has become a bucket, in which no key is empty.
            let Some(marker) = self.change.take_file(bucket, key)? else { return Ok(()) };
            self.change.claim(Access::settings(bucket))?;
            self.put_top_marker(bucket, &marker.info)?;
            return self.change.give_up_file(&marker);
        }
        let mut node = self.tree(bucket)?.existing(key)?;
        node.header =
            Header { salt: self.new_salt(), posix: node.header.posix, ..Header::default() };
        self.save(bucket, &mut node)
    }

    fn header_at(&self, bucket: &str, key: &str) -> Applied<Option<Header>> {
        let file = find_file(&self.change.table, &self.change.bucket(bucket)?.tree, key)?;
        Ok(file.and_then(|file| header_or_remains(&file.info.attributes)))
    }

    /// Whether something stays the same inode when it is renamed within its bucket.
    fn keeps_number(&self, path: &FilePath) -> Applied<bool> {
        if self.is_mounted(path.bucket())? {
            return Ok(true);
        }
        let Some(header) = self.header_at(path.bucket(), path.key())? else { return Ok(false) };
        if !self.change.is_at_level_4() || header.history != History::Created {
            return Ok(true);
        }
        // Puts have headers too, and only mounts sweep hints. So none is added unless hard links may need it.
        Ok(path.is_directory() && self.has_hints(path.bucket())?)
    }

    /// Carries out a command that moves a file or a folder, so that mounts and quotas follow it.
    pub(crate) fn moving(
        &mut self,
        (from, to): (&FilePath, &FilePath),
        command: impl FnOnce(&mut Change<'_>) -> Applied<Reply>,
    ) -> Applied<Reply> {
        let bucket = to.bucket();
        if from.bucket() != bucket {
            let reply = command(self.change)?;
            self.change.carry_quotas(from, to)?;
            return self.renumber_at(bucket, to.key()).map(|()| reply);
        }
        let is_followed = from != to && self.keeps_number(from)?;
        let before = if is_followed { self.tree(bucket)?.at(from.key())? } else { None };
        if let Some(node) = &before {
            node.check_sound()?;
        }
        let reply = command(self.change)?;
        self.change.carry_quotas(from, to)?;
        let has_versions = self.change.bucket(bucket)?.versioning != Versioning::Never;
        // No quota refuses a rename for the marker that its folder may get.
        self.change.ignores_quota |= !has_versions;
        // In a bucket with versions a folder moves file by file, and each is a new one.
        if let Some(before) = before
            && !(before.directory.is_some() && has_versions)
        {
            self.keep_number(bucket, &before, to.key())?;
        } else if from != to {
            self.renumber_at(bucket, to.key())?;
        }
        Ok(reply)
    }

    /// S3 has no other way to change an object's metadata. Were the result a new inode, mounts that have the file
    /// open would go on writing to one without a name.
    pub(crate) fn copy_onto_itself(
        &mut self,
        path: &FilePath,
        version: Option<Version>,
        options: CopyOptions,
    ) -> Applied<Reply> {
        let (bucket, key) = (path.bucket(), path.key());
        let latest = find_file(&self.change.table, &self.change.bucket(bucket)?.tree, key)?
            .map(|it| it.info);
        let source = latest.filter(|info| version.is_none_or(|it| it == info.attributes.version()));
        let Some(source) = source else { return self.change.copy(path, version, path, options) };
        let Some(header) = self.inode_to_keep(bucket, key, &source)? else {
            return self.change.copy(path, version, path, options);
        };
        let mut file = self.change.copied(path, version, path, options)?;
        let attributes = &mut file.info.attributes;
        self.continue_inode(header, &source, attributes);
        check_attributes(attributes)?;
        Ok(Reply::File(self.change.place_same(bucket, key, file)?))
    }

    /// The inode that a copy of a file onto itself goes on with, if mounts can know the file by one.
    fn inode_to_keep(&self, bucket: &str, key: &str, file: &FileInfo) -> Applied<Option<Header>> {
        Ok(match Header::of(&file.attributes) {
            Ok(Some(header)) => Some(header),
            Ok(None) if !key.ends_with('/') && self.is_mounted(bucket)? => {
                Some(file_header(file, None))
            }
            // No mount can open a file with damaged attributes, so a put may replace it.
            Ok(None) | Err(_) => None,
        })
    }

    fn continue_inode(&self, mut header: Header, source: &FileInfo, attributes: &mut Attributes) {
        // rclone sets a file's time in this way. All names of a file have the same time, and this changes only one.
        if let Some(mtime) = metadata_time(attributes)
            && header.history != History::Linked
        {
            header.posix.mtime = mtime;
        }
        self.store_header(header, attributes);
        attributes.copy_field(Field::Xattrs, &source.attributes);
    }

    /// A copy onto itself that changes the encryption is a put. From level 5 on its envelope says so, and before
    /// that it has the header of the file that it replaces. Says
    /// whether these are the attributes of such a put, and then brings that header up to date.
    pub(crate) fn continues_inode(
        &self,
        bucket: &str,
        key: &str,
        attributes: &mut Attributes,
    ) -> Applied<bool> {
        if self.change.notes.origin.action == Some(UserAction::CopyOntoItself)
            && let Some(source) =
                find_file(&self.change.table, &self.change.bucket(bucket)?.tree, key)?
            && let Some(header) = self.inode_to_keep(bucket, key, &source.info)?
            && header.history != History::Linked
        {
            self.continue_inode(header, &source.info, attributes);
            check_attributes(attributes)?;
            return Ok(true);
        }
        let Ok(Some(copied)) = Header::of(attributes) else { return Ok(false) };
        let Some(header) = self.header_at(bucket, key)? else { return Ok(false) };
        // All names of a file have the same ETag, and this may change that of one.
        let is_same = header.salt == copied.salt && header.history != History::Linked;
        if !is_same || !self.change.is_at_level_4() {
            return Ok(false);
        }
        self.store_header(header, attributes);
        Ok(true)
    }

    /// Is called before a file's bytes change in place. The file keeps its number, unless other names have that.
    pub(crate) fn note_edit(
        &mut self,
        bucket: &str,
        key: &str,
        info: &mut FileInfo,
    ) -> Applied<()> {
        let stored = header_or_remains(&info.attributes);
        if stored.is_none() && !self.is_mounted(bucket)? {
            return Ok(());
        }
        if self.is_damaged(&info.attributes) {
            return Err(damaged_attributes(key).into());
        }
        // Replicas of 0.3.0 change the target of the link, so below level 4 all must.
        if self.change.sees_damage() {
            refuse_symlink(bucket, key, &info.attributes)?;
        }
        let mut header = file_header(info, stored);
        let now = nanos(self.change.time);
        (header.posix.mtime, header.posix.ctime) = (now, now);
        self.store_header(header, &mut info.attributes);
        set_metadata_time(&mut info.attributes, now);
        if header.history == History::Linked {
            self.renumber(&mut info.attributes);
        }
        Ok(())
    }

    /// Removes what has expired, but for the markers that hold the mode and the owner of a directory with entries.
    pub(crate) fn expire(&mut self, bucket: &str, expired: Vec<RemoveTarget>) -> Applied<Reply> {
        let mut targets = Vec::with_capacity(expired.len());
        for target in expired {
            if target.version.is_some() || !self.is_marker_in_use(bucket, &target.key)? {
                targets.push(target);
            }
        }
        self.change.remove_versions(bucket, &targets)
    }

    fn is_marker_in_use(&self, bucket: &str, key: &str) -> Applied<bool> {
        if !key.ends_with('/') {
            return Ok(false);
        }
        let Some(node) = self.tree(bucket)?.at(key)? else { return Ok(false) };
        let has_mode = node.info.is_some_and(|marker| mode_of(&marker.attributes).is_some());
        Ok(has_mode && node.directory.is_some_and(|directory| directory.totals.files > 1))
    }

    /// Enters a file from an image or from another group, with the hints that led to it there.
    pub(crate) fn enter_loaded(
        &mut self,
        bucket: &str,
        key: &str,
        file: FileRecord,
    ) -> Applied<()> {
        let history = header_or_remains(&file.info.attributes).unwrap_or_default().history;
        self.change.enter_file(bucket, key, file)?;
        if history == History::Created { Ok(()) } else { self.add_hints(bucket, key) }
    }
}
