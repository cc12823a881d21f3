//! The webhooks as the system keyspace has them, and this node's copy.
//!
//! Images do not carry these keys, so a standby or a restored cluster calls nobody until its administrator says so.
//! Each key names its cluster, so neither does one that was forced from a data directory, which may be a copy.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_admin::{AddWebhook, ListWebhooks, RemoveWebhook, Webhook, WebhookList};
use onefold_files::validate_bucket_name;
use onefold_kv::{KeyValue, KvError};
use onefold_membership::Membership;
use onefold_records::{Consistency, Table, View, WatchedCopy, schema};
use onefold_s3::{DestinationError, Destinations};
use onefold_transport::{RemoteError, Router};
use onefold_types::tagged::{self, Tagged};
use onefold_types::{Feature, Revision};
use onefold_worker::{Worker, blocking};
use tokio::sync::OnceCell;

use crate::endpoint::Endpoint;
use crate::{invalid, unavailable};

/// Every node has all of them in memory.
const WEBHOOKS_MAX: usize = 100;
const WEBHOOK_BYTES_MAX: usize = 32 << 10;
const NAME_BYTES_MAX: usize = 80;
pub(crate) const BATCH_RECORDS_MAX: usize = 250;

/// A webhook, and its connections once this node has sent to it.
pub(crate) struct Target {
    pub(crate) webhook: Webhook,
    endpoint: OnceCell<Endpoint>,
}

impl Target {
    fn new(webhook: Webhook) -> Self {
        Self { webhook, endpoint: OnceCell::new() }
    }

    pub(crate) async fn endpoint(&self) -> Result<&Endpoint, String> {
        let create = || {
            let webhook = self.webhook.clone();
            blocking(move || Endpoint::new(&webhook))
        };
        self.endpoint.get_or_try_init(create).await
    }
}

/// The webhooks by name.
#[derive(Default)]
pub(crate) struct KnownTargets(BTreeMap<String, Arc<Target>>);

impl View for KnownTargets {
    /// A replica that lags must not bring a removed webhook back.
    const CONSISTENCY: Consistency = Consistency::Linearizable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        let mut known = Self::default();
        for record in records {
            match tagged::decode::<Webhook>(&record.value) {
                Ok(webhook) => {
                    known.0.insert(webhook.name.clone(), Arc::new(Target::new(webhook)));
                }
                Err(error) => {
                    let key = String::from_utf8_lossy(&record.key);
                    tracing::warn!(%key, %error, "events wait until this webhook is replaced");
                }
            }
        }
        known
    }
}

impl KnownTargets {
    /// Lets each webhook that has not changed keep its connections.
    fn hand_over(&self, next: &mut Self) {
        for (name, target) in &mut next.0 {
            if let Some(former) = self.0.get(name)
                && former.webhook == target.webhook
            {
                *target = former.clone();
            }
        }
    }
}

/// The webhooks of a cluster.
pub struct Targets {
    member: Arc<Membership>,
    table: Table<Webhook>,
    pub(crate) known: WatchedCopy<KnownTargets>,
}

impl Targets {
    pub(crate) fn new(member: Arc<Membership>) -> Self {
        let table = schema::WEBHOOKS.of().within(member.cluster);
        let known = WatchedCopy::with_hook(table.prefix().to_owned(), KnownTargets::hand_over);
        Self { member, table, known }
    }

    pub(crate) fn register(self: &Arc<Self>, router: &mut Router) {
        router.answer(AddWebhook, self, async |targets, (webhook, may_replace)| {
            targets.add(webhook.decode().map_err(invalid)?, may_replace).await
        });
        router.answer(ListWebhooks, self, async |targets, ()| {
            let mut list = WebhookList::default();
            list.webhooks = targets.read().await.map_err(unavailable)?;
            for token in list.webhooks.iter_mut().flat_map(|webhook| &mut webhook.token) {
                token.0.clear();
            }
            Ok(Tagged::new(&list))
        });
        router.answer(RemoveWebhook, self, async |targets, name| {
            targets.table.record(name).remove(&targets.member.system).await.map_err(unavailable)
        });
    }

    /// The webhook of this name, if the bucket may use it.
    pub(crate) fn find(&self, name: &str, bucket: &str) -> Option<Arc<Target>> {
        self.known.get().0.get(name).filter(|target| target.webhook.allows(bucket)).cloned()
    }

    /// Returns when the webhook has been replaced or removed.
    pub(crate) async fn outdated(&self, target: &Arc<Target>) {
        let is_same = |present: &Arc<Target>| Arc::ptr_eq(present, target);
        self.known.until(|known| !known.0.get(&target.webhook.name).is_some_and(is_same)).await;
    }

    /// Keeps this node's copy current. Never ends.
    pub(crate) async fn follow(&self, worker: &Worker) {
        self.known.follow(&self.member.system, worker).await;
    }

    /// The webhooks with every change that was acknowledged.
    async fn read(&self) -> Result<Vec<Webhook>, KvError> {
        let known = self.known.load(&self.member.system, Consistency::Linearizable).await?;
        Ok(known.0.values().map(|target| target.webhook.clone()).collect())
    }

    async fn add(&self, webhook: Webhook, may_replace: bool) -> Result<(), RemoteError> {
        self.member.level.require(Feature::Notifications, "adding a webhook").await?;
        check(&webhook).map_err(invalid)?;
        Target::new(webhook.clone()).endpoint().await.map_err(invalid)?;
        let present = self.read().await.map_err(unavailable)?;
        // So a call may be repeated.
        if present.contains(&webhook) {
            return Ok(());
        }
        let name = &webhook.name;
        if present.iter().filter(|other| other.name != *name).count() >= WEBHOOKS_MAX {
            return Err(invalid(format!("a cluster can have {WEBHOOKS_MAX} webhooks; remove one")));
        }
        let record = self.table.record(name);
        if may_replace {
            return record.set(&self.member.system, &webhook).await.map_err(unavailable);
        }
        if !record.create(&self.member.system, &webhook).await.map_err(unavailable)? {
            return Err(invalid(format!("there is a webhook {name} already; add --replace")));
        }
        Ok(())
    }
}

fn check(webhook: &Webhook) -> Result<(), String> {
    let name = &webhook.name;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_plain) {
        return Err(format!(
            "a webhook's name has 1 to {NAME_BYTES_MAX} letters, digits, hyphens, underscores and dots"
        ));
    }
    if webhook.batch.is_some_and(|records| !(1..=BATCH_RECORDS_MAX).contains(&records)) {
        return Err(format!("--batch must be 1 to {BATCH_RECORDS_MAX}"));
    }
    for pattern in &webhook.buckets {
        let completed = pattern.strip_suffix('*').map(|prefix| format!("{prefix}any"));
        if validate_bucket_name(completed.as_ref().unwrap_or(pattern)).is_err() {
            return Err(format!("{pattern:?} matches no bucket; write a name, or PREFIX*"));
        }
    }
    if tagged::encode(webhook).len() > WEBHOOK_BYTES_MAX {
        return Err(format!(
            "a webhook's settings can have {WEBHOOK_BYTES_MAX} bytes; put only the receiver's authority into --ca-bundle"
        ));
    }
    Ok(())
}

impl Destinations for Targets {
    fn check<'a>(
        &'a self,
        name: &'a str,
        bucket: &'a str,
    ) -> BoxFuture<'a, Result<(), DestinationError>> {
        Box::pin(async move {
            if self.find(name, bucket).is_some() {
                return Ok(());
            }
            // It may have been added a moment ago, through another node.
            let read = self.read().await;
            let all = read.map_err(|error| DestinationError::Unavailable(error.to_string()))?;
            let exists = all.iter().any(|webhook| webhook.name == name && webhook.allows(bucket));
            if exists { Ok(()) } else { Err(DestinationError::Unknown) }
        })
    }
}

impl fmt::Debug for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Targets").finish_non_exhaustive()
    }
}
