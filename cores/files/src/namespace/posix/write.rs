//! Changes of an inode's bytes and attributes, under all its names.

use alloc::string::String;

use super::header::{Header, set_metadata_time, xattr_header};
use super::nodes::Node;
use super::require;
use super::splice::{missing_from, scattered, splice};
use crate::api::limits::ATTRIBUTE_BYTES_MAX;
use crate::api::{Attributes, Removal, Versioning, lock};
use crate::etag;
use crate::mount::{Edit, Nanos, Outcome, PIECES_MAX, Refusal, Target, Update, mode};
use crate::namespace::groups::Access;
use crate::namespace::records::{Content, FileRecord};
use crate::namespace::state::{Applied, Change};

/// Most extents of a file: a move and a restore put its record into one command.
const EXTENTS_MAX: usize = 200_000;

/// What extended attributes leave of a record's bound, for tags, locks and keys.
const RESERVED_BYTES: usize = 4 << 10;

/// What the names of headers start with that describe the parts of a multipart upload.
const PART_HEADERS: &str = "x-onefold-part-";

/// The bytes of a file after an edit.
struct Edited<'a> {
    edit: &'a Edit,
    content: Content,
    etag: String,
}

impl Change<'_> {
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
        let (mut node, header) = (self.tree(bucket)?.target(file)?, xattr_header(name));
        let is_there =
            node.info.as_ref().is_some_and(|it| it.attributes.headers.contains_key(&header));
        require(
            exists != Some(!is_there),
            if is_there { Refusal::Exists } else { Refusal::NoXattr },
        )?;
        require(
            name.len() + value.map_or(0, <[u8]>::len) <= ATTRIBUTE_BYTES_MAX,
            Refusal::RecordFull,
        )?;
        node.header.posix.ctime = now;
        self.save_all(bucket, &mut node, |attributes| {
            attributes.headers.remove(&header);
            attributes.headers.extend(value.map(|it| (header.clone(), etag::hexadecimal(it))));
        })?;
        let bytes = node.info.as_ref().map_or(0, |it| it.attributes.size_bytes());
        require(
            value.is_none() || bytes + RESERVED_BYTES <= ATTRIBUTE_BYTES_MAX,
            Refusal::RecordFull,
        )?;
        self.amended(bucket, &node)
    }

    fn amended(&self, bucket: &str, node: &Node) -> Applied<Outcome> {
        let stat = self.tree(bucket)?.stat(node)?;
        Ok(Outcome::Written { stat, before: stat.stamp, is_scattered: false })
    }

    pub(super) fn write_node(
        &mut self,
        bucket: &str,
        file: &Target,
        update: Update,
        edit: Option<Edit>,
    ) -> Applied<Outcome> {
        let mut node = self.tree(bucket)?.target(file)?;
        let posix = update.applied_to(node.header.posix);
        node.header.posix = posix;
        let Some(edit) = edit else {
            let (mtime, now) = (update.mtime.filter(|_| node.directory.is_none()), self.time);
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
        let (before, edited) = (node.stat_with(1).stamp, self.edited(bucket, &node, &edit)?);
        let others = self.tree(bucket)?.other_names(&node)?;
        for name in others.iter().chain([&node]) {
            self.write_name(bucket, name, Header { posix, ..name.header }, &edited)?;
        }
        let is_scattered = scattered(&edited.content.extents).next().is_some();
        if let Some(info) = &mut node.info {
            (info.size, info.etag) = (edited.content.size(), edited.etag);
        }
        Ok(Outcome::Written { stat: node.stat_with(1 + others.len()), before, is_scattered })
    }

    fn edited<'a>(&mut self, bucket: &str, node: &Node, edit: &'a Edit) -> Applied<Edited<'a>> {
        require(!node.is_marker(), Refusal::NotPermitted)?;
        require(
            node.header.posix.is(mode::FILE) && edit.pieces.len() <= PIECES_MAX,
            Refusal::Invalid,
        )?;
        let (is_base, is_whole) = (node.stat_with(1).stamp == edit.base, edit.cut == Some(0));
        if edit.encryption.is_empty() {
            require(!self.tree(bucket)?.rules(node)?.encrypts, Refusal::MustEncrypt)?;
        } else {
            let mut headers = Attributes::default();
            headers.headers.extend(edit.encryption.iter().cloned());
            let is_small = headers.size_bytes() <= RESERVED_BYTES;
            headers.forget_encryption();
            require(is_whole && is_small && headers.headers.is_empty(), Refusal::Invalid)?;
            require(is_base, Refusal::Changed)?;
        }
        let old = self.record_of(bucket, node)?.content;
        let content = splice(&old, edit).ok_or(Refusal::Invalid)?;
        require(content.extents.len() <= EXTENTS_MAX.max(old.extents.len()), Refusal::RecordFull)?;
        let etag = match edit.md5.filter(|_| is_base || is_whole) {
            Some(digest) => etag::plain(digest),
            None => self.changed_etag(1),
        };
        Ok(Edited { edit, content, etag })
    }

    /// What a file had stays as a version where the bucket has versions, and for `onefold fs undelete` if all of it
    /// is written anew.
    fn write_name(
        &mut self,
        bucket: &str,
        node: &Node,
        header: Header,
        edited: &Edited<'_>,
    ) -> Applied<()> {
        self.claim(Access::key(bucket, &node.key))?;
        let has_versions = self.bucket(bucket)?.versioning != Versioning::Never;
        let is_empty = node.stat_with(1).size == 0;
        if !has_versions && (is_empty || edited.edit.cut != Some(0)) {
            return self.change_in_place(bucket, &node.key, |change, file| {
                change.set_content(file, header, edited)
            });
        }
        let mut file = self.record_of(bucket, node)?;
        self.share_file(&file)?;
        let is_locked = lock::reason(&file.info.attributes, self.time, false).is_some();
        if edited.edit.is_first
            && is_empty
            && !is_locked
            && Header::of(&file.info.attributes).is_some()
        {
            self.drop_file(bucket, &node.key, Removal::Final)?;
        }
        self.set_content(&mut file, header, edited)?;
        self.lock_anew(bucket, &mut file.info.attributes)?;
        self.replaced = Removal::Undoable;
        self.place_same(bucket, &node.key, file).map(drop)
    }

    fn set_content(
        &mut self,
        file: &mut FileRecord,
        header: Header,
        edited: &Edited<'_>,
    ) -> Applied<()> {
        let (FileRecord { info, content, records }, edit) = (file, edited.edit);
        for extent in missing_from(&edited.content, content) {
            self.reference_extent(extent, false)?;
        }
        for extent in missing_from(content, &edited.content) {
            self.unreference_extent(extent)?;
        }
        content.clone_from(&edited.content);
        let (kept, size) = (info.size.min(edit.cut.unwrap_or(u64::MAX)), content.size());
        self.fit_records(records, info.size, kept)?;
        self.fit_records(records, kept, size)?;
        (info.size, info.modified, info.etag) = (size, self.time, edited.etag.clone());

        let attributes = &mut info.attributes;
        attributes.forget_checksums();
        attributes.forget_encryption();
        attributes.headers.retain(|name, _| !name.starts_with(PART_HEADERS));
        attributes.headers.extend(edit.encryption.iter().cloned());
        header.store(attributes);
        set_metadata_time(attributes, header.posix.mtime);
        Ok(())
    }
}
