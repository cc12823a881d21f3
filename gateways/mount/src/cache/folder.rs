//! The files of a cache. All calls here wait for the disk.
//!
//! A block is the file `HASH-LENGTH`: its bytes, then the XXH3 of each segment, in little-endian order.
//!
//! Nothing is synced. A checksum covers each segment of a block with its name and its place, so whatever a crash leaves
//! of a file is either right or is noticed.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use onefold_disk::{BufferPool, DIRECT_ALIGNMENT_BYTES, Room, reopen_direct};
use onefold_mount_core::{BlockId, CACHE_BLOCK_BYTES, CacheIndex};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The cache's own directory within the given one. Nothing outside of it is ever removed.
pub(super) const NAME: &str = "onefold-blocks";

/// What one checksum covers, and so the least that is read.
const SEGMENT_BYTES: usize = 64 << 10;
const CHECKSUM_BYTES: usize = 8;

/// The cache shrinks while the disk has less free than this, and less than a twentieth of its size.
const SPARED_BYTES: u64 = 1 << 30;

/// Longer reads pass the page cache by. The kernel keeps their bytes as pages of the mounted file anyway.
const DIRECT_BYTES_MIN: usize = 256 << 10;

/// Each holds a block with its checksums. Reads that find none free go through the page cache.
static BUFFERS: BufferPool = BufferPool::of_whole_pages(32);

struct State {
    index: CacheIndex,
    /// These count already, and cannot be read yet.
    being_written: BTreeSet<BlockId>,
}

/// The blocks in one directory, which no other process uses.
pub(super) struct Folder {
    path: PathBuf,
    /// Held while a name is made or removed, so that the index counts every file.
    state: Mutex<State>,
    _lock: File,
}

fn name_of(block: BlockId) -> String {
    format!("{:032x}-{}", block.hash, block.length)
}

fn parse_name(name: &str) -> Option<BlockId> {
    let (hash, length) = name.split_once('-')?;
    let block =
        BlockId { hash: u128::from_str_radix(hash, 16).ok()?, length: length.parse().ok()? };
    (u64::from(block.length) <= CACHE_BLOCK_BYTES && name_of(block) == name).then_some(block)
}

/// Those of whole segments of a block, from the one with the number `first` on.
fn checksums(block: BlockId, first: usize, segments: &[u8]) -> Vec<u8> {
    let mut all = Vec::new();
    for (number, segment) in (first..).zip(segments.chunks(SEGMENT_BYTES)) {
        let seed = (block.hash as u64).wrapping_add(number as u64);
        all.extend(xxh3_64_with_seed(segment, seed).to_le_bytes());
    }
    all
}

fn read_range(file: &File, range: Range<usize>) -> io::Result<Bytes> {
    let mut bytes = vec![0; range.len()];
    file.read_exact_at(&mut bytes, range.start as u64)?;
    Ok(bytes.into())
}

/// Reads from the start of a segment to the end of its file.
fn read_to_end(file: &File, range: Range<usize>) -> io::Result<Bytes> {
    if range.len() >= DIRECT_BYTES_MIN
        && let Some(mut buffer) = BUFFERS.take()
        && let Some(direct) = reopen_direct(file)
    {
        let aligned = range.len().next_multiple_of(DIRECT_ALIGNMENT_BYTES);
        let read = direct.read_at(&mut buffer[..aligned], range.start as u64);
        if read.is_ok_and(|length| length == range.len()) {
            return Ok(buffer.freeze(range.len()));
        }
    }
    read_range(file, range)
}

impl Folder {
    /// Takes over the blocks that an earlier mount has left, as far as they fit.
    ///
    /// # Errors
    /// Of the kind `WouldBlock` while another process has the cache.
    pub(super) fn open(parent: &Path, bytes_max: u64) -> io::Result<Self> {
        let path = parent.join(NAME);
        onefold_disk::create_private_folder(&path)?;
        // Whoever can write there chooses what programs read, and whoever can read there passes all modes by.
        let found = fs::symlink_metadata(&path)?;
        let is_own = found.is_dir() && found.uid() == rustix::process::geteuid().as_raw();
        if !is_own || found.mode() & 0o077 != 0 {
            return Err(io::Error::other(format!("{NAME} in it is not private to this user")));
        }
        let lock = File::open(&path)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                io::Error::new(ErrorKind::WouldBlock, "another mount uses it")
            }
            TryLockError::Error(error) => error,
        })?;

        let mut index = CacheIndex::new(bytes_max);
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let block = entry.file_name().to_str().and_then(parse_name);
            if let Some(block) = block.filter(|block| index.has_room_for(*block)) {
                index.insert(block);
            } else {
                fs::remove_file(entry.path())?;
            }
        }
        let state = State { index, being_written: BTreeSet::new() };
        Ok(Self { path, state: Mutex::new(state), _lock: lock })
    }

    fn path_of(&self, block: BlockId) -> PathBuf {
        self.path.join(name_of(block))
    }

    /// A range within a block, if the cache has that.
    ///
    /// # Errors
    /// If its file is damaged or cannot be read. It is then removed.
    pub(super) fn read(&self, block: BlockId, range: Range<usize>) -> io::Result<Option<Bytes>> {
        let mut state = self.state.lock();
        if state.being_written.contains(&block) || !state.index.touch(block) {
            return Ok(None);
        }
        drop(state);
        let read = self.read_verified(block, range);
        if read.is_err() {
            self.remove(&mut self.state.lock(), block)?;
        }
        match read {
            Ok(bytes) => Ok(Some(bytes)),
            // It has just made room for another, or somebody has emptied the cache.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn read_verified(&self, block: BlockId, range: Range<usize>) -> io::Result<Bytes> {
        let file = File::open(self.path_of(block))?;
        let length = block.length as usize;
        let first = range.start / SEGMENT_BYTES;
        let start = first * SEGMENT_BYTES;
        let end = range.end.next_multiple_of(SEGMENT_BYTES).min(length);
        let checksums_start = length + first * CHECKSUM_BYTES;
        let checksums_end = length + end.div_ceil(SEGMENT_BYTES) * CHECKSUM_BYTES;
        let (segments, stored) = if end == length {
            let rest = read_to_end(&file, start..checksums_end)?;
            (rest.slice(..end - start), rest.slice(checksums_start - start..))
        } else {
            (read_range(&file, start..end)?, read_range(&file, checksums_start..checksums_end)?)
        };
        if stored != checksums(block, first, &segments) {
            return Err(io::Error::new(ErrorKind::InvalidData, "a block fails its checksum"));
        }
        Ok(segments.slice(range.start - start..range.end - start))
    }

    /// Keeps a block in place of those that were used longest ago, unless the disk is short of room.
    pub(super) fn write(&self, block: BlockId, bytes: &[u8]) -> io::Result<()> {
        assert_eq!(bytes.len(), block.length as usize, "only whole blocks are kept");
        let Some(mut file) = self.create(block)? else { return Ok(()) };
        let written =
            file.write_all(bytes).and_then(|()| file.write_all(&checksums(block, 0, bytes)));
        let mut state = self.state.lock();
        state.being_written.remove(&block);
        if written.is_err() {
            self.remove(&mut state, block)?;
        }
        written
    }

    /// The file for a block, unless that is there already or does not fit.
    fn create(&self, block: BlockId) -> io::Result<Option<File>> {
        let room = Room::of(&self.path)?;
        let is_short = !room.fits(SPARED_BYTES.min(room.size_bytes / 20) + block.disk_bytes(), 1);
        let mut state = self.state.lock();
        if state.index.touch(block) {
            return Ok(None);
        }
        while is_short || !state.index.has_room_for(block) {
            let Some(oldest) = state.index.oldest() else { return Ok(None) };
            self.remove(&mut state, oldest)?;
            if is_short {
                return Ok(None);
            }
        }
        let file = File::create(self.path_of(block))?;
        state.index.insert(block);
        state.being_written.insert(block);
        Ok(Some(file))
    }

    fn remove(&self, state: &mut State, block: BlockId) -> io::Result<()> {
        if let Err(error) = fs::remove_file(self.path_of(block))
            && error.kind() != ErrorKind::NotFound
        {
            return Err(error);
        }
        state.index.remove(block);
        Ok(())
    }
}
