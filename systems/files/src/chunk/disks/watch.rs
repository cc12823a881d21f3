//! The task of each disk: brings it into service, looks at it every second, and takes it out when it fails.

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_files_chunkserver::{DiskEvent, DiskId, Input};
use onefold_worker::boxed;
use rustix::io::Errno;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{Disks, SlotId};
use crate::chunk::disk::Disk;
use crate::chunk::queue::Queue;
use crate::chunk::{StoreError, scrub};

/// Between two looks at a disk; a tick of its watchdog.
const TICK: Duration = Duration::from_secs(1);

/// How long a shutdown waits for a disk to note how far its scrub is.
const SAVE_TIMEOUT: Duration = Duration::from_millis(500);

struct Watch {
    disks: Arc<Disks>,
    slot: SlotId,
    path: PathBuf,
    queue: Arc<Queue>,
    /// Cancelled when the first attempt has ended.
    tried: CancellationToken,
}

impl Disks {
    /// Starts the task of a slot. What it returns is cancelled once the disk is in service or has a problem.
    pub(super) fn watch(self: &Arc<Self>, id: SlotId) -> CancellationToken {
        let state = self.state.lock();
        let slot = &state.slots[&id];
        let (path, queue, tried) =
            (slot.entry.path.clone(), slot.queue.clone(), slot.stop.child_token());
        let watch = Watch { disks: self.clone(), slot: id, path, queue, tried: tried.clone() };
        let first = self.store.next_disk_id();
        self.store.step(Input::Disk(first, DiskEvent::Expected));
        self.config.tasks.spawn(boxed(watch.run_until(first, slot.stop.clone())));
        tried
    }
}

impl Watch {
    async fn run_until(self, first: DiskId, stop: CancellationToken) {
        stop.run_until_cancelled(self.run(first)).await;
        let disk = self.disks.state.lock().slots.get(&self.slot).map(|slot| slot.disk.clone());
        match disk {
            Some(Some(disk)) => drop(timeout(SAVE_TIMEOUT, scrub::save(&disk)).await),
            Some(None) => {}
            // It was removed, perhaps while it was still expected.
            None => self.disks.store.detach(first),
        }
    }

    async fn run(&self, mut id: DiskId) -> Infallible {
        loop {
            let problem = tokio::select! {
                Err(problem) = self.serve(id) => problem,
                () = self.until_hanging() => StoreError::Hanging(self.path.clone()),
            };
            let has_served = self.take_out(id, problem);
            // An operation that ends late must not change what was listed anew.
            while self.queue.pending() > 0 {
                sleep(TICK / 10).await;
            }
            self.disks.state.lock().slots.entry(self.slot).and_modify(|slot| slot.claim = None);
            let pause = if has_served { self.queue.watchdog().lost() } else { 1 };
            sleep(TICK * pause as u32).await;
            id = self.disks.store.next_disk_id();
        }
    }

    async fn until_hanging(&self) {
        while !self.queue.watchdog().tick() {
            sleep(TICK).await;
        }
    }

    async fn serve(&self, id: DiskId) -> Result<Infallible, StoreError> {
        let disk = self.attach(id).await?;
        self.tried.cancel();
        tokio::select! {
            failed = self.until_failed(&disk) => failed,
            never = scrub::run(&self.disks.store, &disk, &self.disks.config.scrub) => Ok(never),
        }
    }

    async fn attach(&self, id: DiskId) -> Result<Arc<Disk>, StoreError> {
        let (disks, slot, path, queue) =
            (self.disks.clone(), self.slot, self.path.clone(), self.queue.clone());
        let opened = self.queue.run(move |progress| {
            let (files, chunks, room) = disks.open(slot, &path, progress)?;
            Ok::<_, StoreError>((Disk::open(id, files, queue), chunks, room))
        });
        let (disk, chunks, room) = opened.await?;
        let mut state = self.disks.state.lock();
        let slot =
            state.slots.get_mut(&slot).ok_or_else(|| StoreError::Missing(self.path.clone()))?;
        (slot.disk, slot.problem) = (Some(disk.clone()), None);
        (slot.device, slot.room) = (Some(disk.files.folder().device()), room);
        tracing::info!(replicas = chunks.len(), "the disk {} is in service", self.path.display());
        let (is_draining, free_bytes) = (slot.entry.is_draining, state.free_bytes(self.slot));
        self.disks
            .store
            .attach(disk.clone(), DiskEvent::Listed { chunks, free_bytes, is_draining });
        Ok(disk)
    }

    /// One bad sector fails no disk: after an error it has to fail a write of its own as well.
    async fn until_failed(&self, disk: &Arc<Disk>) -> Result<Infallible, StoreError> {
        while !disk.lost.is_cancelled() {
            sleep(TICK).await;
            let examined = disk.clone();
            let room = self.queue.run(move |_| {
                if examined.is_suspect.swap(false, Ordering::Relaxed) {
                    examined.files.folder().probe()?;
                }
                examined.files.folder().room()
            });
            let room = match room.await {
                Err(StoreError::Io { source, .. }) if is_process_exhausted(&source) => continue,
                room => room?,
            };
            let mut state = self.disks.state.lock();
            let Some(slot) = state.slots.get_mut(&self.slot) else { break };
            slot.room = room;
            self.disks
                .store
                .step(Input::Disk(disk.id, DiskEvent::Free(state.free_bytes(self.slot))));
        }
        Err(StoreError::io(&self.path)(io::Error::other("its headers could not be read")))
    }

    /// Says whether the disk was in service.
    fn take_out(&self, id: DiskId, problem: StoreError) -> bool {
        let mut state = self.disks.state.lock();
        self.disks.store.detach(id);
        let Some(slot) = state.slots.get_mut(&self.slot) else { return false };
        if slot.problem.as_ref().is_none_or(|known| known.to_string() != problem.to_string()) {
            tracing::error!("{problem}");
        }
        slot.problem = Some(problem);
        self.tried.cancel();
        slot.disk.take().is_some()
    }
}

/// Whether an error is none of the disk's: it would take all of them out at once.
fn is_process_exhausted(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM))
}
