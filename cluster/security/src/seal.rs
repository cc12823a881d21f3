//! Values that clients keep for the cluster: session tokens, and the tickets of sign-ins. Every node can read them
//! without a write or a majority, and nobody else can read or forge one.
//!
//! Images do not carry the secret, so a backup does not let its reader act as any user.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use onefold_cipher::Key;
use onefold_records::schema;
use onefold_transport::RemoteError;
use onefold_types::tagged::{self, Record};

use crate::{AccessControl, secrets};

const SECRET: onefold_records::Record<String> = schema::SESSION_SECRET.of();

/// The cluster's secret, which never changes.
pub(crate) struct Seal(Key);

impl Seal {
    /// The seal, unless the cluster has never sealed anything.
    pub(crate) async fn find(control: &AccessControl) -> Result<Option<&Self>, RemoteError> {
        if let Some(seal) = control.security.seal.get() {
            return Ok(Some(seal));
        }
        let key = secrets::find(&control.system, &SECRET).await?;
        Ok(key.map(|key| Self::keep(control, key)))
    }

    /// The seal, which the first call in a cluster's life makes.
    pub(crate) async fn obtain(control: &AccessControl) -> Result<&Self, RemoteError> {
        if let Some(seal) = control.security.seal.get() {
            return Ok(seal);
        }
        let key = secrets::obtain(&control.system, &SECRET).await?;
        Ok(Self::keep(control, key))
    }

    fn keep(control: &AccessControl, key: Key) -> &Self {
        control.security.seal.get_or_init(|| Self(key))
    }

    /// A value as text. `purpose` keeps one kind of value from passing for another.
    pub(crate) fn close<T: Record>(&self, purpose: &str, value: &T) -> String {
        BASE64.encode(self.0.seal(purpose.as_bytes(), &tagged::encode(value)))
    }

    pub(crate) fn open<T: Record>(&self, purpose: &str, text: &str) -> Option<T> {
        let plain = self.0.open(purpose.as_bytes(), &BASE64.decode(text).ok()?)?;
        tagged::decode(&plain).ok()
    }

    /// 40 characters that only this cluster can compute of `input`.
    pub(crate) fn derive(&self, purpose: &'static str, input: &str) -> String {
        BASE64.encode(&self.0.derive(purpose, input.as_bytes())[..30])
    }
}
