//! The check of files, from their names down to their bytes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::image::{BucketPlace, Slot};
use crate::{FilePath, Totals};

/// Asks for one page of a check.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckRequest {
    /// A bucket, a folder with its closing slash, or one file.
    pub path: FilePath,
    /// Whether all bytes are read. Otherwise only those are that have too few intact replicas or fragments.
    pub reads_bytes: bool,
    /// The `next` of the page before.
    pub from: CheckCursor,
    /// Whether older versions are left out. The node sets it for a user who may not list versions.
    pub is_latest_only: bool,
}

impl CheckRequest {
    /// Asks for the first page, without reading all bytes.
    pub fn new(path: FilePath) -> Self {
        Self { path, reads_bytes: false, from: CheckCursor::default(), is_latest_only: false }
    }
}

/// Where a check goes on. The default is its start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckCursor {
    /// The files before this place are done.
    #[doc(hidden)]
    pub place: Option<BucketPlace>,
    /// The file within which the page has ended, and how many of its bytes in chunks are done.
    #[doc(hidden)]
    pub within: Option<(Slot, u64)>,
}

impl CheckCursor {
    /// A cursor with these fields.
    #[doc(hidden)]
    pub fn new(place: Option<BucketPlace>, within: Option<(Slot, u64)>) -> Self {
        Self { place, within }
    }
}

/// What some seconds of a check have found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckPage {
    /// The files and versions that were checked, and their stored bytes.
    pub checked: Totals,
    /// The files among them that cannot be read.
    pub unreadable: Vec<UnreadableFile>,
    /// Where the check goes on, unless it has ended.
    pub next: Option<CheckCursor>,
}

/// A file of which at least one byte cannot be read now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnreadableFile {
    /// `/BUCKET/KEY`.
    pub path: String,
    /// The id of the version, unless it is the latest.
    pub version: Option<String>,
    /// What is wrong with the first such byte.
    pub reason: String,
}

impl UnreadableFile {
    /// The path, and an older version behind it.
    pub fn name(&self) -> String {
        match &self.version {
            Some(version) => format!("{} (version {version})", self.path),
            None => self.path.clone(),
        }
    }
}

/// What the background check has found in some namespace groups, each in its last round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct CheckSummary {
    /// The files and versions that were checked.
    pub files: u64,
    /// How many of them cannot be read.
    pub unreadable_files: u64,
    /// Seconds since the oldest of these rounds began.
    pub age_s: u64,
    /// The groups whose leader has not ended a round yet, or whose last round had to skip a bucket.
    pub unchecked_groups: u64,
}

impl CheckSummary {
    /// The summary of the groups of both.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            files: self.files + other.files,
            unreadable_files: self.unreadable_files + other.unreadable_files,
            age_s: self.age_s.max(other.age_s),
            unchecked_groups: self.unchecked_groups + other.unchecked_groups,
        }
    }

    /// Whether every file was checked and can be read.
    pub fn is_clean(&self) -> bool {
        self.unreadable_files == 0 && self.unchecked_groups == 0
    }
}
