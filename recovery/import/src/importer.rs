//! A pass over the bucket.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use onefold_copy::{Deletions, Depth, Direction, Phase, Run};
use onefold_files::Setting;
use onefold_image::Cluster;
use onefold_s3_client::{Client, Listed};
use onefold_transport::Sessions;
use onefold_worker::boxed;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore, mpsc};
use tokio::task::JoinSet;

use crate::Error;
use crate::commit::{BATCH_STEPS_MAX, Pending};
use crate::defaults::Defaults;
use crate::histories::Histories;
use crate::origin::Contents;
use crate::removals::Removals;
use crate::settings::Mode;

/// Of all transfers together.
const BUFFER_BYTES_MAX: usize = 64 << 20;
const LAST_COPIES_WARNING: &str = "some versions that the source no longer has were kept, since they have the size of an \
    object that could not be brought and may be its last copy; --force-delete removes them";

/// Imports one bucket.
pub struct Importer(pub(crate) Arc<Job>);

/// What all passes share.
pub(crate) struct Job {
    pub(crate) source: Client,
    pub(crate) cluster: Cluster,
    pub(crate) bucket: String,
    /// The source as its user has named it.
    pub(crate) source_url: String,
    pub(crate) run: Run,
    /// The outage that the import waits out.
    pub(crate) problem: Mutex<Option<String>>,
    /// As this import has set or found them.
    pub(crate) settings: Mutex<BTreeMap<Setting, Option<Bytes>>>,
    pub(crate) contents: OnceCell<Contents>,
    pub(crate) defaults: OnceCell<Defaults>,
    pub(crate) sessions: Sessions,
    /// A permit for each byte.
    pub(crate) buffers: Semaphore,
    /// Whether an object under SSE-S3 has matched its ETag, which shows that this store's are MD5s.
    pub(crate) has_md5_under_sse: AtomicBool,
    /// While removals wait for a person: the versions that were here when they began to.
    pub(crate) present_at_stop: Mutex<Option<u64>>,
}

/// What the keys of one pass share.
pub(crate) struct Pass {
    pub(crate) job: Arc<Job>,
    pub(crate) mode: Mode,
    pub(crate) depth: Depth,
    pub(crate) steps: mpsc::Sender<Pending>,
    /// Versions for which the source has failed all retries.
    pub(crate) exhausted: AtomicU32,
    pub(crate) removals: Mutex<Removals>,
    /// Keys that the source has, and that were not at their place in its listing.
    pub(crate) unlisted: AtomicU64,
}

impl Importer {
    /// One that copies the source's keys under its prefix to the same keys in `bucket`.
    pub fn new(
        source: Client,
        source_url: String,
        cluster: Cluster,
        bucket: String,
        run: Run,
    ) -> Self {
        Self(Arc::new(Job {
            source,
            cluster,
            bucket,
            source_url,
            run,
            problem: Mutex::default(),
            settings: Mutex::default(),
            contents: OnceCell::new(),
            defaults: OnceCell::new(),
            sessions: Sessions::new(1),
            buffers: Semaphore::new(BUFFER_BYTES_MAX),
            has_md5_under_sse: false.into(),
            present_at_stop: Mutex::default(),
        }))
    }
}

impl Direction for Importer {
    type Error = Error;

    const ITEMS: &'static str = "versions";

    fn run(&self) -> &Run {
        &self.0.run
    }

    async fn reconcile_all(&self, depth: Depth) -> Result<(), Error> {
        let mode = self.0.prepare_bucket().await?;
        let (steps, pending) = mpsc::channel(BATCH_STEPS_MAX);
        let pass = Pass {
            job: self.0.clone(),
            mode,
            depth,
            steps,
            exhausted: 0.into(),
            removals: Mutex::default(),
            unlisted: 0.into(),
        };
        // What was read before the source failed is still committed.
        let reconciling = async { Ok(Arc::new(pass).reconcile_all().await) };
        tokio::try_join!(reconciling, self.0.commit_all(pending, mode))?.0
    }

    async fn catch_up(&self, _: Depth, interval: Duration) -> Result<(), Error> {
        self.pass_despite_outages(Phase::Copying, interval).await?;
        let report = self.0.run.report().clone();
        self.0.run.observer.compared(&report);
        Ok(())
    }

    async fn follow(&self, interval: Duration) -> Result<Infallible, Error> {
        self.repeat_passes(interval).await
    }

    async fn conclude(&self) -> Result<(), Error> {
        self.0.finish_bucket().await
    }
}

impl Job {
    /// Whether the source has ever answered, which shows that its address and the access key are right.
    pub(crate) fn has_reached_source(&self) -> bool {
        self.defaults.initialized()
    }
}

impl Pass {
    async fn reconcile_all(self: Arc<Self>) -> Result<(), Error> {
        let (mut histories, listing) = Histories::new(&self.job, self.mode.has_versions);
        let mut first_file: Option<Listed> = None;
        let mut listed_late = 0;
        let reconciling = async {
            let mut tasks = JoinSet::new();
            while let Some(history) = histories.next().await? {
                listed_late += u64::from(history.is_late && !history.target.is_empty());
                if first_file.is_none()
                    && let Some(file) = history.source.iter().find(|it| it.etag.is_some())
                {
                    self.job.check_rights(file, self.mode.has_locks).await;
                    first_file = Some(file.clone());
                }
                join_until(&mut tasks, self.job.run.options.parallel - 1).await?;
                let pass = self.clone();
                tasks.spawn(boxed(async move { pass.reconcile(history).await }));
            }
            join_until(&mut tasks, 0).await
        };
        tokio::try_join!(reconciling, listing)?;
        self.settle_removals(first_file.as_ref()).boxed().await?;
        let mut report = self.job.run.report();
        if let keys @ 1.. = self.unlisted.load(Ordering::Relaxed).saturating_sub(listed_late) {
            let reason = format!(
                "the source's listing contradicts its answers for {keys} keys, which stay as they are; it may lack more"
            );
            report.fail(None, None, reason);
        }
        Ok(())
    }

    /// Whether the source says that it lacks a file which it has listed in this pass.
    async fn has_vanished(&self, file: &Listed) -> bool {
        let version = file.version.as_deref().filter(|_| self.mode.has_versions);
        matches!(self.job.is_gone(&file.key, version).boxed().await, Ok(true))
    }

    /// Submits the removals of a pass that has seen the whole bucket, or reports why it does not.
    async fn settle_removals(&self, first_file: Option<&Listed>) -> Result<(), Error> {
        let deletions = self.job.run.options.deletions;
        if deletions == Deletions::Keep {
            return Ok(());
        }
        let mut removals = std::mem::take(&mut *self.removals.lock());
        let Removals { present, missing, .. } = removals;
        // A source that loses everything during a pass seems to lack only what was not yet listed.
        let is_outdated = match first_file {
            Some(file) if missing > 0 => self.has_vanished(file).await,
            _ => false,
        };
        let stop = self.job.stop().await?;
        let listed = self.job.run.report().listed;
        if removals.need_confirmation(deletions, listed, stop) {
            self.job.set_stop(stop.or(Some(present))).await?;
            let mut report = self.job.run.report();
            report.surplus += missing;
            report.is_removal_stopped = true;
            return Ok(());
        }
        if is_outdated {
            self.job.run.report().differences += missing;
            return Ok(());
        }
        if stop.is_some() {
            self.job.set_stop(None).await?;
        }
        // Those that did not fit need another pass.
        self.job.run.report().differences += missing - removals.waiting.len() as u64;
        if let spared @ 1.. = removals.spare_last_copies() {
            let mut report = self.job.run.report();
            report.surplus += spared;
            report.warn(LAST_COPIES_WARNING);
        }
        for ((key, step), size) in removals.waiting {
            self.submit(&key, step, size).await;
        }
        Ok(())
    }
}

async fn join_until(tasks: &mut JoinSet<Result<(), Error>>, left: usize) -> Result<(), Error> {
    while tasks.len() > left
        && let Some(joined) = tasks.join_next().await
    {
        joined.map_err(|error| Error::Refused(error.to_string()))??;
    }
    Ok(())
}
