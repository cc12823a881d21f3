//! Where compaction writes when the cluster is full: into the room that new data leaves on each disk.

use alloc::vec::Vec;
use core::cmp::Reverse;

use onefold_types::limits::{CHUNK_BYTES_MAX, CHUNK_REPLICAS};
use onefold_types::{Locations, NodeId};

use super::balance::Disks;
use crate::api::ServerUsage;
use crate::chunk::COMPACTION_LEFT_BYTES;

/// A node with less than this free gets no chunk even of compaction.
const FREE_BYTES_MIN: u64 = COMPACTION_LEFT_BYTES + CHUNK_BYTES_MAX / 8;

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
    /// Bytes that fit with all their replicas, however they are placed.
    pub bytes: u64,
}

impl CompactionRoom {
    /// What these chunkservers have.
    pub fn of(servers: &[ServerUsage]) -> Self {
        let mut usable: Vec<_> = servers
            .iter()
            .filter(|server| server.alive && server.free_bytes >= FREE_BYTES_MIN)
            .collect();
        usable.sort_by_key(|server| Reverse(server.free_bytes));
        usable.truncate(CHUNK_REPLICAS);
        usable.last().map_or_else(Self::default, |tightest| Self {
            is_full: tightest.is_full,
            bytes: tightest.free_bytes - COMPACTION_LEFT_BYTES,
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::api::Scrub;
    use crate::master::balance::Disk;
    use crate::master::servers::RESERVED_BYTES;

    /// Nodes from 1 on, each with the mebibytes that its chunks use and that are free.
    pub(in crate::master) fn servers(disks: &[(u64, u64)]) -> Vec<ServerUsage> {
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
            let room = CompactionRoom::of(&servers(disks));
            (room.is_full, room.bytes >> 20)
        };
        assert_eq!(room(&[(9, 9032), (9, 300), (9, 132)]), (true, 100));
        assert_eq!(room(&[(9, 9032), (9, 9032), (9, 9032), (9, 132)]), (false, 9000));
        assert_eq!(room(&[(9, 9032), (9, 9032), (0, 0)]), (false, 9000));
        assert_eq!(room(&[(9, 1)]), (false, 0));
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
