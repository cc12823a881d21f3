use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};
use parking_lot::Mutex;

use super::chunk::{
    Answer, At, CreateRequest, DATA_AT, Image, Input, Operation, Order, Output, Replicas,
    Unreadable,
};
use super::master::{Grant, Servers};
use super::write::{ChunkPool, Driver, HeldChunks, PieceWriter};
use crate::{ChunkError, Extent, FilesError};

const VERSION: ChunkVersion = ChunkVersion(1);
const NODE: NodeId = NodeId(1);

#[test]
fn an_image_is_recovered_and_verified_through_a_closure() {
    let empty = Image::new(VERSION);
    let mut file = empty.header(ChunkId(1), ClusterId(1));
    file.resize(DATA_AT as usize + 5, 0);
    for (at, bytes) in empty.append(&[Bytes::from_static(b"hello")]).unwrap().writes {
        file[at as usize..][..bytes.len()].copy_from_slice(&bytes);
    }
    let (header, data) = file.split_at(DATA_AT as usize);
    let recover = |data: &[u8]| {
        let read = |at: u64, length: usize| Ok(data[at as usize..][..length].to_vec());
        Image::recover::<()>(header, read).ok().unwrap()
    };
    assert_eq!(recover(b"jello").summary().length, 0, "a torn append does not count");
    let blocks = recover(data).blocks(1, 2).unwrap();
    assert_eq!((blocks.from, blocks.to, blocks.verify(data)), (0, 5, Ok(())));
    assert!(blocks.verify(b"jello").unwrap_err().starts_with("block 0 has CRC32C"));
    let failed = Image::recover(header, |_, _| Err(Unreadable::Failed("no disk")));
    assert!(matches!(failed, Err(Unreadable::Failed("no disk"))));
}

#[test]
fn a_replica_is_placed_and_created() {
    let mut servers = Servers::default();
    servers.heard(NODE, 1, 1 << 40);
    assert_eq!(servers.alive(2), BTreeSet::from([NODE]));
    assert_eq!(servers.place(2, NODE, 1), Some(vec![NODE]));

    let (chunk, mut replicas) = (ChunkId(1), Replicas::new(NODE, []));
    let (order, at) = (Order { term: 1, number: 1 }, At { chunk, version: VERSION });
    let outputs =
        replicas.step(0, Input::Create(CreateRequest { order, at, secondaries: vec![] }, 7));
    assert!(matches!(outputs[..], [Output::Persist { operation: Operation::Create { .. }, .. }]));
    let result = Ok(Image::new(VERSION).summary());
    let outputs = replicas.step(0, Input::Persisted { chunk, result });
    assert!(matches!(outputs[..], [Output::Reply(7, Ok(Answer::Done))]));
}

/// Its first chunk takes no append, and no append ends at once.
#[derive(Default)]
struct FailsOnce {
    allocated: Mutex<u64>,
    sealed: Arc<Mutex<Vec<ChunkId>>>,
}

#[async_trait]
impl Driver for FailsOnce {
    async fn append(&self, grant: Grant, _: Bytes) -> Result<u64, ChunkError> {
        tokio::task::yield_now().await;
        let chunk = grant.at.chunk;
        if chunk == ChunkId(1) { Err(ChunkError::Full { chunk }) } else { Ok(0) }
    }

    async fn allocate(&self) -> Result<Grant, FilesError> {
        let mut allocated = self.allocated.lock();
        *allocated += 1;
        Ok(Grant { at: At { chunk: ChunkId(*allocated), version: VERSION }, primary: NODE })
    }

    fn seal(&self, chunk: ChunkId) {
        self.sealed.lock().push(chunk);
    }

    async fn pause(&self, _: Duration) {}
}

#[test]
fn a_writer_goes_on_in_another_chunk_of_its_driver() {
    let (driver, held) = (FailsOnce::default(), HeldChunks::default());
    let sealed = driver.sealed.clone();
    let mut writer = PieceWriter::new(ChunkPool::new(driver), &held);
    let content = futures::executor::block_on(async {
        writer.submit(Bytes::from_static(b"hello")).await?;
        writer.settle().await
    });
    assert_eq!(content.unwrap().extents, [Extent { chunk: ChunkId(2), offset: 0, length: 5 }]);
    assert_eq!(*sealed.lock(), [ChunkId(1)]);
    assert!(held.chunks().contains(&ChunkId(2)));
}
