//! What a job tells its user about files that it did not read, or read more than once.

use super::{NotedFiles, Warnings};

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
