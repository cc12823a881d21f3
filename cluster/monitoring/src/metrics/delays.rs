//! What is slow on a node, and whether rebalancing is paused.

use std::time::Duration;

use onefold_admin::{SlowCause, SlowPart};
use onefold_metrics::Scope;

pub(super) fn collect(
    scope: &mut Scope,
    slow: &[SlowPart],
    probes: &[(String, Duration)],
    is_rebalancing_paused: bool,
) {
    for (path, latency) in probes {
        let is_slow = slow.iter().any(|part| part.path.as_ref() == Some(path));
        scope.prefixed("disk").labelled(&[("disk", path)]).table(&[
            (
                "probe_microseconds",
                "What a write, sync and read of one page have lately taken there.",
                u64::try_from(latency.as_micros()).unwrap_or(u64::MAX),
            ),
            ("slow", "1 while the disk is much slower than the others.", is_slow.into()),
        ]);
    }
    for cause in SlowCause::ALL {
        let is_slow = slow.iter().any(|part| part.cause == *cause);
        let help = "1 while the node is much slower than the others for this `cause`.";
        scope.labelled(&[("cause", &cause.name())]).table(&[("node_slow", help, is_slow.into())]);
    }
    let help = "On the nodes of the system group: 1 while rebalancing is paused.";
    scope.table(&[("rebalancing_paused", help, is_rebalancing_paused.into())]);
}
