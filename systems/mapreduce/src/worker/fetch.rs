//! Getting the segments of one partition from all map outputs.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use onefold_cipher::{Vault, VaultFile};
use onefold_disk::ScratchPacer;
use onefold_transport::{CallError, Class, Peers, RemoteCode};
use onefold_types::retry::RetryPolicy;
use onefold_worker::try_blocking;
use tokio::time::{Instant, sleep};

use super::folder::Folder;
use super::serve::{FetchRequest, FetchResponse, REQUESTS_MAX};
use super::{FetchManyMethod, FetchMethod};
use crate::api::limits::FETCHES_MAX;
use crate::attempt::{Attempt, Grant, MemoryPool, TaskError};
use crate::job::{MapSource, WorkerId};
use crate::shuffle::{Run, Source, SourceBytes};
use crate::task::{ReduceInput, may_reduce_nothing};

/// How long one piece may take.
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);

/// The input of one reduce task on its way here.
pub(super) struct Fetch {
    pub(super) attempt: Arc<Attempt>,
    pub(super) me: WorkerId,
    pub(super) folder: Folder,
    pub(super) peers: Peers,
    /// How long to try to get at one map output.
    pub(super) retry_timeout: Duration,
    /// Bytes that may still be kept in memory.
    memory: AtomicUsize,
    spool: Spool,
}

/// A segment in the memory of the node's pool.
struct Held {
    memory: Vec<u8>,
    _grant: Grant,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.memory
    }
}

/// One file for all segments that do not fit into memory.
struct Spool {
    file: Arc<VaultFile>,
    pacer: Arc<ScratchPacer>,
    end: AtomicU64,
}

/// A segment, and how many records it has. `None` when it is empty.
type Fetched = Option<(Source, u64)>;

impl Fetch {
    /// A fetch with an empty spool.
    pub(super) async fn open(
        attempt: Arc<Attempt>,
        me: WorkerId,
        folder: Folder,
        peers: Peers,
        retry_timeout: Duration,
    ) -> Result<Self, TaskError> {
        let path = attempt.scratch.join("fetched");
        let spool = try_blocking(TaskError::unfinished, move || {
            let file = Vault::scratch().create_file(&path);
            let file = file.map_err(|source| TaskError::disk("create", &path, source))?;
            let pacer = Arc::new(ScratchPacer::new(&path));
            Ok(Spool { file: Arc::new(file), pacer, end: AtomicU64::new(0) })
        });
        let spool = spool.await?;
        let memory = AtomicUsize::new(attempt.limits.fetch_bytes);
        Ok(Self { attempt, me, folder, peers, retry_timeout, memory, spool })
    }

    /// Fetches a segment from each map output, and keeps those that are not empty.
    pub(super) async fn run(self, sources: &[MapSource]) -> Result<ReduceInput, TaskError> {
        let mut by_worker: BTreeMap<WorkerId, Vec<(u32, MapSource)>> = BTreeMap::new();
        for (map, &source) in (0..).zip(sources) {
            by_worker.entry(source.worker).or_default().push((map, source));
        }
        // Each reducer begins at another worker, or all would ask the same one at once.
        let mut groups: Vec<_> = by_worker.into_values().collect();
        let first = self.attempt.task.index as usize % groups.len().max(1);
        groups.rotate_left(first);
        let fetches = futures::stream::iter(groups).map(|maps| self.segments(maps));
        let mut fetched: Vec<_> = fetches.buffer_unordered(FETCHES_MAX).try_concat().await?;
        fetched.sort_by_key(|(source, _)| source.origin);
        let records = fetched.iter().fold(0, |sum, (_, records)| records.saturating_add(sum));
        let segments = fetched.into_iter().map(|(source, _)| source).collect();
        let reduces_nothing =
            may_reduce_nothing(&self.attempt, records) && self.are_all_empty(sources).await?;
        Ok(ReduceInput { segments, records, reduces_nothing })
    }

    /// Whether no map output has a record, for any partition.
    async fn are_all_empty(&self, sources: &[MapSource]) -> Result<bool, TaskError> {
        for (map, &source) in (0..).zip(sources) {
            self.attempt.stop.check()?;
            if !self.is_empty(map, source).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn is_empty(&self, map: u32, source: MapSource) -> Result<bool, TaskError> {
        if source.worker == self.me {
            let path = self.folder.map_output(self.attempt.job, map, source.attempt);
            let is_empty =
                try_blocking(TaskError::unfinished, move || Ok(Run::open(&path)?.is_empty())).await;
            self.attempt.stop.note_activity();
            return is_empty.map_err(|error| lost(map, &error));
        }
        let own = self.request(map, source, 0);
        let partitions = 0..self.attempt.reduces;
        let requests =
            Vec::from_iter(partitions.map(|partition| FetchRequest { partition, ..own }));
        let mut left = requests.as_slice();
        while let Some(&first) = left.first() {
            let responses = match self.pieces(&left[..left.len().min(REQUESTS_MAX)]).await {
                Some((responses, _)) => responses,
                None => vec![self.piece(first).await?.0],
            };
            if responses.iter().any(|response| response.length > 0) {
                return Ok(false);
            }
            left = &left[responses.len()..];
        }
        Ok(true)
    }

    /// The segments that are not empty of one worker's map outputs. Small ones share a call.
    async fn segments(&self, maps: Vec<(u32, MapSource)>) -> Result<Vec<(Source, u64)>, TaskError> {
        let (mut fetched, mut left) = (Vec::new(), maps.as_slice());
        let mut asks_for_many = true;
        while let Some(&(map, source)) = left.first() {
            self.attempt.stop.check()?;
            if source.worker == self.me {
                fetched.extend(self.local_segment(map, source).await?);
                left = &left[1..];
                continue;
            }
            let many = if asks_for_many { self.first_pieces(left).await } else { None };
            asks_for_many = many.is_some();
            let (responses, mut bytes) = match many {
                Some(answer) => answer,
                None => {
                    let (response, bytes) = self.piece(self.request(map, source, 0)).await?;
                    (vec![response], bytes)
                }
            };
            for (&(map, source), &response) in left.iter().zip(&responses) {
                if response.length > 0 {
                    let length = usize::try_from(response.length).unwrap_or(usize::MAX);
                    let first = bytes.split_to(length.min(bytes.len()));
                    let bytes = self.rest(map, source, response, first).await?;
                    self.attempt.count("shuffled_bytes", response.length);
                    fetched.push((Source { bytes, origin: Some(map) }, response.records));
                }
            }
            left = &left[responses.len()..];
        }
        Ok(fetched)
    }

    /// The beginnings of the first few of one worker's segments.
    async fn first_pieces(&self, maps: &[(u32, MapSource)]) -> Option<(Vec<FetchResponse>, Bytes)> {
        let maps = maps.iter().take(REQUESTS_MAX);
        let requests: Vec<_> = maps.map(|&(map, source)| self.request(map, source, 0)).collect();
        self.pieces(&requests).await
    }

    /// Answers to the first few of some requests to one worker. `None` after any failure, as with a
    /// worker of 0.2.0: [`piece`](Self::piece) then tries again and tells which output is lost.
    async fn pieces(&self, requests: &[FetchRequest]) -> Option<(Vec<FetchResponse>, Bytes)> {
        let node = requests.first()?.worker.node;
        let requests = requests.to_vec();
        let (body, timeout) = (Bytes::new(), self.retry_timeout);
        let call = self.peers.call::<FetchManyMethod>(node, Class::Bulk, &requests, body, timeout);
        let (responses, bytes) = call.await.ok()?;
        self.attempt.stop.note_activity();
        (1..=requests.len()).contains(&responses.len()).then_some((responses, bytes))
    }

    fn request(&self, map: u32, source: MapSource, offset: u64) -> FetchRequest {
        let MapSource { worker, attempt } = source;
        let (job, partition) = (self.attempt.job, self.attempt.task.index);
        FetchRequest { worker, job, map, attempt, partition, offset }
    }

    /// What this node made itself is read where it lies.
    async fn local_segment(&self, map: u32, source: MapSource) -> Result<Fetched, TaskError> {
        let path = self.folder.map_output(self.attempt.job, map, source.attempt);
        let partition = self.attempt.task.index;
        let found = try_blocking(TaskError::unfinished, move || {
            let segment = Run::open(&path)?.segment(partition)?;
            Ok((path, segment))
        });
        let (path, segment) = found.await.map_err(|error| lost(map, &error))?;
        self.attempt.stop.note_activity();
        if segment.length == 0 {
            return Ok(None);
        }
        self.attempt.count("local_shuffle_bytes", segment.length);
        let (offset, length) = (segment.offset, segment.length);
        let bytes = SourceBytes::Path { path, offset, length };
        Ok(Some((Source { bytes, origin: Some(map) }, segment.records)))
    }

    /// All pieces of a segment, in memory if there is room, else in the spool.
    async fn rest(
        &self,
        map: u32,
        source: MapSource,
        expected: FetchResponse,
        first: Bytes,
    ) -> Result<SourceBytes, TaskError> {
        let length = expected.length;
        let in_memory = self.reserve(length);
        let mut memory = Vec::with_capacity(in_memory.as_ref().map_or(0, Grant::bytes));
        let spooled = match in_memory {
            Some(_) => 0,
            None => self.spool.end.fetch_add(length, Ordering::Relaxed),
        };
        let (mut piece, mut offset) = (first, 0);
        loop {
            let bytes = piece.len() as u64;
            if bytes == 0 || offset + bytes > length {
                let reason = "its worker sent more or less than there is".to_owned();
                return Err(TaskError::Fetch { map, reason });
            }
            if in_memory.is_some() {
                memory.extend_from_slice(&piece);
            } else {
                let (file, at) = (self.spool.file.clone(), spooled + offset);
                let pacer = self.spool.pacer.clone();
                let scratch = self.attempt.scratch.clone();
                try_blocking(TaskError::unfinished, move || {
                    let written = file.write_all_at(&piece, at);
                    let written = written.and_then(|()| pacer.wrote(file.raw(), bytes));
                    written.map_err(|error| TaskError::disk("write in", &scratch, error))
                })
                .await?;
            }
            offset += bytes;
            if offset == length {
                break;
            }
            let (response, next) = self.piece(self.request(map, source, offset)).await?;
            if response != expected {
                let reason = "it changed while it was fetched".to_owned();
                return Err(TaskError::Fetch { map, reason });
            }
            piece = next;
        }
        Ok(match in_memory {
            Some(grant) => SourceBytes::Memory(Bytes::from_owner(Held { memory, _grant: grant })),
            None => SourceBytes::File { file: self.spool.file.clone(), offset: spooled, length },
        })
    }

    /// Takes so many bytes from what may be kept in memory.
    fn reserve(&self, length: u64) -> Option<Grant> {
        let length = usize::try_from(length).ok()?;
        let mut grant = MemoryPool::of_node().grant(0);
        grant.resize(length).then_some(())?;
        let take = |left: usize| left.checked_sub(length);
        self.memory.try_update(Ordering::Relaxed, Ordering::Relaxed, take).ok().map(|_| grant)
    }

    async fn piece(&self, request: FetchRequest) -> Result<(FetchResponse, Bytes), TaskError> {
        let deadline = Instant::now() + self.retry_timeout;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        loop {
            self.attempt.stop.check()?;
            let call = self.peers.call::<FetchMethod>(
                request.worker.node,
                Class::Bulk,
                &request,
                Bytes::new(),
                PIECE_TIMEOUT,
            );
            match call.await {
                Ok(answer) => {
                    self.attempt.stop.note_activity();
                    return Ok(answer);
                }
                Err(error) if is_permanent(&error) || Instant::now() >= deadline => {
                    return Err(TaskError::Fetch { map: request.map, reason: error.to_string() });
                }
                Err(_) => sleep(backoff.next_pause()).await,
            }
        }
    }
}

/// Whether asking the same worker again cannot help.
fn is_permanent(error: &CallError) -> bool {
    matches!(
        error.remote_code(),
        Some(RemoteCode::NotFound | RemoteCode::Corrupt | RemoteCode::Invalid)
    )
}

fn lost(map: u32, error: &TaskError) -> TaskError {
    TaskError::Fetch { map, reason: error.to_string() }
}
