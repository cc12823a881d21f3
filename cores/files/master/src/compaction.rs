//! Which chunks one pass of compaction empties.
//!
//! A pass goes through the files and not through the chunks, so one that ran out of room would have moved a part
//! of every chunk, and freed none. It therefore takes only as many as fit, the emptiest first.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use onefold_files_layout::{ChunkRecord, ChunkState, Layout};
use onefold_types::ChunkId;
use onefold_types::limits::CHUNK_REPLICAS;

use crate::{CodingRoom, CompactionRoom};

/// Most chunks that are emptied in one pass over all files.
const CHUNKS_MAX: usize = 4096;

/// It is worth a pass when one byte is dead for so many that are alive. A nearly full cluster asks that of a chunk only.
const LIVE_FOR_ONE_DEAD: u64 = 8;

/// What a pass has to win in a full cluster.
const FULL_DEAD_BYTES_MIN: u64 = 1 << 20;

/// The part of the room that one pass takes, as a divisor: other groups compact too.
const ROOM_DIVISOR: u64 = 2;

#[derive(Clone, Copy, Debug)]
struct Candidate {
    chunk: ChunkId,
    live_bytes: u64,
    dead_bytes: u64,
    /// What a pass that empties it may write.
    room_bytes: u64,
}

/// What all files of a chunk take on the disks.
fn stored_bytes(layout: &Layout) -> u64 {
    layout.file_bytes() * layout.files().len() as u64
}

/// Collects the chunks of a group that are worth emptying, in bounded memory.
#[derive(Debug)]
pub struct Compaction {
    room: CompactionRoom,
    candidates: Vec<Candidate>,
}

impl Compaction {
    /// Without any chunks yet.
    pub fn new(room: CompactionRoom) -> Self {
        Self { room, candidates: Vec::new() }
    }

    /// Whether a chunk has enough dead bytes. Its record counts the bytes of all groups.
    pub fn is_wasteful(&self, record: &ChunkRecord) -> bool {
        let live_bytes = record.referenced_bytes;
        let dead_bytes = record.length.saturating_sub(live_bytes);
        let is_used = record.state == ChunkState::Sealed && live_bytes > 0;
        let has_waste = is_used && dead_bytes > live_bytes / LIVE_FOR_ONE_DEAD;
        record.is_sparse() || self.room.is_tight && has_waste
    }

    /// Whether copies of a chunk's live bytes take less room than the chunk does. If so, emptying it helps
    /// whether or not they are ever coded.
    pub fn frees_room(layout: &Layout, live_bytes: u64) -> bool {
        let copies = CHUNK_REPLICAS.min(layout.record.replicas.len()) as u64;
        live_bytes * copies < stored_bytes(layout)
    }

    /// Takes up a chunk if it [is wasteful](Self::is_wasteful).
    pub fn consider(&mut self, chunk: ChunkId, record: &ChunkRecord) {
        self.consider_within(chunk, record, self.room.bytes);
    }

    /// The same for a chunk that [frees room](Self::frees_room) only once the copies of its live bytes are coded.
    /// `record` counts the bytes of all groups.
    pub fn consider_coded(&mut self, layout: &Layout, record: &ChunkRecord, coding: CodingRoom) {
        let fragment_bytes = record.referenced_bytes.div_ceil(coding.code.data() as u64);
        let frees_room = fragment_bytes * (coding.code.width() as u64) < stored_bytes(layout);
        // To take the reserve again and again would keep the cluster full until all chunks are done.
        if frees_room && !self.room.awaits_relief {
            self.consider_within(layout.chunk, record, self.room.bytes.min(coding.bytes));
        }
    }

    fn consider_within(&mut self, chunk: ChunkId, record: &ChunkRecord, room_bytes: u64) {
        if self.is_wasteful(record) {
            let live_bytes = record.referenced_bytes;
            let dead_bytes = record.length.saturating_sub(live_bytes);
            self.candidates.push(Candidate { chunk, live_bytes, dead_bytes, room_bytes });
        }
        if self.candidates.len() >= 2 * CHUNKS_MAX {
            self.keep_emptiest();
        }
    }

    fn keep_emptiest(&mut self) {
        self.candidates.sort_by_key(|candidate| candidate.live_bytes * 1000 / candidate.dead_bytes);
        self.candidates.truncate(CHUNKS_MAX);
    }

    /// The chunks to empty now, in a group whose chunks have `live_bytes`. While there is room, none unless that
    /// wins `dead_bytes_min`.
    pub fn choose(mut self, live_bytes: u64, dead_bytes_min: u64) -> BTreeSet<ChunkId> {
        self.keep_emptiest();
        let worth_bytes = if self.room.is_full {
            dead_bytes_min.min(FULL_DEAD_BYTES_MIN)
        } else if self.room.is_tight {
            dead_bytes_min
        } else {
            dead_bytes_min.max(live_bytes / LIVE_FOR_ONE_DEAD)
        };
        let mut chosen = BTreeSet::new();
        if self.candidates.iter().map(|candidate| candidate.dead_bytes).sum::<u64>() < worth_bytes {
            return chosen;
        }
        let mut moved_bytes = 0;
        for candidate in self.candidates {
            // One chunk may take all the room, or nothing would ever be freed.
            let divisor = if chosen.is_empty() { 1 } else { ROOM_DIVISOR };
            if moved_bytes + candidate.live_bytes <= candidate.room_bytes / divisor {
                moved_bytes += candidate.live_bytes;
                chosen.insert(candidate.chunk);
            }
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use onefold_files_api::storage::Code;
    use onefold_files_erasure::CELL_BYTES;
    use onefold_files_layout::Coding;
    use onefold_files_layout::testing::sealed;
    use onefold_types::NodeId;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn room(is_full: bool, room_mib: u64) -> CompactionRoom {
        CompactionRoom { is_full, is_tight: is_full, awaits_relief: false, bytes: room_mib * MIB }
    }

    /// How many of ten chunks of 4+2 with 40 live mebibytes each are emptied, if those get `code`.
    fn chosen_of_coded(room: CompactionRoom, code: Option<Code>, coding_mib: u64) -> usize {
        let holders = Vec::from_iter((1..=6).map(NodeId));
        let record = ChunkRecord { referenced_bytes: 40 * MIB, ..sealed(&holders) };
        let coding_room = CodingRoom { code: code.unwrap(), bytes: coding_mib * MIB };
        let mut compaction = Compaction::new(room);
        for number in 1..=10 {
            let coding = Some(Coding::new(Code::new(4, 2).unwrap(), CELL_BYTES, &holders));
            let layout = Layout { coding, ..Layout::of_copies(ChunkId(number), record.clone()) };
            compaction.consider_coded(&layout, &record, coding_room);
        }
        compaction.choose(10_000 * MIB, 100 * MIB).len()
    }

    #[test]
    fn coded_chunks_with_little_waste_are_emptied_as_far_as_their_copies_can_be_coded() {
        let (full, code) = (room(true, 468), Code::new(4, 2));
        assert_eq!(chosen_of_coded(full, code, 340), 4);
        assert_eq!(chosen_of_coded(full, code, 40), 1);
        assert_eq!(chosen_of_coded(full, code, 39), 0);
        assert_eq!(chosen_of_coded(full, Code::new(2, 3), 340), 0, "that code takes more room");
        assert_eq!(chosen_of_coded(CompactionRoom { awaits_relief: true, ..full }, code, 340), 0);

        let roomy = room(false, 160);
        assert_eq!(chosen_of_coded(roomy, code, 340), 0);
        assert_eq!(chosen_of_coded(CompactionRoom { is_tight: true, ..roomy }, code, 340), 2);
    }

    /// Of whole chunks from 1 on, with so many live mebibytes.
    fn chosen(is_full: bool, room_mib: u64, live_mib: &[u64]) -> Vec<u64> {
        let mut compaction = Compaction::new(room(is_full, room_mib));
        for (number, live) in (1..).zip(live_mib) {
            let record = ChunkRecord { referenced_bytes: live * MIB, ..sealed(&[]) };
            compaction.consider(ChunkId(number), &record);
        }
        let chosen = compaction.choose(live_mib.len() as u64 * 64 * MIB, 100 * MIB);
        chosen.into_iter().map(|chunk| chunk.0).collect()
    }

    #[test]
    fn with_room_only_much_waste_in_mostly_empty_chunks_counts() {
        assert!(chosen(false, 10_000, &[10, 40, 40]).is_empty());
        assert_eq!(chosen(false, 10_000, &[10, 40, 10, 0]), [1, 3]);
    }

    #[test]
    fn copies_of_a_coded_chunk_may_take_more_room_than_it_does() {
        let holders = Vec::from_iter((1..=6).map(NodeId));
        let copied = Layout::of_copies(ChunkId(1), sealed(&holders[..3]));
        assert!(Compaction::frees_room(&copied, 56 * MIB));

        let coding = Some(Coding::new(Code::new(4, 2).unwrap(), CELL_BYTES, &holders));
        let coded = Layout { coding, ..Layout::of_copies(ChunkId(1), sealed(&holders)) };
        assert!(Compaction::frees_room(&coded, 31 * MIB));
        assert!(!Compaction::frees_room(&coded, 32 * MIB));
    }

    #[test]
    fn a_full_cluster_takes_the_emptiest_chunks_that_fit() {
        assert_eq!(chosen(true, 400, &[48, 32, 63, 200]), [1, 2]);
        assert_eq!(chosen(true, 60, &[48, 20, 32, 5]), [2, 4]);
        assert_eq!(chosen(true, 40, &[48, 32]), [2]);
        assert!(chosen(true, 10, &[48, 32]).is_empty());
    }
}
