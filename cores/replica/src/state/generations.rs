//! Which generation of a group's state counts, and which are being made.

use alloc::vec::Vec;
use core::ops::Bound;
use core::sync::atomic::{AtomicU32, Ordering};

use onefold_raft::{Membership, SnapshotMark};
use onefold_table_core::{Batch, KeyRange, Order, Space, SpaceView, TableError, View};
use onefold_types::GroupId;
use spin::mutex::SpinMutex;

pub use super::records::Generation;
use super::records::{
    GENERATIONS, PROGRESS, Progress, RETIRED, ROOT, Root, encode, progress_key, read_history,
    read_progress, read_root, read_state,
};
use super::{Export, Staging, Wipe};
use crate::{History, ReplicaError};

/// The generations of one group's state in the table. Shared by whoever applies to the state, reads
/// it, and stages snapshots beside it.
///
/// Readers never wait. [`stage`](Self::stage), installing and discarding write the root, one after the
/// other and at the pace of the disk: a driver with threads queues them at a lock that sleeps.
pub struct Generations {
    group: GroupId,
    space: Space,
    /// Changed only under its lock, and written to the table before it is changed.
    root: SpinMutex<Root>,
    /// As in the root, for readers.
    formed: Membership,
    current: AtomicU32,
}

impl Generations {
    /// What the table holds of a group in its space. A group that the table does not know is formed
    /// with these members; sync the table before anybody is told of it.
    ///
    /// # Errors
    /// When the table fails or holds what this program does not understand.
    pub fn open(group: GroupId, space: Space, formed: &Membership) -> Result<Self, ReplicaError> {
        let root = match read_root(group, &space)? {
            Some(root) => root,
            None => {
                let root = Root { formed: formed.clone(), ..Root::default() };
                let mut batch = Batch::new();
                batch.put(ROOT, encode(&root));
                space.write(batch)?;
                root
            }
        };
        let (formed, current) = (root.formed.clone(), AtomicU32::new(root.current.0));
        Ok(Self { group, space, root: SpinMutex::new(root), formed, current })
    }

    /// The group.
    pub fn group(&self) -> GroupId {
        self.group
    }

    /// The group's whole space in the table.
    pub fn space(&self) -> &Space {
        &self.space
    }

    /// The members with which the group was formed.
    pub fn formed(&self) -> Membership {
        self.formed.clone()
    }

    /// The last snapshot that was installed, and where the log goes on for that reason.
    pub fn installed(&self) -> Option<SnapshotMark> {
        self.root.lock().installed.clone()
    }

    /// Whether the replica was [retired](crate::consensus::Consensus::retire), and has had no snapshot since.
    ///
    /// # Errors
    /// When the table can't be read.
    pub fn is_retired(&self) -> Result<bool, TableError> {
        Ok(self.space.get(RETIRED)?.is_some())
    }

    /// The generation that is the state.
    pub fn current(&self) -> Generation {
        Generation(self.current.load(Ordering::SeqCst))
    }

    /// What the state machine sees of the state, as it is now.
    pub fn view(&self) -> SpaceView {
        loop {
            let current = self.current();
            let view = self.space.snapshot();
            // One that was replaced meanwhile may be wiped in part.
            if self.current() == current {
                return view.inner(&current.machine_prefix());
            }
        }
    }

    /// The whole state as it is now, to be sent to another replica.
    ///
    /// # Errors
    /// When the table can't be read, or holds what this program does not understand.
    pub fn export(&self) -> Result<Export, ReplicaError> {
        let view = self.whole_view()?;
        let mark = read_state(self.group, &view)?.mark();
        Ok(Export::new(view, mark))
    }

    /// The history of the state as it is now.
    ///
    /// # Errors
    /// As [`export`](Self::export).
    pub fn history(&self) -> Result<History, ReplicaError> {
        let view = self.whole_view()?;
        read_history(self.group, &view, &read_state(self.group, &view)?)
    }

    /// The current generation with the host's part. Root, state and data are of one moment.
    fn whole_view(&self) -> Result<SpaceView, ReplicaError> {
        let space = self.space.snapshot();
        let root = read_root(self.group, &space)?.unwrap_or_default();
        Ok(space.inner(&root.current.prefix()))
    }

    /// Begins to stage a snapshot that covers `mark`, in a generation of its own. `transfer` names
    /// the export that its pieces come from.
    ///
    /// # Errors
    /// When the table fails.
    pub fn stage(&self, mark: SnapshotMark, transfer: u64) -> Result<Staging, ReplicaError> {
        let generation = self.fresh()?;
        let progress = Progress::new(mark, transfer);
        Ok(Staging::new(self.group, &self.space, generation, progress))
    }

    /// The newest snapshot whose staging a crash interrupted, if enough of it is there to go on, or
    /// all of it to be installed. At most one staging may go on at a time.
    ///
    /// # Errors
    /// When the table can't be read, or holds what this program does not understand.
    pub fn interrupted(&self) -> Result<Option<Staging>, ReplicaError> {
        let range = KeyRange::prefix(&[PROGRESS]);
        let Some(newest) = self.space.scan(range, Order::Descending).next().transpose()? else {
            return Ok(None);
        };
        let Some(generation) = Generation::of_key(&newest.0) else { return Ok(None) };
        let progress = read_progress(self.group, &newest.1)?;
        Ok(Some(Staging::new(self.group, &self.space, generation, progress)))
    }

    /// The generations that the table has anything of, the current one included.
    ///
    /// # Errors
    /// When the table can't be read.
    pub fn all(&self) -> Result<Vec<Generation>, TableError> {
        let mut found = Vec::new();
        let mut range = KeyRange::prefix(&[GENERATIONS]);
        loop {
            let first = self.space.scan(range.clone(), Order::Ascending).next().transpose()?;
            let Some((key, _)) = first else { return Ok(found) };
            let Some(generation) = Generation::of_key(&key) else {
                // Not a key of any generation.
                range = range.rest_after(key);
                continue;
            };
            found.push(generation);
            range.start = match KeyRange::prefix(&generation.prefix()).end {
                Bound::Excluded(next) => Bound::Included(next),
                Bound::Included(_) | Bound::Unbounded => return Ok(found),
            };
        }
    }

    /// Begins to remove a generation that nobody writes to.
    ///
    /// # Panics
    /// When the generation is the state.
    pub fn wipe(&self, generation: Generation) -> Wipe {
        let group = self.group;
        assert_ne!(generation, self.current(), "group {group}: the state itself is never removed");
        Wipe {
            space: self.space.clone(),
            rest: KeyRange::prefix(&generation.prefix()),
            // What is left must never pass for a transfer to resume.
            first: Some(progress_key(generation)),
            spared: None,
        }
    }

    /// Makes a staged generation the state, durably. Gives the one that it replaces.
    pub(super) fn install(
        &self,
        generation: Generation,
        mark: &SnapshotMark,
    ) -> Result<Generation, TableError> {
        self.switch(generation, |root, batch| {
            root.installed = Some(mark.clone());
            batch.delete(RETIRED);
        })
    }

    /// Makes a new, empty generation the state, durably. Gives the one that it replaces.
    pub(super) fn discard(&self, is_retired: bool) -> Result<Generation, TableError> {
        let generation = self.fresh()?;
        self.switch(generation, |_, batch| {
            if is_retired {
                batch.put(RETIRED, encode(&()));
            }
        })
    }

    fn switch(
        &self,
        generation: Generation,
        change: impl FnOnce(&mut Root, &mut Batch),
    ) -> Result<Generation, TableError> {
        let mut root = self.root.lock();
        let replaced = root.current;
        let mut changed = root.clone();
        changed.current = generation;
        let mut batch = Batch::new();
        change(&mut changed, &mut batch);
        batch.put(ROOT, encode(&changed));
        batch.delete(progress_key(generation));
        self.space.write(batch)?;
        self.space.table().sync()?;
        *root = changed;
        self.current.store(generation.0, Ordering::SeqCst);
        Ok(replaced)
    }

    /// A number that no generation had before.
    fn fresh(&self) -> Result<Generation, TableError> {
        let mut root = self.root.lock();
        let mut changed = root.clone();
        changed.newest = root.newest.next();
        let mut batch = Batch::new();
        batch.put(ROOT, encode(&changed));
        self.space.write(batch)?;
        *root = changed;
        Ok(root.newest)
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use bytes::Bytes;
    use onefold_table_core::{MemoryTable, Table};

    use super::*;

    fn generations(table: Arc<dyn Table>, group: GroupId) -> Generations {
        Generations::open(group, Space::new(table, group), &Membership::default())
            .expect("memory does not fail")
    }

    #[test]
    fn every_generation_with_a_key_is_found_once() {
        let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
        let own = generations(table.clone(), GroupId::KV);
        let next = generations(table, GroupId(GroupId::KV.get() + 1));
        let numbers = [0, 1, 255, 256, 1 << 24, u32::MAX];
        let mut batch = Batch::new();
        for number in numbers {
            for key in [&b"h"[..], b"m", b"mm"] {
                batch.put([&Generation(number).prefix()[..], key].concat(), Bytes::new());
            }
        }
        own.space.write(batch.clone()).expect("memory does not fail");
        next.space.write(batch).expect("memory does not fail");
        assert_eq!(own.all().expect("memory does not fail"), numbers.map(Generation));
    }

    #[test]
    fn a_generation_is_wiped_in_steps_and_its_progress_with_the_first() {
        let own = generations(Arc::new(MemoryTable::new()), GroupId::KV);
        let mark = SnapshotMark::initial(Membership::default());
        let staging = own.stage(mark, 1).expect("memory does not fail");
        let mut batch = Batch::new();
        for key in 0..10_u8 {
            batch.put([&staging.generation().prefix()[..], &[b'm', key]].concat(), Bytes::new());
        }
        batch.put(progress_key(staging.generation()), staging.record());
        own.space.write(batch).expect("memory does not fail");
        assert!(own.interrupted().expect("memory does not fail").is_some());
        let mut wipe = own.wipe(staging.generation());
        assert!(wipe.step(4).expect("memory does not fail"));
        assert!(own.interrupted().expect("memory does not fail").is_none());
        assert!(wipe.step(4).expect("memory does not fail"));
        assert!(!wipe.step(4).expect("memory does not fail"));
        assert_eq!(own.all().expect("memory does not fail"), []);
    }
}
