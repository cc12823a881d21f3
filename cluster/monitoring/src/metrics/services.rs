//! `onefold_service_*`: replicated services.

use onefold_admin::{AllServiceDetails, ServiceReport};
use onefold_metrics::Scope;
use onefold_types::DurationCounts;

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

/// `own` is what this node knows by itself.
pub(super) fn collect_programs(scope: &mut Scope, own: &AllServiceDetails) {
    let mut scope = scope.prefixed("service");
    for (name, details) in &own.services {
        let Some(program) = &details.program else { continue };
        scope.labelled(&[("service", name)]).table(&[
            (
                "failed",
                "On the primary: 1 if the program has failed.",
                program.failure.is_some().into(),
            ),
            ("scratch_bytes", "On the primary: bytes of scratch files.", program.scratch_bytes),
            (
                "waiting_orders",
                "On the primary: orders not yet carried out.",
                program.waiting_orders,
            ),
            (
                "open_calls",
                "On the primary: outgoing calls that have not ended.",
                program.open_calls,
            ),
        ]);
    }
}

/// `ports` are the services whose port is open on this node, wherever they run.
pub(super) fn collect_requests(scope: &mut Scope, ports: &[(String, DurationCounts)]) {
    let mut scope = scope.prefixed("service");
    for (name, durations) in ports {
        let mut scope = scope.labelled(&[("service", name)]);
        let help = "Latency of the requests that came in at this node, until they are replicated.";
        scope.histogram("request_duration_seconds", help, durations);
    }
}
