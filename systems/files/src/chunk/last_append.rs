//! A flipped bit near the end of an open chunk costs no more than its block.
#![allow(clippy::unwrap_used)]

use std::ops::Range;

use onefold_cipher::Vault;
use onefold_files_chunkserver::{DATA_AT, Identity, Operation, SLOT_AT, Summary};
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};
use tempfile::TempDir;

use super::file::ChunkFile;
use super::tests::bytes;

const IDENTITY: Identity = Identity { chunk: ChunkId(7), cluster: ClusterId(42), node: NodeId(1) };
const FENCED: ChunkVersion = ChunkVersion(3);

/// Where the two appends end. They share the second block.
const FIRST: usize = 70_000;
const LAST: usize = 200_000;
const SHARED: Range<usize> = 65_536..131_072;

/// A replica that is opened anew for each step, as after a restart.
struct Replica(TempDir);

impl Replica {
    fn flipped_at(at: u64) -> Self {
        let replica = Self(tempfile::tempdir().unwrap());
        let path = replica.0.path().join("c");
        ChunkFile::create(&Vault::default(), IDENTITY, &path, ChunkVersion(1)).unwrap();
        for range in [0..FIRST, FIRST..LAST] {
            replica.change(Operation::Append { pieces: vec![bytes(LAST, 1).slice(range)] });
        }
        let mut stored = std::fs::read(&path).unwrap();
        stored[at as usize] ^= 4;
        std::fs::write(&path, stored).unwrap();
        replica
    }

    fn open(&self) -> ChunkFile {
        ChunkFile::open(&Vault::default(), IDENTITY, &self.0.path().join("c")).unwrap()
    }

    fn change(&self, operation: Operation) -> Summary {
        let summary = self.open().change(&operation, &Default::default()).unwrap();
        assert_eq!(self.open().summary(), summary);
        summary
    }

    fn gives(&self, range: Range<usize>) -> bool {
        let Ok(read) = self.open().read(range.start as u64, range.len()) else { return false };
        assert!(read == bytes(LAST, 1)[range]);
        true
    }
}

#[test]
fn an_acknowledged_append_outlasts_fences_and_is_sealed_as_damaged() {
    let replica = Replica::flipped_at(DATA_AT + FIRST as u64 + 5);
    for (operation, length) in [
        (Operation::Fence { version: ChunkVersion(2) }, FIRST),
        (Operation::Fence { version: FENCED }, FIRST),
        (Operation::Seal { version: FENCED, length: LAST as u64 }, LAST),
    ] {
        let summary = replica.change(operation);
        assert_eq!(summary.length, length as u64);
        assert_eq!(summary.damaged, summary.sealed);
        assert!(replica.gives(0..FIRST) && replica.gives(SHARED.end..LAST));
        assert!(!replica.gives(0..FIRST + 1));
    }
}

#[test]
fn an_append_that_the_seal_leaves_out_is_no_damage() {
    let replica = Replica::flipped_at(DATA_AT + FIRST as u64 + 5);
    replica.change(Operation::Fence { version: FENCED });
    assert!(!replica.change(Operation::Seal { version: FENCED, length: FIRST as u64 }).damaged);
    assert!(replica.gives(0..FIRST) && !replica.gives(SHARED.end..LAST));
}

#[test]
fn a_bit_that_both_slots_cover_costs_one_block() {
    let replica = Replica::flipped_at(DATA_AT + FIRST as u64 - 5);
    assert!(replica.change(Operation::Fence { version: FENCED }).damaged);
    assert!(replica.gives(0..SHARED.start) && replica.gives(SHARED.end..LAST));
    assert!(!replica.gives(0..FIRST));
}

#[test]
fn a_bit_in_the_newest_slot_costs_nothing() {
    assert!(Replica::flipped_at(SLOT_AT[0] + 17).gives(0..LAST));
}
