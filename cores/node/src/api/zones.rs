//! What operators say about zones, and what they are told.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use onefold_types::NodeId;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

/// What can have preferred zones. New variants go last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ZoneSubject {
    /// All that has no preference of its own.
    Cluster,
    /// The leader of a keyspace.
    Keyspace(String),
    /// The leader of the namespace group that has a bucket.
    Bucket(String),
    /// The primary of a service.
    Service(String),
}

impl ZoneSubject {
    /// The subject that is [displayed](fmt::Display) so.
    pub fn parse(text: &str) -> Option<Self> {
        match text.split_once('/') {
            None if text == "cluster" => Some(Self::Cluster),
            Some(("keyspace", name)) => Some(Self::Keyspace(name.to_owned())),
            Some(("bucket", name)) => Some(Self::Bucket(name.to_owned())),
            Some(("service", name)) => Some(Self::Service(name.to_owned())),
            _ => None,
        }
    }
}

/// `cluster`, or as `keyspace/NAME`. Preferences are stored under this name.
impl fmt::Display for ZoneSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Keyspace(name) => write!(f, "keyspace/{name}"),
            Self::Bucket(name) => write!(f, "bucket/{name}"),
            Self::Service(name) => write!(f, "service/{name}"),
        }
    }
}

/// All that operators have said about zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ZoneRules {
    /// The zone whose nodes only vote.
    pub tie_breaker: Option<String>,
    /// The zones of each subject, the best first.
    pub preferred: BTreeMap<ZoneSubject, Vec<String>>,
}

impl Record for ZoneRules {
    const NAME: &'static str = "the rules of zones";
}

impl ZoneRules {
    /// The zones that hold for a subject: its own, or else the cluster's.
    pub fn zones_of(&self, subject: &ZoneSubject) -> &[String] {
        let own = self.preferred.get(subject);
        own.or_else(|| self.preferred.get(&ZoneSubject::Cluster)).map_or(&[], Vec::as_slice)
    }
}

/// A group or a service that is not led from where an operator wants it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MisplacedLeader {
    /// What it is called in a sentence.
    pub name: String,
    /// Who leads it.
    pub leader: NodeId,
    /// The zone that should.
    pub preferred: String,
    /// Why it does not.
    pub reason: String,
}
