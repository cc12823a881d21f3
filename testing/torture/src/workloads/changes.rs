//! Listeners that replay the journals of two buckets, while files and folders go from one to the other and the
//! buckets move between the groups of the namespace.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;
use async_trait::async_trait;
use futures::future::try_join_all;
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_files::journal::{ChangeCause, ChangeCursor, ChangeKind, ChangePage, ChangesRequest};
use onefold_files::{
    Condition, CreateOptions, FilePath, FilesError, FinishOptions, ListRequest, NativeFiles,
    Removal,
};
use onefold_local::retry_for;
use rand::RngExt;
use tokio::time::{Instant, timeout};

use super::probe::at_each;
use super::{Caller, Callers, System, Workload, change_bucket_soon, create_bucket};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::run::{Round, Run};

const BUCKETS: [&str; 2] = ["changes-a", "changes-b"];
const WRITERS: usize = 4;
const FOLDERS: u32 = 5;

/// A folder of so many files is one row of the journal, and several pages of a listener.
const LARGE_FOLDER: &str = "large/";
const LARGE_FILES: usize = 300;
const PAGE_CHANGES: usize = 200;

const REST_MAX: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The size and the ETag of each key.
type Listing = BTreeMap<String, (u64, String)>;

/// What one bucket's journal has told so far.
struct Listener {
    bucket: &'static str,
    cursor: ChangeCursor,
    files: Listing,
    /// How often the put of each ETag was told in this round. No two puts of writers have the same.
    puts: BTreeMap<String, usize>,
    told: usize,
    found: Findings,
}

impl Listener {
    fn new(bucket: &'static str, cursor: ChangeCursor) -> Self {
        let found = Findings::default();
        Self { bucket, cursor, files: Listing::new(), puts: BTreeMap::new(), told: 0, found }
    }

    fn replay(&mut self, page: ChangePage) {
        if let Some(gap) = page.gap {
            self.found.add(Guarantee::WatchResumable, || format!("/{}: {gap}", self.bucket));
        }
        self.told += page.changes.len();
        for change in page.changes {
            let is_later =
                (change.cursor.row, &change.cursor.after) > (self.cursor.row, &self.cursor.after);
            self.found
                .check(Guarantee::WatchOrdered, is_later, || format!("{change:?} comes late"));
            self.cursor = change.cursor;
            if change.cause == ChangeCause::Put {
                *self.puts.entry(change.etag.clone()).or_default() += 1;
            }
            match change.kind {
                ChangeKind::FolderDeleted => {
                    self.files.retain(|key, _| !key.starts_with(&change.key))
                }
                kind if kind.puts_file() => {
                    drop(self.files.insert(change.key, (change.size, change.etag)))
                }
                kind if kind.removes_file() => drop(self.files.remove(&change.key)),
                _ => {}
            }
        }
        self.cursor = page.next;
    }

    /// Says whether it had nothing to read.
    async fn read(&mut self, files: &dyn NativeFiles, wait: Duration) -> Result<bool, FilesError> {
        let mut request = ChangesRequest::new(self.bucket, "", Some(self.cursor.clone()));
        request.limit = PAGE_CHANGES;
        request.wait = wait;
        let page = files.changes(request).await?;
        let is_idle = page.is_idle();
        self.replay(page);
        Ok(is_idle)
    }

    /// Catches up, and answers the listing of that moment. A request without an answer may still take effect.
    async fn catch_up(&mut self, files: &dyn NativeFiles) -> anyhow::Result<Listing> {
        while !self.read(files, Duration::ZERO).await? {}
        let listed = list(files, self.bucket).await?;
        ensure!(self.read(files, Duration::ZERO).await?, "/{} still changes", self.bucket);
        Ok(listed)
    }

    fn compare(&mut self, listed: &Listing) {
        for key in listed.keys().chain(self.files.keys()) {
            let replayed = self.files.get(key);
            self.found.check(Guarantee::WatchTruthful, replayed == listed.get(key), || {
                format!(
                    "/{}/{key} is {:?}, and by the journal {replayed:?}",
                    self.bucket,
                    listed.get(key)
                )
            });
        }
    }
}

/// The writers and the listeners.
pub struct Changes {
    /// Each answers the ETags of its acknowledged puts.
    writers: Callers<String>,
    listening: Callers<Listener>,
    /// Between two rounds.
    listeners: Vec<Listener>,
}

impl Changes {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let files = run.cluster.client.files();
        let mut listeners = Vec::new();
        for bucket in BUCKETS {
            create_bucket(&run.cluster, bucket).await?;
            listeners
                .push(Listener::new(bucket, retry_for(TIMEOUT, || end_of(&*files, bucket)).await?));
        }
        let fill = |number| {
            let files = &*files;
            retry_for(TIMEOUT, move || async move {
                let file = FilePath::new(BUCKETS[0], &format!("{LARGE_FOLDER}{number}"))?;
                Ok(put(files, &file).await?)
            })
        };
        for start in (0..LARGE_FILES).step_by(30) {
            try_join_all((start..start + 30).map(fill)).await?;
        }
        Ok(Self { writers: Callers::new(), listening: Callers::new(), listeners })
    }
}

#[async_trait]
impl Workload for Changes {
    fn system(&self) -> System {
        System::Changes
    }

    fn start(&mut self, run: &Run, round: Round) {
        for _ in 0..WRITERS {
            self.writers.spawn(run, round, write);
        }
        for listener in self.listeners.drain(..) {
            change_bucket_soon(run, listener.bucket);
            self.listening.spawn(run, round, |caller| listen(caller, listener));
        }
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async {
            for bucket in BUCKETS {
                end_of(&*node.client.files(), bucket).await?;
            }
            Ok(())
        })
        .await
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let acknowledged = self.writers.finish().await;
        self.listeners = self.listening.finish().await;
        let files = run.cluster.client.files();
        let mut puts = BTreeMap::new();
        for listener in &mut self.listeners {
            let deadline = Instant::now() + TIMEOUT;
            let listed = loop {
                match listener.catch_up(&*files).await {
                    Err(_) if Instant::now() < deadline => tokio::time::sleep(REST_MAX).await,
                    listed => break listed?,
                }
            };
            listener.compare(&listed);
            puts.append(&mut listener.puts);
            let mut report = run.report.lock();
            report.count(System::Changes, "changes told", std::mem::take(&mut listener.told));
            report.add(System::Changes, std::mem::take(&mut listener.found).into_violations());
        }
        let mut found = Findings::default();
        for etag in &acknowledged {
            let times = puts.get(etag).copied().unwrap_or_default();
            let what = || format!("the put with the ETag {etag} was told {times} times");
            found.check(Guarantee::WatchReliable, times > 0, what);
            found.check(Guarantee::WatchUnique, times < 2, what);
        }
        let mut report = run.report.lock();
        report.count(System::Changes, "puts", acknowledged.len());
        report.add(System::Changes, found.into_violations());
        Ok(())
    }
}

async fn listen(mut caller: Caller, mut listener: Listener) -> Vec<Listener> {
    let all = Vec::from_iter(caller.nodes.iter().map(|node| node.client.files()));
    while caller.rest(REST_MAX).await {
        let reading = listener.read(&*all[caller.any_node()], REQUEST_TIMEOUT / 2);
        let _ = timeout(REQUEST_TIMEOUT, reading).await;
    }
    vec![listener]
}

async fn write(mut caller: Caller) -> Vec<String> {
    let all = Vec::from_iter(caller.nodes.iter().map(|node| node.client.files()));
    let mut acknowledged = Vec::new();
    while caller.rest(REST_MAX).await {
        let files = &*all[caller.any_node()];
        // Many are refused, since their source is missing or their target exists.
        if let Ok(Ok(Some(etag))) = timeout(REQUEST_TIMEOUT, change(&mut caller, files)).await {
            acknowledged.push(etag);
        }
    }
    acknowledged
}

fn any_folder(caller: &mut Caller) -> Result<FilePath, FilesError> {
    let bucket = BUCKETS[caller.random.random_range(0..BUCKETS.len())];
    FilePath::new(bucket, &format!("{}/", caller.random.random_range(0..FOLDERS)))
}

/// Answers the ETag if it was a put.
async fn change(
    caller: &mut Caller,
    files: &dyn NativeFiles,
) -> Result<Option<String>, FilesError> {
    let folder = any_folder(caller)?;
    let other = any_folder(caller)?;
    let name = caller.random.random_range(0..4_u8).to_string();
    let file = folder.join(&name)?;
    let large = FilePath::new(BUCKETS[0], LARGE_FOLDER)?;
    let outcome = match caller.random.random_range(0..20_u8) {
        0..9 => return put(files, &file).await.map(Some),
        9..11 => files.remove(file.bucket(), file.key()).await.map(drop),
        11..13 => files.rename(&file, &other.join(&name)?, Condition::Always).await,
        13 => files.truncate(&file, 1).await.map(drop),
        14 => files.rename(&folder, &other, Condition::Always).await,
        15 => files.replace(&folder, &other).await,
        16..18 => files.snapshot(&large, &folder).await.map(drop),
        18 => files.exchange(&folder).await.map(drop),
        _ => files.remove_tree(folder.bucket(), folder.key(), Removal::Undoable).await.map(drop),
    };
    outcome.map(|()| None)
}

async fn put(files: &dyn NativeFiles, file: &FilePath) -> Result<String, FilesError> {
    let mut writer = files.create(file.bucket(), file.key(), CreateOptions::default()).await?;
    writer.write(rand::random::<u64>().to_string().into()).await?;
    Ok(writer.finish(FinishOptions::default()).await?.etag)
}

async fn end_of(files: &dyn NativeFiles, bucket: &str) -> anyhow::Result<ChangeCursor> {
    Ok(files.changes(ChangesRequest::new(bucket, "", None)).await?.next)
}

async fn list(files: &dyn NativeFiles, bucket: &str) -> Result<Listing, FilesError> {
    let mut listed = Listing::new();
    let mut start_after = None;
    loop {
        let bucket = bucket.to_owned();
        let request =
            ListRequest { bucket, start_after, limit: usize::MAX, ..ListRequest::default() };
        let page = files.list(request).await?;
        listed.extend(
            page.entries.into_iter().map(|file| (file.key, (file.info.size, file.info.etag))),
        );
        start_after = page.next;
        if start_after.is_none() {
            return Ok(listed);
        }
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::journal::FileChange;

    use super::*;

    fn broken(changes: &[(u64, ChangeKind, &str)]) -> Vec<Guarantee> {
        let mut listener = Listener::new(BUCKETS[0], ChangeCursor::new(1, 0));
        let mut page = ChangePage::new(ChangeCursor::new(1, 9));
        for &(row, kind, key) in changes {
            page.changes.push(FileChange::new(ChangeCursor::new(1, row), kind, key.to_owned()));
        }
        listener.replay(page);
        listener.compare(&Listing::new());
        listener.found.into_violations().iter().map(|found| found.promise).collect()
    }

    #[test]
    fn a_change_that_is_missing_or_late_is_found() {
        let created = (2, ChangeKind::Created, "a/b");
        assert_eq!(broken(&[created, (3, ChangeKind::FolderDeleted, "a/")]), []);
        assert_eq!(broken(&[created]), [Guarantee::WatchTruthful]);
        assert_eq!(broken(&[created, (1, ChangeKind::Deleted, "a/b")]), [Guarantee::WatchOrdered]);
    }
}
