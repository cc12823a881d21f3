//! Only a requester who may list a key learns that it is missing.

use onefold_files::{FileInfo, FilePath};
use s3s::{S3Error, S3ErrorCode};

use super::rights::Rights;
use crate::policy::{Action, Resource};

/// Operations that do not need their key to exist. Their `NoSuchKey` is the answer to a condition.
const WRITES: [&str; 3] = ["CompleteMultipartUpload", "DeleteObject", "PutObject"];

/// The cause of a `NoSuchKey` that is not about the [`SoughtObject`].
#[derive(Debug, thiserror::Error)]
#[error("the target of a conditional copy is missing")]
struct MissingTarget;

/// What the requester is told of an error about the target of a copy. The rights on the source have no say.
pub(crate) fn hide_missing_target(
    mut error: S3Error,
    rights: &Rights,
    target: &FilePath,
) -> S3Error {
    if *error.code() == S3ErrorCode::NoSuchKey {
        error.set_source(Box::new(MissingTarget));
    }
    rights.hide_absence(error, (target.bucket(), target.key()))
}

/// Among a request's extensions: the object that it needs to exist, which for a copy is the source.
#[derive(Clone, Debug)]
pub(crate) struct SoughtObject {
    /// With the object's bucket.
    rights: Rights,
    bucket: String,
    key: String,
}

impl SoughtObject {
    pub(super) fn of(operation: &str, rights: &Rights, resource: &Resource<'_>) -> Option<Self> {
        let key = resource.key.filter(|_| !WRITES.contains(&operation))?;
        Some(Self {
            rights: rights.clone(),
            bucket: resource.bucket.to_owned(),
            key: key.to_owned(),
        })
    }

    /// Whether a policy denies the requester an action on it.
    pub(crate) fn forbids(&self, action: Action, info: &FileInfo) -> bool {
        self.rights.forbids(action, (&self.bucket, &self.key), info)
    }

    /// What the requester is told of the operation's error.
    pub(crate) fn hide_absence(sought: Option<Self>, error: S3Error) -> S3Error {
        if error.source().is_some_and(|cause| cause.is::<MissingTarget>()) {
            return error;
        }
        let Some(Self { rights, bucket, key }) = sought else { return error };
        rights.hide_absence(error, (&bucket, &key))
    }
}
