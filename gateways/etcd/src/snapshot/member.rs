//! The files of a member that is stopped: its `db` file, and the log with what was written after that.
//!
//! Etcd writes its `db` file out ten times a second and whenever it stops in order, the log before each
//! answer. So a member that was killed has its last writes in the log alone. They are made once more, in a
//! store of this process, whose snapshot then is the member's whole content.

use std::io;
use std::path::{Path, PathBuf};

use onefold_kv::{
    AuthChange, ImportBegin, ImportProgress, ImportStep, KvError, LoggedChange, ScratchStore,
};
use tempfile::TempDir;

use super::read::{EtcdFile, SnapshotError};
use super::{WriteError, replay, wal, write};

/// How the name of a member's file ends, from its data directory on.
const DB: &str = "snap/db";

/// An etcd's content, wherever it was found.
#[derive(Debug)]
pub struct Found {
    /// The content.
    pub file: EtcdFile,
    /// What the member's log had beyond its `db` file.
    pub log: Log,
}

/// What is known of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Log {
    /// A snapshot is whole without one.
    NotNeeded,
    /// This is a member's `db` file without its log: if the member was killed, its last writes may be
    /// missing.
    Missing,
    /// It was read.
    Read {
        /// Requests in it that are in no `db` file yet.
        requests: u64,
        /// Entries that the member did not know to be committed when it ended. They are taken for
        /// committed, as at a member that starts again.
        unconfirmed: u64,
    },
}

impl Found {
    /// Opens a snapshot, a member's `db` file, or the data directory of a member that is stopped.
    ///
    /// # Errors
    /// When there is nothing of these, or it is damaged or in use.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        let path = if path.is_dir() { db_in(path)? } else { path.to_owned() };
        let file = EtcdFile::open(&path)?;
        if file.has_digest() {
            return Ok(Self { file, log: Log::NotNeeded });
        }
        match log_beside(&path) {
            Some(folder) => catch_up(file, &folder),
            None => Ok(Self { file, log: Log::Missing }),
        }
    }
}

/// The `db` file in a data directory, in the `member` folder within, or in the one of snapshots within that.
fn db_in(folder: &Path) -> Result<PathBuf, SnapshotError> {
    let places = [folder.join("member").join(DB), folder.join(DB), folder.join("db")];
    let found = places.into_iter().find(|place| place.is_file());
    found.ok_or_else(|| SnapshotError::NoMember { path: folder.to_owned() })
}

/// The log of the member whose `db` file this is, where etcd puts it by default.
fn log_beside(db: &Path) -> Option<PathBuf> {
    let db = db.canonicalize().ok()?;
    let folder = db.ends_with(DB).then(|| db.parent()?.parent().map(|it| it.join("wal")))??;
    wal::is_log(&folder).then_some(folder)
}

/// Adds what the log has beyond a file.
fn catch_up(file: EtcdFile, folder: &Path) -> Result<Found, SnapshotError> {
    let wal = wal::Wal::open(folder, file.consistent_index()?)?;
    let unconfirmed = wal.unconfirmed();
    let mut changes = wal.requests().filter_map(|entry| entry.map(replay::change).transpose());
    let Some(first) = changes.next() else {
        return Ok(Found { file, log: Log::Read { requests: 0, unconfirmed } });
    };
    let scratch = tempfile::tempdir().map_err(no_room)?;
    let mut store = copy(&file, &scratch)?;
    let mut requests = 0;
    for change in std::iter::once(first).chain(changes) {
        let (user, change) = change?;
        requests += 1;
        replay_change(&mut store, user, change)?;
    }
    let export = store.export().map_err(SnapshotError::Scratch)?;
    let written = write(&Default::default(), &export, wal.last(), scratch.path()).map_err(
        |error| match error {
            WriteError::Store(error) => SnapshotError::Scratch(error),
            WriteError::File(error) => no_room(io::Error::other(error)),
        },
    );
    let whole = written?.0.raw().try_clone().map_err(no_room)?;
    let file = EtcdFile::read(whole, file.path())?;
    Ok(Found { file, log: Log::Read { requests, unconfirmed } })
}

/// Makes a change once more. What the store refuses, etcd had refused, too.
fn replay_change(
    store: &mut ScratchStore,
    user: Option<String>,
    change: LoggedChange,
) -> Result<(), SnapshotError> {
    match store.change(user, change) {
        Err(error @ KvError::Internal { .. }) => Err(SnapshotError::Scratch(error)),
        _ => Ok(()),
    }
}

/// A store with the content of a file.
fn copy(file: &EtcdFile, scratch: &TempDir) -> Result<ScratchStore, SnapshotError> {
    let contents = file.examine()?;
    let mut store =
        ScratchStore::create(&scratch.path().join("store")).map_err(SnapshotError::Scratch)?;
    let mut import = |step| store.import(step).map_err(SnapshotError::Scratch);
    let id = file.sha256();
    let (revision, compacted) = (contents.revision, contents.compacted);
    import(ImportStep::Begin(ImportBegin { id, revision, compacted }))?;
    import(ImportStep::Leases { id, after: 0, leases: file.leases()? })?;
    let mut after = 0;
    for records in file.batches(0)? {
        let records = records?;
        let count = records.len() as u64;
        import(ImportStep::Records { id, after, records })?;
        after += count;
    }
    let expected = ImportProgress { leases: contents.leases, records: contents.records };
    import(ImportStep::End { id, expected })?;
    let accounts = file.accounts()?;
    let switch = accounts.is_enabled.then_some(AuthChange::Enable);
    for change in accounts.into_changes().into_iter().chain(switch) {
        store.change(None, LoggedChange::Auth(change)).map_err(SnapshotError::Scratch)?;
    }
    Ok(store)
}

fn no_room(source: io::Error) -> SnapshotError {
    SnapshotError::Io { path: std::env::temp_dir(), source }
}
