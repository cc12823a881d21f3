//! The data directory of a node: who it belongs to, and that no other process uses it.
//!
//! `onefold.json` is the one small file that says which cluster and node the directory belongs to. It
//! is written when the directory is first used (then it only holds the incarnation: a random number
//! that tells this directory from every other, so that a wiped member can never pass for the one
//! that it replaced), again when the cluster is formed or joined, whenever the cluster's members change
//! (so that a node that was away finds the others), and when the node was removed.
//!
//! `onefold.copy.json` is the same once more: whichever of the two is lost or damaged comes back from the
//! other. If both are, the log still says which incarnation it belongs to, and other nodes know the rest.
//!
//! Internal to Onefold: this crate has no stable API.

mod blank;
mod error;
mod forced;
mod key;
mod read_only;
mod shared;
mod storage;

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crc_fast::crc32_iscsi as crc32c;
use onefold_cipher::Vault;
use onefold_disk::Reserve;
use onefold_node_core::registry::Formed;
use onefold_types::{Feature, NodeId};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

pub use self::error::DataDirError;
use self::forced::Forced;
pub use self::forced::Forcing;
pub use self::key::UnlockError;
pub use self::read_only::ReadOnlyDataDir;
pub use self::shared::SharedDataDir;
pub use self::storage::decrypted;

/// The newest layout of data directories that this program reads. A directory has it once its cluster has reached
/// level 5.
pub const DATA_DIR_FORMAT: u32 = 8;
/// The layout of a directory whose cluster has reached level 4.
const LEVEL_4_FORMAT: u32 = 7;
/// The layout of a directory whose cluster has reached level 3, or whose node has further disks.
const LEVEL_3_FORMAT: u32 = 6;
/// The layout of a directory whose node was made a new cluster by force.
const FORCED_FORMAT: u32 = 5;
/// The layout of a directory that is encrypted, or whose cluster has reached level 2.
const LEVEL_2_FORMAT: u32 = 4;
/// The layout of all others, which older programs read, too.
const FORMER_FORMAT: u32 = 3;

/// The first layout whose identity file ends with a checksum.
const FORMAT_WITH_CHECKSUM: u32 = 3;

/// How long to wait for another process that is just stopping to let go of the directory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// What a start, or a change of the identity, may write in small files.
const SMALL_FILES_BYTES: u64 = 1 << 20;
const SMALL_FILES: u64 = 8;

const IDENTITY_FILE: &str = "onefold.json";
const IDENTITY_COPY: &str = "onefold.copy.json";
/// Where what is damaged is kept.
const ASIDE: &str = "set-aside";
/// What stands between the identity and its checksum, a CRC32C of all text before this.
const CHECKSUM_FIELD: &str = ",\n  \"checksum\": ";
const LOCK_FILE: &str = "lock";
/// What holds users' data and secrets. The directory itself stays open, for `tls/ca.pem`.
const PRIVATE_PARTS: [&str; 5] = ["log", "table", "chunks", "mapreduce", "services"];

#[derive(Clone, Serialize, Deserialize)]
struct IdentityFile {
    format: u32,
    incarnation: u64,
    formed: Option<Formed>,
    /// Whether the node was removed from its cluster.
    #[serde(default)]
    removed: bool,
    /// Whether there is a log: one that is gone took the node's promises along.
    #[serde(default)]
    log_begun: bool,
    /// Whether damage of the table was met since it was made.
    #[serde(default)]
    table_damaged: bool,
    /// Members of the cluster that this directory is to join, besides those that it is started with.
    #[serde(default)]
    rejoins: BTreeSet<String>,
    /// Whether its data has a key.
    #[serde(default)]
    encrypted: bool,
    /// What `--force-new-cluster` has done here.
    #[serde(default, skip_serializing_if = "Forced::is_unused")]
    forced: Forced,
}

impl IdentityFile {
    fn new(incarnation: u64, log_begun: bool) -> Self {
        Self {
            format: FORMER_FORMAT,
            incarnation,
            formed: None,
            removed: false,
            log_begun,
            table_damaged: false,
            rejoins: BTreeSet::new(),
            encrypted: false,
            forced: Forced::default(),
        }
    }
}

fn format_of_level(level: u32) -> u32 {
    match level {
        ..2 => FORMER_FORMAT,
        2 => LEVEL_2_FORMAT,
        3 => LEVEL_3_FORMAT,
        4 => LEVEL_4_FORMAT,
        5.. => DATA_DIR_FORMAT,
    }
}

/// An opened and locked data directory.
pub struct DataDir {
    path: PathBuf,
    identity: IdentityFile,
    vault: Vault,
    // Held for its lock, which the system drops with the process.
    _lock: File,
}

impl DataDir {
    /// Opens the directory, creating it when it does not exist, and locks it.
    ///
    /// # Errors
    /// When it is in use, foreign, damaged, of a newer format or not accessible.
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        onefold_disk::create_folders(path).map_err(io_error(path))?;
        let is_known = [IDENTITY_FILE, IDENTITY_COPY].iter().any(|name| path.join(name).exists());
        if !is_known && holds_files(path)? && log_owner(path).is_none() {
            return Err(DataDirError::Foreign(path.to_owned()));
        }
        let lock = take_lock(path)?;
        use_reserve(path);
        // The last process may have died between a rename and its sync.
        onefold_disk::sync_folder(path).map_err(io_error(path))?;
        let identity = recover_identity(path)?;
        let member = identity.formed.as_ref().filter(|_| identity.removed);
        if let Some(formed) = member
            && let Some(member) = formed.member(identity.incarnation)
        {
            let (node, cluster) = (member.id, formed.cluster);
            return Err(DataDirError::Removed { path: path.to_owned(), node, cluster });
        }
        Ok(Self { path: path.to_owned(), identity, vault: Vault::default(), _lock: lock })
    }

    /// Whether the node whose data is in a directory was removed from its cluster. Takes no lock, and
    /// says no to whatever is not a data directory.
    pub fn is_removed(path: &Path) -> bool {
        let identity = read_identity(path, &path.join(IDENTITY_FILE));
        identity.is_ok_and(|identity| identity.is_some_and(|identity| identity.removed))
    }

    /// The random number that tells this directory from every other.
    pub fn incarnation(&self) -> u64 {
        self.identity.incarnation
    }

    /// The cluster that this directory belongs to, if it was formed.
    pub fn formed(&self) -> Option<&Formed> {
        self.identity.formed.as_ref()
    }

    /// Which node of that cluster the directory is.
    pub fn node(&self) -> Option<NodeId> {
        Some(self.formed()?.member(self.incarnation())?.id)
    }

    /// Makes the directory a member of a cluster, or changes what it knows of its cluster, durably.
    ///
    /// # Errors
    /// When the identity file could not be written; the directory is then as before.
    ///
    /// # Panics
    /// When the directory already belongs to another cluster: the caller must have looked.
    pub fn adopt(&mut self, formed: Formed) -> Result<(), DataDirError> {
        if let Some(current) = &self.identity.formed {
            assert_eq!(current.cluster, formed.cluster, "a directory never changes its cluster");
        }
        assert!(formed.member(self.incarnation()).is_some(), "the directory must be a member");
        self.change(|identity| {
            identity.formed = Some(formed);
            identity.rejoins.clear();
        })
    }

    /// Notes that the node was removed from its cluster: no process starts on this directory again.
    ///
    /// # Errors
    /// When the identity file could not be written.
    pub fn mark_removed(&mut self) -> Result<(), DataDirError> {
        self.change(|identity| identity.removed = true)
    }

    /// Whether the directory once had a log. If it is gone now, the node has forgotten what it promised,
    /// and must not begin another one.
    pub fn is_log_begun(&self) -> bool {
        self.identity.log_begun
    }

    /// Notes that there is a log, before the first promise is written into it.
    ///
    /// # Errors
    /// When the identity file could not be written.
    pub fn begin_log(&mut self) -> Result<(), DataDirError> {
        if self.identity.log_begun {
            return Ok(());
        }
        self.change(|identity| identity.log_begun = true)
    }

    /// Whether damage of the table was met that opening it may not show.
    pub fn is_table_damaged(&self) -> bool {
        self.identity.table_damaged
    }

    /// Notes that the table is damaged, for the next start.
    pub fn note_table_damage(&mut self) -> Result<(), DataDirError> {
        self.change(|identity| identity.table_damaged = true)
    }

    /// Notes that the damage of the table is corrected.
    pub fn clear_table_damage(&mut self) -> Result<(), DataDirError> {
        self.change(|identity| identity.table_damaged = false)
    }

    /// Whether the directory is closed to the programs that do not know a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.identity.format >= format_of_level(feature.level())
    }

    /// Keeps programs from starting on the directory that do not know this level of its cluster.
    pub fn raise_format(&mut self, level: u32) -> Result<(), DataDirError> {
        let format = format_of_level(level);
        if self.identity.format >= format {
            return Ok(());
        }
        self.change(|identity| identity.format = format)
    }

    /// Members of the cluster that the directory is to join.
    pub fn rejoins(&self) -> &BTreeSet<String> {
        &self.identity.rejoins
    }

    /// Moves the table to where nobody uses it, and says where that is.
    pub fn set_table_aside(&mut self) -> Result<PathBuf, DataDirError> {
        let aside = self.set_aside(&["table"])?;
        self.clear_table_damage()?;
        Ok(aside)
    }

    /// Copies the log to where nobody uses it, durably, and says where that is. Its folder may be a mount point.
    pub fn copy_log_aside(&self) -> Result<PathBuf, DataDirError> {
        let aside = self.set_aside(&[])?.join("log");
        let copy = || {
            onefold_disk::create_private_folder(&aside)?;
            for entry in fs::read_dir(self.part("log"))? {
                let entry = entry?;
                if entry.path().is_file() {
                    onefold_disk::replace(
                        &aside.join(entry.file_name()),
                        &fs::read(entry.path())?,
                    )?;
                }
            }
            Ok(())
        };
        copy().map_err(io_error(&aside))?;
        Ok(aside)
    }

    /// Makes the directory that of a node that nobody knows and that made no promise, which joins the
    /// cluster of these members. All that was in it is kept where nobody uses it.
    pub fn renew(&mut self, members: BTreeSet<String>) -> Result<PathBuf, DataDirError> {
        let aside = self.set_aside(&PRIVATE_PARTS)?;
        let former =
            serde_json::to_vec_pretty(&self.identity).expect("plain data always serializes");
        let kept = aside.join(IDENTITY_FILE);
        onefold_disk::replace(&kept, &former).map_err(io_error(&kept))?;
        self.change(|identity| {
            *identity = IdentityFile::new(rand::random(), false);
            identity.rejoins = members;
        })?;
        Ok(aside)
    }

    fn set_aside(&self, parts: &[&str]) -> Result<PathBuf, DataDirError> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let aside = self.path.join(ASIDE).join(now.as_secs().to_string());
        onefold_disk::create_folders(&aside).map_err(io_error(&aside))?;
        // A mount point cannot be renamed, and a new disk has nothing to keep.
        for part in parts.iter().filter(|part| !blank::is_blank(&self.part(part))) {
            let from = self.part(part);
            match onefold_disk::rename(&from, &aside.join(part)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error(&from)(error));
                }
                _ => {}
            }
        }
        Ok(aside)
    }

    fn change(&mut self, change: impl FnOnce(&mut IdentityFile)) -> Result<(), DataDirError> {
        let mut identity = self.identity.clone();
        change(&mut identity);
        use_reserve(&self.path);
        write_identity(&self.path, &identity)?;
        self.identity = identity;
        Ok(())
    }

    /// Keeps the machine's other users out of the data. A mode that does so already is the operator's choice.
    pub fn close_to_others(&self) {
        for path in PRIVATE_PARTS.map(|name| self.part(name)) {
            let close = || match fs::metadata(&path)?.permissions().mode() & 0o007 {
                0 => Ok(()),
                _ => fs::set_permissions(&path, fs::Permissions::from_mode(0o700)),
            };
            if let Err(error) = onefold_disk::create_folders(&path).and_then(|()| close()) {
                tracing::warn!(
                    "run `chmod 700` on {}, which others may read: {error}",
                    path.display()
                );
            }
        }
    }

    /// How data is kept in it, once it is unlocked.
    pub fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Where the directory is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of a part of the directory.
    pub fn part(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }
}

/// Makes room for small files on a full disk. If the reserve is spent, their write says so.
fn use_reserve(data_dir: &Path) {
    Reserve::of(data_dir).make_room(data_dir, SMALL_FILES_BYTES, SMALL_FILES);
}

/// Whose the directory's log is, if there is one that says so.
fn log_owner(data_dir: &Path) -> Option<u64> {
    onefold_log::owner(&data_dir.join("log"))
}

/// Finds out whose the directory is, from what is left of the files that say so, and makes them whole.
fn recover_identity(data_dir: &Path) -> Result<IdentityFile, DataDirError> {
    let names = [IDENTITY_FILE, IDENTITY_COPY];
    let read = names.map(|name| read_identity(data_dir, &data_dir.join(name)));
    let (mut found, mut damage, mut is_whole) = (Vec::new(), None, true);
    for identity in read {
        match identity {
            Ok(Some(identity)) => found.push(identity),
            Ok(None) => is_whole = false,
            Err(error @ DataDirError::Damaged { .. }) => {
                is_whole = false;
                damage.get_or_insert(error);
            }
            // A newer program's, or one that somebody has to make readable.
            Err(error) => return Err(error),
        }
    }
    let owner = log_owner(data_dir);
    let has_others = found.windows(2).any(|pair| pair[0].incarnation != pair[1].incarnation);
    // A file that was brought here from another directory does not fit the log.
    let own = found.iter().position(|identity| owner.is_none_or(|it| it == identity.incarnation));
    let identity = match (own, owner) {
        (Some(own), _) => found.swap_remove(own),
        (None, _) if !found.is_empty() => found.swap_remove(0),
        (None, Some(owner)) => IdentityFile::new(owner, true),
        (None, None) => match damage {
            Some(damage) => return Err(damage),
            None => IdentityFile::new(rand::random(), false),
        },
    };
    if !is_whole || has_others {
        let is_new = damage.is_none() && owner.is_none() && identity.formed.is_none();
        if !is_new {
            tracing::warn!("{}: wrote {} anew", data_dir.display(), names.join(" and "));
        }
        write_identity(data_dir, &identity)?;
    }
    Ok(identity)
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> DataDirError + '_ {
    move |source| DataDirError::Io { path: path.to_owned(), source }
}

/// Whether the directory holds anything but what a start that was cut short leaves behind.
fn holds_files(path: &Path) -> Result<bool, DataDirError> {
    for entry in fs::read_dir(path).map_err(io_error(path))? {
        let name = entry.map_err(io_error(path))?.file_name();
        let left_behind = name == LOCK_FILE
            || name == blank::LOST_AND_FOUND
            || name == Reserve::FOLDER
            || PRIVATE_PARTS.iter().any(|part| name == *part && blank::is_blank(&path.join(part)))
            || [IDENTITY_FILE, IDENTITY_COPY].iter().any(|file| name == *format!("{file}.new"));
        if !left_behind {
            return Ok(true);
        }
    }
    Ok(false)
}

fn take_lock(data_dir: &Path) -> Result<File, DataDirError> {
    let path = data_dir.join(LOCK_FILE);
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(io_error(&path))?;
    let give_up = Instant::now() + LOCK_TIMEOUT;
    loop {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(file),
            Err(rustix::io::Errno::WOULDBLOCK) if Instant::now() < give_up => {
                std::thread::sleep(Duration::from_millis(50));
            }
            Err(rustix::io::Errno::WOULDBLOCK) => {
                return Err(DataDirError::InUse(data_dir.to_owned()));
            }
            Err(error) => return Err(DataDirError::Io { path, source: error.into() }),
        }
    }
}

/// What an identity file says; nothing if there is none.
fn read_identity(data_dir: &Path, path: &Path) -> Result<Option<IdentityFile>, DataDirError> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text.map_err(io_error(path))?,
    };
    let damaged = |error: serde_json::Error| DataDirError::Damaged {
        path: path.to_owned(),
        reason: error.to_string(),
    };
    // These are read by themselves first: a newer format may have other fields.
    #[derive(Deserialize)]
    struct Frame {
        format: u32,
        checksum: Option<u32>,
    }
    let Frame { format, checksum } = serde_json::from_slice(&text).map_err(damaged)?;
    if format > DATA_DIR_FORMAT && !is_format_flipped(&text, format, checksum) {
        return Err(DataDirError::Newer { path: data_dir.to_owned(), found: format });
    }
    let is_covered = checksum.is_some() || format >= FORMAT_WITH_CHECKSUM;
    if is_covered && (checksum.is_none() || checksum != expected_checksum(&text)) {
        return Err(DataDirError::Damaged {
            path: path.to_owned(),
            reason: "its checksum is wrong".to_owned(),
        });
    }
    let identity: IdentityFile = serde_json::from_slice(&text).map_err(damaged)?;
    if let Some(formed) = &identity.formed
        && formed.member(identity.incarnation).is_none()
    {
        return Err(DataDirError::Damaged {
            path: path.to_owned(),
            reason: "it is not a member of its own cluster".to_owned(),
        });
    }
    Ok(Some(identity))
}

/// Whether the checksum shows that the number of the format was written with one other bit.
fn is_format_flipped(text: &[u8], format: u32, checksum: Option<u32>) -> bool {
    let text = String::from_utf8_lossy(text);
    let field = |number: u32| format!("\"format\": {number}");
    (0..u32::BITS).any(|bit| {
        let written = text.replacen(&field(format), &field(format ^ (1 << bit)), 1);
        checksum.is_some() && checksum == expected_checksum(written.as_bytes())
    })
}

/// The identity as JSON that ends with its checksum: one wrong digit could make it another node's.
fn identity_text(identity: &IdentityFile) -> String {
    let text = serde_json::to_string_pretty(identity).expect("plain data always serializes");
    let fields = text.strip_suffix("\n}").expect("it is an object");
    format!("{fields}{CHECKSUM_FIELD}{}\n}}\n", crc32c(fields.as_bytes()))
}

/// The checksum that an identity file should end with; nothing if it has no place for one.
fn expected_checksum(text: &[u8]) -> Option<u32> {
    let (fields, _) = std::str::from_utf8(text).ok()?.rsplit_once(CHECKSUM_FIELD)?;
    Some(crc32c(fields.as_bytes()))
}

/// Replaces both identity files so that a crash leaves the old or the new one of each, never half of
/// one.
fn write_identity(data_dir: &Path, identity: &IdentityFile) -> Result<(), DataDirError> {
    let text = identity_text(&IdentityFile {
        format: identity.format.max(FORMER_FORMAT),
        ..identity.clone()
    });
    for name in [IDENTITY_COPY, IDENTITY_FILE] {
        let path = data_dir.join(name);
        onefold_disk::replace(&path, text.as_bytes()).map_err(io_error(&path))?;
    }
    Ok(())
}

#[cfg(test)]
mod power_loss;
#[cfg(test)]
mod tests;

/// Whether a folder is a node's data directory or lies in one, wherever links lead.
pub fn lies_in_data_dir(folder: &Path) -> bool {
    let is_data_dir = |folder: &Path| folder.join(IDENTITY_FILE).exists();
    folder.canonicalize().is_ok_and(|folder| folder.ancestors().any(is_data_dir))
}
