//! Webhooks that fail, lag or have missed events.

use super::{Check, Finding, Severity};
use crate::words::duration;
use crate::{Deliveries, DeliveryStatus};

/// A receiver may take this long to restart, or to work through a burst.
const PATIENCE_SECONDS: u64 = 60;

pub(super) fn judge(deliveries: &Deliveries) -> Vec<Finding> {
    let delays = deliveries.listed.iter().filter_map(judge_delay);
    delays.chain(deliveries.listed.iter().filter_map(judge_gap)).collect()
}

fn judge_delay(status: &DeliveryStatus) -> Option<Finding> {
    let DeliveryStatus { webhook, bucket, .. } = status;
    let seconds = status.lag_seconds.max(status.failing_seconds);
    let severity = if seconds > PATIENCE_SECONDS { Severity::Warning } else { Severity::Note };
    let finding =
        |problem, remedy: &str| Some(Finding::new(severity, Check::Notifications, problem, remedy));
    if status.is_webhook_missing {
        let problem =
            format!("the bucket {bucket} names the webhook {webhook}, which it cannot use here");
        return finding(
            problem,
            "add it with `onefold s3 webhook create`, or remove the bucket's rule",
        );
    }
    let behind =
        format!("the webhook {webhook} is {} behind the bucket {bucket}", duration(seconds));
    if let Some(error) = &status.error {
        let remedy = format!(
            "repair the receiver; if it refuses only this record, give that up with `onefold s3 webhook skip {webhook} {bucket}`"
        );
        return finding(format!("{behind}: {error}"), &remedy);
    }
    if seconds <= PATIENCE_SECONDS {
        return None;
    }
    finding(behind, "make the receiver answer sooner, or raise the webhook's --batch")
}

fn judge_gap(status: &DeliveryStatus) -> Option<Finding> {
    let DeliveryStatus { webhook, bucket, .. } = status;
    let (severity, why) = match status.gap.as_deref()? {
        "skipped" => (Severity::Note, "an administrator skipped them"),
        "restored" => (Severity::Note, "the bucket was restored, or came from another site"),
        "folder" => (Severity::Warning, "a large folder was removed with one event for all files"),
        _ => (Severity::Warning, "the journal overflowed"),
    };
    let problem = format!("the webhook {webhook} has missed events of the bucket {bucket}: {why}");
    let remedy = "have its receiver list the bucket";
    Some(Finding::new(severity, Check::Notifications, problem, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn severities(change: impl FnOnce(&mut DeliveryStatus)) -> Vec<Severity> {
        let mut all = vec![DeliveryStatus::default(); 1000];
        change(&mut all[999]);
        judge(&Deliveries::new(all)).iter().map(|finding| finding.severity).collect()
    }

    #[test]
    fn one_delivery_in_trouble_is_found_among_many() {
        assert_eq!(severities(|status| status.lag_seconds = 60), []);
        assert_eq!(severities(|status| status.lag_seconds = 61), [Severity::Warning]);
        assert_eq!(severities(|status| status.error = Some("500".into())), [Severity::Note]);
        assert_eq!(severities(|status| status.is_webhook_missing = true), [Severity::Note]);
        assert_eq!(severities(|status| status.gap = Some("overflow".into())), [Severity::Warning]);
    }
}
