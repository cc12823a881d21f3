//! `onefold_s3_*`: the S3 gateway.

use onefold_metrics::Scope;
use onefold_s3::Traffic;

pub(super) fn collect(scope: &mut Scope, traffic: &Traffic) {
    let mut scope = scope.prefixed("s3");
    for (operation, durations) in traffic.by_operation() {
        let mut scope = scope.labelled(&[("operation", &operation)]);
        let help = "Latency of S3 requests until the head of the response, by `operation`.";
        scope.histogram("request_duration_seconds", help, &durations);
    }
}
