//! What the system keyspace holds about the other site, as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_admin::{StandbyLag, StandbyProgress};
use onefold_image::{Cluster, ImageError, Missing};
use onefold_kv::{Kv, Operation, RangeRequest};
use onefold_records::{Consistency, Record, Stored, Table, commit, schema};
use onefold_types::{ClusterId, Revision, Timestamp};
use serde::{Deserialize, Serialize};

use crate::api::{Following, GetStandby, Link, Phase, Progress, Promotion, Standby, Status};
use crate::loss::{Loss, Seen};

pub(crate) const ORDER: Record<Order> = schema::STANDBY_ORDER.of();
pub(crate) const STATE: Record<State> = schema::STANDBY_STATE.of();
pub(crate) const STANDBYS: Table<Standby> = schema::STANDBYS.of();
pub(crate) const FORMER: Table<Link> = schema::FORMER_PRIMARY.of();
pub(crate) const SUCCESSORS: Table<ClusterId> = schema::SUCCESSORS.of();
pub(crate) const STOPPED: Table<bool> = schema::STOPPED_STANDBYS.of();
pub(crate) const LOGINS: Table<Timestamp> = schema::STANDBY_LOGINS.of();
pub(crate) const HALTED: Record<bool> = schema::HALTED.of();

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Order {
    /// When it began to follow this primary. A state of another time is void.
    pub(crate) since: Timestamp,
    pub(crate) following: Following,
    /// Whether it was the primary until it was asked to give way.
    pub(crate) gives_way: bool,
    pub(crate) wish: Wish,
    /// The moment of the primary whose data may go, although the primary has [lost](State::loss) it.
    #[serde(default)]
    pub(crate) gives_up: Option<Timestamp>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Wish {
    Follow,
    /// With the link by which the primary will follow.
    Switch(Link),
    Promote {
        is_planned: bool,
    },
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct State {
    /// That of the order.
    pub(crate) since: Timestamp,
    /// Whether it refuses all writes; from then on it never opens by itself.
    pub(crate) is_closed: bool,
    /// The records of this cluster's own administrators, which no round touches.
    pub(crate) own: Option<BTreeSet<String>>,
    /// Once a round has ended or is staged.
    pub(crate) holds: Option<Moment>,
    pub(crate) promotion: Option<Promotion>,
    pub(crate) problem: Option<String>,
    /// Of the primary in the last round.
    #[serde(default)]
    pub(crate) seen: Seen,
    /// While there is one, no round is made unless the order [gives up](Order::gives_up) what the standby holds.
    #[serde(default)]
    pub(crate) loss: Option<Loss>,
    /// What the last round has left out, since the primary could not read it.
    #[serde(default)]
    pub(crate) uncopied: Missing,
}

impl State {
    fn lag_ms(&self, now: Timestamp) -> u64 {
        now.get().saturating_sub(self.holds.map_or(self.since, |moment| moment.here).get())
    }
}

/// When an image of the primary was taken, by the time of either cluster.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Moment {
    pub(crate) there: Timestamp,
    pub(crate) here: Timestamp,
}

/// All those records at one revision.
#[derive(Default)]
pub(crate) struct Site {
    pub(crate) order: Option<Order>,
    /// The revision that wrote the order; zero without one.
    pub(crate) ordered: Revision,
    pub(crate) state: State,
    pub(crate) standbys: Vec<Standby>,
    /// Whether some of the cluster may refuse writes for a standby's sake.
    pub(crate) is_halted: bool,
    /// Whether all of it does.
    pub(crate) is_wholly_halted: bool,
    /// The cluster whose place this one has taken.
    pub(crate) former_primary: Option<Link>,
    /// The standbys that have taken its place, and told it so.
    pub(crate) successors: Vec<ClusterId>,
    /// The ids of the standbys that have stopped.
    stopped: BTreeSet<String>,
    /// When the logins of standbys expire, by their ids.
    logins: BTreeMap<String, Timestamp>,
}

impl Site {
    pub(crate) async fn read(system: &dyn Kv) -> Result<Self, ImageError> {
        Self::read_as(system, Consistency::Linearizable).await
    }

    /// As the nearest replica has them.
    pub(crate) async fn read_here(system: &dyn Kv) -> Result<Self, ImageError> {
        Self::read_as(system, Consistency::Serializable).await
    }

    async fn read_as(system: &dyn Kv, consistency: Consistency) -> Result<Self, ImageError> {
        let request = consistency.of(RangeRequest::prefix(schema::STANDBY.prefix));
        let records = system.range(request).await?.kvs;
        let mut site = Self::default();
        if let Some(halted) = HALTED.among(&records) {
            site.is_halted = true;
            site.is_wholly_halted = halted.value == Some(true);
        }
        if let Some(order) = ORDER.among(&records) {
            site.ordered = order.revision;
            site.order = Some(value_of(order)?);
        }
        if let Some(state) = STATE.among(&records) {
            site.state = value_of(state)?;
        }
        for record in &records {
            if let Some(standby) = STANDBYS.decode(record) {
                site.standbys.push(value_of(standby)?);
            } else if let Some(former) = FORMER.decode(record) {
                site.former_primary = Some(value_of(former)?);
            } else if let Some(successor) = SUCCESSORS.decode(record) {
                site.successors.push(value_of(successor)?);
            } else if let Some(login) = LOGINS.decode(record) {
                site.logins.insert(LOGINS.name_of(&login).to_owned(), value_of(login)?);
            } else if let Some(stopped) = STOPPED.decode(record) {
                site.stopped.insert(STOPPED.name_of(&stopped).to_owned());
            }
        }
        if let Some(order) = site.order.as_ref().filter(|order| order.since != site.state.since) {
            site.state = State { since: order.since, ..State::default() };
        }
        Ok(site)
    }

    /// Whether the cluster is a primary, or has been told to follow and may still take writes.
    pub(crate) fn is_open(&self) -> bool {
        self.order.is_none() || !self.state.is_closed
    }

    /// How the cluster follows its primary, if it is a standby.
    pub(crate) fn progress(&self, now: Timestamp) -> Option<StandbyProgress> {
        let order = self.order.as_ref()?;
        let mut progress = StandbyProgress::default();
        progress.lag = Duration::from_millis(self.state.lag_ms(now));
        progress.problem.clone_from(&self.state.problem);
        progress.uncopied_files = self.state.uncopied.count;
        progress.login_left_s =
            order.following.primary.expiry().map(|end| seconds_between(now, end));
        Some(progress)
    }

    /// Of each standby that has reported here, and is not known to have been promoted since.
    pub(crate) fn lags(&self, now: Timestamp) -> Vec<StandbyLag> {
        let mut lags = Vec::new();
        for standby in &self.standbys {
            if self.successors.contains(&standby.cluster) {
                continue;
            }
            let mut lag = StandbyLag::default();
            lag.cluster = standby.cluster;
            lag.lag_ms = now.get().saturating_sub(standby.holds.get());
            let id = standby.cluster.to_string();
            lag.has_stopped = self.stopped.contains(&id);
            lag.login_left_s = self.logins.get(&id).copied().map(|end| seconds_between(now, end));
            lags.push(lag);
        }
        lags
    }
}

fn seconds_between(start: Timestamp, end: Timestamp) -> u64 {
    end.get().saturating_sub(start.get()) / 1000
}

fn value_of<V>(Stored { key, value, .. }: Stored<V>) -> Result<V, ImageError> {
    value.ok_or_else(|| {
        ImageError::Refused(format!("this release cannot read the record {key}; upgrade the node"))
    })
}

/// Makes changes unless the order is another one by now.
pub(crate) async fn change(
    system: &dyn Kv,
    ordered: Revision,
    changes: Vec<Operation>,
) -> Result<(), ImageError> {
    if commit(system, vec![ORDER.is_at(ordered)], changes).await? {
        return Ok(());
    }
    Err(ImageError::Cluster("the cluster got another order meanwhile; try again".to_owned()))
}

/// What a cluster is to others, with every order that was acknowledged.
///
/// # Errors
/// When the cluster does not answer.
pub async fn current_status(cluster: &Cluster) -> Result<Status, ImageError> {
    let site = Site::read(cluster.system()).await?;
    let Status { cluster, now, .. } = cluster.ask::<GetStandby>(&()).await?;
    Ok(describe(cluster, now, site))
}

pub(crate) fn describe(cluster: ClusterId, now: Timestamp, site: Site) -> Status {
    let Site { order, state, standbys, is_halted, .. } = site;
    let following = order.map(|Order { following, wish, .. }| Progress {
        primary: following.primary.cluster,
        addresses: following.primary.addresses,
        phase: match wish {
            Wish::Promote { .. } => Phase::Promoting,
            Wish::Switch(_) => Phase::Switching,
            Wish::Follow if !state.is_closed => Phase::Closing,
            Wish::Follow if state.holds.is_none() => Phase::Copying,
            Wish::Follow => Phase::Following,
        },
        holds: state.holds.map(|moment| moment.there),
        lag_ms: state.lag_ms(now),
        interval_ms: following.interval_ms,
        lag_max_ms: following.lag_max_ms,
    });
    Status {
        cluster,
        now,
        following,
        standbys,
        is_halted,
        promotion: state.promotion,
        problem: state.problem,
    }
}
