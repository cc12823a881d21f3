//! The write path: into the active buffer, which is frozen when it is full, flushed to files, and merged.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lsm_tree::AbstractTree;
use parking_lot::{Condvar, Mutex, RwLock};

use super::guard::is_disk_full;
use super::layers::Layers;
use super::tree::{FLUSHES_MERGED, Tree};
use super::values::Values;
use super::{TableOptions, pressure};
use crate::buffer::Buffer;
use crate::{Batch, TableError};

/// Operations from which on a batch gets a buffer of its own, which is filled while others write and read.
const LARGE_OPERATIONS: usize = 16 << 10;

/// Full buffers' worth of bytes that may wait for their flush. Whoever would write beyond them flushes first.
const FROZEN_MAX: usize = 2;

/// Time between two looks whether merging has made room for a flush.
const ROOM_LOOK: Duration = Duration::from_millis(10);

/// Time between two looks whether a full disk has room again.
const DISK_LOOK: Duration = Duration::from_millis(200);

/// What the table and its threads share.
pub(super) struct Store {
    layers: RwLock<Arc<Layers>>,
    /// Held to write to the active buffer, and to replace it.
    writing: Mutex<()>,
    flushing: Mutex<()>,
    buffer_bytes_max: usize,
    waits_for_room: AtomicBool,
    pub(super) signal: Signal,
    pub(super) tree: Arc<Tree>,
}

impl Store {
    pub(super) fn new(tree: Arc<Tree>, options: TableOptions) -> Self {
        let layers = Layers {
            active: Arc::default(),
            frozen: Vec::new(),
            flushes: 0,
            values: Arc::new(Values::new(options.values_bytes)),
            files: tree.files(),
        };
        Self {
            layers: RwLock::new(Arc::new(layers)),
            writing: Mutex::default(),
            flushing: Mutex::default(),
            buffer_bytes_max: usize::try_from(options.memtable_bytes).unwrap_or(usize::MAX),
            waits_for_room: true.into(),
            signal: Signal::default(),
            tree,
        }
    }

    pub(super) fn layers(&self) -> Arc<Layers> {
        self.layers.read().clone()
    }

    pub(super) fn write(&self, batch: Batch) -> Result<(), TableError> {
        self.tree.guard.check()?;
        let layers = self.layers();
        let waiting: usize = layers.frozen.iter().map(|buffer| buffer.bytes()).sum();
        let runs = layers.files.uppermost_runs();
        drop(layers);
        if waiting / FROZEN_MAX >= self.buffer_bytes_max {
            self.flush()?;
        }
        std::thread::sleep(pressure::pause(runs, batch.bytes()));
        if batch.len() >= LARGE_OPERATIONS {
            let own = Buffer::default();
            own.write(batch);
            let _writing = self.writing.lock();
            self.freeze(Some(own));
            return Ok(());
        }
        let _writing = self.writing.lock();
        let active = self.layers.read().active.clone();
        active.write(batch);
        if active.bytes() >= self.buffer_bytes_max {
            self.freeze(None);
        }
        Ok(())
    }

    /// Makes all that was written durable.
    pub(super) fn sync(&self) -> Result<(), TableError> {
        let writing = self.writing.lock();
        self.freeze(None);
        drop(writing);
        self.flush()
    }

    /// Freezes the active buffer, and another one above it. Only while nobody else writes.
    fn freeze(&self, above: Option<Buffer>) {
        self.change(|layers| {
            if layers.active.end() > 0 {
                let next = Arc::new(layers.active.successor());
                layers.frozen.push(std::mem::replace(&mut layers.active, next));
            }
            layers.frozen.extend(above.map(Arc::new));
        });
        self.signal.notify();
    }

    /// Writes the frozen buffers to files.
    pub(super) fn flush(&self) -> Result<(), TableError> {
        let _alone = self.flushing.lock();
        self.tree.guard.check()?;
        while self.tree.lsm.l0_run_count() >= pressure::RUNS_MAX {
            self.await_room(self.tree.sizes().step_bytes())?;
            self.signal.notify();
            std::thread::sleep(ROOM_LOOK);
            self.tree.guard.check()?;
        }
        let before = self.layers();
        if before.frozen.is_empty() {
            return Ok(());
        }
        let bytes = before.frozen.iter().map(|buffer| buffer.bytes() as u64).sum();
        self.await_room(bytes)?;
        let remember = before.values.flush();
        loop {
            let changes = before.frozen_changes().inspect(|change| {
                if let Ok((key, value)) = change {
                    remember(key, value.as_deref());
                }
            });
            match self.tree.add(changes) {
                Err(error) if is_disk_full(&error) => self.tree.guard.check()?,
                added => break added?,
            }
            self.await_room(bytes).inspect_err(|error| self.tree.guard.stop(error.to_string()))?;
        }
        self.change(|layers| {
            layers.frozen.drain(..before.frozen.len());
            layers.flushes += 1;
            layers.files = self.tree.files();
        });
        self.signal.notify();
        Ok(())
    }

    /// Waits until the disk takes so many bytes. Writers wait behind it once the buffers are full.
    fn await_room(&self, bytes: u64) -> Result<(), TableError> {
        let path = self.tree.folder.path();
        if self.tree.make_room(bytes) {
            return Ok(());
        }
        tracing::error!(bytes, "the table {} waits for room: its disk is full", path.display());
        while self.waits_for_room.load(Ordering::Relaxed) {
            std::thread::sleep(DISK_LOOK);
            if self.tree.make_room(bytes) {
                return Ok(());
            }
        }
        Err(TableError::Io { path: path.to_owned(), source: ErrorKind::StorageFull.into() })
    }

    /// From now on a flush fails if there is no room for it.
    pub(super) fn stop_waiting_for_room(&self) {
        self.waits_for_room.store(false, Ordering::Relaxed);
    }

    /// The reserve is spent only on the merge of flushes, which writers would wait for in the end.
    fn has_room_to_merge(&self) -> bool {
        let bytes = self.tree.sizes().step_bytes();
        if self.tree.lsm.l0_run_count() >= usize::from(FLUSHES_MERGED) {
            self.tree.make_room(bytes)
        } else {
            self.tree.has_room(bytes)
        }
    }

    /// Merges for as long as that is due, and there is room.
    pub(super) fn merge(&self) -> Result<(), TableError> {
        while !self.signal.is_closed() && self.has_room_to_merge() {
            // Whoever lets go of files last removes them, which must not be under the tree's lock.
            let _merged = self.tree.lsm.current_version();
            if !self.tree.merge()? {
                break;
            }
            self.install_merged()?;
        }
        Ok(())
    }

    /// Reads from merged files from now on. They may have a flush whose buffers are still among the layers:
    /// those hide it.
    pub(super) fn install_merged(&self) -> Result<(), TableError> {
        self.change(|layers| layers.files = self.tree.files());
        self.tree.release()
    }

    fn change(&self, change: impl FnOnce(&mut Layers)) {
        change(Arc::make_mut(&mut self.layers.write()));
    }
}

/// Tells the table's threads that there may be work, and when the table closes.
#[derive(Default)]
pub(super) struct Signal {
    /// How often it was notified, and whether it is closed.
    state: Mutex<(u64, bool)>,
    changed: Condvar,
}

impl Signal {
    fn notify(&self) {
        self.state.lock().0 += 1;
        self.changed.notify_all();
    }

    pub(super) fn close(&self) {
        self.state.lock().1 = true;
        self.changed.notify_all();
    }

    fn is_closed(&self) -> bool {
        self.state.lock().1
    }

    /// Works at once and after each notification, until the table closes or the work fails.
    pub(super) fn serve<E>(&self, work: impl Fn() -> Result<(), E>) -> Result<(), E> {
        let mut seen = None;
        loop {
            let mut state = self.state.lock();
            self.changed
                .wait_while(&mut state, |(count, is_closed)| seen == Some(*count) && !*is_closed);
            let (count, false) = *state else { return Ok(()) };
            drop(state);
            seen = Some(count);
            work()?;
        }
    }
}
