//! What a mount says to the namespace, and what it hears (`docs/decisions/0061-mounts.md`).
//!
//! The order of variants and fields is the format of the wire and of the log, so new ones go last.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::content::{Content, Extent};
use crate::limits::INLINE_BYTES_MAX;
use crate::{FileInfo, Quota, Totals};

/// Most bytes of a file in one call.
pub const CALL_BYTES_MAX: usize = 8 << 20;
/// Most ranges of one [`Edit`].
pub const PIECES_MAX: usize = 32 << 10;
/// Most extents of a file that mounts write: a move and a restore put its record into one command.
pub const EXTENTS_MAX: usize = 200_000;
/// Most ranges that one mount has locked in one file.
pub const FILE_LOCKS_MAX: usize = 1024;
/// Most files in one [`Question::Check`].
pub const CHECKS_MAX: usize = 256;
/// Most names in one [`Operation::RemoveFiles`].
pub const REMOVALS_MAX: usize = 256;
/// The longest lease.
pub const LEASE_MS_MAX: u32 = 3_600_000;

/// Nanoseconds since 1970.
pub type Nanos = i128;
/// Those of a second.
pub const SECOND: Nanos = 1_000_000_000;

/// The bits of `st_mode`, as inode(7) has them.
pub mod mode {
    /// `S_IFMT`.
    pub const KIND: u32 = 0o170_000;
    /// `S_IFDIR`.
    pub const DIRECTORY: u32 = 0o040_000;
    /// `S_IFREG`.
    pub const FILE: u32 = 0o100_000;
    /// `S_IFLNK`.
    pub const SYMLINK: u32 = 0o120_000;
    /// `S_IXGRP`.
    pub const GROUP_EXECUTE: u32 = 0o010;
    /// `S_ISUID`.
    pub const SET_USER: u32 = 0o4000;
    /// `S_ISGID`.
    pub const SET_GROUP: u32 = 0o2000;
    /// All that `chmod` sets.
    pub const PERMISSIONS: u32 = 0o7777;
}

/// An inode number: it tells a file or directory from the others of its bucket, whatever its name is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ino(pub u64);

impl Ino {
    /// The top of a bucket.
    pub const ROOT: Self = Self(1);
}

/// A random number that only its mount knows, and with which it uses its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token(pub u128);

/// The number under which others see a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MountId(pub u64);

impl Token {
    /// A hash of it, so that a list of mounts gives no token away.
    pub fn id(self) -> MountId {
        MountId(u128::from_be_bytes(fast_md5::digest(&self.0.to_be_bytes())) as u64)
    }

    /// The number of a [`NewFile`]. It is a hash, so that no mount can choose that of another one's file.
    pub fn ino(self, serial: u64) -> Ino {
        let bytes = [&self.0.to_be_bytes()[..], &serial.to_be_bytes()].concat();
        Ino(u128::from_be_bytes(fast_md5::digest(&bytes)) as u64)
    }
}

impl core::fmt::Display for MountId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A path, and what is expected there. Rights are decided by the path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// That of a directory is empty or ends in a slash.
    pub key: String,
    /// If something else is there, the request is [stale](Refusal::Stale).
    pub ino: Ino,
}

/// A name in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The directory.
    pub directory: Target,
    /// That of a directory ends in a slash; there is no other one in it.
    pub name: String,
}

impl Place {
    /// The key of what is there.
    pub fn key(&self) -> String {
        [&self.directory.key[..], &self.name].concat()
    }
}

/// The attributes of stat(2) that users set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Posix {
    /// Kind and permissions.
    pub mode: u32,
    /// Nothing stands for whoever mounts it.
    pub uid: Option<u32>,
    /// Nothing stands for that user's group.
    pub gid: Option<u32>,
    /// The number of a device.
    pub rdev: u32,
    /// As it was set; reading leaves it.
    pub atime: Nanos,
    /// The last change of the content.
    pub mtime: Nanos,
    /// The last change of anything.
    pub ctime: Nanos,
}

impl Posix {
    /// Whether it is of this [kind](mode::KIND).
    pub fn is(&self, kind: u32) -> bool {
        self.mode & mode::KIND == kind
    }

    /// With the times of a new entry, and the group that its directory may hand down.
    pub fn created_in(mut self, directory: &Self, now: Nanos) -> Self {
        if directory.mode & mode::SET_GROUP != 0 {
            self.gid = directory.gid;
            self.mode |= if self.is(mode::DIRECTORY) { mode::SET_GROUP } else { 0 };
        }
        Self { atime: now, mtime: now, ctime: now, ..self }
    }
}

/// New values for some fields of [`Posix`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each is described there")]
pub struct Update {
    pub permissions: Option<u32>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub atime: Option<Nanos>,
    pub mtime: Option<Nanos>,
    pub ctime: Option<Nanos>,
}

impl Update {
    /// The attributes after it.
    pub fn applied_to(&self, before: Posix) -> Posix {
        let permissions = self.permissions.unwrap_or(before.mode) & mode::PERMISSIONS;
        Posix {
            mode: before.mode & mode::KIND | permissions,
            uid: self.uid.or(before.uid),
            gid: self.gid.or(before.gid),
            rdev: before.rdev,
            atime: self.atime.unwrap_or(before.atime),
            mtime: self.mtime.unwrap_or(before.mtime),
            ctime: self.ctime.unwrap_or(before.ctime),
        }
    }

    /// This one and then another.
    pub fn then(self, later: Self) -> Self {
        Self {
            permissions: later.permissions.or(self.permissions),
            uid: later.uid.or(self.uid),
            gid: later.gid.or(self.gid),
            atime: later.atime.or(self.atime),
            mtime: later.mtime.or(self.mtime),
            ctime: later.ctime.or(self.ctime),
        }
    }
}

/// A hash of a file's ETag: while it stays the same, so do the bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp(pub u64);

/// A file or directory, without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stat {
    /// Which.
    pub ino: Ino,
    /// The part of that number which its own record decides.
    pub salt: u64,
    /// Mode, owner and times.
    pub posix: Posix,
    /// Bytes.
    pub size: u64,
    /// Its names.
    pub links: u32,
    /// Of its bytes.
    pub stamp: Stamp,
    /// Whether it has extended attributes.
    pub has_xattrs: bool,
}

/// New bytes for a range of a file. It has `bytes`, `extents`, or the same content in both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// Where they go; nothing for the file's end.
    pub offset: Option<u64>,
    /// A mount sends any number. Its node leaves only those that may go into the file's record.
    pub bytes: Bytes,
    /// Where they are stored.
    pub extents: Vec<Extent>,
}

impl Piece {
    /// Its bytes.
    pub fn length(&self) -> u64 {
        let stored: u64 = self.extents.iter().map(|it| u64::from(it.length)).sum();
        stored.max(self.bytes.len() as u64)
    }

    /// Whether `bytes` may lie in the part of a file that its record can hold.
    pub fn may_be_inline(&self) -> bool {
        self.offset.unwrap_or(0).saturating_add(self.bytes.len() as u64) <= INLINE_BYTES_MAX as u64
    }

    /// Whether `bytes` have to be stored in a chunk before the command is sent.
    pub fn needs_chunk(&self) -> bool {
        let is_inline = self.offset == Some(0) && self.may_be_inline();
        !self.bytes.is_empty() && !is_inline
    }
}

/// A change of a file's bytes, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    /// What the mount has seen of the file.
    pub base: Stamp,
    /// Bytes from here on go.
    pub cut: Option<u64>,
    /// A shorter file is filled up with zeros.
    pub size_min: u64,
    /// Ascending, and without overlaps.
    pub pieces: Vec<Piece>,
    /// Of the whole result, if the file is as in `base` or is cut to nothing.
    pub md5: Option<[u8; 16]>,
    /// The headers of an encrypted file, which must be as in `base`. If they [bring a key](Self::brings_key), the pieces
    /// are all of the file. Otherwise it has [sealed sectors](crate::sectors), and this only names their key.
    pub encryption: Vec<(String, String)>,
    /// These are the first bytes of a file that the mount has created: the empty one is no version to keep.
    pub is_first: bool,
}

impl Edit {
    /// Whether it encrypts the whole file anew. Without a `cut` at 0 that is a conversion, and keeps the records.
    pub fn brings_key(&self) -> bool {
        self.encryption.iter().any(|(name, _)| name != crate::sectors::LAYOUT_HEADER)
    }

    /// The id of the key, if it writes sealed sectors. Its offsets then count stored bytes.
    pub fn key_id(&self) -> Option<u64> {
        self.encryption.iter().find_map(|(name, value)| crate::sectors::key_id_in((name, value)))
    }
}

/// A regular file that an exclusive mount has shown to its programs before the cluster knew of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewFile {
    /// Its name.
    pub place: Place,
    /// As it was created.
    pub posix: Posix,
    /// Gives it its [number](Token::ino). A mount uses each one once.
    pub serial: u64,
    /// When the entries of its directory last changed.
    pub directory_time: Nanos,
}

/// A lock of flock(2), or of fcntl(2) on a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The two kinds do not see each other.
    pub is_flock: bool,
    /// Else it is shared.
    pub is_exclusive: bool,
    /// The first byte.
    pub start: u64,
    /// The last byte.
    pub last: u64,
}

impl Lock {
    /// Whether both are of one kind and have a byte in common.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.is_flock == other.is_flock && self.start <= other.last && other.start <= self.last
    }

    /// Whether it keeps out all that another one does.
    pub fn covers(&self, other: &Self) -> bool {
        let contains = self.start <= other.start && other.last <= self.last;
        self.is_flock == other.is_flock && contains && (self.is_exclusive || !other.is_exclusive)
    }

    /// Whether two owners cannot have them at once.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.overlaps(other) && (self.is_exclusive || other.is_exclusive)
    }
}

/// Who mounts what, and where.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mounted {
    /// The key of the folder.
    pub folder: String,
    /// `HOST:DIRECTORY`, as the mount says.
    pub at: String,
    /// The login's user; empty in a cluster without logins.
    pub user: String,
    /// Whether it only reads.
    pub is_read_only: bool,
    /// How long its locks outlast its last sign of life.
    pub lease_ms: u32,
}

/// A mount's lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountInfo {
    /// Which.
    pub id: MountId,
    /// The bucket.
    pub bucket: String,
    /// The rest that it said of itself.
    pub mounted: Mounted,
    /// When it began.
    pub since: Timestamp,
    /// From then on, another mount may end it.
    pub until: Timestamp,
}

/// The leases of all buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mounts {
    /// Those that have not run out.
    pub live: Vec<MountInfo>,
    /// Those that have lately, and whose directory was not mounted again.
    pub silent: Vec<MountInfo>,
    /// Both lists are empty because the caller may not read all buckets.
    pub are_hidden: bool,
}

/// A change that a mount asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum Operation {
    /// Begins the lease, and ends the one that the mount had `before`.
    Begin { mounted: Mounted, before: Option<Token> },
    /// Prolongs it, for whoever may still list this folder, which is the mounted one.
    Renew(String),
    /// Ends it, with its locks.
    End,
    /// Ends another one for good. Needs no lease.
    Evict(MountId),
    /// Replaces all that the mount has locked in a file, unless `held` or `probe` meet another mount's lock. With
    /// `wants_delegation`, the mount may be left to decide alone until it sends this again.
    Lock { file: Target, held: Vec<Lock>, probe: Option<Lock>, wants_delegation: bool },
    /// Makes a file of any kind, or a directory. `content` is the target of a symbolic link.
    Create { place: Place, posix: Posix, content: Bytes },
    /// link(2).
    Link { file: Target, to: Place },
    /// unlink(2) and rmdir(2).
    Remove(Place),
    /// rename(2).
    Rename { from: Place, to: Place, may_replace: bool },
    /// Changes attributes and bytes at once.
    Write { file: Target, update: Update, edit: Option<Edit> },
    /// Sets or removes an extended attribute, if it `exists` as said.
    SetXattr { file: Target, name: Bytes, value: Option<Bytes>, exists: Option<bool> },
    /// As `Create`, for a regular file that stays open. This and all that follow are of format level 4.
    CreateOpen { place: Place, posix: Posix },
    /// As `Write`, for a file that stays open.
    WriteOpen { file: Target, update: Update, edit: Option<Edit> },
    /// Tells the bucket's journal that a file is complete, if one of those two was its last change.
    Close(Target),
    /// As `Begin`, and nobody else writes to the bucket while the lease lasts. The next three need such a lease.
    /// [`Refusal::Exists`] tells a new mount that the lease of its predecessor on the same directory has not run out.
    BeginExclusive { mounted: Mounted, before: Option<Token> },
    /// As `Renew`, for whoever may still change the whole bucket.
    RenewExclusive,
    /// `CreateOpen` and the file's first write in one.
    CreateWritten { file: NewFile, update: Update, edit: Option<Edit>, stays_open: bool },
    /// unlink(2) of some files, the last of them at this `time`. Names that are gone already are skipped.
    RemoveFiles { directory: Target, names: Vec<String>, time: Nanos },
    /// Ends the lease `before` of this mounted `folder`, and begins one that has the `locks` of these files. It is
    /// refused unless the former lease has them still. This is of format level 5.
    Resume { folder: String, before: Token, locks: Vec<(Ino, Vec<Lock>)> },
    /// Keeps other writers of sealed sectors away from a file until this mount's next edit, or for a few seconds. It is
    /// refused as [changed](Refusal::Changed) during another one's turn. This is of format level 5.
    TakeTurn(Target),
}

impl Operation {
    /// How it changes the bytes of a file.
    pub fn edit(&self) -> Option<&Edit> {
        match self {
            Self::Write { edit, .. }
            | Self::WriteOpen { edit, .. }
            | Self::CreateWritten { edit, .. } => edit.as_ref(),
            _ => None,
        }
    }

    /// The ranges that it writes.
    pub fn pieces(&self) -> &[Piece] {
        self.edit().map_or(&[], |edit| &edit.pieces)
    }

    /// The key of the file whose bytes it changes, and how.
    pub fn edit_mut(&mut self) -> Option<(String, &mut Edit)> {
        match self {
            Self::Write { file, edit, .. } | Self::WriteOpen { file, edit, .. } => {
                Some((file.key.clone(), edit.as_mut()?))
            }
            Self::CreateWritten { file, edit, .. } => Some((file.place.key(), edit.as_mut()?)),
            _ => None,
        }
    }

    /// Whether only exclusive mounts send it.
    pub fn is_of_exclusive_mount(&self) -> bool {
        matches!(
            self,
            Self::BeginExclusive { .. }
                | Self::RenewExclusive
                | Self::CreateWritten { .. }
                | Self::RemoveFiles { .. }
        )
    }
}

/// An operation as it stands in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountCommand {
    /// The bucket.
    pub bucket: String,
    /// Of the lease.
    pub token: Token,
    /// By the mount's clock, with which `make` compares the times of files.
    pub now: Nanos,
    /// What is done.
    pub operation: Operation,
}

/// A read that a mount asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum Question {
    /// The folder of this key.
    Folder(String),
    /// The directory and the file of a name, which is given without a slash.
    Find(Place),
    /// A page of a directory, `after` a name.
    List { directory: Target, after: Option<String> },
    /// The attributes of `files`, which are below `folder`.
    Check { folder: String, files: Vec<Target> },
    /// A file with its content.
    Open { file: Target, is_for_writing: bool },
    /// All extended attributes.
    Xattrs(Target),
    /// Where below `folder` the last of `path` is now, after it or a directory above it was renamed.
    Locate { folder: String, path: Vec<(String, Ino)>, salt: u64 },
    /// The quota that bounds this folder, for whoever may list it.
    Space(String),
    /// The bucket's exclusive mount. This is of format level 4.
    ExclusiveMount,
    /// Is refused unless the cluster's level has [sealed sectors](crate::sectors). This is of format level 5.
    SealedSectors,
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Named {
    /// As in [`Place`].
    pub name: String,
    /// What it names.
    pub stat: Stat,
    /// It is a file, and a directory has the same name.
    pub is_shadowed: bool,
}

/// What a writer has to know of a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// Each edit makes a version.
    pub has_versions: bool,
    /// The file has to be encrypted.
    pub encrypts: bool,
}

/// Why a request was not carried out, where a [`FilesError`](crate::FilesError) does not say it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The key of a [`Target`] does not lead to its number.
    Stale,
    /// `ENOENT`.
    NotFound,
    /// `EEXIST`.
    Exists,
    /// `ENOTDIR`.
    NotDirectory,
    /// `EISDIR`.
    IsDirectory,
    /// `ENOTEMPTY`.
    NotEmpty,
    /// `EINVAL`.
    Invalid,
    /// `EPERM`.
    NotPermitted,
    /// `ENAMETOOLONG`.
    NameTooLong,
    /// `EMLINK`.
    TooManyLinks,
    /// `EXDEV`: it has to be copied.
    NotRenamable,
    /// `ENODATA`.
    NoXattr,
    /// `ENOSPC`: the file's record is full.
    RecordFull,
    /// `ENOLCK`.
    TooManyLocks,
    /// The bytes have to come encrypted.
    MustEncrypt,
    /// An encrypted file is not as in [`Edit::base`].
    Changed,
    /// The lease has ended.
    LeaseEnded,
    /// An administrator has ended it.
    Evicted,
    /// A chunk has lost bytes that were stored for the edit.
    BytesLost,
}

/// The answer to an [`Operation`] or a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum Outcome {
    /// Nothing was changed.
    Refused(Refusal),
    /// There is nothing to tell.
    Done,
    /// A name has come, gone or moved. The `entry`, its `directories` and what it `replaced` are as they are now.
    Entered { entry: Stat, directories: Vec<Stat>, replaced: Option<Stat>, rules: Rules },
    /// The file now, its bytes `before`, and how many `extents` it has if its bytes have changed.
    Written { stat: Stat, before: Stamp, extents: usize },
    /// The locks are held. The file as it is, unless it is gone from its key. The delegation that has just ended
    /// `is_recalled` if another mount waited for it.
    Locked { stat: Option<Stat>, is_delegated: bool, is_recalled: bool },
    /// Another mount has this lock, or the delegation.
    Conflict(Option<Lock>),
    /// Entries of a directory, or those on a path; whether `more` follow.
    Entries { entries: Vec<Named>, more: bool },
    /// For each file that was asked for; nothing for a stale one.
    Stats(Vec<Option<Stat>>),
    /// A file and where its bytes are.
    Opened { stat: Stat, rules: Rules, info: FileInfo, content: Content },
    /// Names and values.
    Xattrs(Vec<(Bytes, Bytes)>),
    /// What the bucket, or the nearest folder with a quota, holds and may hold.
    Space(Totals, Quota),
    /// The mount that alone writes to the bucket.
    ExclusiveMount(Option<MountId>),
}
