//! `onefold_account_*`: what S3 accounts use, and may use.
//!
//! Anybody who reaches the HTTP port can read the metrics, so the label is an account's canonical id and not its name.

use onefold_metrics::Scope;

use crate::AccountMetrics;

/// Adds the metrics of accounts to a scrape.
pub fn collect(scope: &mut Scope, metrics: &AccountMetrics) {
    let mut scope = scope.prefixed("account");
    for (account, counts) in &metrics.counts {
        let mut scope = scope.labelled(&[("account", &account.canonical_id())]);
        let help = "S3 requests of an `account` that were within its rates.";
        scope.counter("requests_total", help, counts.requests);
        let help = "S3 requests that got `SlowDown` because their `account` was beyond a rate.";
        scope.counter("refused_requests_total", help, counts.refused_requests);
        let help = "Bytes in the bodies of the S3 requests of an `account`.";
        scope.counter("received_bytes_total", help, counts.received_bytes);
        let help = "Bytes in the bodies of the S3 responses to an `account`.";
        scope.counter("sent_bytes_total", help, counts.sent_bytes);
    }
    for (account, limits) in &metrics.limits {
        let mut scope = scope.labelled(&[("account", &account.canonical_id())]);
        if let Some(rate) = limits.requests_per_second {
            let help = "The request rate that an `account` may have; on the leader of the files.";
            scope.gauge("limit_requests_per_second", help, rate);
        }
        if let Some(rate) = limits.bytes_per_second {
            let help = "The transfer rate that an `account` may have; on the leader of the files.";
            scope.gauge("limit_bytes_per_second", help, rate);
        }
        if let Some(most) = limits.bytes {
            let help = "Bytes that an `account` may store; on the leader of the files.";
            scope.gauge("quota_bytes", help, most);
        }
        if let Some(most) = limits.objects {
            let help = "Objects that an `account` may store; on the leader of the files.";
            scope.gauge("quota_objects", help, most);
        }
    }
    for (account, stored) in &metrics.stored {
        let mut scope = scope.labelled(&[("account", &account.canonical_id())]);
        let help = "Bytes that an `account` with a quota stores; on the leader of the files.";
        scope.gauge("stored_bytes", help, stored.bytes);
        let help = "Objects that an `account` with a quota stores; on the leader of the files.";
        scope.gauge("stored_objects", help, stored.files);
    }
}
