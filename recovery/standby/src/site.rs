//! What the system keyspace holds about the other site, as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use onefold_admin::{GetMembers, StandbyLag, StandbyProgress};
use onefold_image::{Cluster, ImageError, Missing};
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Kv, Operation, PutRequest,
    RangeRequest, TxnRequest,
};
use onefold_records::schema;
use onefold_types::{ClusterId, Revision, Timestamp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::{Following, Link, Phase, Progress, Promotion, Standby, Status};
use crate::loss::{Loss, Seen};

const PREFIX: &str = schema::STANDBY.prefix;
const ORDER: &str = schema::STANDBY_ORDER.key;
pub(crate) const STATE: &str = schema::STANDBY_STATE.key;
pub(crate) const STANDBYS: &str = schema::STANDBYS.prefix;
pub(crate) const FORMER: &str = schema::FORMER_PRIMARY.prefix;
const STOPPED: &str = schema::STOPPED_STANDBYS.prefix;
const LOGINS: &str = schema::STANDBY_LOGINS.prefix;
pub(crate) const HALTED: &str = schema::HALTED.key;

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
    fn lag_ms(&self) -> u64 {
        now().get().saturating_sub(self.holds.map_or(self.since, |moment| moment.here).get())
    }
}

/// When an image of the primary was taken, by either clock.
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
    pub(crate) is_halted: bool,
    /// The cluster whose place this one has taken.
    pub(crate) former_primary: Option<Link>,
    /// The [keys](stopped_key) of the standbys that have stopped.
    stopped: BTreeSet<String>,
    /// When the logins of standbys expire, by their [keys](login_key).
    logins: BTreeMap<String, Timestamp>,
}

impl Site {
    pub(crate) async fn read(system: &dyn Kv) -> Result<Self, ImageError> {
        Self::read_as(system, false).await
    }

    /// As the nearest replica has them.
    pub(crate) async fn read_here(system: &dyn Kv) -> Result<Self, ImageError> {
        Self::read_as(system, true).await
    }

    async fn read_as(system: &dyn Kv, serializable: bool) -> Result<Self, ImageError> {
        let mut site = Self::default();
        for record in
            system.range(RangeRequest { serializable, ..RangeRequest::prefix(PREFIX) }).await?.kvs
        {
            match &*String::from_utf8_lossy(&record.key) {
                ORDER => {
                    (site.order, site.ordered) =
                        (Some(decode(ORDER, &record.value)?), record.mod_revision)
                }
                STATE => site.state = decode(STATE, &record.value)?,
                HALTED => site.is_halted = true,
                key if key.starts_with(STANDBYS) => site.standbys.push(decode(key, &record.value)?),
                key if key.starts_with(FORMER) => {
                    site.former_primary = Some(decode(key, &record.value)?);
                }
                key if key.starts_with(LOGINS) => {
                    site.logins.insert(key.to_owned(), decode(key, &record.value)?);
                }
                key if key.starts_with(STOPPED) => {
                    site.stopped.insert(key.to_owned());
                }
                _ => {}
            }
        }
        if let Some(order) = site.order.as_ref().filter(|order| order.since != site.state.since) {
            site.state = State { since: order.since, ..State::default() };
        }
        Ok(site)
    }

    /// How the cluster follows its primary, if it is a standby.
    pub(crate) fn progress(&self) -> Option<StandbyProgress> {
        let order = self.order.as_ref()?;
        let mut progress = StandbyProgress::default();
        progress.lag = Duration::from_millis(self.state.lag_ms());
        progress.problem.clone_from(&self.state.problem);
        progress.uncopied_files = self.state.uncopied.count;
        progress.login_left_s = order.following.primary.expiry().map(seconds_until);
        Some(progress)
    }

    /// Of each standby that has reported here.
    pub(crate) fn lags(&self) -> Vec<StandbyLag> {
        let now = now();
        let mut lags = Vec::new();
        for standby in &self.standbys {
            let mut lag = StandbyLag::default();
            lag.cluster = standby.cluster;
            lag.lag_ms = now.get().saturating_sub(standby.holds.get());
            lag.has_stopped = self.stopped.contains(&stopped_key(standby.cluster));
            lag.login_left_s =
                self.logins.get(&login_key(standby.cluster)).copied().map(seconds_until);
            lags.push(lag);
        }
        lags
    }
}

/// The key by which a standby tells its primary that it has stopped.
pub(crate) fn stopped_key(standby: ClusterId) -> String {
    format!("{STOPPED}{standby}")
}

/// The key by which a standby tells its primary when its login expires.
pub(crate) fn login_key(standby: ClusterId) -> String {
    format!("{LOGINS}{standby}")
}

fn seconds_until(moment: Timestamp) -> u64 {
    moment.get().saturating_sub(now().get()) / 1000
}

fn decode<T: DeserializeOwned>(key: &str, value: &[u8]) -> Result<T, ImageError> {
    // The parser's words might quote a login.
    let unknown = |_| {
        ImageError::Refused(format!("this release cannot read the record {key}; upgrade the node"))
    };
    serde_json::from_slice(value).map_err(unknown)
}

pub(crate) fn put(key: impl Into<String>, record: &impl Serialize) -> Operation {
    let value = serde_json::to_vec(record).expect("plain data always serializes");
    Operation::Put(PutRequest::new(key.into(), value))
}

pub(crate) fn delete(key: impl Into<String>) -> Operation {
    Operation::DeleteRange(DeleteRangeRequest::key(key.into()))
}

/// Makes changes unless the order is another one by now.
pub(crate) async fn change(
    system: &dyn Kv,
    ordered: Revision,
    success: Vec<Operation>,
) -> Result<(), ImageError> {
    let same = Compare::new(
        ORDER,
        CompareResult::Equal,
        CompareTarget::ModRevision(ordered.get().cast_signed()),
    );
    match system
        .txn(TxnRequest { compare: vec![same], success, failure: Vec::new() })
        .await?
        .succeeded
    {
        true => Ok(()),
        false => Err(ImageError::Cluster(
            "the cluster got another order meanwhile; try again".to_owned(),
        )),
    }
}

pub(crate) fn now() -> Timestamp {
    Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}

/// What a cluster is to others, as the nearest replica knows it.
///
/// # Errors
/// When the records cannot be read.
pub async fn status(cluster: ClusterId, system: &dyn Kv) -> Result<Status, ImageError> {
    Ok(describe(cluster, Site::read_here(system).await?))
}

/// The same with every order that was acknowledged.
///
/// # Errors
/// When the cluster does not answer.
pub async fn current_status(cluster: &Cluster) -> Result<Status, ImageError> {
    Ok(describe(cluster.ask::<GetMembers>(&()).await?.cluster, Site::read(cluster.system()).await?))
}

pub(crate) fn describe(
    cluster: ClusterId,
    Site { order, state, standbys, is_halted, .. }: Site,
) -> Status {
    let now = now();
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
        lag_ms: state.lag_ms(),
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
