//! The open chunks of a node's writers, and how pieces of files get into them.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use onefold_files_chunkserver::{Answer, ChunkError, ReadRequest, Request};
use onefold_files_client::write::{self as today, Allocator};
use onefold_files_host::{Grant, Host};
use onefold_files_namespace::{Command, Reply};
use onefold_table::SpaceView;
use onefold_types::{ChunkId, Locations, NodeId, Timestamp};

use crate::{Content, FilesError};

/// Reaches primaries and the leader for the writers of a node.
#[async_trait]
pub trait Driver: Send + Sync + 'static {
    /// Appends a piece to a chunk, and answers its offset when it is durable on all replicas. Pieces
    /// lie in the order in which these futures were polled first, if the primary is near.
    async fn append(&self, grant: Grant, bytes: Bytes) -> Result<u64, ChunkError>;

    /// Gets a new chunk from the leader.
    async fn allocate(&self) -> Result<Grant, FilesError>;

    /// Has the leader seal a chunk. Does not wait: if that fails its lease ends, and the leader
    /// seals it then.
    fn seal(&self, chunk: ChunkId);

    /// Waits.
    async fn pause(&self, time: Duration);
}

/// Chunks with bytes that are written and not committed yet.
#[derive(Clone, Default)]
pub struct HeldChunks(today::HeldChunks<parking_lot::RawMutex>);

impl HeldChunks {
    /// The chunks that must not be collected.
    pub fn chunks(&self) -> Vec<ChunkId> {
        self.0.chunks()
    }
}

/// The open chunks of a node's writers. Cheap to clone.
#[derive(Clone)]
pub struct ChunkPool(today::ChunkPool<DriverHost>);

impl ChunkPool {
    /// A pool without chunks.
    pub fn new(driver: impl Driver) -> Self {
        Self(today::ChunkPool::new(DriverHost(Arc::new(driver))))
    }

    /// Open chunks that writers use: their leases are to be renewed.
    pub fn writing(&self) -> Vec<ChunkId> {
        self.0.writing()
    }
}

/// Writes the pieces of one file. Every method fails when no chunk takes a piece.
pub struct PieceWriter(today::PieceWriter<DriverHost>);

impl PieceWriter {
    /// A writer whose chunks are in `held` until it is dropped.
    pub fn new(pool: ChunkPool, held: &HeldChunks) -> Self {
        Self(today::PieceWriter::new(pool.0, &held.0))
    }

    /// Starts the append of a piece, once there are not too many under way.
    pub async fn submit(&mut self, piece: Bytes) -> Result<(), FilesError> {
        self.0.submit(piece).await
    }

    /// Appends a small piece to a chunk that writers share.
    pub async fn submit_small(&mut self, piece: Bytes) -> Result<(), FilesError> {
        self.0.submit_small(piece).await
    }

    /// Submits any number of bytes, piece by piece.
    pub async fn submit_all(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        self.0.submit_all(bytes).await
    }

    /// Waits until everything is on disk, and returns where.
    pub async fn settle(&mut self) -> Result<Content, FilesError> {
        // A driver has no call that asks a replica.
        self.0.settle_unconfirmed().await
    }
}

/// As much of a [`Host`] as writers use, made of a [`Driver`].
#[derive(Clone)]
struct DriverHost(Arc<dyn Driver>);

impl Allocator for DriverHost {
    type Host = Self;
    const HAS_EXECUTOR: bool = false;

    fn host(&self) -> &Self {
        self
    }

    async fn allocate(&self) -> Result<Grant, FilesError> {
        self.0.allocate().await
    }

    async fn seal(&self, chunk: ChunkId) -> Result<(), FilesError> {
        self.0.seal(chunk);
        Ok(())
    }
}

/// Writes the methods of [`Host`] that only the master and readers call.
macro_rules! not_for_writers {
    ($($($qualifier:ident)+($($input:ty),*) -> $output:ty;)*) => {
        $($($qualifier)+(&self, $(_: $input),*) -> $output {
            unreachable!("writers only append, allocate, seal and wait")
        })*
    };
}

impl Host for DriverHost {
    type Lock = parking_lot::RawMutex;
    type Turn = ();

    /// Writers read the time only to decide what to confirm, which these never do.
    fn now(&self) -> Duration {
        Duration::ZERO
    }

    /// No node has this number, so every primary counts as remote.
    fn node(&self) -> NodeId {
        NodeId(0)
    }

    async fn sleep(&self, time: Duration) {
        self.0.pause(time).await;
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        work.now_or_never().expect("writers spawn only seals, for which a driver does not wait");
    }

    async fn ask(&self, primary: NodeId, request: Request) -> Result<Answer, ChunkError> {
        let Request::Append(at, bytes) = request else { unreachable!("writers only append") };
        self.0.append(Grant { at, primary }, bytes).await.map(Answer::Appended)
    }

    fn warn(&self, message: Arguments<'_>) {
        tracing::warn!("{message}");
    }

    fn info(&self, message: Arguments<'_>) {
        tracing::info!("{message}");
    }

    fn debug(&self, message: Arguments<'_>) {
        tracing::debug!("{message}");
    }

    not_for_writers! {
        fn wall_time() -> Timestamp;
        fn hosts() -> BTreeSet<NodeId>;
        fn leaving() -> BTreeSet<NodeId>;
        fn locations() -> Arc<Locations>;
        fn term() -> Option<u64>;
        fn view() -> SpaceView;
        fn turn() -> ();
        async fn fresh_view() -> Result<SpaceView, FilesError>;
        async fn propose(&Command, &()) -> Result<Reply, FilesError>;
        async fn checksum(NodeId, ChunkId, u64) -> Result<u32, ChunkError>;
        async fn read(NodeId, ReadRequest) -> Result<Bytes, ChunkError>;
    }
}
