//! What an export has done, what it could not copy, and what stops it.

use onefold_files::{ChangeFollower, FilesError};
use onefold_s3_client::{FINDINGS_MAX, Warnings};
use serde::Serialize;

/// Why one file is not copied, or an export stops. What it has copied stays.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The other store failed or refused.
    #[error("the target failed: {0}")]
    Target(#[from] onefold_s3_client::Error),
    /// This cluster did.
    #[error(transparent)]
    Cluster(#[from] FilesError),
    /// The target has taken an upload, and does not have its bytes.
    #[error("{0}")]
    Upload(String),
    /// The two do not fit.
    #[error("{0}")]
    Refused(String),
    /// An object is not removed or replaced yet.
    #[error(
        "its object stays, since it may be the last good copy of a file that cannot be read here; fetch it before you replace or remove that file"
    )]
    Spared,
}

impl Error {
    /// Whether the same may succeed later, with nothing changed in the command.
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Target(error) => error.may_pass() || error.refusal().1 == "NoSuchUpload",
            Self::Cluster(error) => ChangeFollower::may_pass(error),
            Self::Upload(_) | Self::Spared => true,
            Self::Refused(_) => false,
        }
    }
}

/// A key that is not in the target as it is here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// As the bucket here has it.
    pub key: String,
    /// What, and why.
    pub reason: String,
    #[serde(skip)]
    pub(crate) may_pass: bool,
    #[serde(skip)]
    is_unreadable: bool,
}

/// The first four counts and the warnings are of the whole run; the rest begins with the last comparison.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Files that were uploaded.
    pub copied: u64,
    /// Bytes of files that were read here.
    pub read_bytes: u64,
    /// Objects whose tags were changed.
    pub updated: u64,
    /// Objects that were removed.
    pub removed: u64,
    /// Files that were listed here.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Changes that were made in the target.
    pub differences: u64,
    /// Objects that have no file here, and were kept.
    pub surplus: u64,
    /// Whether they were kept because they are so many that the target or the source may be the wrong one.
    pub is_removal_stopped: bool,
    /// How many keys could not be exported.
    pub failed: u64,
    /// The first of those, by key.
    pub failures: Vec<Finding>,
    /// What was copied in another form, or has no counterpart there.
    pub warnings: Warnings,
    /// Whether a failure that may pass is only counted, so that only a comparison finds its key again.
    #[serde(skip)]
    pub has_forgotten_keys: bool,
    /// Whether a file that could not be read here is only counted.
    #[serde(skip)]
    pub has_forgotten_unreadable: bool,
}

impl Report {
    pub(crate) fn begin_pass(&mut self) {
        let Self { copied, read_bytes, updated, removed, warnings, .. } = std::mem::take(self);
        *self = Self { copied, read_bytes, updated, removed, warnings, ..Self::default() };
    }

    fn place_of(&self, key: &str) -> Result<usize, usize> {
        self.failures.binary_search_by(|finding| finding.key.as_str().cmp(key))
    }

    pub(crate) fn fail(&mut self, key: &str, error: &Error) {
        let finding = Finding {
            key: key.to_owned(),
            reason: error.to_string(),
            may_pass: error.may_pass(),
            is_unreadable: matches!(error, Error::Cluster(_)),
        };
        let place = self.place_of(key);
        self.failed += u64::from(place.is_err());
        match place {
            Ok(place) => self.failures[place] = finding,
            Err(place) if self.failures.len() < FINDINGS_MAX => {
                self.failures.insert(place, finding)
            }
            Err(_) => {
                self.has_forgotten_keys |= finding.may_pass;
                self.has_forgotten_unreadable |= finding.is_unreadable;
            }
        }
    }

    /// Whether some file is not exported because this cluster could not read it.
    pub(crate) fn has_unreadable(&self) -> bool {
        self.has_forgotten_unreadable || self.failures.iter().any(|finding| finding.is_unreadable)
    }

    pub(crate) fn unreadable_keys(&self) -> Vec<String> {
        let unreadable = self.failures.iter().filter(|finding| finding.is_unreadable);
        unreadable.map(|finding| finding.key.clone()).collect()
    }

    pub(crate) fn succeed(&mut self, key: &str) {
        if let Ok(place) = self.place_of(key) {
            self.failures.remove(place);
            self.failed -= 1;
        }
    }

    pub(crate) fn warn(&mut self, warning: &str) {
        self.warnings.add(warning);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_beyond_the_bound_asks_for_a_comparison_if_it_may_pass() {
        let mut report = Report::default();
        for number in 0..=FINDINGS_MAX {
            report.fail(&number.to_string(), &Error::Refused(String::new()));
        }
        report.fail("7", &Error::Upload(String::new()));
        assert!(!report.has_forgotten_keys);
        report.fail("another", &Error::Upload(String::new()));
        assert!(report.has_forgotten_keys);
        report.succeed("7");
        assert_eq!((report.failures.len(), report.failed), (999, 1001));
    }
}
