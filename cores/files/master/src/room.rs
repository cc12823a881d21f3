//! Where compaction writes when the cluster is full: into the room that new data leaves on each disk.
//!
//! An emptied chunk keeps its room for the time of grace, so compaction advances in rounds, and each wins in proportion
//! to the room that it had. The reserve alone wins little. Compaction therefore goes on while disks are nearly full,
//! and the rounds grow.

use alloc::vec::Vec;
use core::cmp::Reverse;

use onefold_files_api::storage::{Code, Storage};
use onefold_files_api::{FilesError, ServerUsage};
use onefold_files_chunkserver::COMPACTION_LEFT_BYTES;
use onefold_files_host::Host;
use onefold_files_layout::Class;
use onefold_files_namespace::Query;
use onefold_types::limits::{CHUNK_BYTES_MAX, CHUNK_REPLICAS};
use onefold_types::{Locations, NodeId};
use serde::{Deserialize, Serialize};

use super::Master;
use super::balance::Disks;
use super::plan::Nodes;
use super::servers::{CODING_FREE_BYTES_MIN, FULLNESS_EASY, RESERVED_BYTES};

/// A node with less than this free gets no chunk even of compaction.
const FREE_BYTES_MIN: u64 = COMPACTION_LEFT_BYTES + CHUNK_BYTES_MAX / 8;

/// With less than this free, a node is nearly full however small its disks are.
const TIGHT_BYTES: u64 = 2 * RESERVED_BYTES;

/// What compaction leaves on a node that is not full, so that it stays so.
const WRITABLE_BYTES: u64 = RESERVED_BYTES + CHUNK_BYTES_MAX;

/// With so much free, a node takes new data and has room for compaction beside it.
const RELIEVED_BYTES: u64 = WRITABLE_BYTES + CHUNK_BYTES_MAX;

/// What copies that are to be coded leave on a node, so that they can be.
const CODABLE_BYTES: u64 = CODING_FREE_BYTES_MIN + CHUNK_BYTES_MAX / 2;

/// The nodes for a chunk of compaction: of those that are kept apart best, the ones with most room.
pub(super) fn place_in_reserve(disks: &Disks, locations: &Locations) -> Vec<NodeId> {
    let mut usable: Vec<_> =
        disks.iter().filter(|(_, disk)| disk.free_bytes >= FREE_BYTES_MIN).collect();
    usable.sort_by_key(|(_, disk)| Reverse(disk.free_bytes));
    let candidates: Vec<_> = usable.into_iter().map(|(node, _)| *node).collect();
    locations.choose(&[], &candidates, CHUNK_REPLICAS)
}

/// How much compaction can write before it has freed anything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionRoom {
    /// Whether too few nodes take new data for a chunk to get all its replicas.
    pub is_full: bool,
    /// Whether that is so, or will be soon.
    pub is_tight: bool,
    /// Whether it is full only until the chunks that are unused already are removed.
    pub awaits_relief: bool,
    /// Bytes that fit with all their replicas, however they are placed.
    pub bytes: u64,
}

impl CompactionRoom {
    /// What these chunkservers have, while unused chunks with `garbage_bytes` of data wait for their removal.
    pub fn of(servers: &[ServerUsage], garbage_bytes: u64) -> Self {
        let mut usable: Vec<_> = servers
            .iter()
            .filter(|server| server.alive && server.free_bytes >= FREE_BYTES_MIN)
            .collect();
        usable.sort_by_key(|server| Reverse(server.free_bytes));
        usable.truncate(CHUNK_REPLICAS);
        let Some(tightest) = usable.last() else { return Self::default() };
        let (is_full, free_bytes) = (tightest.is_full, tightest.free_bytes);
        let all_bytes = tightest.used_bytes.saturating_add(free_bytes);
        let is_nearly_full = tightest.used_bytes > all_bytes / 1000 * FULLNESS_EASY;
        let is_tight = is_full || is_nearly_full || free_bytes < TIGHT_BYTES;
        let coming_bytes = garbage_bytes / servers.len() as u64;
        let bytes = if is_tight && !is_full {
            // What was emptied lately counts against it, so that writers keep a share of the room.
            free_bytes.saturating_sub(WRITABLE_BYTES).saturating_sub(coming_bytes)
        } else {
            free_bytes - COMPACTION_LEFT_BYTES
        };
        let awaits_relief = is_full && free_bytes.saturating_add(coming_bytes) >= RELIEVED_BYTES;
        Self { is_full, is_tight, awaits_relief, bytes }
    }
}

/// How much compaction can write as copies with the prospect that they are coded at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodingRoom {
    /// The code that they get.
    pub code: Code,
    /// Bytes that leave each holder room for its fragments, however the copies are placed.
    pub bytes: u64,
}

impl CodingRoom {
    /// Nothing if too few nodes answer and have room for the code. Copies of `uncoded_bytes` are coded first.
    fn of(code: Code, nodes: &Nodes, disks: &Disks, uncoded_bytes: u64) -> Option<Self> {
        let free_bytes = |node: &NodeId| disks[node].free_bytes;
        let mut candidates: Vec<NodeId> = disks.keys().copied().collect();
        candidates.retain(|node| free_bytes(node) > CODABLE_BYTES);
        candidates.sort_by_key(|node| Reverse(free_bytes(node)));
        let holders = nodes.place(Some(code), &candidates)?;
        let room_bytes = holders.iter().map(free_bytes).min()? - CODABLE_BYTES;
        let bytes = room_bytes.saturating_sub(uncoded_bytes / code.data() as u64);
        Some(Self { code, bytes })
    }
}

impl<H: Host> Master<H> {
    /// The room for copies with this setting; nothing if they would not be coded now.
    ///
    /// # Errors
    /// When this node does not lead, or cannot read the namespace.
    pub fn coding_room(&self, storage: Storage) -> Result<Option<CodingRoom>, FilesError> {
        let term = self.term()?;
        let has_repairs = self.state(term).scheduler.has_waiting();
        if has_repairs || self.is_rebalancing_paused() {
            return Ok(None);
        }
        let nodes = self.nodes(term);
        let copies: Class = (storage.into(), None);
        let Some(code) = nodes.target(copies, false) else { return Ok(None) };
        let view = self.host.view();
        let mut uncoded_bytes = 0;
        for (class, totals) in Query(&view).classes()? {
            if class.1.is_none() && nodes.target(class, false).is_some() {
                uncoded_bytes += totals.bytes;
            }
        }
        let now = self.now();
        let disks = self.state(term).servers.disks(now, &nodes.leaving);
        Ok(CodingRoom::of(code, &nodes, &disks, uncoded_bytes))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use onefold_files_api::Scrub;

    use super::*;
    use crate::balance::Disk;

    /// Nodes from 1 on, each with the mebibytes that its chunks use and that are free.
    pub(crate) fn servers(disks: &[(u64, u64)]) -> Vec<ServerUsage> {
        let server = |(number, (used_mib, free_mib)): (u64, &(u64, u64))| ServerUsage {
            node: NodeId(number),
            alive: true,
            free_bytes: free_mib << 20,
            used_bytes: used_mib << 20,
            is_full: free_mib << 20 <= RESERVED_BYTES,
            chunks: 0,
            scrub: Scrub::default(),
        };
        (1..).zip(disks).map(server).collect()
    }

    #[test]
    fn compaction_has_the_room_of_the_tightest_node_that_a_chunk_needs() {
        let room = |disks: &[(u64, u64)]| {
            let room = CompactionRoom::of(&servers(disks), 0);
            (room.is_full, room.bytes >> 20)
        };
        assert_eq!(room(&[(9, 9032), (9, 300), (9, 132)]), (true, 100));
        assert_eq!(room(&[(9, 9032), (9, 9032), (9, 9032), (9, 132)]), (false, 9000));
        assert_eq!(room(&[(9, 9032), (9, 9032), (0, 0)]), (false, 9000));
        assert_eq!(room(&[(9, 1)]), (false, 0));
    }

    #[test]
    fn compaction_does_not_fill_a_cluster_that_is_nearly_full() {
        let room = |disk: (u64, u64), garbage_mib: u64| {
            let room = CompactionRoom::of(&servers(&[disk; 6]), garbage_mib << 20);
            (room.is_tight, room.bytes >> 20)
        };
        assert_eq!(room((9, 876), 0), (true, 300));
        assert_eq!(room((9, 876), 600), (true, 200));
        assert_eq!(room((9, 560), 0), (true, 0));
        assert_eq!(room((95_000, 5_576), 0), (true, 5_000));
        assert_eq!(room((5_000, 5_032), 600), (false, 5_000));
    }

    #[test]
    fn a_full_cluster_awaits_garbage_that_makes_it_writable() {
        let full = servers(&[(9_000, 400); 6]);
        assert!(!CompactionRoom::of(&full, 600 << 20).awaits_relief);
        assert!(CompactionRoom::of(&full, 1_500 << 20).awaits_relief);
    }

    #[test]
    fn copies_are_written_only_as_far_as_all_holders_can_code_them() {
        let room_mib = |free_mib: &[u64], uncoded_mib: u64| {
            let mut disks = Disks::new();
            for (number, free) in (1..).zip(free_mib.iter().copied()) {
                disks.insert(NodeId(number), Disk { used_bytes: 1, free_bytes: free << 20 });
            }
            let alive = disks.keys().copied().collect();
            let members = (1..=6).map(NodeId).collect();
            let nodes = Nodes { alive, members, ..Nodes::default() };
            let room = CodingRoom::of(Code::new(4, 2).unwrap(), &nodes, &disks, uncoded_mib << 20);
            room.map(|room| room.bytes >> 20)
        };
        assert_eq!(room_mib(&[500; 6], 0), Some(340));
        assert_eq!(room_mib(&[500; 6], 400), Some(240));
        assert_eq!(room_mib(&[500, 500, 260, 500, 500, 500], 0), Some(100));
        assert_eq!(room_mib(&[500, 500, 150, 500, 500, 500], 0), None);
        assert_eq!(room_mib(&[500, 500, 200, 500, 500, 500, 500], 0), Some(340));
        assert_eq!(room_mib(&[500; 5], 0), None, "a node is down");
    }

    #[test]
    fn the_last_bytes_of_a_disk_get_no_chunk() {
        let disk = |(node, free_mib): (u64, u64)| {
            (NodeId(node), Disk { used_bytes: 1, free_bytes: free_mib << 20 })
        };
        let disks = [(1, 100), (2, 35), (3, 400)].map(disk).into();
        assert_eq!(place_in_reserve(&disks, &Locations::default()), [NodeId(3), NodeId(1)]);
    }
}
