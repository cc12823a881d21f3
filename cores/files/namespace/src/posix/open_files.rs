//! The files that each mount has written and not closed, so that the journal learns of their end if the mount dies.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::mount::{Ino, MountId, Operation, Outcome, Target};
use onefold_table_core::View;

use super::Inodes;
use crate::keys;
use crate::records::{decode, encode};
use crate::state::Applied;

/// What the list of one mount may take, since a move puts all lists into one command. Beyond it, the file that was
/// opened first counts as closed.
const LIST_BYTES_MAX: usize = 16 << 10;
/// What a file takes there beside its key.
const FILE_BYTES: usize = 12;

/// What an operation does to that list if it succeeds.
pub(super) enum Opening {
    Creates(String),
    Writes(Target),
    Closes(Ino),
}

impl Opening {
    pub(super) fn of(operation: &Operation) -> Option<Self> {
        match operation {
            Operation::CreateOpen { place, .. } => Some(Self::Creates(place.key())),
            Operation::CreateWritten { file, stays_open: true, .. } => {
                Some(Self::Creates(file.place.key()))
            }
            Operation::WriteOpen { file, edit: Some(_), .. } => Some(Self::Writes(file.clone())),
            Operation::Close(file) | Operation::Write { file, edit: Some(_), .. } => {
                Some(Self::Closes(file.ino))
            }
            _ => None,
        }
    }
}

impl Inodes<'_, '_> {
    fn open_files(&self, bucket: &str, mount: MountId) -> Applied<Vec<Target>> {
        let row =
            self.change.table.get(&keys::open_files(self.change.bucket(bucket)?.id, mount))?;
        Ok(row.map_or(Ok(Vec::new()), |row| decode("open files", &row))?)
    }

    fn put_open_files(&mut self, bucket: &str, mount: MountId, files: &[Target]) -> Applied<()> {
        let row = keys::open_files(self.claim_leases(bucket)?, mount);
        if files.is_empty() {
            self.change.table.delete(row);
        } else {
            self.change.table.put(row, encode(&files));
        }
        Ok(())
    }

    pub(super) fn track_opening(
        &mut self,
        bucket: &str,
        mount: MountId,
        opening: Opening,
        outcome: &Outcome,
    ) -> Applied<()> {
        let (ino, key) = match (opening, outcome) {
            (Opening::Creates(key), Outcome::Entered { entry, .. }) => (entry.ino, Some(key)),
            (Opening::Creates(key), Outcome::Written { stat, .. }) => (stat.ino, Some(key)),
            (Opening::Creates(_), _) => return Ok(()),
            (Opening::Writes(file), _) => (file.ino, Some(file.key)),
            (Opening::Closes(ino), _) => (ino, None),
        };
        let mut files = self.open_files(bucket, mount)?;
        let listed = files.iter().find(|file| file.ino == ino);
        if listed.map(|file| &file.key) == key.as_ref() {
            return Ok(());
        }
        files.retain(|file| file.ino != ino);
        files.extend(key.map(|key| Target { key, ino }));
        while files.len() > 1 && list_bytes(&files) > LIST_BYTES_MAX {
            self.close_if_there(bucket, &files.remove(0))?;
        }
        self.put_open_files(bucket, mount, &files)
    }

    /// For a mount that has ended, or has been silent for longer than its lease.
    pub(crate) fn close_open_files(&mut self, bucket: &str, mount: MountId) -> Applied<()> {
        let files = self.open_files(bucket, mount)?;
        if files.is_empty() {
            return Ok(());
        }
        let user = self.find_lease(bucket, mount)?.map(|lease| lease.user().to_owned());
        let requester =
            core::mem::replace(&mut self.change.notes.origin.requester, user.unwrap_or_default());
        for file in &files {
            self.close_if_there(bucket, file)?;
        }
        self.change.notes.origin.requester = requester;
        self.put_open_files(bucket, mount, &[])
    }

    /// Whatever has removed, replaced or renamed the file has told the journal.
    fn close_if_there(&mut self, bucket: &str, file: &Target) -> Applied<()> {
        let node = self.tree(bucket)?.matching(&file.key, file.ino)?;
        if node.is_some_and(|node| node.directory.is_none()) {
            self.close_node(bucket, file)?;
        }
        Ok(())
    }
}

fn list_bytes(files: &[Target]) -> usize {
    files.iter().map(|file| FILE_BYTES + file.key.len()).sum()
}
