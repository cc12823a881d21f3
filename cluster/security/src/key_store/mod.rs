//! Reading access keys. No S3 request asks the system keyspace for a key that this node's copy has.

pub(crate) mod record;
mod uses;

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::{NewS3Key, S3Account, S3Key, S3KeyDetails, S3KeyDetailsList, S3KeyName};
use onefold_authz::s3::{Policy, Requester};
use onefold_kv::{KeyValue, Kv, KvError};
use onefold_records::Consistency::{self, Linearizable};
use onefold_records::{Record, View, WatchedCopy, commit, schema};
use onefold_s3::{Account, ObjectOwnership, Secret};
use onefold_types::Revision;
use parking_lot::Mutex;

use self::record::{KEYS, KeyError, KeyUser, StoredKey, USES, draw};
use self::uses::Use;
use crate::directory::Directory;

const OWNERSHIP: Record<String> = schema::OBJECT_OWNERSHIP.of();
const FIRST_KEY: Record<String> = schema::FIRST_ACCESS_KEY.of();

/// The records of all keys, by access key; none for one that is damaged.
#[derive(Default)]
struct KeyCache(BTreeMap<String, Option<StoredKey>>);

impl View for KeyCache {
    /// Objects can be read while the system group has no majority.
    const CONSISTENCY: Consistency = Consistency::Serializable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        let stored = records.iter().filter_map(|record| KEYS.decode(record));
        Self(stored.map(|stored| (KEYS.name_of(&stored).to_owned(), stored.value)).collect())
    }
}

/// The cluster's access keys.
#[derive(Clone)]
pub struct S3Keys {
    kv: Arc<dyn Kv>,
    cache: Arc<WatchedCopy<KeyCache>>,
    /// Only of keys that the copy has.
    uses: Arc<Mutex<BTreeMap<String, Use>>>,
}

impl S3Keys {
    /// Keys kept in `kv`, the system keyspace.
    pub fn new(kv: Arc<dyn Kv>) -> Self {
        let cache = Arc::new(WatchedCopy::new(schema::ACCESS_KEYS.prefix));
        Self { kv, cache, uses: Arc::default() }
    }

    /// Renews this node's copy.
    pub(crate) async fn load(&self, consistency: Consistency) -> Result<(), KvError> {
        self.load_from(&*self.kv, consistency).await
    }

    /// Reads the keys into this node's copy through `system`, which may be another node's replica.
    pub(crate) async fn load_from(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<(), KvError> {
        self.cache.load(system, consistency).await.map(drop)
    }

    /// Keeps that copy current. Never ends.
    pub(crate) async fn follow(&self, worker: &onefold_worker::Worker) {
        self.cache.follow(&*self.kv, worker).await;
    }

    /// The keys that have users.
    pub(crate) async fn of_users(&self) -> Result<BTreeMap<String, KeyUser>, KeyError> {
        Ok(self
            .all()
            .await?
            .into_iter()
            .filter_map(|(access_key, stored)| Some((access_key, stored.user?)))
            .collect())
    }

    /// Whether a key has been rotated, and it or one of its successors is still there.
    pub(crate) async fn is_rotated(&self, access_key: &str) -> Result<bool, KeyError> {
        Ok(self.all().await?.iter().any(|(name, key)| {
            key.acts_as.as_deref() == Some(access_key)
                || name == access_key && key.expires_s.is_some()
        }))
    }

    /// The other keys that act as this one does, with their names.
    pub(crate) async fn successors(
        &self,
        access_key: &str,
    ) -> Result<Vec<(String, StoredKey)>, KeyError> {
        let mut all = self.all().await?;
        let own = all.iter().find(|(name, _)| name == access_key);
        let first =
            own.and_then(|(_, key)| key.acts_as.as_deref()).unwrap_or(access_key).to_owned();
        all.retain(|(name, key)| name != access_key && key.acts_as.as_ref() == Some(&first));
        Ok(all)
    }

    /// Creates the cluster's first key, once in its life; `None` when that was done before or there
    /// are keys.
    ///
    /// # Errors
    /// When the keyspace does not answer.
    pub async fn create_first(&self) -> Result<Option<S3Key>, KeyError> {
        if !self.list().await?.is_empty() {
            return Ok(None);
        }
        let key = draw(NewS3Key::default())?;
        let stored = StoredKey::default().with_secret(key.secret_key.clone());
        let writes =
            vec![FIRST_KEY.put(&key.access_key), KEYS.record(&key.access_key).put(&stored)];
        let is_first = commit(&*self.kv, vec![FIRST_KEY.is_absent()], writes).await?;
        Ok(is_first.then_some(key))
    }

    /// The keys, without their secrets.
    ///
    /// # Errors
    /// When the keyspace does not answer or a key is damaged.
    pub(crate) async fn list(&self) -> Result<Vec<S3KeyName>, KeyError> {
        let name = |(access_key, stored)| {
            let StoredKey { loopback_only, policy, .. } = stored;
            S3KeyName { access_key, loopback_only, policy }
        };
        Ok(self.all().await?.into_iter().map(name).collect())
    }

    /// The names, dates and last uses of the keys.
    pub(crate) async fn details(&self) -> Result<S3KeyDetailsList, KeyError> {
        let uses = USES.list(&*self.kv, Linearizable).await?;
        let uses =
            BTreeMap::from_iter(uses.iter().map(|stored| (USES.name_of(stored), stored.value)));
        let mut list = S3KeyDetailsList::default();
        for (access_key, stored) in self.all().await? {
            let written_s = uses.get(access_key.as_str()).copied().flatten();
            let seen_s = self.uses.lock().get(&access_key).map(|seen| seen.last_s);
            let mut details = S3KeyDetails::default();
            // An earlier use was one of another secret.
            details.last_used_s =
                written_s.max(seen_s).filter(|used_s| Some(*used_s) >= stored.created_s);
            details.name = stored.name;
            details.created_s = stored.created_s;
            details.expires_s = stored.expires_s;
            details.acts_as = stored.acts_as;
            details.made_for = stored.user.map(|(name, _)| name);
            list.keys.insert(access_key, details);
        }
        Ok(list)
    }

    /// The accounts, by name.
    ///
    /// # Errors
    /// As for [`list`](Self::list).
    pub(crate) async fn accounts(&self) -> Result<Vec<S3Account>, KeyError> {
        let mut accounts = BTreeMap::from([(Account::default(), Vec::new())]);
        for (access_key, stored) in self.all().await? {
            accounts.entry(stored.account(&access_key)?).or_default().push(access_key);
        }
        let accounts = accounts.into_iter().map(|(account, access_keys)| S3Account {
            name: account.name().to_owned(),
            canonical_id: account.canonical_id(),
            access_keys,
        });
        Ok(accounts.collect())
    }

    /// Sets, if one is given, the object ownership of new buckets; answers the one that holds.
    ///
    /// # Errors
    /// When there is none of that name or the keyspace does not answer.
    pub(crate) async fn set_object_ownership(
        &self,
        name: Option<&str>,
    ) -> Result<String, KeyError> {
        if let Some(name) = name {
            let ownership = ObjectOwnership::named(name);
            let ownership = ownership.map_err(|error| KeyError::Invalid(error.to_string()))?;
            OWNERSHIP.set(&*self.kv, &ownership.name().to_owned()).await?;
        }
        Ok(self.usual_ownership().await?.name().to_owned())
    }

    pub(crate) async fn usual_ownership(&self) -> Result<ObjectOwnership, KeyError> {
        let Some(stored) = OWNERSHIP.get(&*self.kv, Linearizable).await? else {
            return Ok(ObjectOwnership::default());
        };
        let name = stored.value.unwrap_or_default();
        ObjectOwnership::named(&name).map_err(|error| KeyError::Invalid(error.to_string()))
    }

    async fn all(&self) -> Result<Vec<(String, StoredKey)>, KeyError> {
        let mut all = Vec::new();
        for stored in KEYS.list(&*self.kv, Linearizable).await? {
            let access_key = KEYS.name_of(&stored).to_owned();
            let key = sound(&access_key, stored.value)?;
            all.push((access_key, key));
        }
        Ok(all)
    }

    /// A key that works.
    pub(crate) async fn stored(&self, access_key: &str) -> Result<Option<StoredKey>, KeyError> {
        // Nearly every request names a key that this node's copy has; only for one that it lacks is it worth
        // asking whether there is a later state.
        let found = match self.cache.with(|cache| cache.0.get(access_key).cloned()) {
            None => KEYS
                .record(access_key)
                .get(&*self.kv, Linearizable)
                .await?
                .map(|stored| stored.value),
            cached => cached,
        };
        let key = found.map(|value| sound(access_key, value)).transpose()?;
        Ok(key.filter(|key| !key.has_expired()))
    }

    /// Whether a request with this key is refused if it has a session token.
    pub(crate) async fn refuses_tokens(&self, access_key: &str) -> Result<bool, KeyError> {
        Ok(self.stored(access_key).await?.is_none_or(|stored| stored.refuses_tokens))
    }

    /// The keys in this node's copy whose overlap has ended.
    pub(crate) fn expired(&self) -> Vec<String> {
        let cache = self.cache.get();
        let expired =
            cache.0.iter().filter(|(_, key)| key.as_ref().is_some_and(StoredKey::has_expired));
        expired.map(|(access_key, _)| access_key.clone()).collect()
    }

    /// Whether policies know a key without a user by this name.
    pub(crate) fn has_principal(&self, name: &str) -> bool {
        let is_meant = |(access_key, stored): (&String, &Option<StoredKey>)| {
            let stored = stored.as_ref().filter(|stored| stored.user.is_none());
            stored.is_some_and(|stored| stored.acts_as.as_ref().unwrap_or(access_key) == name)
        };
        self.cache.with(|cache| cache.0.iter().any(is_meant))
    }

    /// The holder of each key in this node's copy. A key that is damaged, or whose user is gone, opens nothing.
    pub(crate) fn holders(&self, directory: &Directory) -> Vec<Requester> {
        let holder = |(access_key, stored): (&String, &Option<StoredKey>)| {
            let stored = stored.as_ref()?;
            let policy = stored.policy.as_deref().map(Policy::of_key).transpose().ok()?;
            let holder = match &stored.user {
                Some((name, number)) => Requester::of_user(
                    directory.permissions_when_signed_in(directory.find(name, *number)?)?,
                ),
                None => Requester {
                    access_key: Some(stored.acts_as.as_ref().unwrap_or(access_key).clone()),
                    account: Some(stored.account(access_key).ok()?),
                    ..Requester::default()
                },
            };
            Some(Requester { policy: policy.map(Arc::new), ..holder })
        };
        self.cache.get().0.iter().filter_map(holder).collect()
    }

    /// What belongs to a key, and whose it is.
    pub(crate) async fn secret(
        &self,
        access_key: &str,
    ) -> Result<Option<(Secret, Option<KeyUser>)>, KeyError> {
        let Some(stored) = self.stored(access_key).await? else { return Ok(None) };
        let account = stored.account(access_key)?;
        let secret = Secret::new(stored.secret_key, stored.loopback_only).with_account(account);
        Ok(Some((secret.with_policy(stored.policy).with_principal(stored.acts_as), stored.user)))
    }
}

fn sound(access_key: &str, value: Option<StoredKey>) -> Result<StoredKey, KeyError> {
    value.ok_or_else(|| KeyError::Damaged { access_key: access_key.to_owned() })
}
