//! Actions of S3, and which of them a request needs ("Actions, resources, and condition keys for Amazon
//! S3", service authorization reference).

use hyper::HeaderMap;
use onefold_files::Version;
use s3s::dto::CopySource;
use s3s::{S3Result, s3_error};

use super::Resource;
use crate::acl::Permission;

/// Actions on buckets, without `s3:`.
const BUCKET_ACTIONS: [&str; 50] = [
    "CreateBucket",
    "DeleteBucket",
    "DeleteBucketPolicy",
    "DeleteBucketWebsite",
    "GetAccelerateConfiguration",
    "GetAnalyticsConfiguration",
    "GetBucketAcl",
    "GetBucketCORS",
    "GetBucketLocation",
    "GetBucketLogging",
    "GetBucketNotification",
    "GetBucketObjectLockConfiguration",
    "GetBucketOwnershipControls",
    "GetBucketPolicy",
    "GetBucketPolicyStatus",
    "GetBucketPublicAccessBlock",
    "GetBucketRequestPayment",
    "GetBucketTagging",
    "GetBucketVersioning",
    "GetBucketWebsite",
    "GetEncryptionConfiguration",
    "GetIntelligentTieringConfiguration",
    "GetInventoryConfiguration",
    "GetLifecycleConfiguration",
    "GetMetricsConfiguration",
    "GetReplicationConfiguration",
    "ListAllMyBuckets",
    "ListBucket",
    "ListBucketMultipartUploads",
    "ListBucketVersions",
    "PutAccelerateConfiguration",
    "PutAnalyticsConfiguration",
    "PutBucketAcl",
    "PutBucketCORS",
    "PutBucketLogging",
    "PutBucketNotification",
    "PutBucketObjectLockConfiguration",
    "PutBucketOwnershipControls",
    "PutBucketPolicy",
    "PutBucketPublicAccessBlock",
    "PutBucketRequestPayment",
    "PutBucketTagging",
    "PutBucketVersioning",
    "PutBucketWebsite",
    "PutEncryptionConfiguration",
    "PutIntelligentTieringConfiguration",
    "PutInventoryConfiguration",
    "PutLifecycleConfiguration",
    "PutMetricsConfiguration",
    "PutReplicationConfiguration",
];

/// Actions on objects.
const OBJECT_ACTIONS: [&str; 27] = [
    "AbortMultipartUpload",
    "BypassGovernanceRetention",
    "DeleteObject",
    "DeleteObjectTagging",
    "DeleteObjectVersion",
    "DeleteObjectVersionTagging",
    "GetObject",
    "GetObjectAcl",
    "GetObjectAttributes",
    "GetObjectLegalHold",
    "GetObjectRetention",
    "GetObjectTagging",
    "GetObjectTorrent",
    "GetObjectVersion",
    "GetObjectVersionAcl",
    "GetObjectVersionAttributes",
    "GetObjectVersionTagging",
    "GetObjectVersionTorrent",
    "ListMultipartUploadParts",
    "PutObject",
    "PutObjectAcl",
    "PutObjectLegalHold",
    "PutObjectRetention",
    "PutObjectTagging",
    "PutObjectVersionAcl",
    "PutObjectVersionTagging",
    "RestoreObject",
];

/// An action that S3 knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Action(&'static str);

impl Action {
    pub(crate) const BYPASS_GOVERNANCE: Self = Self("BypassGovernanceRetention");
    pub(crate) const DELETE_OBJECT: Self = Self("DeleteObject");
    pub(crate) const DELETE_VERSION: Self = Self("DeleteObjectVersion");
    pub(crate) const LIST_BUCKET: Self = Self("ListBucket");
    const GET_OBJECT: Self = Self("GetObject");
    const GET_VERSION: Self = Self("GetObjectVersion");

    /// The action with this name, without `s3:`.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let mut known = BUCKET_ACTIONS.iter().chain(&OBJECT_ACTIONS);
        known.find(|known| known.eq_ignore_ascii_case(name)).map(|known| Self(known))
    }

    /// Its name without `s3:`.
    pub(crate) fn name(self) -> &'static str {
        self.0
    }

    /// Whether there is an action on a bucket, and one on an object, of which something holds.
    pub(super) fn kinds(holds: impl Fn(&str) -> bool) -> (bool, bool) {
        (
            BUCKET_ACTIONS.iter().any(|name| holds(name)),
            OBJECT_ACTIONS.iter().any(|name| holds(name)),
        )
    }

    /// Whether it is about the policy of a bucket, which whoever owns it can always set right.
    pub(crate) fn is_on_policy(self) -> bool {
        ["GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy"].contains(&self.0)
    }

    /// The permission that stands for it in the list of the bucket or of the object ("Mapping of ACL
    /// permissions and access policy permissions", S3 user guide).
    pub(crate) fn permission(self) -> Option<(Level, Permission)> {
        Some(match self.0 {
            "ListBucket" | "ListBucketMultipartUploads" | "ListBucketVersions" => {
                (Level::Bucket, Permission::Read)
            }
            "AbortMultipartUpload" | "DeleteObject" | "ListMultipartUploadParts" | "PutObject" => {
                (Level::Bucket, Permission::Write)
            }
            "GetBucketAcl" => (Level::Bucket, Permission::ReadList),
            "PutBucketAcl" => (Level::Bucket, Permission::WriteList),
            "GetObject"
            | "GetObjectAttributes"
            | "GetObjectVersion"
            | "GetObjectVersionAttributes" => (Level::Object, Permission::Read),
            "GetObjectAcl" | "GetObjectVersionAcl" => (Level::Object, Permission::ReadList),
            "PutObjectAcl" | "PutObjectVersionAcl" => (Level::Object, Permission::WriteList),
            _ => return None,
        })
    }

    /// The action that the library's name of an operation stands for.
    fn of_operation(operation: &str) -> Option<Self> {
        let renamed = match operation {
            "CompleteMultipartUpload"
            | "CopyObject"
            | "CreateMultipartUpload"
            | "PostObject"
            | "UploadPart"
            | "UploadPartCopy" => "PutObject",
            "HeadObject" | "SelectObjectContent" => "GetObject",
            "HeadBucket" | "ListObjects" | "ListObjectsV2" => "ListBucket",
            "ListObjectVersions" => "ListBucketVersions",
            "ListMultipartUploads" => "ListBucketMultipartUploads",
            "ListParts" => "ListMultipartUploadParts",
            "ListBuckets" => "ListAllMyBuckets",
            "DeleteBucketCors" => "PutBucketCORS",
            "DeleteBucketLifecycle" | "PutBucketLifecycleConfiguration" => {
                "PutLifecycleConfiguration"
            }
            "GetBucketLifecycleConfiguration" => "GetLifecycleConfiguration",
            "DeleteBucketEncryption" | "PutBucketEncryption" => "PutEncryptionConfiguration",
            "GetBucketEncryption" => "GetEncryptionConfiguration",
            "DeleteBucketReplication" | "PutBucketReplication" => "PutReplicationConfiguration",
            "GetBucketReplication" => "GetReplicationConfiguration",
            "DeleteBucketTagging" => "PutBucketTagging",
            "DeleteBucketOwnershipControls" => "PutBucketOwnershipControls",
            "DeletePublicAccessBlock" | "PutPublicAccessBlock" => "PutBucketPublicAccessBlock",
            "GetPublicAccessBlock" => "GetBucketPublicAccessBlock",
            "GetObjectLockConfiguration" => "GetBucketObjectLockConfiguration",
            "PutObjectLockConfiguration" => "PutBucketObjectLockConfiguration",
            "GetBucketNotificationConfiguration" => "GetBucketNotification",
            "PutBucketNotificationConfiguration" => "PutBucketNotification",
            other => return Self::named(other).or_else(|| Self::of_numbered(other)),
        };
        Self::named(renamed)
    }

    /// The same for configurations of which a bucket has several, and for acceleration:
    /// `ListBucketMetricsConfigurations` needs `GetMetricsConfiguration`.
    fn of_numbered(operation: &str) -> Option<Self> {
        let (verb, what) = operation.split_once("Bucket")?;
        let verb = if matches!(verb, "Get" | "List") { "Get" } else { "Put" };
        Self::named(&format!("{verb}{}", what.trim_end_matches('s')))
    }

    /// The action on a version that was named.
    fn on_version(self) -> Self {
        Self::named(&self.0.replacen("Object", "ObjectVersion", 1)).unwrap_or(self)
    }
}

/// Whose list has a say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    Bucket,
    Object,
}

/// One thing that a request must be allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Needed {
    pub(crate) action: Action,
    pub(crate) bucket: String,
    pub(crate) key: Option<String>,
    pub(crate) version: Option<Version>,
    /// It is about an object that the request makes.
    pub(crate) is_new: bool,
    /// It is about what the request copies.
    pub(crate) is_source: bool,
}

impl Needed {
    /// An action on something that is there, in its latest version.
    pub(crate) fn on(action: Action, resource: &Resource<'_>) -> Self {
        Self {
            action,
            bucket: resource.bucket.to_owned(),
            key: resource.key.map(str::to_owned),
            version: None,
            is_new: false,
            is_source: false,
        }
    }

    pub(crate) fn resource(&self) -> Resource<'_> {
        Resource { bucket: &self.bucket, key: self.key.as_deref() }
    }
}

/// What a request needs. Of DeleteObjects, whose keys are in its body, nothing: there each key is judged.
///
/// # Errors
/// `NotImplemented` for an operation that no action allows; `InvalidArgument` for a malformed source.
pub(crate) fn needed(
    operation: &str,
    resource: &Resource<'_>,
    version: Option<&str>,
    headers: &HeaderMap,
) -> S3Result<Vec<Needed>> {
    if operation == "DeleteObjects" {
        return Ok(Vec::new());
    }
    let action = Action::of_operation(operation).ok_or_else(|| {
        s3_error!(NotImplemented, "the operation {operation} is not implemented by Onefold")
    })?;
    let action = if version.is_some() { action.on_version() } else { action };
    let is_new = action.0 == "PutObject";
    let version_named = version.and_then(Version::parse);
    let of = |action| Needed { version: version_named, is_new, ..Needed::on(action, resource) };
    let mut needed = vec![of(action)];
    if operation == "GetObjectAttributes" {
        needed.push(of(if version.is_some() { Action::GET_VERSION } else { Action::GET_OBJECT }));
    }
    let more = match action.0 {
        "PutObject" => &[
            ("x-amz-acl", "PutObjectAcl"),
            ("x-amz-grant-", "PutObjectAcl"),
            ("x-amz-tagging", "PutObjectTagging"),
            ("x-amz-object-lock-mode", "PutObjectRetention"),
            ("x-amz-object-lock-legal-hold", "PutObjectLegalHold"),
        ][..],
        "CreateBucket" => &[
            ("x-amz-acl", "PutBucketAcl"),
            ("x-amz-grant-", "PutBucketAcl"),
            ("x-amz-object-ownership", "PutBucketOwnershipControls"),
        ],
        _ => &[],
    };
    for (header, action) in more {
        let is_it = |name: &str| match header.ends_with('-') {
            true => name.starts_with(header),
            false => name == *header,
        };
        if headers.keys().any(|name| is_it(name.as_str())) {
            needed.push(of(Action(action)));
        }
    }
    if let Some(source) = headers.get("x-amz-copy-source") {
        let source = source.to_str().ok().and_then(|text| CopySource::parse(text).ok());
        let Some(CopySource::Bucket { bucket, key, version_id }) = source else {
            return Err(s3_error!(InvalidArgument, "x-amz-copy-source is not BUCKET/KEY"));
        };
        let action = if version_id.is_some() { Action::GET_VERSION } else { Action::GET_OBJECT };
        let source = Resource { bucket: &bucket, key: Some(&key) };
        let version = version_id.as_deref().and_then(Version::parse);
        needed.push(Needed { version, is_source: true, ..Needed::on(action, &source) });
    }
    Ok(needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(operation: &str, has_version: bool, headers: &[(&'static str, &str)]) -> Vec<String> {
        let version = has_version.then_some("null");
        let headers = headers.iter().map(|(name, value)| {
            (hyper::header::HeaderName::from_static(name), value.parse().unwrap())
        });
        let resource = Resource { bucket: "b", key: Some("k") };
        let needed = needed(operation, &resource, version, &headers.collect()).unwrap();
        needed.iter().map(|needed| format!("{} {}", needed.action.0, needed.bucket)).collect()
    }

    #[test]
    fn every_operation_that_is_answered_needs_an_action() {
        for operation in [
            "GetBucketAccelerateConfiguration",
            "ListBucketMetricsConfigurations",
            "DeleteBucketAnalyticsConfiguration",
            "GetBucketCors",
            "GetBucketRequestPayment",
            "PutBucketIntelligentTieringConfiguration",
            "RestoreObject",
            "PutObjectRetention",
        ] {
            assert!(Action::of_operation(operation).is_some(), "{operation}");
        }
        assert_eq!(
            Action::of_operation("ListBucketInventoryConfigurations").unwrap().0,
            "GetInventoryConfiguration"
        );
        assert_eq!(Action::of_operation("CreateSession"), None);
    }

    #[test]
    fn versions_sources_and_headers_need_more() {
        assert_eq!(names("HeadObject", true, &[]), ["GetObjectVersion b"]);
        assert_eq!(names("PutObjectRetention", true, &[]), ["PutObjectRetention b"]);
        let copy = [("x-amz-copy-source", "/other/k?versionId=null"), ("x-amz-tagging", "a=b")];
        let expected = ["PutObject b", "PutObjectTagging b", "GetObjectVersion other"];
        assert_eq!(names("CopyObject", false, &copy), expected);
    }
}
