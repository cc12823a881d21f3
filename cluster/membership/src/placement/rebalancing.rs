//! The operator's switch for moves that make no data safer: of chunks, buckets and replicas of groups.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::PauseRebalancing;
use onefold_kv::KvError;
use onefold_records::Consistency::Serializable;
use onefold_records::{Record, schema};
use onefold_transport::Router;
use onefold_types::{Feature, GroupId};
use onefold_worker::Worker;

use crate::damaged::DamagedRecord;
use crate::level::unavailable;
use crate::member::Membership;

const PAUSED: Record<u8> = schema::REBALANCING_PAUSED.of();

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Tells `on_read` whether rebalancing is paused, while this node leads the namespace or could come to. Never ends.
pub async fn watch(member: &Membership, on_read: &(dyn Fn(bool) + Sync), worker: &Worker) {
    let look = || async {
        let leads = member.group(GroupId::NAMESPACE).leadership().borrow().is_self;
        let is_concerned = leads || member.routes.system.is_local();
        on_read(is_concerned && is_paused(member).await?);
        Ok::<(), KvError>(())
    };
    worker.run_every(POLL_INTERVAL, look).await;
}

/// Whether rebalancing is paused, by the nearest replica.
///
/// # Errors
/// When no replica of the system group answers.
pub async fn is_paused(member: &Membership) -> Result<bool, KvError> {
    // The controller reports what is damaged.
    read(member, &mut Vec::new()).await
}

/// A record that cannot be read is added to `damaged`, and pauses: that makes no data less safe.
pub(super) async fn read(
    member: &Membership,
    damaged: &mut Vec<DamagedRecord>,
) -> Result<bool, KvError> {
    let Some(record) = PAUSED.get(&member.system, Serializable).await? else { return Ok(false) };
    if !matches!(record.value, Some(0 | 1)) {
        let remedy = "run `onefold rebalance resume` or `onefold rebalance pause`";
        damaged.push(DamagedRecord::new(&record.key, remedy));
    }
    Ok(record.value != Some(0))
}

pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer(PauseRebalancing, member, async |member, is_paused| {
        if is_paused {
            member.level.require(Feature::RebalancingPause, "pausing of rebalancing").await?;
        }
        PAUSED.set(&member.system, &u8::from(is_paused)).await.map_err(unavailable)
    });
}
