//! The journal of a bucket's changes, as its readers see it (`docs/decisions/0090-change-journal.md`).
//!
//! The order of variants and fields is the format of the wire and of the table, so new ones go last.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;
use core::time::Duration;

use bytes::Bytes;
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::etag::{from_hexadecimal, hexadecimal};
use crate::limits::PAGE_ENTRIES_MAX;
use crate::{FilesError, Version};

/// The longest time that one request waits for a change.
pub const WAIT_MAX: Duration = Duration::from_secs(10);

/// In front of a webhook's name, this names its reader.
#[doc(hidden)]
pub const WEBHOOK_READER: &str = "webhook/";

/// A place in the journal of one bucket. Its text form can be stored and parsed again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangeCursor {
    /// Names one unbroken history of one bucket.
    pub epoch: u64,
    /// The first row that has not been read completely.
    pub row: u64,
    /// If that row stands for a folder: the last file of it that was read, relative to the folder.
    pub after: Option<String>,
    /// A hash of the rows that were read or begun. A cluster that was set back to a snapshot of its disks keeps its
    /// epochs, and gives the same numbers to other rows.
    pub checksum: u32,
}

impl ChangeCursor {
    /// The place before a row, without its checksum.
    pub fn new(epoch: u64, row: u64) -> Self {
        Self { epoch, row, after: None, checksum: 0 }
    }
}

impl fmt::Display for ChangeCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}{:08x}-{}", self.epoch, self.checksum, self.row)?;
        match &self.after {
            Some(after) => write!(f, "-{}", hexadecimal(after.as_bytes())),
            None => Ok(()),
        }
    }
}

impl FromStr for ChangeCursor {
    type Err = FilesError;

    fn from_str(text: &str) -> Result<Self, FilesError> {
        parse_cursor(text).ok_or_else(|| FilesError::Invalid {
            reason: format!("{text:?} is not a cursor; take one that `onefold fs watch` printed"),
        })
    }
}

fn parse_cursor(text: &str) -> Option<ChangeCursor> {
    let mut parts = text.splitn(3, '-');
    let (epoch, checksum) = parts.next()?.split_at_checked(16)?;
    let epoch = u64::from_be_bytes(from_hexadecimal(epoch)?);
    let mut cursor = ChangeCursor::new(epoch, parts.next()?.parse().ok()?);
    cursor.checksum = u32::from_be_bytes(from_hexadecimal(checksum)?);
    if let Some(digits) = parts.next() {
        let mut key = Vec::new();
        for start in (0..digits.len()).step_by(2) {
            key.extend(from_hexadecimal::<1>(digits.get(start..start + 2)?)?);
        }
        cursor.after = Some(String::from_utf8(key).ok()?);
    }
    Some(cursor)
}

/// What has happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChangeKind {
    /// The key has a new file, or new bytes.
    Created,
    /// The same for a file that a mount still has open. `Created` follows when it is closed.
    Written,
    /// An older version is the latest again, because the one above it was deleted.
    Revealed,
    /// The key has no file any more.
    Deleted,
    /// The key has no file, and a new delete marker.
    MarkerCreated,
    /// No key that starts with this one has a file any more. It ends the removal of a large folder, and also covers
    /// the files that the changes before it could not name.
    FolderDeleted,
    /// An older version or a delete marker is gone.
    VersionDeleted,
    /// The attributes of a version have changed, or an older version was imported.
    Metadata,
}

impl ChangeKind {
    /// Whether listings show the key afterwards, with the change's size and ETag.
    pub fn puts_file(self) -> bool {
        matches!(self, Self::Created | Self::Written | Self::Revealed)
    }

    /// Whether listings lack exactly this key afterwards.
    pub fn removes_file(self) -> bool {
        matches!(self, Self::Deleted | Self::MarkerCreated)
    }

    /// As `onefold fs watch` prints it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Written => "written",
            Self::Revealed => "revealed",
            Self::Deleted => "deleted",
            Self::MarkerCreated => "marker-created",
            Self::FolderDeleted => "folder-deleted",
            Self::VersionDeleted => "version-deleted",
            Self::Metadata => "metadata",
        }
    }
}

/// The operation that made a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChangeCause {
    /// None of those below.
    #[default]
    Other,
    /// A file was written as a whole, or a folder was made.
    Put,
    /// A copy or a snapshot.
    Copy,
    /// A multipart upload was completed.
    Multipart,
    /// An append, a write into a file, or a truncation.
    Write,
    /// A rename, also the one with which a job publishes its result.
    Rename,
    /// A removal.
    Delete,
    /// A lifecycle rule.
    Expiry,
    /// `onefold fs undelete`.
    Undelete,
    /// Tags were set.
    TagsPut,
    /// Tags were removed.
    TagsDeleted,
    /// An access control list was set.
    Acl,
    /// A retention was set.
    Retention,
    /// A legal hold was set or lifted.
    LegalHold,
    /// Any operation of a mount.
    Mount,
    /// `onefold fs import`.
    Import,
    /// A restore, or a round of a standby.
    Load,
}

impl ChangeCause {
    /// As `onefold fs watch` prints it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Other => "other",
            Self::Put => "put",
            Self::Copy => "copy",
            Self::Multipart => "multipart",
            Self::Write => "write",
            Self::Rename => "rename",
            Self::Delete => "delete",
            Self::Expiry => "expiry",
            Self::Undelete => "undelete",
            Self::TagsPut => "tags-put",
            Self::TagsDeleted => "tags-deleted",
            Self::Acl => "acl",
            Self::Retention => "retention",
            Self::LegalHold => "legal-hold",
            Self::Mount => "mount",
            Self::Import => "import",
            Self::Load => "load",
        }
    }
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileChange {
    /// The place just after it.
    pub cursor: ChangeCursor,
    /// When it was made, by the cluster's clocks.
    pub time: Timestamp,
    /// What has happened.
    pub kind: ChangeKind,
    /// By which operation.
    pub cause: ChangeCause,
    /// The key within the bucket.
    pub key: String,
    /// The file's bytes; 0 for deletions.
    pub size: u64,
    /// The file's ETag, without quotes; empty for deletions.
    pub etag: String,
    /// The version or delete marker that was made, changed or deleted, in a bucket with versions.
    pub version: Option<Version>,
    /// Who asked for it over S3 or through a mount: a user, an access key, or `Anonymous`. Otherwise empty.
    pub requester: String,
    /// For `FolderDeleted`: the files could not be looked up, so some or all have no change of their own.
    pub has_unnamed_files: bool,
    /// It stays within the cluster, so it is no part of the message that clients get.
    #[doc(hidden)]
    #[serde(skip)]
    pub details: ChangeDetails,
}

/// What the journal keeps of a change for S3's events, from level 5 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
#[non_exhaustive]
pub struct ChangeDetails {
    /// The address of the client that asked for it over S3.
    pub address: Option<IpAddr>,
    /// The file came in an HTML form.
    pub is_form_upload: bool,
    /// The version was not deleted by name. It gave way to a new one, while versioning is suspended.
    pub is_replaced: bool,
    /// The file's type, if its bucket has a webhook.
    pub content_type: Option<String>,
    /// The file's user metadata, if its bucket has a webhook.
    pub metadata: BTreeMap<String, String>,
}

impl ChangeDetails {
    /// The bytes of the texts that users choose.
    pub fn size_bytes(&self) -> usize {
        let metadata = self.metadata.iter().map(|(name, value)| name.len() + value.len());
        self.content_type.as_ref().map_or(0, String::len) + metadata.sum::<usize>()
    }

    /// Leaves out what a listing does not show of a file.
    pub fn forget_attributes(&mut self) {
        self.content_type = None;
        self.metadata.clear();
    }
}

impl FileChange {
    /// A change without a time, a cause or a file.
    pub fn new(cursor: ChangeCursor, kind: ChangeKind, key: String) -> Self {
        Self {
            cursor,
            time: Timestamp(0),
            kind,
            cause: ChangeCause::Other,
            key,
            size: 0,
            etag: String::new(),
            version: None,
            requester: String::new(),
            has_unnamed_files: false,
            details: ChangeDetails::default(),
        }
    }

    /// Of two changes of a key in one epoch, the later one has the greater number. From level 5 on, that also holds
    /// after the bucket was deleted and created again.
    pub fn sequence(&self) -> u64 {
        self.cursor.row + u64::from(self.cursor.after.is_some())
    }
}

/// Why changes after a cursor cannot be told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Gap {
    /// The journal has dropped so many rows that were not read.
    Trimmed(u64),
    /// The cursor belongs to another history.
    OtherEpoch,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Trimmed(rows) => {
                write!(f, "the cursor is too old: the journal has dropped {rows} of the changes after it")
            }
            Self::OtherEpoch => f.write_str(
                "the cursor is from another bucket, or from before this one was created, restored or recovered",
            ),
        }
    }
}

/// Which changes to read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangesRequest {
    /// The bucket.
    pub bucket: String,
    /// Only keys that start with this.
    pub prefix: String,
    /// Only changes after this place. Without one, the answer is an empty page with the journal's end, at once.
    pub from: Option<ChangeCursor>,
    /// Most changes of the page: 1 to [`PAGE_ENTRIES_MAX`], to which other values are rounded.
    pub limit: usize,
    /// How long to wait if there is no change yet; at most [`WAIT_MAX`], which larger values mean too.
    pub wait: Duration,
}

impl ChangesRequest {
    /// Asks for a full page, without waiting.
    pub fn new(bucket: &str, prefix: &str, from: Option<ChangeCursor>) -> Self {
        Self {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            from,
            limit: PAGE_ENTRIES_MAX,
            wait: Duration::ZERO,
        }
    }
}

/// Consecutive changes. A page may be empty although more follow, when rows were outside the prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangePage {
    /// Changes are missing before `next`. Such a page has none.
    pub gap: Option<Gap>,
    /// Oldest first.
    pub changes: Vec<FileChange>,
    /// Where the next page begins.
    pub next: ChangeCursor,
    /// The journal's rows after `next`; 0 when the reader has caught up.
    pub rows_behind: u64,
}

impl ChangePage {
    /// A page without changes, at the journal's end.
    pub fn new(next: ChangeCursor) -> Self {
        Self { gap: None, changes: Vec::new(), next, rows_behind: 0 }
    }

    /// Whether it has nothing to tell, and nothing follows yet.
    pub fn is_idle(&self) -> bool {
        self.gap.is_none() && self.changes.is_empty() && self.rows_behind == 0
    }
}

/// A change of a named reader, whose cursor the bucket stores, and for which it keeps unread rows longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
#[non_exhaustive]
pub enum ReaderStep {
    /// Adds it at the journal's end, unless it exists.
    Register,
    /// Stores a cursor and a note. Does nothing if the reader is gone or further on, or the cursor's epoch has ended.
    Advance(ChangeCursor, Bytes),
    /// Removes it, if it exists.
    Remove,
}

/// A named reader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
#[non_exhaustive]
pub struct ReaderInfo {
    /// Its bucket.
    pub bucket: String,
    /// Its name.
    pub name: String,
    /// How far it has read.
    pub cursor: ChangeCursor,
    /// What it stored with that cursor.
    pub note: Bytes,
    /// The rows that it has yet to read.
    pub rows_behind: u64,
    /// The time of the first of these.
    pub oldest_unread: Option<Timestamp>,
    /// What its next read announces.
    pub gap: Option<Gap>,
}

impl ReaderInfo {
    /// A reader that has caught up.
    pub fn new(bucket: String, name: String, cursor: ChangeCursor, note: Bytes) -> Self {
        Self { bucket, name, cursor, note, rows_behind: 0, oldest_unread: None, gap: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_its_text_form() {
        for after in [None, Some(""), Some("ä/-\n")] {
            let cursor =
                ChangeCursor { epoch: 0xab, row: 7, after: after.map(str::to_owned), checksum: 9 };
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
        }
        for rest in ["", "-", "-x", "-7-a", "-7-ff", "-7-aä", "-7-61-61", "0-7"] {
            assert!(
                format!("00000000000000ab00000009{rest}").parse::<ChangeCursor>().is_err(),
                "{rest}"
            );
        }
    }
}
