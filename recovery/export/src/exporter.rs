//! Which keys an export looks at, and what it does when one fails.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use onefold_copy::{Action, Census, Deletions, Depth, Direction, Report, Run};
use onefold_files::journal::{ChangeKind, FileChange};
use onefold_files::{FilePath, FileSystem, ListRequest, Versioning};
use onefold_s3_client::Client;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};

use crate::follower::Position;
use crate::guard::MARKER;
use crate::listings::side_by_side;
use crate::object::{Difference, Headers};
use crate::overwrites::Overwrite;
use crate::target::Target;
use crate::upload::BUFFER_BYTES_MAX;
use crate::{Error, LossWitness};

/// When the target fails or forbids so many keys in a row, the fault is not with those keys.
const FAILURES_IN_A_ROW_MAX: u32 = 20;

/// Exports one bucket or folder. A *name* is a key without the folder here, or without the prefix there.
pub struct Exporter {
    pub(crate) files: Arc<dyn FileSystem>,
    pub(crate) source: FilePath,
    pub(crate) target: Target,
    pub(crate) run: Run,
    /// Whether files under SSE-S3 are stored without asking the target to encrypt them.
    pub(crate) decrypts: bool,
    pub(crate) witness: Box<dyn LossWitness>,
    /// Nothing unless it follows the journal, and while a comparison is due.
    pub(crate) position: Mutex<Option<Position>>,
    /// A permit for each byte.
    pub(crate) buffers: Semaphore,
    /// The name of each multipart upload in progress, by its id.
    pub(crate) uploads: Mutex<BTreeMap<String, String>>,
    /// Whether the target has given an object another ETag than its MD5, as under SSE-KMS: without and with
    /// being asked to encrypt.
    pub(crate) opaque_etags: [AtomicBool; 2],
    /// The headers with which encrypted files are uploaded, once the target was asked for its default.
    pub(crate) encryption: OnceCell<Headers>,
    /// What the target is known to make of some headers, so that uploading again would change nothing.
    pub(crate) rewritten: Mutex<BTreeSet<Difference>>,
    /// The overwrites that wait.
    pub(crate) overwrites: Mutex<Vec<Overwrite>>,
    /// Held while overwrites are carried out, so that at most one batch is in memory beside those that wait.
    pub(crate) overwriting: tokio::sync::Mutex<()>,
    /// Whether the guard has looked at the target.
    pub(crate) is_guard_armed: AtomicBool,
    /// Whether the target records that removals wait for a person.
    pub(crate) has_marker: AtomicBool,
    failures_in_a_row: AtomicU32,
}

impl Exporter {
    /// One that copies what is in the folder `source` to the target's prefix.
    pub fn new(
        files: Arc<dyn FileSystem>,
        source: FilePath,
        target: Client,
        run: Run,
        decrypts: bool,
        witness: Box<dyn LossWitness>,
    ) -> Self {
        assert!(source.is_directory(), "names follow a slash");
        Self {
            files,
            source,
            target: Target(target),
            run,
            decrypts,
            witness,
            position: Mutex::default(),
            buffers: Semaphore::new(BUFFER_BYTES_MAX as usize),
            uploads: Mutex::default(),
            opaque_etags: Default::default(),
            encryption: OnceCell::new(),
            rewritten: Mutex::default(),
            overwrites: Mutex::default(),
            overwriting: Default::default(),
            is_guard_armed: false.into(),
            has_marker: false.into(),
            failures_in_a_row: 0.into(),
        }
    }

    /// An export into its own source would copy its copies, or remove its files. Addresses do not tell, so this looks
    /// whether an upload that is begun there shows here.
    async fn refuse_itself(&self) -> Result<(), Error> {
        let place = self.target.0.target();
        let folder = self.source.key();
        let overlaps = folder.starts_with(&place.prefix) || place.prefix.starts_with(folder);
        if place.bucket != self.source.bucket() || !overlaps {
            return Ok(());
        }
        let within = folder.strip_prefix(&place.prefix).unwrap_or_default();
        let name = format!("{within}onefold-export-{}", std::process::id());
        let (upload, _) = self.target.begin_upload(&name, &BTreeMap::new()).await?;
        let here = self.files.list_uploads(&place.bucket, &self.target.key(&name), None, 1).await;
        self.abort_upload(&name, &upload).await;
        if here?.uploads.is_empty() {
            return Ok(());
        }
        Err(Error::Refused(
            "the target is this very bucket; name the other store with --s3-endpoint".into(),
        ))
    }

    /// Removes up to so many objects of a folder that have no file. It lists again, to hold no names in memory.
    async fn remove_surplus(&self, folder: &str, count: u64) -> Result<(), Error> {
        let begun = &AtomicU64::new(0);
        let prefix = self.target.key(folder);
        side_by_side(self, folder, &prefix)
            .try_for_each_concurrent(self.run.options.parallel, |pair| async move {
                let is_surplus = pair.source.is_none() && self.stat(&pair.name).await?.is_none();
                if !is_surplus || begun.fetch_add(1, Ordering::Relaxed) >= count {
                    return Ok(());
                }
                let bytes = pair.target.map_or(0, |object| object.size);
                self.record(&pair.name, self.remove(&pair.name, bytes).await).await
            })
            .await
    }

    /// Brings the keys of some changes from the journal up to date. It may be repeated.
    pub(crate) async fn apply(&self, changes: &[FileChange]) -> Result<(), Error> {
        let mut keys = BTreeMap::new();
        let mut folders = BTreeSet::new();
        for change in changes {
            if change.kind == ChangeKind::FolderDeleted {
                folders.extend(change.key.strip_prefix(self.source.key()));
            } else {
                keys.insert(change.key.as_str(), change.kind.removes_file());
            }
        }
        // Removals come last, so that a file which these changes rename is not missing under both names.
        let (gone, present): (Vec<&str>, Vec<&str>) =
            keys.keys().copied().partition(|key| keys[key]);
        self.reconcile_keys(present).await?;
        self.reconcile_keys(gone).await?;
        // A folder in the target may hold the very objects that the guard protects.
        if self.run.options.deletions != Deletions::Keep && !self.is_stopped() {
            for folder in folders {
                self.remove_surplus(folder, u64::MAX).await?;
            }
        }
        Ok(())
    }

    /// Tries those of the report's failures again that may pass.
    pub(crate) async fn retry(&self) -> Result<(), Error> {
        let keys = self.run.report().failed_keys(|finding| finding.may_pass);
        self.reconcile_keys(keys.iter().map(String::as_str).collect()).await
    }

    async fn reconcile_keys(&self, keys: Vec<&str>) -> Result<(), Error> {
        let names = keys.into_iter().filter_map(|key| key.strip_prefix(self.source.key()));
        stream::iter(names.filter(|name| self.is_exported(name)))
            .map(Ok)
            .try_for_each_concurrent(self.run.options.parallel, |name| async move {
                self.record(name, self.reconcile(name).await).await?;
                self.limit_overwrites().await
            })
            .await?;
        self.finish_overwrites().await
    }

    /// Notes how one key has fared. Fails if the others would fare no better.
    pub(crate) async fn record(&self, name: &str, outcome: Result<(), Error>) -> Result<(), Error> {
        let Err(error) = outcome else {
            self.failures_in_a_row.store(0, Ordering::Relaxed);
            self.run.report().forget_failure(&self.key(name));
            return Ok(());
        };
        match &error {
            Error::Target(cause) if cause.is_full() || cause.refusal().1 == "NoSuchBucket" => {
                return Err(error);
            }
            Error::Target(cause)
                if cause.may_pass() || matches!(cause.refusal().0, 0 | 401 | 403) =>
            {
                if self.failures_in_a_row.fetch_add(1, Ordering::Relaxed) >= FAILURES_IN_A_ROW_MAX {
                    return Err(error);
                }
                self.target.0.probe().await?;
            }
            Error::Cluster(_) => {
                self.has_files().await?;
            }
            _ => {}
        }
        let mut report = self.run.report();
        report.forget_failure(&self.key(name));
        report.add_failure(error.finding(self.key(name)));
        Ok(())
    }

    async fn has_files(&self) -> Result<bool, Error> {
        let bucket = self.source.bucket().to_owned();
        let first =
            ListRequest { bucket, prefix: self.key(""), limit: 1, ..ListRequest::default() };
        Ok(!self.files.list(first).await?.entries.is_empty())
    }

    /// Whether a change of the object with this name is made, and not just planned.
    pub(crate) fn may_change(&self, action: Action, name: &str, bytes: u64) -> bool {
        let path = || format!("s3://{}/{}", self.target.0.target().bucket, self.target.key(name));
        self.run.may_change(action, bytes, path)
    }

    /// The key of a name here.
    pub(crate) fn key(&self, name: &str) -> String {
        format!("{}{name}", self.source.key())
    }

    /// The empty name is the marker of the folder itself, and a bucket has none.
    pub(crate) fn is_exported(&self, name: &str) -> bool {
        if name == MARKER {
            return false;
        }
        !name.is_empty() || !self.source.is_bucket() && !self.target.0.target().prefix.is_empty()
    }
}

impl Direction for Exporter {
    type Error = Error;

    const ITEMS: &'static str = "files";

    fn run(&self) -> &Run {
        &self.run
    }

    /// Creates the target's bucket if it is absent. Refuses a source that is missing, or is the target itself.
    async fn prepare(&self) -> Result<(), Error> {
        let options = self.run.options;
        let may_be_empty = self.source.is_bucket() || options.deletions == Deletions::Always;
        if !self.has_files().await? && !may_be_empty {
            return Err(Error::Refused("there is no such folder; check its name".into()));
        }
        let bucket = self.files.head_bucket(self.source.bucket()).await?;
        if bucket.versioning != Versioning::Never {
            self.run
                .report()
                .warn("the bucket has versions; only the latest of each file is exported");
        }
        let is_absent = match self.target.0.probe().await {
            Err(error) if error.refusal().1 == "NoSuchBucket" => true,
            probed => probed.map(|()| false)?,
        };
        if options.is_dry_run {
            return Ok(());
        }
        if is_absent { self.target.create_bucket().await } else { self.refuse_itself().await }
    }

    async fn reconcile_all(&self, depth: Depth) -> Result<(), Error> {
        self.arm_guard().await?;
        let mut objects = 0;
        side_by_side(self, "", &self.target.0.target().prefix)
            .try_for_each_concurrent(self.run.options.parallel, |pair| {
                objects += u64::from(pair.target.is_some());
                async move {
                    self.record(&pair.name, self.reconcile_pair(&pair, depth).await).await?;
                    self.run.report().done += u64::from(pair.source.is_some());
                    self.limit_overwrites().await
                }
            })
            .await?;
        self.finish_overwrites().await?;
        let Report { surplus, listed, .. } = *self.run.report();
        if self.run.options.deletions == Deletions::Keep {
            return Ok(());
        }
        if surplus == 0 {
            return self.lift_stop().await;
        }
        self.stop_if_surprising(Census { source: listed, target: objects, surplus }).await?;
        if self.is_stopped() {
            self.run.report().is_removal_stopped = true;
            return Ok(());
        }
        self.remove_surplus("", surplus).await?;
        self.run.report().surplus = 0;
        self.lift_stop().await
    }

    async fn catch_up(&self, depth: Depth, interval: Duration) -> Result<(), Error> {
        while self.position.lock().is_none() {
            self.advance(depth.min(Depth::Metadata), interval).await?;
        }
        Ok(())
    }

    async fn follow(&self, interval: Duration) -> Result<Infallible, Error> {
        loop {
            // Changes of tags and headers that a gap has swallowed show in no listing.
            self.advance(Depth::Metadata, interval).await?;
        }
    }
}
