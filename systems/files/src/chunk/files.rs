//! The files of a node's replicas: one for each in a folder, some kept open. Blocks the calling thread.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use onefold_cipher::Vault;
use onefold_files_core::chunk::{ChunkError, Identity, Operation, Summary};
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};
use parking_lot::Mutex;

use super::file::{ChunkFile, io_error};
use super::folder::{StoreError, check_marker, is_bookkeeping};
use crate::durations::DiskHistograms;

/// Most files that are kept open.
const FILES_OPEN_MAX: usize = 256;

/// The chunk that a file's name says, and the extension, which says what the file is to it.
fn named(path: &Path) -> Option<(ChunkId, &str)> {
    let stem = path.file_stem()?.to_str().filter(|stem| stem.len() == 16)?;
    Some((ChunkId(u64::from_str_radix(stem, 16).ok()?), path.extension()?.to_str()?))
}

/// The file of a chunk with this extension.
pub(super) fn path_of(folder: &Path, chunk: ChunkId, extension: &str) -> PathBuf {
    folder.join(format!("{:016x}.{extension}", chunk.0))
}

/// The files of one node's replicas.
pub(super) struct Files {
    vault: Vault,
    folder: PathBuf,
    cluster: ClusterId,
    node: NodeId,
    open: Mutex<OpenFiles>,
    pub(super) histograms: DiskHistograms,
}

/// Files that are open, with the turn of their last use.
#[derive(Default)]
struct OpenFiles {
    files: BTreeMap<ChunkId, (Arc<ChunkFile>, u64)>,
    turn: u64,
}

impl Files {
    /// Opens or creates the folder, reads the header of every chunk file in it, and answers what
    /// there is.
    ///
    /// A damaged file is one replica less, which the leader replaces; it is kept aside until then
    /// and tried again at each start. A file that cannot be judged refuses the start.
    pub(super) fn open(
        vault: Vault,
        folder: &Path,
        cluster: ClusterId,
        node: NodeId,
    ) -> Result<(Self, BTreeMap<ChunkId, Summary>), StoreError> {
        let io = |source| StoreError::Io { path: folder.to_owned(), source };
        onefold_disk::create_folders(folder).map_err(io)?;
        // The last process may have died between naming a replica and the sync of that name.
        onefold_disk::sync_folder(folder).map_err(io)?;
        let mut names = Vec::new();
        for entry in fs::read_dir(folder).map_err(io)? {
            names.push(entry.map_err(io)?.path());
        }
        // A disk that is mounted here has this from its formatting.
        names.retain(|path| !path.ends_with("lost+found"));
        let (open, histograms) = (Mutex::default(), DiskHistograms::default());
        let files = Self { vault, folder: folder.to_owned(), cluster, node, open, histograms };
        check_marker(folder, cluster, names.is_empty(), || files.count_own(&names))?;
        let mut found = BTreeMap::new();
        for path in names {
            files.recover(&path, &mut found)?;
        }
        Ok((files, found))
    }

    /// How many of the files are whole replicas of this cluster; nothing if others are among them.
    fn count_own(&self, paths: &[PathBuf]) -> Option<usize> {
        let mut count = 0;
        for path in paths.iter().filter(|path| !is_bookkeeping(path)) {
            match ChunkFile::open(&self.vault, self.identity(named(path)?.0), path) {
                Ok(_) => count += 1,
                Err(ChunkError::Corrupt { .. }) => {}
                Err(_) => return None,
            }
        }
        Some(count)
    }

    /// Takes up one file that was found at the start.
    fn recover(
        &self,
        path: &Path,
        found: &mut BTreeMap<ChunkId, Summary>,
    ) -> Result<(), StoreError> {
        let io = |source| StoreError::Io { path: path.to_owned(), source };
        let Some((chunk, extension)) = named(path) else { return Ok(()) };
        match extension {
            // Never acknowledged to anybody.
            "new" | "copy" => fs::remove_file(path).map_err(io)?,
            "damaged" => {
                let place = self.path(chunk, "chunk");
                let is_replaced = place.try_exists().map_err(io)?;
                match ChunkFile::open(&self.vault, self.identity(chunk), path) {
                    Ok(file) if !is_replaced => {
                        let file = file.move_to(&place).map_err(StoreError::Chunk)?;
                        tracing::info!(%chunk, "a chunk replica that was damaged is readable again");
                        found.insert(chunk, file.summary());
                    }
                    _ => drop(found.entry(chunk).or_insert(Summary::GONE)),
                }
            }
            "chunk" => match ChunkFile::open(&self.vault, self.identity(chunk), path) {
                Ok(file) => drop(found.insert(chunk, file.summary())),
                Err(error @ ChunkError::Corrupt { .. }) => {
                    tracing::error!(%error, "a chunk replica is damaged and will be replaced");
                    fs::rename(path, path.with_extension("damaged")).map_err(io)?;
                    found.entry(chunk).or_insert(Summary::GONE);
                }
                Err(error) => return Err(StoreError::Chunk(error)),
            },
            _ => {}
        }
        Ok(())
    }

    /// The node whose replicas these are.
    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Where the files are.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    fn identity(&self, chunk: ChunkId) -> Identity {
        Identity { chunk, cluster: self.cluster, node: self.node }
    }

    fn path(&self, chunk: ChunkId, extension: &str) -> PathBuf {
        path_of(&self.folder, chunk, extension)
    }

    fn file(&self, chunk: ChunkId) -> Result<Arc<ChunkFile>, ChunkError> {
        if let Some(file) = self.open.lock().find(chunk) {
            return Ok(file);
        }
        let file = ChunkFile::open(&self.vault, self.identity(chunk), &self.path(chunk, "chunk"))?;
        Ok(self.open.lock().cache(chunk, file))
    }

    /// Carries out one operation on a replica's file, and answers what the replica has then.
    pub(super) fn execute(
        &self,
        chunk: ChunkId,
        operation: Operation,
    ) -> Result<Summary, ChunkError> {
        match operation {
            Operation::Create { version } => {
                let path = self.path(chunk, "chunk");
                let file = ChunkFile::create(&self.vault, self.identity(chunk), &path, version)?;
                Ok(self.open.lock().cache(chunk, file).summary())
            }
            Operation::Install => self.install(chunk),
            Operation::Delete => self.delete(chunk),
            within => self.file(chunk)?.change(&within, &self.histograms.fsyncs),
        }
    }

    fn install(&self, chunk: ChunkId) -> Result<Summary, ChunkError> {
        let place = self.path(chunk, "chunk");
        let copy = ChunkFile::open(&self.vault, self.identity(chunk), &self.path(chunk, "copy"))?;
        let file = copy.move_to(&place)?;
        // What the copy replaces; when this fails the chunk file counts nonetheless.
        let _ = fs::remove_file(self.path(chunk, "damaged"));
        let mut open = self.open.lock();
        open.files.remove(&chunk);
        Ok(open.cache(chunk, file).summary())
    }

    fn delete(&self, chunk: ChunkId) -> Result<Summary, ChunkError> {
        self.open.lock().files.remove(&chunk);
        for extension in ["chunk", "damaged"] {
            let path = self.path(chunk, extension);
            match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error(chunk, self.node, &path, &error));
                }
                _ => {}
            }
        }
        Ok(Summary::GONE)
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
            file.verify_from_disk(offset, length)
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
        ChunkFile::start(&self.vault, self.identity(chunk), &self.path(chunk, "copy"), version)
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
    fn cache(&mut self, chunk: ChunkId, file: ChunkFile) -> Arc<ChunkFile> {
        if let Some(first) = self.find(chunk) {
            return first;
        }
        // A file in use stays, so that nobody opens it a second time while it changes; and so does
        // one that may change or has failed to, because only this handle knows what is durable.
        let is_idle = |file: &Arc<ChunkFile>| Arc::strong_count(file) == 1 && file.is_settled();
        let idle = self.files.iter().filter(|(_, (file, _))| is_idle(file));
        let oldest = idle.min_by_key(|(_, (_, turn))| *turn).map(|(chunk, _)| *chunk);
        if self.files.len() >= FILES_OPEN_MAX
            && let Some(oldest) = oldest
        {
            self.files.remove(&oldest);
        }
        let file = Arc::new(file);
        self.files.insert(chunk, (file.clone(), self.turn));
        file
    }
}
