use onefold_files_api::storage::Code;
use onefold_files_layout::{ChunkState, Coding};
use onefold_types::GroupId;

use super::*;
use crate::{Adoption, GroupCommand, Holders, StorageCommand};

/// A new leader's first chunk.
fn elect_and_allocate(store: &mut Store, random: u64) -> ChunkId {
    store.run_checked(StorageCommand::SkipNumbers { random });
    store.allocate(&[1])
}

fn is_rolled_back(store: &Store) -> bool {
    store.query().numbering().unwrap().unwrap().is_rolled_back
}

#[test]
fn a_chunk_of_another_history_proves_a_rollback_until_that_is_accepted() {
    for random in [50, 5_000] {
        let mut original = Store::default();
        let mut rolled_back = Store::default();
        let shared = elect_and_allocate(&mut original, 7);
        assert_eq!(elect_and_allocate(&mut rolled_back, 7), shared);
        let lost = elect_and_allocate(&mut original, 500);
        let new = elect_and_allocate(&mut rolled_back, random);
        assert_ne!(lost, new);

        for chunk in [shared, new] {
            rolled_back.run_checked(StorageCommand::NoteRollback { chunk });
        }
        assert!(!is_rolled_back(&rolled_back));
        rolled_back.run_checked(StorageCommand::NoteRollback { chunk: lost });
        assert!(rolled_back.allocate(&[1]) > lost);
        rolled_back.run_checked(GroupCommand::Recover);
        assert!(is_rolled_back(&rolled_back), "a revival is no acceptance");

        assert_eq!(rolled_back.run_checked(StorageCommand::AcceptRollback), Reply::Number(1));
        let newest = elect_and_allocate(&mut rolled_back, 1);
        rolled_back.run_checked(StorageCommand::NoteRollback { chunk: lost });
        assert!(!is_rolled_back(&rolled_back));
        assert_eq!(rolled_back.query().proves_rollback(ChunkId(newest.0 + 1)), Ok(true));
    }
}

#[test]
fn elections_of_an_idle_cluster_add_no_rows() {
    let mut store = Store::default();
    for random in 0..5 {
        store.run_checked(StorageCommand::SkipNumbers { random });
    }
    assert_eq!(store.keys_of(b'z').len(), 2);
}

#[test]
fn an_adopted_chunk_is_pinned_and_indexed_like_any_other() {
    let mut store = Store::default();
    store.run_checked(StorageCommand::BuildDigests { limit: 1 });
    store.run_checked(GroupCommand::Recover);
    let nodes = [1, 2, 3].map(NodeId);
    let copies = Holders::Replicas(nodes[..2].to_vec());
    let fragments = Holders::Fragments(Coding::new(Code::new(2, 1).unwrap(), 16, &nodes));
    let recoded = store.allocate(&[4, 5]);
    let found = [
        (ChunkId(1), &copies, None),
        (ChunkId(2), &copies, Some(40)),
        (ChunkId(3), &fragments, None),
        (ChunkId(4), &fragments, Some(40)),
        (recoded, &fragments, Some(40)),
    ];
    for (chunk, holders, length) in found {
        let pins = vec![(GroupId(99), 30)];
        store.run_checked(StorageCommand::Adopt(Adoption {
            chunk,
            holders: holders.clone(),
            length,
            pins,
        }));
        let record = store.chunk(chunk).unwrap();
        assert_eq!(record.replicas, holders.clone().into_parts().0);
        assert_eq!(record.state == ChunkState::Sealed, length.is_some());
        assert_eq!((record.references, record.committed_end), (1, 30));
    }
}
