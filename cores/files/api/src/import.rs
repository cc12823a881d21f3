//! Versions that come from another S3 store, with the times and ETags that they have there.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::content::Content;
use super::{Attributes, FileInfo, Version};
use crate::attributes::names;
use crate::etag::hexadecimal;

/// Changes of one bucket. Each is made or refused by itself, in this order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Import {
    /// The bucket.
    pub bucket: String,
    /// Whether new versions get the bucket's default retention: they do unless the source has object lock itself.
    pub locks_by_default: bool,
    /// Each with its key.
    pub steps: Vec<(String, ImportStep)>,
}

impl Import {
    /// From its fields.
    pub fn new(bucket: String, locks_by_default: bool, steps: Vec<(String, ImportStep)>) -> Self {
        Self { bucket, locks_by_default, steps }
    }
}

/// What identifies a version in both stores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Identity {
    /// When it was made.
    pub modified: Timestamp,
    /// None for a delete marker.
    pub etag: Option<String>,
    /// Whether it is the null version.
    pub is_null: bool,
}

impl Identity {
    /// That of a version, or of a delete marker if there is no ETag.
    pub fn new(modified: Timestamp, etag: Option<String>, is_null: bool) -> Self {
        Self { modified, etag, is_null }
    }
}

/// One change of a key. The order of the variants is the format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ImportStep {
    /// Adds the latest version.
    Put {
        /// Only if this is the latest now.
        after: Option<Identity>,
        /// What it is.
        identity: Identity,
        /// Empty for a delete marker.
        attributes: Attributes,
        /// Where its bytes are.
        content: Content,
    },
    /// Makes a version the latest again, under a new number, after an older one has arrived late.
    Promote {
        /// Only if this is the latest now.
        after: Option<Identity>,
        /// Which.
        version: Version,
    },
    /// Sets headers of a version, or removes them.
    Amend(Version, Identity, super::HeaderChanges),
    /// Removes a version.
    Remove(Version, Identity),
}

fn seal(key: &str, modified: Timestamp, etag: &str) -> String {
    let sealed = format!("{} {etag} {key}", modified.0);
    hexadecimal(&fast_md5::digest(sealed.as_bytes())[..6])
}

/// The header that marks a file as imported. `origin` is the importer's name for it.
pub fn origin_header(key: &str, identity: &Identity, origin: &str) -> (String, String) {
    let seal = seal(key, identity.modified, identity.etag.as_deref().unwrap_or_default());
    (names::IMPORT_ORIGIN.into(), format!("{seal} {origin}"))
}

/// Where a file was imported from; none for one that was written here.
pub fn origin<'a>(key: &str, info: &'a FileInfo) -> Option<&'a str> {
    let (found, origin) = info.attributes.headers.get(names::IMPORT_ORIGIN)?.split_once(' ')?;
    (found == seal(key, info.modified, &info.etag)).then_some(origin)
}
