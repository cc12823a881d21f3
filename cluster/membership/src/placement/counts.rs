//! The numbers of replicas that operators have chosen for keyspaces, or by the codes of buckets.
//!
//! ```text
//! replicas/<keyspace>   the number, as text
//! parity                the most parity fragments of any bucket's code, as the controller has last found it
//! ```
//!
//! The former stand beside the catalog because they belong to the keyspace and not to its nodes: backups and a
//! standby carry them along.

use std::sync::Arc;

use onefold_admin::{REPLICA_COUNTS, SetKeyspaceReplicas};
use onefold_kv::{DeleteRangeRequest, KeyValue, Kv, KvError, PutRequest, RangeRequest};
use onefold_node_core::catalog::{DEFAULT_NAME, change};
use onefold_node_core::grants::is_reserved;
use onefold_node_core::placement::ChosenReplicas;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;

use super::Placement;
use super::keyspaces::CatalogError;
use crate::level::unavailable;
use crate::member::Membership;

const PREFIX: &str = "replicas/";
const PARITY_KEY: &str = "parity";

/// What was chosen, by this node's replica; nothing while the cluster's level fixes the numbers.
pub(super) async fn read(
    member: &Membership,
    namespace: Option<u8>,
) -> Result<Option<ChosenReplicas>, KvError> {
    if !member.level.has(Feature::ReplicaCounts) {
        return Ok(None);
    }
    let request = RangeRequest { serializable: true, ..RangeRequest::prefix(PREFIX) };
    let found = member.system.range(request).await?;
    let decode = |record: &KeyValue| {
        let name = str::from_utf8(&record.key[PREFIX.len()..]).ok()?;
        let count = str::from_utf8(&record.value).ok()?.parse().ok()?;
        Some((name.to_owned(), count))
    };
    let keyspaces = found.kvs.iter().filter_map(decode).collect();
    Ok(Some(ChosenReplicas { namespace, parity: read_parity(member).await?, keyspaces }))
}

async fn read_parity(member: &Membership) -> Result<usize, KvError> {
    let request = RangeRequest { serializable: true, ..RangeRequest::key(PARITY_KEY) };
    let found = member.system.range(request).await?;
    let decode = |record: &KeyValue| str::from_utf8(&record.value).ok()?.parse().ok();
    Ok(found.kvs.first().and_then(decode).unwrap_or(0))
}

/// Records it, so that a new controller gives up no replica while a group cannot be asked.
pub(super) async fn write_parity(member: &Membership, parity: usize) -> Result<(), KvError> {
    member.system.put(PutRequest::new(PARITY_KEY, parity.to_string())).await.map(drop)
}

/// Forgets the number of a keyspace that is deleted, so that the next one of its name does not inherit it.
pub(super) async fn forget(member: &Membership, name: &str) -> Result<(), RemoteError> {
    let request = DeleteRangeRequest::key(format!("{PREFIX}{name}"));
    member.system.delete_range(request).await.map(drop).map_err(unavailable)
}

pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    router.answer(SetKeyspaceReplicas, placement, async |placement, (name, count)| {
        placement.local.check_writable().await?;
        set(&placement.member, &name, count).await
    });
}

async fn set(member: &Membership, name: &str, count: u8) -> Result<(), RemoteError> {
    if !REPLICA_COUNTS.contains(&count) {
        let reason = format!("a keyspace has 3, 5, 7 or 9 replicas, not {count}");
        return Err(RemoteError::new(RemoteCode::Invalid, reason));
    }
    if name == DEFAULT_NAME || is_reserved(name) {
        let reason =
            format!("{name:?} is the cluster's own, and its number of replicas cannot be chosen");
        return Err(RemoteError::new(RemoteCode::Invalid, reason));
    }
    member.level.require(Feature::ReplicaCounts, "choosing the number of replicas").await?;
    let catalog = member.catalog.read().await?;
    change::serving(&catalog, name).map_err(CatalogError::Refused)?;
    let request = PutRequest::new(format!("{PREFIX}{name}"), count.to_string());
    member.system.put(request).await.map(drop).map_err(unavailable)
}
