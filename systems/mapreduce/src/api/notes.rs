//! What a job tells its user about files that it did not read, or read in a doubtful way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Warnings;
use super::limits::FILES_NAMED_MAX;

/// The files or folders that one warning is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NotedFiles {
    /// How often any was met.
    pub count: u64,
    /// The paths of the first [`FILES_NAMED_MAX`], with how often each was met.
    pub paths: BTreeMap<String, u64>,
}

impl NotedFiles {
    pub(crate) fn add(&mut self, path: &str) {
        self.count += 1;
        if self.paths.len() < FILES_NAMED_MAX || self.paths.contains_key(path) {
            *self.paths.entry(path.to_owned()).or_default() += 1;
        }
    }

    /// Says `meaning` of the files, if any is named.
    pub(super) fn sentence(&self, meaning: &str) -> Option<String> {
        if self.paths.is_empty() {
            return None;
        }
        let paths = Vec::from_iter(self.paths.keys().map(String::as_str)).join(", ");
        let named = self.paths.values().copied().fold(0, u64::saturating_add);
        Some(match self.count.saturating_sub(named) {
            0 => format!("{meaning}: {paths}"),
            more => format!("{meaning}: {paths} and {more} more"),
        })
    }
}

/// What planning a job can find out about a file or folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Note {
    Hidden,
    OwnOutput,
    NoFile,
    Repeated,
}

impl Note {
    pub(super) const ALL: [Self; 4] = [Self::Hidden, Self::OwnOutput, Self::NoFile, Self::Repeated];

    pub(super) fn files(self, warnings: &mut Warnings) -> &mut NotedFiles {
        match self {
            Self::Hidden => &mut warnings.hidden,
            Self::OwnOutput => &mut warnings.own_output,
            Self::NoFile => &mut warnings.no_file,
            Self::Repeated => &mut warnings.repeated,
        }
    }

    /// Notes this about a path.
    pub(crate) fn add(self, warnings: &mut Warnings, path: &str) {
        self.files(warnings).add(path);
    }
}

/// Whether a hidden file is known to hold nobody's data, so that leaving it out needs no note.
pub(crate) fn is_bookkeeping(name: &str, size: u64) -> bool {
    size == 0 || name == "_SUCCESS" || (name.starts_with('.') && name.ends_with(".crc"))
}
