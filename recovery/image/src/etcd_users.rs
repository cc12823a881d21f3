//! The etcd users of a keyspace outlive it, so that a restore revives no user, password or right that was taken away.
//!
//! They are data of their keyspace, which the cluster's list of revocations knows nothing of. So the system keyspace
//! has a copy of them.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_kv::{Kv, Operation, StoreEntry, StoredAccounts};
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_records::Consistency::Linearizable;
use onefold_records::{Table, commit, schema};
use onefold_types::tagged::Record;
use onefold_types::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::pages::Entries;
use crate::{Cluster, Image, ImageError, Manifest, Part, Source};

const KEPT: Table<Kept> = schema::ETCD_USERS.of();

/// The number of deleted keyspaces whose users are kept. The oldest give way.
const DELETED_KEYSPACES_MAX: usize = 64;

/// The records of a keyspace's users and roles, and its switch of authentication.
pub(crate) type Accounts = BTreeMap<Bytes, Bytes>;

/// Says whether the cluster has a keyspace of this name.
type IsLive<'a> = &'a (dyn Fn(&str) -> bool + Sync);

#[derive(Serialize, Deserialize)]
struct Kept {
    as_of: Timestamp,
    accounts: Vec<(Bytes, Bytes)>,
    group: GroupId,
    /// How often that group had changed its accounts.
    revision: u64,
}

impl Record for Kept {
    const NAME: &'static str = "the etcd users of a keyspace";
}

/// Reads the users of a keyspace from an image and keeps them. They are at least at this `revision`.
pub(crate) async fn keep_present(
    cluster: &Cluster,
    keyspace: &KeyspaceRecord,
    revision: u64,
    is_live: IsLive<'_>,
) -> Result<(), ImageError> {
    let image = Image::look(cluster).await?;
    let as_of = image.manifest().taken;
    let accounts = enforced_in(&image, &keyspace.name).await;
    image.release().await;
    let Some(accounts) = accounts? else { return Ok(()) };
    let accounts = StoredAccounts { revision, records: Vec::from_iter(accounts) };
    keep_changed(cluster.system(), keyspace, accounts, as_of, is_live).await
}

/// Keeps the users of a keyspace, unless later ones are kept: the caller may be a leader that was deposed.
pub(crate) async fn keep_changed(
    system: &dyn Kv,
    keyspace: &KeyspaceRecord,
    accounts: StoredAccounts,
    as_of: Timestamp,
    is_live: IsLive<'_>,
) -> Result<(), ImageError> {
    let StoredAccounts { revision, records } = accounts;
    let kept = Kept { as_of, accounts: records, group: keyspace.group, revision };
    let record = KEPT.record(&keyspace.name);
    loop {
        let stored = record.get(system, Linearizable).await?;
        let former = stored.as_ref().and_then(|stored| stored.value.as_ref());
        if former.is_some_and(|former| former.group == kept.group && former.revision > revision) {
            return Ok(());
        }
        let mut writes = vec![record.put(&kept)];
        if stored.is_none() {
            writes.extend(eviction(system, is_live).await?);
        }
        let unchanged = stored.map_or(record.is_absent(), |stored| record.is_at(stored.revision));
        if commit(system, vec![unchanged], writes).await? {
            return Ok(());
        }
    }
}

/// The removal of the oldest record of a deleted keyspace, if there are too many of those.
async fn eviction(system: &dyn Kv, is_live: IsLive<'_>) -> Result<Option<Operation>, ImageError> {
    let mut deleted = KEPT.list(system, Linearizable).await?;
    deleted.retain(|stored| !is_live(KEPT.name_of(stored)));
    if deleted.len() < DELETED_KEYSPACES_MAX {
        return Ok(None);
    }
    let oldest = deleted.iter().min_by_key(|stored| stored.revision);
    Ok(oldest.map(|oldest| KEPT.record(KEPT.name_of(oldest)).delete()))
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
    let later = kept.filter(|kept| is_inherited || kept.as_of >= backup.taken);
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
