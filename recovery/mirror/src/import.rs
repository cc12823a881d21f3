//! Filling a keyspace with the content of an etcd's file.

use std::path::PathBuf;
use std::sync::Arc;

use onefold_copy::{Observer, Unit};
use onefold_etcd::snapshot::{Contents, EtcdFile, Found, Log, SnapshotError};
use onefold_kv::limits::{KEY_BYTES_MAX, REQUEST_BYTES_LIMIT};
use onefold_kv::{
    AuthChange, AuthError, ImportBegin, ImportId, ImportProgress, ImportRecord, ImportStep, Kv,
    KvError,
};
use onefold_types::Revision;
use onefold_worker::blocking;
use tokio::sync::mpsc;

use crate::{Error, Result};

/// Leases in one command.
const BATCH_LEASES: usize = 16_384;

/// Batches that are read ahead.
const BATCHES_AHEAD: usize = 2;

/// Entries that one step of an abort removes.
const ABORT_ENTRIES: u32 = 4096;

/// An etcd's file that has been read to its end.
pub struct Examined {
    /// The file.
    pub file: Arc<EtcdFile>,
    /// What it holds.
    pub contents: Contents,
}

impl Examined {
    /// Reads a snapshot, or a member's data, before anything of it is written anywhere.
    ///
    /// # Errors
    /// When it cannot be read, or is damaged.
    pub async fn open(path: PathBuf, observer: &dyn Observer) -> Result<Self> {
        let Found { file, log } = blocking(move || Found::open(&path)).await?;
        if let Some(note) = note_on(log) {
            observer.notice(&note);
        }
        let file = Arc::new(file);
        let reader = file.clone();
        let contents = blocking(move || reader.examine()).await?;
        Ok(Self { file, contents })
    }

    /// Has the keyspace begin so many revisions later, with all earlier ones compacted.
    ///
    /// # Errors
    /// When there is no such revision.
    pub fn bump_revision(&mut self, amount: u64) -> Result<()> {
        let bumped = self.contents.revision.get().checked_add(amount);
        let too_far = || Error::Refused("there is no such revision; bump by less".to_owned());
        self.contents.revision = Revision(bumped.ok_or_else(too_far)?);
        self.contents.compacted = self.contents.revision;
        Ok(())
    }

    /// Imports all of it, or goes on with an import that was interrupted. Says whether clients have to log in.
    ///
    /// # Errors
    /// When the keyspace cannot hold it, is not empty, or fails.
    pub async fn import(&self, kv: &dyn Kv, observer: &dyn Observer) -> Result<bool> {
        self.check()?;
        let Contents { revision, compacted, .. } = self.contents;
        let id = self.file.sha256();
        let begun = kv.import(ImportStep::Begin(ImportBegin { id, revision, compacted })).await?;
        self.import_keys(kv, id, begun.progress, observer).await.map_err(Error::unfinished(
            "the import is not whole and the keyspace answers nothing yet: run the same command again \
             to go on, or give it up with `onefold kv import-etcd --abort`",
        ))?;
        self.import_users(kv).await.map_err(Error::unfinished(
            "the keys are imported, but not all users and roles: run the same command again with \
             --users-only",
        ))
    }

    /// Makes its users and roles; those that exist stay as they are. Says whether clients have to log in.
    ///
    /// # Errors
    /// When the keyspace refuses or fails.
    pub async fn import_users(&self, kv: &dyn Kv) -> Result<bool> {
        let accounts = self.file.accounts()?;
        let is_enabled = accounts.is_enabled;
        for change in accounts.into_changes() {
            match kv.auth().change(change).await {
                Err(KvError::Auth(AuthError::UserExists | AuthError::RoleExists)) => {}
                changed => drop(changed?),
            }
        }
        if is_enabled {
            kv.auth().change(AuthChange::Enable).await?;
        }
        Ok(is_enabled)
    }

    /// Refuses what the keyspace could not hold.
    fn check(&self) -> Result<()> {
        let Contents { key_bytes_max: longest, record_bytes_max: largest, .. } = self.contents;
        let excess = if longest > KEY_BYTES_MAX {
            format!("a key of {longest} bytes, and keys here have at most {KEY_BYTES_MAX}")
        } else if largest > REQUEST_BYTES_LIMIT {
            format!("a record of {largest} bytes, and one here has at most {REQUEST_BYTES_LIMIT}")
        } else {
            return Ok(());
        };
        Err(Error::Refused(format!(
            "the file has {excess}; delete it from etcd and compact before saving"
        )))
    }

    async fn import_keys(
        &self,
        kv: &dyn Kv,
        id: ImportId,
        done: ImportProgress,
        observer: &dyn Observer,
    ) -> Result<()> {
        let Contents { leases, records, .. } = self.contents;
        if done.records == 0 {
            self.import_leases(kv, id, done.leases).await?;
        }
        let (sender, mut batches) = mpsc::channel(BATCHES_AHEAD);
        let file = self.file.clone();
        let reading = blocking(move || read_batches(&file, done.records as usize, &sender));
        let writing = async move {
            let mut progress = observer.gauge("importing", Unit::Items);
            let mut after = done.records;
            while let Some(batch) = batches.recv().await {
                let count = batch.len() as u64;
                kv.import(ImportStep::Records { id, after, records: batch }).await?;
                after += count;
                progress.set(after, records);
            }
            Ok::<_, KvError>(())
        };
        let (read, written) = tokio::join!(reading, writing);
        written?;
        read?;
        kv.import(ImportStep::End { id, expected: ImportProgress { leases, records } }).await?;
        Ok(())
    }

    async fn import_leases(&self, kv: &dyn Kv, id: ImportId, mut after: u64) -> Result<()> {
        let all = self.file.leases()?;
        for leases in all.get(after as usize..).unwrap_or_default().chunks(BATCH_LEASES) {
            kv.import(ImportStep::Leases { id, after, leases: leases.to_vec() }).await?;
            after += leases.len() as u64;
        }
        Ok(())
    }
}

/// Says what of a member's log is part of the content, or may be missing.
fn note_on(log: Log) -> Option<String> {
    match log {
        Log::NotNeeded | Log::Read { requests: 0, .. } => None,
        Log::Missing => Some(
            "note: this is a member's db file alone; if that member was killed, its last writes are only \
             in its log: name its data directory instead of the file to have them, too"
                .to_owned(),
        ),
        Log::Read { requests, unconfirmed } => Some(format!(
            "note: {requests} requests of the member's log are newer than its db file and are included; \
             {unconfirmed} of its entries were not noted as committed"
        )),
    }
}

/// Reads the records after the first ones, and sends them in batches until nobody wants them.
fn read_batches(
    file: &EtcdFile,
    skip: usize,
    sender: &mpsc::Sender<Vec<ImportRecord>>,
) -> std::result::Result<(), SnapshotError> {
    for batch in file.batches(skip)? {
        if sender.blocking_send(batch?).is_err() {
            break;
        }
    }
    Ok(())
}

/// Removes what an import has written that did not come to its end.
///
/// # Errors
/// When the keyspace fails.
pub async fn abort(kv: &dyn Kv) -> std::result::Result<(), KvError> {
    while !kv.import(ImportStep::Abort { entries_max: ABORT_ENTRIES }).await?.is_open {}
    Ok(())
}
