//! The journal of a bucket's changes (`docs/decisions/0090-change-journal.md`): its rows, its bound, its epochs,
//! and its way to another group.
//!
//! The head names the first row and the next one, so no scan passes the tombstones of rows that were trimmed.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use md5::{Digest, Md5};
use onefold_files_api::attributes::Value;
use onefold_files_api::journal::{ChangeCause, ChangeCursor, ChangeDetails, ChangeKind, Gap};
use onefold_files_api::{FileInfo, FilesError, Version};
use onefold_table_core::{KeyRange, Order, Overlay, Scan, TableError, View};
use onefold_types::{Feature, Timestamp};
use serde::{Deserialize, Serialize};

use super::journal_readers::Readers;
use super::keys;
use super::query::Query;
use super::records::{BucketId, BucketRecord, SharedId, corrupt, decode, decode_start, encode};
use super::state::{Applied, Change};

/// What every journal keeps. These constants decide which rows a replica has, so they belong to the format.
const KEPT_BYTES_MIN: u64 = if cfg!(test) { 64 << 10 } else { 16 << 20 };
/// A large bucket keeps more, since listing it after a gap costs more.
const KEPT_BYTES_PER_FILE: u64 = 16;
/// Beyond this, rows go although a named reader has not read them.
const KEPT_BYTES_MAX: u64 = if cfg!(test) { 256 << 10 } else { 2 << 30 };

/// A journal is trimmed once in so many rows, which share the cost of the scan.
const TRIM_INTERVAL_ROWS: u64 = 64;
/// How many more rows one command may remove than it adds.
const TRIM_ROWS_MAX: usize = 1024;

/// What the key of a row counts.
const ROW_KEY_BYTES: u64 = 17;

/// A part of a journal that moves is full with so many bytes.
const PART_BYTES: u64 = if cfg!(test) { 4 << 10 } else { 256 << 10 };

/// Which rows a journal has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    /// Under which the rows are keyed in this group.
    pub(super) id: SharedId,
    pub(super) epoch: u64,
    /// Where the epoch before this one ended.
    former_end: Option<ChangeCursor>,
    pub(super) first: u64,
    pub(super) next: u64,
    pub(super) bytes: u64,
    /// Of all rows that it ever had.
    checksum: u32,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) time: Timestamp,
    pub(super) kind: ChangeKind,
    pub(super) cause: ChangeCause,
    pub(super) key: String,
    pub(super) subject: Subject,
    /// Empty if it is not known.
    pub(super) requester: String,
    /// Release 0.4.0 has none, so [`Row::encode`] adds them only if they say anything.
    #[serde(skip)]
    pub(super) details: ChangeDetails,
}

/// The checksum of the rows before a row, with which its value ends.
type ChecksumBytes = [u8; 4];

impl Row {
    /// A copy of this row that is about one file.
    pub(super) fn for_file(&self, key: String, info: &FileInfo) -> Self {
        let mut row = Self { key, subject: Subject::of(self.kind, info), ..self.clone() };
        if !self.kind.removes_file() {
            row.details.content_type.clone_from(&info.attributes.content_type);
            row.details.metadata.clone_from(&info.attributes.metadata);
        }
        row
    }

    fn encode(&self, checksum_before: u32) -> Vec<u8> {
        let checksum: ChecksumBytes = checksum_before.to_be_bytes();
        if self.details == ChangeDetails::default() {
            return encode(&(self, checksum));
        }
        encode(&(self, &self.details, checksum))
    }

    pub(super) fn decode(value: &[u8]) -> Result<Self, TableError> {
        let (mut row, rest): (Self, _) = decode_start("change", value)?;
        if rest.len() > size_of::<ChecksumBytes>() {
            row.details = postcard::from_bytes(rest).map_err(|error| corrupt("change", error))?;
        }
        Ok(row)
    }
}

/// What a row is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Subject {
    /// A file that exists.
    File { size: u64, etag: String, version: Option<Version> },
    /// What has no bytes to tell of.
    Name { version: Option<Version> },
    /// All files below the key. One that was deleted may have been renamed within its bucket.
    Folder { renamed_to: Option<String> },
}

impl Subject {
    /// A file, as a change of this kind describes it.
    pub(super) fn of(kind: ChangeKind, info: &FileInfo) -> Self {
        let version = Version::of(&info.attributes);
        if kind.removes_file() {
            return Self::Name { version };
        }
        Self::File { size: info.size, etag: info.etag.clone(), version }
    }
}

pub(super) fn row_bytes(value: &[u8]) -> u64 {
    ROW_KEY_BYTES + value.len() as u64
}

/// FNV-1a. A row ends with the checksum before it, so this covers them all.
pub(super) fn checksum_after(value: &[u8]) -> u32 {
    value.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

impl Head {
    pub(super) fn read(view: &dyn View, bucket: BucketId) -> Result<Option<Self>, TableError> {
        view.get(&keys::journal_head(bucket))?.map(|row| decode("journal", &row)).transpose()
    }

    /// Those of all buckets of a group.
    pub(super) fn all(view: &dyn View) -> Result<Vec<(BucketId, Self)>, TableError> {
        let mut heads = Vec::new();
        for pair in view.scan(KeyRange::prefix(keys::JOURNAL_HEADS), Order::Ascending) {
            let (key, value) = pair?;
            let bucket = keys::trailing_number(&key).ok_or_else(|| corrupt("journal", "key"))?;
            heads.push((BucketId(bucket), decode("journal", &value)?));
        }
        Ok(heads)
    }

    pub(super) fn write(&self, table: &mut Overlay<'_>, bucket: BucketId) {
        table.put(keys::journal_head(bucket), encode(self));
    }

    pub(super) fn end(&self) -> ChangeCursor {
        let mut cursor = ChangeCursor::new(self.epoch, self.next);
        cursor.checksum = self.checksum;
        cursor
    }

    /// The place before a row that is not trimmed, or else the end.
    pub(super) fn cursor(&self, view: &dyn View, row: u64) -> Result<ChangeCursor, TableError> {
        if row >= self.next {
            return Ok(self.end());
        }
        let value = view.get(&keys::journal_entry(self.id.0, row))?.unwrap_or_default();
        let checksum = value.last_chunk().ok_or_else(|| corrupt("journal", "a row is missing"))?;
        let mut cursor = ChangeCursor::new(self.epoch, row);
        cursor.checksum = u32::from_be_bytes(*checksum);
        Ok(cursor)
    }

    pub(super) fn rows_from<'a>(&self, view: &'a dyn View, row: u64) -> Scan<'a> {
        assert!(row >= self.first, "no scan passes trimmed rows");
        let start = keys::journal_entry(self.id.0, row);
        let end = keys::journal_entry(self.id.0, u64::MAX);
        view.scan(KeyRange::half_open(start, end), Order::Ascending)
    }

    /// Why a reader cannot go on from a cursor, if it cannot.
    pub(super) fn gap_after(
        &self,
        view: &dyn View,
        cursor: &ChangeCursor,
    ) -> Result<Option<Gap>, TableError> {
        if cursor.epoch != self.epoch {
            return Ok(Some(Gap::OtherEpoch));
        }
        if cursor.row < self.first {
            return Ok(Some(Gap::Trimmed(self.first - cursor.row)));
        }
        let rows_begun = cursor.row.saturating_add(cursor.after.is_some().into());
        let is_own =
            rows_begun <= self.next && self.cursor(view, rows_begun)?.checksum == cursor.checksum;
        Ok((!is_own).then_some(Gap::OtherEpoch))
    }

    /// The first row that the holder of a cursor may not have read, if it has met a gap.
    pub(super) fn row_after_gap(&self, cursor: &ChangeCursor) -> u64 {
        match &self.former_end {
            Some(end) if end.epoch == cursor.epoch => cursor.row.min(end.row).max(self.first),
            _ => self.first,
        }
    }

    /// The same for any cursor that the group has stored itself.
    pub(super) fn first_unread(&self, cursor: &ChangeCursor) -> u64 {
        if cursor.epoch == self.epoch {
            cursor.row.max(self.first)
        } else {
            self.row_after_gap(cursor)
        }
    }

    fn push(&mut self, table: &mut Overlay<'_>, row: Bytes) {
        self.bytes += row_bytes(&row);
        self.checksum = checksum_after(&row);
        table.put(keys::journal_entry(self.id.0, self.next), row);
        self.next += 1;
    }
}

/// Consecutive rows of a journal whose bucket moves, with all else that the journal has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalPart {
    start: ChangeCursor,
    rows: Vec<Bytes>,
    former_end: Option<ChangeCursor>,
    readers: Readers,
    /// Whether it reaches the journal's present end.
    pub is_last: bool,
}

impl JournalPart {
    /// Where the next part begins.
    pub fn end(&self) -> ChangeCursor {
        let mut end = self.start.clone();
        end.row += self.rows.len() as u64;
        end.checksum = self.rows.last().map_or(end.checksum, |row| checksum_after(row));
        end
    }
}

impl Query<'_> {
    /// The bytes in the journals of all buckets of the group.
    pub fn journal_bytes(&self) -> Result<u64, FilesError> {
        Ok(Head::all(self.0)?.iter().map(|(_, head)| head.bytes).sum())
    }

    /// The part from a place on, or else the first one; nothing if the bucket has no journal.
    pub(super) fn journal_part(
        &self,
        bucket: &str,
        from: Option<&ChangeCursor>,
    ) -> Result<Option<JournalPart>, FilesError> {
        let bucket = self.bucket_id(bucket)?;
        let Some(head) = Head::read(self.0, bucket)? else { return Ok(None) };
        let start = match from {
            Some(from) if head.gap_after(self.0, from)?.is_none() => from.row,
            _ => head.first,
        };
        let mut rows = Vec::new();
        let mut bytes = 0;
        for pair in head.rows_from(self.0, start) {
            let (_, row) = pair?;
            bytes += row_bytes(&row);
            rows.push(row);
            if bytes >= PART_BYTES {
                break;
            }
        }
        Ok(Some(JournalPart {
            start: head.cursor(self.0, start)?,
            is_last: bytes < PART_BYTES,
            rows,
            former_end: head.former_end,
            readers: Readers::read(self.0, bucket)?,
        }))
    }
}

/// An image finishes transfers in a `copy` of a group. The group itself may give the numbers of those rows to other
/// changes, so the copy keeps the rows beyond the position that it tells.
pub(super) fn keep_positions(
    original: &dyn View,
    copy: &mut Overlay<'_>,
) -> Result<(), TableError> {
    for (bucket, before) in Head::all(original)? {
        if let Some(head) = Head::read(copy, bucket)?
            && head.next != before.next
        {
            Head { next: before.next, checksum: before.checksum, ..head }.write(copy, bucket);
        }
    }
    Ok(())
}

impl Change<'_> {
    /// The time is in it because a restored cluster gives out the numbers of the one that it replaces.
    fn new_epoch(&mut self) -> u64 {
        let seed = encode(&(self.next_global_id(), self.time));
        u128::from_be_bytes(Md5::digest(seed).into()) as u64
    }

    fn empty_journal(&mut self, start: &ChangeCursor) -> Head {
        let ChangeCursor { epoch, row: first, checksum, .. } = *start;
        Head {
            id: SharedId(self.next_id()),
            epoch,
            former_end: None,
            first,
            next: first,
            bytes: 0,
            checksum,
        }
    }

    pub(super) fn new_journal(&mut self) -> Head {
        let epoch = self.new_epoch();
        // No bucket has a million changes a second, so the numbers pass those of any earlier one of its name.
        let now_us = self.cluster_time.earliest().get().saturating_mul(1000);
        let first = if self.has(Feature::EventDetails) { now_us } else { 0 };
        self.empty_journal(&ChangeCursor::new(epoch, first))
    }

    /// The first change at level 4 starts a journal. From then on it takes every change, whatever the command's level.
    pub(super) fn append_to_journal(
        &mut self,
        bucket: &BucketRecord,
        rows: impl IntoIterator<Item = Row>,
    ) -> Applied<()> {
        let mut head = match Head::read(&self.table, bucket.id)? {
            Some(head) => head,
            None if self.has(Feature::ChangeJournal) => self.new_journal(),
            None => return Ok(()),
        };
        let before = head.next;
        for row in rows {
            let value = row.encode(head.checksum);
            head.push(&mut self.table, value.into());
        }
        if head.next / TRIM_INTERVAL_ROWS != before / TRIM_INTERVAL_ROWS {
            let added = (head.next - before) as usize;
            self.trim_journal(bucket, &mut head, added)?;
        }
        head.write(&mut self.table, bucket.id);
        Ok(())
    }

    /// Removes some of the rows beyond the bound, after a command has `added` so many. Says whether more may be left.
    pub(super) fn trim_journal(
        &mut self,
        bucket: &BucketRecord,
        head: &mut Head,
        added: usize,
    ) -> Applied<bool> {
        let by_size = bucket.used().files.saturating_mul(KEPT_BYTES_PER_FILE);
        let kept_bytes = by_size.clamp(KEPT_BYTES_MIN, KEPT_BYTES_MAX);
        if head.bytes <= kept_bytes {
            return Ok(false);
        }
        let first_unread = Readers::read(&self.table, bucket.id)?.first_unread(head);
        let rows_max = added + TRIM_ROWS_MAX;
        let start = head.first;
        for pair in head.rows_from(&self.table, start).take(rows_max) {
            let bound = if head.first < first_unread { kept_bytes } else { KEPT_BYTES_MAX };
            if head.bytes <= bound {
                break;
            }
            head.bytes -= row_bytes(&pair?.1);
            head.first += 1;
        }
        for row in start..head.first {
            self.table.delete(keys::journal_entry(head.id.0, row));
        }
        Ok(head.first - start == rows_max as u64)
    }

    /// Gives up a bucket's journal, and all that has a cursor in it. The rows are reclaimed in the background.
    pub(super) fn forget_journal(&mut self, bucket: BucketId) -> Applied<()> {
        let Some(head) = Head::read(&self.table, bucket)? else { return Ok(()) };
        self.table.delete(keys::journal_head(bucket));
        self.table.delete(keys::journal_readers(bucket));
        self.table.delete(keys::packing(bucket));
        self.release(head.id)
    }

    /// After a disaster, readers may have seen rows that the group has lost.
    pub(super) fn begin_epochs(&mut self) -> Applied<()> {
        for (bucket, mut head) in Head::all(&self.table)? {
            head.former_end = Some(head.end());
            head.epoch = self.new_epoch();
            head.write(&mut self.table, bucket);
        }
        Ok(())
    }

    pub(super) fn import_journal(&mut self, bucket: &str, part: JournalPart) -> Applied<()> {
        let bucket = self.bucket(bucket)?.id;
        let mut head = match Head::read(&self.table, bucket)? {
            Some(head) if head.end() == part.start => head,
            // It is the first part, or the source has trimmed what lay between.
            _ => {
                self.forget_journal(bucket)?;
                self.empty_journal(&part.start)
            }
        };
        for row in part.rows {
            head.push(&mut self.table, row);
        }
        head.former_end = part.former_end;
        head.write(&mut self.table, bucket);
        part.readers.write(&mut self.table, bucket);
        Ok(())
    }
}
