//! What a run has done, and what it could not do.

use std::fmt;

use serde::Serialize;

use crate::Action;

/// Most failures, and most warnings, that a report lists.
pub const FINDINGS_MAX: usize = 1000;

/// Something that is not in the target as it is in the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The key in the source; none for the bucket.
    pub key: Option<String>,
    /// The source's id of the version.
    pub version: Option<String>,
    /// What, and why.
    pub reason: String,
    /// Whether another attempt may succeed.
    #[serde(skip)]
    pub may_pass: bool,
    /// Whether the source could not read it, so that the target may have the last good copy.
    #[serde(skip)]
    pub is_unreadable: bool,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.key, &self.version) {
            (Some(key), Some(version)) => write!(f, "{key:?} (version {version}): {}", self.reason),
            (Some(key), None) => write!(f, "{key:?}: {}", self.reason),
            (None, _) => f.write_str(&self.reason),
        }
    }
}

/// Distinct warnings, in the order in which they first came.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Warnings(Vec<String>);

impl Warnings {
    /// All of them.
    pub fn as_slice(&self) -> &[String] {
        &self.0
    }
}

/// The first four counts and the warnings are of the whole run; the rest begins with its last pass. An *item* is a file,
/// or in an import a version or a delete marker.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Items that were copied.
    pub copied: u64,
    /// Bytes that were read from the source.
    pub read_bytes: u64,
    /// Items that were [updated](Action::Update).
    pub updated: u64,
    /// Items that were removed from the target.
    pub removed: u64,
    /// Items that the source has listed. Each command prints them under its own word.
    #[serde(skip)]
    pub listed: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The listed items that have been dealt with.
    #[serde(skip)]
    pub done: u64,
    /// Changes that were made, and items that changed in the source while they were read.
    pub differences: u64,
    /// Items that the source lacks, and that were kept.
    pub surplus: u64,
    /// Whether the [guard](crate::Deletions) has kept them.
    pub is_removal_stopped: bool,
    /// How many things could not be copied.
    pub failed: u64,
    /// The first of those that were met, sorted by key.
    pub failures: Vec<Finding>,
    /// What was copied in another form, or has no counterpart in the target.
    pub warnings: Warnings,
    /// Whether a failure that may pass is only counted, so that only a pass finds its key again.
    #[serde(skip)]
    pub has_forgotten_keys: bool,
    #[serde(skip)]
    has_forgotten_unreadable: bool,
}

impl Report {
    /// Forgets all but the counts and warnings of the whole run.
    pub fn begin_pass(&mut self) {
        let Self { copied, read_bytes, updated, removed, warnings, .. } = std::mem::take(self);
        *self = Self { copied, read_bytes, updated, removed, warnings, ..Self::default() };
    }

    /// Counts an item of the source.
    pub fn list(&mut self, bytes: u64) {
        self.listed += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Counts a change of the target.
    pub fn count(&mut self, action: Action) {
        self.differences += 1;
        match action {
            Action::Copy => self.copied += 1,
            Action::Update => self.updated += 1,
            Action::Remove => self.removed += 1,
        }
    }

    /// Adds a warning, unless it is known or there are [`FINDINGS_MAX`].
    pub fn warn(&mut self, warning: &str) {
        let Warnings(known) = &mut self.warnings;
        if known.len() < FINDINGS_MAX && known.iter().all(|other| other != warning) {
            known.push(warning.to_owned());
        }
    }

    /// Adds a failure that will not pass, of a version, a key or the bucket.
    pub fn fail(&mut self, key: Option<&str>, version: Option<&str>, reason: String) {
        let key = key.map(str::to_owned);
        let version = version.map(str::to_owned);
        self.add_failure(Finding { key, version, reason, ..Finding::default() });
    }

    /// Adds a failure.
    pub fn add_failure(&mut self, finding: Finding) {
        self.failed += 1;
        if self.failures.len() >= FINDINGS_MAX {
            self.has_forgotten_keys |= finding.may_pass;
            self.has_forgotten_unreadable |= finding.is_unreadable;
            return;
        }
        let place = self.failures.partition_point(|other| other.key <= finding.key);
        self.failures.insert(place, finding);
    }

    /// Takes back the failure of a key that has been tried again.
    pub fn forget_failure(&mut self, key: &str) {
        let found =
            self.failures.binary_search_by(|finding| finding.key.as_deref().cmp(&Some(key)));
        if let Ok(place) = found {
            self.failures.remove(place);
            self.failed -= 1;
        }
    }

    /// Whether some item is not copied because the source could not read it.
    pub fn has_unreadable(&self) -> bool {
        self.has_forgotten_unreadable || self.failures.iter().any(|finding| finding.is_unreadable)
    }

    /// The keys of the listed failures that meet a condition.
    pub fn failed_keys(&self, condition: fn(&Finding) -> bool) -> Vec<String> {
        let meant = self.failures.iter().filter(|finding| condition(finding));
        meant.filter_map(|finding| finding.key.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_beyond_the_bound_asks_for_a_pass_if_it_may_pass() {
        let passing =
            |key: &str| Finding { key: Some(key.into()), may_pass: true, ..Finding::default() };
        let mut report = Report::default();
        for number in 0..=FINDINGS_MAX {
            report.fail(Some(&number.to_string()), None, String::new());
        }
        report.forget_failure("7");
        report.add_failure(passing("7"));
        assert!(!report.has_forgotten_keys);
        report.add_failure(passing("another"));
        assert!(report.has_forgotten_keys);
        assert_eq!(report.failed_keys(|finding| finding.may_pass), ["7"]);
        report.forget_failure("7");
        assert_eq!((report.failures.len(), report.failed), (999, 1001));
    }
}
