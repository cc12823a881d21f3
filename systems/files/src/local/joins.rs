//! When a node joins the short extents of the files that mounts write through it.
//!
//! It waits until a file is quiet: a copy that is written over at once would be in vain. What a node forgets by a
//! restart is joined after the file's next write.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_files_host::Host;
use onefold_files_namespace::{Command, FileRecord, Joined, Lookup, RUN_EXTENTS_MIN, scattered};
use onefold_replica::Consistency;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::Extent;
use crate::mount::EXTENTS_MAX;
use crate::write::{PieceWriter, copy_extents};

/// Files that are joined at once, and that wait for it.
const JOINS_MAX: usize = 2;
const WAITING_MAX: usize = 4096;
/// A file is joined when it was not written for the first time, or has waited for the second.
const QUIET_TIME: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A file with more extents does not wait.
const URGENT_EXTENTS: usize = EXTENTS_MAX / 2;
/// Writes to a file with more are answered later, by so much for each range, so that joining keeps up.
const THROTTLED_EXTENTS: usize = EXTENTS_MAX / 4 * 3;
const DELAY_PER_RANGE: Duration = Duration::from_millis(5);
const DELAY_MAX: Duration = Duration::from_secs(15);

/// A bucket and a key.
type Name = (String, String);

#[derive(Clone, Copy, PartialEq)]
struct LastWrite {
    at: Instant,
    extents: usize,
}

pub(super) struct Joins {
    files: LocalFiles,
    /// Each has a task.
    waiting: Mutex<BTreeMap<Name, LastWrite>>,
    turns: Semaphore,
}

impl Joins {
    pub(super) fn new(files: LocalFiles) -> Arc<Self> {
        Arc::new(Self { files, waiting: Mutex::default(), turns: Semaphore::new(JOINS_MAX) })
    }

    /// A write of so many ranges has left a file with so many extents. Returns when it may be answered.
    pub(super) async fn written(
        self: &Arc<Self>,
        bucket: &str,
        key: &str,
        ranges: usize,
        extents: usize,
    ) {
        if extents >= RUN_EXTENTS_MIN {
            self.enter(
                (bucket.to_owned(), key.to_owned()),
                LastWrite { at: Instant::now(), extents },
            );
        }
        if extents > THROTTLED_EXTENTS {
            sleep(DELAY_MAX.min(DELAY_PER_RANGE * ranges as u32)).await;
        }
    }

    /// Many files are written under one name, and then get another.
    pub(super) fn renamed(self: &Arc<Self>, bucket: &str, from: String, to: String) {
        let write = self.waiting.lock().get(&(bucket.to_owned(), from)).copied();
        if let Some(write) = write {
            self.enter((bucket.to_owned(), to), write);
        }
    }

    fn enter(self: &Arc<Self>, name: Name, write: LastWrite) {
        let mut waiting = self.waiting.lock();
        let has_room = waiting.len() < WAITING_MAX || waiting.contains_key(&name);
        if has_room && waiting.insert(name.clone(), write).is_none() {
            self.files.host().spawn(self.clone().watch(name));
        }
    }

    async fn watch(self: Arc<Self>, name: Name) {
        let mut since = Instant::now();
        loop {
            sleep(QUIET_TIME).await;
            let write = self.waiting.lock()[&name];
            if write.at.elapsed() < QUIET_TIME
                && since.elapsed() < WAIT_MAX
                && write.extents <= URGENT_EXTENTS
            {
                continue;
            }
            if let Err(error) = self.join(&name.0, &name.1).await {
                tracing::warn!(%error, "the short extents of a file stay for now");
            }
            since = Instant::now();
            let mut waiting = self.waiting.lock();
            if waiting[&name] == write {
                waiting.remove(&name);
                return;
            }
        }
    }

    async fn join(&self, bucket: &str, key: &str) -> Result<(), FilesError> {
        let _turn = self.turns.acquire().await;
        let lookup = Lookup::Row(bucket.to_owned(), key.to_owned());
        let found: Option<(Bytes, FileRecord)> =
            self.files.commands.look_up(lookup, Consistency::Linearizable).await?;
        let Some((row, file)) = found else { return Ok(()) };
        for (start, run) in scattered(&file.content) {
            let command =
                Command::Join { row: row.clone(), joined: self.copy(bucket, start, run).await? };
            // In another group the row has no such extents, or the same bytes.
            let router = self.files.commands.router();
            router.run_in(router.group_of(bucket), &command, None).await?;
        }
        Ok(())
    }

    /// Stores the bytes of a run behind each other.
    async fn copy(&self, bucket: &str, start: u64, run: &[Extent]) -> Result<Joined, FilesError> {
        let mut writer =
            PieceWriter::new(self.files.pools.of_bucket(bucket).await, &self.files.held);
        let (mut joined, mut at) = (Joined::new(), 0);
        for (extent, copy) in
            run.iter().zip(copy_extents(&self.files.reader, run, &mut writer).await?)
        {
            joined.insert(start + at, (*extent, copy));
            at += u64::from(extent.length);
        }
        self.files.mount_counts.lock().joined_bytes += at;
        Ok(joined)
    }
}
