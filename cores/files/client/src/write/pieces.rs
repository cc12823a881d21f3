//! From pieces of a file to extents in chunks.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, FutureExt, poll_immediate, ready};
use futures_util::stream::FuturesOrdered;
use onefold_files_api::FilesError;
use onefold_files_api::content::{Content, Extent};
use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_files_chunkserver::ChunkError;
use onefold_files_host::Host;
use onefold_types::ChunkId;

use super::confirm::{Unconfirmed, confirm};
use super::held::{HeldChunks, Holder};
use super::pool::{ChunkPool, OwnedChunk};
use super::retained::Retained;
use super::stripes::{Next, StripeWriters, Striper};
use super::{Allocator, Lock};

/// Pieces that the large files of a pool together have on their way to disk, and that each of them has at least.
/// What waits at a disk shares its next sync.
const PIECES_AHEAD: usize = 24;
const PIECES_AHEAD_MIN: usize = 4;

/// Two batches. More would save few syncs, and each new buffer costs its page faults.
const STRIPES_AHEAD_MAX: usize = 8;

/// Pieces of one file that may be overtaken on their way to a primary on another node. Each makes more
/// extents, which all have to fit into one command, so further pieces go there one at a time.
pub(super) const OVERTAKEN_MAX: usize = 10_000;

/// An append that began no longer ago than this confirms its chunk: every replica acknowledged it since.
/// A short write so commits without asking the replicas again.
const CONFIRMED_FOR: Duration = Duration::from_secs(1);

type Append<L> = BoxFuture<'static, (Retained<L>, ChunkId, Result<Extent, ChunkError>)>;

/// Writes pieces behind each other, and holds their chunks until it is dropped.
pub struct PieceWriter<A: Allocator> {
    pool: ChunkPool<A>,
    chunk: Option<OwnedChunk<A>>,
    /// The chunk before, as long as appends to it are under way.
    full: Option<OwnedChunk<A>>,
    appends: FuturesOrdered<Append<Lock<A>>>,
    content: Content,
    holder: Holder<Lock<A>>,
    /// When the last append began (that of a small file: ended), for each chunk in which none failed.
    appended_at: BTreeMap<ChunkId, Duration>,
    /// Pieces that lie behind a later one in their chunk.
    overtaken: usize,
    striper: Option<Striper<A>>,
    /// Pieces that wait for the rest of their stripe.
    gathered: Vec<Bytes>,
}

impl<A: Allocator> PieceWriter<A> {
    /// A writer that has written nothing yet.
    pub fn new(pool: ChunkPool<A>, held: &HeldChunks<Lock<A>>) -> Self {
        let (chunk, full, appends) = (None, None, FuturesOrdered::new());
        let (content, holder, appended_at) = (Content::default(), held.holder(), BTreeMap::new());
        Self {
            pool,
            chunk,
            full,
            appends,
            content,
            holder,
            appended_at,
            overtaken: 0,
            striper: None,
            gathered: Vec::new(),
        }
    }

    /// The same writer, which codes whole stripes at once where the master has a code for them.
    #[must_use]
    pub fn coding(self, writers: StripeWriters) -> Self {
        Self { striper: Some(Striper::new(writers)), ..self }
    }

    /// Takes over what another writer of the same file has stored; pieces go behind it.
    ///
    /// # Errors
    /// When one of its chunks has no replica on a running node.
    pub async fn adopt(&mut self, extents: &[Extent]) -> Result<(), Unconfirmed> {
        extents.iter().for_each(|extent| self.add(*extent));
        confirm(self.pool.host(), extents).await
    }

    /// Goes on in this chunk, or in a new one of its own if an append to it has failed.
    pub async fn go_on(&mut self, chunk: Option<OwnedChunk<A>>) -> Result<(), FilesError> {
        self.chunk = match chunk.filter(OwnedChunk::is_good) {
            Some(chunk) => Some(chunk),
            None => Some(self.pool.take().await?),
        };
        Ok(())
    }

    /// The chunk in which the next piece would lie.
    pub fn take_chunk(&mut self) -> Option<OwnedChunk<A>> {
        self.chunk.take()
    }

    /// Starts the append of a piece, once there are not too many under way.
    pub async fn submit(&mut self, piece: Bytes) -> Result<(), FilesError> {
        assert!(piece.len() <= PIECE_BYTES_MAX, "a piece is not longer than a read may be");
        let is_cell = piece.len() == <A::Host as Host>::CELL_BYTES as usize;
        self.gathered.push(piece);
        while let Some(striper) = self.striper.as_mut().filter(|_| is_cell) {
            match striper.next(&self.pool, self.gathered.len()).await {
                Next::Gather => return Ok(()),
                Next::Stripe(cells) => self.submit_stripe(cells).await?,
                Next::Copy => break,
            }
        }
        self.flush().await
    }

    /// Whether pieces wait for the rest of their stripe.
    pub fn is_gathering(&self) -> bool {
        !self.gathered.is_empty()
    }

    /// Starts the appends of those pieces to a chunk with copies.
    pub async fn flush(&mut self) -> Result<(), FilesError> {
        self.striper.iter_mut().for_each(Striper::end_batch);
        for piece in core::mem::take(&mut self.gathered) {
            self.submit_copied(piece).await?;
        }
        Ok(())
    }

    fn pieces_ahead(&self) -> usize {
        (PIECES_AHEAD / self.pool.large_writers().max(1)).max(PIECES_AHEAD_MIN)
    }

    async fn submit_stripe(&mut self, cells: usize) -> Result<(), FilesError> {
        // Twice the pieces, since each makes about half the traffic.
        let stripes_ahead = (2 * self.pieces_ahead() / cells).clamp(2, STRIPES_AHEAD_MAX);
        while self.appends.len() >= stripes_ahead {
            self.settle_one().await?;
        }
        let striper = self.striper.as_mut().expect("it has made a stripe of them");
        // Its chunk may have failed meanwhile.
        if !striper.is_ready() {
            return Ok(());
        }
        let cells = Retained::<Lock<A>>::new(Vec::from_iter(self.gathered.drain(..cells)));
        let (chunk, written) = striper.write(cells.clone(), stripes_ahead / 2);
        self.holder.hold(chunk);
        self.appended_at.insert(chunk, self.pool.host().now());
        self.appends.push_back(Box::pin(async move { (cells, chunk, written.await) }));
        Ok(())
    }

    async fn submit_copied(&mut self, piece: Bytes) -> Result<(), FilesError> {
        let must_keep_order = self.overtaken >= OVERTAKEN_MAX
            && self.chunk.as_ref().is_some_and(|chunk| !chunk.is_local());
        while self.appends.len() >= if must_keep_order { 1 } else { self.pieces_ahead() } {
            self.settle_one().await?;
        }
        let grant = loop {
            if let Some(chunk) = &mut self.chunk {
                match chunk.reserve(piece.len()) {
                    Some(grant) => break grant,
                    None => self.full = self.chunk.take(),
                }
            } else {
                self.chunk = Some(self.pool.take().await?);
            }
        };
        // Now and not when it is settled: who writes slowly may not come back for long.
        self.holder.hold(grant.at.chunk);
        self.appended_at.insert(grant.at.chunk, self.pool.host().now());
        let pool = self.pool.clone();
        let chunk = grant.at.chunk;
        let retained = Retained::<Lock<A>>::new(vec![piece.clone()]);
        let of_append = retained.clone();
        let mut append = async move {
            let appended = pool.append_to(grant, piece).await;
            if appended.is_ok() {
                of_append.release();
            }
            appended
        }
        .boxed();
        // The first poll places the piece: so pieces lie in the chunk in the order of the file.
        let appended = match poll_immediate(&mut append).await {
            Some(done) => ready(done).boxed(),
            // It may still wait for a connection, and its writer for more input.
            None if A::HAS_EXECUTOR => self.pool.detach(chunk, append).boxed(),
            None => append,
        };
        self.appends.push_back(Box::pin(async move { (retained, chunk, appended.await) }));
        Ok(())
    }

    /// Appends the only piece of a small file to whichever shared chunk is free.
    pub async fn submit_small(&mut self, piece: Bytes) -> Result<(), FilesError> {
        let extent = self.pool.append_shared(piece).await?;
        // The answer has only just come, so asking again would tell no more, and add to the load that delayed it.
        self.appended_at.insert(extent.chunk, self.pool.host().now());
        self.add(extent);
        Ok(())
    }

    /// Waits for the oldest append; if it failed, its pieces go into another chunk, which has copies.
    async fn settle_one(&mut self) -> Result<(), FilesError> {
        let Some((retained, chunk, result)) = self.appends.next().await else { return Ok(()) };
        // Appends end in order: with the first to another chunk, those to the full one are done.
        self.full.take_if(|full| full.id() != chunk);
        let Err(error) = result.map(|extent| self.add(extent)) else { return Ok(()) };
        self.appended_at.remove(&chunk);
        match self.chunk.take_if(|own| own.id() == chunk) {
            Some(own) => own.retire(),
            None => self.pool.retire(chunk),
        }
        let pieces = retained.pieces();
        assert!(!pieces.is_empty(), "an append that fails keeps its pieces");
        for piece in pieces {
            let (extent, chunk) = self.pool.append_elsewhere(piece, error.clone()).await?;
            self.chunk.get_or_insert(chunk);
            self.add(extent);
        }
        Ok(())
    }

    fn add(&mut self, extent: Extent) {
        self.holder.hold(extent.chunk);
        let is_behind = |last: &Extent| last.chunk == extent.chunk && last.offset > extent.offset;
        self.overtaken += usize::from(self.content.extents.last().is_some_and(is_behind));
        self.content.push(extent);
    }

    /// Writes any number of bytes. Few of them share a chunk with others, unless there is one at hand.
    pub async fn submit_all(&mut self, mut bytes: Bytes) -> Result<(), FilesError> {
        // A shared append would overtake those that are under way.
        let is_idle = self.chunk.is_none() && self.appends.is_empty();
        if is_idle && !bytes.is_empty() && bytes.len() < PIECE_BYTES_MAX {
            return self.submit_small(bytes).await;
        }
        while !bytes.is_empty() {
            self.submit(bytes.split_to(bytes.len().min(PIECE_BYTES_MAX))).await?;
        }
        Ok(())
    }

    /// Waits until at least the first `bytes` are on disk, and says where all that is on disk lies.
    pub async fn settle_first(&mut self, bytes: u64) -> Result<&Content, FilesError> {
        self.striper.iter_mut().for_each(Striper::end_batch);
        while !self.appends.is_empty() && self.content.size() < bytes {
            self.settle_one().await?;
        }
        Ok(&self.content)
    }

    /// Has everything on disk, makes sure that it is still there, and says where. The caller commits
    /// it at once.
    pub async fn settle(&mut self) -> Result<Content, FilesError> {
        let content = self.settle_unconfirmed().await?;
        self.confirm(&content.extents).await?;
        Ok(content)
    }

    /// Has everything on disk and says where, without asking replicas whether it is still there.
    pub async fn settle_unconfirmed(&mut self) -> Result<Content, FilesError> {
        self.flush().await?;
        while !self.appends.is_empty() {
            self.settle_one().await?;
        }
        Ok(core::mem::take(&mut self.content))
    }

    /// Makes sure that a running node has each of these settled extents.
    pub fn confirm<'a>(
        &self,
        extents: impl IntoIterator<Item = &'a Extent>,
    ) -> impl Future<Output = Result<(), Unconfirmed>> + Send + 'static {
        let host = self.pool.host().clone();
        let since = host.now().saturating_sub(CONFIRMED_FOR);
        let is_older = |it: &Extent| self.appended_at.get(&it.chunk).is_none_or(|at| *at < since);
        let older: Vec<_> = extents.into_iter().copied().filter(is_older).collect();
        async move { confirm(&host, &older).await }
    }
}
