//! Changes of an inode's bytes and attributes, under all its names.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::attributes::Field;
use onefold_files_api::attributes::Operation;
use onefold_files_api::content::Content;
use onefold_files_api::limits::ATTRIBUTE_BYTES_MAX;
use onefold_files_api::mount::{
    EXTENTS_MAX, Edit, Nanos, Outcome, PIECES_MAX, Posix, Refusal, Target, Update, mode,
};
use onefold_files_api::{Attributes, Removal, Versioning, etag, lock, sectors};
use onefold_types::Feature;

use super::Inodes;
use super::nodes::Node;
use super::require;
use crate::groups::Access;
use crate::header::{Header, has_xattr, header_or_remains, set_metadata_time, store_xattr};
use crate::pages::extent_count;
use crate::records::FileRecord;
use crate::splice::{splice, touched_by};
use crate::state::Applied;
use crate::tree::components;

/// What extended attributes leave of a record's bound, for tags, locks and keys.
const RESERVED_BYTES: usize = 4 << 10;

/// An edit, and what it makes of a file.
struct Edited<'a> {
    edit: &'a Edit,
    etag: String,
    /// The headers of an encrypted file after the edit.
    encryption: Vec<(String, String)>,
    /// Whether it then has sealed sectors.
    is_sealed: bool,
    /// Of a file with several names, the content under the one that is written. Only that name is joined, so the
    /// others follow it.
    shared: Option<Content>,
    /// These two are known once a name is written.
    size: u64,
    extents: usize,
}

impl Edited<'_> {
    fn plain_size(&self, stored: u64) -> u64 {
        if self.is_sealed { sectors::plain_size(stored) } else { stored }
    }

    fn content_after(&mut self, old: &Content) -> Applied<Content> {
        let nothing = Content::default();
        let kept =
            if self.edit.brings_key() { &nothing } else { self.shared.as_ref().unwrap_or(old) };
        let new = splice(kept, self.edit).ok_or(Refusal::Invalid)?;
        self.size = self.plain_size(new.size());
        self.extents = extent_count(&new);
        require(self.extents <= EXTENTS_MAX.max(extent_count(old)), Refusal::RecordFull)?;
        Ok(new)
    }
}

impl Inodes<'_, '_> {
    /// [Saves](Self::save_with) a node, and gives its other names the same attributes.
    pub(super) fn save_all(
        &mut self,
        bucket: &str,
        node: &mut Node,
        amend: impl Fn(&mut Attributes),
    ) -> Applied<()> {
        for mut other in self.tree(bucket)?.other_names(node)? {
            other.header.posix = node.header.posix;
            self.save_with(bucket, &mut other, &amend)?;
        }
        self.save_with(bucket, node, amend)
    }

    pub(super) fn set_xattr(
        &mut self,
        bucket: &str,
        file: &Target,
        (name, value): (&[u8], Option<&[u8]>),
        exists: Option<bool>,
        now: Nanos,
    ) -> Applied<Outcome> {
        let mut node = self.tree(bucket)?.target(file)?;
        node.check_sound()?;
        let is_there = node.info.as_ref().is_some_and(|info| has_xattr(&info.attributes, name));
        require(
            exists != Some(!is_there),
            if is_there { Refusal::Exists } else { Refusal::NoXattr },
        )?;
        require(
            name.len() + value.map_or(0, <[u8]>::len) <= ATTRIBUTE_BYTES_MAX,
            Refusal::RecordFull,
        )?;
        node.header.posix.ctime = now;
        self.save_all(bucket, &mut node, |attributes| store_xattr(attributes, name, value))?;
        let bytes = node.info.as_ref().map_or(0, |it| it.attributes.size_bytes());
        require(
            value.is_none() || bytes + RESERVED_BYTES <= ATTRIBUTE_BYTES_MAX,
            Refusal::RecordFull,
        )?;
        self.amended(bucket, &node)
    }

    pub(super) fn close_node(&mut self, bucket: &str, file: &Target) -> Applied<Outcome> {
        let tree = self.tree(bucket)?;
        let node = tree.target(file)?;
        require(node.directory.is_none(), Refusal::IsDirectory)?;
        for name in tree.other_names(&node)?.iter().chain([&node]) {
            if let Some(info) = &name.info {
                self.change.note_closed(bucket, &name.key, info);
            }
        }
        Ok(Outcome::Done)
    }

    fn amended(&self, bucket: &str, node: &Node) -> Applied<Outcome> {
        let stat = self.tree(bucket)?.stat(node)?;
        Ok(Outcome::Written { stat, before: stat.stamp, extents: 0 })
    }

    pub(super) fn write_node(
        &mut self,
        bucket: &str,
        file: &Target,
        update: Update,
        edit: Option<Edit>,
    ) -> Applied<Outcome> {
        let mut node = self.tree(bucket)?.target(file)?;
        // `chmod` replaces damaged attributes.
        if update.permissions.is_some() && edit.is_none() {
            node.is_damaged = false;
        }
        node.check_sound()?;
        let posix = update.applied_to(node.header.posix);
        node.header.posix = posix;
        let Some(edit) = edit else {
            let (mtime, now) =
                (update.mtime.filter(|_| node.directory.is_none()), self.change.time);
            self.save_all(bucket, &mut node, |attributes| {
                // Nothing that S3 shows of a locked version changes.
                if let Some(mtime) = mtime
                    && lock::reason(attributes, now, false).is_none()
                {
                    set_metadata_time(attributes, mtime);
                }
            })?;
            return self.amended(bucket, &node);
        };
        let (before, mut edited) = (node.stat_with(1).stamp, self.edited(bucket, &node, &edit)?);
        let others = self.tree(bucket)?.other_names(&node)?;
        if !others.is_empty() {
            edited.shared = Some(self.record_of(bucket, &node)?.content);
        }
        let mut spared = Vec::new();
        let mut charged = Vec::new();
        for name in &others {
            if self.is_spared_quota(bucket, name)? {
                spared.push(name);
            } else {
                charged.push(name);
            }
        }
        let own_growth = core::mem::take(&mut self.change.growth);
        for name in spared {
            self.write_name(bucket, name, Header { posix, ..name.header }, &mut edited)?;
        }
        self.change.growth = own_growth;
        for name in charged {
            self.write_name(bucket, name, Header { posix, ..name.header }, &mut edited)?;
        }
        self.write_name(bucket, &node, node.header, &mut edited)?;

        if let Some(info) = &mut node.info {
            (info.size, info.etag) = (edited.size, edited.etag);
        }
        Ok(Outcome::Written {
            stat: node.stat_with(1 + others.len()),
            before,
            extents: edited.extents,
        })
    }

    /// Whether a file may outgrow the quotas above this name by a write through another one. Whoever links a file into
    /// a full folder must not thereby stop its owner, but owners must not get past quotas by links of their own.
    fn is_spared_quota(&self, bucket: &str, name: &Node) -> Applied<bool> {
        const GROUP_WRITES: u32 = 0o020;
        const ALL_WRITE: u32 = 0o002;
        if !self.change.has(Feature::FairFolderQuotas) {
            return Ok(false);
        }
        let file = name.header.posix;
        let is_of_user = file.uid.is_some_and(|uid| uid != 0);
        let above = components(&name.key).0.concat();
        let Some(directory) = self.tree(bucket)?.at(&above)?.filter(|_| is_of_user) else {
            return Ok(true);
        };
        let Posix { mode, uid, gid, .. } = directory.header.posix;
        // The cluster does not know who is in a group. One with the number of the directory's owner is a private one.
        let may_be_member = gid == file.gid || gid != uid;
        let is_open = mode & ALL_WRITE != 0 || (mode & GROUP_WRITES != 0 && may_be_member);
        Ok(uid != file.uid && !is_open)
    }

    fn edited<'a>(&mut self, bucket: &str, node: &Node, edit: &'a Edit) -> Applied<Edited<'a>> {
        require(!node.is_marker(), Refusal::NotPermitted)?;
        require(
            node.header.posix.is(mode::FILE) && edit.pieces.len() <= PIECES_MAX,
            Refusal::Invalid,
        )?;
        let (is_base, is_whole) = (node.stat_with(1).stamp == edit.base, edit.cut == Some(0));
        let key_id = edit.key_id().filter(|_| self.change.has(Feature::SealedSectors));
        let mut encryption = edit.encryption.clone();
        if edit.encryption.is_empty() {
            require(!self.tree(bucket)?.rules(node)?.encrypts, Refusal::MustEncrypt)?;
        } else if key_id.is_some() && !edit.brings_key() {
            // A copy onto itself gives a file another key, and leaves its stamp.
            let attributes = node.info.as_ref().map(|info| &info.attributes);
            require(is_base && attributes.and_then(sectors::key_id) == key_id, Refusal::Changed)?;
            encryption = attributes.into_iter().flat_map(Attributes::encryption).collect();
        } else {
            let mut sent = Attributes::default();
            sent.complete(edit.encryption.iter().cloned());
            let is_small = sent.size_bytes() <= RESERVED_BYTES;
            let is_only_key = sent.fields().all(|field| field == Field::Encryption);
            require((is_whole || key_id.is_some()) && is_small && is_only_key, Refusal::Invalid)?;
            require(is_base, Refusal::Changed)?;
        }
        let etag = match edit.md5.filter(|_| is_base || is_whole) {
            Some(digest) => etag::plain(digest),
            None => self.change.changed_etag(1),
        };
        let is_sealed = key_id.is_some();
        Ok(Edited { edit, etag, encryption, is_sealed, shared: None, size: 0, extents: 0 })
    }

    /// What a file had stays as a version where the bucket has versions, and for `onefold fs undelete` if all of it
    /// is written anew.
    fn write_name(
        &mut self,
        bucket: &str,
        node: &Node,
        header: Header,
        edited: &mut Edited<'_>,
    ) -> Applied<()> {
        self.change.claim(Access::key(bucket, &node.key))?;
        let has_versions = self.change.bucket(bucket)?.versioning != Versioning::Never;
        let is_empty = node.stat_with(1).size == 0;
        if !has_versions && (is_empty || edited.edit.cut != Some(0)) {
            return self.change.change_in_place(bucket, &node.key, |change, file| {
                let is_replaced = edited.shared.is_some() || edited.edit.brings_key();
                let is_touched = touched_by(edited.edit);
                change.edit_paged(
                    &mut file.content,
                    &|range| is_replaced || is_touched(range),
                    |old| edited.content_after(old),
                )?;
                change.posix().describe_edited(file, header, edited)
            });
        }
        let mut file = self.record_of(bucket, node)?;
        self.change.share_file(&file)?;
        let is_locked = self.change.why_locked(&file.info.attributes, false).is_some();
        if edited.edit.is_first
            && is_empty
            && !is_locked
            && header_or_remains(&file.info.attributes).is_some()
        {
            self.change.drop_file(bucket, &node.key, Removal::Final)?;
        }
        let content = edited.content_after(&file.content)?;
        self.change.replace_content(&mut file.content, content)?;
        self.describe_edited(&mut file, header, edited)?;
        self.change.lock_anew(bucket, &mut file.info.attributes)?;
        self.change.replaced = Removal::Undoable;
        self.change.place_same(bucket, &node.key, file).map(drop)
    }

    /// Brings the rest of a record in line with its new content.
    fn describe_edited(
        &mut self,
        file: &mut FileRecord,
        header: Header,
        edited: &Edited<'_>,
    ) -> Applied<()> {
        let FileRecord { info, content, records } = file;
        let kept = info.size.min(edited.plain_size(edited.edit.cut.unwrap_or(u64::MAX)));
        let size = edited.plain_size(content.size());
        self.change.fit_records(records, info.size, kept)?;
        self.change.fit_records(records, kept, size)?;
        (info.size, info.modified, info.etag) = (size, self.change.time, edited.etag.clone());

        let attributes = &mut info.attributes;
        attributes.keep_for(Operation::MountWrite);
        attributes.complete(edited.encryption.iter().cloned());
        self.store_header(header, attributes);
        set_metadata_time(attributes, header.posix.mtime);
        Ok(())
    }
}
