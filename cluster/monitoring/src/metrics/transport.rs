//! `onefold_transport_*`: the connections of the peer port, in one direction.

use onefold_metrics::Scope;
use onefold_transport::TransportStatus;

pub(super) fn collect(scope: &mut Scope, status: &TransportStatus, direction: &str) {
    let mut scope = scope.prefixed("transport");
    let mut scope = scope.labelled(&[("direction", &direction)]);
    let rows = [
        ("connections_open", "Open connections.", &status.connections_open),
        ("connections_total", "Connections opened.", &status.connections_total),
        ("connect_failures_total", "Failed attempts to connect.", &status.connect_failures_total),
        (
            "connections_silent_total",
            "Connections closed because the peer stopped responding.",
            &status.connections_silent_total,
        ),
        ("frames_sent_total", "Frames written.", &status.frames_sent_total),
        ("sent_bytes_total", "Bytes written.", &status.bytes_sent_total),
        ("frames_received_total", "Frames read.", &status.frames_received_total),
        ("received_bytes_total", "Bytes read.", &status.bytes_received_total),
        ("one_way_total", "One-way messages sent or received.", &status.one_way_total),
        (
            "one_way_dropped_total",
            "One-way messages dropped: a full queue, an unreachable peer, or no handler.",
            &status.one_way_dropped_total,
        ),
        ("calls_total", "Calls made or handled.", &status.calls_total),
        ("calls_in_flight", "Calls that wait for their response.", &status.calls_in_flight),
        ("calls_timed_out_total", "Calls that timed out.", &status.calls_timed_out_total),
        ("calls_cancelled_total", "Calls cancelled by the caller.", &status.calls_cancelled_total),
        ("calls_overloaded_total", "Calls refused for overload.", &status.calls_overloaded_total),
        ("response_bytes", "Bytes of responses in memory or reserved.", &status.response_bytes),
        (
            "handlers_panicked_total",
            "Call handlers that panicked.",
            &status.handlers_panicked_total,
        ),
    ];
    scope.table(&rows.map(|(name, help, counter)| (name, help, counter.get())));
    for (kind, count) in status.handshakes_refused_total.kinds() {
        let help = "Connections refused at the handshake, by `kind`.";
        scope.labelled(&[("kind", &kind)]).counter("handshakes_refused_total", help, count);
    }
    for (kind, count) in status.frames_malformed_total.kinds() {
        let help = "Connections closed because of a malformed frame, by `kind`.";
        scope.labelled(&[("kind", &kind)]).counter("frames_malformed_total", help, count);
    }
}
