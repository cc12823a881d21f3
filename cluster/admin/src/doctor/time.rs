//! Whether the cluster trusts the time that its nodes' clocks show.

use onefold_types::ClusterTime;

use super::{Check, Finding, Severity};
use crate::ClusterReport;
use crate::words::duration;

/// A cluster may well have been switched off, or unchanged before a restart, for so long.
const PLAUSIBLE_PAUSE_MS_MAX: u64 = 90 * 24 * 3_600_000;

/// The clocks and the cluster's time are read by different calls, which may be this far apart.
const CALLS_APART_MS_MAX: u64 = 30_000;

/// A finding while the median of the nodes' clocks is not the time that the cluster trusts.
pub(super) fn judge(cluster: &ClusterReport) -> Option<Finding> {
    let time = cluster.time?;
    let mut clocks: Vec<u64> = cluster.healths().map(|(_, health)| health.clock_ms).collect();
    clocks.sort_unstable();
    let trusted_ms = time.steady.get();
    // Of two clocks in the middle, the wrong one is named by another finding.
    let middle = [clocks.get(clocks.len().checked_sub(1)? / 2)?, &clocks[clocks.len() / 2]];
    let shown_ms = trusted_ms.clamp(*middle[0], *middle[1]);
    let apart_ms = shown_ms.abs_diff(trusted_ms);
    if apart_ms <= ClusterTime::TOLERANCE_MS + CALLS_APART_MS_MAX {
        return None;
    }
    let is_ahead = shown_ms > trusted_ms;
    let probation_s = ClusterTime::probation_ms(apart_ms) / 1000;
    // A difference that came with the last start would have ended by now.
    let has_restarted = cluster.statuses().any(|status| status.uptime_s <= probation_s);
    let is_plausible = is_ahead && has_restarted && apart_ms <= PLAUSIBLE_PAUSE_MS_MAX;
    let problem = format!(
        "the nodes' clocks are {} {} the last time that the cluster trusted{}; locks and expiry go by the earlier time",
        duration(apart_ms / 1000),
        if is_ahead { "ahead of" } else { "behind" },
        if is_plausible { ", as is usual after a restart" } else { "" },
    );
    let remedy = if time.is_reversible || is_ahead {
        let probation = duration(probation_s);
        format!(
            "correct them if they are wrong: they are trusted once they have run evenly for {probation}"
        )
    } else {
        "correct them if they are wrong; else run `onefold upgrade finish`, after which the cluster's time can go back"
            .to_owned()
    };
    let severity = if is_plausible { Severity::Note } else { Severity::Warning };
    Some(Finding::new(severity, Check::Clock, problem, &remedy))
}
