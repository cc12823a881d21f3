//! Versions of files: what only the S3 gateway asks for.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::Attributes;
use super::attributes::Value;
use super::info::FileInfo;

/// The header among a file's attributes that names its version. The namespace writes it; files of
/// buckets that never had versions have none.
pub const VERSION_HEADER: &str = crate::attributes::names::VERSION;

/// Whether a bucket keeps what is replaced and removed ("Using versioning in S3 buckets").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Versioning {
    /// It never did.
    #[default]
    Never,
    /// Every change makes a version with a number of its own.
    Enabled,
    /// Versions made before are kept; changes make and replace the null version.
    Suspended,
}

/// One version of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Version {
    /// The one made while the bucket's versioning was not enabled.
    Null,
    /// Later versions of a file have greater numbers.
    Number(u64),
}

impl Version {
    /// Reads what [`fmt::Display`] wrote; `None` for what it never writes.
    pub fn parse(text: &str) -> Option<Self> {
        let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match text {
            "null" => Some(Self::Null),
            _ if is_hex => u64::from_str_radix(text, 16).ok().map(Self::Number),
            _ => None,
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Number(number) => write!(f, "{number:016x}"),
        }
    }
}

impl Value<1> for Version {
    const HEADERS: [&'static str; 1] = [VERSION_HEADER];

    fn decode([text]: [&str; 1]) -> Option<Self> {
        Self::parse(text)
    }

    fn encode(self) -> [String; 1] {
        [self.to_string()]
    }
}

impl Attributes {
    /// Which version of its file these belong to.
    pub fn version(&self) -> Version {
        Version::of(self).unwrap_or(Version::Null)
    }
}

/// One version in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionEntry {
    /// The key.
    pub key: String,
    /// Which version of it.
    pub version: Version,
    /// Whether it is the one that a request without a version finds.
    pub is_latest: bool,
    /// When it was made.
    pub modified: Timestamp,
    /// The file; `None` for a delete marker.
    pub file: Option<FileInfo>,
}

/// Which versions to list: by ascending key, of each key the latest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionsRequest {
    /// The bucket.
    pub bucket: String,
    /// Only keys that start with this.
    pub prefix: String,
    /// Rolls keys up, as in [`ListRequest`](super::ListRequest).
    pub delimiter: Option<String>,
    /// Only what comes after this version of this key; without a version, after all of the key.
    pub after: Option<(String, Option<Version>)>,
    /// Most versions and common prefixes together; at most
    /// [`PAGE_ENTRIES_MAX`](super::limits::PAGE_ENTRIES_MAX), which larger values mean too.
    pub limit: usize,
}

/// One page of versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionPage {
    /// Versions.
    pub entries: Vec<VersionEntry>,
    /// Common prefixes, ascending.
    pub common_prefixes: Vec<String>,
    /// Where the next page starts; `None` when this is the last.
    pub next: Option<(String, Option<Version>)>,
}

/// What to remove, and when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveTarget {
    /// The key.
    pub key: String,
    /// This version for good; `None` removes the file as its bucket's versioning says.
    pub version: Option<Version>,
    /// Only if the file (or version) is there and this holds.
    pub condition: RemoveCondition,
    /// Whether a retention in governance mode does not count.
    pub bypass_governance: bool,
}

/// What must hold of a file that is removed; what is `None` may be anything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveCondition {
    /// Its ETag; `*` for any.
    pub etag: Option<String>,
    /// Its bytes.
    pub size: Option<u64>,
    /// When it was modified, in seconds since the epoch.
    pub modified_s: Option<u64>,
}

impl RemoveCondition {
    /// Whether it asks for nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether it holds for a file.
    pub fn holds(&self, file: &FileInfo) -> bool {
        let same_etag = self.etag.as_ref().is_none_or(|etag| etag == "*" || *etag == file.etag);
        same_etag
            && self.size.is_none_or(|size| size == file.size)
            && self.modified_s.is_none_or(|second| second == file.modified.0 / 1000)
    }
}

/// What a removal did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// Whether there was anything to remove.
    pub existed: bool,
    /// The version that is gone for good, or the delete marker that was made.
    pub version: Option<Version>,
    /// Whether that version is (or was) a delete marker.
    pub is_marker: bool,
}
