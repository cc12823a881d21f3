//! Small puts that are judged by the settings which their bucket had at the last such put
//! (`docs/decisions/0119-presumed-settings.md`).
//!
//! That spares them a read. The namespace takes such a put only if the settings still hold, and any other outcome is
//! judged anew by a read.

use std::sync::Arc;

use bytes::Bytes;
use hyper::header::CONTENT_LENGTH;
use hyper::{HeaderMap, Uri};
use onefold_files::Setting;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use s3s::S3Result;

use super::rights::{Request, Rights, SETTINGS};
use super::{Access, Requester};
use crate::ingest::SMALL_BYTES_MAX;
use crate::policy::{Needed, Resource};

pub(super) const OPERATION: &str = "PutObject";

/// Bytes of the settings that a gateway remembers, and what a bucket takes beside them.
const REMEMBERED_BYTES_MAX: u64 = 8 << 20;
const BUCKET_BYTES: u64 = 512;

/// A put with a header that begins so reads more than the settings, or is refused for reasons of its own.
const SPECIAL_HEADERS: [&str; 7] = [
    "if-",
    "x-amz-acl",
    "x-amz-grant-",
    "x-amz-object-lock-",
    "x-amz-server-side-encryption",
    "x-amz-tagging",
    "x-amz-write-offset-bytes",
];

type Values = Arc<[Option<Bytes>]>;

/// The values of [`SETTINGS`] for the buckets that have lately had small puts.
pub(crate) struct LastSettings(Cache<String, Values, ByBytes>);

#[derive(Clone)]
struct ByBytes;

impl Weighter<String, Values> for ByBytes {
    fn weight(&self, _: &String, values: &Values) -> u64 {
        BUCKET_BYTES + values.iter().flatten().map(|value| value.len() as u64).sum::<u64>()
    }
}

impl Default for LastSettings {
    fn default() -> Self {
        let buckets = (REMEMBERED_BYTES_MAX / BUCKET_BYTES) as usize;
        Self(Cache::with_weighter(buckets, REMEMBERED_BYTES_MAX, ByBytes))
    }
}

impl LastSettings {
    pub(super) fn remember(&self, bucket: &str, rights: &Rights) {
        let Some(values) = rights.settings() else {
            self.0.remove(bucket);
            return;
        };
        // A value that was read may be a part of a large buffer.
        let copy = |value: &Option<Bytes>| value.as_deref().map(Bytes::copy_from_slice);
        if self.0.get(bucket).is_none_or(|known| *known != *values) {
            self.0.insert(bucket.to_owned(), values.iter().map(copy).collect());
        }
    }
}

/// Whether a request is a small put that asks for nothing special.
pub(super) fn is_plain_put(operation: &str, headers: &HeaderMap) -> bool {
    if operation != OPERATION {
        return false;
    }
    let length =
        headers.get("x-amz-decoded-content-length").or_else(|| headers.get(CONTENT_LENGTH));
    let length = length.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let is_special = |name: &str| SPECIAL_HEADERS.iter().any(|start| name.starts_with(start));
    length.is_some_and(|length| length <= SMALL_BYTES_MAX)
        && !headers.keys().any(|name| is_special(name.as_str()))
}

/// Among the extensions of a put whose [`Rights`] rest on remembered settings.
#[derive(Clone)]
pub(crate) struct Presumed {
    access: Access,
    requester: Requester,
    needed: Needed,
    values: Values,
}

impl Presumed {
    /// The rights of a plain put, if the remembered settings allow it without a look at any object.
    pub(super) async fn admit(
        access: &Access,
        request: &Request<'_>,
        needed: &[Needed],
    ) -> Option<(Self, Rights)> {
        let [needed] = needed else { return None };
        let values = access.last_settings.0.get(&needed.bucket)?;
        let rights = Rights::from_settings(&needed.bucket, Some(values.to_vec()), request).ok()?;
        if rights.may_look_at_objects() || rights.default_encryption().is_some() {
            return None;
        }
        rights.expect_owner(request.headers, "x-amz-expected-bucket-owner").ok()?;
        rights.admit(&*access.files, needed).await.ok()?;
        let requester = request.requester.clone();
        Some((Self { access: access.clone(), requester, needed: needed.clone(), values }, rights))
    }

    /// The settings, and their presumed values.
    pub(crate) fn settings(&self) -> (&[Setting], &[Option<Bytes>]) {
        (&*SETTINGS, &self.values)
    }

    /// Judges the put by the settings as they are now.
    ///
    /// # Errors
    /// The errors of any put that is refused access.
    pub(crate) async fn judge_anew(self, headers: &HeaderMap, uri: &Uri) -> S3Result<Rights> {
        let Self { access, requester, needed, .. } = self;
        access.last_settings.0.remove(&needed.bucket);
        let request = Request { requester, peer: access.auth.peer(), headers, uri };
        let resource = Resource { bucket: &needed.bucket, key: needed.key.as_deref() };
        let all = std::slice::from_ref(&needed);
        let rights = access.admit(OPERATION, &resource, &request, all).await?.rights;
        access.last_settings.remember(&needed.bucket, &rights);
        Ok(rights)
    }
}
