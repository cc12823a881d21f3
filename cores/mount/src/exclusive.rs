//! What a mount does by itself if nobody else writes to its bucket (`docs/decisions/0105-exclusive-mounts.md`).
//!
//! ```text
//! entries    which names a directory has, and so which it lacks
//! creations  a new file goes to the cluster with its first bytes
//! removals   a run of unlink(2) goes there in batches
//! ```
//!
//! A request first [sends](Mount::send_deferred) what it could depend on. A change is deferred only within a second
//! after one of its kind has succeeded in the ordinary way, so programs soon hear of an outage or a refusal.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::time::Duration;

use onefold_files_api::mount::Ino;

use crate::creations::{Creation, EmptyFile};
use crate::entries::EntryCache;
use crate::inode::Inode;
use crate::removals::Batch;
use crate::{Host, Mount, Result, names};

/// How long a change that has succeeded lets others of its kind be deferred.
pub(crate) const DEFERRING_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Exclusive<H: Host> {
    pub(crate) entries: EntryCache,
    /// Files that the cluster does not know yet.
    pub(crate) creations: BTreeMap<Ino, Arc<Creation<H>>>,
    pub(crate) last_created: Option<EmptyFile>,
    /// Those that are not sent yet.
    pub(crate) removals: Option<Batch<H>>,
    pub(crate) defers_removals_until: Duration,
    /// Whether the mount is ending, and so defers nothing.
    pub(crate) is_stopping: bool,
}

impl<H: Host> Default for Exclusive<H> {
    fn default() -> Self {
        Self {
            entries: EntryCache::default(),
            creations: BTreeMap::new(),
            last_created: None,
            removals: None,
            defers_removals_until: Duration::ZERO,
            is_stopping: false,
        }
    }
}

impl<H: Host> Mount<H> {
    /// Does nothing on a mount that shares its bucket. No other lock is taken under this one.
    pub(crate) fn if_exclusive<T>(&self, work: impl FnOnce(&mut Exclusive<H>) -> T) -> Option<T> {
        Some(work(&mut self.exclusive.as_ref()?.lock()))
    }

    /// Is called when others may have written, or a change may have been carried out although it has failed.
    pub(crate) fn stop_deferring(&self) {
        self.if_exclusive(|state| {
            state.entries.clear(self.moment());
            state.last_created = None;
            state.defers_removals_until = Duration::ZERO;
        });
    }

    /// Whether a directory surely lacks a name. A recent creation shows that the lease has not ended.
    pub(crate) fn is_absent(&self, directory: Ino, name: &[u8]) -> bool {
        let is_absent = self.if_exclusive(|state| {
            state.recently_created(self.host.now()).is_some()
                && state.entries.lacks(directory, &names::stored(name))
        });
        is_absent == Some(true)
    }

    /// Whether a name is that of a file which nothing deferred concerns.
    pub(crate) fn is_stored_file(&self, directory: Ino, name: &[u8]) -> bool {
        let is_stored = self.if_exclusive(|state| {
            let ino = state.entries.get(directory, &names::stored(name));
            ino.is_some_and(|ino| !state.creations.contains_key(&ino))
        });
        is_stored == Some(true)
    }

    /// Sends all removals, and the creation of an inode or of the files in it.
    pub(crate) async fn send_deferred(&self, inode: &Inode<H>) -> Result<()> {
        if self.exclusive.is_none() {
            return Ok(());
        }
        // This keeps the futures of all requests small.
        Box::pin(async {
            self.send_removals().await?;
            self.send_creations(|creation| creation.concerns(inode.ino)).await?;
            inode.with(|state| state.failed_creation.clone()).map_or(Ok(()), Err)
        })
        .await
    }

    pub(crate) async fn send_all_deferred(&self) -> Result<()> {
        self.send_removals().await?;
        self.send_creations(|_| true).await
    }

    /// fsync(2) of a directory. It fails once after a deferred change of its entries was lost.
    pub async fn sync_directory(&self, ino: Ino) -> Result<()> {
        let sent = self.send_all_deferred().await;
        let loss = self.inode(ino)?.with(|state| state.lost_entries.take());
        loss.map_or(sent, Err)
    }
}
