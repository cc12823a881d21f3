//! What operators and the other site ask (540 to 549).

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_admin::ListUsers;
use onefold_image::{Cluster, ImageError, Missing};
use onefold_tls::{Connector, Keys, Protocol};
use onefold_transport::{
    AnyNode, Attempts, CallError, Class, Identity, Persistence, Refusal, RemoteCode, methods,
};
use onefold_types::tagged::Tagged;
use onefold_types::{ClusterId, Revision, Timestamp, address};
use serde::{Deserialize, Serialize};

methods! {
    /// What the cluster is to another one.
    540 pub GetStandby "standby.status" () => Status, Monitor on Cluster;
    /// Makes the cluster a standby, or changes how it follows.
    541 pub Follow "standby.follow" Following => (), Administer on Cluster;
    /// Has a standby and its primary exchange their parts; the link is how that one will reach this one.
    542 pub Switch "standby.switch" Link => (), Administer on Cluster;
    /// Has a standby take writes with what it has; with `true` even if its primary answers.
    543 pub Promote "standby.promote" bool => (), Administer on Cluster;
    /// Has a primary forget a standby, and its bound.
    544 pub Forget "standby.forget" ClusterId => (), Administer on Cluster;
    /// From a standby to its primary: how far it is.
    545 pub Report "standby.report" Standby => (), Administer on Cluster;
    /// From a standby to its primary: refuse writes, and follow.
    546 pub GiveWay "standby.give_way" Following => (), Administer on Cluster;
    /// The files that a standby lacks, or lacked when it was promoted, because its primary could not read them.
    547 pub GetUncopied "standby.uncopied" () => Tagged<Missing>, Administer on Cluster;
    /// From a promoted standby to its former primary: it has taken that one's place.
    548 pub NoteSuccessor "standby.note_successor" ClusterId => (), Administer on Cluster;
}

/// The shortest time from one round to the next, in milliseconds.
pub const INTERVAL_MS_MIN: u64 = 100;

/// Most standbys of one primary.
pub const STANDBYS_MAX: usize = 8;

/// The way to another cluster. It holds a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct Link {
    /// No other one is talked to, whoever listens at the addresses.
    pub cluster: ClusterId,
    /// Peer addresses of its nodes.
    pub addresses: Vec<String>,
    /// An administrator's login, if it is encrypted.
    pub login: Option<String>,
}

impl Link {
    /// When its login expires, if it has one.
    pub(crate) fn expiry(&self) -> Option<Timestamp> {
        let seconds = Keys::from_pem(self.login.as_deref()?).ok()?.expiry()?;
        Some(Timestamp(u64::try_from(seconds).ok()?.saturating_mul(1000)))
    }

    /// The cluster at its end. Connects when it is first used.
    ///
    /// # Errors
    /// When there is no address, or an address or the login is malformed.
    pub fn reach(&self) -> Result<Cluster, ImageError> {
        self.nodes().map(Cluster::new)
    }

    /// Whether some node of the other cluster answers, and refuses the login. A silent node takes `timeout`.
    pub(crate) async fn is_login_refused(&self, timeout: Duration) -> bool {
        let Ok(all) = self.nodes() else { return false };
        let persistence = Persistence::UntilDoubt { rounds: 1 };
        let attempts = Attempts { class: Class::Call, timeout, persistence, is_final: |_| true };
        let refuses = async |address: &String| {
            let node = AnyNode::new(all.peers().clone(), vec![address.clone()]);
            match node.call::<ListUsers>(&(), Bytes::new(), attempts).await {
                Err(CallError::Refused { reason: Refusal::Untrusted(_), .. }) => true,
                answer => {
                    answer.is_err_and(|error| error.remote_code() == Some(RemoteCode::Denied))
                }
            }
        };
        join_all(self.addresses.iter().map(refuses)).await.contains(&true)
    }

    fn nodes(&self) -> Result<AnyNode, ImageError> {
        if self.addresses.is_empty() {
            let reason = "no address of a node was given; give one as HOST:PORT";
            return Err(ImageError::Refused(reason.to_owned()));
        }
        for given in &self.addresses {
            if address::split(given).is_none() {
                let reason =
                    format!("{given:?} is not the address of a node; write it as HOST:PORT");
                return Err(ImageError::Refused(reason));
            }
        }
        let connector = self.login.as_deref().map(connector_of).transpose()?;
        let identity = Identity { cluster: Some(self.cluster), node: None };
        Ok(AnyNode::from_outside(identity, connector, self.addresses.clone()))
    }
}

/// What encrypts connections with a login, which is PEM.
fn connector_of(login: &str) -> Result<Connector, ImageError> {
    let keys = Keys::from_pem(login).map_err(|error| ImageError::Refused(error.to_string()))?;
    Connector::new(Protocol::Peer, &keys).map_err(|error| ImageError::Refused(error.to_string()))
}

/// Whom a standby follows, and how.
#[derive(Clone, Serialize, Deserialize)]
pub struct Following {
    /// The primary.
    pub primary: Link,
    /// Milliseconds from the beginning of one round to the next.
    pub interval_ms: u64,
    /// The primary refuses writes while the standby is further behind.
    pub lag_max_ms: Option<u64>,
    /// Whether data that the cluster has may be replaced.
    pub overwrites: bool,
}

/// What a cluster is to others.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// Which it is.
    pub cluster: ClusterId,
    /// The cluster's time.
    pub now: Timestamp,
    /// If it is a standby.
    pub following: Option<Progress>,
    /// Those that follow it.
    pub standbys: Vec<Standby>,
    /// Whether some of it may be closed because one of them is or was too far behind.
    pub is_halted: bool,
    /// How it became a primary, if it was a standby.
    pub promotion: Option<Promotion>,
    /// What keeps it from following, or why its last switch did not happen.
    pub problem: Option<String>,
}

impl Status {
    /// Whether it refuses writes for a standby's sake. Once none is late, only groups without a leader still do.
    pub fn refuses_writes(&self) -> bool {
        self.is_halted && self.standbys.iter().filter_map(Standby::bound).any(|end| end <= self.now)
    }
}

/// How a standby stands.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Progress {
    /// Whom it follows.
    pub primary: ClusterId,
    /// Where that is.
    pub addresses: Vec<String>,
    /// What it is doing.
    pub phase: Phase,
    /// It has all that the primary acknowledged before this time, by that one's clock.
    pub holds: Option<Timestamp>,
    /// Milliseconds since then, by its own clock; before the first round has ended, since it was told to follow.
    pub lag_ms: u64,
    /// See [`Following::interval_ms`].
    pub interval_ms: u64,
    /// See [`Following::lag_max_ms`].
    pub lag_max_ms: Option<u64>,
}

/// What a standby is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// It stops taking writes.
    Closing,
    /// Its first round has not ended.
    Copying,
    /// One round after the other.
    Following,
    /// It has the primary stop, and fetches the rest.
    Switching,
    /// It begins to take writes.
    Promoting,
}

/// A standby as its primary knows it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Standby {
    /// Which it is.
    pub cluster: ClusterId,
    /// It has all that was acknowledged here before this time.
    pub holds: Timestamp,
    /// See [`Following::lag_max_ms`].
    pub lag_max_ms: Option<u64>,
}

impl Standby {
    /// When it is too far behind, unless it reports before then.
    pub(crate) fn bound(&self) -> Option<Timestamp> {
        Some(Timestamp(self.holds.get().saturating_add(self.lag_max_ms?)))
    }
}

/// With what a standby became a primary.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Promotion {
    /// When.
    pub at: Timestamp,
    /// Whose place it took.
    pub from: ClusterId,
    /// Whether that one had stopped taking writes, so that nothing is missing.
    pub is_planned: bool,
    /// It had all that the other one acknowledged before this time; nothing if it never ended a round.
    pub holds: Option<Timestamp>,
    /// The last revision that it had of each keyspace.
    pub revisions: BTreeMap<String, Revision>,
}
