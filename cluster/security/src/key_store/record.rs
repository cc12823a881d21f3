//! What is stored of an access key, and what makes a valid one.

use onefold_admin::{NewS3Key, S3Key};
use onefold_authz::revocation::Revoked;
use onefold_kv::KvError;
use onefold_records::{Table, schema};
use onefold_s3::{Account, check_key_policy};
use onefold_transport::{RemoteCode, RemoteError};
use rand::RngExt;
use serde::{Deserialize, Serialize};

use crate::now;

pub(crate) const KEYS: Table<StoredKey> = schema::ACCESS_KEYS.of();
pub(crate) const USES: Table<u64> = schema::KEY_USES.of();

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

/// Name and number of the user whose key it is.
pub(crate) type KeyUser = (String, u64);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct StoredKey {
    pub(crate) secret_key: String,
    pub(crate) loopback_only: bool,
    #[serde(default)]
    pub(crate) policy: Option<String>,
    /// Whose it is; the first account's without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<KeyUser>,
    /// False for a key that a release up to 0.3.0 has made: its clients may have been sending a session token.
    #[serde(default)]
    pub(crate) refuses_tokens: bool,
    /// Drawn with each secret. A revocation names it.
    #[serde(default)]
    pub(crate) number: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) created_s: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expires_s: Option<u64>,
    /// The first of the keys that it has replaced. Bucket policies may name that one, also to deny it something.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) acts_as: Option<String>,
}

impl StoredKey {
    /// The same key with a new secret.
    pub(crate) fn with_secret(self, secret_key: String) -> Self {
        let created_s = Some(now().as_secs());
        Self { secret_key, refuses_tokens: true, number: rand::random(), created_s, ..self }
    }

    /// Whose it is.
    pub(crate) fn account(&self, access_key: &str) -> Result<Account, KeyError> {
        let named = self.account.as_deref().map(Account::named).transpose();
        let named = named.map_err(|_| KeyError::Damaged { access_key: access_key.to_owned() })?;
        Ok(named.unwrap_or_default())
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.expires_s.is_some_and(|expires_s| expires_s <= now().as_secs())
    }

    /// What the end of its secret revokes.
    pub(crate) fn revoked(&self, access_key: &str) -> Revoked {
        Revoked::access_key(access_key, &self.secret_key, self.number)
    }

    pub(crate) fn reveal(self, access_key: &str) -> S3Key {
        let Self { secret_key, loopback_only, policy, .. } = self;
        S3Key { access_key: access_key.to_owned(), secret_key, loopback_only, policy }
    }
}

/// Checks what was given and draws what was not.
pub(crate) fn draw(new: NewS3Key) -> Result<S3Key, KeyError> {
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
        let parse = |text: &str| serde_json::from_str::<StoredKey>(text).unwrap();
        let account = |text: &str| parse(text).account("key");
        let old = r#"{"secret_key":"secret","loopback_only":false}"#;
        assert!(account(old).unwrap().is_first());
        assert!(!parse(old).refuses_tokens);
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
