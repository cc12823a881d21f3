//! The fields that a file's headers stand for, and what becomes of each in each operation.

use super::names;

/// One thing that is stored with a file, in one or several of its headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Field {
    /// The type, the user's metadata, and the headers that HTTP returns as they were given, such as `cache-control`.
    Content,
    /// S3's tags.
    Tags,
    /// S3's storage class, unless it is `STANDARD`.
    StorageClass,
    /// The account that owns the object, unless it is the bucket's.
    Owner,
    /// The access control list.
    Acl,
    /// The mode and the end of a retention.
    Retention,
    /// Whether there is a legal hold.
    LegalHold,
    /// The id that its bucket has given this version.
    Version,
    /// The checksum of all bytes, with its algorithm and kind.
    Checksum,
    /// The sizes and checksums of the parts that it was uploaded in.
    Parts,
    /// The key of its bytes, and how they are laid out.
    Encryption,
    /// Kind, mode, owner and times, as mounts show them.
    Inode,
    /// The extended attributes of mounts.
    Xattrs,
    /// The inode number that it had before its hard link was separated.
    FormerInode,
    /// The mode that a put asks for. The namespace makes an inode of it.
    WantedMode,
    /// Where an import has found it, and the ids that it had there. A seal voids this in a copy.
    ImportOrigin,
    /// The file that a put writes anew. The node that takes the put removes it.
    CopySource,
    /// Any other name that begins with `x-`. A later release may give it a meaning.
    Reserved,
    /// Any other name, which a program has chosen.
    Custom,
}

/// What is done to a file.
///
/// All else leaves every field as it is, apart from the version: renames within a bucket, snapshots, undeleting,
/// moves between groups, backups and standbys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// S3's CopyObject.
    Copy,
    /// CopyObject with the metadata directive `REPLACE`.
    CopyReplacing,
    /// A copy that names no attributes, as `onefold fs cp` and `sync` make it, or a file's move into another bucket.
    NativeCopy,
    /// A copy gets bytes of its own, under another key.
    Reencrypt,
    /// Bytes are appended, written in place or cut off without a mount.
    Append,
    /// A mount changes the bytes.
    MountWrite,
    /// A mount's change becomes a new version.
    NewVersion,
    /// The file is sent to another store.
    Export,
    /// The object of another store becomes a file.
    Import,
}

/// What an operation does with a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fate {
    /// The result has it as the source did.
    Kept,
    /// The result lacks it, unless the operation makes a new one.
    Dropped,
    /// The result has what the request names, and nothing of the source's.
    Requested,
}

/// Who may name a field in a request to the peer port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Setter {
    /// Whoever may write the file.
    Writer,
    /// Only administrators. Others go through S3 or a mount, which know what right each field takes.
    Administrator,
}

impl Field {
    /// All of them.
    pub const ALL: [Self; 19] = [
        Self::Content,
        Self::Tags,
        Self::StorageClass,
        Self::Owner,
        Self::Acl,
        Self::Retention,
        Self::LegalHold,
        Self::Version,
        Self::Checksum,
        Self::Parts,
        Self::Encryption,
        Self::Inode,
        Self::Xattrs,
        Self::FormerInode,
        Self::WantedMode,
        Self::ImportOrigin,
        Self::CopySource,
        Self::Reserved,
        Self::Custom,
    ];

    /// The field that a header belongs to.
    pub fn of(header: &str) -> Self {
        match header {
            names::TAGS => Self::Tags,
            names::STORAGE_CLASS => Self::StorageClass,
            names::OWNER => Self::Owner,
            names::ACL => Self::Acl,
            names::LOCK_MODE | names::LOCK_UNTIL => Self::Retention,
            names::LEGAL_HOLD => Self::LegalHold,
            names::VERSION => Self::Version,
            names::INODE => Self::Inode,
            names::FORMER_INODE => Self::FormerInode,
            names::WANTED_MODE => Self::WantedMode,
            names::IMPORT_ORIGIN | names::KEEPS_ID | names::MARKER_IDS => Self::ImportOrigin,
            names::COPY_SOURCE => Self::CopySource,
            _ if names::CONTENT.contains(&header) => Self::Content,
            _ if header.starts_with(names::CHECKSUM_PREFIX) => Self::Checksum,
            _ if header.starts_with(names::PART_PREFIX) => Self::Parts,
            _ if header.starts_with(names::ENCRYPTION_PREFIX) => Self::Encryption,
            _ if header.starts_with(names::XATTR_PREFIX) => Self::Xattrs,
            _ if header.starts_with(names::RESERVED_PREFIX) => Self::Reserved,
            _ => Self::Custom,
        }
    }

    /// Who may set it, and its fates in the order of [`Operation`].
    ///
    /// Replicas apply `NativeCopy`, `Append`, `MountWrite` and `NewVersion`, so those columns are part of the format.
    #[rustfmt::skip]
    const fn row(self) -> (Setter, [Fate; 9]) {
        use Fate::{Dropped, Kept, Requested};
        use Setter::{Administrator, Writer};
        match self {
            //                                    Copy       Replacing  Native   Reencrypt Append   Mount    Version  Export   Import
            Self::Content      => (Writer,        [Kept,      Requested, Kept,    Kept,     Kept,    Kept,    Kept,    Kept,    Kept]),
            Self::Tags         => (Administrator, [Kept,      Kept,      Kept,    Kept,     Kept,    Kept,    Kept,    Kept,    Kept]),
            Self::StorageClass => (Administrator, [Requested, Requested, Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Kept]),
            Self::Owner        => (Administrator, [Requested, Requested, Dropped, Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::Acl          => (Administrator, [Requested, Requested, Dropped, Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::Retention    => (Administrator, [Requested, Requested, Dropped, Kept,     Kept,    Kept,    Dropped, Dropped, Kept]),
            Self::LegalHold    => (Administrator, [Requested, Requested, Dropped, Kept,     Kept,    Kept,    Dropped, Dropped, Kept]),
            Self::Version      => (Administrator, [Dropped,   Dropped,   Kept,    Dropped,  Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::Checksum     => (Administrator, [Kept,      Kept,      Kept,    Kept,     Dropped, Dropped, Kept,    Dropped, Kept]),
            Self::Parts        => (Administrator, [Kept,      Kept,      Kept,    Dropped,  Kept,    Dropped, Kept,    Dropped, Dropped]),
            Self::Encryption   => (Administrator, [Kept,      Kept,      Kept,    Dropped,  Kept,    Dropped, Kept,    Dropped, Dropped]),
            Self::Inode        => (Administrator, [Kept,      Kept,      Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::Xattrs       => (Administrator, [Kept,      Kept,      Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::FormerInode  => (Administrator, [Kept,      Kept,      Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::WantedMode   => (Writer,        [Kept,      Dropped,   Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::ImportOrigin => (Administrator, [Kept,      Dropped,   Kept,    Dropped,  Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::CopySource   => (Administrator, [Dropped,   Dropped,   Dropped, Dropped,  Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::Reserved     => (Administrator, [Kept,      Dropped,   Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
            Self::Custom       => (Writer,        [Kept,      Dropped,   Kept,    Kept,     Kept,    Kept,    Kept,    Dropped, Dropped]),
        }
    }

    /// Who may set it.
    pub const fn setter(self) -> Setter {
        self.row().0
    }

    /// What an operation does with it.
    pub const fn fate(self, operation: Operation) -> Fate {
        let [copy, replacing, native, reencrypt, append, mount_write, new_version, export, import] =
            self.row().1;
        match operation {
            Operation::Copy => copy,
            Operation::CopyReplacing => replacing,
            Operation::NativeCopy => native,
            Operation::Reencrypt => reencrypt,
            Operation::Append => append,
            Operation::MountWrite => mount_write,
            Operation::NewVersion => new_version,
            Operation::Export => export,
            Operation::Import => import,
        }
    }
}
