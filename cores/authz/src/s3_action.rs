//! The actions that policies name ("Actions, resources, and condition keys for Amazon
//! S3", service authorization reference), and the permissions of ACLs that allow them.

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
pub struct Action(&'static str);

#[expect(missing_docs, reason = "the names are S3's")]
impl Action {
    pub const ABORT_UPLOAD: Self = Self("AbortMultipartUpload");
    pub const CREATE_BUCKET: Self = Self("CreateBucket");
    pub const DELETE_BUCKET: Self = Self("DeleteBucket");
    pub const LIST_PARTS: Self = Self("ListMultipartUploadParts");
    pub const LIST_UPLOADS: Self = Self("ListBucketMultipartUploads");
    pub const PUT_OBJECT: Self = Self("PutObject");
    pub const PUT_RETENTION: Self = Self("PutObjectRetention");
    pub const PUT_LEGAL_HOLD: Self = Self("PutObjectLegalHold");
    pub const GET_TAGS: Self = Self("GetObjectTagging");
    pub const GET_ACL: Self = Self("GetObjectAcl");
    pub const PUT_ACL: Self = Self("PutObjectAcl");
    pub const GET_RETENTION: Self = Self("GetObjectRetention");
    pub const GET_LEGAL_HOLD: Self = Self("GetObjectLegalHold");
    pub const PUT_TAGS: Self = Self("PutObjectTagging");
    pub const BYPASS_GOVERNANCE: Self = Self("BypassGovernanceRetention");
    pub const DELETE_OBJECT: Self = Self("DeleteObject");
    pub const DELETE_VERSION: Self = Self("DeleteObjectVersion");
    pub const LIST_BUCKET: Self = Self("ListBucket");
    pub const GET_OBJECT: Self = Self("GetObject");
    pub const GET_VERSION: Self = Self("GetObjectVersion");
}

impl Action {
    /// The action with this name, without `s3:`.
    pub fn named(name: &str) -> Option<Self> {
        let mut known = BUCKET_ACTIONS.iter().chain(&OBJECT_ACTIONS);
        known.find(|known| known.eq_ignore_ascii_case(name)).map(|known| Self(known))
    }

    /// Its name without `s3:`.
    pub fn name(self) -> &'static str {
        self.0
    }

    /// Whether there is an action on a bucket, and one on an object, of which something holds.
    pub(crate) fn kinds(holds: impl Fn(&str) -> bool) -> (bool, bool) {
        (
            BUCKET_ACTIONS.iter().any(|name| holds(name)),
            OBJECT_ACTIONS.iter().any(|name| holds(name)),
        )
    }

    pub(crate) fn on_buckets() -> impl Iterator<Item = Self> {
        BUCKET_ACTIONS.into_iter().map(Self)
    }

    pub(crate) fn on_objects() -> impl Iterator<Item = Self> {
        OBJECT_ACTIONS.into_iter().map(Self)
    }

    /// Whether it is on objects, and not on a bucket.
    pub fn is_on_objects(self) -> bool {
        OBJECT_ACTIONS.contains(&self.0)
    }

    /// Whether it is about the policy of a bucket, which whoever owns it can always set right.
    pub fn is_on_policy(self) -> bool {
        ["GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy"].contains(&self.0)
    }

    /// The permission that stands for it in the list of the bucket or of the object ("Mapping of ACL
    /// permissions and access policy permissions", S3 user guide).
    /// Whatever comes with creating an object is part of writing into the bucket.
    pub fn permission_for(self, creates_object: bool) -> Option<(Level, Permission)> {
        Some(match self.0 {
            _ if creates_object => (Level::Bucket, Permission::Write),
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

    /// The action on a version that was named.
    #[must_use]
    pub fn on_version(self) -> Self {
        Self::named(&self.0.replacen("Object", "ObjectVersion", 1)).unwrap_or(self)
    }
}

/// Whose list has a say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// The bucket's.
    Bucket,
    /// The object's.
    Object,
}

/// What can be granted ("Access control list (ACL) overview", S3 user guide).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are S3's")]
pub enum Permission {
    Read,
    Write,
    ReadList,
    WriteList,
    FullControl,
}

impl Permission {
    const ALL: [(Self, &str); 5] = [
        (Self::Read, "READ"),
        (Self::Write, "WRITE"),
        (Self::ReadList, "READ_ACP"),
        (Self::WriteList, "WRITE_ACP"),
        (Self::FullControl, "FULL_CONTROL"),
    ];

    /// The permission that S3 calls so.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known)| *known == name).map(|(permission, _)| *permission)
    }

    /// Its name in S3.
    pub fn name(self) -> &'static str {
        let mut all = Self::ALL.iter();
        all.find(|(permission, _)| *permission == self).map_or("", |(_, name)| name)
    }
}
