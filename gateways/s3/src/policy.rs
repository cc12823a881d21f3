//! Which actions a request needs ("Actions, resources, and condition keys for Amazon S3", service authorization
//! reference). `onefold-authz` decides them.

use hyper::HeaderMap;
pub(crate) use onefold_authz::s3::{Action, Policy, Resource};
use s3s::dto::CopySource;
use s3s::{S3Result, s3_error};

/// The action that the library's name of an operation stands for.
fn action_of(operation: &str) -> Option<Action> {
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
        "DeleteBucketLifecycle" | "PutBucketLifecycleConfiguration" => "PutLifecycleConfiguration",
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
        other => return Action::named(other).or_else(|| action_of_numbered(other)),
    };
    Action::named(renamed)
}

/// The same for configurations of which a bucket has several, and for acceleration:
/// `ListBucketMetricsConfigurations` needs `GetMetricsConfiguration`.
fn action_of_numbered(operation: &str) -> Option<Action> {
    let (verb, what) = operation.split_once("Bucket")?;
    let verb = if matches!(verb, "Get" | "List") { "Get" } else { "Put" };
    Action::named(&format!("{verb}{}", what.trim_end_matches('s')))
}

/// One thing that a request must be allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Needed {
    pub(crate) action: Action,
    pub(crate) bucket: String,
    pub(crate) key: Option<String>,
    /// The id, as the request gives it.
    pub(crate) version: Option<String>,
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

/// What a request needs. Operations whose keys, tags or locks are in their bodies ask by themselves.
///
/// # Errors
/// `NotImplemented` for an operation that no action allows; `InvalidArgument` for a malformed source.
pub(crate) fn needed(
    operation: &str,
    resource: &Resource<'_>,
    version: Option<&str>,
    headers: &HeaderMap,
) -> S3Result<Vec<Needed>> {
    if matches!(
        operation,
        "DeleteObjects" | "PutObjectTagging" | "PutObjectRetention" | "PutObjectLegalHold"
    ) {
        return Ok(Vec::new());
    }
    let action = action_of(operation).ok_or_else(|| {
        s3_error!(NotImplemented, "the operation {operation} is not implemented by Onefold")
    })?;
    let action = if version.is_some() { action.on_version() } else { action };
    let is_new = action.name() == "PutObject";
    let of = |action| Needed {
        version: version.map(str::to_owned),
        is_new,
        ..Needed::on(action, resource)
    };
    let mut needed = vec![of(action)];
    if operation == "GetObjectAttributes" {
        needed.push(of(if version.is_some() { Action::GET_VERSION } else { Action::GET_OBJECT }));
    }
    let more = match action.name() {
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
        // Clients such as rclone always send this ACL, which grants nobody anything.
        let is_default = |name: &str, value: &[u8]| name == "x-amz-acl" && value == b"private";
        let mut given = headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        if given.any(|(name, value)| is_it(name) && !is_default(name, value)) {
            needed.push(of(Action::named(action).expect("the table above names only actions")));
        }
    }
    if let Some(source) = headers.get("x-amz-copy-source") {
        let source = source.to_str().ok().and_then(|text| CopySource::parse(text).ok());
        let Some(CopySource::Bucket { bucket, key, version_id }) = source else {
            return Err(s3_error!(InvalidArgument, "x-amz-copy-source is not BUCKET/KEY"));
        };
        let action = if version_id.is_some() { Action::GET_VERSION } else { Action::GET_OBJECT };
        let source = Resource { bucket: &bucket, key: Some(&key) };
        let version = version_id.filter(|id| !id.is_empty()).map(String::from);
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
        needed.iter().map(|needed| format!("{} {}", needed.action.name(), needed.bucket)).collect()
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
            assert!(action_of(operation).is_some(), "{operation}");
        }
        assert_eq!(
            action_of("ListBucketInventoryConfigurations").unwrap().name(),
            "GetInventoryConfiguration"
        );
        assert_eq!(action_of("CreateSession"), None);
    }

    #[test]
    fn versions_sources_and_headers_need_more() {
        assert_eq!(names("HeadObject", true, &[]), ["GetObjectVersion b"]);
        assert_eq!(names("GetObjectRetention", true, &[]), ["GetObjectRetention b"]);
        let copy = [("x-amz-copy-source", "/other/k?versionId=null"), ("x-amz-tagging", "a=b")];
        let expected = ["PutObject b", "PutObjectTagging b", "GetObjectVersion other"];
        assert_eq!(names("CopyObject", false, &copy), expected);
    }
}
