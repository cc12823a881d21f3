//! A model of a chunkserver with 12.8 million fragments on eight disks.

use std::collections::{BTreeMap, BTreeSet};

use onefold_files_chunkserver::{Heartbeat, Inventory, InventoryRequest, ReplicaReport};
use onefold_files_layout::{Digest, FileRange, RangeLevel};
use onefold_types::{ChunkId, ChunkVersion, NodeId};

use crate::table::{FRAGMENT_BYTES, NODES, WIDTH, chunk_at, first_digest, first_files, ranges};

const DISKS: u64 = 8;

/// Each disk has the node's fragments of one eighth of every leaf. So the loss of one changes all digests.
pub(crate) fn is_on_first_disk(file: ChunkId) -> bool {
    (chunk_at(file) / NODES).is_multiple_of(DISKS)
}

#[derive(Default)]
pub(crate) struct Node {
    id: NodeId,
    has_lost_disk: bool,
    have_disks_changed: bool,
    built: BTreeSet<ChunkId>,
    /// What has been added to the digests since the beginning.
    deltas: BTreeMap<FileRange, Digest>,
}

impl Node {
    pub(crate) fn new(id: NodeId) -> Self {
        Self { id, ..Self::default() }
    }

    /// Answers how many files the disk had.
    pub(crate) fn lose_first_disk(&mut self) -> u64 {
        self.has_lost_disk = true;
        self.have_disks_changed = true;
        let mut count = 0;
        for leaf in ranges(RangeLevel::Leaf, ChunkId(0)) {
            let files = first_files(self.id, chunk_at(leaf.first())).take(WIDTH as usize);
            let lost: Digest = files.map(|file| Digest::of_sealed(file, FRAGMENT_BYTES)).sum();
            for level in RangeLevel::EACH {
                *self.deltas.entry(FileRange::of(level, leaf.first())).or_default() -= lost;
            }
            count += lost.files;
        }
        count
    }

    pub(crate) fn build(&mut self, file: ChunkId) {
        assert!(self.built.insert(file), "a fragment is built once");
        for level in RangeLevel::EACH {
            *self.deltas.entry(FileRange::of(level, file)).or_default() +=
                Digest::of_sealed(file, FRAGMENT_BYTES);
        }
    }

    fn digest(&self, range: FileRange) -> Digest {
        let mut digest = first_digest(range);
        digest += self.deltas.get(&range).copied().unwrap_or_default();
        digest
    }

    pub(crate) fn heartbeat(&mut self, term: u64) -> Heartbeat {
        let digest = self.digest(FileRange::ALL);
        Heartbeat {
            node: self.id,
            term,
            free_bytes: digest.bytes / 2,
            used_bytes: digest.bytes,
            chunks: digest.files,
            writable_disks: DISKS as u32 - u32::from(self.has_lost_disk),
            digest: Some(digest),
            have_disks_changed: std::mem::take(&mut self.have_disks_changed),
            ..Heartbeat::default()
        }
    }

    pub(crate) fn inventory(&self, term: u64, request: InventoryRequest) -> Inventory {
        let mut inventory = Inventory { term, ..Inventory::default() };
        let ranges = match request {
            InventoryRequest::Digests { parent, after } => {
                assert_eq!(after, None, "all branches fit into one page");
                let parts = ranges(parent.level().below(), parent.first());
                parts.take_while(|part| part.first() <= parent.last()).collect()
            }
            InventoryRequest::Files(leaves) => {
                inventory.replicas = leaves.iter().flat_map(|leaf| self.reports(*leaf)).collect();
                leaves
            }
        };
        inventory.digests = ranges.into_iter().map(|range| (range, self.digest(range))).collect();
        inventory
    }

    fn reports(&self, leaf: FileRange) -> impl Iterator<Item = ReplicaReport> {
        let first = first_files(self.id, chunk_at(leaf.first()));
        let mut files = Vec::from_iter(first.take_while(|file| *file <= leaf.last()));
        files.retain(|file| !self.has_lost_disk || !is_on_first_disk(*file));
        files.extend(self.built.range(leaf.ids()));
        files.sort_unstable();
        files.into_iter().map(|chunk| ReplicaReport {
            chunk,
            version: ChunkVersion(2),
            length: FRAGMENT_BYTES,
            sealed: true,
            damaged: false,
        })
    }
}
