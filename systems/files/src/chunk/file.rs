//! One replica on disk: appending, reading, recovering. Blocks the calling thread.
//!
//! Whole pieces, of which large files consist, bypass the page cache unless they are read often
//! (`docs/decisions/0059-large-transfers.md`). So do appends of a block or more. Everything else goes through it.

use std::fs::{File, OpenOptions};
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use onefold_cipher::{Vault, VaultFile};
use onefold_disk::Device;
use onefold_files_chunkserver::{
    ChunkError, Crc32c, DATA_AT, Identity, Image, Medium, Operation, Summary,
};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, ChunkVersion, DurationHistogram, NodeId};
use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};
use rustix::io::Errno;

use crate::api::limits::PIECE_BYTES_MAX;
use crate::durations::Timer;

/// Reads of a piece that bypass the page cache before one fills it, which costs as much as several of them.
const DIRECT_READS_MAX: u8 = 3;

/// Whole pieces in a full chunk.
const PIECES_MAX: usize = CHUNK_BYTES_MAX as usize / PIECE_BYTES_MAX;

/// An append with a piece of this size bypasses the page cache.
const DIRECT_PIECE_BYTES_MIN: usize = 64 << 10;

/// An append with a piece of this size gives way to the log. Those of small files never wait.
const BULK_PIECE_BYTES_MIN: usize = 512 << 10;

/// An open chunk file.
pub(super) struct ChunkFile {
    identity: Identity,
    path: PathBuf,
    file: VaultFile,
    /// Found at the first bulk write.
    device: OnceLock<Arc<Device>>,
    /// Held by whoever changes the file, across its I/O.
    writer: Mutex<()>,
    /// What is durable; never locked across I/O.
    image: Mutex<Arc<Image>>,
    /// How often each piece was read whole since the file was opened.
    reads: Mutex<[u8; PIECES_MAX]>,
}

impl ChunkFile {
    fn new(identity: Identity, path: &Path, file: VaultFile, image: Image) -> Self {
        let (writer, image) = (Mutex::new(()), Mutex::new(Arc::new(image)));
        let reads = Mutex::new([0; PIECES_MAX]);
        Self {
            identity,
            path: path.to_owned(),
            file,
            device: OnceLock::new(),
            writer,
            image,
            reads,
        }
    }

    /// Creates an empty replica under a temporary name and moves it to `path` once it is durable.
    pub(super) fn create(
        vault: &Vault,
        identity: Identity,
        path: &Path,
        version: ChunkVersion,
    ) -> Result<Self, ChunkError> {
        let temporary = path.with_extension("new");
        let file = Self::start(vault, identity, &temporary, version)?;
        file.move_to(path)
    }

    /// An empty replica that is not in its place yet.
    pub(super) fn start(
        vault: &Vault,
        identity: Identity,
        path: &Path,
        version: ChunkVersion,
    ) -> Result<Self, ChunkError> {
        let failed = |error: io::Error| io_error(identity.chunk, identity.node, path, &error);
        let file = vault.create_file(path).map_err(failed)?;
        let image = Image::new(version, crc32c).bound_to(identity.chunk);
        let header = image.header(identity.chunk, identity.cluster);
        file.write_all_at(&header, 0).map_err(failed)?;
        onefold_disk::sync_all(file.raw(), path).map_err(failed)?;
        Ok(Self::new(identity, path, file, image))
    }

    /// Gives the file its final name, durably.
    pub(super) fn move_to(mut self, path: &Path) -> Result<Self, ChunkError> {
        onefold_disk::rename(&self.path, path).map_err(|error| self.io(&error))?;
        path.clone_into(&mut self.path);
        Ok(self)
    }

    /// Opens a replica as the last process left it.
    pub(super) fn open(vault: &Vault, identity: Identity, path: &Path) -> Result<Self, ChunkError> {
        let failed = |error: io::Error| io_error(identity.chunk, identity.node, path, &error);
        let file = open_existing(path).map_err(failed)?;
        let file = VaultFile::resume(vault, file).map_err(failed)?;
        let file_bytes = file.size().map_err(failed)?;
        let image = Image::open(
            &mut OnDisk { identity, path, file: &file, access: Access::Durable },
            file_bytes,
        )?;
        Ok(Self::new(identity, path, file, image))
    }

    fn medium(&self) -> OnDisk<'_> {
        OnDisk {
            identity: self.identity,
            path: &self.path,
            file: &self.file,
            access: Access::Durable,
        }
    }

    pub(super) fn image(&self) -> Arc<Image> {
        self.image.lock().clone()
    }

    pub(super) fn summary(&self) -> Summary {
        self.image().summary()
    }

    /// Whether the file says the same to whoever opens it anew.
    pub(super) fn is_settled(&self) -> bool {
        let image = self.image();
        image.summary().sealed && !image.has_failed()
    }

    /// Makes an operation within the file durable. When that fails the replica is what
    /// it was before.
    ///
    /// A failed sync is never retried: the kernel may have dropped the pages and would report
    /// success. Whatever the next change needs, it writes itself.
    pub(super) fn change(
        &self,
        operation: &Operation,
        fsyncs: &DurationHistogram,
    ) -> Result<Summary, ChunkError> {
        let _writer = self.writer.lock();
        if let Some(change) = self.image().plan(&mut self.medium(), operation)? {
            if let Err(error) = self.write_durably(&change.writes, fsyncs) {
                Arc::make_mut(&mut self.image.lock()).failed(&change);
                return Err(self.io(&error));
            }
            *self.image.lock() = Arc::new(change.next);
        }
        if let Operation::Seal { length, .. } = operation {
            // What lies behind the end is only space: losing this truncation loses nothing.
            self.file.set_len(DATA_AT + length).map_err(|error| self.io(&error))?;
        }
        Ok(self.summary())
    }

    /// Takes one sync, unless the device asks for slices. The header then goes with the last of them.
    fn write_durably(&self, writes: &[(u64, Bytes)], fsyncs: &DurationHistogram) -> io::Result<()> {
        let (data, header) = writes.split_at(writes.partition_point(|(at, _)| *at >= DATA_AT));
        let longest = data.iter().map(|(_, piece)| piece.len()).max().unwrap_or(0);
        if longest < DIRECT_PIECE_BYTES_MIN {
            return self.write_and_sync(writes, fsyncs);
        }
        let is_run = data.windows(2).all(|it| it[0].0 + it[0].1.len() as u64 == it[1].0);
        assert!(is_run, "the pieces of an append lie behind each other");
        let start = data[0].0;
        let end = start + data.iter().map(|(_, piece)| piece.len() as u64).sum::<u64>();
        let write_slice = |slice: Range<u64>| {
            let parts = within(data, &slice);
            self.file.write_direct_at(parts.iter().map(|(_, part)| &part[..]), slice.start)?;
            self.write_and_sync(if slice.end == end { header } else { &[] }, fsyncs)
        };
        if longest < BULK_PIECE_BYTES_MIN {
            return write_slice(start..end);
        }
        self.device.get_or_init(|| Device::of(&self.path)).write_bulk(start..end, write_slice)
    }

    fn write_and_sync(
        &self,
        writes: &[(u64, Bytes)],
        fsyncs: &DurationHistogram,
    ) -> io::Result<()> {
        for (at, bytes) in writes {
            self.file.write_all_at(bytes, *at)?;
        }
        let _timer = Timer::start(fsyncs);
        onefold_disk::sync_data(self.file.raw(), &self.path)
    }

    /// Reads durable bytes from the disk itself and verifies them; leaves none of them in memory.
    pub(super) fn verify_from_disk(&self, offset: u64, length: usize) -> Result<(), ChunkError> {
        self.medium().forget(DATA_AT + offset, length as u64);
        let verified = self.read_direct(offset, length).map(drop);
        self.medium().forget(DATA_AT + offset, length as u64);
        verified
    }

    /// Checks that the next start would find in the header what this handle remembers.
    pub(super) fn verify_header(&self) -> Result<(), ChunkError> {
        let _writer = self.writer.lock();
        let image = self.image();
        if image.has_failed() {
            return Ok(());
        }
        self.medium().forget(0, DATA_AT);
        let mut medium = OnDisk { access: Access::ReadOnly, ..self.medium() };
        let stored = Image::open(&mut medium, self.size()?)?;
        let length = image.summary().length;
        if stored.known_checksum(length) == image.known_checksum(length) {
            return Ok(());
        }
        Err(medium.corrupt("its header or its last append was changed after it was written"))
    }

    /// Reads durable bytes and verifies every block that they touch.
    pub(super) fn read(&self, offset: u64, length: usize) -> Result<Bytes, ChunkError> {
        if length >= PIECE_BYTES_MAX && self.count_read(offset) <= DIRECT_READS_MAX {
            return self.read_direct(offset, length);
        }
        self.image().read(&self.medium(), offset, length)
    }

    /// Counts a read of the piece at this offset, and returns how many there have been.
    fn count_read(&self, offset: u64) -> u8 {
        let mut reads = self.reads.lock();
        reads.get_mut(offset as usize / PIECE_BYTES_MAX).map_or(0, |count| {
            *count = count.saturating_add(1);
            *count
        })
    }

    fn read_direct(&self, offset: u64, length: usize) -> Result<Bytes, ChunkError> {
        let medium = self.medium();
        self.image().read_with(&medium, offset, length, |at, length| {
            self.file.read_direct_at(at, length).map_err(|error| medium.read_error(at, &error))
        })
    }

    /// As [`read`](Self::read), if that succeeds without waiting for the disk.
    pub(super) fn read_cached(&self, offset: u64, length: usize) -> Option<Bytes> {
        self.image().read(&OnDisk { access: Access::Cached, ..self.medium() }, offset, length).ok()
    }

    /// The bytes of header and data.
    pub(super) fn size(&self) -> Result<u64, ChunkError> {
        self.file.size().map_err(|error| self.io(&error))
    }

    /// Reads at an offset of the file, without regard to checksums.
    pub(super) fn read_unverified(&self, at: u64, length: usize) -> Result<Vec<u8>, ChunkError> {
        self.medium().read(at, length)
    }

    /// Writes at an offset of the file, which has to be [synced](Self::sync) and opened anew afterwards.
    pub(super) fn write_unverified(&self, at: u64, bytes: &[u8]) -> Result<(), ChunkError> {
        self.file.write_all_at(bytes, at).map_err(|error| self.io(&error))
    }

    pub(super) fn sync(&self) -> Result<(), ChunkError> {
        onefold_disk::sync_data(self.file.raw(), &self.path).map_err(|error| self.io(&error))
    }

    /// One checksum of the first `length` bytes.
    pub(super) fn checksum(&self, length: u64) -> Result<u32, ChunkError> {
        self.image().checksum(&self.medium(), length)
    }

    /// Has every write fail from now on, or none.
    #[cfg(test)]
    pub(super) fn set_failing(&mut self, is_failing: bool) {
        let file = OpenOptions::new().read(true).write(!is_failing).open(&self.path);
        self.file = file
            .and_then(|it| VaultFile::resume(&Vault::default(), it))
            .expect("the file is there");
    }

    fn io(&self, error: &io::Error) -> ChunkError {
        io_error(self.identity.chunk, self.identity.node, &self.path, error)
    }
}

/// Opens a file for reading and, if its disk allows that, for writing.
fn open_existing(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(path).or_else(|error| match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => File::open(path),
        _ => Err(error),
    })
}

/// The parts of some writes that lie within a range of their file.
fn within(writes: &[(u64, Bytes)], range: &Range<u64>) -> Vec<(u64, Bytes)> {
    let part = |(at, bytes): &(u64, Bytes)| {
        let start = range.start.max(*at);
        let end = range.end.min(at + bytes.len() as u64);
        (start < end).then(|| (start, bytes.slice((start - at) as usize..(end - at) as usize)))
    };
    writes.iter().filter_map(part).collect()
}

/// A chunk file as the core reads it.
pub(super) struct OnDisk<'a> {
    pub(super) identity: Identity,
    pub(super) path: &'a Path,
    pub(super) file: &'a VaultFile,
    pub(super) access: Access,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// That of the chunkserver, which vouches for what is on the disk.
    Durable,
    /// Its reader promises nobody that the bytes are durable, so the page cache is as good as the disk.
    ReadOnly,
    /// Reads fail rather than wait for the disk.
    Cached,
}

impl OnDisk<'_> {
    fn read_error(&self, at: u64, error: &io::Error) -> ChunkError {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => self.corrupt("the file is shorter than its data"),
            // The disk knows by itself that it has lost a sector.
            _ if at >= DATA_AT && Errno::from_io_error(error) == Some(Errno::IO) => {
                self.corrupt("the disk cannot read it")
            }
            _ => io_error(self.identity.chunk, self.identity.node, self.path, error),
        }
    }
}

impl Medium for OnDisk<'_> {
    const CRC32C: Crc32c = crc32c;

    fn identity(&self) -> Identity {
        self.identity
    }

    fn name(&self) -> String {
        self.path.display().to_string()
    }

    fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, ChunkError> {
        let read = match self.access {
            Access::Cached => {
                self.file.read_cached_at(at, length).ok_or(io::ErrorKind::WouldBlock.into())
            }
            Access::Durable | Access::ReadOnly => self.file.read_vec_at(at, length),
        };
        read.map_err(|error| self.read_error(at, &error))
    }

    fn flush(&mut self) {
        if self.access == Access::Durable {
            let _ = onefold_disk::sync_data(self.file.raw(), self.path);
        }
    }

    fn forget(&mut self, at: u64, length: u64) {
        if self.access != Access::Durable {
            return;
        }
        let _ = fadvise(
            self.file.raw(),
            self.file.raw_offset(at),
            NonZeroU64::new(length),
            Advice::DontNeed,
        );
    }
}

pub(super) fn crc32c(before: u32, bytes: &[u8]) -> u32 {
    if before == 0 {
        // The faster way, which every read takes.
        return crc_fast::crc32_iscsi(bytes);
    }
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, (!before).into());
    digest.update(bytes);
    digest.finalize() as u32
}

pub(super) fn io_error(chunk: ChunkId, node: NodeId, path: &Path, error: &io::Error) -> ChunkError {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            ChunkError::NoSpace { chunk, node }
        }
        io::ErrorKind::NotFound => ChunkError::NotFound { chunk, node },
        _ => ChunkError::Io { chunk, node, reason: format!("{}: {error}", path.display()) },
    }
}

#[cfg(test)]
mod tests {
    use onefold_cipher::Key;
    use onefold_types::ClusterId;

    use super::*;

    #[test]
    fn an_append_in_slices_leaves_the_same_bytes() {
        let identity = Identity { chunk: ChunkId(1), cluster: ClusterId(7), node: NodeId(1) };
        for piece_bytes in [DIRECT_PIECE_BYTES_MIN, BULK_PIECE_BYTES_MIN, PIECE_BYTES_MAX] {
            let data: Bytes = (0..piece_bytes + 300).map(|at| (at % 251) as u8).collect();
            for vault in [Vault::default(), Vault::new(Key::random())] {
                let folder = tempfile::tempdir().unwrap();
                let path = folder.path().join("1.chunk");
                let file = ChunkFile::create(&vault, identity, &path, ChunkVersion(1)).unwrap();
                file.device.set(Device::pacing()).unwrap();
                let sliced = vec![data.slice(100..300), data.slice(300..)];
                for pieces in [vec![data.slice(..100)], sliced] {
                    file.change(&Operation::Append { pieces }, &Default::default()).unwrap();
                }
                let file = ChunkFile::open(&vault, identity, &path).unwrap();
                assert!(file.read(0, 300).unwrap() == data[..300]);
                assert!(file.read(300, piece_bytes).unwrap() == data[300..]);
            }
        }
    }

    #[test]
    fn damage_to_the_header_of_an_open_replica_is_found() {
        let identity = Identity { chunk: ChunkId(1), cluster: ClusterId(7), node: NodeId(1) };
        // These lie in the identity, the newest slot and the table of checksums.
        for at in [18, 1032, 4096] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("1.chunk");
            let file =
                ChunkFile::create(&Vault::default(), identity, &path, ChunkVersion(1)).unwrap();
            let pieces = vec![Bytes::from(vec![7; 100_000])];
            file.change(&Operation::Append { pieces }, &Default::default()).unwrap();
            file.verify_header().unwrap();
            file.write_unverified(at, b"junk").unwrap();
            assert!(matches!(file.verify_header(), Err(ChunkError::Corrupt { .. })), "byte {at}");
        }
    }

    #[test]
    fn whole_pieces_are_verified_whether_they_come_from_the_disk_or_the_cache() {
        const PIECE: usize = PIECE_BYTES_MAX;
        let identity = Identity { chunk: ChunkId(1), cluster: ClusterId(7), node: NodeId(1) };
        let data: Bytes = (0..2 * PIECE + 100).map(|at| (at % 251) as u8).collect();
        for vault in [Vault::default(), Vault::new(Key::random())] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("1.chunk");
            let file = ChunkFile::create(&vault, identity, &path, ChunkVersion(1)).unwrap();
            let first = vec![data.slice(..100), data.slice(100..100 + PIECE)];
            for pieces in [first, vec![data.slice(100 + PIECE..)]] {
                file.change(&Operation::Append { pieces }, &Default::default()).unwrap();
            }
            let file = ChunkFile::open(&vault, identity, &path).unwrap();
            file.file.write_all_at(&[!data[0]], DATA_AT).unwrap();
            for _ in 0..DIRECT_READS_MAX + 2 {
                assert!(matches!(file.read(0, PIECE), Err(ChunkError::Corrupt { .. })));
                assert!(file.read(PIECE as u64, PIECE).unwrap() == data[PIECE..2 * PIECE]);
            }
        }
    }
}
