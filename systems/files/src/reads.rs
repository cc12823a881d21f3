//! Reads of the namespace: at this node's replica if it has one, else at a node that has.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_replica::{Consistency, ReadError, Route, RoutedGroup};
use onefold_table::SpaceView;
use onefold_transport::{CallError, Method, Peers, RemoteCode, RemoteError, Router, methods};
use onefold_types::{ChunkId, LogIndex, NodeId};
use quick_cache::sync::Cache;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::api::{FileInfo, FilePath, FilesError};
use crate::commands::DEADLINE;
use crate::durations::{OperationHistograms, Timer};
use crate::lookup::{Found, Lookup};
use crate::namespace::{ChunkRecord, Query};

/// Pause after every holder has failed to answer.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How much longer than a holder's own deadline its answer is waited for.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The shortest time between two looks for a change.
const LOOK_PAUSE: Duration = Duration::from_millis(5);

/// Chunks whose places a node without a replica remembers, and for how long. As with a replica that lags, an old
/// place costs a reader one more attempt and never gives wrong bytes.
const CHUNKS_CACHED_MAX: usize = 16 << 10;
const CHUNK_CACHE_TIME: Duration = Duration::from_secs(10);

methods! {
    /// Reads a state that has at least this entry applied; also answers how far the replica then was.
    149 LookUp "files.look_up" (Arc<Lookup>, Consistency, LogIndex) => (Result<Found, FilesError>, LogIndex), Peer on Cluster;
    /// Answers how a file is once it has another ETag, or after this time.
    150 AwaitChange "files.await_change" (FilePath, String, Duration) => Result<FileInfo, FilesError>, Peer on Cluster;
}

/// The namespace, to readers on this node.
pub(crate) struct Reads {
    group: RoutedGroup,
    peers: Peers,
    histograms: Arc<OperationHistograms>,
    /// The last entry that a linearizable read of this node has seen. No later read shows less, whichever replica
    /// answers it: a request may begin with one such read, and go on with cheaper ones.
    seen: AtomicU64,
    chunks: Cache<ChunkId, (Instant, ChunkRecord)>,
}

impl Reads {
    pub(crate) fn new(
        group: RoutedGroup,
        peers: Peers,
        histograms: Arc<OperationHistograms>,
    ) -> Self {
        Self { group, peers, histograms, seen: 0.into(), chunks: Cache::new(CHUNKS_CACHED_MAX) }
    }

    /// Answers the nodes without a replica.
    pub(crate) fn register(self: &Arc<Self>, router: &mut Router) {
        router.answer_node(LookUp, self, async |reads, _, (lookup, consistency, seen)| {
            let view = reads.while_local(reads.view(consistency, seen)).await.ok_or_else(moved)?;
            // Another holder may be better off.
            if let Err(FilesError::Unavailable { reason }) = view {
                return Err(RemoteError::new(RemoteCode::Unavailable, reason));
            }
            let applied = reads.group.replica().applied();
            let lookup = Arc::into_inner(lookup).expect("nobody else has what was just decoded");
            Ok((view.and_then(|view| lookup.answer(Query(&view))), applied))
        });
        router.answer_node(AwaitChange, self, async |reads, _, (file, etag, timeout)| {
            let until = Instant::now() + timeout;
            reads.while_local(reads.await_change_here(&file, &etag, until)).await.ok_or_else(moved)
        });
    }

    /// Answers a lookup from a state that is as fresh as asked for.
    pub(crate) fn look_up(
        &self,
        lookup: Lookup,
        consistency: Consistency,
    ) -> BoxFuture<'_, Result<Found, FilesError>> {
        Box::pin(self.look_up_on_route(lookup, consistency))
    }

    async fn look_up_on_route(
        &self,
        mut lookup: Lookup,
        consistency: Consistency,
    ) -> Result<Found, FilesError> {
        let _timer = Timer::start(&self.histograms.namespace_reads);
        let seen = LogIndex(self.seen.load(Ordering::Acquire));
        let note_seen = |applied: LogIndex| {
            if consistency == Consistency::Linearizable && applied > seen {
                self.seen.fetch_max(applied.get(), Ordering::AcqRel);
            }
        };
        let until = Instant::now() + DEADLINE;
        loop {
            if let Some(view) = self.while_local(self.view(consistency, seen)).await {
                note_seen(self.group.replica().applied());
                return lookup.answer(Query(&view?));
            }
            let request = (Arc::new(lookup), consistency, seen);
            if let Some((found, applied)) = Box::pin(self.ask::<LookUp>(&request, until)).await? {
                note_seen(applied);
                return found;
            }
            lookup = Arc::into_inner(request.0).expect("a call only borrows its request");
        }
    }

    /// The record of a chunk: the latest, or one that may be older.
    pub(crate) async fn chunk(
        &self,
        chunk: ChunkId,
        is_latest: bool,
    ) -> Result<Option<ChunkRecord>, FilesError> {
        let is_local = self.group.is_local();
        if !is_latest && is_local {
            return Query(&self.group.replica().view()).chunk(chunk);
        }
        let cached = self.chunks.get(&chunk).filter(|(at, _)| at.elapsed() < CHUNK_CACHE_TIME);
        if let Some((_, record)) = cached.filter(|_| !is_latest) {
            return Ok(Some(record));
        }
        let consistency = if is_latest { Consistency::Linearizable } else { Consistency::Local };
        let found = self.look_up(Lookup::Chunk(chunk), consistency).await?;
        let record: Option<ChunkRecord> = found.try_into()?;
        if let Some(record) = record.as_ref().filter(|_| !is_local) {
            self.chunks.insert(chunk, (Instant::now(), record.clone()));
        }
        Ok(record)
    }

    /// How a file is once it has another ETag, or after `timeout`.
    pub(crate) async fn await_change(
        &self,
        file: FilePath,
        etag: String,
        timeout: Duration,
    ) -> Result<FileInfo, FilesError> {
        let until = Instant::now() + timeout;
        loop {
            if let Some(info) = self.while_local(self.await_change_here(&file, &etag, until)).await
            {
                return info;
            }
            let left = until.saturating_duration_since(Instant::now());
            let request = (file.clone(), etag.clone(), left);
            if let Some(info) = self.ask::<AwaitChange>(&request, until + DEADLINE).await? {
                return info;
            }
        }
    }

    /// A state of this node's replica that shows everything acknowledged before the call. For the leader's work:
    /// it fails on a node without a replica.
    pub(crate) async fn own_view(&self) -> Result<SpaceView, FilesError> {
        let _timer = Timer::start(&self.histograms.namespace_reads);
        let view = self.while_local(self.view(Consistency::Linearizable, LogIndex::ZERO)).await;
        view.unwrap_or_else(|| Err(FilesError::Unavailable { reason: moved().message }))
    }

    async fn view(&self, mut wanted: Consistency, seen: LogIndex) -> Result<SpaceView, FilesError> {
        let replica = self.group.replica();
        if wanted != Consistency::Local && replica.applied() < seen {
            wanted = Consistency::Linearizable;
        }
        replica.read(wanted, DEADLINE).await.map_err(read_failed)
    }

    async fn await_change_here(
        &self,
        file: &FilePath,
        etag: &str,
        until: Instant,
    ) -> Result<FileInfo, FilesError> {
        let mut applied = self.group.replica().applied_updates();
        let mut consistency = Consistency::Linearizable;
        loop {
            applied.mark_unchanged();
            let view = self.view(consistency, LogIndex::ZERO).await?;
            let info = Query(&view).file(file.bucket(), file.key())?.info;
            drop(view);
            if info.etag != etag
                || !matches!(tokio::time::timeout_at(until, applied.changed()).await, Ok(Ok(())))
                || Instant::now() >= until
            {
                return Ok(info);
            }
            // What this node has applied is enough to hear of a change soon.
            consistency = Consistency::Local;
            sleep(LOOK_PAUSE).await;
        }
    }

    /// Awaits work on this node's replica; nothing if that is not, or no longer, the one to read.
    async fn while_local<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut route = self.group.route();
        if *route.borrow_and_update() != Route::Local {
            return None;
        }
        tokio::select! {
            biased;
            done = work => Some(done),
            _ = route.changed() => None,
        }
    }

    /// Asks the holders in turn until one answers; nothing as soon as the route is another, as it is when the
    /// holder that was asked has fallen silent.
    async fn ask<M: Method>(
        &self,
        request: &M::Request,
        until: Instant,
    ) -> Result<Option<M::Response>, FilesError> {
        let mut route = self.group.route();
        let Some(holders) = remote(&mut route) else { return Ok(None) };
        let asking = async {
            let mut reason = "no node that holds it is known yet".to_owned();
            while Instant::now() < until {
                for &holder in &*holders {
                    let left = until.saturating_duration_since(Instant::now()) + ANSWER_TIMEOUT;
                    match self.peers.ask::<M>(holder, request, left).await {
                        Ok(answer) => return Ok(Some(answer)),
                        Err(error) if is_overload(&error) => {
                            return Err(FilesError::Overloaded { reason: error.to_string() });
                        }
                        Err(error) => reason = error.to_string(),
                    }
                }
                sleep(RETRY_PAUSE).await;
            }
            Err(FilesError::Unavailable { reason: format!("the group files: {reason}") })
        };
        tokio::select! {
            biased;
            answer = asking => answer,
            _ = route.changed() => Ok(None),
        }
    }
}

fn remote(route: &mut watch::Receiver<Route>) -> Option<Arc<[NodeId]>> {
    match &*route.borrow_and_update() {
        Route::Local => None,
        Route::Remote(holders) => Some(holders.clone()),
    }
}

fn is_overload(error: &CallError) -> bool {
    matches!(error, CallError::Overloaded { .. })
        || error.remote_code() == Some(RemoteCode::Overloaded)
}

fn moved() -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, "this node has no replica of the group files")
}

fn read_failed(error: ReadError) -> FilesError {
    let reason = error.to_string();
    match error {
        ReadError::Overloaded { .. } => FilesError::Overloaded { reason },
        _ => FilesError::Unavailable { reason },
    }
}
