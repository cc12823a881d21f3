//! A node's side of [`RemoteFiles`](crate::RemoteFiles).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt};
use onefold_files_api::attributes::{CopySource, Value};
use onefold_files_client::read::keep_chunks;
use onefold_files_client::write::Unconfirmed;
use onefold_files_host::Host;
use onefold_files_namespace::UserAction;
use onefold_transport::Router;
use onefold_types::ClusterId;
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::LocalFiles;
use crate::api::{
    FileInfo, FileSystem, FileWriter, FilesError, FinishOptions, NativeFiles, Request, WriteTarget,
};
use crate::content::{Content, Extent, PIECES_AHEAD};
use crate::encryption::FileKey;
use crate::hasher::Hasher;
use crate::origin::as_action;
use crate::remote::methods::{
    AbortWriter, Advance, Answer, Append, CALL_EXTENTS_MAX, Call, Checkpoint, ChunkHolders,
    FinishWriter, KeepExtents, ListGroups, LocateChunk, MoveBucket, OpenWriter, Piece,
    ReadAtHolder, ReadExtents, ResumeCall, ResumeWriter, Resumed, Settle, Share, StorePiece,
    TRANSFER_BYTES_MAX, WriteAt, WriteAtCall, WritePiece,
};
use crate::sessions::Once;
use crate::write::LocalWriter;

/// Most files that clients write through one node at once.
const WRITERS_MAX: usize = 1024;

/// A writer that its client has not used for so long is given up. Clients that wait for their input
/// send empty pieces meanwhile.
const WRITER_IDLE: Duration = Duration::from_secs(60);

/// Does what clients ask, with the node's own file system. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RemoteService(Arc<Inner>);

struct Inner {
    files: LocalFiles,
    cluster: ClusterId,
    writers: Mutex<BTreeMap<u64, Entry>>,
}

struct Entry {
    used: Instant,
    writer: Arc<tokio::sync::Mutex<Writer>>,
}

struct Writer {
    /// `None` when it was finished, or an error ended it.
    sink: Option<Sink>,
    next: u64,
    /// The client writes another file anew.
    is_copy: bool,
}

/// Where the pieces of a file go.
enum Sink {
    /// For a client that cannot resume.
    Plain(Box<dyn FileWriter>),
    /// `kept` extents were reported to the client and do not change any more.
    Resumable { writer: Box<LocalWriter>, kept: usize },
}

impl Sink {
    async fn write(&mut self, bytes: Bytes) -> Result<Option<Advance>, FilesError> {
        let (writer, kept) = match self {
            Self::Plain(writer) => return writer.write(bytes).await.map(|()| None),
            Self::Resumable { writer, kept } => (writer, kept),
        };
        let Some((digest, stored)) = writer.write_after_checkpoint(bytes).await? else {
            return Ok(None);
        };
        let content = Content::in_chunks(stored.extents[*kept..].to_vec());
        // The last extent may still grow.
        let kept = std::mem::replace(kept, stored.extents.len().saturating_sub(1));
        Ok(Some(Advance { kept, rest: Checkpoint { content, digest } }))
    }

    fn into_writer(self) -> Box<dyn FileWriter> {
        match self {
            Self::Plain(writer) => writer,
            Self::Resumable { writer, .. } => writer,
        }
    }
}

fn take_copy_source(target: &mut WriteTarget) -> Option<CopySource> {
    let WriteTarget::File { options, .. } = target else { return None };
    let source = CopySource::of(&options.attributes);
    CopySource::replace(None, &mut options.attributes);
    source
}

fn no_such_writer() -> FilesError {
    let reason = "the node does not know this writer: it was finished, idle for too long, or the \
                  node was restarted; write the file again";
    FilesError::Unavailable { reason: reason.to_owned() }
}

impl LocalFiles {
    /// The bytes that clients have read directly from this node's chunkserver since it started.
    #[doc(hidden)]
    pub fn direct_read_bytes(&self) -> u64 {
        self.direct_read_bytes.load(Ordering::Relaxed)
    }
}

impl RemoteService {
    pub(crate) fn new(files: LocalFiles, cluster: ClusterId) -> Self {
        Self(Arc::new(Inner { files, cluster, writers: Mutex::default() }))
    }

    /// Gives up writers whose clients are gone, until shutdown.
    pub(crate) async fn expire(self, shutdown: CancellationToken) {
        let pause = WRITER_IDLE / 4;
        while shutdown.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
            self.0.writers.lock().retain(|_, entry| {
                let is_used = Arc::strong_count(&entry.writer) > 1;
                is_used || entry.used.elapsed() < WRITER_IDLE
            });
        }
    }

    async fn answer(&self, (request, once): (Request, Once)) -> Answer {
        let files = self.0.files.named(once);
        let answer = files.call_for_client(request).await;
        Answer { answer, is_leader: files.is_best_for_clients() }
    }

    async fn open_writer(&self, mut target: WriteTarget, once: Once) -> Result<u64, FilesError> {
        let is_copy = take_copy_source(&mut target).is_some();
        self.enter(Sink::Plain(self.0.files.named(once).writer(target).await?), is_copy)
    }

    async fn resume_writer(&self, call: ResumeCall) -> Result<Resumed, FilesError> {
        let ResumeCall { mut target, checkpoint: Checkpoint { content, digest }, key, once } = call;
        let is_copy = take_copy_source(&mut target).is_some();
        let key = key.as_deref().map(FileKey::parse).transpose()?;
        let (mut writer, key) = self.0.files.named(once).open_writer(target, key).await?;
        if !content.extents.is_empty() {
            let is_stored =
                |it: &Extent| !it.is_zeros() && it.length > 0 && it.end() <= CHUNK_BYTES_MAX;
            let hasher =
                Hasher::from_state(&digest).filter(|_| content.extents.iter().all(is_stored));
            let reason = "the checkpoint is none that a node has made; write the file again";
            let hasher = hasher.ok_or_else(|| FilesError::Invalid { reason: reason.to_owned() })?;
            match writer.resume(&content.extents, hasher).await {
                Err(lost @ Unconfirmed::Lost(_)) => return Ok(Resumed::Lost(lost.into())),
                resumed => resumed?,
            }
        }
        let writer = self.enter(Sink::Resumable { writer: Box::new(writer), kept: 0 }, is_copy)?;
        Ok(Resumed::Writer { writer, key: key.as_ref().map(FileKey::reveal) })
    }

    /// Gives a writer the number by which its client names it.
    fn enter(&self, sink: Sink, is_copy: bool) -> Result<u64, FilesError> {
        let mut writers = self.0.writers.lock();
        if writers.len() >= WRITERS_MAX {
            let reason = format!("{WRITERS_MAX} files are being written through this node");
            return Err(FilesError::Overloaded { reason });
        }
        let id = rand::random();
        let writer =
            Arc::new(tokio::sync::Mutex::new(Writer { sink: Some(sink), next: 0, is_copy }));
        writers.insert(id, Entry { used: Instant::now(), writer });
        Ok(id)
    }

    fn writer(&self, id: u64) -> Result<Arc<tokio::sync::Mutex<Writer>>, FilesError> {
        let mut writers = self.0.writers.lock();
        let entry = writers.get_mut(&id).ok_or_else(no_such_writer)?;
        entry.used = Instant::now();
        Ok(entry.writer.clone())
    }

    async fn write(&self, piece: Piece, bytes: Bytes) -> Result<Option<Advance>, FilesError> {
        let writer = self.writer(piece.writer)?;
        let mut writer = writer.lock().await;
        if piece.sequence + 1 == writer.next {
            return Ok(None);
        }
        if piece.sequence != writer.next || bytes.len() > TRANSFER_BYTES_MAX {
            let reason = format!("piece {} came instead of {}", piece.sequence, writer.next);
            return Err(FilesError::Invalid { reason });
        }
        // Taken out meanwhile: if this call is given up half-way, the writer is too.
        let mut sink = writer.sink.take().ok_or_else(no_such_writer)?;
        let advance = sink.write(bytes).await?;
        writer.sink = Some(sink);
        writer.next += 1;
        Ok(advance)
    }

    async fn finish(&self, id: u64, options: FinishOptions) -> Result<FileInfo, FilesError> {
        let writer = self.writer(id)?;
        let mut writer = writer.lock().await;
        let sink = writer.sink.take().ok_or_else(no_such_writer)?;
        let is_copy = writer.is_copy;
        drop(writer);
        self.0.writers.lock().remove(&id);
        let finishing = sink.into_writer().finish(options);
        if is_copy { as_action(UserAction::Copy, finishing).await } else { finishing.await }
    }

    async fn abort(&self, id: u64) {
        let removed = self.0.writers.lock().remove(&id);
        if let Some(entry) = removed
            && let Some(sink) = entry.writer.lock().await.sink.take()
        {
            sink.into_writer().abort().await;
        }
    }

    async fn read(&self, extents: Vec<Extent>) -> Result<Bytes, FilesError> {
        let bytes: u64 = extents.iter().map(|extent| u64::from(extent.length)).sum();
        if bytes > TRANSFER_BYTES_MAX as u64 || extents.len() > CALL_EXTENTS_MAX {
            let reason = format!("{bytes} bytes in {} extents are too many", extents.len());
            return Err(FilesError::Invalid { reason });
        }
        let is_one = extents.len() == 1;
        let reader = self.0.files.reader();
        let reads = extents.into_iter().map(|extent| {
            let reader = reader.clone();
            async move { reader.read(extent).await }
        });
        let mut pieces = futures::stream::iter(reads).buffered(PIECES_AHEAD);
        if is_one {
            return Ok(pieces.try_next().await?.unwrap_or_default());
        }
        let mut all = BytesMut::with_capacity(bytes as usize);
        while let Some(piece) = pieces.try_next().await? {
            all.extend_from_slice(&piece);
        }
        Ok(all.freeze())
    }

    async fn read_at_holder(
        &self,
        cluster: ClusterId,
        extents: Vec<Extent>,
    ) -> Result<Bytes, FilesError> {
        if cluster != self.0.cluster {
            let reason = format!("this node belongs to cluster {}, not {cluster}", self.0.cluster);
            return Err(FilesError::Invalid { reason });
        }
        let first = extents.first().copied();
        let bytes = self.read(extents).await?;
        self.0.files.direct_read_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        // The client is here because of the chunk, so moving a hot one takes the load along.
        if let Some(piece) = first
            && let Some(file) = self.0.files.reader().own_file(piece).await
        {
            self.0.files.host().0.chunks.note_served(file, &bytes);
        }
        Ok(bytes)
    }

    async fn locate(&self, piece: Extent) -> Result<ChunkHolders, FilesError> {
        let files = &self.0.files;
        let own = files.host().node();
        let mut addresses = Vec::new();
        for holder in files.reader().holders(piece.chunk).await? {
            let other = holder.filter(|node| *node != own);
            addresses.push(other.and_then(|node| files.peers.address(node)));
        }
        Ok(ChunkHolders { cluster: self.0.cluster, addresses })
    }

    async fn keep(&self, extents: Vec<Extent>) -> Result<(), FilesError> {
        if extents.len() > CALL_EXTENTS_MAX {
            return Err(FilesError::Invalid {
                reason: format!("{} extents are too many", extents.len()),
            });
        }
        keep_chunks(self.0.files.host(), extents.iter().map(|extent| extent.chunk).collect()).await
    }

    /// Enters the methods into the node's router.
    pub(crate) fn register(&self, router: &mut Router) {
        router.answer(Call, self, async |service, call| Ok(service.answer(call).await));
        router.answer(Share, self, async |service, call| Ok(service.answer(call).await));
        router.answer(ListGroups, self, async |service, ()| {
            Ok(service.0.files.leader.groups().await)
        });
        router.answer(MoveBucket, self, async |service, (bucket, group)| {
            // It goes on if the caller stops waiting.
            let moving =
                async move { service.0.files.commands.router().move_bucket(&bucket, group).await };
            let moved = spawn(moving).await;
            Ok(moved.unwrap_or_else(|error| Err(FilesError::Unknown { reason: error.to_string() })))
        });
        router.answer(Settle, self, |service, once| async move {
            Ok(service.0.files.settle(once).await)
        });
        router.answer(OpenWriter, self, |service, (target, once)| async move {
            Ok(service.open_writer(target, once).await)
        });
        router.answer(ResumeWriter, self, |service, call| async move {
            Ok(service.resume_writer(call).await)
        });
        router.answer(KeepExtents, self, |service, extents| async move {
            Ok(service.keep(extents).await)
        });
        router.answer(FinishWriter, self, |service, (id, options)| async move {
            Ok(service.finish(id, options).await)
        });
        router.answer(AbortWriter, self, |service, id| async move {
            service.abort(id).await;
            Ok(())
        });
        let service = self.clone();
        router.call::<WritePiece, _, _>(move |_, piece, body| {
            let service = service.clone();
            async move { Ok((service.write(piece, body).await.map(drop), Bytes::new())) }
        });
        let service = self.clone();
        router.call::<StorePiece, _, _>(move |_, piece, body| {
            let service = service.clone();
            async move { Ok((service.write(piece, body).await, Bytes::new())) }
        });
        let service = self.clone();
        router.call::<Append, _, _>(move |_, call, body| {
            let files = service.0.files.clone();
            async move { Ok((files.append_call(call, body).await, Bytes::new())) }
        });
        let service = self.clone();
        router.call::<WriteAt, _, _>(move |_, WriteAtCall { file, offset, once }, body| {
            let files = service.0.files.named(once);
            async move { Ok((files.write_at(&file, offset, body).await, Bytes::new())) }
        });
        let service = self.clone();
        router.call::<ReadExtents, _, _>(move |_, extents, _| {
            let service = service.clone();
            async move { Ok(as_body(service.read(extents).await)) }
        });
        let service = self.clone();
        router.call::<ReadAtHolder, _, _>(move |_, (cluster, extents), _| {
            let service = service.clone();
            async move { Ok(as_body(service.read_at_holder(cluster, extents).await)) }
        });
        router.answer(LocateChunk, self, async |service, piece| Ok(service.locate(piece).await));
    }
}

fn as_body(read: Result<Bytes, FilesError>) -> (Result<(), FilesError>, Bytes) {
    match read {
        Ok(bytes) => (Ok(()), bytes),
        Err(error) => (Err(error), Bytes::new()),
    }
}
