//! On an [exclusive](crate::exclusive) mount, files of one directory that are removed in a row go to the cluster in
//! batches, one at a time.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::mount::{Nanos, Operation, REMOVALS_MAX, Target};

use crate::exclusive::{DEFERRING_TIME, Exclusive};
use crate::inode::{Inode, Remover};
use crate::{Error, Host, Mount, Result};

/// How long a batch waits for more names.
const BATCH_TIME: Duration = Duration::from_millis(10);

pub(crate) struct Batch<H: Host> {
    directory: Arc<Inode<H>>,
    names: Vec<String>,
    /// Of the last removal.
    time: Nanos,
    epoch: u64,
}

impl<H: Host> Exclusive<H> {
    /// The cluster has removed a name that was `asked` for at that time.
    pub(crate) fn note_removed(&mut self, asked: Duration) {
        self.defers_removals_until = asked + DEFERRING_TIME;
    }
}

impl<H: Host> Mount<H> {
    /// The file of an entry, if its removal may be deferred.
    fn deferrable(&self, directory: &Inode<H>, entry: &str) -> Option<Arc<Inode<H>>> {
        let ino = self.if_exclusive(|state| {
            let is_in_run = self.host.now() < state.defers_removals_until && !state.is_stopping;
            let ino = state.entries.get(directory.ino, entry)?;
            (is_in_run && !state.creations.contains_key(&ino)).then_some(ino)
        })??;
        let inode = self.inode(ino).ok()?;
        let is_plain = inode.with(|state| {
            let Some((parent, name)) = &state.place else { return false };
            let is_here = parent.ino == directory.ino && name == entry;
            is_here && state.stat.links == 1 && state.file.is_none()
        });
        let is_file = !entry.is_empty() && !entry.ends_with('/');
        // SQLite commits a transaction by removing its journal, under a lock on another file.
        (is_file && is_plain && !self.has_locks()).then_some(inode)
    }

    /// Removes a file without a request, and says whether it could.
    pub(crate) fn defer_removal(self: &Arc<Self>, directory: &Arc<Inode<H>>, entry: &str) -> bool {
        let epoch = self.epoch();
        let Some(inode) = self.deferrable(directory, entry) else { return false };
        let time = self.host.wall_time();
        let batched = self.if_exclusive(|state| {
            let new = || Batch { directory: directory.clone(), names: Vec::new(), time, epoch };
            let batch = state.removals.get_or_insert_with(new);
            let fits = batch.directory.ino == directory.ino && batch.epoch == epoch;
            if !fits || batch.names.len() == REMOVALS_MAX {
                return None;
            }
            batch.names.push(entry.into());
            batch.time = time;
            state.entries.note_removed(directory.ino, entry, inode.ino, self.moment());
            Some(batch.names.len())
        });
        let Some(batched) = batched.flatten() else { return false };
        inode.with(|state| state.note_removal(Remover::ThisMount, self.moment()));
        directory.with(|state| state.note_deferred_change(time, self.moment()));
        if batched == 1 {
            self.host.spawn(Box::pin(self.clone().send_removals_soon()));
        }
        true
    }

    async fn send_removals_soon(self: Arc<Self>) {
        self.host.sleep(BATCH_TIME).await;
        // The directory's next `fsync` hears of a failure.
        let _ = self.send_removals().await;
    }

    /// Waits until all that are deferred now are durable. A failure ends the epoch, so that no open file is written
    /// as if they were.
    pub(crate) async fn send_removals(&self) -> Result<()> {
        let epoch = self.epoch();
        let _turn = self.removing.enter().await;
        if let Some(batch) = self.if_exclusive(|state| state.removals.take()).flatten()
            && let Err(error) = self.send_batch(&batch).await
        {
            self.host.warn(format_args!(
                "the removal of {} files in {:?} has failed, and they may be back; remove them again",
                batch.names.len(),
                self.target(&batch.directory).key
            ));
            self.end_epoch(batch.epoch, &error);
            batch.directory.with(|state| state.lost_entries = Some(error));
        }
        self.check_epoch(epoch)
    }

    async fn send_batch(&self, batch: &Batch<H>) -> Result<()> {
        let send = |[directory]: [Target; 1]| {
            let names = batch.names.clone();
            let operation = Operation::RemoveFiles { directory, names, time: batch.time };
            self.change(batch.epoch, operation, Vec::new())
        };
        match self.following_at_once([&batch.directory], send).await {
            // Lifecycle rules have removed them all.
            Err(Error::Removed) => Ok(()),
            answer => answer.map(drop),
        }
    }
}
