//! The operator's switch for moves that make no data safer: of chunks, buckets and replicas of groups.
//!
//! ```text
//! rebalancing/paused   1 while they are paused, else 0 or absent
//! ```

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::PauseRebalancing;
use onefold_kv::{Kv, KvError, PutRequest, RangeRequest};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{Feature, GroupId};
use onefold_worker::Worker;

use crate::damaged::DamagedRecord;
use crate::member::Membership;

const KEY: &str = "rebalancing/paused";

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
    let request = RangeRequest { serializable: true, ..RangeRequest::key(KEY) };
    let found = member.system.range(request).await?;
    let Some(record) = found.kvs.first() else { return Ok(false) };
    if record.value != "0" && record.value != "1" {
        let remedy = "run `onefold rebalance resume` or `onefold rebalance pause`";
        damaged.push(DamagedRecord::new(&record.key, remedy));
    }
    Ok(record.value != "0")
}

pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer(PauseRebalancing, member, async |member, is_paused| {
        if is_paused {
            member.level.require(Feature::RebalancingPause, "pausing of rebalancing").await?;
        }
        let written =
            member.system.put(PutRequest::new(KEY, u8::from(is_paused).to_string())).await;
        written
            .map(drop)
            .map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))
    });
}
