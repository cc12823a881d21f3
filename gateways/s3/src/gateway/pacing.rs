//! Reads a file at its client's pace.
//!
//! Reading ahead takes megabytes, and only a fast client gains by it. Any other download holds one block, and reads
//! the next when the socket has taken that. So the number of connections bounds their memory.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use onefold_files::{ByteStream, FileReader, FilesError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::admission::{Pace, Permit, Share, guarded};

/// What a download holds without read-ahead.
const BLOCK_BYTES: u64 = 64 << 10;

/// A client is fast when it takes so many bytes, more than sockets buffer, and lets us wait no longer for that.
const SAMPLE_BYTES: u64 = 1 << 20;
const SAMPLE_WAIT_MAX: Duration = Duration::from_millis(500);

/// The bytes of a range. Drop each piece before waiting for the next.
pub(super) fn read(reader: &FileReader, range: Range<u64>, share: Share) -> ByteStream {
    if range.end - range.start <= BLOCK_BYTES {
        return reader.read(range);
    }
    let mut paced = Paced {
        reader: reader.clone(),
        share,
        left: range,
        ahead: None,
        block_sent: None,
        handed_out: Instant::now(),
        sample: Sample::default(),
    };
    paced.read_ahead(Pace::Unknown);
    stream::try_unfold(paced, |mut paced| async move {
        Ok(paced.next().await?.map(|piece| (piece, paced)))
    })
    .boxed()
}

struct Paced {
    reader: FileReader,
    share: Share,
    left: Range<u64>,
    ahead: Option<(ByteStream, Arc<Permit>)>,
    /// Closed when the last block is dropped.
    block_sent: Option<oneshot::Receiver<()>>,
    handed_out: Instant,
    sample: Sample,
}

/// What the client took since it was last judged. Waits for storage do not count.
#[derive(Default)]
struct Sample {
    bytes: u64,
    waited: Duration,
}

impl Paced {
    async fn next(&mut self) -> Result<Option<Bytes>, FilesError> {
        if self.left.is_empty() {
            return Ok(None);
        }
        if let Some(sent) = self.block_sent.take() {
            let _closed = sent.await;
        }
        self.adapt();
        let piece = match &mut self.ahead {
            // The last piece outlives this stream, and still counts.
            Some((pieces, memory)) => {
                let piece = pieces.try_next().await?.unwrap_or_default();
                guarded(piece, Arc::clone(memory))
            }
            None => self.read_block().await?,
        };
        self.left.start += piece.len() as u64;
        self.sample.bytes += piece.len() as u64;
        self.handed_out = Instant::now();
        Ok(Some(piece).filter(|piece| !piece.is_empty()))
    }

    fn adapt(&mut self) {
        self.sample.waited += self.handed_out.elapsed();
        if self.sample.waited > SAMPLE_WAIT_MAX {
            (self.ahead, self.sample) = (None, Sample::default());
        } else if self.sample.bytes >= SAMPLE_BYTES {
            self.sample = Sample::default();
            self.read_ahead(Pace::Fast);
        }
    }

    fn read_ahead(&mut self, pace: Pace) {
        if self.ahead.is_none()
            && let Some(memory) = self.share.read_ahead(self.left.end - self.left.start, pace)
        {
            self.ahead = Some((self.reader.read(self.left.clone()), Arc::new(memory)));
        }
    }

    async fn read_block(&mut self) -> Result<Bytes, FilesError> {
        let turn = self.share.block_read().await;
        let reason = "too many downloads wait for a block";
        let _turn = turn.map_err(|_| FilesError::Overloaded { reason: reason.to_owned() })?;
        let end = self.left.end.min((self.left.start + 1).next_multiple_of(BLOCK_BYTES));
        let pieces: Vec<_> = self.reader.read(self.left.start..end).try_collect().await?;
        let (sending, sent) = oneshot::channel::<()>();
        self.block_sent = Some(sent);
        // A copy, since a piece may be a slice of a larger buffer.
        Ok(guarded(pieces.concat().into(), sending))
    }
}
