//! The numbers of replicas that operators have chosen for keyspaces, or by the codes of buckets.
//!
//! The former stand beside the catalog because they belong to the keyspace and not to its nodes: backups and a
//! standby carry them along.
//!
//! While a record is damaged, its groups keep the replicas that they have.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::{REPLICA_COUNTS, SetKeyspaceReplicas};
use onefold_kv::KvError;
use onefold_node_core::catalog::{DEFAULT_NAME, change};
use onefold_node_core::grants::is_reserved;
use onefold_node_core::placement::{ChosenReplicas, World};
use onefold_records::Consistency::Serializable;
use onefold_records::{Record, Stored, Table, schema};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;

use super::Placement;
use super::keyspaces::CatalogError;
use crate::damaged::DamagedRecord;
use crate::level::unavailable;
use crate::member::Membership;

const COUNTS: Table<u8> = schema::REPLICA_COUNTS.of();
const PARITY: Record<usize> = schema::PARITY.of();

/// What was chosen, by this node's replica; nothing while the cluster's level fixes the numbers.
///
/// Records that cannot be read are added to `damaged`. Their numbers stay as they were `before`, since the number of
/// a group's nodes is higher while a replica moves.
pub(super) async fn read(
    member: &Membership,
    namespace: Option<u8>,
    world: &World,
    before: Option<&ChosenReplicas>,
    damaged: &mut Vec<DamagedRecord>,
) -> Result<Option<ChosenReplicas>, KvError> {
    if !member.level.has(Feature::ReplicaCounts) {
        return Ok(None);
    }
    let counts = COUNTS.list(&member.system, Serializable).await?;
    let parity = PARITY.get(&member.system, Serializable).await?;

    let catalog = member.catalog.get();
    let present = |name: &str| {
        let keyspace = catalog.keyspaces().find(|keyspace| keyspace.name == name)?;
        let chosen = before.and_then(|before| before.keyspaces.get(name).copied());
        let holders = world.placed.get(&keyspace.group).unwrap_or(&keyspace.members);
        Some(chosen.unwrap_or_else(|| count_for(holders.len())))
    };
    let keyspaces = of_keyspaces(&counts, present, damaged);
    let parity = match parity.map(|record| record.value) {
        None => 0,
        Some(Some(parity)) => parity,
        Some(None) => {
            let remedy = "it is written anew when all groups of the namespace have answered";
            damaged.push(DamagedRecord::new(schema::PARITY.key, remedy));
            before.map_or_else(|| parity_survived(world), |before| before.parity)
        }
    };
    Ok(Some(ChosenReplicas { namespace, parity, keyspaces }))
}

/// `present` gives the number that stands in for a damaged one, unless there is no such keyspace.
fn of_keyspaces(
    records: &[Stored<u8>],
    present: impl Fn(&str) -> Option<u8>,
    damaged: &mut Vec<DamagedRecord>,
) -> BTreeMap<String, u8> {
    let mut counts = BTreeMap::new();
    for record in records {
        let name = COUNTS.name_of(record).to_owned();
        let stored = record.value.filter(|count| REPLICA_COUNTS.contains(count));
        if let Some(count) = stored {
            counts.insert(name, count);
        } else if let Some(count) = present(&name) {
            let remedy = "choose the number anew with `onefold kv keyspace set NAME --replicas N`";
            damaged.push(DamagedRecord::new(&record.key, remedy));
            counts.insert(name, count);
        }
    }
    counts
}

/// The least number that can be chosen and takes no replica from so many nodes, or else the greatest.
fn count_for(holders: usize) -> u8 {
    let [.., greatest] = REPLICA_COUNTS;
    REPLICA_COUNTS.into_iter().find(|count| usize::from(*count) >= holders).unwrap_or(greatest)
}

/// The parity that the voters of the cluster's own groups and of the namespace are enough for.
fn parity_survived(world: &World) -> usize {
    let groups = world.groups.iter().filter(|view| !view.group.is_keyspace());
    let voters = groups.map(|view| view.members.voters.len()).max();
    voters.unwrap_or(0) / 2
}

/// Records it, so that a new controller gives up no replica while a group cannot be asked.
pub(super) async fn write_parity(member: &Membership, parity: usize) -> Result<(), KvError> {
    PARITY.set(&member.system, &parity).await
}

/// Forgets the number of a keyspace that is deleted, so that the next one of its name does not inherit it.
pub(super) async fn forget(member: &Membership, name: &str) -> Result<(), RemoteError> {
    COUNTS.record(name).remove(&member.system).await.map(drop).map_err(unavailable)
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
    COUNTS.record(name).set(&member.system, &count).await.map_err(unavailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keyspace_whose_number_is_damaged_keeps_its_replicas() {
        let stored = [("sound", Some(5)), ("text", None), ("zero", Some(0)), ("deleted", None)];
        let records = stored.map(|(name, value)| Stored {
            key: COUNTS.record(name).key().to_owned(),
            revision: Default::default(),
            value,
        });
        let mut damaged = Vec::new();
        let present = |name: &str| (name != "deleted").then_some(7_u8);
        let counts = of_keyspaces(&records, present, &mut damaged);
        let expected = [("sound", 5_u8), ("text", 7), ("zero", 7)];
        assert_eq!(counts, BTreeMap::from(expected.map(|(name, count)| (name.to_owned(), count))));
        let keys: Vec<&str> = damaged.iter().map(|record| record.key.as_str()).collect();
        assert_eq!(keys, ["replicas/text", "replicas/zero"]);
        assert_eq!([1, 3, 4, 5, 9, 10].map(count_for), [3, 3, 5, 5, 9, 9]);
    }
}
