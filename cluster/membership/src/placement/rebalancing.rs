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

use crate::member::Membership;

const KEY: &str = "rebalancing/paused";

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Tells `on_read` whether rebalancing is paused, while this node leads the namespace or could come to. Never ends.
pub async fn watch(member: &Membership, on_read: &(dyn Fn(bool) + Sync)) {
    loop {
        let leads = member.group(GroupId::NAMESPACE).leadership().borrow().is_self;
        if !leads && !member.routes.system.is_local() {
            on_read(false);
        } else if let Ok(is_paused) = is_paused(member).await {
            on_read(is_paused);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether rebalancing is paused, by the nearest replica.
///
/// # Errors
/// When no replica of the system group answers.
pub async fn is_paused(member: &Membership) -> Result<bool, KvError> {
    let request = RangeRequest { serializable: true, ..RangeRequest::key(KEY) };
    let found = member.system.range(request).await?;
    Ok(found.kvs.first().is_some_and(|record| record.value == "1"))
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
