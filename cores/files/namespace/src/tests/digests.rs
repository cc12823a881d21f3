use onefold_files_layout::{Digest, FileRange, RangeLevel};

use super::*;
use crate::StorageCommand;

const NODE: NodeId = NodeId(1);
const SEALED: ChunkVersion = ChunkVersion(2);

impl Store {
    pub(super) fn run_checked(&mut self, command: impl Into<Command>) -> Reply {
        let reply = self.run(command.into()).unwrap();
        self.check();
        reply
    }

    fn sealed_chunk(&mut self) -> ChunkId {
        let chunk = self.allocate(&[1, 2, 3]);
        self.seal(chunk, 10, &[1, 2, 3]).unwrap();
        chunk
    }
}

fn set_lost(files: &[ChunkId], is_lost: bool) -> StorageCommand {
    StorageCommand::SetLost { node: NODE, files: files.to_vec(), is_lost }
}

#[test]
fn digests_are_built_in_steps_while_chunks_change_on_both_sides_of_the_cursor() {
    let mut store = Store::default();
    let chunks = [(); 4].map(|()| store.sealed_chunk());
    assert!(store.keys_of(b'x').is_empty(), "replicas of 0.3.0 write no such rows");

    let step = || StorageCommand::BuildDigests { limit: 3 };
    assert_eq!(store.run_checked(step()), Reply::Progress { more: true });
    assert!(store.run(set_lost(&chunks, true).into()).is_err());
    for chunk in [chunks[2], chunks[3]] {
        store.run_checked(Command::DropReplica { chunk, version: SEALED, node: NODE });
    }
    let open = store.allocate(&[1, 2]);
    assert_eq!(store.run_checked(step()), Reply::Progress { more: false });
    assert_eq!(store.run_checked(step()), Reply::Progress { more: false });

    let mut expected = Digest::of_open(open);
    expected += Digest::of_sealed(chunks[0], 10);
    expected += Digest::of_sealed(chunks[1], 10);
    let branch = FileRange::of(RangeLevel::Branch, open);
    let parts = |after| store.query().digests_of_parts(NODE, FileRange::ALL, after).unwrap();
    assert_eq!(parts(None), [(branch, expected)]);
    assert_eq!(parts(Some(branch)), []);
}

#[test]
fn a_file_is_lost_until_it_is_found_replaced_or_collected() {
    let mut store = Store::default();
    store.run_checked(StorageCommand::BuildDigests { limit: 1 });
    let [found, replaced, kept] = [(); 3].map(|()| store.sealed_chunk());
    let open = store.allocate(&[1, 2]);
    let lost = |store: &Store| store.query().lost_on(NODE, None, 10).unwrap();

    store.run_checked(set_lost(&[found, found, replaced, kept, open, ChunkId(99)], true));
    assert_eq!(lost(&store), [found, replaced, kept]);
    assert_eq!(store.query().digest(NODE, FileRange::ALL), Ok(Digest::of_open(open)));
    assert!(store.chunk(found).unwrap().replicas.contains(&NODE), "its disk may come back");

    store.run_checked(set_lost(&[found], false));
    for (chunk, instead_of) in [(replaced, Some(NODE)), (kept, None)] {
        store.run_checked(Command::AddReplica {
            chunk,
            version: SEALED,
            node: NodeId(4),
            instead_of,
        });
    }
    store.run_checked(set_lost(&[replaced], true));
    assert_eq!(lost(&store), [kept]);

    store.run_checked(Command::Collect { grace_ms: 0, limit: 10 });
    assert_eq!(lost(&store), []);
}
