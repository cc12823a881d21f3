//! Access keys of the S3 API, kept in the system keyspace.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use onefold_admin::{
    CreateAccountKey, CreateS3Key, ListS3Accounts, ListS3Keys, NewS3Key, RemoveS3Key, S3Account,
    S3Key, S3KeyName, SetObjectOwnership,
};
use onefold_authz::s3::{Policy, Requester};
use onefold_kv::{
    Compare, DeleteRangeRequest, Kv, KvError, Operation, PutRequest, RangeRequest, TxnRequest,
};
use onefold_records::schema;
use onefold_records::{Consistency, WatchedCopy};
use onefold_s3::{Account, ObjectOwnership, Secret, check_key_policy};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;
use rand::RngExt;
use serde::{Deserialize, Serialize};

use crate::directory::Directory;
use crate::key_cache::{KEY_PREFIX, KeyCache};
use crate::{AccessControl, propagated};

const OWNERSHIP_KEY: &str = schema::OBJECT_OWNERSHIP.key;

const ACCESS_KEY_CHARS: std::ops::RangeInclusive<usize> = 3..=128;
const SECRET_KEY_CHARS: std::ops::RangeInclusive<usize> = 8..=128;
const DRAWN_ACCESS_KEY_CHARS: usize = 20;
const DRAWN_SECRET_KEY_CHARS: usize = 40;

/// Why a key can't be created, listed or removed.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The name or the secret breaks a rule.
    #[error("{0}")]
    Invalid(String),
    /// A stored key is damaged.
    #[error("the stored access key {access_key:?} is damaged; create it again")]
    Damaged {
        /// The key.
        access_key: String,
    },
    /// The system keyspace does not answer.
    #[error(transparent)]
    Kv(#[from] KvError),
}

impl From<KeyError> for RemoteError {
    fn from(error: KeyError) -> Self {
        let code = match error {
            KeyError::Invalid(_) => RemoteCode::Invalid,
            KeyError::Damaged { .. } => RemoteCode::Internal,
            KeyError::Kv(_) => RemoteCode::Unavailable,
        };
        Self::new(code, error.to_string())
    }
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(CreateS3Key, control, async |control, new| {
        control.check_level_for(new.policy.as_deref()).await?;
        propagated(&control, control.keys.create(new)).await
    });
    router.answer(CreateAccountKey, control, async |control, new| {
        // A node that knows no accounts would take the key for one of the first.
        control.cluster.require_feature(Feature::Users, "a second account").await?;
        control.check_level_for(new.key.policy.as_deref()).await?;
        propagated(&control, control.keys.create_for(&new.account, new.key)).await
    });
    router.answer(ListS3Accounts, control, async |control, ()| Ok(control.keys.accounts().await?));
    router.answer(SetObjectOwnership, control, async |control, name| {
        Ok(control.keys.set_object_ownership(name.as_deref()).await?)
    });
    router.answer(ListS3Keys, control, async |control, ()| Ok(control.keys.list().await?));
    router.answer(RemoveS3Key, control, async |control, key| {
        propagated(&control, control.keys.remove(&key)).await
    });
}

/// An access key that a node's configuration declares: `ACCESS_KEY:SECRET`.
#[derive(Clone)]
pub struct DeclaredKey(S3Key);

impl DeclaredKey {
    /// Reads a declaration.
    ///
    /// # Errors
    /// When it breaks a rule; the error never shows the secret.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        let (access_key, secret_key) = text
            .split_once(':')
            .ok_or_else(|| KeyError::Invalid("write a key as ACCESS_KEY:SECRET".to_owned()))?;
        let (access_key, secret_key) = (Some(access_key.to_owned()), Some(secret_key.to_owned()));
        draw(NewS3Key { access_key, secret_key, ..NewS3Key::default() }).map(Self)
    }

    /// Creates the key. If it exists it gets this secret, and keeps its policy, account and user.
    ///
    /// # Errors
    /// When the keyspace does not answer, or the stored key is damaged.
    pub async fn create(&self, control: &AccessControl) -> Result<(), RemoteError> {
        let (keys, key) = (&control.keys, self.0.clone());
        keys.load(Consistency::Linearizable).await.map_err(KeyError::from)?;
        let request = match keys.stored(&key.access_key).await? {
            None => put_request(&Account::default(), None, &key),
            Some(stored) if stored.secret_key == key.secret_key => return Ok(()),
            Some(stored) => {
                let account = stored.account(&key.access_key)?;
                let StoredKey { loopback_only, policy, user, .. } = stored;
                put_request(&account, user, &S3Key { loopback_only, policy, ..key })
            }
        };
        propagated(control, async { keys.kv.put(request).await.map(drop).map_err(KeyError::from) })
            .await
    }
}

impl std::fmt::Debug for DeclaredKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("DeclaredKey").field(&self.0.access_key).finish()
    }
}

/// Name and number of the user whose key it is.
pub(crate) type KeyUser = (String, u64);

#[derive(Serialize, Deserialize)]
struct StoredKey {
    secret_key: String,
    loopback_only: bool,
    #[serde(default)]
    policy: Option<String>,
    /// Whose it is; the first account's without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<KeyUser>,
    /// False for a key that a release up to 0.3.0 has made: its clients may have been sending a session token.
    #[serde(default)]
    refuses_tokens: bool,
}

impl StoredKey {
    /// Whose it is.
    fn account(&self, access_key: &str) -> Result<Account, KeyError> {
        let named = self.account.as_deref().map(Account::named).transpose();
        let named = named.map_err(|_| KeyError::Damaged { access_key: access_key.to_owned() })?;
        Ok(named.unwrap_or_default())
    }
}

/// The cluster's access keys.
#[derive(Clone)]
pub struct S3Keys {
    kv: Arc<dyn Kv>,
    cache: Arc<WatchedCopy<KeyCache>>,
}

impl S3Keys {
    /// Keys kept in `kv`, the system keyspace.
    pub fn new(kv: Arc<dyn Kv>) -> Self {
        Self { kv, cache: Arc::new(WatchedCopy::new(KEY_PREFIX)) }
    }

    /// Renews this node's copy.
    pub(crate) async fn load(&self, consistency: Consistency) -> Result<(), KvError> {
        self.cache.load(&*self.kv, consistency).await.map(drop)
    }

    /// Keeps that copy current. Never ends.
    pub(crate) async fn follow(&self, worker: &onefold_worker::Worker) {
        self.cache.follow(&*self.kv, worker).await;
    }

    /// Creates a key, or replaces the one of that name.
    ///
    /// # Errors
    /// When a rule is broken or the keyspace does not answer.
    pub(crate) async fn create(&self, new: NewS3Key) -> Result<S3Key, KeyError> {
        self.put(&Account::default(), None, new).await
    }

    /// The same for a key of another account, which exists from then on.
    ///
    /// # Errors
    /// As for [`create`](Self::create).
    pub(crate) async fn create_for(&self, name: &str, new: NewS3Key) -> Result<S3Key, KeyError> {
        let account = Account::named(name).map_err(|error| KeyError::Invalid(error.to_string()))?;
        self.put(&account, None, new).await
    }

    /// The same for a key of a user.
    pub(crate) async fn create_for_user(
        &self,
        user: KeyUser,
        new: NewS3Key,
    ) -> Result<S3Key, KeyError> {
        self.put(&Account::default(), Some(user), new).await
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

    async fn put(
        &self,
        account: &Account,
        user: Option<KeyUser>,
        new: NewS3Key,
    ) -> Result<S3Key, KeyError> {
        let key = draw(new)?;
        self.kv.put(put_request(account, user, &key)).await?;
        Ok(key)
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
        let answer = self
            .kv
            .txn(TxnRequest {
                compare: vec![Compare::absent(schema::FIRST_ACCESS_KEY.key)],
                success: vec![
                    schema::FIRST_ACCESS_KEY.of().put(&key.access_key),
                    Operation::Put(put_request(&Account::default(), None, &key)),
                ],
                failure: Vec::new(),
            })
            .await?;
        Ok(answer.succeeded.then_some(key))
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
            self.kv.put(PutRequest::new(OWNERSHIP_KEY, ownership.name())).await?;
        }
        Ok(self.usual_ownership().await?.name().to_owned())
    }

    pub(crate) async fn usual_ownership(&self) -> Result<ObjectOwnership, KeyError> {
        let found = self.kv.range(RangeRequest::key(OWNERSHIP_KEY)).await?.kvs.into_iter().next();
        let Some(record) = found else { return Ok(ObjectOwnership::default()) };
        let name = String::from_utf8_lossy(&record.value);
        ObjectOwnership::named(&name).map_err(|error| KeyError::Invalid(error.to_string()))
    }

    async fn all(&self) -> Result<Vec<(String, StoredKey)>, KeyError> {
        let found = self.kv.range(RangeRequest::prefix(KEY_PREFIX)).await?;
        let read = |record: &onefold_kv::KeyValue| {
            let access_key = String::from_utf8_lossy(&record.key[KEY_PREFIX.len()..]).into_owned();
            let stored = parse(&access_key, &record.value)?;
            Ok((access_key, stored))
        };
        found.kvs.iter().map(read).collect()
    }

    /// Removes a key; says whether there was one.
    ///
    /// # Errors
    /// When the keyspace does not answer.
    pub(crate) async fn remove(&self, access_key: &str) -> Result<bool, KeyError> {
        let request = DeleteRangeRequest::key(format!("{KEY_PREFIX}{access_key}"));
        Ok(self.kv.delete_range(request).await?.deleted > 0)
    }

    async fn stored(&self, access_key: &str) -> Result<Option<StoredKey>, KeyError> {
        // Nearly every request names a key that this node's copy has; only for one that it lacks is it worth
        // asking whether there is a later state.
        let key = format!("{KEY_PREFIX}{access_key}");
        let found = match self.cache.with(|cache| cache.0.get(key.as_bytes()).cloned()) {
            None => self.kv.range(RangeRequest::key(key)).await?.kvs.pop().map(|it| it.value),
            cached => cached,
        };
        found.map(|value| parse(access_key, &value)).transpose()
    }

    /// Whether a request with this key is refused if it has a session token.
    pub(crate) async fn refuses_tokens(&self, access_key: &str) -> Result<bool, KeyError> {
        Ok(self.stored(access_key).await?.is_none_or(|stored| stored.refuses_tokens))
    }

    /// A key as it was created, and its user.
    pub(crate) async fn whole(
        &self,
        access_key: &str,
    ) -> Result<Option<(S3Key, Option<KeyUser>)>, KeyError> {
        Ok(self.stored(access_key).await?.map(
            |StoredKey { secret_key, loopback_only, policy, user, .. }| {
                (
                    S3Key { access_key: access_key.to_owned(), secret_key, loopback_only, policy },
                    user,
                )
            },
        ))
    }

    /// The holder of each key in this node's copy. A key that is damaged, or whose user is gone, opens nothing.
    pub(crate) fn holders(&self, directory: &Directory) -> Vec<Requester> {
        let holder = |(stored_key, value): (&Bytes, &Bytes)| {
            let access_key = str::from_utf8(&stored_key[KEY_PREFIX.len()..]).ok()?;
            let stored = parse(access_key, value).ok()?;
            let policy = stored.policy.as_deref().map(Policy::of_key).transpose().ok()?;
            let holder = match &stored.user {
                Some((name, number)) => Requester::of_user(
                    directory.permissions_when_signed_in(directory.find(name, *number)?)?,
                ),
                None => Requester {
                    access_key: Some(access_key.to_owned()),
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
        Ok(Some((secret.with_policy(stored.policy), stored.user)))
    }
}

fn put_request(account: &Account, user: Option<KeyUser>, key: &S3Key) -> PutRequest {
    let stored = StoredKey {
        secret_key: key.secret_key.clone(),
        loopback_only: key.loopback_only,
        policy: key.policy.clone(),
        user,
        refuses_tokens: true,
        account: (!account.is_first()).then(|| account.name().to_owned()),
    };
    let value = serde_json::to_vec(&stored).expect("plain data always serializes");
    PutRequest::new(format!("{KEY_PREFIX}{}", key.access_key), value)
}

fn parse(access_key: &str, value: &[u8]) -> Result<StoredKey, KeyError> {
    serde_json::from_slice(value)
        .map_err(|_| KeyError::Damaged { access_key: access_key.to_owned() })
}

/// Checks what was given and draws what was not.
fn draw(new: NewS3Key) -> Result<S3Key, KeyError> {
    let NewS3Key { access_key, secret_key, loopback_only, policy } = new;
    let access_key = access_key.unwrap_or_else(|| random_text(DRAWN_ACCESS_KEY_CHARS));
    let secret_key = secret_key.unwrap_or_else(|| random_text(DRAWN_SECRET_KEY_CHARS));
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.@+".contains(c);
    if !ACCESS_KEY_CHARS.contains(&access_key.len()) || !access_key.chars().all(plain) {
        return Err(KeyError::Invalid(format!(
            "{access_key:?} cannot be an access key: it needs 3 to 128 letters, digits or -_.@+"
        )));
    }
    let printable = secret_key.chars().all(|c| c.is_ascii_graphic());
    if !SECRET_KEY_CHARS.contains(&secret_key.len()) || !printable {
        return Err(KeyError::Invalid(
            "the secret key needs 8 to 128 printable ASCII characters".to_owned(),
        ));
    }
    if let Some(policy) = &policy {
        check_key_policy(policy).map_err(|error| KeyError::Invalid(error.to_string()))?;
    }
    Ok(S3Key { access_key, secret_key, loopback_only, policy })
}

fn random_text(chars: usize) -> String {
    let generator = rand::rng();
    generator.sample_iter(rand::distr::Alphanumeric).take(chars).map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_given_is_drawn_and_valid() {
        let key = draw(NewS3Key::default()).unwrap();
        assert_eq!(key.access_key.len(), DRAWN_ACCESS_KEY_CHARS);
        assert_ne!(key.secret_key, draw(NewS3Key::default()).unwrap().secret_key);
    }

    #[test]
    fn a_key_without_an_account_is_the_first_ones() {
        let account =
            |text: &str| parse("key", text.as_bytes()).and_then(|stored| stored.account("key"));
        let old = r#"{"secret_key":"secret","loopback_only":false}"#;
        assert!(account(old).unwrap().is_first());
        assert!(!parse("key", old.as_bytes()).unwrap().refuses_tokens);
        let annas = old.replace("false", r#"false,"account":"anna""#);
        assert_eq!(account(&annas).unwrap().name(), "anna");
        assert!(account(&annas.replace("anna", "a b")).is_err());
    }

    #[test]
    fn names_and_secrets_that_clients_could_not_send_are_refused() {
        for access_key in ["ab", "with space", "sl/ash", &"x".repeat(129)] {
            let new = NewS3Key { access_key: Some(access_key.to_owned()), ..Default::default() };
            assert!(matches!(draw(new), Err(KeyError::Invalid(_))), "{access_key}");
        }
        let new = NewS3Key { secret_key: Some("short".to_owned()), ..Default::default() };
        assert!(matches!(draw(new), Err(KeyError::Invalid(_))));
        let new = NewS3Key { policy: Some("{}".to_owned()), ..Default::default() };
        assert!(matches!(draw(new), Err(KeyError::Invalid(_))));
    }
}
