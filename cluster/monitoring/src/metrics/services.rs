//! `onefold_service_*`: replicated services.

use onefold_admin::ServiceReport;
use onefold_metrics::Scope;

/// `primaries` are the services that this node is the primary of.
pub(super) fn collect(scope: &mut Scope, primaries: &[(String, ServiceReport)], compilations: u64) {
    let mut scope = scope.prefixed("service");
    scope.counter("compilations_total", "Modules that this process has compiled.", compilations);
    for (name, report) in primaries {
        scope.labelled(&[("service", name)]).table(&[
            ("events", "On the primary: events applied to the service.", report.position.0),
            (
                "lag_bytes",
                "On the primary: bytes by which the backup, or the durable log, lags.",
                report.lag_bytes,
            ),
            ("memory_bytes", "On the primary: bytes of non-zero memory.", report.memory_bytes),
            ("connections", "On the primary: open client connections.", report.connections),
            ("faults_total", "On the primary: events that the program failed on.", report.faults),
        ]);
    }
}
