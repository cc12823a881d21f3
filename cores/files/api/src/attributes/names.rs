//! The headers in which the [fields](super::Field) are stored. These names are part of the format.

/// The headers of [`Content`](super::Field::Content), beside type and metadata.
pub const CONTENT: [&str; 5] =
    ["cache-control", "content-disposition", "content-encoding", "content-language", "expires"];
/// The tags, encoded as a query.
pub const TAGS: &str = "x-amz-tagging";
/// The storage class. It is a label: all classes are stored alike.
pub const STORAGE_CLASS: &str = "x-amz-storage-class";
/// The name of the account that owns the object.
pub const OWNER: &str = "x-onefold-owner";
/// The access control list, if it says more than that the owner has every right.
pub const ACL: &str = "x-onefold-acl";
/// The mode of a retention.
pub const LOCK_MODE: &str = "x-amz-object-lock-mode";
/// The end of a retention, in seconds since 1970.
pub const LOCK_UNTIL: &str = "x-amz-object-lock-retain-until-date";
/// `ON` or `OFF`.
pub const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
/// The version's id.
pub const VERSION: &str = "x-amz-version-id";
/// `SALT MODE UID GID RDEV ATIME MTIME CTIME HISTORY`, and for some directories `PLACE GENERATION`.
pub const INODE: &str = "x-onefold-posix";
/// An inode number in hexadecimal.
pub const FORMER_INODE: &str = "x-onefold-former-inode";
/// `initial` or `exact`, and a mode in octal.
pub const WANTED_MODE: &str = "onefold-mode";
/// `SEAL ORIGIN`. The seal is a digest of the file's key, time and ETag, so a file that is copied, renamed or written
/// to no longer counts as imported.
pub const IMPORT_ORIGIN: &str = "x-onefold-origin";
/// Makes answers show the source's id of an imported version. Those that release 0.3.0 has imported lack it, and go on
/// showing the ids that clients have seen since.
pub const KEEPS_ID: &str = "x-onefold-keeps-id";
/// `MILLISECONDS=ID` for each delete marker between an imported version and the next, separated by spaces.
pub const MARKER_IDS: &str = "x-onefold-marker-ids";
/// `/BUCKET/KEY`.
pub const COPY_SOURCE: &str = "x-onefold-copy-source";
/// Runs of `SIZE` or `SIZExCOUNT`, separated by commas.
pub const PART_SIZES: &str = "x-onefold-part-sizes";
/// An algorithm, and the checksums of all parts as one value in base 64.
pub const PART_CHECKSUMS: &str = "x-onefold-part-checksums";

/// Followed by an algorithm, `type` or `algorithm`.
pub const CHECKSUM_PREFIX: &str = "x-amz-checksum-";
/// Followed by `sizes` or `checksums`.
pub const PART_PREFIX: &str = "x-onefold-part-";
/// Followed by the names in `docs/formats/encryption.md`.
pub const ENCRYPTION_PREFIX: &str = "x-onefold-sse-";
/// The named key that wraps a file's own key, as the writer spelled it.
pub const NAMED_KEY: &str = "x-onefold-sse-kms-key-id";
/// The version of that key.
pub const NAMED_KEY_VERSION: &str = "x-onefold-sse-kms-version";
/// Followed by the name of an extended attribute. Name and value are in hexadecimal.
pub const XATTR_PREFIX: &str = "x-onefold-xattr-";
/// What the names of present and future fields begin with.
pub const RESERVED_PREFIX: &str = "x-";
