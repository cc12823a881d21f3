//! The folder of a table: whose it is, which format it has, and that one process uses it.
//!
//! ```text
//!   lock            held (flock) while the table is open
//!   data/format     magic, format version, owner, checksum
//!   data/synced     the newest batch that is certainly durable
//!   data/store/     fjall's files
//! ```
//!
//! A table is created as `new` and renamed to `data` when it is complete, so a crash leaves a whole
//! table or none.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use crc_fast::crc32_iscsi as crc32c;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use super::flips;
use super::synced::SyncedFile;
use super::verify::{VERSION_MARKER, corrections, damaged_parts};
use crate::{TABLE_FORMAT, TableError};

const MAGIC: &[u8; 8] = b"OFTABLE\0";
const FORMAT_FILE_BYTES: usize = 24;
/// The first format, whose tables did not say whose they are.
const FORMAT_WITHOUT_OWNER: u32 = 1;

const LOCK: &str = "lock";
const NEW: &str = "new";
const DATA: &str = "data";
const FORMAT: &str = "format";
const SYNCED: &str = "synced";
const STORE: &str = "store";

/// An opened and locked table folder.
pub(super) struct Folder {
    path: PathBuf,
    // Held for its lock, which the system drops with the process.
    _lock: File,
}

impl Folder {
    /// Locks the folder and makes sure that it holds a table of this owner and of a format that is
    /// known; `create` makes the store of a new one.
    pub(super) fn open(
        path: &Path,
        owner: u64,
        create: impl FnOnce(&Path) -> Result<(), TableError>,
    ) -> Result<Self, TableError> {
        onefold_disk::create_folders(path).map_err(io_error(path))?;
        let is_new = !path.join(DATA).exists();
        if is_new && holds_other_files(path)? {
            return Err(TableError::Foreign(path.to_owned()));
        }
        let folder = Self { path: path.to_owned(), _lock: take_lock(path)? };
        if is_new {
            folder.create(owner, create)?;
        }
        let (format, found) = read_format(path, &path.join(DATA).join(FORMAT))?;
        if let Some(found) = found.filter(|found| *found != owner) {
            return Err(TableError::OtherOwner { path: path.to_owned(), found, expected: owner });
        }
        // The last process may have died between a rename and its sync, here or within fjall, which
        // is about to remove the files that the renamed ones replace.
        let data = path.join(DATA);
        onefold_disk::sync_folder(path).map_err(io_error(path))?;
        onefold_disk::sync_folder_tree(&data).map_err(io_error(&data))?;
        if format != TABLE_FORMAT {
            folder.upgrade(owner)?;
        }
        Ok(folder)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn synced_path(&self) -> PathBuf {
        self.path.join(DATA).join(SYNCED)
    }

    pub(super) fn store_path(&self) -> PathBuf {
        self.path.join(DATA).join(STORE)
    }

    /// Makes a table of an older format one of this format: it only lacks what this one may have.
    fn upgrade(&self, owner: u64) -> Result<(), TableError> {
        let path = self.path.join(DATA).join(FORMAT);
        onefold_disk::replace(&path, &encode_format(owner)).map_err(io_error(&path))
    }

    fn create(
        &self,
        owner: u64,
        create: impl FnOnce(&Path) -> Result<(), TableError>,
    ) -> Result<(), TableError> {
        let new = self.path.join(NEW);
        if new.exists() {
            fs::remove_dir_all(&new).map_err(io_error(&new))?;
        }
        fs::create_dir(&new).map_err(io_error(&new))?;
        create(&new.join(STORE))?;
        SyncedFile::create(&new.join(SYNCED))?;
        let format = new.join(FORMAT);
        onefold_disk::write_new(&format, &encode_format(owner)).map_err(io_error(&format))?;
        // fjall syncs its files, but not the names of all folders that it creates.
        onefold_disk::sync_folder_tree(&new).map_err(io_error(&new))?;
        onefold_disk::rename(&new, &self.path.join(DATA)).map_err(io_error(&new))
    }
}

/// Rewrites the damaged ones among the small files that hold no data, and names them.
pub(super) fn restore_markers(path: &Path, owner: u64) -> Result<Vec<PathBuf>, TableError> {
    let data = path.join(DATA);
    let mut restored = Vec::new();
    if !data.join(STORE).exists() {
        return Ok(restored);
    }
    let _lock = take_lock(path)?;
    let mut restore = |file: PathBuf, bytes: &[u8]| {
        onefold_disk::replace(&file, bytes).map_err(io_error(&file))?;
        restored.push(file);
        Ok::<_, TableError>(())
    };
    match read_format(path, &data.join(FORMAT)) {
        Ok(_) => {}
        Err(error) if error.is_damage() => restore(data.join(FORMAT), &encode_format(owner))?,
        Err(error) => return Err(error),
    }
    if SyncedFile::open(&data.join(SYNCED)).is_err_and(|error| error.is_damage()) {
        restore(data.join(SYNCED), &SyncedFile::empty())?;
    }
    let version = data.join(STORE).join("version");
    if !fs::read(&version).is_ok_and(|bytes| bytes == VERSION_MARKER) {
        restore(version, VERSION_MARKER)?;
    }
    for (file, bytes) in corrections(&data.join(STORE)) {
        restore(file, &bytes)?;
    }
    Ok(restored)
}

/// As [`FjallTable::correct_flips`](super::FjallTable::correct_flips).
pub(super) fn correct_flips(path: &Path) -> Result<Vec<PathBuf>, TableError> {
    let store = path.join(DATA).join(STORE);
    let mut corrected = Vec::new();
    if !store.exists() {
        return Ok(corrected);
    }
    let _lock = take_lock(path)?;
    for (file, checksum) in damaged_parts(&store) {
        let Some(bytes) = flips::corrected(&file, checksum) else { continue };
        // fjall refuses unknown names among its files, so a crash must leave none there.
        let staged = path.join(DATA).join("corrected");
        onefold_disk::replace(&staged, &bytes).map_err(io_error(&staged))?;
        fs::rename(&staged, &file).map_err(io_error(&file))?;
        let folder = file.parent().unwrap_or(&store);
        onefold_disk::sync_folder(folder).map_err(io_error(folder))?;
        corrected.push(file);
    }
    Ok(corrected)
}

/// Whether the folder holds anything but what an unfinished creation leaves behind.
fn holds_other_files(path: &Path) -> Result<bool, TableError> {
    for entry in fs::read_dir(path).map_err(io_error(path))? {
        let name = entry.map_err(io_error(path))?.file_name();
        if name != LOCK && name != NEW && name != "lost+found" {
            return Ok(true);
        }
    }
    Ok(false)
}

fn take_lock(folder: &Path) -> Result<File, TableError> {
    let path = folder.join(LOCK);
    let mut options = OpenOptions::new();
    let file = options.create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(io_error(&path))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(Errno::WOULDBLOCK) => Err(TableError::InUse(folder.to_owned())),
        Err(error) => Err(TableError::Io { path, source: error.into() }),
    }
}

fn encode_format(owner: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(FORMAT_FILE_BYTES);
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&TABLE_FORMAT.to_le_bytes());
    bytes.extend_from_slice(&owner.to_le_bytes());
    bytes.extend_from_slice(&crc32c(&bytes).to_le_bytes());
    bytes
}

/// The format of a table and whose it is, which the first format does not say.
fn read_format(folder: &Path, path: &Path) -> Result<(u32, Option<u64>), TableError> {
    let corrupt =
        |reason: &str| TableError::Corrupt { file: path.to_owned(), reason: reason.to_owned() };
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(TableError::Foreign(folder.to_owned()));
        }
        Err(error) => return Err(io_error(path)(error)),
    };
    let Some((covered, checksum)) = bytes.split_last_chunk() else {
        return Err(corrupt("it has a wrong length"));
    };
    let Some(rest) = covered.strip_prefix(MAGIC) else {
        return Err(corrupt("it does not begin as the format file of a table does"));
    };
    if crc32c(covered) != u32::from_le_bytes(*checksum) {
        return Err(corrupt("its checksum does not match"));
    }
    let Some((format, owner)) = rest.split_first_chunk() else {
        return Err(corrupt("it has a wrong length"));
    };
    let format = u32::from_le_bytes(*format);
    match owner.try_into() {
        _ if format > TABLE_FORMAT => {
            Err(TableError::Newer { path: folder.to_owned(), found: format })
        }
        _ if format == FORMAT_WITHOUT_OWNER => Ok((format, None)),
        Ok(owner) => Ok((format, Some(u64::from_le_bytes(owner)))),
        Err(_) => Err(corrupt("it has a wrong length")),
    }
}

pub(super) fn io_error(path: &Path) -> impl FnOnce(io::Error) -> TableError + '_ {
    move |source| TableError::Io { path: path.to_owned(), source }
}
