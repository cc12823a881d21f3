//! Reads a file at its client's pace.
//!
//! Reading ahead takes megabytes, and only a fast client gains by it. Any other download holds one block, and reads
//! the next when the socket has taken that. So the number of connections bounds their memory.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use onefold_files::{ByteStream, FileReader, FilesError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::admission::{Movement, Pace, Permit, Share, TRANSFER_BYTES, guarded};

/// What a download holds without read-ahead.
const BLOCK_BYTES: u64 = 64 << 10;

/// A client is fast when it takes so many bytes, more than sockets buffer, and lets us wait no longer for that.
const SAMPLE_BYTES: u64 = 1 << 20;
const SAMPLE_WAIT_MAX: Duration = Duration::from_millis(500);

/// A shorter download takes no turns at storage.
const LARGE_BYTES_MIN: u64 = 1 << 20;

/// A download that has met contention reads so many stretches in turns. Each change to that wastes what was read ahead.
const CONTENDED_STRETCHES: u32 = 16;

/// The bytes of a range. Drop each piece before waiting for the next.
pub(super) fn read(reader: &FileReader, range: Range<u64>, share: Share) -> ByteStream {
    if range.end - range.start <= BLOCK_BYTES {
        return reader.read(range);
    }
    let mut paced = Paced {
        reader: reader.clone(),
        share,
        is_large: range.end - range.start >= LARGE_BYTES_MIN,
        began: Instant::now(),
        client_time: Duration::ZERO,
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
    is_large: bool,
    began: Instant,
    /// How long it has waited for its client since.
    client_time: Duration,
    left: Range<u64>,
    ahead: Option<ReadAhead>,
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
            Some(ahead) => ahead.next(&self.reader, &self.share, self.left.clone()).await?,
            None => self.read_block().await?,
        };
        self.left.start += piece.len() as u64;
        self.sample.bytes += piece.len() as u64;
        self.handed_out = Instant::now();
        Ok(Some(piece).filter(|piece| !piece.is_empty()))
    }

    fn adapt(&mut self) {
        let waited = self.handed_out.elapsed();
        self.client_time += waited;
        self.sample.waited += waited;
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
            self.ahead = Some(ReadAhead::new(memory, self.is_large));
        }
    }

    async fn read_block(&mut self) -> Result<Bytes, FilesError> {
        // On a saturated node fast clients look slow too, and must neither escape the turns nor lose their say.
        let _at_storage = if self.is_large { self.share.transfer_turn().await } else { None };
        let has_say = self.is_large && self.client_time < self.began.elapsed() * 3 / 4;
        let _timer = if has_say { self.share.time(Movement::Block) } else { None };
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

/// The pieces for a fast client.
///
/// A stream keeps reads under way between two turns at storage. So under contention each turn reads one stretch to
/// its end instead.
struct ReadAhead {
    memory: Arc<Permit>,
    is_large: bool,
    stream: Option<ByteStream>,
    /// What the client has not taken of the last stretch.
    stretch: VecDeque<Bytes>,
    stretches_left: u32,
}

impl ReadAhead {
    fn new(memory: Permit, is_large: bool) -> Self {
        Self {
            memory: Arc::new(memory),
            is_large,
            stream: None,
            stretch: VecDeque::new(),
            stretches_left: 0,
        }
    }

    /// The first piece of what is `left`.
    async fn next(
        &mut self,
        reader: &FileReader,
        share: &Share,
        left: Range<u64>,
    ) -> Result<Bytes, FilesError> {
        if self.stretch.is_empty() {
            self.read(reader, share, left).await?;
        }
        let piece = self.stretch.pop_front().unwrap_or_default();
        // The last piece outlives this, and still counts.
        Ok(guarded(piece, Arc::clone(&self.memory)))
    }

    async fn read(
        &mut self,
        reader: &FileReader,
        share: &Share,
        left: Range<u64>,
    ) -> Result<(), FilesError> {
        let turn = if self.is_large { share.transfer_turn().await } else { None };
        if self.is_large && share.are_transfers_contended() {
            self.stretches_left = CONTENDED_STRETCHES;
        }
        if self.stretches_left == 0 {
            let stream = self.stream.get_or_insert_with(|| reader.read(left));
            self.stretch.extend(stream.try_next().await?);
            return Ok(());
        }
        self.stretches_left -= 1;
        self.stream = None;
        let length_max = if turn.is_some() { TRANSFER_BYTES } else { LARGE_BYTES_MIN };
        let length = length_max.min(left.end - left.start);
        let _timer = share.time(Movement::Read { mebibytes: length >> 20 });
        self.stretch = reader.read(left.start..left.start + length).try_collect().await?;
        Ok(())
    }
}
