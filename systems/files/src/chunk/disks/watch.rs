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

use super::attach::Listing;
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
        self.disks.store.read_only().remove(&self.queue);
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
            let outcome = tokio::select! {
                outcome = self.serve(id) => outcome,
                () = self.until_hanging() => Err(StoreError::Hanging(self.path.clone())),
            };
            self.disks.store.read_only().remove(&self.queue);
            let pause = outcome.err().map_or(0, |problem| self.pause_after(id, problem));
            // An operation that ends late must not change what was listed anew.
            while self.queue.pending() > 0 {
                sleep(TICK / 10).await;
            }
            self.disks.state.lock().slots.entry(self.slot).and_modify(|slot| slot.claim = None);
            sleep(TICK * pause as u32).await;
            id = self.disks.store.next_disk_id();
        }
    }

    /// Takes the disk out of service, and answers after how many ticks it is opened again.
    fn pause_after(&self, id: DiskId, problem: StoreError) -> u64 {
        let is_remounted = matches!(
            &problem,
            StoreError::Io { source, .. } if source.kind() == io::ErrorKind::ReadOnlyFilesystem
        );
        if !self.take_out(id, problem) {
            return 1;
        }
        // Readers are waiting for a disk that has turned read-only.
        if is_remounted { 0 } else { self.queue.watchdog().lost() }
    }

    async fn until_hanging(&self) {
        while !self.queue.watchdog().tick() {
            sleep(TICK).await;
        }
    }

    /// Ends without an error when a disk that was read-only takes writes again.
    async fn serve(&self, id: DiskId) -> Result<(), StoreError> {
        let (disk, listing) = self.open(id).await?;
        if let Some(problem) = listing.write_error {
            self.disks.store.read_only().insert(disk.clone(), listing.chunks);
            self.take_out(id, problem);
            return self.until_writable(&disk).await;
        }
        self.attach(&disk, listing)?;
        self.tried.cancel();
        tokio::select! {
            Err(problem) = self.until_failed(&disk) => Err(problem),
            never = scrub::run(&self.disks.store, &disk, &self.disks.config.scrub) => match never {},
        }
    }

    async fn open(&self, id: DiskId) -> Result<(Arc<Disk>, Listing), StoreError> {
        let (disks, slot, path, queue) =
            (self.disks.clone(), self.slot, self.path.clone(), self.queue.clone());
        let opened = self.queue.run(move |progress| {
            let (files, listing) = disks.open(slot, &path, progress)?;
            Ok((Disk::open(id, files, queue), listing))
        });
        opened.await
    }

    fn attach(&self, disk: &Arc<Disk>, listing: Listing) -> Result<(), StoreError> {
        let Listing { chunks, room, .. } = listing;
        let mut state = self.disks.state.lock();
        let slot = state
            .slots
            .get_mut(&self.slot)
            .ok_or_else(|| StoreError::Missing(self.path.clone()))?;
        (slot.disk, slot.problem) = (Some(disk.clone()), None);
        (slot.device, slot.room) = (Some(disk.files.folder().device()), room);
        tracing::info!(replicas = chunks.len(), "the disk {} is in service", self.path.display());
        let (is_draining, free_bytes) = (slot.entry.is_draining, state.free_bytes(self.slot));
        self.disks
            .store
            .attach(disk.clone(), DiskEvent::Listed { chunks, free_bytes, is_draining });
        Ok(())
    }

    async fn until_writable(&self, disk: &Arc<Disk>) -> Result<(), StoreError> {
        loop {
            sleep(TICK).await;
            let disk = disk.clone();
            let is_writable = self.queue.run(move |_| {
                // Open files would keep an operator from unmounting the disk.
                disk.files.close_all();
                let folder = disk.files.folder();
                folder.check_present().map(|()| folder.probe().is_ok())
            });
            if is_writable.await? {
                return Ok(());
            }
        }
    }

    /// One bad sector fails no disk: after an error it has to fail a write of its own as well.
    async fn until_failed(&self, disk: &Arc<Disk>) -> Result<Infallible, StoreError> {
        while !disk.lost.is_cancelled() {
            sleep(TICK).await;
            let examined = disk.clone();
            let room = self.queue.run(move |_| {
                let is_suspect = examined.is_suspect.swap(false, Ordering::Relaxed);
                if is_suspect || examined.files.folder().refuses_writes() {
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
