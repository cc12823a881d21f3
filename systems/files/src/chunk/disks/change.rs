//! Adding, draining and removing disks. Each change is durable when it returns, and goes on if its caller
//! goes away.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use onefold_files_chunkserver::{DiskEvent, Input};
use onefold_worker::{blocking, spawn};

use super::list::Entry;
use super::{Disks, SlotId, State, TakeOver, check_path};
use crate::chunk::StoreError;

/// How long a removal waits for an empty disk to drop its label.
const ERASE_TIMEOUT: Duration = Duration::from_secs(5);

impl Disks {
    /// Makes a folder a disk of the node: an empty one, or one that was a disk of it before.
    ///
    /// # Errors
    /// When it is another's, is a disk of the node already, or cannot be used.
    pub async fn add(self: &Arc<Self>, path: PathBuf) -> Result<(), StoreError> {
        self.bring_in(path, None).await
    }

    /// As [`add`](Self::add), and the disk of another node of the cluster becomes this node's, with its replicas.
    ///
    /// # Errors
    /// As for that; and when it is in service, or this node cannot read its replicas.
    pub async fn take_over(
        self: &Arc<Self>,
        path: PathBuf,
        order: TakeOver,
    ) -> Result<(), StoreError> {
        self.bring_in(path, Some(order)).await
    }

    async fn bring_in(
        self: &Arc<Self>,
        path: PathBuf,
        take_over: Option<TakeOver>,
    ) -> Result<(), StoreError> {
        let disks = self.clone();
        self.change(async move {
            let (id, was_listed) = disks.enter(path.components().collect())?;
            disks.state.lock().slots.entry(id).and_modify(|slot| slot.take_over = take_over);
            disks.watch(id).cancelled().await;
            let mut state = disks.state.lock();
            let is_fatal = |problem: &mut StoreError| !problem.is_read_only();
            let Some(problem) =
                state.slots.get_mut(&id).and_then(|slot| slot.problem.take_if(is_fatal))
            else {
                return Ok(());
            };
            // Once it has an identity, it may be in the list's file.
            state.is_listed = was_listed || state.slots[&id].entry.id.is_some();
            disks.retire(&mut state, id);
            Err(problem)
        })
        .await
    }

    /// Begins to move all replicas off a disk, or has it take new ones again.
    ///
    /// # Errors
    /// When the node has no such disk, or no other.
    pub async fn drain(
        self: &Arc<Self>,
        path: PathBuf,
        is_draining: bool,
    ) -> Result<(), StoreError> {
        let disks = self.clone();
        self.change(async move {
            let mut state = disks.state.lock();
            let id = state.find(&path)?;
            if is_draining {
                state.check_not_last(id)?;
            }
            state.slots.entry(id).and_modify(|slot| slot.entry.is_draining = is_draining);
            if let Some(disk) = &state.slots[&id].disk {
                disks.store.step(Input::Disk(disk.id, DiskEvent::Draining(is_draining)));
            }
            Ok(())
        })
        .await
    }

    /// Forgets a disk that is drained or out of service; with `force`, any. Deletes no replica.
    ///
    /// # Errors
    /// When the node has no such disk, or its replicas still count.
    pub async fn remove(self: &Arc<Self>, path: PathBuf, force: bool) -> Result<(), StoreError> {
        let disks = self.clone();
        self.change(async move {
            let drained = {
                let mut state = disks.state.lock();
                let id = state.find(&path)?;
                let slot = &state.slots[&id];
                let is_drained = slot.entry.is_draining && disks.usage(slot).is_some_and(|it| it.is_empty);
                if !is_drained && slot.problem.is_none() && !force {
                    let reason = "is not drained; run `onefold disk drain`, or give its replicas up with --force";
                    return Err(StoreError::Refused(path, reason));
                }
                let drained = slot.disk.clone().filter(|_| is_drained);
                disks.retire(&mut state, id);
                state.removed.insert(path);
                state.is_listed = true;
                drained
            };
            let Some(disk) = drained else { return Ok(()) };
            // First, or a crash would leave a listed disk that is missing for ever.
            blocking(move || disks.save()).await?;
            let erased = disk.queue.clone().spawn(move |_| {
                if let Err(error) = disk.files.folder().erase_label() {
                    tracing::warn!("a removed disk keeps its label: {error}");
                }
            });
            let _ = tokio::time::timeout(ERASE_TIMEOUT, erased).await;
            Ok(())
        })
        .await
    }

    /// Runs one change at a time, and writes the list after each.
    async fn change(
        self: &Arc<Self>,
        change: impl Future<Output = Result<(), StoreError>> + Send + 'static,
    ) -> Result<(), StoreError> {
        let (disks, saving) = (self.clone(), self.clone());
        let changed = spawn(async move {
            let _changing = disks.changing.lock().await;
            change.await.and(blocking(move || saving.save()).await)
        });
        changed.await.map_err(|error| StoreError::io(&self.config.default)(error.into()))?
    }

    /// Makes a slot; also says whether the node had a list before.
    fn enter(&self, path: PathBuf) -> Result<(SlotId, bool), StoreError> {
        let mut state = self.state.lock();
        if state.find(&path).is_ok() {
            let reason = "is a disk of the node already; to put another one there, run `onefold disk remove` first";
            return Err(StoreError::Refused(path, reason));
        }
        check_path(&path, &self.config.default, state.slots.values().map(|it| &it.entry.path))?;
        let was_listed = std::mem::replace(&mut state.is_listed, true);
        Ok((state.insert(Entry::new(path), &self.config.shutdown), was_listed))
    }

    fn retire(&self, state: &mut State, id: SlotId) {
        let slot = state.slots.remove(&id).expect("changes take turns");
        slot.stop.cancel();
        if let Some(disk) = slot.disk {
            self.store.detach(disk.id);
        }
        state.retired.retain(|(_, queue)| queue.pending() > 0);
        state.retired.push((slot.entry.id, slot.queue));
    }
}

impl State {
    fn find(&self, path: &Path) -> Result<SlotId, StoreError> {
        let found = self.slots.iter().find(|(_, slot)| slot.entry.path == path);
        let reason = "is not a disk of the node; `onefold disk list` names them";
        found.map(|(id, _)| *id).ok_or_else(|| StoreError::Refused(path.to_owned(), reason))
    }

    fn check_not_last(&self, id: SlotId) -> Result<(), StoreError> {
        let slot = &self.slots[&id];
        let reason = "is the node's last disk for new chunks; add another first, or run `onefold node drain`";
        let refused = || StoreError::Refused(slot.entry.path.clone(), reason);
        self.others(slot).next().map(drop).ok_or_else(refused)
    }
}
