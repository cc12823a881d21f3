//! A node's chunkserver: what it does for writers, readers, other chunkservers and the leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::stream::{self, FuturesUnordered, TryChunksError};
use futures::{FutureExt, StreamExt, TryStreamExt};
use onefold_files_chunkserver::{
    Answer, At, BuildRequest, ChunkError, CopyRequest, Demand, Input, Inventory, InventoryRequest,
    Operation, Output, ReadRequest, ReplicaReport, Request, Served, Throttle, WriteRequest, fetch,
};
use onefold_files_layout::FragmentChecksum;
use onefold_transport::{CallError, Method, Peers, RemoteCode, RemoteError, Router};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, NodeId};
use onefold_worker::{boxed, spawn};
use parking_lot::Mutex;

use super::methods::{
    Append, Build, Checksum, Copy, Create, Delete, Fence, GetInventory, Inspect, Read, Seal, Stat,
    Write,
};
use super::store::{ChunkStore, PendingCopy, Waiter};
use crate::api::limits::PIECE_BYTES_MAX;
use crate::content::class;
use crate::groups::NamespaceGroups;

/// Pieces of a copy that are fetched ahead.
const COPY_AHEAD: usize = 4;

/// Pieces that are fetched ahead from another zone. With fewer, a long link would stand idle.
const FAR_COPY_AHEAD: usize = 12;

/// How long a node may take to say which files it has.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(4);

/// A node's chunkserver. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ChunkServer(Arc<Inner>);

struct Inner {
    store: ChunkStore,
    groups: Arc<NamespaceGroups>,
    peers: Peers,
    /// Of copies, on a clock that counts from `began`.
    pace: Mutex<Throttle>,
    began: Instant,
    copied_bytes: AtomicU64,
    demand: Mutex<Demand>,
}

/// The typed error within a failed call of a chunkserver's method.
fn chunk_error(chunk: ChunkId, node: NodeId, error: &CallError) -> ChunkError {
    if let CallError::Remote(remote) = error
        && let Some(error) = remote.detail()
    {
        return error;
    }
    ChunkError::Unreachable { chunk, node, reason: error.to_string() }
}

fn remote(error: ChunkError) -> RemoteError {
    let code = match &error {
        ChunkError::NotFound { .. } => RemoteCode::NotFound,
        ChunkError::Stale { .. } | ChunkError::Deposed { .. } => RemoteCode::Stale,
        ChunkError::NotWritable { .. } | ChunkError::Full { .. } => RemoteCode::Conflict,
        ChunkError::OutOfRange { .. } => RemoteCode::Invalid,
        ChunkError::Corrupt { .. } | ChunkError::Foreign { .. } => RemoteCode::Corrupt,
        ChunkError::NoSpace { .. } => RemoteCode::Exhausted,
        ChunkError::Io { .. } => RemoteCode::Internal,
        ChunkError::Unreachable { .. } => RemoteCode::Unavailable,
    };
    RemoteError::new(code, error.to_string()).with_detail(&error)
}

impl ChunkServer {
    /// A chunkserver over a node's replicas, which copies so many bytes a second from others; zero
    /// stands for no bound.
    pub(crate) fn new(
        store: ChunkStore,
        groups: Arc<NamespaceGroups>,
        peers: Peers,
        copy_bytes_per_second: u64,
    ) -> Self {
        let (pace, began) = (Mutex::new(Throttle::new(copy_bytes_per_second)), Instant::now());
        let (copied_bytes, demand) = Default::default();
        Self(Arc::new(Inner { store, groups, peers, pace, began, copied_bytes, demand }))
    }

    /// The replicas.
    pub(crate) fn store(&self) -> &ChunkStore {
        &self.0.store
    }

    /// What other nodes read here since this was asked last.
    pub(crate) fn served(&self) -> Served {
        self.0.demand.lock().take()
    }

    /// Reads for another node.
    async fn serve(&self, request: ReadRequest, body: Bytes) -> Result<Bytes, ChunkError> {
        let chunk = request.at.chunk;
        let recorded = (!body.is_empty()).then(|| postcard::from_bytes(&body)).transpose();
        let recorded = recorded.map_err(|error| {
            let reason = format!("the checksum that the read names is damaged: {error}");
            ChunkError::Io { chunk, node: self.0.store.node(), reason }
        })?;
        let bytes = self.read(request, recorded).await?;
        self.note_served(chunk, &bytes);
        Ok(bytes)
    }

    /// Counts bytes of a file for which somebody has come to this node.
    pub(crate) fn note_served(&self, file: ChunkId, bytes: &Bytes) {
        self.0.demand.lock().add(file, bytes.len() as u64);
    }

    /// The leader of this term answered a heartbeat that was sent at this time.
    pub(crate) fn renew_lease(&self, sent: Instant, term: u64) {
        let sent_ms = self.0.store.clock_ms(sent);
        self.step(Input::LeaseRenewed { sent_ms, term });
    }

    /// Has the replicas process an input, and reaches the nodes that they need.
    fn step(&self, input: Input<Waiter>) {
        for output in self.0.store.step(input) {
            let server = self.clone();
            match output {
                // Once ordered, a piece must get to every replica even if its writer goes away: the
                // next pieces lie behind it.
                Output::Forward { to, request, bytes } => {
                    drop(spawn(async move { server.forward(&to, &request, &bytes).await }));
                }
                Output::Build(request) => self.spawn_bulk(async move {
                    server
                        .0
                        .store
                        .end_copy(request.copy.at.chunk, server.build(&request).await)
                        .await;
                }),
                Output::Copy(request) => {
                    self.spawn_bulk(async move {
                        let (chunk, result) = (request.at.chunk, server.make_copy(&request).await);
                        server.0.store.end_copy(chunk, result).await;
                    });
                }
                Output::Persist { .. }
                | Output::Load { .. }
                | Output::Move(_)
                | Output::Verify { .. }
                | Output::Reply(..) => {
                    unreachable!("the store carries these out")
                }
            }
        }
    }

    /// Whether a node is in the address book, which forgets those that are removed.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.0.peers.address(node).is_some()
    }

    /// The order for a copy is a small call, and its work must not stay on the threads of those.
    fn spawn_bulk(&self, work: impl Future<Output = ()> + Send + 'static) {
        drop(self.0.peers.bulk_runtime().spawn(boxed(work)));
    }

    /// Whether a request would leave fewer bytes of its chunk here than there are now.
    fn would_discard(&self, request: &Request) -> bool {
        let kept_bytes = match request {
            Request::Seal(seal) => seal.length,
            Request::Copy(copy) => copy.length,
            Request::Build(build) => build.copy.length,
            Request::Delete(_) => 0,
            Request::Create(_)
            | Request::Append(..)
            | Request::Write(..)
            | Request::Fence(_)
            | Request::Stat(_) => return false,
        };
        self.0.store.stat(request.chunk()).is_some_and(|replica| replica.length > kept_bytes)
    }

    /// Asks this node's replicas. An append reaches them at the first poll, unless the chunk's header has yet to be read.
    async fn answer(&self, request: Request) -> Result<Answer, ChunkError> {
        self.0.store.until_read(request.chunk()).await;
        if self.would_discard(&request) && !self.0.groups.confirm_history().await {
            let reason = "its node has yet to compare its history with the leader's".to_owned();
            let node = self.0.store.node();
            return Err(ChunkError::NotWritable { chunk: request.chunk(), node, reason });
        }
        let (to, answer) = tokio::sync::oneshot::channel();
        let is_fence = matches!(request, Request::Fence(_));
        self.step(Input::Request(request, to));
        match answer.await.expect("the replicas answer everybody") {
            // A replica on a read-only disk never takes an append again. Only a sealed chunk is copied off it.
            Err(missing @ ChunkError::NotFound { chunk, .. }) if is_fence => {
                let report = self.0.store.read_only().report(chunk).await;
                report.map(Answer::Fenced).ok_or(missing)
            }
            answer => answer,
        }
    }

    /// Asks the replicas of a node, this one or another.
    pub(crate) fn ask(
        &self,
        node: NodeId,
        request: Request,
    ) -> BoxFuture<'_, Result<Answer, ChunkError>> {
        Box::pin(async move {
            if node == self.0.store.node() {
                return self.answer(request).await;
            }
            let (chunk, to) = (request.chunk(), (node, request.timeout()));
            let (empty, done) = (Bytes::new(), |()| Answer::Done);
            let answer = match request {
                Request::Create(head) => self.call::<Create>(to, &head, empty).await.map(done),
                Request::Append(at, body) => {
                    self.call::<Append>(to, &at, body).await.map(Answer::Appended)
                }
                Request::Write(head, body) => self.call::<Write>(to, &head, body).await.map(done),
                Request::Fence(head) => {
                    self.call::<Fence>(to, &head, empty).await.map(Answer::Fenced)
                }
                Request::Seal(head) => self.call::<Seal>(to, &head, empty).await.map(done),
                Request::Copy(head) => self.call::<Copy>(to, &head, empty).await.map(done),
                Request::Build(head) => self.call::<Build>(to, &head, empty).await.map(done),
                Request::Delete(head) => self.call::<Delete>(to, &head, empty).await.map(done),
                Request::Stat(head) => self.call::<Stat>(to, &head, empty).await.map(Answer::Found),
            };
            answer.map_err(|error| chunk_error(chunk, node, &error))
        })
    }

    async fn call<M: Method>(
        &self,
        (node, timeout): (NodeId, Duration),
        head: &M::Request,
        body: Bytes,
    ) -> Result<M::Response, CallError> {
        Ok(self.0.peers.call::<M>(node, class(body.len()), head, body, timeout).await?.0)
    }

    /// Has the secondaries write a piece, until all have it or one fails.
    async fn forward(&self, to: &[NodeId], request: &WriteRequest, bytes: &Bytes) {
        let (chunk, offset) = (request.at.chunk, request.offset);
        let calls = to.iter().map(|&node| async move {
            (node, self.ask(node, Request::Write(*request, bytes.clone())).await.map(drop))
        });
        let mut calls: FuturesUnordered<_> = calls.collect();
        while let Some((node, result)) = calls.next().await {
            let has_failed = result.is_err();
            if let Err(error) = &result {
                tracing::warn!(%error, "an append failed; its chunk is given up");
            }
            self.step(Input::Forwarded { chunk, offset, node, result });
            if has_failed {
                return;
            }
        }
    }

    /// Reads from a node's replica, this one's or another's.
    pub(crate) async fn read_from(
        &self,
        node: NodeId,
        request: ReadRequest,
        recorded: Option<FragmentChecksum>,
    ) -> Result<Bytes, ChunkError> {
        if node == self.0.store.node() {
            return self.read(request, recorded).await;
        }
        let encode = |recorded| postcard::to_stdvec(&recorded).expect("numbers can be encoded");
        let body = recorded.map(encode).unwrap_or_default().into();
        let (peers, chunk, asked) = (&self.0.peers, request.at.chunk, request.length as usize);
        let call = peers.call::<Read>(node, class(asked), &request, body, ReadRequest::TIMEOUT);
        let ((), body) = call.await.map_err(|error| chunk_error(chunk, node, &error))?;
        if body.len() != asked {
            let reason = format!("{} bytes came instead of {asked}", body.len());
            return Err(ChunkError::Corrupt { chunk, node, reason });
        }
        Ok(body)
    }

    async fn read(
        &self,
        request: ReadRequest,
        recorded: Option<FragmentChecksum>,
    ) -> Result<Bytes, ChunkError> {
        let ReadRequest { at: At { chunk, version }, offset, length } = request;
        let (end, node) = (offset.saturating_add(length.into()), self.0.store.node());
        if length as usize > 2 * PIECE_BYTES_MAX || end > CHUNK_BYTES_MAX {
            return Err(ChunkError::OutOfRange {
                chunk,
                node,
                length: CHUNK_BYTES_MAX,
                asked: end,
            });
        }
        if let Some(recorded) = recorded {
            self.0.store.check_fragment(chunk, recorded).await?;
        }
        self.0.store.read(chunk, version, offset, length as usize).await
    }

    /// The checksum of the first bytes of a file on a node, this one or another.
    pub(crate) async fn checksum_at(
        &self,
        node: NodeId,
        file: ChunkId,
        length: u64,
    ) -> Result<u32, ChunkError> {
        if node == self.0.store.node() {
            return self.0.store.checksum(file, length).await;
        }
        let answer = self
            .call::<Checksum>((node, ReadRequest::TIMEOUT), &(file, length), Bytes::new())
            .await;
        answer.map_err(|error| chunk_error(file, node, &error))
    }

    /// A part of what a node has, this one or another.
    pub(crate) async fn inventory_of(
        &self,
        node: NodeId,
        request: &InventoryRequest,
    ) -> Result<Option<Inventory>, CallError> {
        if node == self.0.store.node() {
            return Ok(self.0.store.replicas().inventory(request));
        }
        self.0.peers.ask::<GetInventory>(node, request, InventoryRequest::TIMEOUT).await
    }

    /// Those of the files that a node has, this one or another; nothing if it does not answer.
    pub(crate) async fn inspect_at(
        &self,
        node: NodeId,
        files: Vec<ChunkId>,
    ) -> Option<Vec<ReplicaReport>> {
        if node == self.0.store.node() {
            return Some(self.0.store.inspect(files).await);
        }
        self.0.peers.ask::<Inspect>(node, &files, INSPECT_TIMEOUT).await.ok()
    }

    /// Fetches the pieces of a chunk from the sources, every block of it verified where it is read.
    async fn make_copy(&self, request: &CopyRequest) -> Result<(), ChunkError> {
        let read = |source, piece| self.read_paced(request, source, piece, None);
        let piece = |piece| fetch(self.0.store.node(), &request.sources, piece, read).boxed();
        self.write_copy(request, PIECE_BYTES_MAX, &piece).await.map(drop)
    }

    /// Computes a fragment, or a replica from fragments.
    async fn build(&self, request: &BuildRequest) -> Result<(), ChunkError> {
        let node = self.0.store.node();
        let read = |source, piece: ReadRequest| {
            let coded = request.source.coded();
            let recorded = coded.and_then(|coded| coded.checksum_of(piece.at.chunk, source));
            self.read_paced(&request.copy, source, piece, recorded).boxed()
        };
        let piece = |piece| request.piece(node, piece, &read).boxed();
        let copy = self.write_copy(&request.copy, request.cell_bytes as usize, &piece).await?;
        request.verify(node, copy.checksum().await?)
    }

    /// Writes the pieces into a file that is then ready to take its place.
    async fn write_copy<'a>(
        &self,
        request: &CopyRequest,
        piece_bytes: usize,
        piece: &(dyn Fn(ReadRequest) -> BoxFuture<'a, Result<Bytes, ChunkError>> + Sync),
    ) -> Result<Arc<PendingCopy>, ChunkError> {
        let (At { chunk, version }, store) = (request.at, &self.0.store);
        let copy = store.start_copy(chunk, version).await?;
        let mut writing = ready(Ok(())).boxed();
        let is_far = |source: &NodeId| !self.0.peers.distance(*source).is_zero();
        let is_far = request.sources.first().is_some_and(is_far);
        let reads = Vec::from_iter(request.pieces(piece_bytes).map(piece));
        let pieces = stream::iter(reads).buffered(if is_far { FAR_COPY_AHEAD } else { COPY_AHEAD });
        let mut batches = pieces.try_chunks(COPY_AHEAD);
        loop {
            let (written, batch) = tokio::join!(writing, batches.try_next());
            written?;
            let Some(pieces) = batch.map_err(|TryChunksError(_, error)| error)? else { break };
            writing = store.change_copy(copy.clone(), Operation::Append { pieces }).boxed();
        }
        store
            .change_copy(copy.clone(), Operation::Seal { version, length: request.length })
            .await?;
        Ok(copy)
    }

    /// Reads for a copy, no sooner than the node's pace allows unless it is urgent.
    async fn read_paced(
        &self,
        copy: &CopyRequest,
        source: NodeId,
        piece: ReadRequest,
        recorded: Option<FragmentChecksum>,
    ) -> Result<Bytes, ChunkError> {
        if !copy.is_urgent {
            let wait = self.0.pace.lock().take(self.0.began.elapsed(), piece.length.into());
            tokio::time::sleep(wait).await;
        }
        let bytes = self.read_from(source, piece, recorded).await?;
        self.0.copied_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(bytes)
    }

    /// Bytes that this node has copied from others since the process started.
    pub(crate) fn copied_bytes(&self) -> u64 {
        self.0.copied_bytes.load(Ordering::Relaxed)
    }

    /// Enters the chunkserver's methods into the node's router.
    pub(crate) fn register(&self, router: &mut Router) {
        self.route::<Create>(router, |head, _| Request::Create(head), drop);
        self.route::<Append>(router, Request::Append, Answer::appended);
        self.route::<Write>(router, Request::Write, drop);
        self.route::<Fence>(router, |head, _| Request::Fence(head), Answer::fenced);
        self.route::<Seal>(router, |head, _| Request::Seal(head), drop);
        self.route::<Copy>(router, |head, _| Request::Copy(head), drop);
        self.route::<Build>(router, |head, _| Request::Build(head), drop);
        self.route::<Delete>(router, |head, _| Request::Delete(head), drop);
        self.route::<Stat>(router, |head, _| Request::Stat(head), Answer::found);
        router.answer_node(GetInventory, self, async |server, _, request| {
            Ok(server.0.store.replicas().inventory(&request))
        });
        router.answer_node(Inspect, self, async |server, _, files| {
            Ok(server.0.store.inspect(files).await)
        });
        router.answer_node(Checksum, self, async |server, _, (file, length)| {
            server.0.store.checksum(file, length).await.map_err(remote)
        });
        let server = self.clone();
        router.node_call::<Read, _, _>(move |_, request, body| {
            let server = server.clone();
            async move { Ok(((), server.serve(request, body).await.map_err(remote)?)) }
        });
    }

    fn route<M: Method + 'static>(
        &self,
        router: &mut Router,
        request: fn(M::Request, Bytes) -> Request,
        response: fn(Answer) -> M::Response,
    ) {
        let server = self.clone();
        router.node_call::<M, _, _>(move |_, head, body| {
            let server = server.clone();
            async move {
                let answer = server.answer(request(head, body)).await.map_err(remote)?;
                Ok((response(answer), Bytes::new()))
            }
        });
    }
}
