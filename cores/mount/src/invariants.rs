//! What holds for a mount as a whole whenever all its tasks wait.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::file::{Dirty, File};
use crate::inode::Inode;
use crate::read::{BLOCK_BYTES, Handle};
use crate::write::UPLOADS_MAX;
use crate::{HandleId, Host, Mount};

type Handles<H> = BTreeMap<HandleId, Arc<Handle<H>>>;

impl<H: Host> Mount<H> {
    /// Compares ranges, budgets, handles and locks with a recount. For a simulator, between two steps of a mount
    /// whose tasks all run on one thread.
    ///
    /// # Panics
    /// When an invariant is broken, also by a caller that does what no kernel does, such as forgetting an open inode.
    pub fn check_invariants(&self) {
        let epoch = self.epoch();
        let inodes = self.inodes.lock();
        let handles = self.handles.lock();
        for handle in handles.values() {
            let entry = inodes.get(&handle.inode.ino);
            let is_kept = entry.is_some_and(|(inode, _)| Arc::ptr_eq(inode, &handle.inode));
            assert!(is_kept, "a handle keeps its inode in the table");
            assert!(handle.epoch <= epoch, "a handle is of an epoch that has begun");
        }

        let mut gathered: usize = 0;
        for (inode, references) in inodes.values() {
            check_handles(inode, *references, &handles);
            check_locks(inode, &handles, epoch);
            let state = inode.state.lock();
            if let Some(file) = state.file.as_deref() {
                check_clean(file);
            }
            if let Some(dirty) = state.dirty() {
                check_dirty(dirty, epoch);
                gathered += dirty.charge.bytes;
            }
        }

        // The rest is charged for uploads that are under way.
        assert!(gathered <= self.write_budget.used(), "the budget counts all gathered writes");
        let ahead_max = self.read_budget.bytes_max + BLOCK_BYTES as usize;
        assert!(self.read_budget.used() < ahead_max, "reading ahead ends with its budget");
    }
}

fn check_handles<H: Host>(inode: &Arc<Inode<H>>, references: u64, handles: &Handles<H>) {
    let mut open: usize = 0;
    let mut writable: usize = 0;
    for handle in handles.values() {
        if Arc::ptr_eq(&handle.inode, inode) {
            open += 1;
            writable += usize::from(handle.is_writable);
        }
    }
    assert!(references > 0, "an inode leaves the table with its last reference");
    assert!(references >= open as u64, "each handle counts a reference to its inode");

    let is_busy = inode.gate.is_held();
    let state = inode.state.lock();
    assert!(state.pins <= open, "each pin is a handle");
    assert!(is_busy || !state.is_committing, "a commit holds the gate");
    assert!(is_busy || state.queued_writes == 0, "accepted pages wait only for the gate");
    let Some(file) = &state.file else {
        assert_eq!(open, 0, "an open inode has a file");
        return;
    };
    assert_eq!(file.handles, open, "a file counts its handles");
    assert_eq!(file.writers, writable, "a file counts its writers");
    // truncate(2) needs a file for as long as it holds the gate.
    assert!(open > 0 || is_busy, "a file goes with its last handle");
}

fn check_locks<H: Host>(inode: &Arc<Inode<H>>, handles: &Handles<H>, epoch: u64) {
    let is_busy = inode.gate.is_held();
    let state = inode.state.lock();
    state.locks.check_invariants(epoch);
    // The lock of a caller that has gone is entered, and given up again within the same turn.
    if is_busy {
        return;
    }
    for id in state.locks.handles() {
        let is_open = handles.get(&id).is_some_and(|handle| Arc::ptr_eq(&handle.inode, inode));
        assert!(is_open, "a lock goes with the handle through which it was taken");
    }
}

fn check_clean<H: Host>(file: &File<H>) {
    file.clean.check_invariants();
    assert!(file.clean.end() <= file.clean_size, "clean ranges lie within the file");
}

fn check_dirty<H: Host>(dirty: &Dirty<H>, epoch: u64) {
    assert!(dirty.epoch <= epoch, "dirty bytes are of an epoch that has begun");
    dirty.stored.check_invariants();
    dirty.memory.check_invariants();
    dirty.appended_stored.check_invariants();
    let end = dirty.stored.end().max(dirty.memory.end());
    assert!(end <= dirty.size_min, "dirty ranges lie within the size that a commit gives the file");

    let mut in_memory = dirty.appended.len() as u64;
    for span in dirty.memory.within(0..u64::MAX) {
        assert!(span.inner().end <= span.data.len() as u64, "a range in memory has its bytes");
        in_memory += span.length();
    }
    assert!(in_memory <= dirty.charge.bytes as u64, "dirty bytes in memory are charged");
    assert!(dirty.uploads.len() <= UPLOADS_MAX, "a writer waits for the oldest of many uploads");
}
