//! A file system in memory, for the tests of the crates above this one: the real namespace on a table in
//! memory, without a log. A map stands in for the chunkservers, and nothing is ever collected from it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use md5::{Digest, Md5};
use onefold_files_namespace::{
    Command, Counters, Found, Lookup, Query, ROOT, Reply, Work, WriteTargetExt, apply,
};
use onefold_replica::Consistency;
use onefold_table::{MemoryTable, Overlay, Space};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, ClusterTime, GroupId, NodeId, Term, Timestamp};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::api::{
    AppendRequest, Appended, ByteStream, FileInfo, FileSystem, FileWriter, FilesError,
    FinishOptions, RangeSource, Request, Response, Split, SplitPage, SplitRequest, Usage,
    WriteTarget,
};
use crate::content::{Content, Extent, inline, pieces};
use crate::journal::{ChangePage, ChangesRequest, WAIT_MAX};
use crate::versioned::{Hosted, read_changes};
use crate::write::check_append;

/// Where the namespace believes all chunks to be.
const NODE: NodeId = NodeId(1);

/// A whole file system in memory.
#[derive(Clone)]
pub struct MemoryFiles {
    space: Space,
    state: Arc<Mutex<State>>,
    hosts: Arc<[NodeId]>,
    applied: Arc<Notify>,
}

#[derive(Default)]
struct State {
    clock_ms: u64,
    chunks: BTreeMap<ChunkId, Bytes>,
}

impl Default for MemoryFiles {
    fn default() -> Self {
        Self::new()
    }
}

impl MemoryFiles {
    /// An empty file system.
    pub fn new() -> Self {
        Self::with_hosts(Vec::new())
    }

    /// An empty file system whose splits name these nodes in turn.
    pub fn with_hosts(hosts: Vec<NodeId>) -> Self {
        let space = Space::new(Arc::new(MemoryTable::new()), GroupId(0));
        Self { space, state: Arc::default(), hosts: hosts.into(), applied: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Puts bytes into sealed chunks of their own.
    async fn store(&self, mut bytes: Bytes) -> Result<Vec<Extent>, FilesError> {
        let mut extents = Vec::new();
        while !bytes.is_empty() {
            let data = bytes.split_to(bytes.len().min(CHUNK_BYTES_MAX as usize));
            let reply = self.run(Command::Allocate { replicas: vec![NODE], writer: NODE }).await?;
            let Reply::Chunk { chunk, record: Some(record), .. } = reply else {
                return Err(reply.unexpected());
            };
            let (version, length) = (record.version.next(), data.len() as u64);
            self.run(Command::BeginSeal { chunk }).await?;
            self.run(Command::FinishSeal { chunk, version, length, survivors: vec![NODE] }).await?;
            self.state().chunks.insert(chunk, data);
            extents.push(Extent { chunk, offset: 0, length: length as u32 });
        }
        Ok(extents)
    }
}

impl Hosted for MemoryFiles {
    async fn cluster_time(&self) -> Result<ClusterTime, FilesError> {
        let wall_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        Ok(Timestamp(self.state().clock_ms.max(wall_ms)).into())
    }

    async fn run(&self, command: Command) -> Result<Reply, FilesError> {
        // Held to the end: it orders the commands, as a log would.
        let mut state = self.state();
        let wall_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        state.clock_ms = state.clock_ms.max(wall_ms);
        let mut overlay = Overlay::new(&self.space);
        let answer = apply((Term(1), Timestamp(state.clock_ms)), &mut overlay, &command.encode())?;
        self.space.write(overlay.into_batch(b""))?;
        self.applied.notify_waiters();
        answer
    }

    async fn look_up(&self, lookup: Lookup, _: Consistency) -> Result<Found, FilesError> {
        lookup.answer(ROOT, Query(&self.space.snapshot()))
    }
}

#[async_trait]
impl FileSystem for MemoryFiles {
    fn versioned(&self) -> Option<&dyn crate::api::VersionedFiles> {
        Some(self)
    }

    async fn call(&self, request: Request) -> Result<Response, FilesError> {
        match request.into() {
            Work::Change(command) => self.run(command).await?.into_response(),
            Work::Question(ask) => ask(Query(&self.space.snapshot())),
            Work::Wait { file, .. } => {
                self.stat(file.bucket(), file.key()).await.map(Response::File)
            }
            Work::Usage => {
                let Counters { buckets, used, live_bytes, .. } = Query(&self.space).counters()?;
                let (files, file_bytes) = (used.files, used.bytes);
                let usage = Usage { buckets, files, file_bytes, live_bytes, ..Usage::default() };
                Ok(Response::Usage(usage))
            }
        }
    }

    async fn changes(&self, request: ChangesRequest) -> Result<ChangePage, FilesError> {
        let until = Instant::now() + request.wait.min(WAIT_MAX);
        loop {
            let applied = self.applied.notified();
            let page = read_changes(self, request.clone()).await?;
            if !page.is_idle()
                || request.from.is_none()
                || timeout_at(until, applied).await.is_err()
            {
                return Ok(page);
            }
        }
    }

    async fn writer(&self, target: WriteTarget) -> Result<Box<dyn FileWriter>, FilesError> {
        target.validate()?;
        target.check(&Query(&self.space.snapshot()))?;
        Ok(Box::new(MemoryWriter { files: self.clone(), target, data: BytesMut::new() }))
    }

    fn source(&self, content: Content) -> Result<Arc<dyn RangeSource>, FilesError> {
        Ok(Arc::new(MemorySource { files: self.clone(), content: content.into() }))
    }

    async fn append(&self, request: AppendRequest, bytes: Bytes) -> Result<Appended, FilesError> {
        check_append(&request, &bytes)?;
        let AppendRequest { bucket, key, lengths, options, offset } = request;
        let extents = self.store(bytes).await?;
        match self.run(Command::Append { bucket, key, extents, lengths, options, offset }).await? {
            Reply::Appended(appended) => Ok(appended),
            other => Err(other.unexpected()),
        }
    }

    /// Cuts exactly at the size asked for, so that a test decides how many tasks it gets, and where.
    async fn splits(&self, request: SplitRequest) -> Result<SplitPage, FilesError> {
        let step = request.target_bytes.max(1);
        let whole = SplitRequest { target_bytes: u64::MAX, ..request };
        let mut page = Query(&self.space.snapshot()).splits(whole)?;
        let mut turns = self.hosts.iter().copied().cycle();
        for file in std::mem::take(&mut page.splits) {
            for offset in (0..file.length).step_by(step as usize) {
                let (length, hosts) =
                    (step.min(file.length - offset), Vec::from_iter(turns.next()));
                page.splits.push(Split { offset, length, hosts, ..file.clone() });
            }
        }
        Ok(page)
    }
}

struct MemoryWriter {
    files: MemoryFiles,
    target: WriteTarget,
    data: BytesMut,
}

#[async_trait]
impl FileWriter for MemoryWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        self.data.extend_from_slice(&bytes);
        Ok(())
    }

    async fn finish(self: Box<Self>, finish: FinishOptions) -> Result<FileInfo, FilesError> {
        let Self { files, target, data } = *self;
        let digest = Md5::digest(&data).into();
        let content = Content::in_chunks(files.store(data.freeze()).await?);
        files.change(target.into_command(content, digest, finish)?).await
    }

    async fn abort(self: Box<Self>) {}
}

struct MemorySource {
    files: MemoryFiles,
    content: Arc<Content>,
}

impl RangeSource for MemorySource {
    fn read(&self, range: Range<u64>) -> ByteStream {
        let (first, pieces) = pieces(self.content.clone(), range);
        let files = self.files.clone();
        let rest = pieces.map(move |piece| {
            if piece.is_zeros() {
                return Ok(vec![0; piece.length as usize].into());
            }
            let range = piece.offset as usize..piece.end() as usize;
            Ok(files.state().chunks[&piece.chunk].slice(range))
        });
        inline(first).chain(futures::stream::iter(rest)).boxed()
    }
}
