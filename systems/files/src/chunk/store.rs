//! All replicas of a node: executes the core's decisions on the disks that are in service.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_files_chunkserver::{
    Answer, At, ChunkError, DiskEvent, DiskId, Input, Operation, Output, ReplicaReport, Replicas,
    Request, Summary,
};
use onefold_files_erasure::FragmentId;
use onefold_files_layout::FragmentChecksum;
use onefold_types::{ChunkId, ChunkVersion, NodeId};
use onefold_worker::{boxed, spawn};
use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::disk::Disk;
use super::file::ChunkFile;
use super::queue::Progress;
use super::read_only::ReadOnlyDisks;
use super::verbatim_move;
use crate::commands::Commands;
use crate::durations::DiskHistograms;

/// Up to this size, a read from the page cache costs less than handing it to another thread and back.
const CACHED_READ_BYTES_MAX: usize = 128 << 10;

/// What a move between two disks reads, writes and syncs at a time.
const MOVE_STEP_BYTES: usize = 4 << 20;

/// How long a replica that is being removed may still be known without its file.
const REMOVAL_TIME: Duration = Duration::from_secs(1);

/// How long the scrub waits for the record of a chunk. It goes on without a majority, too.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

/// Who waits for an answer of the replicas.
pub(super) type Waiter = oneshot::Sender<Result<Answer, ChunkError>>;

/// The replicas of one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ChunkStore(Arc<Inner>);

struct Inner {
    node: NodeId,
    /// Never locked across I/O.
    replicas: Mutex<Replicas<Waiter>>,
    /// A disk is here before the replicas know of it, and until they have forgotten it.
    disks: RwLock<BTreeMap<DiskId, Arc<Disk>>>,
    read_only: ReadOnlyDisks,
    next_disk: AtomicU64,
    histograms: Arc<DiskHistograms>,
    records: OnceLock<Commands>,
    /// Runs the tasks that the threads of disks ask for, which cannot run any.
    runtime: OnceLock<Handle>,
    /// What the clock of the replicas counts from.
    began: Instant,
}

/// A copy that is not installed yet.
pub(super) struct PendingCopy {
    chunk: ChunkId,
    disk: Arc<Disk>,
    file: ChunkFile,
}

impl PendingCopy {
    /// One checksum of all that it holds.
    pub(super) async fn checksum(self: Arc<Self>) -> Result<u32, ChunkError> {
        let (disk, length) = (self.disk.clone(), self.file.summary().length);
        disk.run(self.chunk, move |_| self.file.checksum(length)).await
    }
}

impl ChunkStore {
    /// A store without disks.
    pub(super) fn new(node: NodeId) -> Self {
        let (replicas, began) = (Mutex::new(Replicas::without_disks(node)), Instant::now());
        let (disks, read_only, next_disk, histograms, records) = Default::default();
        Self(Arc::new(Inner {
            node,
            replicas,
            disks,
            read_only,
            next_disk,
            histograms,
            records,
            runtime: OnceLock::new(),
            began,
        }))
    }

    /// The node whose replicas these are.
    pub(crate) fn node(&self) -> NodeId {
        self.0.node
    }

    /// How long reads and fsyncs have taken.
    pub(crate) fn histograms(&self) -> &Arc<DiskHistograms> {
        &self.0.histograms
    }

    /// The replicas, to be looked at briefly.
    pub(crate) fn replicas(&self) -> MutexGuard<'_, Replicas<Waiter>> {
        self.0.replicas.lock()
    }

    pub(super) fn next_disk_id(&self) -> DiskId {
        DiskId(self.0.next_disk.fetch_add(1, Ordering::Relaxed))
    }

    /// The disks that are in service.
    pub(super) fn disks(&self) -> Vec<Arc<Disk>> {
        self.0.disks.read().values().cloned().collect()
    }

    /// The disks that serve only reads.
    pub(super) fn read_only(&self) -> &ReadOnlyDisks {
        &self.0.read_only
    }

    pub(super) fn disk(&self, id: DiskId) -> Option<Arc<Disk>> {
        self.0.disks.read().get(&id).cloned()
    }

    fn runtime(&self) -> &Handle {
        self.0.runtime.get().expect("it is set with the first disk")
    }

    /// Brings a disk into service.
    pub(super) fn attach(&self, disk: Arc<Disk>, listed: DiskEvent) {
        self.0.runtime.get_or_init(Handle::current);
        self.0.disks.write().insert(disk.id, disk.clone());
        let all = self.disks();
        all.iter().for_each(|disk| disk.files.share_open_files(all.len()));
        self.step(Input::Disk(disk.id, listed));
    }

    /// Takes a disk out of service, and fails all that waits for it.
    pub(super) fn detach(&self, id: DiskId) {
        self.step(Input::Disk(id, DiskEvent::Lost));
        let Some(disk) = self.0.disks.write().remove(&id) else { return };
        disk.close();
    }

    /// Has the replicas process an input, and carries out what they say; gives back what other nodes
    /// are needed for.
    pub(super) fn step(&self, input: Input<Waiter>) -> Vec<Output<Waiter>> {
        self.decide(input).into_iter().filter_map(|output| self.carry_out(output)).collect()
    }

    fn decide(&self, input: Input<Waiter>) -> Vec<Output<Waiter>> {
        let now_ms = self.clock_ms(Instant::now());
        self.replicas().step(now_ms, input)
    }

    /// Nothing is left to do for a disk that was lost meanwhile.
    fn carry_out(&self, output: Output<Waiter>) -> Option<Output<Waiter>> {
        let store = self.clone();
        match output {
            Output::Persist { disk, chunk, operation } => {
                let disk = self.disk(disk)?;
                drop(
                    disk.queue.clone().spawn(move |it| store.persist(&disk, chunk, operation, it)),
                );
            }
            Output::Load { disk, chunks } => {
                let disk = self.disk(disk)?;
                drop(disk.queue.clone().spawn(move |it| store.load(&disk, chunks, it)));
            }
            Output::Move(replica) => drop(spawn(async move {
                store.end_copy(replica.chunk, store.copy_own(replica).await).await;
            })),
            Output::Verify { disk, replica } => drop(self.runtime().spawn(boxed(async move {
                let intact = store.verify_whole(disk, replica).await.is_ok().then_some(disk);
                store.step(Input::Verified { chunk: replica.chunk, intact });
            }))),
            // Who waited may have gone away.
            Output::Reply(to, answer) => drop(to.send(answer)),
            elsewhere => return Some(elsewhere),
        }
        None
    }

    /// The clock of the replicas.
    pub(super) fn clock_ms(&self, at: Instant) -> u64 {
        let passed = at.saturating_duration_since(self.0.began);
        u64::try_from(passed.as_millis()).unwrap_or(u64::MAX)
    }

    /// Works for one replica until nothing waits for its disk: what came while something was
    /// written goes at once, and in one sync.
    fn persist(&self, disk: &Disk, chunk: ChunkId, operation: Operation, progress: Progress<'_>) {
        let mut next = Some(operation);
        while let Some(operation) = next.take() {
            let is_append = matches!(&operation, Operation::Append { .. });
            let result = disk
                .attempt(chunk, |files| self.contain(chunk, || files.execute(chunk, operation)));
            progress();
            match &result {
                Err(error @ ChunkError::Corrupt { .. }) => {
                    tracing::error!(%error, "a chunk replica is damaged and will be replaced");
                }
                Err(error) if is_append => {
                    tracing::warn!(%error, "an append failed; its chunk is given up");
                }
                _ => {}
            }
            for output in self.decide(Input::Persisted { disk: disk.id, chunk, result }) {
                match output {
                    Output::Persist { disk: on, chunk: of, operation }
                        if (on, of) == (disk.id, chunk) && !disk.queue.has_backlog() =>
                    {
                        next = Some(operation)
                    }
                    other => {
                        let elsewhere = self.carry_out(other);
                        assert!(elsewhere.is_none(), "what the disk has done concerns nobody else");
                    }
                }
            }
        }
    }

    /// What a broken invariant leaves is one replica that failed; nobody waits for it in vain.
    fn contain(
        &self,
        chunk: ChunkId,
        work: impl FnOnce() -> Result<Summary, ChunkError>,
    ) -> Result<Summary, ChunkError> {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| {
            let reason = "its invariants do not hold; see the panic in the log".to_owned();
            Err(ChunkError::Io { chunk, node: self.node(), reason })
        })
    }

    /// Reads headers. A file that is of no use is one replica less, unless the fault is its whole disk's.
    fn load(&self, disk: &Disk, chunks: Vec<ChunkId>, progress: Progress<'_>) {
        let mut found = Vec::with_capacity(chunks.len());
        for chunk in chunks {
            let summary = disk.attempt(chunk, |files| self.contain(chunk, || files.load(chunk)));
            if let Err(error) = &summary {
                if disk.lost.is_cancelled() || disk.files.check_present(chunk).is_err() {
                    return self.detach(disk.id);
                }
                tracing::error!(%error, "a chunk replica is damaged and will be replaced");
            }
            found.push((chunk, summary.unwrap_or(Summary::GONE)));
            progress();
        }
        self.step(Input::Disk(disk.id, DiskEvent::Loaded(found)));
    }

    /// Has the chunk's header read ahead of its turn, unless it is known.
    pub(super) async fn until_read(&self, chunk: ChunkId) {
        if self.replicas().is_unread(chunk) {
            let (to, answer) = oneshot::channel();
            self.step(Input::Request(Request::Stat(chunk), to));
            // What the caller asks next meets the same error.
            let _ = answer.await;
        }
    }

    pub(super) fn disk_of(&self, chunk: ChunkId) -> Result<Arc<Disk>, ChunkError> {
        let replicas = self.replicas();
        replicas.disk_of(chunk).and_then(|id| self.disk(id)).ok_or_else(|| replicas.missing(chunk))
    }

    fn is_on(&self, disk: &Disk, chunk: ChunkId) -> bool {
        self.replicas().disk_of(chunk) == Some(disk.id)
    }

    /// Reads verified bytes from a replica that is not behind `version`.
    pub(crate) async fn read(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
        offset: u64,
        length: usize,
    ) -> Result<Bytes, ChunkError> {
        let began = Instant::now();
        self.until_read(chunk).await;
        loop {
            let disk = match self.disk_of(chunk) {
                Ok(disk) => disk,
                Err(missing) => {
                    let disk = self.read_only().disk_of(chunk).ok_or(missing)?;
                    // It cannot record a new version, and any replica holds a prefix of its chunk.
                    let any = ChunkVersion::ZERO;
                    return disk
                        .run(chunk, move |files| files.read(chunk, any, offset, length))
                        .await;
                }
            };
            if length <= CACHED_READ_BYTES_MAX
                && let Some(bytes) = disk.files.read_cached(chunk, version, offset, length)
            {
                self.0.histograms.reads.add(began.elapsed());
                return Ok(bytes);
            }
            let read = disk.run(chunk, move |files| {
                let read = files.read(chunk, version, offset, length);
                // On the disk's thread: a reader polls for read-ahead only when it needs the bytes.
                files.histograms.reads.add(began.elapsed());
                read
            });
            let read = read.await;
            // Else it has just moved to another disk, or is gone.
            if read.is_ok() || self.is_on(&disk, chunk) {
                return match self.watch_damage(&disk, chunk, read) {
                    Err(damage @ ChunkError::Corrupt { .. }) => {
                        let at = At { chunk, version };
                        self.read_duplicate(at, offset, length, disk.id).await.ok_or(damage)
                    }
                    read => read,
                };
            }
        }
    }

    /// One checksum of the first `length` bytes of a file.
    pub(super) async fn checksum(&self, chunk: ChunkId, length: u64) -> Result<u32, ChunkError> {
        self.until_read(chunk).await;
        let disk = self.disk_of(chunk)?;
        let checksum = disk.run(chunk, move |files| files.checksum(chunk, length)).await;
        self.watch_damage(&disk, chunk, checksum)
    }

    /// Compares a fragment with the checksum on record, and has it replaced if it is another one.
    pub(super) async fn check_fragment(
        &self,
        chunk: ChunkId,
        FragmentChecksum { length, checksum }: FragmentChecksum,
    ) -> Result<(), ChunkError> {
        self.until_read(chunk).await;
        let disk = self
            .disk_of(chunk)
            .or_else(|missing| self.read_only().disk_of(chunk).ok_or(missing))?;
        let found = match disk.files.known_checksum(chunk, length) {
            Some(found) => Ok(found),
            None => disk.run(chunk, move |files| files.stored_checksum(chunk, length)).await,
        };
        let compared = found.and_then(|found| {
            if found == checksum {
                return Ok(());
            }
            let reason = format!("its checksum is {found:08x}, and {checksum:08x} is on record");
            Err(ChunkError::Corrupt { chunk, node: self.node(), reason })
        });
        self.watch_damage(&disk, chunk, compared)
    }

    /// Tells where the records of chunks are found.
    pub(crate) fn set_records(&self, records: Commands) {
        self.0.records.get_or_init(|| records);
    }

    /// What the namespace has on record of a fragment here, if it says so soon.
    pub(super) async fn recorded_checksum(&self, file: ChunkId) -> Option<FragmentChecksum> {
        let fragment = FragmentId::of_file(file)?;
        let lookup = self.0.records.get()?.chunk(fragment.chunk, false);
        let layout = tokio::time::timeout(RECORD_TIMEOUT, lookup).await.ok()?.ok()??;
        layout.coded()?.checksum_of(file, self.node())
    }

    /// Verifies a part of a replica as the disk has it, not as the system remembers it.
    pub(super) async fn verify(
        &self,
        chunk: ChunkId,
        offset: u64,
        length: usize,
    ) -> Result<(), ChunkError> {
        let disk = self.disk_of(chunk)?;
        let is_sealed = self.stat(chunk).is_some_and(|replica| replica.sealed);
        let verified =
            disk.run(chunk, move |files| files.verify(chunk, is_sealed, offset, length)).await;
        self.watch_damage(&disk, chunk, verified)
    }

    /// The file of a replica was not found: says whether somebody removed it behind this node's back, and
    /// has the replica replaced then.
    pub(super) async fn report_if_lost(&self, chunk: ChunkId) -> bool {
        // Or the leader had it removed just now, and may even have had it made anew.
        tokio::time::sleep(REMOVAL_TIME).await;
        let Ok(disk) = self.disk_of(chunk) else { return false };
        if !matches!(self.verify(chunk, 0, 1).await, Err(ChunkError::NotFound { .. })) {
            return false;
        }
        let (node, reason) = (self.node(), "its file is gone".to_owned());
        let lost = Err::<(), _>(ChunkError::Corrupt { chunk, node, reason });
        self.is_on(&disk, chunk) && self.watch_damage(&disk, chunk, lost).is_err()
    }

    /// Notes when a checksum did not match or the file is another chunk's, so that the replica is
    /// reported and replaced.
    pub(super) fn watch_damage<T>(
        &self,
        disk: &Disk,
        chunk: ChunkId,
        result: Result<T, ChunkError>,
    ) -> Result<T, ChunkError> {
        if let Err(error @ (ChunkError::Corrupt { .. } | ChunkError::Foreign { .. })) = &result
            && self.is_on(disk, chunk)
        {
            tracing::error!(%error, "a chunk replica is damaged and will be replaced");
            self.step(Input::Damaged(chunk));
        }
        result
    }

    fn disk_of_copy(&self, chunk: ChunkId) -> Result<Arc<Disk>, ChunkError> {
        let id = self.replicas().disk_of_copy(chunk);
        id.and_then(|id| self.disk(id)).ok_or_else(|| ChunkError::disk_lost(chunk, self.node()))
    }

    /// Starts a copy that the replicas have asked for, beside them until it is complete.
    pub(super) async fn start_copy(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
    ) -> Result<Arc<PendingCopy>, ChunkError> {
        let disk = self.disk_of_copy(chunk)?;
        let file = disk.run(chunk, move |files| files.start_copy(chunk, version)).await?;
        Ok(Arc::new(PendingCopy { chunk, disk, file }))
    }

    /// Extends or ends a copy, durably.
    pub(super) async fn change_copy(
        &self,
        copy: Arc<PendingCopy>,
        operation: Operation,
    ) -> Result<(), ChunkError> {
        let (disk, chunk) = (copy.disk.clone(), copy.chunk);
        disk.run(chunk, move |files| files.change(&copy.file, &operation).map(drop)).await
    }

    /// Has a copy installed, or gives back the room of one that failed.
    pub(super) async fn end_copy(&self, chunk: ChunkId, result: Result<(), ChunkError>) {
        if let Err(error) = &result
            && let Ok(disk) = self.disk_of_copy(chunk)
        {
            tracing::debug!(%error, "a copy is discarded");
            // Or else when the disk is next listed.
            let _ = disk.run(chunk, move |files| files.remove(chunk, "copy")).await;
        }
        self.step(Input::Copied { chunk, result });
    }

    /// Copies one of the node's replicas to another of its disks.
    async fn copy_own(&self, replica: ReplicaReport) -> Result<(), ChunkError> {
        let ReplicaReport { chunk, version, length, .. } = replica;
        if replica.damaged || !replica.sealed {
            return verbatim_move::copy(&self.disk_of(chunk)?, &self.disk_of_copy(chunk)?, replica)
                .await;
        }
        let copy = self.start_copy(chunk, version).await?;
        for offset in (0..length).step_by(MOVE_STEP_BYTES) {
            let step = MOVE_STEP_BYTES.min((length - offset) as usize);
            let pieces = vec![self.read(chunk, version, offset, step).await?];
            self.change_copy(copy.clone(), Operation::Append { pieces }).await?;
        }
        self.change_copy(copy, Operation::Seal { version, length }).await
    }

    /// What the node has of a chunk.
    pub(crate) fn stat(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        self.replicas().stat(chunk)
    }

    /// How many replicas were found damaged and are not replaced yet.
    pub(crate) fn damaged(&self) -> u64 {
        self.disks().iter().map(|disk| self.replicas().disk_usage(disk.id).damaged).sum()
    }

    /// Replicas and the bytes of data in them.
    pub(crate) fn used(&self) -> (u64, u64) {
        self.replicas().used()
    }
}
