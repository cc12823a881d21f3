//! The named readers of a journal. Their cursors lie beside it, so that they move with it and hold back its trimming.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::journal::{ChangeCursor, ReaderInfo, ReaderStep};
use onefold_table_core::{KeyRange, Order, Overlay, TableError, View};
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::files::invalid;
use super::journal::{Head, Row};
use super::keys;
use super::query::Query;
use super::records::{BucketId, decode, encode};
use super::state::{Applied, Change};
use super::tree::get_bucket;

/// Most readers of one bucket.
const READERS_MAX: usize = 128;
const NAME_BYTES_MAX: usize = 256;
const NOTE_BYTES_MAX: usize = 256;

/// Those of one bucket. It has this row only while it has any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Readers {
    bucket: String,
    by_name: BTreeMap<String, Reader>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reader {
    cursor: ChangeCursor,
    note: Bytes,
}

impl Readers {
    pub(super) fn read(view: &dyn View, bucket: BucketId) -> Result<Self, TableError> {
        let row = view.get(&keys::journal_readers(bucket))?;
        row.map_or(Ok(Self::default()), |row| decode("readers", &row))
    }

    pub(super) fn write(&self, table: &mut Overlay<'_>, bucket: BucketId) {
        if self.by_name.is_empty() {
            table.delete(keys::journal_readers(bucket));
        } else {
            table.put(keys::journal_readers(bucket), encode(self));
        }
    }

    pub(super) fn into_names(self) -> impl Iterator<Item = String> {
        self.by_name.into_keys()
    }

    /// Makes the next read of each a gap.
    pub(super) fn leave_epoch(&mut self) {
        for reader in self.by_name.values_mut() {
            reader.cursor.epoch = !reader.cursor.epoch;
        }
    }

    /// The first row that one of them needs.
    pub(super) fn first_unread(&self, head: &Head) -> u64 {
        let rows = self.by_name.values().map(|reader| head.first_unread(&reader.cursor));
        rows.min().unwrap_or(head.next)
    }

    // The lint names a variant that `ReaderStep` gains.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn take_step(&mut self, head: &Head, name: String, step: ReaderStep) -> Result<(), FilesError> {
        match step {
            ReaderStep::Register => {
                if name.len() > NAME_BYTES_MAX {
                    return Err(invalid(format!(
                        "a reader's name has at most {NAME_BYTES_MAX} bytes"
                    )));
                }
                let reader = Reader { cursor: head.end(), note: Bytes::new() };
                self.by_name.entry(name).or_insert(reader);
                if self.by_name.len() > READERS_MAX {
                    let reason = format!("the journal has {READERS_MAX} readers; remove one first");
                    return Err(invalid(reason));
                }
            }
            ReaderStep::Advance(cursor, note) => {
                if note.len() > NOTE_BYTES_MAX {
                    return Err(invalid(format!(
                        "a reader's note has at most {NOTE_BYTES_MAX} bytes"
                    )));
                }
                if let Some(reader) = self.by_name.get_mut(&name)
                    && cursor.epoch == head.epoch
                    && cursor.row <= head.next
                    && !is_before(&cursor, &reader.cursor)
                {
                    *reader = Reader { cursor, note };
                }
            }
            ReaderStep::Remove => {
                self.by_name.remove(&name);
            }
            _ => unreachable!("every step has an arm"),
        }
        Ok(())
    }
}

fn is_before(one: &ChangeCursor, other: &ChangeCursor) -> bool {
    one.epoch == other.epoch && (one.row, &one.after) < (other.row, &other.after)
}

impl Change<'_> {
    /// See [`Command::Journal`](super::Command::Journal).
    pub(super) fn update_journal(
        &mut self,
        bucket: &str,
        reader: Option<(String, ReaderStep)>,
    ) -> Applied<Reply> {
        let record = self.bucket(bucket)?;
        let mut head = Head::read(&self.table, record.id)?.unwrap_or_else(|| self.new_journal());
        if let Some((name, step)) = reader {
            let mut readers = Readers::read(&self.table, record.id)?;
            bucket.clone_into(&mut readers.bucket);
            readers.take_step(&head, name, step)?;
            readers.write(&mut self.table, record.id);
        }
        let more = self.trim_journal(&record, &mut head, 0)?;
        head.write(&mut self.table, record.id);
        Ok(Reply::Progress { more })
    }
}

impl Query<'_> {
    /// The named readers of a bucket's journal, by name.
    pub fn journal_readers(&self, bucket: &str) -> Result<Vec<ReaderInfo>, FilesError> {
        let id = self.bucket_id(bucket)?;
        let Some(head) = Head::read(self.0, id)? else { return Ok(Vec::new()) };
        let mut all = Vec::new();
        for (name, Reader { cursor, note }) in Readers::read(self.0, id)?.by_name {
            let unread = head.first_unread(&cursor);
            let mut info = ReaderInfo::new(bucket.to_owned(), name, cursor, note);
            info.gap = head.gap_after(self.0, &info.cursor)?;
            info.rows_behind = head.next - unread;
            if let Some(row) = self.0.get(&keys::journal_entry(head.id.0, unread))? {
                info.oldest_unread = Some(decode::<Row>("change", &row)?.time);
            }
            all.push(info);
        }
        Ok(all)
    }

    /// Those of all buckets of the group.
    pub fn all_journal_readers(&self) -> Result<Vec<ReaderInfo>, FilesError> {
        let mut all = Vec::new();
        for pair in self.0.scan(KeyRange::prefix(keys::JOURNAL_READERS), Order::Ascending) {
            let (key, value) = pair?;
            let Readers { bucket, .. } = decode("readers", &value)?;
            // A bucket that is on its way here has its readers before it has its name.
            let record = get_bucket(self.0, &bucket)?;
            if record.is_some_and(|record| key == keys::journal_readers(record.id)) {
                all.append(&mut self.journal_readers(&bucket)?);
            }
        }
        Ok(all)
    }
}
