//! The task that sends one bucket's events to one webhook.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use onefold_files::journal::{ChangeCursor, ChangesRequest, ReaderInfo, ReaderStep, WAIT_MAX};
use onefold_files::{BucketSetting, FileSystem, FilesError, LocalFiles, VersionedFiles};
use onefold_kv::KvError;
use onefold_membership::Membership;
use onefold_notifications::{Checkpoint, Delivery, GAP_EVENT, GapCause, Gaps, Rules, Step};
use onefold_records::{Consistency, schema};
use onefold_s3::{events_body, gap_body};
use onefold_transport::RemoteError;
use onefold_types::retry::RetryPolicy;
use onefold_types::tagged::{self, TaggedError};
use onefold_worker::Worker;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::targets::{BATCH_RECORDS_MAX, Target, Targets};
use crate::{invalid, now};

/// A successor repeats the events of about this long. A node that is cut off cannot store, and so stops sending.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// How often a receiver is offered the announcement of a gap that an administrator has skipped.
const OFFER_INTERVAL: Duration = Duration::from_secs(60);

/// Operators see a worker's error, and may not know the names of buckets and files.
const WORKER_ERROR: &str =
    "a webhook does not get its events; `onefold s3 webhook status` says which and why";

/// What all senders of a node share.
pub(crate) struct Shared {
    pub(crate) member: Arc<Membership>,
    pub(crate) files: LocalFiles,
    pub(crate) targets: Arc<Targets>,
    pub(crate) sent_events: AtomicU64,
    pub(crate) failed_requests: AtomicU64,
}

/// An administrator's order to give events up.
pub(crate) struct SkipOrder {
    pub(crate) all: bool,
    pub(crate) reply: oneshot::Sender<Result<(), RemoteError>>,
}

/// Why a sender makes no progress.
#[derive(Clone)]
pub(crate) struct Failure {
    pub(crate) since: Instant,
    pub(crate) reason: String,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Files(#[from] FilesError),
    #[error(transparent)]
    Rules(#[from] TaggedError),
    #[error(transparent)]
    Records(#[from] KvError),
    #[error("the bucket no longer names the webhook")]
    Unsubscribed,
    #[error("no event of that bucket is held up; see `onefold s3 webhook status`")]
    NothingToSkip,
}

/// What a reader has stored. A damaged note may have held a gap.
pub(crate) fn checkpoint_of(reader: &ReaderInfo) -> Checkpoint {
    let mut gaps = Gaps::default();
    if !reader.note.is_empty() {
        let in_doubt = Gaps { owed: Some(GapCause::Restored), ..Gaps::default() };
        gaps = tagged::decode(&reader.note).unwrap_or(in_doubt);
    }
    Checkpoint { cursor: reader.cursor.clone(), gaps }
}

pub(crate) struct Sender {
    shared: Arc<Shared>,
    bucket: String,
    webhook: String,
    reader: String,
    /// Those for this webhook. They are never older than the page that they judge.
    rules: Rules,
    delivery: Delivery,
    stored: Checkpoint,
    next_checkpoint: Instant,
    next_offer: Instant,
    worker: Worker,
    pub(crate) failure: watch::Sender<Option<Failure>>,
}

impl Sender {
    pub(crate) fn new(
        shared: Arc<Shared>,
        webhook: &str,
        reader: &ReaderInfo,
        worker: Worker,
    ) -> Self {
        let stored = checkpoint_of(reader);
        Self {
            shared,
            bucket: reader.bucket.clone(),
            webhook: webhook.to_owned(),
            reader: reader.name.clone(),
            rules: Rules::default(),
            delivery: Delivery::resume(stored.clone()),
            stored,
            next_checkpoint: Instant::now(),
            next_offer: Instant::now(),
            worker,
            failure: watch::Sender::new(None),
        }
    }

    /// Never ends. It may be dropped at any point, and so may each step: that repeats events, and loses none.
    pub(crate) async fn run(mut self, mut orders: mpsc::Receiver<SkipOrder>) {
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            tokio::select! {
                outcome = self.step() => {
                    if let Err(error) = outcome {
                        self.note_failure(error.to_string());
                        sleep(backoff.next_pause()).await;
                    } else {
                        backoff.reset();
                    }
                }
                Some(order) = orders.recv() => {
                    // No error invites the client to repeat the call, which could skip a second event.
                    let outcome = self.skip(order.all).await.map_err(invalid);
                    let _ = order.reply.send(outcome);
                }
            }
        }
    }

    async fn step(&mut self) -> Result<(), Error> {
        let has_work = self.is_ahead_of_stored()
            || self.stored.gaps.owed.is_some()
            || self.failure.borrow().is_some();
        if has_work && self.next_checkpoint <= Instant::now() {
            self.checkpoint().await?;
        }
        self.offer_deferred_gap().await?;
        let owes_gap = self.delivery.checkpoint().gaps.owed.is_some();
        let may_announce = owes_gap && self.shared.files.check_open().await.is_ok();
        let changed_targets = self.shared.targets.known.changed();
        let target = self.shared.targets.find(&self.webhook, &self.bucket);
        let batch_max = target.as_ref().and_then(|target| target.webhook.batch).unwrap_or(1);

        let step = self.delivery.next(&self.rules, batch_max, may_announce);
        let (body, events) = match &step {
            Step::Read(from) => return self.read(from).await,
            _ if self.is_standby().await? => {
                self.delivery.give_way();
                return Ok(());
            }
            Step::Announce(cause) => (self.announcement(*cause), &[][..]),
            Step::Send(events) => (events_body(&self.bucket, events), &events[..]),
        };
        let Err(reason) = self.post(target, body).await else {
            self.shared.sent_events.fetch_add(events.len() as u64, Ordering::Relaxed);
            self.delivery.acknowledge(&step, now());
            self.clear_failure();
            return Ok(());
        };
        self.note_failure(match events.first() {
            Some(event) => format!("{} of {:?}: {reason}", event.name, event.change.key),
            None => format!("{GAP_EVENT}: {reason}"),
        });
        drop(step);
        // A webhook that was added or repaired is tried at once.
        let _ = timeout(self.delivery.fail(), changed_targets).await;
        Ok(())
    }

    /// A refusal is no failure of the delivery, since an administrator has said that events shall not wait.
    async fn offer_deferred_gap(&mut self) -> Result<(), Error> {
        let Some(cause) = self.delivery.checkpoint().gaps.deferred else { return Ok(()) };
        let is_due = self.next_offer <= Instant::now() && self.failure.borrow().is_none();
        if !is_due || self.is_standby().await? {
            return Ok(());
        }
        self.load_rules().await?;
        let target = self.shared.targets.find(&self.webhook, &self.bucket);
        if self.post(target, self.announcement(cause)).await.is_ok() {
            self.delivery.acknowledge_deferred(now());
        }
        self.next_offer = Instant::now() + OFFER_INTERVAL;
        Ok(())
    }

    async fn post(&self, target: Option<Arc<Target>>, body: String) -> Result<(), String> {
        let _busy = self.worker.busy();
        let outcome = post(&self.shared.targets, target, body).await;
        if outcome.is_err() {
            self.shared.failed_requests.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }

    /// A primary is closed too while its standby lags, and has to send its events all the same.
    async fn is_standby(&self) -> Result<bool, Error> {
        match self.shared.files.check_open().await {
            Ok(()) => Ok(false),
            Err(error) if error.is_closed() => {
                let order = schema::STANDBY_ORDER.of::<serde_json::Value>();
                let system = &self.shared.member.system;
                let found = order.get(system, Consistency::Linearizable).await?;
                Ok(found.is_some())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn announcement(&self, cause: GapCause) -> String {
        let dialect = self.rules.all().first().map(|rule| rule.filter.dialect).unwrap_or_default();
        gap_body(&self.bucket, dialect, cause, &self.delivery.checkpoint().cursor)
    }

    async fn read(&mut self, from: &ChangeCursor) -> Result<(), Error> {
        // With the rules' prefix, the journal could not name the files of a folder that was renamed out of it.
        let mut request = ChangesRequest::new(&self.bucket, "", Some(from.clone()));
        request.limit = BATCH_RECORDS_MAX;
        let is_settled = !self.is_ahead_of_stored()
            && self.stored.gaps.owed.is_none()
            && self.failure.borrow().is_none();
        request.wait = if is_settled { WAIT_MAX } else { CHECKPOINT_INTERVAL };
        let page = self.shared.files.changes(request).await?;
        if page.gap.is_some() && self.adopt_stored().await? {
            return Ok(());
        }
        if !page.is_idle() {
            self.load_rules().await?;
        }
        self.delivery.receive(page);
        self.clear_failure();
        Ok(())
    }

    fn is_ahead_of_stored(&self) -> bool {
        *self.delivery.checkpoint() != self.stored
    }

    async fn checkpoint(&mut self) -> Result<(), Error> {
        self.store().await?;
        self.adopt_stored().await?;
        self.load_rules().await?;
        self.next_checkpoint = Instant::now() + CHECKPOINT_INTERVAL;
        Ok(())
    }

    async fn store(&mut self) -> Result<(), Error> {
        if self.is_ahead_of_stored() {
            let checkpoint = self.delivery.checkpoint().clone();
            let note = tagged::encode(&checkpoint.gaps);
            let step = ReaderStep::Advance(checkpoint.cursor.clone(), note);
            self.shared.files.update_journal_reader(&self.bucket, &self.reader, step).await?;
            self.stored = checkpoint;
        }
        Ok(())
    }

    /// Starts again from the bucket's cursor if that is not the one that this sender stored, and says so. A former
    /// leader has then come further, or the rule or the bucket was removed and made again.
    async fn adopt_stored(&mut self) -> Result<bool, Error> {
        let readers = self.shared.files.journal_readers(&self.bucket).await?;
        let reader = readers.iter().find(|reader| reader.name == self.reader);
        let found = checkpoint_of(reader.ok_or(Error::Unsubscribed)?);
        if found == self.stored {
            return Ok(false);
        }
        self.delivery = Delivery::resume(found.clone());
        self.stored = found;
        Ok(true)
    }

    async fn load_rules(&mut self) -> Result<(), Error> {
        let files = &self.shared.files;
        let stored = files.bucket_setting(&self.bucket, BucketSetting::Notifications).await?;
        let rules: Rules = tagged::decode(&stored.ok_or(Error::Unsubscribed)?)?;
        self.rules = rules.for_webhook(&self.webhook);
        Ok(())
    }

    async fn skip(&mut self, all: bool) -> Result<(), Error> {
        let has_skipped = if all {
            let end = self.shared.files.changes(ChangesRequest::new(&self.bucket, "", None));
            self.delivery.skip_to(end.await?.next)
        } else {
            self.delivery.skip_failed(now())
        };
        if !has_skipped {
            return Err(Error::NothingToSkip);
        }
        self.clear_failure();
        self.store().await
    }

    fn note_failure(&self, reason: String) {
        let since = self.failure.borrow().as_ref().map(|failure| failure.since);
        tracing::debug!(webhook = self.webhook, reason, "a delivery has failed");
        let since = since.unwrap_or_else(Instant::now);
        self.failure.send_replace(Some(Failure { since, reason }));
        self.worker.fail(&WORKER_ERROR);
    }

    fn clear_failure(&self) {
        self.failure.send_replace(None);
        self.worker.recover();
    }
}

async fn post(targets: &Targets, target: Option<Arc<Target>>, body: String) -> Result<(), String> {
    let target = target.ok_or("this cluster has no such webhook for the bucket")?;
    let endpoint = target.endpoint().await?;
    tokio::select! {
        outcome = endpoint.post(body) => outcome,
        () = targets.outdated(&target) => Err("the webhook has been replaced or removed".to_owned()),
    }
}
