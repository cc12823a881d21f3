//! What can go wrong. Callers add which target it is about.

use std::io;

use onefold_image::ImageError;
use onefold_types::ClusterId;

use crate::BackupName;

/// How the read of a bad sector fails.
pub(crate) const EIO: i32 = 5;

/// Why a repository cannot do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The target, or what leads to it, is written wrongly.
    #[error("{0}")]
    Target(String),
    /// The folder or the bucket failed.
    #[error("cannot {action} {object}: {source}")]
    Store {
        /// Read, write, list or remove.
        action: &'static str,
        /// Its name within the repository.
        object: String,
        /// Why not.
        source: io::Error,
    },
    /// The disk or a quota is used up.
    #[error(
        "the target is full ({0}); earlier backups are whole; give it more room, or run `onefold backup prune TARGET`, which removes no backup unless a flag says so"
    )]
    Full(io::Error),
    /// Nothing was ever backed up there.
    #[error("there are no backups; check the path, and that it is mounted")]
    NoRepository,
    /// None fits what was asked for.
    #[error("there is no {0}; `onefold backup list` shows those that there are")]
    NoBackup(String),
    /// A later release wrote it.
    #[error("{0} was written by a newer release of Onefold; use that release")]
    Newer(String),
    /// Bytes are missing or changed.
    #[error("{object} {problem}")]
    Damaged {
        /// Its name within the repository.
        object: String,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// No key was given.
    #[error("the backups are encrypted; give their key with --key-file or --key-command")]
    Locked,
    /// Another key was given.
    #[error("this key is not that of the backups; give the one that they were made with")]
    WrongKey,
    /// A key was given for backups without one.
    #[error("the backups are not encrypted; give no key, or use a new target for encrypted ones")]
    Plain,
    /// Two clusters would prune each other's backups.
    #[error(
        "the newest backup is of another cluster, {0}; use another target, or, if this cluster replaces that one, run `onefold backup create --take-over` once"
    )]
    OtherCluster(ClusterId),
    /// Others may have taken this process for dead.
    #[error("the lock in the target was not renewed in time; run the command again")]
    LockLost,
    /// Nobody knows which packs a damaged backup needs.
    #[error(
        "no room is freed while backup {0} cannot be read ({1}); restore what you need of it, make a new backup, and then run `onefold backup remove TARGET {0}`"
    )]
    Unprunable(BackupName, Box<Error>),
    /// What the backups need cannot be learnt from a listing that lacks some.
    #[error("no data is pruned: the target has backup {0}, and does not list it; check the target")]
    Unlisted(BackupName),
    /// The cluster failed or refused.
    #[error(transparent)]
    Image(#[from] ImageError),
}

impl Error {
    pub(crate) fn damaged(object: impl Into<String>, problem: &'static str) -> Self {
        Self::Damaged { object: object.into(), problem }
    }

    pub(crate) fn of_store(action: &'static str, object: &str, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full(source),
            _ if action == "read" && source.raw_os_error() == Some(EIO) => {
                Self::damaged(object, "cannot be read from its disk")
            }
            _ => Self::Store { action, object: object.to_owned(), source },
        }
    }

    pub(crate) fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. })
    }
}
