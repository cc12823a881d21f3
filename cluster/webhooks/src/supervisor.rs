//! Keeps one sender running for each journal reader of a webhook in the groups that this node leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use onefold_admin::{
    AddWebhook, Deliveries, DeliveryStatus, EventSkip, MemberReport, RemoveWebhook, ReportParts,
    SkipEvents,
};
use onefold_files::LocalFiles;
use onefold_files::journal::{ReaderInfo, WEBHOOK_READER};
use onefold_membership::Membership;
use onefold_membership::fan_out::ask_each;
use onefold_metrics::Scope;
use onefold_notifications::GapCause;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_transport::{RemoteError, Router, methods};
use onefold_types::tagged::Tagged;
use onefold_types::{NodeId, Timestamp};
use onefold_worker::{Priority, Worker, blocking};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::sender::{Failure, Sender, Shared, SkipOrder, checkpoint_of};
use crate::targets::Targets;
use crate::{invalid, metrics, now};

/// How soon a new rule or leadership is noticed. A running sender is woken by the journal itself.
const SCAN_INTERVAL: Duration = Duration::from_millis(500);

const GAP_SHOWN_SECONDS: u64 = 24 * 3600;

/// Less than a client waits.
const SKIP_TIMEOUT: Duration = Duration::from_secs(6);

methods! {
    /// The outcome of a skip; none if the node does not run that sender.
    704 SkipHere "s3.webhook_skip_here" Tagged<EventSkip> => Option<Result<(), RemoteError>>, Peer on Cluster;
}

/// What one node has sent, and how its deliveries are.
#[derive(Debug, Default)]
pub struct WebhookMetrics {
    /// Events that receivers have acknowledged.
    pub sent_events: u64,
    /// Requests that have failed.
    pub failed_requests: u64,
    /// All that it runs.
    pub deliveries: Vec<DeliveryStatus>,
}

/// A running sender.
struct SenderHandle {
    /// As of the last scan.
    reader: ReaderInfo,
    failure: watch::Receiver<Option<Failure>>,
    orders: mpsc::Sender<SkipOrder>,
    task: AbortOnDropHandle<()>,
}

/// One node's part in delivering events.
pub struct Webhooks {
    shared: Arc<Shared>,
    /// By webhook and bucket.
    senders: Mutex<BTreeMap<(String, String), SenderHandle>>,
}

/// Ends the senders when their supervisor is dropped.
struct StopSenders<'a>(&'a Webhooks);

impl Drop for StopSenders<'_> {
    fn drop(&mut self) {
        self.0.senders.lock().clear();
    }
}

impl Webhooks {
    /// Sends nothing until its workers run.
    pub fn new(member: Arc<Membership>, files: LocalFiles) -> Self {
        let shared = Shared {
            targets: Arc::new(Targets::new(member.clone())),
            member,
            files,
            sent_events: AtomicU64::new(0),
            failed_requests: AtomicU64::new(0),
        };
        Self { shared: Arc::new(shared), senders: Mutex::default() }
    }

    /// The webhooks of the cluster.
    pub fn targets(&self) -> Arc<Targets> {
        self.shared.targets.clone()
    }

    /// Starts and ends senders. Never ends.
    pub async fn deliver(&self, worker: &Worker) {
        let _stop = StopSenders(self);
        let scan = || async {
            let files = self.shared.files.clone();
            let readers = blocking(move || files.led_journal_readers()).await;
            readers.map(|readers| self.reconcile(readers, worker))
        };
        worker.run_every(SCAN_INTERVAL, scan).await;
    }

    fn reconcile(&self, readers: Vec<ReaderInfo>, worker: &Worker) {
        let mut senders = self.senders.lock();
        let mut former = std::mem::take(&mut *senders);
        for reader in readers {
            let Some(webhook) = reader.name.strip_prefix(WEBHOOK_READER) else { continue };
            let key = (webhook.to_owned(), reader.bucket.clone());
            let handle = match former.remove(&key) {
                Some(running) if !running.task.is_finished() => SenderHandle { reader, ..running },
                _ => self.start(&key.0, reader, worker.add_task()),
            };
            senders.insert(key, handle);
        }
    }

    fn start(&self, webhook: &str, reader: ReaderInfo, worker: Worker) -> SenderHandle {
        let sender = Sender::new(self.shared.clone(), webhook, &reader, worker);
        let failure = sender.failure.subscribe();
        let (orders, inbox) = mpsc::channel(1);
        let task = AbortOnDropHandle::new(onefold_worker::spawn(sender.run(inbox)));
        SenderHandle { reader, failure, orders, task }
    }

    async fn skip(&self, skip: &EventSkip) -> Result<(), RemoteError> {
        if let Some(outcome) = self.skip_here(skip).await {
            return outcome;
        }
        let registry = self.shared.member.registry.get();
        let mut others: Vec<NodeId> = registry.members().map(|record| record.id).collect();
        others.retain(|node| *node != self.shared.member.id);
        let request = Tagged::new(skip);
        let ask =
            |node, time_left| self.shared.member.peers.ask::<SkipHere>(node, &request, time_left);
        for (_, answer) in ask_each(others, SKIP_TIMEOUT, ask).await {
            if let Ok(Some(outcome)) = answer {
                return outcome;
            }
        }
        let EventSkip { webhook, bucket, .. } = skip;
        Err(invalid(format!(
            "no node that answers sends events of {bucket:?} to {webhook:?}; see `onefold s3 webhook status`"
        )))
    }

    async fn skip_here(&self, skip: &EventSkip) -> Option<Result<(), RemoteError>> {
        let key = (skip.webhook.clone(), skip.bucket.clone());
        let orders = self.senders.lock().get(&key)?.orders.clone();
        let (reply, outcome) = oneshot::channel();
        orders.send(SkipOrder { all: skip.all, reply }).await.ok()?;
        outcome.await.ok()
    }

    /// This node's numbers.
    pub(crate) fn metrics(&self) -> WebhookMetrics {
        WebhookMetrics {
            sent_events: self.shared.sent_events.load(Ordering::Relaxed),
            failed_requests: self.shared.failed_requests.load(Ordering::Relaxed),
            deliveries: self.statuses(),
        }
    }

    fn statuses(&self) -> Vec<DeliveryStatus> {
        let mut statuses = Vec::new();
        for ((webhook, bucket), handle) in self.senders.lock().iter() {
            let mut status = DeliveryStatus::default();
            status.webhook.clone_from(webhook);
            status.bucket.clone_from(bucket);
            status.node = self.shared.member.id;
            status.is_webhook_missing = self.shared.targets.find(webhook, bucket).is_none();
            status.backlog = handle.reader.rows_behind;
            status.lag_seconds = handle.reader.oldest_unread.map_or(0, age_seconds);
            status.gap = recent_gap(&handle.reader).map(|cause| cause.name().to_owned());
            if let Some(failure) = &*handle.failure.borrow() {
                status.error = Some(failure.reason.clone());
                status.failing_seconds = failure.since.elapsed().as_secs();
            }
            statuses.push(status);
        }
        statuses
    }
}

impl Part for Webhooks {
    fn register(self: Arc<Self>, router: &mut Router) {
        self.shared.targets.register(router);
        router.answer(SkipEvents, &self, async |webhooks, request| {
            webhooks.skip(&request.decode().map_err(invalid)?).await
        });
        router.answer_node(SkipHere, &self, async |webhooks, _, request| {
            Ok(webhooks.skip_here(&request.decode().map_err(invalid)?).await)
        });
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            AddWebhook((webhook, _)) => webhook.decode().map(|new| json!({ "name": new.name, "host": new.host(), "buckets": new.buckets })).ok()?,
            RemoveWebhook(name) => name,
            SkipEvents(skip) => skip.decode().ok()?,
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("webhook-watch", &self, async |webhooks, worker| {
            webhooks.shared.targets.follow(&worker).await
        });
        workers.add_with(Priority::Data, "event-delivery", &self, async |webhooks, worker| {
            webhooks.deliver(&worker).await
        });
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        metrics::collect(scope, &self.metrics());
    }

    fn report(&self, wanted: ReportParts, report: &mut MemberReport) {
        if wanted.delays {
            report.deliveries = Some(Deliveries::new(self.statuses()));
        }
    }
}

/// A gap counts from when the journal has it, although a receiver that is down hears of it only later.
fn recent_gap(reader: &ReaderInfo) -> Option<GapCause> {
    let gaps = checkpoint_of(reader).gaps;
    // A standby owes this one for as long as it follows.
    let owed = gaps.owed.filter(|cause| *cause != GapCause::Restored);
    let announced = gaps.last.filter(|(_, time)| age_seconds(*time) < GAP_SHOWN_SECONDS);
    reader.gap.map(GapCause::from).or(owed).or(announced.map(|(cause, _)| cause))
}

fn age_seconds(time: Timestamp) -> u64 {
    now().get().saturating_sub(time.get()) / 1000
}
