//! The primary's part: it takes no writes while a standby is further behind than was chosen.
//!
//! The leader of the system group then closes every group. Until that is done, each node holds its own writes back:
//! after a restart, a group may have its leader long before that.

use std::future::pending;
use std::time::Duration;

use onefold_image::records::Unfinished;
use onefold_image::{Cluster, ImageError, Loader, Step};
use onefold_kv::{Kv, LoadStep, TxnRequest};
use onefold_membership::Membership;
use onefold_records::{Consistency, Record, schema};
use onefold_types::Revision;
use onefold_worker::Worker;
use tokio::time::{Instant, sleep};

use crate::api::Standby;
use crate::site::{HALTED, Site, change};
use crate::{POLL_INTERVAL, reopening};

const REASON: &str = "a standby is further behind than its --lag-max; `onefold standby status` there says why. If it was \
     promoted, have this cluster follow it; otherwise `onefold standby forget` here lifts the limit";

/// The time until a standby is too far behind, unless it reports before then. Nothing if no standby has a bound.
fn time_left(member: &Membership, site: &Site) -> Option<Duration> {
    let end = site.standbys.iter().filter_map(Standby::bound).min().filter(|_| site.is_open())?;
    Some(Duration::from_millis(end.get().saturating_sub(member.time().latest().get())))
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

/// What the leader of the system group has to do about the groups.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Close,
    Open,
}

fn due(member: &Membership, site: &Site) -> Option<Task> {
    if site.order.is_some() {
        return None;
    }
    if is_late(member, site) {
        return Some(Task::Close);
    }
    site.is_halted.then_some(Task::Open)
}

/// Closes or opens the cluster if that is due, and returns when something else is.
pub(crate) async fn keep(
    member: &Membership,
    cluster: &Cluster,
    site: &Site,
    worker: &Worker,
) -> Result<(), ImageError> {
    let system = cluster.system();
    if due(member, site).is_none() || due(member, &Site::read(system).await?).is_none() {
        return Ok(());
    }
    // A restore keeps the cluster closed, and opens all of it at its end.
    if is_being_restored(system).await? {
        return Ok(());
    }
    let _busy = worker.busy();
    // The record is written before the claim, since a restore looks for it after its own.
    change(system, Revision::ZERO, vec![HALTED.put(&false)]).await?;
    let loader = Loader::claim(cluster).await?;
    // Whoever acts on a later order has a later epoch.
    let Some(task) = due(member, &Site::read(system).await?) else { return Ok(()) };
    let working = async {
        match task {
            Task::Close => stay_closed(&loader, worker).await,
            Task::Open => open(&loader, worker).await,
        }
    };
    // A group without a leader holds up either task for as long as it has none.
    let outdated = async {
        while due(member, &Site::read(system).await?) == Some(task) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    tokio::select! {
        done = Box::pin(working) => done,
        outdated = outdated => outdated,
    }
}

async fn is_being_restored(system: &dyn Kv) -> Result<bool, ImageError> {
    let record: Record<Unfinished> = schema::UNFINISHED_LOAD.of();
    Ok(record.value(system, Consistency::Linearizable).await? == Some(Unfinished::Restore))
}

/// Closes all groups. Ends only if that fails.
async fn stay_closed(loader: &Loader, worker: &Worker) -> Result<(), ImageError> {
    loader.close_data(REASON).await?;
    // The record is written through the loader, since a later loader may have opened the cluster again.
    loader.apply(Step::txn(vec![HALTED.put(&true)])).await?;
    worker.recover();
    tracing::warn!("no writes are taken: {REASON}");
    pending().await
}

async fn open(loader: &Loader, worker: &Worker) -> Result<(), ImageError> {
    loader.apply(Step::fence_system(REASON)).await?;
    // An earlier loader may have written the record since this one's claim.
    note_opening(loader).await?;
    reopening::open_groups(loader, REASON, worker).await?;
    loader.apply(Step::System(LoadStep::Open(0))).await?;
    tracing::info!("writes are taken again");
    change(loader.cluster().system(), Revision::ZERO, vec![HALTED.delete()]).await
}

/// Has the nodes hold late writes back by themselves again, since groups that were closed for the bound are to open.
pub(crate) async fn note_opening(loader: &Loader) -> Result<(), ImageError> {
    let compare = vec![HALTED.exists()];
    let request = TxnRequest { compare, success: vec![HALTED.put(&false)], failure: Vec::new() };
    loader.apply(Step::System(LoadStep::Txn(request))).await
}
