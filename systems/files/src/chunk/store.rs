//! All replicas of a node: executes the core's decisions on disk.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_cipher::Vault;
use onefold_files_core::chunk::{
    Answer, ChunkError, Input, Operation, Output, ReplicaReport, Replicas,
};
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};
use onefold_worker::spawn;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::file::ChunkFile;
use super::files::Files;
use super::folder::StoreError;
use crate::durations::DiskHistograms;

/// Most disk operations of the store at once; each occupies a thread.
const DISK_OPERATIONS_MAX: usize = 64;

/// Up to this size, a read from the page cache costs less than handing it to another thread and back.
const CACHED_READ_BYTES_MAX: usize = 128 << 10;

/// How long a replica that is being removed may still be known without its file.
const REMOVAL_TIME: Duration = Duration::from_secs(1);

/// Who waits for an answer of the replicas.
pub(super) type Waiter = oneshot::Sender<Result<Answer, ChunkError>>;

/// The replicas of one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ChunkStore(Arc<Inner>);

struct Inner {
    files: Files,
    /// Never locked across I/O.
    replicas: Mutex<Replicas<Waiter>>,
    /// What the clock of the replicas counts from.
    began: Instant,
    disk: Arc<Semaphore>,
}

impl ChunkStore {
    /// Opens or creates the folder and reads the header of every chunk file in it. Blocks.
    ///
    /// A damaged file is one replica less, which the leader replaces; it is kept aside until then
    /// and tried again at each start. A file that cannot be judged refuses the start.
    pub(crate) fn open(
        vault: Vault,
        folder: &Path,
        cluster: ClusterId,
        node: NodeId,
    ) -> Result<Self, StoreError> {
        let (files, found) = Files::open(vault, folder, cluster, node)?;
        let replicas = Mutex::new(Replicas::new(node, found));
        let disk = Arc::new(Semaphore::new(DISK_OPERATIONS_MAX));
        Ok(Self(Arc::new(Inner { files, replicas, began: Instant::now(), disk })))
    }

    /// The node whose replicas these are.
    pub(crate) fn node(&self) -> NodeId {
        self.0.files.node()
    }

    /// How long reads and fsyncs have taken.
    pub(crate) fn histograms(&self) -> &DiskHistograms {
        &self.0.files.histograms
    }

    /// The replicas, to be looked at briefly.
    pub(crate) fn replicas(&self) -> MutexGuard<'_, Replicas<Waiter>> {
        self.0.replicas.lock()
    }

    /// Has the replicas process an input, and carries out what they say; gives back what other nodes
    /// are needed for.
    pub(super) fn step(&self, input: Input<Waiter>) -> Vec<Output<Waiter>> {
        let (elsewhere, operations) = self.step_for(input);
        for (chunk, operation) in operations {
            self.persist(chunk, operation);
        }
        elsewhere
    }

    /// Processes an input and answers who waited; gives back the rest, first what is not for the
    /// disk.
    fn step_for(&self, input: Input<Waiter>) -> (Vec<Output<Waiter>>, Vec<(ChunkId, Operation)>) {
        let now_ms = self.clock_ms(Instant::now());
        let outputs = self.replicas().step(now_ms, input);
        let (mut elsewhere, mut operations) = (Vec::new(), Vec::new());
        for output in outputs {
            match output {
                Output::Persist { chunk, operation } => operations.push((chunk, operation)),
                // Who waited may have gone away.
                Output::Reply(to, answer) => drop(to.send(answer)),
                Output::Forward { .. } | Output::Copy(_) => elsewhere.push(output),
            }
        }
        (elsewhere, operations)
    }

    /// The clock of the replicas.
    pub(super) fn clock_ms(&self, at: Instant) -> u64 {
        let passed = at.saturating_duration_since(self.0.began);
        u64::try_from(passed.as_millis()).unwrap_or(u64::MAX)
    }

    /// Has the disk do something to a replica, on a thread that may wait.
    fn persist(&self, chunk: ChunkId, operation: Operation) {
        let store = self.clone();
        match self.0.disk.clone().try_acquire_owned() {
            Ok(permit) => drop(tokio::task::spawn_blocking(move || {
                store.work(permit, chunk, operation);
            })),
            Err(_) => drop(spawn(async move {
                let permit = store.0.disk.clone().acquire_owned().await;
                let permit = permit.expect("the semaphore is never closed");
                drop(tokio::task::spawn_blocking(move || store.work(permit, chunk, operation)));
            })),
        }
    }

    /// Works for one replica until nothing waits for its disk: what came while something was
    /// written goes at once, and in one sync.
    fn work(&self, permit: OwnedSemaphorePermit, chunk: ChunkId, operation: Operation) {
        let mut next = Some(operation);
        while let Some(operation) = next.take() {
            let is_append = matches!(&operation, Operation::Append { .. });
            let files = AssertUnwindSafe(&self.0.files);
            let result = catch_unwind(|| files.execute(chunk, operation));
            // What a broken invariant leaves is one replica that failed; nobody waits for it in vain.
            let result = result.unwrap_or_else(|_| {
                let reason = "its invariants do not hold; see the panic in the log".to_owned();
                Err(ChunkError::Io { chunk, node: self.node(), reason })
            });
            match &result {
                Err(error @ ChunkError::Corrupt { .. }) => {
                    tracing::error!(%error, "a chunk replica is damaged and will be replaced");
                }
                Err(error) if is_append => {
                    tracing::warn!(%error, "an append failed; its chunk is given up");
                }
                _ => {}
            }
            let (elsewhere, operations) = self.step_for(Input::Persisted { chunk, result });
            assert!(elsewhere.is_empty(), "what the disk has done concerns nobody else");
            for (other, operation) in operations {
                assert_eq!(other, chunk, "the disk has worked for this replica");
                next = Some(operation);
            }
            // Others may wait for a thread.
            if self.0.disk.available_permits() == 0 {
                break;
            }
        }
        drop(permit);
        if let Some(operation) = next {
            self.persist(chunk, operation);
        }
    }

    async fn run<T: Send + 'static>(&self, work: impl FnOnce(&Files) -> T + Send + 'static) -> T {
        let store = self.clone();
        let _permit = self.0.disk.acquire().await.expect("the semaphore is never closed");
        let done = tokio::task::spawn_blocking(move || work(&store.0.files)).await;
        // Only a panic of the work, or a runtime that shuts down, ends it without a result.
        done.unwrap_or_else(|error| match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => panic!("the runtime is shutting down"),
        })
    }

    /// Reads verified bytes from a replica that is not behind `version`.
    pub(crate) async fn read(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
        offset: u64,
        length: usize,
    ) -> Result<Bytes, ChunkError> {
        if self.replicas().stat(chunk).is_none() {
            return Err(ChunkError::NotFound { chunk, node: self.node() });
        }
        let began = Instant::now();
        if length <= CACHED_READ_BYTES_MAX
            && let Some(bytes) = self.0.files.read_cached(chunk, version, offset, length)
        {
            self.0.files.histograms.reads.add(began.elapsed());
            return Ok(bytes);
        }
        let read = self.run(move |files| {
            let read = files.read(chunk, version, offset, length);
            // On the disk's thread: a reader polls for read-ahead only when it needs the bytes.
            files.histograms.reads.add(began.elapsed());
            read
        });
        self.watch_damage(chunk, read.await)
    }

    /// Verifies a part of a replica as the disk has it, not as the system remembers it.
    pub(super) async fn verify(
        &self,
        chunk: ChunkId,
        offset: u64,
        length: usize,
    ) -> Result<(), ChunkError> {
        let is_sealed = self.stat(chunk).is_some_and(|replica| replica.sealed);
        let verified = self.run(move |files| files.verify(chunk, is_sealed, offset, length)).await;
        self.watch_damage(chunk, verified)
    }

    /// The file of a replica was not found: says whether somebody removed it behind this node's back, and
    /// has the replica replaced then.
    pub(super) async fn report_if_lost(&self, chunk: ChunkId) -> bool {
        // Or the leader had it removed just now, and may even have had it made anew.
        tokio::time::sleep(REMOVAL_TIME).await;
        if !matches!(self.verify(chunk, 0, 1).await, Err(ChunkError::NotFound { .. })) {
            return false;
        }
        let (node, reason) = (self.node(), "its file is gone".to_owned());
        let lost = Err::<(), _>(ChunkError::Corrupt { chunk, node, reason });
        self.stat(chunk).is_some() && self.watch_damage(chunk, lost).is_err()
    }

    /// Notes when a checksum did not match, so that the replica is reported and replaced.
    fn watch_damage<T>(
        &self,
        chunk: ChunkId,
        result: Result<T, ChunkError>,
    ) -> Result<T, ChunkError> {
        if let Err(error @ ChunkError::Corrupt { .. }) = &result {
            tracing::error!(%error, "a chunk replica is damaged and will be replaced");
            self.step(Input::Damaged(chunk));
        }
        result
    }

    /// Starts a copy of a sealed chunk, beside the replicas until it is complete.
    pub(super) async fn start_copy(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
    ) -> Result<Arc<ChunkFile>, ChunkError> {
        self.run(move |files| files.start_copy(chunk, version)).await.map(Arc::new)
    }

    /// Extends or ends a copy, durably.
    pub(super) async fn change_copy(
        &self,
        copy: Arc<ChunkFile>,
        operation: Operation,
    ) -> Result<(), ChunkError> {
        self.run(move |files| copy.change(&operation, &files.histograms.fsyncs).map(drop)).await
    }

    /// What the node has of a chunk.
    pub(crate) fn stat(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        self.replicas().stat(chunk)
    }

    /// Damaged replicas, at most `limit`.
    pub(crate) fn damaged(&self, limit: usize) -> Vec<ReplicaReport> {
        self.replicas().damaged_page(limit)
    }

    /// Replicas and the bytes of data in them.
    pub(crate) fn used(&self) -> (u64, u64) {
        self.replicas().used()
    }

    /// Bytes that the disk has free for chunks.
    pub(crate) async fn free_bytes(&self) -> u64 {
        self.run(|files| match rustix::fs::statvfs(files.folder()) {
            Ok(disk) => disk.f_bavail.saturating_mul(disk.f_frsize),
            Err(error) => {
                let folder = files.folder().display();
                tracing::warn!(%folder, %error, "cannot see free space");
                0
            }
        })
        .await
    }
}
