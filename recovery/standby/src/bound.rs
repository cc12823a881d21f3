//! The primary's part: it takes no writes while a standby is further behind than was chosen.

use onefold_image::{Cluster, ImageError, Loader};
use onefold_membership::Membership;
use onefold_types::{Revision, Timestamp};
use onefold_worker::Worker;

use crate::site::{HALTED, Site, change};

const REASON: &str = "a standby is further behind than its --lag-max; `onefold standby status` there says why. If it was \
     promoted, have this cluster follow it; otherwise `onefold standby forget` here lifts the limit";

/// What is to be done: to close, to open, or nothing.
fn due(member: &Membership, site: &Site) -> Option<bool> {
    let now = member.time().latest();
    let lag_ms = |holds: Timestamp| now.get().saturating_sub(holds.get());
    let is_late =
        site.standbys.iter().any(|it| it.lag_max_ms.is_some_and(|most| lag_ms(it.holds) > most));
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
    change(cluster.system(), Revision::ZERO, vec![HALTED.put(&true)]).await?;
    loader.close_data(REASON).await?;
    worker.recover();
    if is_late {
        tracing::warn!("no writes are taken: {REASON}");
    }
    while is_late {
        tokio::time::sleep(crate::POLL_INTERVAL).await;
        let Some(still) = due(member, &Site::read(cluster.system()).await?) else { return Ok(()) };
        is_late = still;
    }
    loader.open().await?;
    tracing::info!("writes are taken again");
    change(cluster.system(), Revision::ZERO, vec![HALTED.delete()]).await
}
