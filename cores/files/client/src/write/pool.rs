//! The open chunks of a node's writers: a few that small files share, and one for each big file.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use futures_channel::oneshot;
use futures_util::future::BoxFuture;
use lock_api::{Mutex, MutexGuard};
use onefold_files_api::FilesError;
use onefold_files_api::content::Extent;
use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_files_chunkserver::{ChunkError, Request};
use onefold_files_host::{Grant, Host};
use onefold_types::ChunkId;
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::retry::RetryPolicy;

use super::stripes;
use super::{Allocator, Lock};

/// Most chunks that wait for small files or the next big one.
const SHARED_MAX: usize = 4;

/// Another shared chunk is opened when so many appends are under way in each.
const APPENDS_MAX: usize = 16;

/// Chunks that are tried for one piece.
const ATTEMPTS_MAX: u32 = 6;

/// The pauses between two attempts.
const RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(20), Duration::from_secs(1));

/// The open chunks of one node's writers. Cheap to clone.
#[derive(Clone)]
pub struct ChunkPool<A: Allocator>(Arc<Inner<A>>);

struct Inner<A: Allocator> {
    master: A,
    state: Mutex<Lock<A>, State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) stripes: stripes::State,
    shared: Vec<Shared>,
    /// Chunks that writers have for themselves.
    owned: BTreeSet<ChunkId>,
    /// Further pools of this node.
    others: usize,
    /// While a shared chunk is allocated: who waits for that, until these are dropped.
    allocating: Option<Vec<oneshot::Sender<()>>>,
}

impl State {
    fn has_its_share(&self) -> bool {
        self.shared.len() * (1 + self.others) >= SHARED_MAX
    }
}

struct Shared {
    chunk: OpenChunk,
    /// Appends under way.
    appends: usize,
}

/// An open chunk, and how much of it this node has used.
#[derive(Clone, Copy, Debug)]
struct OpenChunk {
    grant: Grant,
    used: u64,
}

impl OpenChunk {
    fn id(&self) -> ChunkId {
        self.grant.at.chunk
    }

    /// Counts a piece in, if there is room for it.
    fn reserve(&mut self, bytes: usize) -> bool {
        let fits = self.used + bytes as u64 <= CHUNK_BYTES_MAX;
        if fits {
            self.used += bytes as u64;
        }
        fits
    }

    fn has_room(&self) -> bool {
        self.used + PIECE_BYTES_MAX as u64 <= CHUNK_BYTES_MAX
    }
}

impl<A: Allocator> ChunkPool<A> {
    /// A pool without chunks.
    pub fn new(master: A) -> Self {
        Self(Arc::new(Inner { master, state: Mutex::default() }))
    }

    pub(super) fn host(&self) -> &A::Host {
        self.0.master.host()
    }

    pub(super) fn master(&self) -> &A {
        &self.0.master
    }

    pub(super) fn state(&self) -> MutexGuard<'_, Lock<A>, State> {
        self.0.state.lock()
    }

    /// Has the leader seal a chunk, and does not wait for that.
    pub(super) fn seal(&self, chunk: ChunkId) {
        let master = self.0.master.clone();
        self.0.master.host().spawn(async move {
            if let Err(error) = master.seal(chunk).await {
                master.host().info(format_args!(
                    "a chunk will be sealed when its lease ends chunk={chunk} error={error}"
                ));
            }
        });
    }

    /// Runs a write to a chunk as a task, which goes on whether or not its writer waits for it.
    pub(super) fn detach(
        &self,
        chunk: ChunkId,
        write: BoxFuture<'static, Result<Extent, ChunkError>>,
    ) -> impl Future<Output = Result<Extent, ChunkError>> + use<A> {
        let ((done, written), node) = (oneshot::channel(), self.host().node());
        self.host().spawn(async move { drop(done.send(write.await)) });
        let stopped =
            move |_| Err(ChunkError::Unreachable { chunk, node, reason: "the node stops".into() });
        async move { written.await.unwrap_or_else(stopped) }
    }

    /// Tells it that its node has so many further pools. Together they open about as many chunks for small files
    /// as one would, since only appends to the same chunk share a sync.
    pub fn share_node_with(&self, others: usize) {
        self.state().others = others;
    }

    /// Whether no writer has this pool.
    pub fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    /// Open chunks that writers of this node use: their leases are to be renewed.
    pub fn writing(&self) -> Vec<ChunkId> {
        let state = self.state();
        let shared = state.shared.iter().map(|shared| shared.chunk.id());
        shared
            .chain(state.owned.iter().copied())
            .chain(state.stripes.open.iter().copied())
            .collect()
    }

    /// How many chunks writers have for themselves.
    pub(super) fn large_writers(&self) -> usize {
        let state = self.state();
        state.owned.len() + state.stripes.taken()
    }

    /// Appends a piece to one chunk.
    pub(super) async fn append_to(&self, grant: Grant, bytes: Bytes) -> Result<Extent, ChunkError> {
        let (Grant { at, primary }, length) = (grant, bytes.len());
        let answer = self.0.master.host().ask(primary, Request::Append(at, bytes)).await;
        if matches!(answer, Err(ChunkError::Unreachable { .. })) {
            self.retire_shared_beside(at.chunk);
        }
        let offset = answer?.appended();
        let end = offset + length as u64;
        if length == 0 || end > CHUNK_BYTES_MAX {
            let reason = format!("{length} bytes were placed at {offset}");
            return Err(ChunkError::NotWritable { chunk: at.chunk, node: primary, reason });
        }
        Ok(Extent { chunk: at.chunk, offset: offset as u32, length: length as u32 })
    }

    /// Appends a small file's bytes to whichever shared chunk is free.
    pub(super) async fn append_shared(&self, bytes: Bytes) -> Result<Extent, FilesError> {
        let mut backoff = RETRIES.backoff();
        let mut problem = None;
        for _ in 0..ATTEMPTS_MAX {
            let grant = self.pick_shared(bytes.len()).await?;
            let use_of = SharedUse { pool: self, chunk: grant.at.chunk };
            match self.append_to(grant, bytes.clone()).await {
                Ok(extent) => return Ok(extent),
                Err(error) => problem = Some(error),
            }
            drop(use_of);
            self.retire(grant.at.chunk);
            self.0.master.host().sleep(backoff.next_pause()).await;
        }
        Err(problem.expect("at least one attempt is made").into())
    }

    async fn pick_shared(&self, bytes: usize) -> Result<Grant, FilesError> {
        if let Some(grant) = self.try_shared(bytes, APPENDS_MAX) {
            return Ok(grant);
        }
        let _turn = self.turn_to_allocate().await;
        if let Some(grant) = self.try_shared(bytes, APPENDS_MAX) {
            return Ok(grant);
        }
        if self.state().has_its_share()
            && let Some(grant) = self.try_shared(bytes, usize::MAX)
        {
            return Ok(grant);
        }
        let grant = self.0.master.allocate().await?;
        let chunk = OpenChunk { grant, used: bytes as u64 };
        self.state().shared.push(Shared { chunk, appends: 1 });
        Ok(grant)
    }

    /// Waits until nobody else allocates a shared chunk: that one may do for all who waited.
    async fn turn_to_allocate(&self) -> Allocating<'_, A> {
        loop {
            let (wake, woken) = oneshot::channel();
            match &mut self.state().allocating {
                Some(waiting) => waiting.push(wake),
                free => {
                    *free = Some(Vec::new());
                    return Allocating(self);
                }
            }
            let _ = woken.await;
        }
    }

    /// The least busy shared chunk with room, if one has fewer appends under way than this.
    fn try_shared(&self, bytes: usize, busy: usize) -> Option<Grant> {
        let mut state = self.state();
        let free = state.shared.iter_mut().filter(|shared| shared.appends < busy);
        let mut free: Vec<_> = free.collect();
        free.sort_by_key(|shared| shared.appends);
        let found = free.into_iter().find(|shared| shared.chunk.clone().reserve(bytes))?;
        found.chunk.reserve(bytes);
        found.appends += 1;
        Some(found.chunk.grant)
    }

    fn end_shared(&self, chunk: ChunkId) {
        let mut state = self.state();
        let Some(place) = state.shared.iter().position(|shared| shared.chunk.id() == chunk) else {
            return;
        };
        let shared = &mut state.shared[place];
        shared.appends -= 1;
        if shared.appends == 0 && !shared.chunk.has_room() {
            state.shared.swap_remove(place);
            drop(state);
            self.seal(chunk);
        }
    }

    /// A chunk for one writer alone: an idle one, or a new one.
    pub(super) async fn take(&self) -> Result<OwnedChunk<A>, FilesError> {
        let idle = {
            let mut state = self.state();
            let idle = state.shared.iter().position(|shared| shared.appends == 0);
            let chunk = idle.map(|place| state.shared.swap_remove(place).chunk);
            state.owned.extend(chunk.map(|chunk| chunk.id()));
            chunk
        };
        let pool = self.clone();
        if let Some(chunk) = idle {
            return Ok(OwnedChunk { pool, chunk });
        }
        let grant = self.0.master.allocate().await?;
        self.state().owned.insert(grant.at.chunk);
        Ok(OwnedChunk { pool, chunk: OpenChunk { grant, used: 0 } })
    }

    /// Takes back what a writer does not need any more, unless it was retired.
    fn give_back(&self, chunk: OpenChunk) {
        let mut state = self.state();
        if !state.owned.remove(&chunk.id()) {
            return;
        }
        if chunk.has_room() && state.shared.len() < SHARED_MAX {
            state.shared.push(Shared { chunk, appends: 0 });
            return;
        }
        drop(state);
        self.seal(chunk.id());
    }

    /// A chunk in which an append failed: nobody uses it again.
    pub(super) fn retire(&self, chunk: ChunkId) {
        let known = {
            let mut state = self.state();
            let before = state.shared.len();
            state.shared.retain(|shared| shared.chunk.id() != chunk);
            state.owned.remove(&chunk) || state.shared.len() < before
        };
        if known {
            self.seal(chunk);
        }
    }

    /// A replica of this chunk does not answer. Its node may hold the other shared chunks too, and a writer that
    /// tried them in turn would wait for it each time. A chunk that is retired already tells nothing new.
    pub(super) fn retire_shared_beside(&self, failed: ChunkId) {
        if !self.writing().contains(&failed) {
            return;
        }
        self.retire_idle_coded();
        let shared: Vec<_> = self.state().shared.iter().map(|shared| shared.chunk.id()).collect();
        shared.into_iter().filter(|chunk| *chunk != failed).for_each(|chunk| self.retire(chunk));
    }

    /// Appends a piece to a new chunk after the append to the last one failed; answers the chunk
    /// that took it.
    pub(super) async fn append_elsewhere(
        &self,
        bytes: Bytes,
        mut problem: ChunkError,
    ) -> Result<(Extent, OwnedChunk<A>), FilesError> {
        let mut backoff = RETRIES.backoff();
        for _ in 1..ATTEMPTS_MAX {
            self.0.master.host().sleep(backoff.next_pause()).await;
            let mut chunk = self.take().await?;
            let Some(grant) = chunk.reserve(bytes.len()) else { continue };
            match self.append_to(grant, bytes.clone()).await {
                Ok(extent) => return Ok((extent, chunk)),
                Err(error) => {
                    problem = error;
                    chunk.retire();
                }
            }
        }
        Err(problem.into())
    }
}

/// The turn to allocate a shared chunk.
struct Allocating<'a, A: Allocator>(&'a ChunkPool<A>);

impl<A: Allocator> Drop for Allocating<'_, A> {
    fn drop(&mut self) {
        self.0.state().allocating = None;
    }
}

/// An append to a shared chunk that is under way.
struct SharedUse<'a, A: Allocator> {
    pool: &'a ChunkPool<A>,
    chunk: ChunkId,
}

impl<A: Allocator> Drop for SharedUse<'_, A> {
    fn drop(&mut self) {
        self.pool.end_shared(self.chunk);
    }
}

/// A chunk that one writer has for itself; the pool gets it back when it is dropped.
pub struct OwnedChunk<A: Allocator> {
    pool: ChunkPool<A>,
    chunk: OpenChunk,
}

impl<A: Allocator> OwnedChunk<A> {
    pub(super) fn id(&self) -> ChunkId {
        self.chunk.id()
    }

    /// Whether this node is its primary.
    pub(super) fn is_local(&self) -> bool {
        self.chunk.grant.primary == self.pool.host().node()
    }

    /// Whether appends to it did not fail so far.
    pub(super) fn is_good(&self) -> bool {
        self.pool.state().owned.contains(&self.id())
    }

    /// Counts a piece in, and answers where to append it; `None` when there is no room for it.
    pub(super) fn reserve(&mut self, bytes: usize) -> Option<Grant> {
        self.chunk.reserve(bytes).then_some(self.chunk.grant)
    }

    /// An append failed: nobody uses the chunk again.
    pub(super) fn retire(self) {
        self.pool.retire(self.chunk.id());
    }
}

impl<A: Allocator> Drop for OwnedChunk<A> {
    fn drop(&mut self) {
        self.pool.give_back(self.chunk);
    }
}
