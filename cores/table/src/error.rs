//! Why a table can't be opened, read or written.

use alloc::string::String;
#[cfg(feature = "std")]
use std::{io, path::PathBuf};

use crate::view::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// Where there are no files, a place is named by text.
#[cfg(not(feature = "std"))]
type PathBuf = String;

/// The newest format of table folders that this program reads and the one that it writes.
pub const TABLE_FORMAT: u32 = 3;

/// Why a table can't be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum TableError {
    /// The system refused an access.
    #[cfg(feature = "std")]
    #[error("cannot use {path}: {source}; check that it exists, is writable and has free space")]
    Io {
        /// What was accessed.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The table is another node's, which did not answer.
    #[error("the replica on another node cannot be read: {0}; try again")]
    Remote(String),
    /// Another process has the table open.
    #[error(
        "table {0} is in use by another process; stop that one or choose another data directory"
    )]
    InUse(PathBuf),
    /// The folder holds files, but none that say that it is a table.
    #[error(
        "{0} has files, but its format file, which says that it is a table of Onefold, is missing. Start \
         the other nodes, and then this one: if they hold the data as well, it sets the folder aside and \
         gets what was in it from them"
    )]
    Foreign(PathBuf),
    /// The table was made for another data directory. Nothing was changed.
    #[error(
        "table {path} belongs to data directory {found:016x}, not to this one, {expected:016x}. Put the \
         folders back to where they were made; or start the other nodes, and then this one: if they hold \
         the data as well, it sets the folder aside and gets what was in it from them"
    )]
    OtherOwner {
        /// The table's folder.
        path: PathBuf,
        /// The number of the data directory that it was made for.
        found: u64,
        /// The number of the data directory that it was opened for.
        expected: u64,
    },
    /// A newer program wrote the table.
    #[error(
        "table {path} has format {found}, this program reads formats up to {TABLE_FORMAT}; \
         start it with the newer program that wrote it"
    )]
    Newer {
        /// The table's folder.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
    /// A file of the table is damaged. Nothing was changed or repaired.
    #[error(
        "table file {file} is damaged: {reason}. Start the other nodes, and then this one: if they hold \
         the data as well, it sets the table aside and gets what was in it from them"
    )]
    Corrupt {
        /// The damaged file; the table's folder when no single file can be named.
        file: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// A write or sync failed before; the state on disk is in doubt until the table is opened
    /// again.
    #[error(
        "table {path} takes no more writes after a failure ({reason}); \
         check the disk and start the node again"
    )]
    Stopped {
        /// The table's folder.
        path: PathBuf,
        /// The failure.
        reason: String,
    },
    /// A key is longer than a table can hold.
    #[error("a key of {bytes} bytes is too long; at most {KEY_BYTES_MAX} are possible")]
    KeyTooLong {
        /// Its length.
        bytes: usize,
    },
    /// A value is longer than a table can hold.
    #[error("a value of {bytes} bytes is too long; at most {VALUE_BYTES_MAX} are possible")]
    ValueTooLong {
        /// Its length.
        bytes: usize,
    },
}

impl TableError {
    /// Whether the table must be replaced, since what it held can't be read here any more.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt { .. } | Self::OtherOwner { .. } | Self::Foreign(_) => true,
            #[cfg(feature = "std")]
            Self::Io { source, .. } => matches!(
                source.kind(),
                io::ErrorKind::NotFound
                    | io::ErrorKind::UnexpectedEof
                    | io::ErrorKind::InvalidData
                    | io::ErrorKind::NotADirectory
                    | io::ErrorKind::IsADirectory
            ),
            _ => false,
        }
    }
}
