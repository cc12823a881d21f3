//! From what a command does to the rows of its buckets' journals.
//!
//! The few functions that write to a tree or to a list of versions take the notes, so no command can forget to.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::journal::{ChangeCause, ChangeKind};
use onefold_files_api::mount::Operation;
use onefold_files_api::{FileInfo, HeaderChanges, Version, lock};
use onefold_table_core::View;

use super::command::Command;
use super::groups::GroupCommand;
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
    pub(super) requester: String,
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
    pub(super) fn new(command: &Command) -> Self {
        let stays_open = matches!(command, Command::Mount(mount)
            if matches!(mount.operation, Operation::CreateOpen { .. } | Operation::WriteOpen { .. }));
        Self {
            cause: cause_of(command),
            requester: String::new(),
            stays_open,
            buckets: BTreeMap::new(),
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
        let requester = self.notes.requester.clone();
        Row {
            time: self.time,
            kind,
            cause: self.notes.cause,
            key: key.to_owned(),
            subject,
            requester,
        }
    }

    fn note(&mut self, bucket: &str, key: &str, kind: ChangeKind, subject: Subject) {
        let row = self.journal_row(key, kind, subject);
        if let Some(notes) = self.notes.of(bucket) {
            notes.push_file(row);
        }
    }

    pub(super) fn note_file(&mut self, bucket: &str, key: &str, kind: ChangeKind, info: &FileInfo) {
        // The marker that the file's directory may get is complete at once.
        let is_partial =
            kind == ChangeKind::Created && self.notes.stays_open && !key.ends_with('/');
        let kind = if is_partial { ChangeKind::Written } else { kind };
        self.note(bucket, key, kind, Subject::of(kind, info));
    }

    /// A mount has ended writing this file, whichever other one the command keeps open.
    pub(super) fn note_closed(&mut self, bucket: &str, key: &str, info: &FileInfo) {
        self.note(bucket, key, ChangeKind::Created, Subject::of(ChangeKind::Created, info));
    }

    pub(super) fn note_version(
        &mut self,
        bucket: &str,
        key: &str,
        kind: ChangeKind,
        version: Version,
    ) {
        self.note(bucket, key, kind, Subject::Name { version: Some(version) });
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
            let subject = Subject::of(kind, &info);
            notes.push_file(Row { key: format!("{key}{name}"), subject, ..row.clone() });
        }
        Ok(())
    }

    /// Nothing if the bucket's changes go into no journal.
    fn journaled_bucket(&self, bucket: &str) -> Applied<Option<BucketId>> {
        if bucket.starts_with(HIDDEN) {
            return Ok(None);
        }
        let id = self.bucket(bucket)?.id;
        let has_journal = self.is_at_level_4() || Head::read(&self.table, id)?.is_some();
        Ok(has_journal.then_some(id))
    }

    fn named_files_max(&self, bucket: BucketId, kind: ChangeKind) -> Applied<u64> {
        let readers = keys::journal_readers(bucket);
        if kind == ChangeKind::Deleted && self.table.get(&readers)?.is_some() {
            return Ok(NAMED_FOR_WEBHOOKS_MAX);
        }
        Ok(NAMED_FILES_MAX)
    }

    /// Writes the notes into the journals.
    pub(super) fn settle_journals(&mut self) -> Applied<()> {
        for (bucket, notes) in core::mem::take(&mut self.notes.buckets) {
            let bucket = self.bucket(&bucket)?;
            self.append_to_journal(&bucket, notes.rows.into_iter().flatten())?;
        }
        Ok(())
    }
}

fn cause_of(command: &Command) -> ChangeCause {
    match command {
        Command::Keeping(command)
        | Command::Guarded { command, .. }
        | Command::Requested { command, .. }
        | Command::Group(GroupCommand::Commit { command, .. }) => cause_of(command),
        Command::PutFile { .. } | Command::MakeDirectory { .. } => ChangeCause::Put,
        Command::Copy { .. }
        | Command::CopyVersion { .. }
        | Command::CopyOntoItself { .. }
        | Command::Snapshot { .. } => ChangeCause::Copy,
        Command::CompleteUpload { .. } => ChangeCause::Multipart,
        Command::Append { .. } | Command::WriteAt { .. } | Command::Truncate { .. } => {
            ChangeCause::Write
        }
        Command::Rename { .. }
        | Command::Replace { .. }
        | Command::Publish { .. }
        | Command::Group(GroupCommand::Finish { .. }) => ChangeCause::Rename,
        Command::Remove { .. } | Command::RemovePrefix { .. } | Command::RemoveVersions { .. } => {
            ChangeCause::Delete
        }
        Command::Expire { .. } => ChangeCause::Expiry,
        Command::Restore { .. } | Command::Exchange(_) => ChangeCause::Undelete,
        Command::ChangeHeaders { changes, .. } => cause_of_headers(changes),
        Command::Mount(_) | Command::SeparateNames { .. } | Command::CloseAbandoned { .. } => {
            ChangeCause::Mount
        }
        Command::Import(_) => ChangeCause::Import,
        Command::Load(_) => ChangeCause::Load,
        _ => ChangeCause::Other,
    }
}

/// The S3 gateway changes the headers of one subject at a time.
fn cause_of_headers(changes: &HeaderChanges) -> ChangeCause {
    let Some((name, value)) = changes.first() else { return ChangeCause::Other };
    match name.as_str() {
        "x-amz-tagging" if value.is_some() => ChangeCause::TagsPut,
        "x-amz-tagging" => ChangeCause::TagsDeleted,
        "x-onefold-acl" => ChangeCause::Acl,
        lock::MODE_HEADER | lock::UNTIL_HEADER => ChangeCause::Retention,
        lock::HOLD_HEADER => ChangeCause::LegalHold,
        _ => ChangeCause::Other,
    }
}
