//! Records at the end of files (GFS section 3.3).
//!
//! The bytes go into a chunk first, and then one command makes them part of the file: its place in the
//! log is the records' place in the file. Appends to one file meet on one node, so that their bytes
//! lie behind each other and the file is described by few extents; nothing but that depends on it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_files_namespace::{Command, FileRecord, Lookup, Reply};
use onefold_replica::Consistency;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{HeldChunks, OwnedChunk, PieceWriter, Pools, copy_extents};
use crate::api::limits::{APPEND_BYTES_MAX, APPEND_RECORDS_MAX};
use crate::api::{AppendRequest, Appended, FilesError, validate_key};
use crate::commands::Commands;
use crate::content::Extent;
use crate::durations::Timer;
use crate::read::ChunkReader;
use crate::sessions::Once;

/// Files whose chunks are kept for their next records.
const FILES_MAX: usize = 256;

/// A chunk is kept for the next records of its file for this long.
const IDLE: Duration = Duration::from_secs(10);

/// After so many records a file is looked at, whether it lies in too many places.
const JOIN_EVERY: u64 = 64;

/// Short extents that a file may have before they are written behind each other anew.
const SHORT_EXTENTS_MAX: usize = 256;

/// What counts as short, and how much is joined at once.
const SHORT_BYTES: u32 = 256 << 10;

/// Appends to files on one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Appender(Arc<Inner>);

struct Inner {
    commands: Commands,
    pools: Pools,
    held: HeldChunks,
    reader: ChunkReader,
    tails: Mutex<BTreeMap<(String, String), Tail>>,
}

/// Where the next records of a file go.
#[derive(Clone)]
struct Tail {
    used: Instant,
    state: Arc<tokio::sync::Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// Whether there was an append lately: more are likely, and worth a chunk.
    is_busy: bool,
    chunk: Option<OwnedChunk>,
    /// Ends when the append before this one is on its way into the log.
    before: Option<oneshot::Receiver<()>>,
}

/// Checks what an append brings.
pub(crate) fn check(request: &AppendRequest, bytes: &Bytes) -> Result<(), FilesError> {
    validate_key(&request.key)?;
    let invalid = |reason: &str| Err(FilesError::Invalid { reason: reason.to_owned() });
    if bytes.len() > APPEND_BYTES_MAX {
        let (what, maximum) = ("the record".to_owned(), APPEND_BYTES_MAX as u64);
        return Err(FilesError::TooLarge { what, bytes: bytes.len() as u64, maximum });
    }
    if request.key.ends_with('/') {
        return invalid("a key that ends in a slash is a folder's; append to a file");
    }
    if request.lengths.is_empty() || request.lengths.len() > APPEND_RECORDS_MAX {
        return invalid("1 to 4,096 records are appended at once");
    }
    let total = request.lengths.iter().try_fold(0_u64, |sum, length| sum.checked_add(*length));
    if request.lengths.contains(&0) || total != Some(bytes.len() as u64) {
        return invalid("the records' lengths do not fit their bytes, or one is empty");
    }
    Ok(())
}

impl Appender {
    pub(crate) fn new(
        commands: Commands,
        pools: Pools,
        held: HeldChunks,
        reader: ChunkReader,
    ) -> Self {
        Self(Arc::new(Inner { commands, pools, held, reader, tails: Mutex::default() }))
    }

    fn tail(&self, (bucket, key): (&str, &str)) -> Arc<tokio::sync::Mutex<State>> {
        self.forget_idle();
        let mut tails = self.0.tails.lock();
        let path = (bucket.to_owned(), key.to_owned());
        if !tails.contains_key(&path) && tails.len() >= FILES_MAX {
            // It gets on without: each append then finds a chunk of its own.
            return Arc::default();
        }
        let fresh = || Tail { used: Instant::now(), state: Arc::default() };
        let tail = tails.entry(path).or_insert_with(fresh);
        tail.used = Instant::now();
        tail.state.clone()
    }

    /// Waits until this node has ended its earlier changes of an encrypted file, which would outdate the next.
    pub(crate) async fn turn(&self, path: (&str, &str)) -> impl Send + use<> {
        self.tail(path).lock_owned().await
    }

    /// Gives back the chunks of files that get no more records.
    pub(crate) fn forget_idle(&self) {
        let mut tails = self.0.tails.lock();
        tails.retain(|_, tail| Arc::strong_count(&tail.state) > 1 || tail.used.elapsed() < IDLE);
    }

    /// Appends records that [`check`] found good, once under this name.
    pub(crate) async fn append(
        &self,
        request: AppendRequest,
        bytes: Bytes,
        once: Once,
    ) -> Result<Appended, FilesError> {
        let _timer = Timer::start(&self.0.commands.histograms().appends);
        let tail = self.tail((&request.bucket, &request.key));
        let mut pieces =
            PieceWriter::new(self.0.pools.of_bucket(&request.bucket).await, &self.0.held);
        let (before, on_its_way) = {
            let mut state = tail.lock().await;
            if std::mem::replace(&mut state.is_busy, true) {
                pieces.go_on(state.chunk.take()).await?;
            }
            pieces.submit_all(bytes).await?;
            state.chunk = pieces.take_chunk();
            let (on_its_way, next) = oneshot::channel::<()>();
            (state.before.replace(next), on_its_way)
        };
        let extents = pieces.settle().await?.extents;
        if let Some(before) = before {
            // It ends also when that append has failed.
            let _ = before.await;
        }
        let AppendRequest { bucket, key, lengths, options, offset } = request;
        let path = (bucket.clone(), key.clone());
        let command = Command::Append { bucket, key, extents, lengths, options, offset };
        let mut run = pin!(self.0.commands.run_once(&command, once));
        let first = futures::poll!(run.as_mut());
        drop(on_its_way);
        let reply = match first {
            Poll::Ready(reply) => reply?,
            Poll::Pending => run.await?,
        };
        self.appended(path, reply)
    }

    /// What an append was answered. Now and then, it has the file's short extents joined.
    pub(crate) fn appended(
        &self,
        path: (String, String),
        reply: Reply,
    ) -> Result<Appended, FilesError> {
        match reply {
            Reply::Appended(appended) => {
                if appended.first.is_multiple_of(JOIN_EVERY) {
                    let appender = self.clone();
                    spawn(async move { appender.join(path).await });
                }
                Ok(appended)
            }
            other => Err(FilesError::Internal { reason: format!("an append became {other:?}") }),
        }
    }

    /// Writes the last short extents of a file anew, as one. A file that gets a record now and then has
    /// them wherever there was room.
    async fn join(&self, (bucket, key): (String, String)) {
        if let Err(error) = self.try_join(&bucket, &key).await {
            tracing::info!(bucket, key, %error, "a file stays in many places for now");
        }
    }

    async fn try_join(&self, bucket: &str, key: &str) -> Result<(), FilesError> {
        let lookup = Lookup::Row(bucket.to_owned(), key.to_owned());
        let found: Option<(Bytes, FileRecord)> =
            self.0.commands.look_up(lookup, Consistency::Local).await?;
        let Some((row, file)) = found else { return Ok(()) };
        let is_short = |extent: &&Extent| extent.length < SHORT_BYTES && !extent.is_zeros();
        let short: Vec<_> = file.content.extents.iter().filter(is_short).copied().collect();
        if short.len() <= SHORT_EXTENTS_MAX {
            return Ok(());
        }
        let mut pieces = PieceWriter::new(self.0.pools.of_bucket(bucket).await, &self.0.held);
        pieces.go_on(None).await?;
        let copies = copy_extents(&self.0.reader, &short, &mut pieces).await?;
        let moves = short.into_iter().zip(copies).collect();
        // In another group the row has no such extents, or the same bytes.
        let router = self.0.commands.router();
        router.run_in(router.group_of(bucket), &Command::Relocate { row, moves }, None).await?;
        Ok(())
    }
}
