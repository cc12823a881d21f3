//! From what a command does to the rows of its buckets' journals.
//!
//! The few functions that write to a tree or to a list of versions take the notes, so no command can forget to.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::journal::{ChangeCause, ChangeDetails, ChangeKind};
use onefold_files_api::{FileInfo, Version};
use onefold_table_core::View;
use onefold_types::Feature;

use super::description::Description;
use super::envelope::{Origin, UserAction};
use super::journal::{Head, Row, Subject};
use super::keys;
use super::records::{BucketId, Directory, SharedId};
use super::state::{Applied, Change};
use super::walk::Walk;

/// A folder with more files gets one row, which its readers expand. Part of the format.
const NAMED_FILES_MAX: u64 = if cfg!(test) { 2 } else { 256 };

/// The same for a folder that leaves a bucket with a webhook. Its files may be gone by the time the row is read.
const NAMED_FOR_WEBHOOKS_MAX: u64 = if cfg!(test) { 4 } else { 10_000 };

/// What one command has changed so far.
pub(super) struct Notes {
    cause: ChangeCause,
    pub(super) origin: Origin,
    /// It writes a file that a mount keeps open.
    pub(super) stays_open: bool,
    buckets: BTreeMap<String, BucketNotes>,
}

#[derive(Default)]
struct BucketNotes {
    /// Nothing in the place of a row that a later one has superseded.
    rows: Vec<Option<Row>>,
    /// The place of each file's last row.
    files: BTreeMap<String, usize>,
    /// The place of the row of each large folder that has left the tree, by its own layer.
    taken_folders: BTreeMap<SharedId, usize>,
}

impl Notes {
    pub(super) fn new(operation: &Description<'_>) -> Self {
        Self {
            cause: operation.cause,
            origin: Origin::default(),
            stays_open: operation.stays_open,
            buckets: BTreeMap::new(),
        }
    }

    pub(super) fn set_origin(&mut self, origin: Origin) {
        if matches!(origin.action, Some(UserAction::Copy | UserAction::CopyOntoItself)) {
            self.cause = ChangeCause::Copy;
        }
        self.origin = origin;
    }

    /// The version of a key whose deletion was noted last gives way to a new one.
    pub(super) fn mark_replaced(&mut self, bucket: &str, key: &str) {
        if let Some(notes) = self.buckets.get_mut(bucket)
            && let Some(&place) = notes.files.get(key)
            && let Some(row) = &mut notes.rows[place]
            && row.kind == ChangeKind::VersionDeleted
        {
            row.details.is_replaced = true;
        }
    }

    pub(super) fn forget(&mut self, bucket: &str) {
        self.buckets.remove(bucket);
    }

    /// Nothing for a hidden bucket: nobody follows it, and one that moves here gets the journal of its source.
    fn of(&mut self, bucket: &str) -> Option<&mut BucketNotes> {
        (!bucket.starts_with(HIDDEN)).then(|| self.buckets.entry(bucket.to_owned()).or_default())
    }
}

impl BucketNotes {
    fn push_file(&mut self, row: Row) {
        if let Some(&place) = self.files.get(&row.key) {
            match row.kind {
                ChangeKind::Metadata => return,
                // A file is replaced by taking it out of the tree first, which is no deletion.
                ChangeKind::Created | ChangeKind::Written | ChangeKind::MarkerCreated => {
                    self.rows[place].take_if(|last| last.kind == ChangeKind::Deleted);
                }
                _ => {}
            }
        }
        self.files.insert(row.key.clone(), self.rows.len());
        self.rows.push(Some(row));
    }

    fn push_folder(&mut self, row: Row, layer: SharedId) {
        if row.kind == ChangeKind::Deleted {
            self.taken_folders.insert(layer, self.rows.len());
        } else if let Some(place) = self.taken_folders.remove(&layer)
            && let Some(taken) = &mut self.rows[place]
        {
            taken.subject = Subject::Folder { renamed_to: Some(row.key.clone()) };
        }
        self.rows.push(Some(row));
    }
}

impl Change<'_> {
    fn journal_row(&self, key: &str, kind: ChangeKind, subject: Subject) -> Row {
        let Origin { requester, address, action } = self.notes.origin.clone();
        let mut details = ChangeDetails::default();
        details.address = address;
        details.is_form_upload = action == Some(UserAction::FormUpload);
        Row {
            time: self.time,
            kind,
            cause: self.notes.cause,
            key: key.to_owned(),
            subject,
            requester,
            details,
        }
    }

    fn file_row(&self, key: &str, kind: ChangeKind, info: &FileInfo) -> Row {
        self.journal_row("", kind, Subject::Name { version: None }).for_file(key.to_owned(), info)
    }

    fn note(&mut self, bucket: &str, row: Row) {
        if let Some(notes) = self.notes.of(bucket) {
            notes.push_file(row);
        }
    }

    pub(super) fn note_file(&mut self, bucket: &str, key: &str, kind: ChangeKind, info: &FileInfo) {
        // The marker that the file's directory may get is complete at once.
        let is_partial =
            kind == ChangeKind::Created && self.notes.stays_open && !key.ends_with('/');
        let kind = if is_partial { ChangeKind::Written } else { kind };
        self.note(bucket, self.file_row(key, kind, info));
    }

    /// A mount has ended writing this file, whichever other one the command keeps open.
    pub(super) fn note_closed(&mut self, bucket: &str, key: &str, info: &FileInfo) {
        self.note(bucket, self.file_row(key, ChangeKind::Created, info));
    }

    pub(super) fn note_version(
        &mut self,
        bucket: &str,
        key: &str,
        kind: ChangeKind,
        version: Version,
    ) {
        self.note(bucket, self.journal_row(key, kind, Subject::Name { version: Some(version) }));
    }

    /// All files of a directory were `Created` or `Deleted`.
    pub(super) fn note_folder(
        &mut self,
        bucket: &str,
        key: &str,
        kind: ChangeKind,
        directory: &Directory,
    ) -> Applied<()> {
        let Some(id) = self.journaled_bucket(bucket)? else { return Ok(()) };
        let row = self.journal_row(key, kind, Subject::Folder { renamed_to: None });
        let named_max = self.named_files_max(id, kind)?;
        let Some(notes) = self.notes.of(bucket) else { return Ok(()) };
        if directory.totals.files > named_max {
            notes.push_folder(row, directory.own());
            return Ok(());
        }
        let mut walk = Walk::starting_at(&self.table, directory, b"")?;
        while let Some(found) = walk.next()? {
            let (name, info) = found.described()?;
            notes.push_file(row.for_file(format!("{key}{name}"), &info));
        }
        Ok(())
    }

    /// Nothing if the bucket's changes go into no journal.
    fn journaled_bucket(&self, bucket: &str) -> Applied<Option<BucketId>> {
        if bucket.starts_with(HIDDEN) {
            return Ok(None);
        }
        let id = self.bucket(bucket)?.id;
        let has_journal =
            self.has(Feature::ChangeJournal) || Head::read(&self.table, id)?.is_some();
        Ok(has_journal.then_some(id))
    }

    fn named_files_max(&self, bucket: BucketId, kind: ChangeKind) -> Applied<u64> {
        if kind == ChangeKind::Deleted && self.has_webhook(bucket)? {
            return Ok(NAMED_FOR_WEBHOOKS_MAX);
        }
        Ok(NAMED_FILES_MAX)
    }

    /// Only webhooks are named readers.
    fn has_webhook(&self, bucket: BucketId) -> Applied<bool> {
        Ok(self.table.get(&keys::journal_readers(bucket))?.is_some())
    }

    /// Leaves out the details that the level does not have, or that nobody would be sent.
    fn drop_unused_details(&self, bucket: BucketId, rows: &mut [Row]) -> Applied<()> {
        if !self.has(Feature::EventDetails) {
            for row in rows {
                row.details = ChangeDetails::default();
            }
        } else if rows.iter().any(|row| row.details.size_bytes() > 0)
            && !self.has_webhook(bucket)?
        {
            for row in rows {
                row.details.forget_attributes();
            }
        }
        Ok(())
    }

    /// Writes the notes into the journals.
    pub(super) fn settle_journals(&mut self) -> Applied<()> {
        for (bucket, notes) in core::mem::take(&mut self.notes.buckets) {
            let bucket = self.bucket(&bucket)?;
            let mut rows = Vec::from_iter(notes.rows.into_iter().flatten());
            self.drop_unused_details(bucket.id, &mut rows)?;
            self.append_to_journal(&bucket, rows)?;
        }
        Ok(())
    }
}
