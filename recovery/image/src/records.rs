//! Which keys of the system keyspace an image has, and those that loads keep there.
//!
//! An image has what belongs to users. Nodes, placement, tokens, elections and schedules stay with their cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_kv::{Kv, RangeRequest};
use onefold_membership::placement::losses::LOSS_KEY;
use onefold_types::Revision;
use serde::{Deserialize, Serialize};

use crate::pages::Entries;
use crate::{ImageError, Missing, Part, Source};

/// What the keys that an image has begin with, ascending.
pub const CARRIED: [&str; 13] = [
    "mapreduce/active/",
    "mapreduce/done/",
    "mapreduce/garbage/",
    "mapreduce/next",
    "mapreduce/plan/",
    "mapreduce/spec/",
    "mapreduce/split/",
    "mapreduce/state/",
    "mapreduce/token/",
    REPLICAS,
    "s3/",
    "security/user",
    "services/",
];

/// Those of them that nodes act on. In a cluster that is closed they lie under [`HELD`], so that nothing runs.
pub const LIVE: [&str; 3] = ["mapreduce/active/", "mapreduce/garbage/", "services/"];

/// In front of keys that are held back. Less than all that are carried.
pub const HELD: &str = "image/held/";

/// Exists, with an [`Unfinished`], while the cluster is being loaded.
pub const UNFINISHED: &str = "image/unfinished";

/// Its revisions are the epochs of loaders.
pub const EPOCH: &str = "image/epoch";

/// Exists while the cluster follows another one.
pub const ORDER: &str = "standby/order";

/// How far a standby is, as JSON.
pub const STATE: &str = "standby/state";

/// Written before groups are revived in place, with the numbers of the lost nodes as text. It tells standbys that
/// what the cluster lacks afterwards may not have been deleted.
pub const REVIVAL: &str = "cluster/revival";

/// In front of the time of an image that was backed up. A cluster that was set back to before the image lacks the key.
pub(crate) const TAKEN: &str = "image/taken/";

/// What the keys of jobs and of services begin with, one for each.
pub const WORK: [&str; 2] = ["mapreduce/spec/", SERVICES];

/// What is deployed.
pub const SERVICES: &str = "services/entry/";

/// Who serves a service.
pub const VIEWS: &str = "services/view/";

/// In front of a keyspace's name: the number of replicas that was chosen for it.
pub(crate) const REPLICAS: &str = "replicas/";
pub(crate) const USERS: &str = "security/users/";
pub(crate) const COORDINATOR: &str = "mapreduce/coordinator";

/// What a load has left to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unfinished {
    /// A restore fills the cluster.
    Restore,
    /// A restore has filled it, and opens it.
    Opening,
    /// It is filled as a standby.
    Copy,
    /// It has all steps from one moment to the next, and takes them.
    Round,
}

/// Whether a key begins with one of some prefixes.
pub fn is_among(key: &[u8], prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
}

/// Where a key lies in a cluster that is closed.
pub(crate) fn held(key: &[u8]) -> Bytes {
    let prefix = if is_among(key, &LIVE) { HELD } else { "" };
    [prefix.as_bytes(), key].concat().into()
}

/// Names the last lost group that a cluster has given up or deleted after a revision of its system keyspace.
///
/// # Errors
/// When the system keyspace does not answer.
pub async fn given_up_since(
    system: &dyn Kv,
    revision: Revision,
) -> Result<Option<String>, ImageError> {
    let found = system.range(RangeRequest::key(LOSS_KEY)).await?;
    let notice = found.kvs.first().filter(|notice| notice.mod_revision > revision);
    Ok(notice.map(|notice| String::from_utf8_lossy(&notice.value).into_owned()))
}

/// The files that a standby's last round has left out.
pub(crate) async fn uncopied(system: &dyn Kv) -> Result<Missing, ImageError> {
    #[derive(Deserialize)]
    struct StandbyState {
        #[serde(default)]
        uncopied: Missing,
    }
    let found = system.range(RangeRequest::key(STATE)).await?;
    let Some(record) = found.kvs.first() else { return Ok(Missing::default()) };
    let StandbyState { mut uncopied } = serde_json::from_slice(&record.value).map_err(|error| {
        ImageError::Refused(format!("the record {STATE} cannot be read: {error}"))
    })?;
    for item in &mut uncopied.items {
        item.reason.insert_str(0, "the standby had at most an earlier state of it: ");
    }
    Ok(uncopied)
}

/// All records of an image.
///
/// # Errors
/// When they cannot be read, or one is none that images have.
pub async fn read(source: &dyn Source) -> Result<BTreeMap<Bytes, Bytes>, ImageError> {
    let mut entries = Entries::<(Bytes, Bytes)>::new(Some(source.pages(&Part::Records)));
    let mut records = BTreeMap::new();
    while let Some((key, value)) = entries.take().await? {
        if !is_among(&key, &CARRIED) {
            return Err(ImageError::Damaged(
                "it has a record that belongs to a cluster's nodes".to_owned(),
            ));
        }
        records.insert(key, value);
    }
    Ok(records)
}
