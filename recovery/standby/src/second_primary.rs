//! Two sites that are both primaries. Only the promoted one has a link to the other, so it looks, and tells that one.

use std::time::Duration;

use onefold_image::{Cluster, ImageError};
use onefold_membership::Membership;
use onefold_types::ClusterId;
use tokio::time::{sleep, timeout};

use crate::api::{GetStandby, Link, NoteSuccessor, Status};
use crate::site::{Site, describe};

/// A former primary is often gone for good, and holds up each `doctor` for this long.
const ASK_TIMEOUT: Duration = Duration::from_millis(1500);

/// The pause between two looks for a former primary, and the time that one look may take.
const TELL_INTERVAL: Duration = Duration::from_secs(10);

/// Another cluster that is a primary, although only one of the two should be.
#[derive(Clone, Copy, Debug)]
pub enum SecondPrimary {
    /// This cluster has taken its place, and it takes writes too.
    Former(ClusterId),
    /// It has taken the place of this cluster.
    Successor(ClusterId),
    /// This cluster has taken its place. It runs, but refuses the login, and so does not say what it does.
    Refusing(ClusterId),
}

/// The cluster whose place this one has taken, while it answers and follows nobody.
struct Returned {
    cluster: Cluster,
    status: Status,
    /// Whether it was promoted again, later than this one.
    is_successor: bool,
}

impl Returned {
    async fn find(member: &Membership, mut site: Site) -> Result<Option<Self>, ImageError> {
        let Some(link) = site.former_primary.take().filter(|_| site.order.is_none()) else {
            return Ok(None);
        };
        let cluster = link.reach()?;
        let status = cluster.ask::<GetStandby>(&()).await?;
        if status.cluster != link.cluster || status.following.is_some() {
            return Ok(None);
        }
        let is_successor =
            status.is_successor_of(&describe(member.cluster, member.time().latest(), site));
        Ok(Some(Self { cluster, status, is_successor }))
    }
}

pub(crate) async fn find(member: &Membership) -> Result<Option<SecondPrimary>, ImageError> {
    let site = Site::read_here(&member.system).await?;
    if let Some(successor) = site.successors.first().filter(|_| site.order.is_none()) {
        return Ok(Some(SecondPrimary::Successor(*successor)));
    }
    let unheard = unheard_former_primary(&site).cloned();
    let asking = timeout(ASK_TIMEOUT, Returned::find(member, site));
    let (answer, refusing) = tokio::join!(asking, refusing(unheard));
    let Ok(Ok(answer)) = answer else { return Ok(refusing) };
    let Some(Returned { status, is_successor, .. }) = answer else { return Ok(None) };
    if is_successor {
        return Ok(Some(SecondPrimary::Successor(status.cluster)));
    }
    Ok((!status.refuses_writes()).then_some(SecondPrimary::Former(status.cluster)))
}

/// The former primary, unless that has reported here as a standby.
fn unheard_former_primary(site: &Site) -> Option<&Link> {
    let link = site.former_primary.as_ref().filter(|_| site.order.is_none())?;
    let follows = site.standbys.iter().any(|standby| standby.cluster == link.cluster);
    (!follows).then_some(link)
}

async fn refusing(former: Option<Link>) -> Option<SecondPrimary> {
    let link = former.filter(|link| link.login.is_some())?;
    link.is_login_refused(ASK_TIMEOUT).await.then_some(SecondPrimary::Refusing(link.cluster))
}

/// Tells the former primary, whenever it answers, that this cluster has taken its place. Never ends.
pub(crate) async fn tell_former(member: &Membership) {
    loop {
        sleep(TELL_INTERVAL).await;
        // Failures are usual: the former primary is often gone, or of a release that does not know the call.
        if let Ok(Err(error)) = timeout(TELL_INTERVAL, tell_once(member)).await {
            tracing::debug!("the former primary does not learn of its successor: {error}");
        }
    }
}

async fn tell_once(member: &Membership) -> Result<(), ImageError> {
    let site = Site::read_here(&member.system).await?;
    match Returned::find(member, site).await? {
        Some(former) if !former.is_successor => {
            former.cluster.ask::<NoteSuccessor>(&member.cluster).await
        }
        _ => Ok(()),
    }
}
