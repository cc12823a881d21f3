//! The files of a disk's replicas: one for each in a folder, some kept open. Blocks the calling thread.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use onefold_cipher::Vault;
use onefold_files_chunkserver::{ChunkError, DATA_AT, Identity, Operation, ReplicaReport, Summary};
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};
use parking_lot::Mutex;

use super::file::{ChunkFile, io_error};
use super::folder::{Folder, path_of};
use super::probe::Probe;
use crate::durations::DiskHistograms;

/// Most files that are kept open, on all disks together.
const FILES_OPEN_MAX: usize = 256;

/// The files of one disk's replicas.
pub(super) struct Files {
    vault: Vault,
    folder: Folder,
    cluster: ClusterId,
    node: NodeId,
    open: Mutex<OpenFiles>,
    open_max: AtomicUsize,
    pub(super) histograms: Arc<DiskHistograms>,
    pub(super) probe: Arc<Probe>,
}

/// Files that are open, with the turn of their last use.
#[derive(Default)]
struct OpenFiles {
    files: BTreeMap<ChunkId, (Arc<ChunkFile>, u64)>,
    turn: u64,
}

impl Files {
    pub(super) fn new(
        vault: Vault,
        folder: Folder,
        cluster: ClusterId,
        node: NodeId,
        histograms: Arc<DiskHistograms>,
    ) -> Self {
        let (open, open_max) = (Mutex::default(), FILES_OPEN_MAX.into());
        Self { vault, folder, cluster, node, open, open_max, histograms, probe: Arc::default() }
    }

    /// Reads the header of a file that was listed.
    ///
    /// A damaged file is kept aside until the leader has it replaced, and tried again at each listing.
    pub(super) fn load(&self, chunk: ChunkId) -> Result<Summary, ChunkError> {
        let (place, aside) = (self.path(chunk, "chunk"), || self.path(chunk, "damaged"));
        match ChunkFile::open(&self.vault, self.identity(chunk), &place) {
            Err(ChunkError::NotFound { .. }) => {
                let file = ChunkFile::open(&self.vault, self.identity(chunk), &aside())?;
                tracing::info!(%chunk, "a chunk replica that was damaged is readable again");
                Ok(file.move_to(&place)?.summary())
            }
            Err(error @ ChunkError::Corrupt { .. }) => {
                fs::rename(&place, aside())
                    .map_err(|it| io_error(chunk, self.node, &place, &it))?;
                Err(error)
            }
            Ok(file) if file.image().has_append_in_doubt() => {
                tracing::warn!(
                    %chunk,
                    "the last append to a chunk replica is torn or damaged; it is kept until the chunk is sealed"
                );
                Ok(file.summary())
            }
            opened => opened.map(|file| file.summary()),
        }
    }

    /// Comes before and after each new file, whose data would else land below an empty mount point.
    pub(super) fn check_present(&self, chunk: ChunkId) -> Result<(), ChunkError> {
        let present = self.folder.check_present();
        present.map_err(|error| ChunkError::Io {
            chunk,
            node: self.node,
            reason: error.to_string(),
        })
    }

    /// Keeps only its share of files open, as one of so many disks. Does not block.
    pub(super) fn share_open_files(&self, disks: usize) {
        self.open_max.store(FILES_OPEN_MAX.div_ceil(disks), Ordering::Relaxed);
    }

    /// Lets go of the disk, so that it can be unmounted.
    pub(super) fn close_all(&self) {
        self.open.lock().files.clear();
        self.probe.close();
    }

    /// The node whose replicas these are.
    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Where the files are.
    pub(super) fn folder(&self) -> &Folder {
        &self.folder
    }

    fn identity(&self, chunk: ChunkId) -> Identity {
        Identity { chunk, cluster: self.cluster, node: self.node }
    }

    fn path(&self, chunk: ChunkId, extension: &str) -> PathBuf {
        path_of(self.folder.path(), chunk, extension)
    }

    pub(super) fn file(&self, chunk: ChunkId) -> Result<Arc<ChunkFile>, ChunkError> {
        if let Some(file) = self.open.lock().find(chunk) {
            return Ok(file);
        }
        let file = ChunkFile::open(&self.vault, self.identity(chunk), &self.path(chunk, "chunk"))?;
        Ok(self.open.lock().cache(chunk, file, &self.open_max))
    }

    /// Carries out one operation on a replica's file, and answers what the replica has then.
    pub(super) fn execute(
        &self,
        chunk: ChunkId,
        operation: Operation,
    ) -> Result<Summary, ChunkError> {
        match operation {
            Operation::Create { version } => {
                self.check_present(chunk)?;
                let path = self.path(chunk, "chunk");
                let file = ChunkFile::create(&self.vault, self.identity(chunk), &path, version)?;
                self.check_present(chunk)?;
                Ok(self.open.lock().cache(chunk, file, &self.open_max).summary())
            }
            Operation::Install => self.install(chunk),
            Operation::Delete => self.delete(chunk),
            within => self.change(&*self.file(chunk)?, &within),
        }
    }

    /// Makes an operation within a replica or a copy durable.
    pub(super) fn change(
        &self,
        file: &ChunkFile,
        operation: &Operation,
    ) -> Result<Summary, ChunkError> {
        if let Operation::Append { pieces } = operation {
            self.probe.count(pieces.iter().map(Bytes::len).sum());
        }
        file.change(operation, &self.histograms.fsyncs)
    }

    fn install(&self, chunk: ChunkId) -> Result<Summary, ChunkError> {
        let place = self.path(chunk, "chunk");
        let copy = ChunkFile::open(&self.vault, self.identity(chunk), &self.path(chunk, "copy"))?;
        let file = copy.move_to(&place)?;
        // What the copy replaces; when this fails the chunk file counts nonetheless.
        let _ = fs::remove_file(self.path(chunk, "damaged"));
        let mut open = self.open.lock();
        open.files.remove(&chunk);
        Ok(open.cache(chunk, file, &self.open_max).summary())
    }

    fn delete(&self, chunk: ChunkId) -> Result<Summary, ChunkError> {
        self.open.lock().files.remove(&chunk);
        self.remove(chunk, "chunk")?;
        self.remove(chunk, "damaged")?;
        // A reader may have opened it in between, and would keep its room taken.
        self.open.lock().files.remove(&chunk);
        Ok(Summary::GONE)
    }

    /// Removes the file of a chunk with this extension, if there is one.
    pub(super) fn remove(&self, chunk: ChunkId, extension: &str) -> Result<(), ChunkError> {
        let path = self.path(chunk, extension);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(io_error(chunk, self.node, &path, &error))
            }
            _ => Ok(()),
        }
    }

    /// Whether a replica's file is in the folder, and large enough for so much data. Reads none of the data.
    pub(super) fn reaches(&self, chunk: ChunkId, length: u64) -> bool {
        let file = self.vault.open_file(&self.path(chunk, "chunk"));
        file.and_then(|file| file.size()).is_ok_and(|size| size >= DATA_AT + length)
    }

    /// What the header of a file says.
    pub(super) fn summary(&self, chunk: ChunkId) -> Result<Summary, ChunkError> {
        Ok(self.file(chunk)?.summary())
    }

    /// One checksum of the first `length` bytes of a file.
    pub(super) fn checksum(&self, chunk: ChunkId, length: u64) -> Result<u32, ChunkError> {
        self.file(chunk)?.checksum(length)
    }

    /// The same, without reading a last block that may be damaged while the others are of use.
    pub(super) fn stored_checksum(&self, chunk: ChunkId, length: u64) -> Result<u32, ChunkError> {
        let file = self.file(chunk)?;
        file.image().known_checksum(length).map_or_else(|| file.checksum(length), Ok)
    }

    /// The same, if it is known without the disk. Does not block.
    pub(super) fn known_checksum(&self, chunk: ChunkId, length: u64) -> Option<u32> {
        let file = self.open.try_lock()?.find(chunk)?;
        file.image().known_checksum(length)
    }

    /// Reads verified bytes from a replica that is not behind `version`.
    pub(super) fn read(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
        offset: u64,
        length: usize,
    ) -> Result<Bytes, ChunkError> {
        let file = self.file(chunk)?;
        file.image().check_version(self.identity(chunk), version)?;
        self.probe.count(length);
        file.read(offset, length)
    }

    /// As [`read`](Self::read), if that succeeds without waiting for the disk. Does not block.
    pub(super) fn read_cached(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
        offset: u64,
        length: usize,
    ) -> Option<Bytes> {
        let file = self.open.try_lock()?.find(chunk)?;
        file.image().check_version(self.identity(chunk), version).ok()?;
        file.read_cached(offset, length)
    }

    /// Verifies a part of a replica as the disk has it, not as the system remembers it.
    pub(super) fn verify(
        &self,
        chunk: ChunkId,
        is_sealed: bool,
        offset: u64,
        length: usize,
    ) -> Result<(), ChunkError> {
        let path = self.path(chunk, "chunk");
        // A file that is open can be read although it was removed from its folder.
        if !path.try_exists().map_err(|error| io_error(chunk, self.node, &path, &error))? {
            return Err(ChunkError::NotFound { chunk, node: self.node });
        }
        let verify = || {
            let file = if is_sealed {
                // Opened anew, so that its header and its table of checksums are verified as well.
                Arc::new(ChunkFile::open(&self.vault, self.identity(chunk), &path)?)
            } else {
                self.file(chunk)?
            };
            file.verify_from_disk(offset, length)?;
            if !is_sealed && offset == 0 {
                file.verify_header()?;
            }
            Ok(())
        };
        match verify() {
            // Twice: its header may just have been written.
            Err(ChunkError::Corrupt { .. }) => verify(),
            other => other,
        }
    }

    /// Starts a copy of a sealed chunk, beside the replicas until it is installed.
    pub(super) fn start_copy(
        &self,
        chunk: ChunkId,
        version: ChunkVersion,
    ) -> Result<ChunkFile, ChunkError> {
        self.check_present(chunk)?;
        let path = self.path(chunk, "copy");
        let copy = ChunkFile::start(&self.vault, self.identity(chunk), &path, version)?;
        self.check_present(chunk).map(|()| copy)
    }

    /// Makes the unverified copy of a replica durable, and checks that its header says the same.
    pub(super) fn finish_verbatim_copy(
        &self,
        copy: &ChunkFile,
        replica: ReplicaReport,
    ) -> Result<(), ChunkError> {
        let ReplicaReport { chunk, version, length, sealed, damaged } = replica;
        copy.sync()?;
        let copy = ChunkFile::open(&self.vault, self.identity(chunk), &self.path(chunk, "copy"))?;
        if damaged {
            // The failing disk may not have taken the mark.
            self.change(&copy, &Operation::MarkDamaged)?;
        }
        if copy.summary() == (Summary { version, length, sealed, damaged }) {
            return Ok(());
        }
        Err(ChunkError::Corrupt {
            chunk,
            node: self.node,
            reason: "its header has changed".to_owned(),
        })
    }
}

impl OpenFiles {
    fn find(&mut self, chunk: ChunkId) -> Option<Arc<ChunkFile>> {
        self.turn += 1;
        let (file, turn) = self.files.get_mut(&chunk)?;
        *turn = self.turn;
        Some(file.clone())
    }

    /// Keeps a file open for later use; the one unused for longest goes. Two readers may open the
    /// same file at once: all use the first handle, because it alone sees later changes.
    fn cache(&mut self, chunk: ChunkId, file: ChunkFile, open_max: &AtomicUsize) -> Arc<ChunkFile> {
        if let Some(first) = self.find(chunk) {
            return first;
        }
        // A file in use stays, so that nobody opens it a second time while it changes; and so does
        // one that may change or has failed to, because only this handle knows what is durable.
        let is_idle = |file: &Arc<ChunkFile>| Arc::strong_count(file) == 1 && file.is_settled();
        while self.files.len() >= open_max.load(Ordering::Relaxed) {
            let idle = self.files.iter().filter(|(_, (file, _))| is_idle(file));
            let Some((&oldest, _)) = idle.min_by_key(|(_, (_, turn))| *turn) else { break };
            self.files.remove(&oldest);
        }
        let file = Arc::new(file);
        self.files.insert(chunk, (file.clone(), self.turn));
        file
    }
}
