//! Passes over the bucket, and the order in which an import makes them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::Instant;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use onefold_files::Setting;
use onefold_files_chunkserver::Throttle;
use onefold_image::Cluster;
use onefold_s3_client::{Client, Depth, Listed};
use onefold_transport::Sessions;
use onefold_worker::boxed;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore, mpsc};
use tokio::task::JoinSet;

use crate::commit::{BATCH_STEPS_MAX, Pending};
use crate::defaults::Defaults;
use crate::histories::Histories;
use crate::origin::Contents;
use crate::removals::{Deletions, Removals};
use crate::settings::Mode;
use crate::{Error, Report};

/// Of all transfers together.
const BUFFER_BYTES_MAX: usize = 64 << 20;
/// A verifying pass mends what it finds, and then another one has to find nothing.
const VERIFYING_PASSES_MAX: usize = 3;
const LAST_COPIES_WARNING: &str = "some versions that the source no longer has were kept, since they have the size of an \
    object that could not be brought and may be its last copy; --force-delete removes them";

/// How a bucket is imported.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Keys that are worked on at once; at least 1.
    pub parallel: usize,
    /// Of reading objects; 0 for no bound.
    pub bytes_per_second: u64,
    /// What becomes of imported versions that the source no longer has.
    pub deletions: Deletions,
}

/// Imports one bucket.
pub struct Importer(Arc<Job>);

/// What all passes share.
pub(crate) struct Job {
    pub(crate) source: Client,
    pub(crate) cluster: Cluster,
    pub(crate) bucket: String,
    pub(crate) options: Options,
    pub(crate) report: Mutex<Report>,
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
    throttle: Mutex<Throttle>,
    began: Instant,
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
}

impl Importer {
    /// One that copies the source's keys under its prefix to the same keys in `bucket`.
    pub fn new(source: Client, cluster: Cluster, bucket: String, options: Options) -> Self {
        Self(Arc::new(Job {
            source,
            cluster,
            bucket,
            options,
            report: Mutex::default(),
            settings: Mutex::default(),
            contents: OnceCell::new(),
            defaults: OnceCell::new(),
            sessions: Sessions::new(1),
            buffers: Semaphore::new(BUFFER_BYTES_MAX),
            has_md5_under_sse: false.into(),
            present_at_stop: Mutex::default(),
            throttle: Throttle::new(options.bytes_per_second).into(),
            began: Instant::now(),
        }))
    }

    /// How it stands now.
    pub fn report(&self) -> Report {
        self.0.report.lock().clone()
    }

    /// Whether the source has ever answered, which shows that its address and the access key are right.
    pub fn has_reached_source(&self) -> bool {
        self.0.defaults.initialized()
    }

    /// Compares the whole bucket once, and brings what differs.
    ///
    /// # Errors
    /// When either side fails as a whole. What concerns one object goes to the [report](Self::report).
    pub fn pass(&self, depth: Depth) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.0.report.lock().begin_pass();
            let mode = self.0.prepare_bucket().await?;
            let (steps, pending) = mpsc::channel(BATCH_STEPS_MAX);
            let pass = Pass {
                job: self.0.clone(),
                mode,
                depth,
                steps,
                exhausted: 0.into(),
                removals: Mutex::default(),
            };
            // What was read before the source failed is still committed.
            let reconciling = async { Ok(Arc::new(pass).reconcile_all().await) };
            tokio::try_join!(reconciling, self.0.commit_all(pending, mode))?.0
        })
    }

    /// Verifies, and brings the last settings. If the source still changes, the report has differences.
    ///
    /// # Errors
    /// As [`pass`](Self::pass).
    pub fn finish(&self, depth: Depth) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            for _ in 0..VERIFYING_PASSES_MAX {
                self.pass(depth).await?;
                if self.0.report.lock().differences == 0 {
                    break;
                }
            }
            self.0.finish_bucket().await
        })
    }
}

impl Job {
    /// Waits for the turn of these bytes, and counts them.
    pub(crate) async fn throttle(&self, bytes: u64) {
        let pause = self.throttle.lock().take(self.began.elapsed(), bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        self.report.lock().read_bytes += bytes;
    }
}

impl Pass {
    async fn reconcile_all(self: Arc<Self>) -> Result<(), Error> {
        let (mut histories, listing) = Histories::new(&self.job, self.mode.has_versions);
        let mut first_file: Option<Listed> = None;
        let reconciling = async {
            let mut tasks = JoinSet::new();
            while let Some(history) = histories.next().await? {
                if first_file.is_none()
                    && let Some(file) = history.source.iter().find(|it| it.etag.is_some())
                {
                    self.job.check_rights(file, self.mode.has_locks).await;
                    first_file = Some(file.clone());
                }
                join_until(&mut tasks, self.job.options.parallel - 1).await?;
                let pass = self.clone();
                tasks.spawn(boxed(async move { pass.reconcile(history).await }));
            }
            join_until(&mut tasks, 0).await
        };
        tokio::try_join!(reconciling, listing)?;
        self.settle_removals(first_file.as_ref()).boxed().await?;
        let mut report = self.job.report.lock();
        if let keys @ 1.. = report.unlisted.saturating_sub(report.listed_late) {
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
        let deletions = self.job.options.deletions;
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
        let listed = self.job.report.lock().versions;
        if removals.need_confirmation(deletions, listed, stop) {
            self.job.set_stop(stop.or(Some(present))).await?;
            let mut report = self.job.report.lock();
            report.surplus += missing;
            report.is_removal_stopped = true;
            return Ok(());
        }
        if is_outdated {
            self.job.report.lock().differences += missing;
            return Ok(());
        }
        if stop.is_some() {
            self.job.set_stop(None).await?;
        }
        // Those that did not fit need another pass.
        self.job.report.lock().differences += missing - removals.waiting.len() as u64;
        if let spared @ 1.. = removals.spare_last_copies() {
            let mut report = self.job.report.lock();
            report.surplus += spared;
            report.warn(LAST_COPIES_WARNING.to_owned());
        }
        for ((key, step), _) in removals.waiting {
            self.submit(&key, step).await;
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
