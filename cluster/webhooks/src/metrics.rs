//! `onefold_notifications_*`: the events that this node sends to webhooks.

use std::collections::BTreeMap;

use onefold_admin::DeliveryStatus;
use onefold_metrics::Scope;

use crate::WebhookMetrics;

/// Adds the metrics of webhooks to a scrape.
pub fn collect(scope: &mut Scope, metrics: &WebhookMetrics) {
    let mut scope = scope.prefixed("notifications");
    scope.counter("sent_total", "Events that webhooks have acknowledged.", metrics.sent_events);
    let help = "Requests to webhooks that have failed.";
    scope.counter("failed_requests_total", help, metrics.failed_requests);

    let mut by_webhook = BTreeMap::<&str, Vec<&DeliveryStatus>>::new();
    for status in &metrics.deliveries {
        by_webhook.entry(&status.webhook).or_default().push(status);
    }
    for (webhook, statuses) in by_webhook {
        let mut scope = scope.labelled(&[("webhook", &webhook)]);
        let backlog: u64 = statuses.iter().map(|status| status.backlog).sum();
        let help = "Changes that wait for a `webhook`, in the buckets that this node leads.";
        scope.gauge("backlog_changes", help, backlog);
        let lag = statuses.iter().map(|status| status.lag_seconds).max().unwrap_or(0);
        scope.gauge("lag_seconds", "The age of the oldest change that waits for a `webhook`.", lag);
        let with_gap = statuses.iter().filter(|status| status.gap.is_some()).count();
        let help = "Buckets of which a `webhook` has missed events within the last day.";
        scope.gauge("gap_buckets", help, with_gap as u64);
    }
}
