//! The etcd users of a keyspace outlive it, so that a restore revives no user, password or right that was taken away.
//!
//! They are data of their keyspace, which the cluster's list of revocations knows nothing of.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_kv::StoreEntry;
use onefold_records::Consistency::Linearizable;
use onefold_records::{Table, commit, schema};
use onefold_types::Timestamp;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use crate::pages::Entries;
use crate::{Cluster, Image, ImageError, Manifest, Part, Source};

const KEPT: Table<Kept> = schema::DELETED_ETCD_USERS.of();

/// The number of deleted keyspaces whose users are kept. The oldest give way.
const KEYSPACES_MAX: usize = 64;

/// The records of a keyspace's users and roles, and its switch of authentication.
pub(crate) type Accounts = BTreeMap<Bytes, Bytes>;

#[derive(Serialize, Deserialize)]
struct Kept {
    deleted: Timestamp,
    accounts: Vec<(Bytes, Bytes)>,
}

impl Record for Kept {
    const NAME: &'static str = "the users of a deleted keyspace";
}

/// Keeps the users of a keyspace that is about to be deleted, if it requires authentication.
///
/// # Errors
/// When a group has no leader, or the users do not fit into one record.
pub async fn keep(cluster: &Cluster, keyspace: &str) -> Result<(), ImageError> {
    let image = Image::look(cluster).await?;
    let deleted = image.manifest().taken;
    let accounts = enforced_in(&image, keyspace).await;
    image.release().await;
    let Some(accounts) = accounts? else { return Ok(()) };

    let mut others = KEPT.list(cluster.system(), Linearizable).await?;
    others.retain(|other| KEPT.name_of(other) != keyspace);
    let mut writes = Vec::new();
    if others.len() >= KEYSPACES_MAX {
        let oldest = others.iter().min_by_key(|other| other.revision);
        writes.extend(oldest.map(|oldest| KEPT.record(KEPT.name_of(oldest)).delete()));
    }
    writes.push(KEPT.record(keyspace).put(&Kept { deleted, accounts: Vec::from_iter(accounts) }));
    commit(cluster.system(), Vec::new(), writes).await?;
    Ok(())
}

/// The users that a keyspace of a backup has had since, if the target of the restore knows them.
pub(crate) async fn later_than(
    backup: &Manifest,
    keyspace: &str,
    cluster: &Cluster,
    target: &Image,
) -> Result<Option<Accounts>, ImageError> {
    let is_inherited = target.origin().await?.is_some_and(|origin| origin.includes(backup));
    if !is_inherited && !target.has_in_its_past(backup).await? {
        return Ok(None);
    }
    // A copy is what an unfinished restore has left.
    let is_live = target.manifest().keyspace(keyspace).is_some_and(|live| !live.head.is_copy);
    if is_live && let Some(accounts) = enforced_in(target, keyspace).await? {
        return Ok(Some(accounts));
    }
    let kept = KEPT.record(keyspace).value(cluster.system(), Linearizable).await?;
    let later = kept.filter(|kept| is_inherited || kept.deleted >= backup.taken);
    Ok(later.map(|kept| Accounts::from_iter(kept.accounts)))
}

/// The accounts of a keyspace, unless it lets everybody in.
async fn enforced_in(image: &Image, keyspace: &str) -> Result<Option<Accounts>, ImageError> {
    let Some(found) = image.manifest().keyspace(keyspace) else { return Ok(None) };
    let part = Part::Keyspace(keyspace.to_owned());
    let mut entries =
        Entries::<StoreEntry>::new(Some(image.pages_since(&part, found.head.revision)));
    let mut accounts = Accounts::new();
    let mut is_enforced = false;
    while let Some(entry) = entries.take().await? {
        is_enforced |= entry.enables_authentication();
        let StoreEntry::Account(key, value) = entry else { break };
        accounts.insert(key, value);
    }
    Ok(is_enforced.then_some(accounts))
}
