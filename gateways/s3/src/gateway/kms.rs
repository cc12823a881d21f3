//! SSE-KMS: the headers that name a key, and the errors of keys as AWS names them.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, StatusCode};
use onefold_files::Attributes;
use onefold_files::encryption::{
    DEFAULT_KEY, DefaultKey, FileKey, KeyError, Keyring, WrappedKey, WrappingKey,
};
use s3s::{S3Error, S3Result, s3_error};

use super::Gateway;
use crate::errors::{custom, not_implemented};

pub(super) const KMS: &str = "aws:kms";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";

/// Of a context in base 64. It is stored among the object's headers.
const CONTEXT_BYTES_MAX: usize = 2048;

impl Gateway {
    /// The key that a request names, or else its bucket's, or else the cluster's default.
    pub(super) async fn requested_key(
        &self,
        headers: &HeaderMap,
        default: Option<DefaultKey>,
    ) -> S3Result<WrappingKey> {
        let context = headers.get(CONTEXT).map(context).transpose()?;
        let key_id = match (headers.get(KEY_ID), default) {
            (Some(id), _) => String::from_utf8_lossy(id.as_bytes()).into_owned(),
            (None, Some(default)) => default.key_id,
            (None, None) => DEFAULT_KEY.to_owned(),
        };
        self.wrapping_key(key_id, context).await
    }

    pub(super) async fn wrapping_key(
        &self,
        key_id: String,
        context: Option<String>,
    ) -> S3Result<WrappingKey> {
        WrappingKey::new(&*self.keyring()?, key_id, context).await.map_err(from_keyring)
    }

    /// The own key of an object or upload, if a named key wraps it.
    pub(super) async fn unwrapped_key(&self, attributes: &Attributes) -> S3Result<Option<FileKey>> {
        let Some(wrapped) = WrappedKey::of(attributes) else { return Ok(None) };
        wrapped.open(&*self.keyring()?).await.map(Some).map_err(from_keyring)
    }

    fn keyring(&self) -> S3Result<Arc<dyn Keyring>> {
        self.files.keyring().ok_or_else(|| not_implemented("SSE-KMS without a cluster"))
    }
}

/// Refuses the headers of SSE-KMS in a request that does not ask for it.
pub(super) fn refuse_headers(headers: &HeaderMap) -> S3Result<()> {
    match [KEY_ID, CONTEXT].into_iter().find(|name| headers.contains_key(*name)) {
        Some(name) => {
            Err(s3_error!(InvalidArgument, "{name} needs x-amz-server-side-encryption: {KMS}"))
        }
        None => Ok(()),
    }
}

/// Tells an object's key and context.
pub(super) fn describe(wrapped: WrappedKey<'_>, headers: &mut HeaderMap) {
    for (name, value) in [(KEY_ID, Some(wrapped.key_id)), (CONTEXT, wrapped.context)] {
        if let Some(Ok(value)) = value.map(str::as_bytes).map(HeaderValue::from_bytes) {
            headers.insert(name, value);
        }
    }
}

fn context(value: &HeaderValue) -> S3Result<String> {
    let is_object = |json: &[u8]| serde_json::from_slice::<BTreeMap<String, String>>(json).is_ok();
    let text = value.to_str().unwrap_or_default();
    if text.len() > CONTEXT_BYTES_MAX || !STANDARD.decode(text).is_ok_and(|json| is_object(&json)) {
        return Err(s3_error!(
            InvalidArgument,
            "{CONTEXT} must be a JSON object of strings in base 64, of at most {CONTEXT_BYTES_MAX} bytes"
        ));
    }
    Ok(text.to_owned())
}

fn from_keyring(error: KeyError) -> S3Error {
    let message = error.to_string();
    match error {
        KeyError::Malformed | KeyError::NotFound(_) | KeyError::Removed(_) => {
            custom("KMS.NotFoundException", StatusCode::BAD_REQUEST, message)
        }
        KeyError::Disabled(_) => custom("KMS.DisabledException", StatusCode::BAD_REQUEST, message),
        KeyError::Refused(_) => custom("KMS.AccessDeniedException", StatusCode::FORBIDDEN, message),
        KeyError::Unsupported(_) => s3_error!(NotImplemented, "{message}"),
        KeyError::Unavailable(_) => s3_error!(ServiceUnavailable, "{message}"),
        _ => s3_error!(InternalError, "{message}"),
    }
}
