//! The files of the machine as tasks see them.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use rustix::fs::{Advice, fadvise};

use crate::api::FileRange;
use crate::attempt::{InputFile, OutputFile, Pieces, TaskError, TaskFiles};

/// Bytes read at once.
const PIECE_BYTES: usize = 1 << 20;

/// How far ahead of a reader the disk is asked for bytes.
const READ_AHEAD_BYTES: u64 = 8 << 20;

/// Input anywhere, output into one folder.
pub(super) struct DiskFiles {
    /// Where attempts write their output.
    pub(super) temporary: PathBuf,
}

/// Bytes at the end of a file that tell whether it only grew since.
const END_BYTES: u64 = 4 << 10;

/// What a file was like when the job was planned, as an ETag says in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Version {
    size: u64,
    modified: (i64, i64),
    inode: u64,
    /// Checksum of its last bytes.
    end: u32,
}

impl Version {
    /// The version that a file is, or would be if it had not grown behind `size`.
    fn of(file: &File, metadata: &fs::Metadata, size: u64) -> io::Result<Self> {
        let end_bytes = size.min(END_BYTES);
        let mut end = vec![0; end_bytes as usize];
        file.read_exact_at(&mut end, size - end_bytes)?;
        Ok(Self {
            size,
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            inode: metadata.ino(),
            end: crc_fast::crc32_iscsi(&end),
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(' ');
        Some(Self {
            size: numbers.next()?.parse().ok()?,
            modified: (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?),
            inode: numbers.next()?.parse().ok()?,
            end: numbers.next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { size, modified: (seconds, nanoseconds), inode, end } = self;
        write!(f, "{size} {seconds} {nanoseconds} {inode} {end}")
    }
}

/// What tells this version of a file of this machine from others, as an ETag does in a cluster.
///
/// # Errors
/// What the system says when it cannot be read.
pub fn local_etag(path: &Path) -> io::Result<String> {
    size_and_etag(path).map(|(_, etag)| etag)
}

/// The size of a file, and what tells this version of it from others.
pub(super) fn size_and_etag(path: &Path) -> io::Result<(u64, String)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    Ok((metadata.len(), Version::of(&file, &metadata, metadata.len())?.to_string()))
}

impl DiskFiles {
    /// A bare name is one in the attempts' folder, whose own path need not be UTF-8.
    fn resolve(&self, path: &str) -> PathBuf {
        if path.contains('/') { path.into() } else { self.temporary.join(path) }
    }
}

impl TaskFiles for DiskFiles {
    fn open(&self, range: &FileRange) -> Result<Box<dyn InputFile>, TaskError> {
        let path = Path::new(&range.file);
        let disk = |source| TaskError::disk("open", path, source);
        let file = File::open(path).map_err(disk)?;
        let metadata = file.metadata().map_err(disk)?;
        let changed = || TaskError::Input {
            reason: format!("{} was changed while the job ran; start the job again", range.file),
        };
        let planned = Version::parse(&range.etag).ok_or_else(changed)?;
        if metadata.len() < planned.size {
            return Err(changed());
        }
        let mut now = Version::of(&file, &metadata, planned.size).map_err(disk)?;
        if metadata.len() > planned.size {
            // A log that is being written: what it had then is still there.
            now.modified = planned.modified;
        }
        if now != planned {
            return Err(changed());
        }
        Ok(Box::new(DiskFile { path: path.to_owned(), file: Arc::new(file), size: planned.size }))
    }

    fn open_path(&self, path: &str) -> Result<Option<Box<dyn InputFile>>, TaskError> {
        let path = self.resolve(path);
        match File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file))) {
            Ok((size, file)) => Ok(Some(Box::new(DiskFile { path, file: Arc::new(file), size }))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(TaskError::disk("open", &path, source)),
        }
    }

    fn temporary(&self, name: &str) -> String {
        name.to_owned()
    }

    fn create_once(&self, path: &str, content: Bytes) -> Result<(), TaskError> {
        // All attempts are threads of this process.
        static TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
        let _turn = TURN.lock();
        if self.resolve(path).exists() {
            return Ok(());
        }
        let mut file = self.create(path)?;
        file.write(content)?;
        file.finish()
    }

    fn create(&self, path: &str) -> Result<Box<dyn OutputFile + '_>, TaskError> {
        let making = self.temporary.join(format!("{:016x}", rand::random::<u64>()));
        let path = self.resolve(path);
        let file =
            File::create(&making).map_err(|source| TaskError::disk("create", &path, source))?;
        Ok(Box::new(DiskOutput { making, path, file }))
    }
}

struct DiskFile {
    path: PathBuf,
    file: Arc<File>,
    size: u64,
}

impl InputFile for DiskFile {
    fn size(&self) -> u64 {
        self.size
    }

    fn read<'a>(&self, range: Range<u64>) -> Box<dyn Pieces + 'a>
    where
        Self: 'a,
    {
        let end = range.end.min(self.size);
        let (path, file) = (self.path.clone(), self.file.clone());
        let buffer = BytesMut::new();
        Box::new(DiskPieces { path, file, position: range.start.min(end), end, buffer })
    }
}

struct DiskPieces {
    path: PathBuf,
    file: Arc<File>,
    position: u64,
    end: u64,
    buffer: BytesMut,
}

impl Pieces for DiskPieces {
    fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        let left = self.end - self.position;
        if left == 0 {
            return Ok(None);
        }
        let bytes = usize::try_from(left).unwrap_or(usize::MAX).min(PIECE_BYTES);
        if let Some(beyond @ 1..) = left.checked_sub(READ_AHEAD_BYTES) {
            let length = beyond.min(bytes as u64).try_into().ok();
            // It is only advice.
            let _ = fadvise(&self.file, self.position + READ_AHEAD_BYTES, length, Advice::WillNeed);
        }
        self.buffer.resize(bytes, 0);
        self.file
            .read_exact_at(&mut self.buffer, self.position)
            .map_err(|source| TaskError::disk("read", &self.path, source))?;
        self.position += bytes as u64;
        Ok(Some(self.buffer.split().freeze()))
    }
}

struct DiskOutput {
    /// Where it is until it is finished.
    making: PathBuf,
    path: PathBuf,
    file: File,
}

impl DiskOutput {
    /// Has the disk take the last bytes now, so that the final sync finds little to do. Dirty pages stay cached.
    fn start_writeback(&mut self, bytes: u64) -> std::io::Result<()> {
        let start = self.file.stream_position()? - bytes;
        // It is only advice.
        let _ = fadvise(&self.file, start, bytes.try_into().ok(), Advice::DontNeed);
        Ok(())
    }
}

impl OutputFile for DiskOutput {
    fn write(&mut self, bytes: Bytes) -> Result<(), TaskError> {
        let written =
            self.file.write_all(&bytes).and_then(|()| self.start_writeback(bytes.len() as u64));
        written.map_err(|source| TaskError::disk("write", &self.path, source))
    }

    fn finish(self: Box<Self>) -> Result<(), TaskError> {
        let synced = onefold_disk::sync_all(&self.file, &self.making);
        synced
            .and_then(|()| fs::rename(&self.making, &self.path))
            .map_err(|source| TaskError::disk("write", &self.path, source))
    }
}
