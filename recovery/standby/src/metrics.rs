//! `onefold_standby_*`: replication to a second site.

use onefold_metrics::Scope;

use crate::api::Status;

/// Adds the metrics of replication to a scrape.
pub fn collect(scope: &mut Scope, status: &Status) {
    let mut scope = scope.prefixed("standby");
    if let Some(following) = &status.following {
        let help = "On a standby: the age of its copy of the primary (the current RPO).";
        scope.gauge("lag_seconds", help, following.lag_ms / 1000);
        if let Some(lag_max_ms) = following.lag_max_ms {
            let help = "On a standby: the lag at which its primary refuses writes, if one is set.";
            scope.gauge("lag_max_seconds", help, lag_max_ms / 1000);
        }
    }
    if !status.standbys.is_empty() {
        let help = "On a primary: 1 while it refuses writes because a standby lags too far.";
        scope.gauge("writes_halted", help, status.refuses_writes());
    }
}
