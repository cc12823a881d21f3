//! The records of the system keyspace in an image. The [`schema`] says which those are.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_kv::{Kv, RangeRequest};
use onefold_records::schema::{self, Fate};
use onefold_types::{Revision, Timestamp};
use serde::{Deserialize, Serialize};

use crate::pages::Entries;
use crate::{ImageError, Missing, Part, Source};

/// What the keys of jobs and of services begin with, one for each.
pub(crate) const WORK: [&str; 2] = [schema::JOB_SPECS.prefix, schema::SERVICE_ENTRIES.prefix];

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
    let is_live = schema::fate_of(key) == Some(Fate::Live);
    let prefix = if is_live { schema::HELD.prefix } else { "" };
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
    let found = system.range(RangeRequest::key(schema::LOSS.key)).await?;
    let notice = found.kvs.first().filter(|notice| notice.mod_revision > revision);
    Ok(notice.map(|notice| String::from_utf8_lossy(&notice.value).into_owned()))
}

/// What images need of a standby's state.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StandbyState {
    uncopied: Missing,
    holds: Option<Moment>,
}

#[derive(Deserialize)]
struct Moment {
    /// By the primary's clock.
    there: Timestamp,
}

async fn standby_state(system: &dyn Kv) -> Result<StandbyState, ImageError> {
    let key = schema::STANDBY_STATE.key;
    let found = system.range(RangeRequest::key(key)).await?;
    let Some(record) = found.kvs.first() else { return Ok(StandbyState::default()) };
    serde_json::from_slice(&record.value)
        .map_err(|error| ImageError::Refused(format!("the record {key} cannot be read: {error}")))
}

/// The moment of its primary that a standby has copied last.
pub(crate) async fn copied_until(system: &dyn Kv) -> Result<Option<Timestamp>, ImageError> {
    Ok(standby_state(system).await?.holds.map(|moment| moment.there))
}

/// The files that a standby's last round has left out.
pub(crate) async fn uncopied(system: &dyn Kv) -> Result<Missing, ImageError> {
    let mut uncopied = standby_state(system).await?.uncopied;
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
    let carried = schema::carried();
    let mut records = BTreeMap::new();
    while let Some((key, value)) = entries.take().await? {
        if !is_among(&key, &carried) {
            return Err(ImageError::Damaged(
                "it has a record that belongs to a cluster's nodes".to_owned(),
            ));
        }
        records.insert(key, value);
    }
    Ok(records)
}
