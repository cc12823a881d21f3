//! On an [exclusive](crate::exclusive) mount, a new file goes to the cluster with its first commit, or empty as soon as
//! another request depends on it.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::limits::KEY_BYTES_MAX;
use onefold_files_api::mount::{
    Edit, Ino, NewFile, Operation, Outcome, Place, Posix, Refusal, Rules, Stamp, Stat, Target,
    Update,
};

use crate::exclusive::{DEFERRING_TIME, Exclusive};
use crate::host::Answer;
use crate::inode::{Inode, Remover};
use crate::sync::Gate;
use crate::{Error, Host, Mount, Result, names};

/// Most files that the cluster does not know. Each request looks through them.
const CREATIONS_MAX: usize = 64;

/// What the cluster has said of a file that it has just created.
#[derive(Clone, Copy)]
pub(crate) struct EmptyFile {
    stamp: Stamp,
    rules: Rules,
    valid_until: Duration,
}

pub(crate) struct Creation<H: Host> {
    inode: Arc<Inode<H>>,
    directory: Arc<Inode<H>>,
    name: String,
    posix: Posix,
    serial: u64,
    epoch: u64,
    /// Held while it is sent. Whoever waits for it may hold the gate of any inode.
    sending: Gate<H>,
}

impl<H: Host> Creation<H> {
    pub(crate) fn concerns(&self, ino: Ino) -> bool {
        self.inode.ino == ino || self.directory.ino == ino
    }

    fn file(&self, directory: Target) -> NewFile {
        // A later file of the directory may have been sent first.
        let last_change = self.directory.with(|state| state.stat.posix.ctime);
        NewFile {
            place: Place { directory, name: self.name.clone() },
            posix: self.posix,
            serial: self.serial,
            directory_time: self.posix.ctime.max(last_change),
        }
    }
}

impl<H: Host> Exclusive<H> {
    pub(crate) fn recently_created(&self, now: Duration) -> Option<EmptyFile> {
        self.last_created.filter(|file| now < file.valid_until && !self.is_stopping)
    }

    /// The cluster has created a file that was `asked` for at that time.
    pub(crate) fn note_created(&mut self, stamp: Stamp, rules: Rules, asked: Duration) {
        self.last_created = Some(EmptyFile { stamp, rules, valid_until: asked + DEFERRING_TIME });
    }
}

impl<H: Host> Mount<H> {
    /// Makes a regular file without a request. Nothing if the cluster has to decide.
    pub(crate) fn defer_creation(
        &self,
        parent: Ino,
        name: &[u8],
        posix: Posix,
    ) -> Option<(Arc<Inode<H>>, Stat, Rules)> {
        let now = self.moment();
        let EmptyFile { stamp, rules, .. } =
            self.if_exclusive(|state| state.recently_created(now.time))??;
        let epoch = self.epoch();
        let token = self.held_token(epoch).ok()??;
        let directory = self.inode(parent).ok()?;
        let name = names::new_entry(name, false).ok()?;
        let is_removed = directory.with(|state| state.removed_by.is_some());
        if is_removed || self.target(&directory).key.len() + name.len() > KEY_BYTES_MAX {
            return None;
        }

        let time = self.host.wall_time();
        let posix = directory.with(|state| posix.created_in(&state.stat.posix, time));
        let ino = token.ino(now.number);
        let stat = Stat { ino, salt: 0, posix, size: 0, links: 1, stamp, has_xattrs: false };
        let inode = self.remember(&directory, name.clone(), stat, now);
        let creation = Creation {
            inode: inode.clone(),
            directory: directory.clone(),
            name,
            posix,
            serial: now.number,
            epoch,
            sending: Gate::new(),
        };
        if !self.enter_creation(creation) {
            self.forget(ino, 1);
            return None;
        }
        directory.with(|state| state.note_deferred_change(time, self.moment()));
        Some((inode, stat, rules))
    }

    /// Says whether its name was surely free, and there was room.
    fn enter_creation(&self, creation: Creation<H>) -> bool {
        let directory = creation.directory.ino;
        let ino = creation.inode.ino;
        let is_entered = self.if_exclusive(|state| {
            let has_room = state.creations.len() < CREATIONS_MAX;
            if !has_room || !state.entries.lacks(directory, &creation.name) {
                return false;
            }
            state.entries.note_added(directory, &creation.name, ino, self.moment());
            state.creations.insert(ino, Arc::new(creation));
            true
        });
        is_entered == Some(true)
    }

    fn deferred_creation(&self, ino: Ino) -> Option<Arc<Creation<H>>> {
        self.if_exclusive(|state| state.creations.get(&ino).cloned())?
    }

    async fn send_creation(
        &self,
        creation: &Creation<H>,
        operation: impl Fn(NewFile) -> Operation,
        sources: &[Arc<H::Source>],
    ) -> Answer<H::Source> {
        // One of them may make its name free.
        self.send_removals().await?;
        let send = |[directory]: [Target; 1]| {
            self.change(creation.epoch, operation(creation.file(directory)), sources.to_vec())
        };
        let answer = match self.following_at_once([&creation.directory], send).await {
            // A lifecycle rule has removed the directory. `Removed` would have the file's bytes dropped in silence.
            Err(Error::Removed) => return Err(Refusal::Stale.into()),
            answer => answer?,
        };
        let Outcome::Written { stat, .. } = answer.0 else { return Err(Error::unexpected()) };
        creation.inode.with(|state| state.stat.salt = stat.salt);
        self.if_exclusive(|state| state.creations.remove(&creation.inode.ino));
        Ok(answer)
    }

    /// Sends a file's first commit with its creation, if that is still deferred. After a failure it stays so: the
    /// cluster may take the empty file although it has refused the bytes.
    pub(crate) async fn create_written(
        &self,
        ino: Ino,
        update: Update,
        edit: &Edit,
        stays_open: bool,
        sources: &[Arc<H::Source>],
    ) -> Option<Answer<H::Source>> {
        let creation = self.deferred_creation(ino)?;
        let _turn = creation.sending.enter().await;
        self.deferred_creation(ino)?;
        let operation =
            |file| Operation::CreateWritten { file, update, edit: Some(edit.clone()), stays_open };
        Some(self.send_creation(&creation, operation, sources).await)
    }

    /// After a failure the file does not exist, and all calls on it fail.
    async fn create_empty(&self, creation: Arc<Creation<H>>) {
        let _turn = creation.sending.enter().await;
        if self.deferred_creation(creation.inode.ino).is_none() {
            return;
        }
        let update = Update::default();
        let operation =
            |file| Operation::CreateWritten { file, update, edit: None, stays_open: true };
        if let Err(error) = self.send_creation(&creation, operation, &[]).await {
            creation.directory.with(|state| state.lost_entries = Some(error.clone()));
            creation.inode.with(|state| {
                state.note_loss(&error);
                state.note_removal(Remover::Other, self.moment());
                state.failed_creation = Some(error);
            });
            // The kernel then asks, and drops the name.
            self.host.expire_attributes(creation.inode.ino);
            self.if_exclusive(|state| state.creations.remove(&creation.inode.ino));
            self.stop_deferring();
        }
    }

    /// A refusal concerns only its own file. An outage fails this too, or its caller would wait for a second timeout.
    pub(crate) async fn send_creations(&self, is_due: impl Fn(&Creation<H>) -> bool) -> Result<()> {
        let epoch = self.epoch();
        let mut due = Vec::new();
        self.if_exclusive(|state| {
            due.extend(state.creations.values().filter(|creation| is_due(creation)).cloned())
        });
        if due.is_empty() {
            return Ok(());
        }
        join_all(due.into_iter().map(|creation| self.create_empty(creation))).await;
        self.check_epoch(epoch)
    }
}
