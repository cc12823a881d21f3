//! What mounts need of the namespace (`docs/decisions/0061-mounts.md`).
//!
//! ```text
//! nodes      from a path to an inode number
//! hints      from an inode number to its paths, for what was renamed or linked
//! names      create, link, remove, rename
//! separate   names of one file become files of their own
//! duplicates keeps count of what the further names of files add to totals
//! write      bytes and attributes; `splice` computes the extents
//! leases     mounts and their locks; `open_files` has what they are writing
//! exclusive  a mount that is the only writer of its bucket
//! reads      the answers to questions
//! others     what the commands of S3 and `onefold fs` do to inode numbers
//! puts       the mode and the owner of a file that they write as a whole
//! compat     the commands that release 0.2.0 must not get
//! ```
//!
//! Every name has a whole, ordinary record. So whatever lists, copies, moves or backs up files carries all of this
//! without knowing of it.

mod compat;
mod duplicates;
mod exclusive;
mod hints;
mod leases;
mod names;
mod nodes;
mod open_files;
mod others;
mod puts;
mod reads;
mod separate;
mod write;

use alloc::vec::Vec;

pub(crate) use duplicates::are_duplicates_true;
pub(crate) use nodes::hash;
pub use separate::OtherName;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::mount::{MountCommand, Operation, Outcome, Question, Refusal};
use onefold_types::Feature;

use self::open_files::Opening;
use super::command::Reply;
use super::groups::Access;
use super::state::{Applied, Change, Stop};

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Posix(refusal)
    }
}

fn require(holds: bool, refusal: Refusal) -> Applied<()> {
    if holds { Ok(()) } else { Err(refusal.into()) }
}

/// What a mount's question reads.
pub(super) fn question_access<'a>(bucket: &'a str, question: &'a Question) -> Access<'a> {
    match question {
        Question::Open { file, .. } | Question::Xattrs(file) => Access::key(bucket, &file.key),
        Question::Find(place) => Access::prefix(bucket, &place.directory.key),
        Question::List { directory, .. } => Access::prefix(bucket, &directory.key),
        Question::Folder(folder)
        | Question::Space(folder)
        | Question::Check { folder, .. }
        | Question::Locate { folder, .. } => Access::prefix(bucket, folder),
        Question::ExclusiveMount | Question::SealedSectors => Access::settings(bucket),
    }
}

/// A command's access to what mounts add to files: inodes, links, leases and locks.
pub(crate) struct Inodes<'c, 'a> {
    change: &'c mut Change<'a>,
}

impl<'a> Change<'a> {
    pub(crate) fn posix(&mut self) -> Inodes<'_, 'a> {
        Inodes { change: self }
    }
}

impl Inodes<'_, '_> {
    /// Which keys a command changes shows only while it runs: each is [claimed](Change::claim) then.
    pub(super) fn dispatch_mount(&mut self, command: MountCommand) -> Applied<Reply> {
        let MountCommand { bucket, token, now, operation } = command;
        let (bucket, mount) = (&bucket[..], token.id());
        if !matches!(
            operation,
            Operation::Begin { .. }
                | Operation::BeginExclusive { .. }
                | Operation::Resume { .. }
                | Operation::Evict(_)
        ) {
            self.change.notes.origin.requester = self.lease(bucket, mount)?.user().into();
        }
        self.check_exclusion(bucket, mount, &operation)?;
        if let Operation::Write { file, edit: Some(edit), .. }
        | Operation::WriteOpen { file, edit: Some(edit), .. } = &operation
            && edit.key_id().is_some()
            && self.change.has(Feature::SealedSectors)
        {
            require(self.change.end_turn((bucket, &file.key), mount.0)?, Refusal::Changed)?;
        }
        let opening = Opening::of(&operation);
        let outcome = match operation {
            Operation::Begin { mounted, before } => {
                self.begin_lease(bucket, mount, mounted, before)
            }
            Operation::BeginExclusive { mounted, before } => {
                self.begin_exclusive_lease(bucket, mount, mounted, before)
            }
            Operation::Resume { folder, before, locks } => {
                self.resume_lease(bucket, mount, &folder, before.id(), locks)
            }
            Operation::Renew(folder) => self.renew_lease(bucket, mount, &folder),
            Operation::RenewExclusive => self.renew_lease(bucket, mount, ""),
            Operation::End => self.end_lease(bucket, mount),
            Operation::Evict(other) => self.evict(bucket, other),
            Operation::Lock { file, held, probe, wants_delegation } => {
                let wanted: Vec<_> = held.iter().copied().chain(probe).collect();
                self.set_locks((bucket, &file), mount, (held, &wanted), wants_delegation)
            }
            Operation::Create { place, posix, content } => {
                self.create_node(bucket, &place, posix, content, now)
            }
            Operation::Link { file, to } => self.link(bucket, &file, &to, now),
            Operation::Remove(place) => self.remove_node(bucket, &place, now),
            Operation::Rename { from, to, may_replace } => {
                self.rename_node(bucket, &from, &to, may_replace, now)
            }
            Operation::CreateOpen { place, posix } => {
                self.create_node(bucket, &place, posix, Bytes::new(), now)
            }
            Operation::CreateWritten { file, update, edit, stays_open } => {
                let file = self.create_numbered(bucket, token, file)?;
                self.change.notes.stays_open = stays_open;
                self.write_node(bucket, &file, update, edit)
            }
            Operation::RemoveFiles { directory, names, time } => {
                self.remove_files(bucket, &directory, &names, time)
            }
            Operation::TakeTurn(file) => {
                require(self.change.take_turn((bucket, &file.key), mount.0)?, Refusal::Changed)?;
                Ok(Outcome::Done)
            }
            Operation::Close(file) => self.close_node(bucket, &file),
            Operation::Write { file, update, edit }
            | Operation::WriteOpen { file, update, edit } => {
                self.write_node(bucket, &file, update, edit)
            }
            Operation::SetXattr { file, name, value, exists } => {
                self.set_xattr(bucket, &file, (&name, value.as_deref()), exists, now)
            }
        };
        if let (Some(opening), Ok(outcome)) = (opening, &outcome) {
            self.track_opening(bucket, mount, opening, outcome)?;
        }
        match outcome {
            // A mount repeats what is unavailable under the same name, and would get this answer for ever.
            Err(Stop::Refused(FilesError::Unavailable { .. })) => Err(Refusal::BytesLost.into()),
            outcome => Ok(Reply::Mount(outcome?.into())),
        }
    }
}
