//! Versions that come from another S3 store, with the times and ETags that they have there.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::content::Content;
use super::{Attributes, FileInfo, Version};
use crate::attributes::{Value, names};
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

/// Says that answers show the id which an imported version had in its source.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct KeepsId;

impl Value<1> for KeepsId {
    const HEADERS: [&'static str; 1] = [names::KEEPS_ID];

    fn decode(_: [&str; 1]) -> Option<Self> {
        Some(Self)
    }

    fn encode(self) -> [String; 1] {
        [true.to_string()]
    }
}

/// The ids that the delete markers above an imported version had in their source.
///
/// A delete marker has no headers, so the version that it hides lists its id, beside the time that tells it from the
/// key's other markers.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MarkerIds(Vec<(Timestamp, String)>);

impl MarkerIds {
    /// Adds a marker, whose id must not contain a space.
    pub fn push(&mut self, time: Timestamp, id: &str) {
        self.0.push((time, id.into()));
    }

    /// How many markers it lists.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// When the marker with this id was made.
    pub fn time_of(&self, id: &str) -> Option<Timestamp> {
        self.0.iter().find(|(_, listed)| listed == id).map(|(time, _)| *time)
    }
}

impl Value<1> for MarkerIds {
    const HEADERS: [&'static str; 1] = [names::MARKER_IDS];

    fn decode([text]: [&str; 1]) -> Option<Self> {
        let entry = |entry: &str| {
            let (time, id) = entry.split_once('=')?;
            Some((Timestamp(time.parse().ok()?), id.into()))
        };
        Some(Self(text.split(' ').filter_map(entry).collect()))
    }

    fn encode(self) -> [String; 1] {
        [Vec::from_iter(self.0.iter().map(|(time, id)| format!("{}={id}", time.0))).join(" ")]
    }
}
