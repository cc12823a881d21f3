//! The keys as the system keyspace has them.
//!
//! Each version is a record with a random id, so a restore can add versions to a key of the same name.

use std::collections::BTreeMap;

use onefold_admin::{NamedKey, Secret};
use onefold_authz::revocation::{Revocation, RevocationList};
use onefold_files::encryption::KeyError;
use onefold_kv::{KeyValue, Kv, RangeRequest};
use onefold_records::schema;
use onefold_records::{Consistency, View};
use onefold_types::tagged::{self, Record};
use onefold_types::{Feature, Revision, Timestamp};
use serde::{Deserialize, Serialize};

pub(crate) const PREFIX: &str = schema::NAMED_KEYS.prefix;
const KEY: &str = "key";
const VERSIONS: &str = "versions/";

/// The record of a key.
pub(crate) fn key_of(name: &str) -> onefold_records::Record<KeyRecord> {
    schema::NAMED_KEYS.of().within(name).record(KEY)
}

/// The record of one of its versions.
pub(crate) fn version_of(name: &str, version: &str) -> onefold_records::Record<VersionRecord> {
    schema::NAMED_KEYS.of().within(name).record(format_args!("{VERSIONS}{version}"))
}

/// Where the record of a key is.
pub fn key_record(name: &str) -> String {
    key_of(name).key().to_owned()
}

/// Where the record of one of its versions is.
pub fn version_record(name: &str, version: &str) -> String {
    version_of(name, version).key().to_owned()
}

/// The version that the record of a key gives to new files; nothing if the record cannot be read.
pub fn current_version(record: &[u8]) -> Option<String> {
    tagged::decode::<KeyRecord>(record).ok().map(|key| key.current)
}

/// The record of a key as `onefold s3 kms disable` would leave it; nothing if the record cannot be read.
pub fn disabled(record: &[u8]) -> Option<Vec<u8>> {
    let key = tagged::decode::<KeyRecord>(record).ok()?;
    Some(tagged::encode(&KeyRecord { is_disabled: true, ..key }).to_vec())
}

/// What all records of a key begin with.
pub(crate) fn prefix_of(name: &str) -> String {
    format!("{PREFIX}{name}/")
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KeyRecord {
    /// The id of the version that new files get.
    pub(crate) current: String,
    pub(crate) is_disabled: bool,
}

impl Record for KeyRecord {
    const NAME: &'static str = "a named key";

    fn required(&self) -> Vec<Feature> {
        vec![Feature::NamedKeys]
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VersionRecord {
    pub(crate) created: Timestamp,
    /// The transit key that wraps the secret.
    #[serde(default)]
    pub(crate) vault_key: Option<String>,
    /// Vault's ciphertext; without a transit key, the secret itself in base 64.
    pub(crate) secret: Secret,
}

impl Record for VersionRecord {
    const NAME: &'static str = "a version of a named key";
}

/// All records of one name.
#[derive(Debug, Default)]
pub(crate) struct StoredKey {
    pub(crate) record: KeyRecord,
    /// Of the last change of `record`.
    pub(crate) revision: Revision,
    pub(crate) versions: BTreeMap<String, VersionRecord>,
    /// Why one of the records cannot be read.
    pub(crate) damage: Option<String>,
}

impl StoredKey {
    /// The transit key of the current version.
    pub(crate) fn vault_key(&self) -> Option<&String> {
        self.versions.get(&self.record.current)?.vault_key.as_ref()
    }

    pub(crate) fn describe(&self, name: &str) -> NamedKey {
        let mut described = NamedKey::default();
        described.name = name.to_owned();
        described.vault_key = self.vault_key().cloned();
        described.is_disabled = self.record.is_disabled;
        described.versions = self.versions.len() as u64;
        if let Some(current) = self.versions.get(&self.record.current) {
            described.rotated = current.created;
        }
        described
    }

    fn add(&mut self, kind: &str, stored: &KeyValue) -> Result<(), tagged::TaggedError> {
        if let Some(id) = kind.strip_prefix(VERSIONS) {
            self.versions.insert(id.to_owned(), tagged::decode(&stored.value)?);
        } else if kind == KEY {
            self.revision = stored.mod_revision;
            self.record = tagged::decode(&stored.value)?;
        }
        Ok(())
    }
}

/// Keys by name.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    pub(crate) by_name: BTreeMap<String, StoredKey>,
}

impl View for Keys {
    /// A replica that lags must not enable a key again.
    const CONSISTENCY: Consistency = Consistency::Linearizable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        let mut keys = Self::default();
        for stored in records {
            let path = String::from_utf8_lossy(&stored.key[PREFIX.len()..]);
            let Some((name, kind)) = path.split_once('/') else { continue };
            let key = keys.by_name.entry(name.to_owned()).or_default();
            if let Err(error) = key.add(kind, stored) {
                key.damage = Some(format!("the key {name}: {error}"));
            }
        }
        keys
    }
}

impl Keys {
    /// Reads the keys whose records begin with `prefix`, with every change that was acknowledged.
    pub(crate) async fn read(system: &dyn Kv, prefix: String) -> Result<Self, KeyError> {
        let found = system.range(RangeRequest::prefix(prefix)).await.map_err(unavailable)?;
        Ok(Self::decode(found.header.revision, &found.kvs))
    }

    /// Whether there is such a version, be its key enabled or not.
    pub(crate) fn has(&self, name: &str, version: &str) -> bool {
        self.by_name.get(name).is_some_and(|key| key.versions.contains_key(version))
    }

    /// A version of an enabled key, or its current one, with its id.
    pub(crate) fn usable<'a>(
        &'a self,
        name: &str,
        version: Option<&'a str>,
    ) -> Result<(&'a str, &'a VersionRecord), KeyError> {
        let absent = || match version {
            Some(_) => KeyError::Removed(name.to_owned()),
            None => KeyError::NotFound(name.to_owned()),
        };
        let key = self.by_name.get(name).ok_or_else(absent)?;
        if key.record.is_disabled {
            return Err(KeyError::Disabled(name.to_owned()));
        }
        let id = version.unwrap_or(&key.record.current);
        // Without its own record, nobody knows whether the key is disabled.
        let found = key.versions.get(id).filter(|_| !key.record.current.is_empty());
        let found =
            found.ok_or_else(|| key.damage.clone().map_or_else(absent, KeyError::Damaged))?;
        Ok((id, found))
    }
}

/// Whether an administrator has removed a version, by the cluster's list of revocations.
pub(crate) async fn was_removed(
    system: &dyn Kv,
    name: &str,
    version: &str,
) -> Result<bool, KeyError> {
    let table = schema::REVOCATIONS.of::<Revocation>();
    let stored = table.values(system, Consistency::Linearizable).await.map_err(unavailable)?;
    let mut list = RevocationList::default();
    for revocation in stored {
        list.add(revocation, 0);
    }
    Ok(list.named_keys().get(name).is_some_and(|removed| removed.iter().any(|id| id == version)))
}

pub(crate) fn unavailable(error: impl ToString) -> KeyError {
    KeyError::Unavailable(error.to_string())
}
