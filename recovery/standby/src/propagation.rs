//! Waiting at a primary until its standbys have a change.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_kv::{Kv, KvError};
use onefold_records::Consistency::Linearizable;
use onefold_types::Revision;
use tokio::time::{sleep, timeout};

use crate::POLL_INTERVAL;
use crate::site::STANDBYS;

/// Whether any standby has ever reported to this cluster, and was not forgotten.
///
/// # Errors
/// When the system keyspace does not answer.
pub async fn has_standbys(system: &dyn Kv) -> Result<bool, KvError> {
    Ok(!last_reports(system).await?.is_empty())
}

/// Waits until every standby has all that was written before the call. Says whether that took less than `patience`.
pub async fn until_standbys_have_followed(system: &dyn Kv, patience: Duration) -> bool {
    let waiting = async {
        // The first report may be that of a round which had begun before.
        until_all_have_reported(system).await?;
        until_all_have_reported(system).await
    };
    matches!(timeout(patience, waiting).await, Ok(Ok(())))
}

async fn until_all_have_reported(system: &dyn Kv) -> Result<(), KvError> {
    let mut awaited = last_reports(system).await?;
    while !awaited.is_empty() {
        sleep(POLL_INTERVAL).await;
        let now = last_reports(system).await?;
        awaited.retain(|standby, revision| now.get(standby) == Some(revision));
    }
    Ok(())
}

async fn last_reports(system: &dyn Kv) -> Result<BTreeMap<String, Revision>, KvError> {
    let reports = STANDBYS.list(system, Linearizable).await?;
    Ok(reports.into_iter().map(|report| (report.key, report.revision)).collect())
}
