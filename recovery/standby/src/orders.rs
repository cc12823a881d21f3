//! The answers to operators and to the other site. Each checks, and writes a record that the follower acts on.

use std::time::Duration;

use onefold_admin::ListUsers;
use onefold_image::records::Unfinished;
use onefold_image::{Cluster, Image, ImageError, Source};
use onefold_kv::{Kv, Operation};
use onefold_records::{commit, schema};
use onefold_types::{ClusterId, Timestamp};
use tokio::time::timeout;

use crate::api::{
    Following, GetStandby, INTERVAL_MS_MIN, Link, Phase, STANDBYS_MAX, Standby, Status,
};
use crate::deadlock::Newer;
use crate::site::{
    FORMER, ORDER, Order, STANDBYS, STATE, STOPPED, SUCCESSORS, Site, State, Wish, change,
    current_status,
};

/// How long the other site may take to say how it is.
const ASK_TIMEOUT: Duration = Duration::from_secs(5);

type Outcome = Result<(), ImageError>;

fn refused<T>(reason: impl Into<String>) -> Result<T, ImageError> {
    Err(ImageError::Refused(reason.into()))
}

/// How the other site is, if the link is good for following it.
async fn ask(link: &Link) -> Result<Status, ImageError> {
    let asking = async {
        let other = link.reach()?;
        if link.login.is_some() {
            // Only administrators are answered.
            other.ask::<ListUsers>(&()).await?;
        }
        other.ask::<GetStandby>(&()).await
    };
    let reason = match timeout(ASK_TIMEOUT, asking).await {
        Ok(Ok(status)) => return Ok(status),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no node answers".to_owned(),
    };
    refused(format!("the nodes cannot use the cluster at {}: {reason}", link.addresses.join(",")))
}

/// See [`Follow`](crate::api::Follow).
///
/// # Errors
/// When that would lose data unasked, or the primary is none.
pub async fn follow(cluster: &Cluster, mut following: Following) -> Outcome {
    if following.interval_ms < INTERVAL_MS_MIN {
        return refused(format!("give an interval of at least {INTERVAL_MS_MIN}ms"));
    }
    if !has_room_for_rounds(&following) {
        return refused("a lag of two intervals is ordinary; give a bound of at least three");
    }
    let (site, image) = (Site::read(cluster.system()).await?, Image::look(cluster).await?);
    let primary = following.primary.cluster;
    if primary == image.manifest().cluster {
        return refused(
            "a cluster cannot follow itself; name the standby with --endpoint or --login",
        );
    }
    let same = site.order.filter(|order| order.following.primary.cluster == primary);
    if same.as_ref().is_some_and(|order| !matches!(order.wish, Wish::Follow)) {
        return refused("a switch is under way; wait for its end");
    }
    let other = ask(&following.primary).await?;
    if other.following.is_some() {
        return refused("that cluster is a standby itself; follow its primary, or promote it");
    }
    if let Some(data) = image.data().filter(|_| same.is_none() && !following.overwrites) {
        let own = current_status(cluster).await?;
        let advice = if other.is_successor_of(&own) {
            "see `onefold standby missing` there"
        } else if own.is_successor_of(&other) {
            "it has taken that one's place, so have that one follow it instead; or first save it with `onefold backup \
             create` here"
        } else {
            "first save it with `onefold backup create` here"
        };
        return refused(format!(
            "the cluster has data ({data}), and would lose what the primary lacks; {advice}, then give --overwrite"
        ));
    }
    if let Some(former) = same.as_ref().filter(|_| following.overwrites) {
        keep_bound(&mut following, &former.following);
    }
    let replaces_data = same.is_none() && image.data().is_some();
    let (since, gives_way) =
        same.map_or((image.manifest().taken, false), |order| (order.since, order.gives_way));
    // With --overwrite, the operator also gives up the writes that a broken switch has left only here.
    let gives_way = gives_way && !following.overwrites;
    let accepts_loss = following.overwrites && site.state.loss.is_some();
    let gives_up = site.state.holds.filter(|_| accepts_loss).map(|moment| moment.there);
    let order = Order { since, following, gives_way, wish: Wish::Follow, gives_up };
    let mut writes = vec![ORDER.put(&order)];
    // The backups of this site may have the last copy of what it is about to delete.
    if accepts_loss || replaces_data {
        let notice = "the cluster was overwritten with the data of a primary".to_owned();
        writes.push(schema::LOSS.of().put(&notice));
    }
    change(cluster.system(), site.ordered, writes).await
}

fn has_room_for_rounds(following: &Following) -> bool {
    following.lag_max_ms.is_none_or(|most| most / 3 >= following.interval_ms)
}

/// An operator who gives up lost data does not mean to give up the bound on the lag too.
fn keep_bound(following: &mut Following, former: &Following) {
    following.lag_max_ms = following.lag_max_ms.or(former.lag_max_ms);
    if !has_room_for_rounds(following) {
        following.interval_ms = former.interval_ms;
    }
}

/// See [`GiveWay`](crate::api::GiveWay).
///
/// # Errors
/// When the cluster follows a third one, or cannot reach who asks.
pub async fn give_way(cluster: &Cluster, following: Following, now: Timestamp) -> Outcome {
    let site = Site::read(cluster.system()).await?;
    match site.order {
        Some(order)
            if order.gives_way && order.following.primary.cluster == following.primary.cluster =>
        {
            Ok(())
        }
        Some(_) => refused("the primary has become a standby meanwhile"),
        None => {
            ask(&following.primary).await?;
            let order = Order {
                since: now,
                following,
                gives_way: true,
                wish: Wish::Follow,
                gives_up: None,
            };
            change(cluster.system(), site.ordered, vec![ORDER.put(&order)]).await
        }
    }
}

/// See [`Switch`](crate::api::Switch).
///
/// # Errors
/// When the cluster is no standby that has ended a round, or its primary does not answer.
pub async fn switch(cluster: &Cluster, back: Link) -> Outcome {
    let Site { order: Some(order), ordered, state, .. } = Site::read(cluster.system()).await?
    else {
        return refused("the cluster is not a standby; ask the one that shall take the writes");
    };
    if !matches!(order.wish, Wish::Follow) {
        return Ok(());
    }
    if state.holds.is_none() {
        return refused(
            "the standby has not ended its first round; wait until its status says `following`",
        );
    }
    if let Err(error) = ask(&order.following.primary).await {
        return refused(format!(
            "{error}; bring it back, or, if it is lost, run `onefold standby promote`"
        ));
    }
    if order.following.lag_max_ms.is_some() {
        check_way_back(cluster, &order.following.primary.reach()?).await?;
    }
    change(cluster.system(), ordered, vec![ORDER.put(&Order { wish: Wish::Switch(back), ..order })])
        .await
}

/// Refuses a switch after which the bound on the lag would stop all writes, since the other site could not follow.
async fn check_way_back(standby: &Cluster, primary: &Cluster) -> Outcome {
    let own = Image::look(standby).await?;
    let other = Image::look(primary).await?;
    let fits = own.manifest().check_target(other.manifest());
    tokio::join!(own.release(), other.release());
    fits.or_else(|_| {
        refused(
            "the primary has not finished its upgrade and could not follow this site, so --lag-max would stop all \
             writes; run `onefold upgrade finish` there first",
        )
    })
}

/// See [`Promote`](crate::api::Promote).
///
/// # Errors
/// When the cluster is no standby or is not whole, or the other site takes writes or has the newer data.
pub async fn promote(cluster: &Cluster, is_forced: bool) -> Outcome {
    let Site { order: Some(order), ordered, state, .. } = Site::read(cluster.system()).await?
    else {
        return refused("the cluster is not a standby; it takes writes already");
    };
    if matches!(order.wish, Wish::Promote { .. }) {
        return Ok(());
    }
    let image = Image::look(cluster).await?;
    check_whole(image.condition().unfinished)?;
    if !is_forced {
        check_other_site(image.manifest().cluster, &order, &state).await?;
    }
    let order = Order { wish: Wish::Promote { is_planned: false }, ..order };
    change(cluster.system(), ordered, vec![ORDER.put(&order)]).await
}

/// Refuses a promotion for which the other site, if it answers, shows a way that loses less.
async fn check_other_site(own: ClusterId, order: &Order, state: &State) -> Outcome {
    let link = &order.following.primary;
    let (answer, is_refused) = tokio::join!(ask(link), link.is_login_refused(ASK_TIMEOUT));
    let Ok(other) = answer else {
        if is_refused {
            return refused(
                "the primary runs but refuses this site's login, and both would take writes; give this site a new \
                 one with `onefold standby follow --from-login`, or promote all the same with --force",
            );
        }
        return Ok(());
    };
    let phase = other.following.map(|progress| progress.phase);
    if matches!(phase, None | Some(Phase::Switching | Phase::Promoting)) {
        return refused(
            "the primary answers, and both would take writes; `onefold standby switch` loses nothing, and --force \
             promotes all the same",
        );
    }
    let primary = link.reach()?;
    // A site without its majority tells its status, but cannot be promoted itself.
    let Ok(Ok(site)) = timeout(ASK_TIMEOUT, Site::read(primary.system())).await else {
        return Ok(());
    };
    if Newer::find(own, order, state, &site) == Some(Newer::OtherSite) {
        return refused(format!(
            "{}; --force promotes this site without that data",
            Newer::OtherSite.refusal()
        ));
    }
    Ok(())
}

pub(crate) fn check_whole(unfinished: Option<Unfinished>) -> Outcome {
    match unfinished {
        Some(Unfinished::Copy | Unfinished::Restore) => refused(
            "the standby has no whole copy of its primary; let it end a round, or restore a backup elsewhere",
        ),
        _ => Ok(()),
    }
}

/// See [`Report`](crate::api::Report).
///
/// # Errors
/// When there are too many standbys.
pub async fn report(system: &dyn Kv, standby: Standby) -> Outcome {
    let site = Site::read(system).await?;
    if site.standbys.iter().filter(|it| it.cluster != standby.cluster).count() >= STANDBYS_MAX {
        return refused(format!(
            "the primary has {STANDBYS_MAX} standbys; `onefold standby forget` one there"
        ));
    }
    let record = STANDBYS.record(standby.cluster);
    if site.order.is_some() {
        // A primary that gives way is bound by the record until it has closed, and then deletes it for good.
        commit(system, vec![record.exists()], vec![record.put(&standby)]).await?;
        return Ok(());
    }
    let writes = vec![
        record.put(&standby),
        STOPPED.record(standby.cluster).delete(),
        SUCCESSORS.record(standby.cluster).delete(),
    ];
    change(system, site.ordered, writes).await
}

/// See [`NoteSuccessor`](crate::api::NoteSuccessor).
///
/// # Errors
/// When the cluster does not answer.
pub async fn note_successor(system: &dyn Kv, successor: ClusterId) -> Outcome {
    let site = Site::read(system).await?;
    // An operator who has had this cluster forget a standby means the two to stay apart.
    let is_known = site.standbys.iter().any(|standby| standby.cluster == successor);
    if !is_known || site.order.is_some() || site.successors.contains(&successor) {
        return Ok(());
    }
    change(system, site.ordered, vec![SUCCESSORS.record(successor).put(&successor)]).await
}

/// See [`Forget`](crate::api::Forget).
///
/// # Errors
/// When the cluster does not answer.
pub async fn forget(system: &dyn Kv, standby: ClusterId) -> Outcome {
    let site = Site::read(system).await?;
    let records = vec![
        STANDBYS.record(standby).delete(),
        FORMER.record(standby).delete(),
        SUCCESSORS.record(standby).delete(),
    ];
    change(system, site.ordered, records).await
}

/// The changes that take back a wish which cannot be met.
pub(crate) fn withdrawn(order: &Order, state: &State, why: &ImageError) -> Vec<Operation> {
    let state = State { problem: Some(why.to_string()), ..state.clone() };
    vec![ORDER.put(&Order { wish: Wish::Follow, ..order.clone() }), STATE.put(&state)]
}
