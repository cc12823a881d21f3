//! A user of the cluster, judged by S3's rules at whichever port it comes in.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::HeaderMap;
use onefold_files::VersionedFiles;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::{S3ErrorCode, S3Result, s3_error};

use super::rights::Request;
use super::{Requester, Rights};
use crate::credentials::Peer;
use crate::policy::{Action, BucketAccess, Policy, PolicyError, Resource};

/// A user of the first account. Cheap to clone.
#[derive(Clone, Debug)]
pub struct User {
    name: Arc<str>,
    policy: Arc<Policy>,
}

/// What of a bucket an action is on.
#[derive(Clone, Copy, Debug)]
pub enum Scope<'a> {
    /// The bucket; a listing of it has this prefix.
    Bucket(&'a str),
    /// The objects with these keys.
    Keys(&'a [String]),
    /// The object with this key.
    Key(&'a str),
    /// All whose keys begin so.
    Below(&'a str),
}

/// Why a user is not let in.
#[derive(Clone, Debug, thiserror::Error)]
pub enum NotAllowed {
    /// The rules say so.
    #[error("{0}")]
    Denied(String),
    /// The bucket's rules cannot be read now.
    #[error("{0}")]
    Unknown(String),
}

impl User {
    /// A user with grants, each on a bucket or on `PREFIX*`, and with policies as access keys have them.
    ///
    /// # Errors
    /// When a policy is not understood.
    pub fn new(
        name: &str,
        grants: &[(BucketAccess, &str)],
        policies: &[&str],
    ) -> Result<Self, PolicyError> {
        Ok(Self { name: name.into(), policy: Policy::of_user(grants, policies)?.into() })
    }

    /// Whether a bucket is in the user's list of them.
    pub fn sees(&self, bucket: &str) -> bool {
        self.policy.mentions(bucket)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn requester(&self) -> Requester {
        Requester {
            access_key: Some(self.name.to_string()),
            account: Some(Default::default()),
            of_user: Some(self.policy.clone()),
            ..Requester::default()
        }
    }

    /// Requires an action such as `GetObject` for a request over TLS from this address.
    ///
    /// # Errors
    /// What S3 would refuse it with.
    pub async fn require(
        &self,
        files: &dyn VersionedFiles,
        from: IpAddr,
        action: &str,
        bucket: &str,
        scope: Scope<'_>,
    ) -> Result<(), NotAllowed> {
        let Err(error) = self.judge(files, from, action, bucket, scope).await else {
            return Ok(());
        };
        let reason = error.message().unwrap_or_default().to_owned();
        match error.code() {
            S3ErrorCode::ServiceUnavailable | S3ErrorCode::SlowDown => {
                Err(NotAllowed::Unknown(reason))
            }
            _ => Err(NotAllowed::Denied(reason)),
        }
    }

    async fn judge(
        &self,
        files: &dyn VersionedFiles,
        address: IpAddr,
        action: &str,
        bucket: &str,
        scope: Scope<'_>,
    ) -> S3Result<()> {
        let action = Action::named(action)
            .ok_or_else(|| s3_error!(AccessDenied, "{action} is no action"))?;
        let uri = match scope {
            Scope::Bucket(prefix) => {
                format!("/?prefix={}", utf8_percent_encode(prefix, NON_ALPHANUMERIC))
            }
            _ => "/".to_owned(),
        };
        let (uri, headers) = (
            &uri.parse().map_err(|_| s3_error!(AccessDenied, "the prefix is too long"))?,
            &HeaderMap::new(),
        );
        let request = Request {
            requester: self.requester(),
            peer: Peer { address, is_encrypted: true },
            headers,
            uri,
        };
        let rights = Rights::load(files, bucket, &request).await?;
        let at = |key| Resource { bucket, key: Some(key) };
        match scope {
            Scope::Bucket(_) => rights.require(action, &Resource { bucket, key: None }),
            Scope::Keys(keys) => keys.iter().try_for_each(|key| rights.require(action, &at(key))),
            Scope::Key(key) => rights.require(action, &at(key)),
            Scope::Below(prefix) => rights.require_below(action, &at(prefix)),
        }
    }
}
