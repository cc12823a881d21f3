//! The primary's part: it takes no writes while a standby is further behind than was chosen.
//!
//! The leader of the system group then closes every group. Until that is done, each node holds its own writes back:
//! after a restart, a group may have its leader long before that.

use std::time::Duration;

use onefold_image::{Cluster, ImageError, Loader, Step};
use onefold_membership::Membership;
use onefold_types::Revision;
use onefold_worker::Worker;
use tokio::time::Instant;

use crate::api::Standby;
use crate::site::{HALTED, Site, change};

const REASON: &str = "a standby is further behind than its --lag-max; `onefold standby status` there says why. If it was \
     promoted, have this cluster follow it; otherwise `onefold standby forget` here lifts the limit";

/// The time until a standby is too far behind, unless it reports before then. Nothing if no standby has a bound.
fn time_left(member: &Membership, site: &Site) -> Option<Duration> {
    let end_of = |standby: &Standby| Some(standby.holds.get().saturating_add(standby.lag_max_ms?));
    let end = site.standbys.iter().filter_map(end_of).min().filter(|_| site.order.is_none())?;
    Some(Duration::from_millis(end.saturating_sub(member.time().latest().get())))
}

pub(crate) fn is_late(member: &Membership, site: &Site) -> bool {
    time_left(member, site).is_some_and(|left| left.is_zero())
}

/// Has this node's writes wait once a standby is too far behind, until the closed groups refuse them. Answers the
/// time until that wait begins.
pub(crate) fn set_write_deadline(member: &Membership, site: &Site) -> Option<Duration> {
    let left = time_left(member, site).filter(|left| !(left.is_zero() && site.is_wholly_halted));
    member.host.set_write_deadline(left.and_then(|left| Instant::now().checked_add(left)));
    left
}

/// What is to be done: to close, to open, or nothing.
fn due(member: &Membership, site: &Site) -> Option<bool> {
    let is_late = is_late(member, site);
    (site.order.is_none() && (is_late || site.is_halted)).then_some(is_late)
}

/// Closes or opens the cluster if that is due, and returns when something else is.
pub(crate) async fn keep(
    member: &Membership,
    cluster: &Cluster,
    site: &Site,
    worker: &Worker,
) -> Result<(), ImageError> {
    if due(member, site).is_none() {
        return Ok(());
    }
    let _busy = worker.busy();
    let loader = Loader::claim(cluster).await?;
    // Whoever acts on a later order has a later epoch.
    let Some(mut is_late) = due(member, &Site::read(cluster.system()).await?) else {
        return Ok(());
    };
    change(cluster.system(), Revision::ZERO, vec![HALTED.put(&false)]).await?;
    loader.close_data(REASON).await?;
    // The record is written through the loader, since a later loader may have opened the cluster again.
    loader.apply(Step::txn(vec![HALTED.put(&true)])).await?;
    worker.recover();
    if is_late {
        tracing::warn!("no writes are taken: {REASON}");
    }
    while is_late {
        tokio::time::sleep(crate::POLL_INTERVAL).await;
        let Some(still) = due(member, &Site::read(cluster.system()).await?) else { return Ok(()) };
        is_late = still;
    }
    loader.apply(Step::txn(vec![HALTED.put(&false)])).await?;
    loader.open().await?;
    tracing::info!("writes are taken again");
    change(cluster.system(), Revision::ZERO, vec![HALTED.delete()]).await
}
