//! Gathers what holds the cluster up, for `onefold status`, `onefold doctor` and the console.

use std::sync::Arc;

use onefold_admin::{Delays, GetDelays};
use onefold_membership::STATUS_TIMEOUT;
use onefold_membership::fan_out::ask_each;
use onefold_membership::placement::rebalancing;
use onefold_transport::Router;
use tokio::time::timeout;

use crate::slow::{GetSlowParts, SlowWatch};
use crate::status::LocalStatus;

/// Enters the method into the node's router.
pub fn register(local: &Arc<LocalStatus>, watch: &Arc<SlowWatch>, router: &mut Router) {
    let both = (local.clone(), watch.clone());
    router.answer(GetDelays, &both, async |(local, watch), ()| Ok(gather(&local, &watch).await));
}

async fn gather(local: &LocalStatus, watch: &SlowWatch) -> Delays {
    let member = &local.member;
    let mut slow_nodes = local.files.slow_nodes();
    slow_nodes.retain(|node| *node != member.id);
    let ask = |id, left| member.peers.ask::<GetSlowParts>(id, &(), left);
    let (others, waiting, is_paused) = tokio::join!(
        ask_each(slow_nodes, STATUS_TIMEOUT, ask),
        timeout(STATUS_TIMEOUT, local.files.waiting_chunks()),
        timeout(STATUS_TIMEOUT, rebalancing::is_paused(member)),
    );
    let mut delays = Delays::default();
    delays.slow = watch.slow_parts();
    delays.slow.extend(others.into_iter().flat_map(|(_, parts)| parts.unwrap_or_default()));
    delays.slow.sort_by_key(|part| part.node);
    delays.waiting = waiting.ok().and_then(Result::ok).unwrap_or_default();
    delays.is_rebalancing_paused = matches!(is_paused, Ok(Ok(true)));
    delays
}
