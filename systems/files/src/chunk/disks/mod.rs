//! The disks that a node has, in service or not, and what operators do with them.
//!
//! ```text
//! --chunk-dir, disk add ─▶ list ─▶ attach: is this the disk? ─▶ in the store ─▶ watch: there, and working?
//!                                     ▲                                            │ no
//!                                     └──────── once nothing runs on it ───────────┘
//! ```
//!
//! Only a disk's own threads touch it, and no lock is held meanwhile. A folder is labelled when it is first
//! named, and never because a known disk is absent.

mod attach;
mod change;
mod latency;
mod list;
mod start;
mod take_over;
#[cfg(test)]
pub(super) mod tests;
mod watch;
mod watermarks;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use onefold_cipher::Vault;
use onefold_disk::Room;
use onefold_files_chunkserver::DiskUsage;
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ClusterId, NodeId};
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::latency::DiskLatency;
pub(super) use self::list::DiskList;
use self::list::{Entry, data_dir};
pub use self::take_over::{ClusterIds, TakeOver};
use super::disk::Disk;
use super::probe::Probe;
use super::queue::Queue;
use super::{ChunkStore, StoreError};
use crate::api::{DiskInfo, DiskState};

/// Most disks of a node.
const DISKS_MAX: usize = 128;

/// Inodes that chunks leave on a disk: more than a data directory there needs to take writes.
const INODES_LEFT: u64 = 256;

/// What else a node keeps in its data directory, and may empty or move.
const OTHER_PARTS: [&str; 7] =
    ["log", "table", "reserve", "mapreduce", "services", "set-aside", "tls"];

/// Whose disks they are, and what runs their watches.
pub(crate) struct DisksConfig {
    pub(crate) vault: Vault,
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    /// The folder in the data directory.
    pub(crate) default: PathBuf,
    pub(crate) scrub: Worker,
    pub(crate) tasks: TaskTracker,
    pub(crate) shutdown: CancellationToken,
}

/// The disks on which a node keeps chunks.
pub struct Disks {
    config: DisksConfig,
    store: ChunkStore,
    /// Time the data directory, while no disk for chunks shares its file system.
    log_probe: Arc<Probe>,
    log_queue: Arc<Queue>,
    state: Mutex<State>,
    /// What the list's file has; held while that is written.
    saved: Mutex<Option<DiskList>>,
    /// Held during an operator's change.
    changing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// That of the data directory.
    device: Option<u64>,
    /// What chunks leave to the table there, beyond what they leave on any disk.
    table_bytes: u64,
    slots: BTreeMap<SlotId, Slot>,
    /// Slots that there ever were.
    created: u64,
    /// Whether the node remembers its disks.
    is_listed: bool,
    incarnations: BTreeSet<u64>,
    /// See [`DiskList::other_clusters`].
    other_clusters: BTreeSet<ClusterId>,
    removed: BTreeSet<PathBuf>,
    /// Removed disks on which something may still run.
    retired: Vec<(Option<u64>, Arc<Queue>)>,
    /// The real paths of all that have been in service.
    real_paths: BTreeSet<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SlotId(u64);

/// A path at which the node expects a disk.
struct Slot {
    entry: Entry,
    queue: Arc<Queue>,
    /// Ends its watch.
    stop: CancellationToken,
    /// The real path and the identity of the disk, from when it is recognized until nothing runs on it.
    claim: Option<(PathBuf, u64)>,
    /// Set if it may be taken from another node.
    take_over: Option<TakeOver>,
    /// While it is in service.
    disk: Option<Arc<Disk>>,
    /// Why it is not.
    problem: Option<StoreError>,
    /// Where it was last.
    device: Option<u64>,
    room: Room,
}

impl Disks {
    /// The replicas on them.
    pub(crate) fn store(&self) -> &ChunkStore {
        &self.store
    }

    /// How each one is. Touches none of them.
    pub fn list(&self) -> Vec<DiskInfo> {
        let state = self.state.lock();
        state.slots.values().map(|slot| self.describe(&state, slot)).collect()
    }

    /// Every folder that may have the node's chunks, without links where that is known. Touches none.
    pub fn folders(&self) -> Vec<PathBuf> {
        let state = self.state.lock();
        let unseen = state.slots.values().filter(|it| it.claim.is_none()).map(|it| &it.entry.path);
        state.real_paths.iter().chain(unseen).cloned().collect()
    }

    /// Has chunks leave so much more room on the file system of the data directory.
    pub fn leave_to_table(&self, bytes: u64) {
        self.state.lock().table_bytes = bytes;
    }

    fn usage(&self, slot: &Slot) -> Option<DiskUsage> {
        slot.disk.as_ref().map(|disk| self.store.replicas().disk_usage(disk.id))
    }

    fn describe(&self, state: &State, slot: &Slot) -> DiskInfo {
        let (mut info, usage) = (DiskInfo::default(), self.usage(slot));
        info.path = slot.entry.path.display().to_string();
        info.id = slot.entry.id.map(|id| format!("{id:016x}"));
        info.is_default = slot.entry.path == self.config.default;
        info.state = match (usage, &slot.problem) {
            (Some(usage), _) if slot.entry.is_draining && usage.is_empty => DiskState::Drained,
            (Some(_), _) if slot.entry.is_draining => DiskState::Draining,
            (Some(usage), _) if usage.is_full => DiskState::Full,
            (Some(_), _) => DiskState::Active,
            (None, None) => DiskState::Opening,
            (None, Some(StoreError::Missing(_))) => DiskState::Missing,
            (None, Some(StoreError::Hanging(_))) => DiskState::Hanging,
            (None, Some(_)) => DiskState::Failed,
        };
        info.problem = slot.problem.as_ref().map(ToString::to_string);
        info.queued = slot.queue.pending();
        info.errors_total = slot.queue.errors.load(Ordering::Relaxed);
        let Some((disk, usage)) = slot.disk.as_ref().zip(usage) else { return info };
        let data_dir = (slot.device == state.device).then(|| data_dir(&self.config.default));
        let shared = data_dir.or_else(|| Some(&state.sharing(slot).next()?.entry.path));
        info.shares_with = shared.map(|path| path.display().to_string());
        (info.size_bytes, info.free_bytes) = (slot.room.size_bytes, slot.room.free_bytes);
        if info.state == DiskState::Full && lacks_inodes(slot.room) {
            info.problem = Some(format!(
                "the disk of the chunk folder {} is out of inodes, and takes no new chunks; remove other \
                 files from its file system, or add a disk",
                info.path
            ));
        }
        (info.replicas, info.replica_bytes) = (usage.replicas, usage.bytes);
        (info.replicas_unread, info.replicas_damaged) = (usage.unread, usage.damaged);
        info.scrub = disk.round.lock().progress;
        info
    }

    /// Writes the list if it has changed. Blocks.
    fn save(&self) -> Result<(), StoreError> {
        let mut saved = self.saved.lock();
        let Some(list) = self.state.lock().list() else { return Ok(()) };
        if saved.as_ref() != Some(&list) {
            list.clone().write(&self.config.default)?;
            *saved = Some(list);
        }
        Ok(())
    }
}

impl State {
    fn list(&self) -> Option<DiskList> {
        let disks = self.slots.values().map(|slot| slot.entry.clone()).filter(|it| it.id.is_some());
        self.is_listed.then(|| DiskList {
            incarnations: self.incarnations.clone(),
            disks: disks.collect(),
            removed: self.removed.clone(),
            other_clusters: self.other_clusters.clone(),
        })
    }

    fn insert(&mut self, entry: Entry, shutdown: &CancellationToken) -> SlotId {
        let (queue, stop) = (Queue::new(), shutdown.child_token());
        let (claim, take_over, disk, problem, device, room) = Default::default();
        self.created += 1;
        let id = SlotId(self.created);
        self.slots
            .insert(id, Slot { entry, queue, stop, claim, take_over, disk, problem, device, room });
        id
    }

    /// The other disks that take new chunks.
    fn others<'a>(&'a self, slot: &'a Slot) -> impl Iterator<Item = &'a Slot> {
        let staying = self.slots.values().filter(|it| it.disk.is_some() && !it.entry.is_draining);
        staying.filter(|other| other.entry.path != slot.entry.path)
    }

    /// Those of them that are on the same file system.
    fn sharing<'a>(&'a self, slot: &'a Slot) -> impl Iterator<Item = &'a Slot> {
        self.others(slot).filter(|other| other.device == slot.device)
    }

    /// A disk's part of what chunks can take of its file system.
    fn free_bytes(&self, id: SlotId) -> u64 {
        let slot = &self.slots[&id];
        let table_bytes = if slot.device == self.device { self.table_bytes } else { 0 };
        let free_bytes = slot.room.free_bytes.saturating_sub(table_bytes);
        free_bytes.min(bytes_by_inodes(slot.room)) / (1 + self.sharing(slot).count() as u64)
    }
}

/// The most that new chunks can hold, with an inode for each.
fn bytes_by_inodes(room: Room) -> u64 {
    room.free_inodes
        .map_or(u64::MAX, |free| free.saturating_sub(INODES_LEFT).saturating_mul(CHUNK_BYTES_MAX))
}

/// Whether inodes run out before bytes.
fn lacks_inodes(room: Room) -> bool {
    bytes_by_inodes(room) < room.free_bytes
}

fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Checks by its name alone that a path can be a disk beside the others.
fn check_path<'a>(
    path: &Path,
    default: &Path,
    mut others: impl ExactSizeIterator<Item = &'a PathBuf>,
) -> Result<(), StoreError> {
    let is_in_use = |part: &&str| overlap(path, &default.with_file_name(part));
    let reason = if !path.is_absolute() || path.to_str().is_none() {
        "is not an absolute path in UTF-8; give the whole path on the node's machine"
    } else if OTHER_PARTS.iter().any(is_in_use) || path != default && overlap(path, default) {
        "overlaps what else is in the data directory; name a folder of its own"
    } else if others.len() >= DISKS_MAX {
        "is one more than a node can have; remove another disk first"
    } else if let Some(other) = others.find(|other| overlap(path, other)) {
        return Err(StoreError::Twice(other.clone(), path.to_owned()));
    } else {
        return Ok(());
    };
    Err(StoreError::Refused(path.to_owned(), reason))
}
