//! File data on its way into pieces: which blobs make a piece, and what reading and packing a batch of those takes.
//!
//! The process that makes a backup stores a batch itself, or has a [`Packers`] member do it in two steps. Between the
//! steps it leaves out the pieces that the target has already.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::{Stream, StreamExt, stream};
use onefold_image::{Blob, ImageError};
use onefold_worker::blocking;

use crate::index::Pieces;
use crate::pack::{Packer, Redundancy};
use crate::piece::{Digest, Piece};
use crate::{Error, Repository};

const BLOBS_AT_ONCE: usize = 16;
/// Smaller blobs are gathered into pieces of this size; a restore reads a piece whole.
const GATHER_BYTES: u64 = 512 << 10;
/// A batch ends with the piece that takes it beyond one of these.
pub(crate) const BATCH_BYTES: u64 = 32 << 20;
const BATCH_BLOBS: usize = 16 << 10;

/// The blobs of some pieces, each in their order.
pub(crate) type Batch = Vec<Vec<Blob>>;

pub(crate) fn bytes_of(blobs: &[Blob]) -> u64 {
    blobs.iter().map(|blob| u64::from(blob.length)).sum()
}

/// Blobs that are to be stored.
#[derive(Default)]
pub(crate) struct Backlog {
    all: BTreeSet<Blob>,
    full: Vec<Batch>,
    /// The batch and the piece that are not full, each with its bytes.
    batch: (Batch, u64),
    piece: (Vec<Blob>, u64),
}

impl Backlog {
    /// Whether it was added, and not [forgotten](Self::forget).
    pub(crate) fn contains(&self, blob: &Blob) -> bool {
        self.all.contains(blob)
    }

    pub(crate) fn forget(&mut self, blob: &Blob) {
        self.all.remove(blob);
    }

    pub(crate) fn add(&mut self, blob: Blob) {
        self.all.insert(blob);
        if u64::from(blob.length) >= GATHER_BYTES {
            return self.add_piece(vec![blob]);
        }
        self.piece.0.push(blob);
        self.piece.1 += u64::from(blob.length);
        if self.piece.1 >= GATHER_BYTES || self.piece.0.len() >= BATCH_BLOBS {
            let (blobs, _) = std::mem::take(&mut self.piece);
            self.add_piece(blobs);
        }
    }

    fn add_piece(&mut self, blobs: Vec<Blob>) {
        let (batch, bytes) = &mut self.batch;
        *bytes += bytes_of(&blobs);
        batch.push(blobs);
        if *bytes >= BATCH_BYTES || batch.iter().map(Vec::len).sum::<usize>() >= BATCH_BLOBS {
            self.full.push(std::mem::take(&mut self.batch).0);
        }
    }

    /// All full batches, once there are so many.
    pub(crate) fn take_full(&mut self, count: usize) -> Option<Vec<Batch>> {
        (self.full.len() >= count).then(|| std::mem::take(&mut self.full))
    }

    pub(crate) fn take_all(&mut self) -> Vec<Batch> {
        let ((mut last, _), (piece, _)) =
            (std::mem::take(&mut self.batch), std::mem::take(&mut self.piece));
        last.extend((!piece.is_empty()).then_some(piece));
        self.full.extend((!last.is_empty()).then_some(last));
        std::mem::take(&mut self.full)
    }
}

/// The bytes of all blobs of a batch, in their order; some are read ahead.
pub(crate) fn read<F: Future<Output = Result<Bytes, ImageError>>>(
    batch: &Batch,
    read: impl FnMut(Blob) -> F,
) -> impl Stream<Item = Result<Bytes, ImageError>> + Unpin {
    stream::iter(batch.concat()).map(read).buffered(BLOBS_AT_ONCE)
}

/// The blobs of a piece after they were read.
#[derive(Default)]
pub(crate) struct Joined {
    /// The blobs that could be read, whose bytes are in `plain`.
    pub(crate) blobs: Vec<Blob>,
    pub(crate) plain: Bytes,
    /// The other blobs, each with the reason.
    pub(crate) unreadable: Vec<(Blob, String)>,
}

/// The next piece out of what [`read`] gives.
pub(crate) async fn join(
    blobs: &[Blob],
    reads: &mut (impl Stream<Item = Result<Bytes, ImageError>> + Unpin),
) -> Result<Joined, ImageError> {
    let mut joined = Joined::default();
    let mut piece = BytesMut::new();
    for blob in blobs {
        let bytes = match reads.next().await.expect("every blob is read") {
            Err(ImageError::Unreadable(reason)) => {
                joined.unreadable.push((*blob, reason));
                continue;
            }
            read => read?,
        };
        assert_eq!(bytes.len(), blob.length as usize, "a source gives what it is asked for");
        joined.blobs.push(*blob);
        if blobs.len() == 1 {
            return Ok(Joined { plain: bytes, ..joined });
        }
        piece.extend_from_slice(&bytes);
    }
    Ok(Joined { plain: piece.freeze(), ..joined })
}

/// Other processes that reach the cluster and the target, by their numbers.
pub(crate) trait Packers: Send + Sync {
    /// How many there are.
    fn count(&self) -> usize;

    /// Has one read a batch; answers the digests of its pieces.
    fn read<'a>(
        &'a self,
        packer: usize,
        batch: &'a Batch,
    ) -> BoxFuture<'a, Result<Vec<Digest>, String>>;

    /// Has it store those of the pieces that it read last, durably.
    fn store<'a>(
        &'a self,
        packer: usize,
        digests: &'a [Digest],
    ) -> BoxFuture<'a, Result<Vec<Piece>, String>>;
}

/// A batch in the memory of a packer, between its two steps.
pub(crate) struct ReadBatch {
    repository: Repository,
    pieces: Vec<(Digest, Bytes, Redundancy)>,
}

impl ReadBatch {
    pub(crate) async fn read<F: Future<Output = Result<Bytes, ImageError>>>(
        repository: Repository,
        batch: &Batch,
        read_blob: impl FnMut(Blob) -> F,
    ) -> Result<Self, Error> {
        let (mut reads, mut pieces) = (read(batch, read_blob), Vec::new());
        for blobs in batch {
            let Joined { plain, mut unreadable, .. } = join(blobs, &mut reads).await?;
            // The process that makes the backup then reads the batch itself, and notes what is lost.
            if let Some((_, reason)) = unreadable.pop() {
                return Err(ImageError::Unreadable(reason).into());
            }
            let codec = repository.codec.clone();
            let redundancy = Redundancy::for_blobs(blobs);
            pieces.push(blocking(move || (codec.digest(&plain), plain, redundancy)).await);
        }
        Ok(Self { repository, pieces })
    }

    pub(crate) fn digests(&self) -> Vec<Digest> {
        self.pieces.iter().map(|(digest, ..)| *digest).collect()
    }

    /// Stores the pieces with these digests, as far as it has them.
    pub(crate) async fn store(self, digests: &[Digest]) -> Result<Vec<Piece>, Error> {
        let (mut packer, mut stored) = (Packer::new(&self.repository), Pieces::default());
        for (digest, plain, redundancy) in self.pieces {
            if digests.contains(&digest) {
                packer.add_digested(&mut stored, digest, plain, redundancy).await?;
            }
        }
        packer.flush().await?;
        Ok(stored.all().to_vec())
    }
}
