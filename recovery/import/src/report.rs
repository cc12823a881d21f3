//! What an import has done, what it could not bring, and what stops it.

use onefold_image::ImageError;
use onefold_s3_client::{FINDINGS_MAX, Warnings};
use serde::Serialize;

/// Why an import stops. What it has committed stays.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The other store failed or refused.
    #[error("the source failed: {0}")]
    Source(#[from] onefold_s3_client::Error),
    /// This cluster did.
    #[error(transparent)]
    Cluster(#[from] ImageError),
    /// The two do not fit.
    #[error("{0}")]
    Refused(String),
}

/// Something that is not here as it is in the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The object; none for the bucket.
    pub key: Option<String>,
    /// The source's id of the version.
    pub version: Option<String>,
    /// What, and why.
    pub reason: String,
}

/// The first four counts are of all passes; the rest is of the last one. Delete markers count as versions.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Versions that were added.
    pub copied: u64,
    /// Bytes of objects that were read from the source.
    pub read_bytes: u64,
    /// Versions whose tags, lock or place in their history were changed.
    pub updated: u64,
    /// Versions that were removed, as in the source.
    pub removed: u64,
    /// Versions that the source has listed.
    pub versions: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Those of them that have been dealt with.
    #[serde(skip)]
    pub done: u64,
    /// Keys that the source has, and that were not at their place in its listing.
    #[serde(skip)]
    pub(crate) unlisted: u64,
    /// Those of them that came later.
    #[serde(skip)]
    pub(crate) listed_late: u64,
    /// Changes that were made, and versions that changed in the source while they were read.
    pub differences: u64,
    /// Versions that the source no longer has, and that were kept.
    pub surplus: u64,
    /// Whether they were kept because they are so many that the source may have lost them.
    pub is_removal_stopped: bool,
    /// How many objects, versions and settings could not be brought.
    pub failed: u64,
    /// The first of those.
    pub failures: Vec<Finding>,
    /// What was brought in another form, or has no counterpart here. Of all passes.
    pub warnings: Warnings,
}

impl Report {
    pub(crate) fn begin_pass(&mut self) {
        let Self { copied, read_bytes, updated, removed, warnings, .. } = std::mem::take(self);
        *self = Self { copied, read_bytes, updated, removed, warnings, ..Self::default() };
    }

    pub(crate) fn fail(&mut self, key: Option<&str>, version: Option<&str>, reason: String) {
        self.failed += 1;
        if self.failures.len() < FINDINGS_MAX {
            self.failures.push(Finding {
                key: key.map(Into::into),
                version: version.map(Into::into),
                reason,
            });
        }
    }

    pub(crate) fn warn(&mut self, warning: String) {
        self.warnings.add(&warning);
    }
}
