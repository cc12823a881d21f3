//! Access keys that a node's configuration asks for.

use onefold_admin::{NewS3Key, S3Key, S3KeyMatch};
use onefold_transport::RemoteError;

use super::changes::{create, match_secret};
use crate::key_store::record::{KeyError, draw};
use crate::{AccessControl, propagated};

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

    /// Creates the key. If it exists it gets this secret, and keeps its policy, account and user. A secret that was
    /// revoked stays so: a restart is nobody's decision to take that back.
    ///
    /// # Errors
    /// When the keyspace does not answer.
    pub async fn create(&self, control: &AccessControl) -> Result<(), RemoteError> {
        let S3Key { access_key, secret_key, .. } = self.0.clone();
        match match_secret(control, &access_key, &secret_key).await? {
            S3KeyMatch::Current => {}
            S3KeyMatch::Revoked => tracing::warn!(
                "--s3-key has a secret of {access_key} that was revoked, and is not heeded; give it another secret, \
                 or bring this one back with `onefold s3 key create`"
            ),
            // Made anew after its overlap, it would have none of its limits.
            _ if control.keys.is_rotated(&access_key).await? => tracing::warn!(
                "--s3-key names {access_key}, which was rotated, and is not heeded; name its successor there, or leave \
                 the flag out"
            ),
            _ => {
                let new = NewS3Key {
                    access_key: Some(access_key),
                    secret_key: Some(secret_key),
                    ..NewS3Key::default()
                };
                propagated(control, create(control, None, new)).await?;
            }
        }
        Ok(())
    }
}

impl std::fmt::Debug for DeclaredKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("DeclaredKey").field(&self.0.access_key).finish()
    }
}
