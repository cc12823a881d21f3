//! From a request's body to a writer: in pieces, verified, with the next piece received while the
//! last one is stored.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt as _;
use onefold_disk::{DirectBuffer, INCOMING_BUFFERS};
use onefold_files::{FileInfo, FileWriter, FilesError, FinishOptions};
use s3s::dto::StreamingBlob;
use s3s::{S3Result, TrailingHeaders};

use crate::admission::{Movement, Ticket};
use crate::body::TrailerCell;
use crate::checksums::{Algorithm, Announced, Hasher, bad_digest, encode};
use crate::errors;

/// Asking beforehand whether a put would be refused costs more than so many bytes sent in vain.
pub(crate) const SMALL_BYTES_MAX: u64 = 256 << 10;

/// Bytes of one write to storage.
const PIECE_BYTES: usize = 1 << 20;

/// A piece gets its whole buffer once it has so many bytes, and keeps it for so long after it was asked for.
const FAST_BYTES_MIN: usize = 64 << 10;
const FAST_PIECE_TIME: Duration = Duration::from_millis(500);

/// A body and what it is said to be.
pub(crate) struct Ingest {
    pub(crate) body: StreamingBlob,
    /// Bytes, without any framing.
    pub(crate) length: u64,
    pub(crate) ending: Ending,
    pub(crate) ticket: Ticket,
}

impl Ingest {
    /// The same writer, for the ciphertext of this body: its pieces are charged like those of the body itself.
    pub(crate) fn charging(&self, writer: Box<dyn FileWriter>) -> Box<dyn FileWriter> {
        Box::new(Charging { writer, ticket: self.ticket.clone() })
    }

    /// Writes the body, and answers the writer, still to be finished, with the checksum that the
    /// bytes have. After an error, and when this future is dropped because
    /// the client is gone, the writer is dropped, and nothing will be visible.
    pub(crate) async fn store(
        self,
        mut writer: Box<dyn FileWriter>,
    ) -> S3Result<(Box<dyn FileWriter>, (Algorithm, String))> {
        let ticket = self.ticket;
        if self.length >= PIECE_BYTES as u64 {
            ticket.begin_large_upload().await?;
        }
        let mut hasher = Hasher::new(self.ending.checksum.algorithm);
        let mut pieces = Pieces::new(self.body, self.length);
        let mut current = pieces.next_for(&ticket).await?;
        while let Some(mut piece) = current {
            // The writer keeps a copy of a shorter one, which therefore stays charged until the request ends.
            if piece.len() == PIECE_BYTES {
                ticket.turn_for_piece().await?;
                piece = ticket.timed(ticket.hand_over(piece), Movement::Piece);
            }
            let hash = hasher.update_large(piece.clone());
            let write = write_piece(&mut writer, piece, &ticket);
            let (_, next, hashed) = tokio::try_join!(write, pieces.next_for(&ticket), hash)?;
            (current, hasher) = (next, hashed);
        }
        let checksum = self.ending.verify(&pieces, hasher)?;
        ticket.resume().await?;
        Ok((writer, checksum))
    }

    /// Receives and verifies a body that is shorter than a piece.
    pub(crate) async fn receive(self) -> S3Result<(Bytes, (Algorithm, String))> {
        let mut hasher = Hasher::new(self.ending.checksum.algorithm);
        let mut pieces = Pieces::new(self.body, self.length);
        let bytes = pieces.next().await?.unwrap_or_default();
        let rest = pieces.next().await?;
        assert!(rest.is_none(), "a body is never longer than it was announced");
        hasher = hasher.update_large(bytes.clone()).await?;
        let checksum = self.ending.verify(&pieces, hasher)?;
        self.ticket.resume().await?;
        Ok((bytes, checksum))
    }
}

/// What is checked when a body has ended.
pub(crate) struct Ending {
    /// Whether there may be fewer bytes than announced: of a form's file nobody says where it ends.
    pub(crate) may_be_shorter: bool,
    pub(crate) checksum: Announced,
    pub(crate) trailers: Option<TrailingHeaders>,
    pub(crate) anonymous_trailers: Option<TrailerCell>,
}

impl Ending {
    /// The checksum that the bytes have, if they are whole and it is the one that was announced.
    fn verify(self, pieces: &Pieces, hasher: Hasher) -> S3Result<(Algorithm, String)> {
        if pieces.left != 0 && !self.may_be_shorter {
            return Err(errors::incomplete_body());
        }
        let trailers = self.trailers.and_then(|trailers| trailers.take());
        let trailers = trailers.or_else(|| self.anonymous_trailers?.get());
        let expected = self.checksum.resolve(trailers.as_ref())?;
        let actual = hasher.finish();
        if expected.is_some_and(|expected| actual != expected) {
            return Err(bad_digest(self.checksum.algorithm));
        }
        Ok((self.checksum.algorithm, encode(&actual)))
    }
}

/// The bytes of a put.
pub(crate) enum PutBody {
    /// They are still to be received.
    Arriving(Box<Ingest>),
    /// They were received and verified, and can be stored more than once.
    Received { bytes: Bytes, checksum: (Algorithm, String) },
}

impl PutBody {
    pub(crate) fn length(&self) -> u64 {
        match self {
            Self::Arriving(ingest) => ingest.length,
            Self::Received { bytes, .. } => bytes.len() as u64,
        }
    }

    /// As [`Ingest::charging`].
    pub(crate) fn charging(&self, writer: Box<dyn FileWriter>) -> Box<dyn FileWriter> {
        match self {
            Self::Arriving(ingest) => ingest.charging(writer),
            Self::Received { .. } => writer,
        }
    }

    /// As [`Ingest::store`].
    pub(crate) async fn store(
        self,
        mut writer: Box<dyn FileWriter>,
    ) -> S3Result<(Box<dyn FileWriter>, (Algorithm, String))> {
        match self {
            Self::Arriving(ingest) => ingest.store(writer).await,
            Self::Received { bytes, checksum } => {
                writer.write(bytes).await.map_err(|error| errors::from_files(&error))?;
                Ok((writer, checksum))
            }
        }
    }
}

/// Writes with a place among the requests at work. That of the last, shorter piece is kept for the commit.
async fn write_piece(
    writer: &mut Box<dyn FileWriter>,
    piece: Bytes,
    ticket: &Ticket,
) -> S3Result<()> {
    let _place = if piece.len() == PIECE_BYTES {
        Some(ticket.place_for_piece().await?)
    } else {
        ticket.resume().await?;
        None
    };
    let written = writer.write(piece).await;
    written.map_err(|error| errors::from_files(&error))
}

/// Charges the pieces on their way to a writer.
struct Charging {
    writer: Box<dyn FileWriter>,
    ticket: Ticket,
}

#[async_trait]
impl FileWriter for Charging {
    async fn write(&mut self, mut bytes: Bytes) -> Result<(), FilesError> {
        // The plaintext of a shorter piece stays charged until the request ends.
        if bytes.len() >= PIECE_BYTES {
            bytes = self.ticket.hand_over_copy(bytes);
            bytes = self.ticket.timed(bytes, Movement::Ciphertext);
        }
        self.writer.write(bytes).await
    }

    async fn finish(self: Box<Self>, options: FinishOptions) -> Result<FileInfo, FilesError> {
        self.writer.finish(options).await
    }

    fn skip_md5(&mut self) {
        self.writer.skip_md5();
    }

    async fn abort(self: Box<Self>) {
        self.writer.abort().await;
    }
}

/// The body in pieces of exactly [`PIECE_BYTES`], which the writer passes on without a copy; the last one is shorter.
struct Pieces {
    body: StreamingBlob,
    /// Bytes that arrived and are in no piece yet.
    arrived: Bytes,
    /// Announced bytes that did not arrive yet.
    left: u64,
    is_large: bool,
    is_ended: bool,
}

impl Pieces {
    fn new(body: StreamingBlob, length: u64) -> Self {
        let is_large = length >= PIECE_BYTES as u64;
        Self { body, arrived: Bytes::new(), left: length, is_large, is_ended: false }
    }

    /// As [`next`](Self::next), for a request that may have a turn at storage. A small one needs no timer for that.
    async fn next_for(&mut self, ticket: &Ticket) -> S3Result<Option<Bytes>> {
        if self.is_large {
            return ticket.receive_piece(self.next()).await;
        }
        self.next().await
    }

    /// The next piece. `None` only after the body's end, which is where its verification ends.
    async fn next(&mut self) -> S3Result<Option<Bytes>> {
        let began = Instant::now();
        if !self.receive().await? {
            return Ok(None);
        }
        let coming = self.left + self.arrived.len() as u64;
        let mut piece = Gathering::new(coming.min(PIECE_BYTES as u64) as usize);
        while piece.length < PIECE_BYTES && self.receive().await? {
            let count = self.arrived.len().min(PIECE_BYTES - piece.length);
            let is_fast = began.elapsed() < FAST_PIECE_TIME;
            piece.push(&self.arrived.split_to(count), is_fast);
        }
        Ok(Some(piece.freeze()))
    }

    /// Waits until some bytes have arrived; false at the body's end.
    async fn receive(&mut self) -> S3Result<bool> {
        while self.arrived.is_empty() && !self.is_ended {
            match self.body.next().await {
                None => self.is_ended = true,
                Some(Err(error)) => return Err(errors::from_body(&error)),
                Some(Ok(bytes)) => {
                    let left = self.left.checked_sub(bytes.len() as u64);
                    self.left = left.ok_or_else(errors::incomplete_body)?;
                    self.arrived = bytes;
                }
            }
        }
        Ok(!self.arrived.is_empty())
    }
}

/// A piece that is being received.
///
/// A slow client's buffer grows with its bytes, since only those are charged. It also gets none of the few buffers
/// from which a disk writes without a copy.
struct Gathering {
    buffer: Buffer,
    length: usize,
    /// What `length` will be at most.
    expected: usize,
}

enum Buffer {
    /// At most twice as large as its bytes.
    Growing(Vec<u8>),
    /// As large as the piece will be.
    Whole(Vec<u8>),
    Direct(DirectBuffer),
}

impl Gathering {
    fn new(expected: usize) -> Self {
        Self { buffer: Buffer::Growing(Vec::new()), length: 0, expected }
    }

    fn push(&mut self, bytes: &[u8], is_fast: bool) {
        let start = self.length;
        let end = start + bytes.len();
        let is_growing = matches!(self.buffer, Buffer::Growing(_));
        if is_growing && is_fast && end >= FAST_BYTES_MIN {
            self.buffer = self.whole_buffer();
        } else if !is_growing && !is_fast {
            self.buffer = Buffer::Growing(self.bytes().to_vec());
        }
        match &mut self.buffer {
            Buffer::Growing(heap) => {
                let capacity = end.next_power_of_two().min(self.expected).max(end);
                heap.reserve_exact(capacity - start);
                heap.extend_from_slice(bytes);
            }
            Buffer::Whole(heap) => heap.extend_from_slice(bytes),
            Buffer::Direct(direct) => direct[start..end].copy_from_slice(bytes),
        }
        self.length = end;
    }

    /// A buffer for the whole piece, with what has been received.
    fn whole_buffer(&self) -> Buffer {
        if self.expected == PIECE_BYTES
            && let Some(mut direct) = INCOMING_BUFFERS.take()
        {
            direct[..self.length].copy_from_slice(self.bytes());
            return Buffer::Direct(direct);
        }
        let mut heap = Vec::with_capacity(self.expected);
        heap.extend_from_slice(self.bytes());
        Buffer::Whole(heap)
    }

    fn bytes(&self) -> &[u8] {
        match &self.buffer {
            Buffer::Growing(heap) | Buffer::Whole(heap) => heap.as_slice(),
            Buffer::Direct(direct) => &direct[..self.length],
        }
    }

    fn freeze(self) -> Bytes {
        match self.buffer {
            Buffer::Growing(heap) | Buffer::Whole(heap) => Bytes::from(heap),
            Buffer::Direct(direct) => direct.freeze(self.length),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fast_client_has_a_buffer_that_is_much_larger_than_its_bytes() {
        let capacity = |piece: &Gathering| match &piece.buffer {
            Buffer::Growing(heap) | Buffer::Whole(heap) => heap.capacity(),
            Buffer::Direct(direct) => direct.len(),
        };
        let data: Vec<u8> = (0..PIECE_BYTES).map(|at| (at % 251) as u8).collect();
        let mut piece = Gathering::new(PIECE_BYTES);
        piece.push(&data[..1000], true);
        assert!(capacity(&piece) <= 2000);
        piece.push(&data[1000..100_000], true);
        assert!(capacity(&piece) >= PIECE_BYTES);
        piece.push(&data[100_000..101_000], false);
        assert!(capacity(&piece) <= 202_000);
        piece.push(&data[101_000..], false);
        assert!(piece.freeze() == data);
    }

    #[tokio::test]
    async fn pieces_are_whole_however_the_body_arrives() {
        let data: Vec<u8> = (0..3 * PIECE_BYTES + 7).map(|at| (at % 251) as u8).collect();
        for frame_bytes in [100_003, PIECE_BYTES, 2 * PIECE_BYTES + 1] {
            let frames: Vec<std::io::Result<Bytes>> =
                data.chunks(frame_bytes).map(|frame| Ok(Bytes::copy_from_slice(frame))).collect();
            let body = StreamingBlob::wrap(futures::stream::iter(frames));
            let mut pieces = Pieces::new(body, data.len() as u64);
            for expected in data.chunks(PIECE_BYTES) {
                assert!(pieces.next().await.unwrap().unwrap() == expected);
            }
            assert_eq!(pieces.next().await.unwrap(), None);
        }
    }
}
