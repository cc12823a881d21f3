//! From a request's body to a writer: in pieces, verified, with the next piece received while the
//! last one is stored.

use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt as _;
use onefold_disk::INCOMING_BUFFERS;
use onefold_files::FileWriter;
use s3s::dto::StreamingBlob;
use s3s::{S3Result, TrailingHeaders};

use crate::checksums::{Algorithm, Announced, Hasher, bad_digest, encode};
use crate::errors;

/// Bytes of one write to storage; two pieces are in memory at a time.
const PIECE_BYTES: usize = 1 << 20;

/// A body and what it is said to be.
pub(crate) struct Ingest {
    pub(crate) body: StreamingBlob,
    /// Bytes, without any framing.
    pub(crate) length: u64,
    /// Whether there may be fewer: of a form's file nobody says where it ends.
    pub(crate) may_be_shorter: bool,
    pub(crate) checksum: Announced,
    pub(crate) trailers: Option<TrailingHeaders>,
}

impl Ingest {
    /// Writes the body, and answers the writer, still to be finished, with the checksum that the
    /// bytes have. After an error, and when this future is dropped because
    /// the client is gone, the writer is dropped, and nothing will be visible.
    pub(crate) async fn store(
        self,
        mut writer: Box<dyn FileWriter>,
    ) -> S3Result<(Box<dyn FileWriter>, (Algorithm, String))> {
        let mut hasher = Hasher::new(self.checksum.algorithm);
        let mut pieces = Pieces::new(self.body, self.length);
        let mut current = pieces.next().await?;
        while let Some(piece) = current {
            let write = async {
                let written = writer.write(piece.clone()).await;
                written.map_err(|error| errors::from_files(&error))
            };
            let hash = hasher.update_large(piece.clone());
            let (_, next, hashed) = tokio::try_join!(write, pieces.next(), hash)?;
            (current, hasher) = (next, hashed);
        }
        if pieces.left != 0 && !self.may_be_shorter {
            return Err(errors::incomplete_body());
        }
        let trailers = self.trailers.and_then(|trailers| trailers.take());
        let expected = self.checksum.resolve(trailers.as_ref())?;
        let actual = hasher.finish();
        if expected.is_some_and(|expected| actual != expected) {
            return Err(bad_digest(self.checksum.algorithm));
        }
        Ok((writer, (self.checksum.algorithm, encode(&actual))))
    }
}

/// The body in pieces of exactly [`PIECE_BYTES`], which the writer passes on without a copy; the last one is shorter.
struct Pieces {
    body: StreamingBlob,
    /// Bytes that arrived and are in no piece yet.
    arrived: Bytes,
    /// Announced bytes that did not arrive yet.
    left: u64,
    is_ended: bool,
}

impl Pieces {
    fn new(body: StreamingBlob, length: u64) -> Self {
        Self { body, arrived: Bytes::new(), left: length, is_ended: false }
    }

    /// The next piece. `None` only after the body's end, which is where its verification ends.
    async fn next(&mut self) -> S3Result<Option<Bytes>> {
        if !self.receive().await? {
            return Ok(None);
        }
        let coming = self.left + self.arrived.len() as u64;
        if coming >= PIECE_BYTES as u64
            && let Some(mut buffer) = INCOMING_BUFFERS.take()
        {
            let length = self.fill(&mut buffer[..]).await?;
            return Ok(Some(buffer.freeze(length)));
        }
        let mut piece = BytesMut::with_capacity(coming.min(PIECE_BYTES as u64) as usize);
        self.fill(&mut piece).await?;
        Ok(Some(piece.freeze()))
    }

    /// Receives a piece, and answers its length.
    async fn fill(&mut self, mut piece: impl BufMut) -> S3Result<usize> {
        let mut length = 0;
        while length < PIECE_BYTES && self.receive().await? {
            let count = self.arrived.len().min(PIECE_BYTES - length);
            piece.put_slice(&self.arrived.split_to(count));
            length += count;
        }
        Ok(length)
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

#[cfg(test)]
mod tests {
    use super::*;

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
