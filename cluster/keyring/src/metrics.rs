//! `onefold_kms_*`: the named keys of SSE-KMS.

use onefold_metrics::Scope;

use crate::KeyringMetrics;

/// Adds the metrics of named keys to a scrape.
pub fn collect(scope: &mut Scope, metrics: &KeyringMetrics) {
    let mut scope = scope.prefixed("kms");
    scope.gauge("keys", "Named keys.", metrics.status.keys);
    let help = "Reads and writes that have failed because their named key could not be used.";
    scope.counter("failed_uses_total", help, metrics.failed_uses);
    scope.counter("vault_requests_total", "Calls of Vault.", metrics.vault_requests);
    let help = "Calls of Vault that have failed.";
    scope.counter("vault_failed_requests_total", help, metrics.vault_failures);
    let is_failing = metrics.status.vault_problem.is_some();
    scope.gauge(
        "vault_failing",
        "1 while the node cannot use keys in Vault.",
        u64::from(is_failing),
    );
}
