//! Buckets as part of an image of a cluster, and making another namespace their copy.
//!
//! The steps of a load do no harm when they are taken again from the first.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::content::Content;
use super::info::{FileInfo, Quota};
use super::versions::{Version, Versioning};

/// What the name of a bucket begins with that only images and loads see. No valid name does.
pub const HIDDEN: char = '~';

/// A bucket in an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketImage {
    /// Its name.
    pub name: String,
    /// When it was created.
    pub created: Timestamp,
    /// Whether it keeps versions.
    pub versioning: Versioning,
    /// What bounds it.
    pub quota: Quota,
    /// Its files, with all their versions.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// Where in a bucket a version is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slot {
    /// The file's key.
    pub key: String,
    /// Its place among the key's older versions and delete markers; nothing for the file that readers get.
    pub sequence: Option<u64>,
}

impl Slot {
    /// What entries are ordered by: the key, and then the newest first.
    pub fn rank(&self) -> (&str, Option<u64>) {
        (&self.key, self.sequence.map(|sequence| u64::MAX - sequence))
    }
}

/// A version of a file, or a delete marker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVersion {
    /// Where it is.
    pub slot: Slot,
    /// Which it is.
    pub version: Version,
    /// When it was made.
    pub modified: Timestamp,
    /// Nothing for a delete marker.
    pub info: Option<FileInfo>,
    /// Where its bytes are, as they are stored: those of an encrypted file stay so.
    pub content: Content,
    /// How many records were appended to it.
    pub records: u64,
}

/// Where some records of a file end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredRecords {
    /// The file.
    pub slot: Slot,
    /// The number of the first one.
    pub first: u64,
    /// Where that starts.
    pub offset: u64,
    /// Bytes of each.
    pub lengths: Vec<u64>,
}

/// One thing in a bucket: first its settings, then its versions by [rank](Slot::rank), each with its records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each is documented at its type")]
pub enum BucketEntry {
    /// All settings, by their numbers.
    Settings(Vec<(u8, Bytes)>),
    Version(StoredVersion),
    Records(StoredRecords),
}

impl BucketEntry {
    /// The key of its file; nothing for the settings.
    pub fn key(&self) -> Option<&str> {
        match self {
            Self::Settings(_) => None,
            Self::Version(StoredVersion { slot, .. })
            | Self::Records(StoredRecords { slot, .. }) => Some(&slot.key),
        }
    }

    /// Where the entries after it begin.
    pub fn place(&self) -> BucketPlace {
        match self {
            Self::Settings(_) => BucketPlace::Versions,
            Self::Version(version) => BucketPlace::Records(version.slot.clone(), 0),
            Self::Records(StoredRecords { slot, first, lengths, .. }) => {
                BucketPlace::Records(slot.clone(), first + lengths.len() as u64)
            }
        }
    }
}

/// A place among the entries of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketPlace {
    /// At the first version.
    Versions,
    /// At the record of this number.
    Records(Slot, u64),
}

/// Steps of whoever has closed the namespace last, taken all or none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Names the loader: a later one has a greater number, and voids the steps of all before. With 0, steps
    /// concern hidden buckets of a namespace that is open.
    pub epoch: u64,
    /// What is done.
    pub steps: Vec<LoadStep>,
}

/// One step of a load; the first field of most is the bucket. The order of the variants is the format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadStep {
    /// Refuses users' changes with this reason, and the steps of earlier epochs.
    Close(String),
    /// Takes users' changes again.
    Open,
    /// Numbers up to this one name versions and ETags already.
    Numbers(u64),
    /// Creates a bucket, or changes what it is like.
    Bucket(BucketImage),
    /// Replaces all settings.
    Settings(String, Vec<(u8, Bytes)>),
    /// Puts a version without records in the place of what its slot has.
    Put(String, StoredVersion),
    /// Notes the next records of a version.
    Records(String, StoredRecords),
    /// Empties a slot.
    Drop(String, Slot),
    /// Removes a bucket that has no older versions, with its files and uploads.
    DropBucket(String),
    /// Gives a hidden bucket a name that none has.
    Reveal(String, String),
}
