//! The leader applies a keyspace's options: it sets the quota, and compacts history that is old enough.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use onefold_kv_core::leader::{AutoCompaction, KvOptions, LeaderCommand};
use onefold_replica::Group;
use onefold_types::ClusterTime;
use onefold_worker::Worker;
use tokio::sync::watch;
use tokio::time::timeout;

use super::{Shared, propose};

/// How often the leader looks whether there is something to do.
const TICK: Duration = Duration::from_secs(1);

/// Runs until it is aborted.
pub(super) async fn run(
    group: Group,
    shared: Arc<Shared>,
    mut options: watch::Receiver<Option<KvOptions>>,
    worker: Worker,
) {
    let mut leadership = group.leadership();
    loop {
        if leadership.borrow_and_update().is_self {
            tokio::select! {
                never = lead(&group, &shared, &mut options, &worker) => match never {},
                changed = leadership.changed() => if changed.is_err() { return },
            }
            worker.recover();
        } else if leadership.changed().await.is_err() {
            return;
        }
    }
}

/// The options without retention by age while the steady time lags behind the clocks, as it does after an outage.
/// The store would date its revisions too early, and a restore to a moment would bring later writes.
fn at_time(options: KvOptions, time: Option<ClusterTime>) -> KvOptions {
    let lag_ms = time.map(|time| time.clocks.get().saturating_sub(time.steady.get()));
    let is_dated_right = lag_ms.is_some_and(|lag_ms| lag_ms <= ClusterTime::TOLERANCE_MS);
    if is_dated_right || !matches!(options.auto_compaction, AutoCompaction::Periodic { .. }) {
        return options;
    }
    // Unlike `Off`, this still gives up the history of a store that is full.
    KvOptions { auto_compaction: AutoCompaction::Revision { retention: u64::MAX }, ..options }
}

/// Does what is to be done. Dropped when leadership changes.
async fn lead(
    group: &Group,
    shared: &Shared,
    options: &mut watch::Receiver<Option<KvOptions>>,
    worker: &Worker,
) -> Infallible {
    let mut ticks = 0;
    loop {
        let chosen = options.borrow_and_update().map(|chosen| at_time(chosen, group.time()));
        if let Some(duty) =
            chosen.and_then(|it| LeaderCommand::upkeep(&it, &shared.position(), ticks))
            && let Err(error) = propose(group, duty).await
        {
            worker.fail(&error);
            tracing::debug!(group = %group.id(), %error, "the upkeep was not done");
        } else {
            worker.recover();
        }
        ticks += 1;
        // A store that becomes full does not wait, nor does another choice.
        let sooner = async {
            tokio::select! {
                () = shared.full.notified() => {}
                Ok(()) = options.changed() => {}
            }
        };
        let _ = timeout(TICK, sooner).await;
    }
}
