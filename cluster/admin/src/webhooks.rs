//! The webhooks to which buckets may send their events, and how far those are delivered.

use std::cmp::Reverse;

use onefold_transport::methods;
use onefold_types::NodeId;
use onefold_types::tagged::{Record, Tagged};
use serde::{Deserialize, Serialize};

use crate::Secret;

/// Further deliveries are only counted.
const DELIVERIES_LISTED_MAX: usize = 200;

methods! {
    /// Adds a webhook. With `true`, it may replace another one of its name.
    700 pub AddWebhook "s3.webhook_add" (Tagged<Webhook>, bool) => (), Administer on Cluster;
    /// All webhooks. Their tokens are empty.
    701 pub ListWebhooks "s3.webhook_list" () => Tagged<WebhookList>, Administer on Cluster;
    /// Removes a webhook; says whether there was one.
    702 pub RemoveWebhook "s3.webhook_remove" String => bool, Administer on Cluster;
    /// Gives up events that wait for a webhook.
    703 pub SkipEvents "s3.webhook_skip" Tagged<EventSkip> => (), Administer on Cluster;
}

/// An HTTP endpoint that buckets can name in their notification configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Webhook {
    /// Its name in ARNs.
    pub name: String,
    /// Where events are posted.
    pub url: String,
    /// A bearer token; if it has a space, the whole value of `Authorization`.
    pub token: Option<Secret>,
    /// The authorities to trust, in PEM; the system's without any.
    pub authorities: Option<String>,
    /// The buckets that may use it, each a name or `PREFIX*`; all if there is none.
    pub buckets: Vec<String>,
    /// Most records in one request; one by default.
    pub batch: Option<usize>,
}

impl Record for Webhook {
    const NAME: &'static str = "a webhook";
}

impl Webhook {
    /// Whether a bucket may use it.
    pub fn allows(&self, bucket: &str) -> bool {
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => bucket.starts_with(prefix),
            None => pattern == bucket,
        };
        self.buckets.is_empty() || self.buckets.iter().any(matches)
    }

    /// Host and port, for logs: the rest of a URL may hold a secret.
    pub fn host(&self) -> &str {
        let (_, rest) = self.url.split_once("://").unwrap_or_default();
        let authority = rest.split(['/', '\\', '?', '#']).next().unwrap_or_default();
        authority.rsplit('@').next().unwrap_or_default()
    }
}

/// The webhooks of a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct WebhookList {
    /// By name.
    pub webhooks: Vec<Webhook>,
}

impl Record for WebhookList {
    const NAME: &'static str = "the list of webhooks";
}

/// Which events to give up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct EventSkip {
    /// The webhook for which they wait.
    pub webhook: String,
    /// The bucket that they are about.
    pub bucket: String,
    /// All that wait, and not only the one whose request has failed.
    pub all: bool,
}

impl Record for EventSkip {
    const NAME: &'static str = "the request to skip events";
}

/// How far one bucket's events have reached one webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DeliveryStatus {
    /// The webhook's name.
    pub webhook: String,
    /// The bucket's name.
    pub bucket: String,
    /// The node that sends them.
    pub node: NodeId,
    /// Whether the cluster lacks that webhook, or does not let the bucket use it.
    pub is_webhook_missing: bool,
    /// Changes that wait, also those that no rule selects. A large folder counts as one.
    pub backlog: u64,
    /// The age of the oldest of them.
    pub lag_seconds: u64,
    /// Why the last attempt has failed, with its event and key.
    pub error: Option<String>,
    /// For how long all attempts of this node have failed.
    pub failing_seconds: u64,
    /// The cause of the latest gap within a day: `overflow`, `restored` or `skipped`.
    pub gap: Option<String>,
}

/// The deliveries of a node or a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Deliveries {
    /// How many there are.
    pub count: u64,
    /// Changes that wait in all of them.
    pub backlog: u64,
    /// Up to 200 of them, those in trouble first.
    pub listed: Vec<DeliveryStatus>,
}

impl Deliveries {
    /// Counts them all, and lists the first.
    pub fn new(all: Vec<DeliveryStatus>) -> Self {
        let backlog = all.iter().map(|status| status.backlog).sum();
        let mut deliveries = Self::default();
        deliveries.merge(Self { count: all.len() as u64, backlog, listed: all });
        deliveries
    }

    /// Adds those of another node.
    pub fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.backlog += other.backlog;
        self.listed.extend(other.listed);
        self.listed.sort_by_key(|status| {
            let is_failing = status.error.is_some();
            Reverse((
                is_failing,
                status.gap.is_some(),
                status.lag_seconds,
                status.is_webhook_missing,
            ))
        });
        self.listed.truncate(DELIVERIES_LISTED_MAX);
    }
}
