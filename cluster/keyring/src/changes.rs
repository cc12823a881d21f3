//! What administrators do to keys. Each change is conditional on the key's record as it was read.

use std::sync::Arc;

use onefold_admin::{
    CreateNamedKey, DisableNamedKey, EnableNamedKey, ListNamedKeys, NamedKeyList, NewNamedKey,
    RemoveNamedKey, RotateNamedKey, Secret,
};
use onefold_authz::revocation::{Revocation, Revoked};
use onefold_cipher::Key;
use onefold_files::encryption::{KeyError, key_name};
use onefold_kv::{DeleteRangeRequest, Operation};
use onefold_records::{commit, schema};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;
use onefold_types::tagged::Tagged;

use crate::NodeKeyring;
use crate::records::{
    KeyRecord, Keys, PREFIX, StoredKey, VersionRecord, key_of, prefix_of, unavailable, version_of,
};

/// Of all keys together, since every node has them in memory.
const VERSIONS_MAX: usize = 5000;

impl NodeKeyring {
    /// Answers `onefold s3 kms`.
    pub(crate) fn answer_changes(self: &Arc<Self>, router: &mut Router) {
        router.answer(CreateNamedKey, self, async |keyring, new| {
            let invalid = |error| RemoteError::new(RemoteCode::Invalid, format!("{error}"));
            keyring.create(new.decode().map_err(invalid)?).await.map_err(to_remote)
        });
        router.answer(ListNamedKeys, self, async |keyring, ()| {
            let all = keyring.read_all().await.map_err(to_remote)?;
            let mut list = NamedKeyList::default();
            list.keys = all.by_name.iter().map(|(name, key)| key.describe(name)).collect();
            Ok(Tagged::new(&list))
        });
        router.answer(RotateNamedKey, self, async |keyring, name| {
            keyring.rotate(&name).await.map_err(to_remote)
        });
        router.answer(DisableNamedKey, self, async |keyring, name| {
            keyring.set_disabled(&name, true).await.map_err(to_remote)
        });
        router.answer(EnableNamedKey, self, async |keyring, name| {
            keyring.set_disabled(&name, false).await.map_err(to_remote)
        });
        router.answer(RemoveNamedKey, self, async |keyring, name| {
            keyring.remove(&name).await.map_err(to_remote)
        });
    }

    pub(crate) async fn require_level(&self) -> Result<(), KeyError> {
        let required = self.member.level.require(Feature::NamedKeys, "SSE-KMS").await;
        required.map_err(|error| match error.code {
            RemoteCode::Conflict => KeyError::Unsupported(error.message),
            _ => KeyError::Unavailable(error.message),
        })
    }

    async fn create(&self, new: NewNamedKey) -> Result<(), KeyError> {
        let NewNamedKey { name, vault_key, .. } = new;
        self.require_level().await?;
        if key_name(&name)? != name {
            return Err(KeyError::Malformed);
        }
        self.create_if_absent(&name, vault_key.clone()).await?;
        // So a call may be repeated.
        let key = self.read_key(&name).await?;
        if key.vault_key() != vault_key.as_ref() || key.record.is_disabled {
            let reason = format!("there is another key {name} already; see `onefold s3 kms list`");
            return Err(KeyError::Refused(reason));
        }
        Ok(())
    }

    pub(crate) async fn create_if_absent(
        &self,
        name: &str,
        vault_key: Option<String>,
    ) -> Result<(), KeyError> {
        let success = self.with_new_version(name, KeyRecord::default(), vault_key).await?;
        let is_new = key_of(name).is_absent();
        commit(&self.member.system, vec![is_new], success).await.map(drop).map_err(unavailable)
    }

    /// Under Vault the earlier versions are wrapped anew first, so that Vault can retire its own earlier ones.
    async fn rotate(&self, name: &str) -> Result<(), KeyError> {
        let key = self.read_key(name).await?;
        for (id, version) in &key.versions {
            let Some(vault_key) = &version.vault_key else { continue };
            let secret = Secret(self.vault()?.rewrap(vault_key, &version.secret.0).await?);
            let rewrapped = VersionRecord { secret, ..version.clone() };
            self.change(name, &key, vec![version_of(name, id).put(&rewrapped)]).await?;
        }
        let vault_key = key.vault_key().cloned();
        let operations = self.with_new_version(name, key.record.clone(), vault_key).await?;
        self.change(name, &key, operations).await
    }

    async fn set_disabled(&self, name: &str, is_disabled: bool) -> Result<(), KeyError> {
        let key = self.read_key(name).await?;
        let record = KeyRecord { is_disabled, ..key.record.clone() };
        let mut writes = vec![key_of(name).put(&record)];
        if is_disabled && !key.record.is_disabled {
            writes.push(self.revocation(Revoked::record(key_of(name).key(), Vec::new())));
        }
        self.change(name, &key, writes).await
    }

    fn revocation(&self, revoked: Revoked) -> Operation {
        let at_s = self.member.time().latest().get() / 1000;
        let revocation = Revocation { at_s, revoked: vec![revoked] };
        schema::REVOCATIONS.of().record(revocation.record_name(rand::random())).put(&revocation)
    }

    async fn remove(&self, name: &str) -> Result<(), KeyError> {
        let key = self.read_key(name).await?;
        if !key.record.is_disabled {
            return Err(KeyError::Refused(format!(
                "the key {name} is enabled; first run `onefold s3 kms disable {name}`, and see whether anything misses it"
            )));
        }
        let removal = Operation::DeleteRange(DeleteRangeRequest::prefix(prefix_of(name)));
        let versions = key.versions.keys().cloned().collect();
        let revocation = self.revocation(Revoked::NamedKey { name: name.to_owned(), versions });
        self.change(name, &key, vec![removal, revocation]).await
    }

    /// The operations that store a new version, and make it the current one.
    async fn with_new_version(
        &self,
        name: &str,
        record: KeyRecord,
        vault_key: Option<String>,
    ) -> Result<Vec<Operation>, KeyError> {
        let all = self.read_all().await?;
        if all.by_name.values().map(|key| key.versions.len()).sum::<usize>() >= VERSIONS_MAX {
            let reason = format!(
                "all keys together can have {VERSIONS_MAX} versions; remove a key that no object needs"
            );
            return Err(KeyError::Refused(reason));
        }
        let secret = match &vault_key {
            Some(vault_key) => {
                let vault = self.vault()?;
                let ciphertext = vault.generate(vault_key).await?;
                // A token that may not decrypt is found out now, and not by the first client.
                vault.decrypt(vault_key, &ciphertext).await?;
                ciphertext
            }
            None => Key::random().reveal(),
        };
        let created = self.member.time().latest();
        let version = VersionRecord { created, vault_key, secret: Secret(secret) };
        let record = KeyRecord { current: format!("{:016x}", rand::random::<u64>()), ..record };
        Ok(vec![version_of(name, &record.current).put(&version), key_of(name).put(&record)])
    }

    async fn read_all(&self) -> Result<Keys, KeyError> {
        Keys::read(&self.member.system, PREFIX.to_owned()).await
    }

    async fn read_key(&self, name: &str) -> Result<StoredKey, KeyError> {
        let mut keys = Keys::read(&self.member.system, prefix_of(name)).await?;
        let key = keys.by_name.remove(name).ok_or_else(|| KeyError::NotFound(name.to_owned()))?;
        match key.damage {
            Some(damage) if key.record.current.is_empty() => Err(KeyError::Damaged(damage)),
            _ => Ok(key),
        }
    }

    async fn change(
        &self,
        name: &str,
        read: &StoredKey,
        operations: Vec<Operation>,
    ) -> Result<(), KeyError> {
        let unchanged = key_of(name).is_at(read.revision);
        if commit(&self.member.system, vec![unchanged], operations).await.map_err(unavailable)? {
            return Ok(());
        }
        Err(KeyError::Refused(format!("the key {name} was changed meanwhile; try again")))
    }
}

fn to_remote(error: KeyError) -> RemoteError {
    let code = match error {
        KeyError::Unavailable(_) => RemoteCode::Unavailable,
        KeyError::Unsupported(_) | KeyError::Refused(_) => RemoteCode::Conflict,
        KeyError::Damaged(_) => RemoteCode::Corrupt,
        _ => RemoteCode::Invalid,
    };
    RemoteError::new(code, error.to_string())
}
