//! The pool against chunkservers that answer at once, or never.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Arguments;
use core::task::{Context, Poll};
use core::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::{Answer, At, ChunkError, ReadRequest, Request};
use onefold_files_host::{Grant, Host};
use onefold_files_namespace::{Command, Reply};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, ChunkVersion, Locations, NodeId, Timestamp};
use parking_lot::Mutex;

use super::pieces::OVERTAKEN_MAX;
use super::{Allocator, ChunkPool, HeldChunks, PieceWriter};

#[derive(Clone, Default)]
struct Cluster(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    allocated: u64,
    /// Chunks up to this one have a replica on a silent node.
    silent_up_to: u64,
    /// No append is answered.
    is_stalled: bool,
    /// The next append is sent only when it is polled again.
    is_connecting: bool,
    timeouts: usize,
    appends: u64,
    sealed: BTreeSet<ChunkId>,
}

impl Allocator for Cluster {
    type Host = Self;

    fn host(&self) -> &Self {
        self
    }

    async fn allocate(&self) -> Result<Grant, FilesError> {
        let mut state = self.0.lock();
        state.allocated += 1;
        let at = At { chunk: ChunkId(state.allocated), version: ChunkVersion(1) };
        Ok(Grant { at, primary: NodeId(1) })
    }

    async fn seal(&self, chunk: ChunkId) -> Result<(), FilesError> {
        self.0.lock().sealed.insert(chunk);
        Ok(())
    }
}

impl Host for Cluster {
    type Lock = parking_lot::RawMutex;
    type Turn = ();

    async fn ask(&self, _: NodeId, request: Request) -> Result<Answer, ChunkError> {
        let Request::Append(At { chunk, .. }, _) = request else { unreachable!() };
        let connected =
            |_: &mut Context<'_>| match core::mem::take(&mut self.0.lock().is_connecting) {
                true => Poll::Pending,
                false => Poll::Ready(()),
            };
        core::future::poll_fn(connected).await;
        if self.0.lock().is_stalled {
            return core::future::pending().await;
        }
        let mut state = self.0.lock();
        if chunk.0 > state.silent_up_to {
            state.appends += 1;
            // Each piece of one byte changes places with its neighbour.
            return Ok(Answer::Appended((state.appends - 1) ^ 1));
        }
        state.timeouts += 1;
        Err(ChunkError::Unreachable { chunk, node: NodeId(2), reason: "silent".into() })
    }

    async fn sleep(&self, _: Duration) {}

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        done(work);
    }

    fn node(&self) -> NodeId {
        NodeId(3)
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }

    // A pool needs nothing of the rest.
    fn wall_time(&self) -> Timestamp {
        unreachable!()
    }
    fn warn(&self, _: Arguments<'_>) {
        unreachable!()
    }
    fn info(&self, _: Arguments<'_>) {
        unreachable!()
    }
    fn debug(&self, _: Arguments<'_>) {
        unreachable!()
    }
    fn hosts(&self) -> BTreeSet<NodeId> {
        unreachable!()
    }
    fn leaving(&self) -> BTreeSet<NodeId> {
        unreachable!()
    }
    fn locations(&self) -> Arc<Locations> {
        unreachable!()
    }
    fn term(&self) -> Option<u64> {
        unreachable!()
    }
    fn view(&self) -> SpaceView {
        unreachable!()
    }
    async fn fresh_view(&self) -> Result<SpaceView, FilesError> {
        unreachable!()
    }
    fn turn(&self) {
        unreachable!()
    }
    async fn propose(&self, _: &Command, (): &()) -> Result<Reply, FilesError> {
        unreachable!()
    }
    async fn checksum(&self, _: NodeId, _: ChunkId, _: u64) -> Result<u32, ChunkError> {
        unreachable!()
    }
    async fn read(&self, _: NodeId, _: ReadRequest) -> Result<Bytes, ChunkError> {
        unreachable!()
    }
}

fn done<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("nothing waits here")
}

#[test]
fn a_writer_waits_for_a_silent_node_once_and_not_for_each_shared_chunk() {
    let cluster = Cluster::default();
    let pool = ChunkPool::new(cluster.clone());
    let taken: Vec<_> = (0..4).map(|_| done(pool.take()).unwrap()).collect();
    drop(taken);
    cluster.0.lock().silent_up_to = 4;
    let extent = done(pool.append_shared(Bytes::from_static(b"small"))).unwrap();
    assert_eq!((extent.chunk, cluster.0.lock().timeouts), (ChunkId(5), 1));
    assert_eq!(cluster.0.lock().sealed, (1..=4).map(ChunkId).collect());

    // An append that was still under way in one of them does not take the new chunk along.
    let late = Grant { at: At { chunk: ChunkId(2), version: ChunkVersion(1) }, primary: NodeId(1) };
    assert!(done(pool.append_to(late, Bytes::from_static(b"late"))).is_err());
    assert_eq!(pool.writing(), [ChunkId(5)]);
}

#[test]
fn pieces_go_one_at_a_time_to_a_remote_primary_once_too_many_were_overtaken() {
    let pool = ChunkPool::new(Cluster::default());
    let mut writer = PieceWriter::new(pool, &HeldChunks::default());
    let mut submitted = 0;
    let mut under_way_after = |pieces: usize| {
        (0..pieces).for_each(|_| done(writer.submit(Bytes::from_static(b"x"))).unwrap());
        submitted += pieces as u64;
        submitted - done(writer.settle_first(0)).unwrap().size()
    };
    assert_eq!(under_way_after(100), 24);
    assert_eq!(under_way_after(2 * OVERTAKEN_MAX), 1);
}

#[test]
fn the_pools_of_a_node_divide_the_shared_chunks_among_them() {
    for (others, chunks) in [(0, 4), (1, 2), (7, 1)] {
        let cluster = Cluster::default();
        cluster.0.lock().is_stalled = true;
        let pool = ChunkPool::new(cluster);
        pool.share_node_with(others);
        let mut appends =
            Vec::from_iter((0..200).map(|_| pool.append_shared("small".into()).boxed()));
        assert!(appends.iter_mut().all(|append| append.now_or_never().is_none()));
        assert_eq!(pool.writing().len(), chunks);
    }
}

#[test]
fn an_append_that_waits_for_its_connection_goes_on_while_its_writer_is_idle() {
    let cluster = Cluster::default();
    cluster.0.lock().is_connecting = true;
    let mut writer = PieceWriter::new(ChunkPool::new(cluster.clone()), &HeldChunks::default());
    done(writer.submit(Bytes::from_static(b"x"))).unwrap();
    assert_eq!(cluster.0.lock().appends, 1);
}

#[test]
fn an_idle_writer_keeps_only_the_pieces_that_it_has_to_write_again() {
    for (silent_up_to, is_kept) in [(0, false), (1, true)] {
        let cluster = Cluster::default();
        cluster.0.lock().silent_up_to = silent_up_to;
        cluster.0.lock().is_connecting = true;
        let mut writer = PieceWriter::new(ChunkPool::new(cluster), &HeldChunks::default());
        let piece = Bytes::from(b"piece".to_vec());
        done(writer.submit(piece.clone())).unwrap();
        assert_eq!(piece.is_unique(), !is_kept);
        assert_eq!(done(writer.settle_unconfirmed()).unwrap().size(), 5);
        assert!(piece.is_unique());
    }
}
