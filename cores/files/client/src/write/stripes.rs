//! Coding while writing: whole stripes go straight to the holders of a chunk's fragments.
//!
//! There is no primary, since one writer at a time has the chunk and numbers its stripes. A stripe counts when all
//! K + M holders have synced their cells, so one fenced holder ends the chunk. No stripe is written twice: after a
//! failure its bytes go into another chunk.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::pin::pin;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;

use bytes::Bytes;
use futures_channel::oneshot;
use futures_util::future::{select, try_join_all};
use onefold_files_api::content::Extent;
use onefold_files_chunkserver::{At, ChunkError, Request, WriteRequest};
use onefold_files_erasure::interpolate_into;
use onefold_files_host::Host;
use onefold_files_layout::{Coded, Layout};
use onefold_types::ChunkId;

use super::retained::Retained;
use super::{Allocator, ChunkPool, Lock};

/// Most writers of a node that code at once, each with some stripes in memory. Further ones write copies.
const WRITERS_MAX: usize = 32;

/// Most coded chunks of a pool that wait for the next writer.
const IDLE_MAX: usize = 8;

/// For how long copies are written after the master gave no coded chunk.
const REFUSED_FOR: Duration = Duration::from_secs(5);

/// How long the first stripe of a [`Batch`] waits for the others.
const BATCH_TIME_MAX: Duration = Duration::from_millis(250);

/// Counts the writers of a node that code. Cheap to clone.
#[derive(Clone, Default)]
pub struct StripeWriters(Arc<Turn>);

/// Each clone is the turn of one writer.
type Turn = Arc<()>;

impl StripeWriters {
    fn turn(&self) -> Option<Turn> {
        Some(Turn::clone(&self.0)).filter(|turn| Arc::strong_count(turn) <= WRITERS_MAX + 1)
    }
}

/// The coded chunks of a pool.
#[derive(Default)]
pub(super) struct State {
    /// All in which no write has failed.
    pub(super) open: BTreeSet<ChunkId>,
    /// Those that no writer has, with the stripes that they hold.
    idle: Vec<(Layout, u64)>,
    /// Data cells in a stripe of the last chunk: a shorter file need not ask for one.
    cells: usize,
    refused_until: Duration,
}

impl State {
    /// How many of them writers have.
    pub(super) fn taken(&self) -> usize {
        self.open.len() - self.idle.len()
    }
}

impl<A: Allocator> ChunkPool<A> {
    async fn take_coded(&self) -> Option<CodedChunk<A>> {
        let idle = self.state().stripes.idle.pop();
        let found = match idle {
            Some(idle) => Some(idle),
            // If the master cannot be reached, the allocation of copies says so.
            None => self.master().allocate_coded().await.ok().flatten().map(|it| (it, 0)),
        };
        let now = self.host().now();
        let state = &mut self.state().stripes;
        let Some((layout, stripes)) = found else {
            state.refused_until = now + REFUSED_FOR;
            return None;
        };
        state.open.insert(layout.chunk);
        state.cells = layout.files_needed();
        Some(CodedChunk { pool: self.clone(), layout, stripes: stripes.into() })
    }

    /// What made one write fail would most likely do the same in these.
    pub(super) fn retire_idle_coded(&self) {
        let idle = core::mem::take(&mut self.state().stripes.idle);
        for (layout, _) in idle {
            self.state().stripes.open.remove(&layout.chunk);
            self.seal(layout.chunk);
        }
    }
}

/// An open coded chunk. The pool gets it back when its writer and all writes to it have ended.
struct CodedChunk<A: Allocator> {
    pool: ChunkPool<A>,
    layout: Layout,
    /// Stripes that were begun.
    stripes: AtomicU64,
}

impl<A: Allocator> CodedChunk<A> {
    fn coded(&self) -> Coded<'_> {
        self.layout.coded().expect("the master has given a coded chunk")
    }

    fn takes_more(&self) -> bool {
        let geometry = self.coded().geometry();
        self.stripes.load(Ordering::Relaxed) * geometry.stripe_bytes() < geometry.length
            && self.pool.state().stripes.open.contains(&self.layout.chunk)
    }

    async fn write(&self, stripe: u64, cells: Vec<Bytes>) -> Result<Extent, ChunkError> {
        let (coded, data) = (self.coded(), &Vec::from_iter(cells.into_iter().enumerate()));
        assert_eq!(data.len(), coded.coding.code.data(), "only whole stripes are written");
        let offset = stripe * u64::from(coded.coding.cell_bytes);
        let write = |index: usize| async move {
            let parity = || A::Host::make_cell(|cell| interpolate_into(data, index, cell));
            let cell = data.get(index).map_or_else(parity, |it| it.1.clone());
            let at = At { chunk: coded.file(index), version: coded.record.version };
            let request = Request::Write(WriteRequest { at, offset }, cell);
            self.pool.host().ask(coded.holder(index), request).await
        };
        if let Err(error) = try_join_all(coded.indexes().map(write)).await {
            if matches!(error, ChunkError::Unreachable { .. }) {
                self.pool.retire_shared_beside(coded.chunk);
            }
            self.pool.state().stripes.open.remove(&coded.chunk);
            self.pool.retire_idle_coded();
            return Err(error);
        }
        let length = coded.geometry().stripe_bytes();
        Ok(Extent { chunk: coded.chunk, offset: (stripe * length) as u32, length: length as u32 })
    }
}

impl<A: Allocator> Drop for CodedChunk<A> {
    fn drop(&mut self) {
        let takes_more = self.takes_more();
        let mut state = self.pool.state();
        if takes_more && state.stripes.idle.len() < IDLE_MAX {
            return state.stripes.idle.push((self.layout.clone(), *self.stripes.get_mut()));
        }
        state.stripes.open.remove(&self.layout.chunk);
        drop(state);
        self.pool.seal(self.layout.chunk);
    }
}

/// What becomes of the pieces that a writer has gathered.
pub(super) enum Next {
    /// They wait for more.
    Gather,
    /// So many of them are a stripe.
    Stripe(usize),
    /// They go into a chunk with copies.
    Copy,
}

/// Stripes that share a sync (group commit). The first one is sent last: a holder writes nothing behind a gap, so it
/// then writes all at once. Cells that came in order would each find the file idle, and get a sync of their own.
struct Batch {
    stripes: usize,
    /// The first stripe waits until this is dropped.
    _open: oneshot::Sender<()>,
}

/// One writer's way to coded chunks.
pub(super) struct Striper<A: Allocator> {
    writers: StripeWriters,
    turn: Option<Turn>,
    chunk: Option<Arc<CodedChunk<A>>>,
    batch: Option<Batch>,
}

impl<A: Allocator> Striper<A> {
    pub(super) fn new(writers: StripeWriters) -> Self {
        Self { writers, turn: None, chunk: None, batch: None }
    }

    /// Decides on so many full cells, and has a chunk ready if they make a stripe.
    pub(super) async fn next(&mut self, pool: &ChunkPool<A>, gathered: usize) -> Next {
        self.chunk.take_if(|chunk| !chunk.takes_more());
        if self.chunk.is_none() {
            let State { cells, refused_until, .. } = pool.state().stripes;
            let turn = self.turn.take().or_else(|| self.writers.turn());
            self.turn = turn.filter(|_| refused_until <= pool.host().now());
            match self.turn {
                None => return Next::Copy,
                Some(_) if gathered < cells.max(2) => return Next::Gather,
                Some(_) => self.chunk = pool.take_coded().await.map(Arc::new),
            }
        }
        match self.chunk.as_ref().map(|chunk| chunk.layout.files_needed()) {
            Some(cells) if gathered >= cells => Next::Stripe(cells),
            Some(_) => Next::Gather,
            None => Next::Copy,
        }
    }

    /// Whether its chunk takes a stripe.
    pub(super) fn is_ready(&self) -> bool {
        self.chunk.as_ref().is_some_and(|chunk| chunk.takes_more())
    }

    /// Begins the write of a stripe, in a batch of up to `batch_max`. It goes on if its writer goes away, since the
    /// next stripes lie behind it.
    pub(super) fn write(
        &mut self,
        cells: Retained<Lock<A>>,
        batch_max: usize,
    ) -> (ChunkId, impl Future<Output = Result<Extent, ChunkError>> + use<A>) {
        let owned = self.chunk.clone().expect("`next` has found a chunk");
        let (pool, chunk) = (owned.pool.clone(), owned.layout.chunk);
        let stripe = owned.stripes.fetch_add(1, Ordering::Relaxed);
        let mut batch_ended = None;
        let mut batch = self.batch.take().unwrap_or_else(|| {
            let (_open, ended) = oneshot::channel();
            batch_ended = Some(ended);
            Batch { stripes: 0, _open }
        });
        batch.stripes += 1;
        // The last stripe ends the batch as it leaves, so that the first one follows it.
        let is_last = batch.stripes >= batch_max || !owned.takes_more();
        self.batch = Some(batch);
        let full = self.batch.take_if(|_| is_last);
        let write = async move {
            drop(full);
            if let Some(ended) = batch_ended {
                select(ended, pin!(owned.pool.host().sleep(BATCH_TIME_MAX))).await;
            }
            let written = owned.write(stripe, cells.pieces()).await;
            if written.is_ok() {
                cells.release();
            }
            written
        };
        (chunk, pool.detach(chunk, Box::pin(write)))
    }

    /// Lets the stripes that were begun go to the disks, without waiting for more.
    pub(super) fn end_batch(&mut self) {
        self.batch = None;
    }
}
