//! Conditions on encryption, tags and locks, for the requests that go on with a multipart upload.
//!
//! Clients name these only when they create the upload. A policy that requires one would refuse every part.

use onefold_authz::s3::RequestedLock;
use onefold_files::attributes::Value;
use onefold_files::encryption::{WrappedKey, needs_customer_key};
use onefold_files::lock::{LegalHold, Retention};
use onefold_files::{Attributes, VersionedFiles};
use s3s::S3Result;

use super::query;
use super::rights::{Request, Rights};
use crate::convert::stored_upload_id;
use crate::errors::from_files;
use crate::policy::Needed;
use crate::tags::Tags;

const ALGORITHM: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// The rights of a request as if it had the headers with which its upload was created. Nothing for other requests.
pub(super) async fn rights_of_upload(
    files: &dyn VersionedFiles,
    rights: &Rights,
    operation: &str,
    request: &Request<'_>,
    needed: &Needed,
) -> S3Result<Option<Rights>> {
    let continues =
        matches!(operation, "UploadPart" | "UploadPartCopy" | "CompleteMultipartUpload");
    if !continues || needed.is_source || !rights.has_policies() {
        return Ok(None);
    }
    let Some(key) = &needed.key else { return Ok(None) };
    let Some(id) = query::value(request.uri, "uploadId") else { return Ok(None) };
    let upload = match files.list_parts(&needed.bucket, key, stored_upload_id(&id), 0, 1).await {
        Ok(page) => page.options.attributes,
        Err(error) if error.is_retryable() => return Err(from_files(&error)),
        Err(_) => return Ok(None),
    };
    let headers = match WrappedKey::of(&upload) {
        Some(wrapped) => vec![(ALGORITHM, "aws:kms"), (KEY_ID, wrapped.key_id)],
        None if upload.is_encrypted() && !needs_customer_key(&upload) => {
            vec![(ALGORITHM, "AES256")]
        }
        None => Vec::new(),
    };
    let rights = rights.knowing(|attributes| {
        attributes.headers.retain(|(name, _)| ![ALGORITHM, KEY_ID].contains(name));
        attributes.headers.extend(headers.iter().map(|(name, value)| (*name, value.to_string())));
    });
    let Ok(Tags(requested)) = Tags::of_object(&upload) else { return Ok(None) };
    let rights = rights.with_tags(|tags| tags.requested = requested);
    Ok(Some(rights.with_lock(lock_of(&upload))))
}

fn lock_of(upload: &Attributes) -> RequestedLock {
    let retention = Retention::of(upload);
    RequestedLock {
        mode: retention.as_ref().map(|retention| retention.mode.name().to_owned()),
        until_s: retention.map(|retention| retention.until_s),
        hold: LegalHold::of(upload).map(|hold| hold.name().to_owned()),
    }
}
