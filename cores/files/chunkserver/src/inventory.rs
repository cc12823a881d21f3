//! What a chunkserver answers when the leader looks for the files in which their digests differ.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_layout::{Digest, FileRange, RangeLevel};
use onefold_types::ChunkId;
use serde::{Deserialize, Serialize};

use super::{ReplicaReport, Replicas};

/// What the leader wants to know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InventoryRequest {
    /// The digests of up to [`FileRange::PARTS_MAX`] parts of a range, without the empty ones.
    Digests {
        /// The range.
        parent: FileRange,
        /// The last part that the leader has seen.
        after: Option<FileRange>,
    },
    /// The files of these leaves, which ascend, and the digest of each leaf.
    Files(Vec<FileRange>),
}

impl InventoryRequest {
    /// How long the answer may take. It comes from memory.
    pub const TIMEOUT: Duration = Duration::from_secs(5);
}

/// A part of what a node has, at one moment. All lists ascend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// No leader before this term could change the files any more.
    pub term: u64,
    /// Whether any header on the node is unread. Such a file counts as sealed and empty.
    pub has_unread: bool,
    /// The digests that were asked for.
    pub digests: Vec<(FileRange, Digest)>,
    /// The files that were asked for, as far as their headers are read.
    pub replicas: Vec<ReplicaReport>,
    /// The names of the others.
    pub unread: Vec<ChunkId>,
}

impl Inventory {
    /// Whether the node has a file of this name, among those that were asked for.
    pub fn has(&self, file: ChunkId) -> bool {
        let is_read = self.replicas.binary_search_by_key(&file, |report| report.chunk).is_ok();
        is_read || self.unread.binary_search(&file).is_ok()
    }

    /// Those of `replicas` that lie in a range.
    pub fn replicas_in(&self, range: FileRange) -> &[ReplicaReport] {
        let start = self.replicas.partition_point(|report| report.chunk < range.first());
        let rest = &self.replicas[start..];
        &rest[..rest.partition_point(|report| report.chunk <= range.last())]
    }
}

impl<W> Replicas<W> {
    /// The digest of all files; nothing until all disks are listed, since the leader takes for lost what is left out.
    pub fn digest(&self) -> Option<Digest> {
        let branches = self.disks.values().flat_map(|disk| disk.branches.values());
        self.expected.is_empty().then(|| branches.copied().sum())
    }

    /// Whether any header has yet to be read.
    pub(super) fn has_unread(&self) -> bool {
        self.disks.values().any(|disk| disk.usage().unread > 0)
    }

    /// Answers the leader; nothing until all disks are listed.
    pub fn inventory(&self, request: &InventoryRequest) -> Option<Inventory> {
        if !self.expected.is_empty() {
            return None;
        }
        let mut inventory =
            Inventory { term: self.term(), has_unread: self.has_unread(), ..Inventory::default() };
        match request {
            InventoryRequest::Digests { parent, after } => {
                let parts = self.parts_of(*parent).into_iter();
                let rest = parts.filter(|(range, _)| Some(*range) > *after);
                inventory.digests = rest.take(FileRange::PARTS_MAX).collect();
            }
            InventoryRequest::Files(leaves) => {
                for leaf in leaves {
                    self.list_leaf(*leaf, &mut inventory);
                }
            }
        }
        Some(inventory)
    }

    /// Leaves are summed up when they are asked for: in a large cluster a disk has about as many leaves as files.
    fn parts_of(&self, parent: FileRange) -> BTreeMap<FileRange, Digest> {
        let mut parts = BTreeMap::<FileRange, Digest>::new();
        for disk in self.disks.values() {
            if parent.level() == RangeLevel::All {
                for (branch, digest) in &disk.branches {
                    *parts.entry(*branch).or_default() += *digest;
                }
                continue;
            }
            let mut sum = Digest::default();
            for (file, digest) in disk.digests_in(parent) {
                *parts.entry(FileRange::of(RangeLevel::Leaf, file)).or_default() += digest;
                sum += digest;
            }
            let kept = disk.branches.get(&parent);
            assert!(kept.is_none_or(|kept| *kept == sum), "a branch is the sum of its files");
        }
        parts
    }

    fn list_leaf(&self, leaf: FileRange, inventory: &mut Inventory) {
        let mut files = BTreeSet::new();
        let mut sum = Digest::default();
        for (file, digest) in self.disks.values().flat_map(|disk| disk.digests_in(leaf)) {
            files.insert(file);
            sum += digest;
        }
        inventory.digests.push((leaf, sum));
        for file in files {
            if self.is_unread(file) {
                inventory.unread.push(file);
            } else {
                inventory.replicas.extend(self.holder(file).and_then(|disk| disk.report(file)));
            }
        }
    }
}
