//! The two folders of a sync.

use std::path::PathBuf;

use onefold_files::FilePath;

/// A folder. At least one side of a sync is in the cluster.
#[derive(Debug)]
pub enum Side {
    /// A local one.
    Local(PathBuf),
    /// One in the cluster. Its key is empty or ends in `/`.
    Remote(FilePath),
}

impl Side {
    /// How a file below it is shown.
    pub(super) fn show(&self, name: &str) -> String {
        match self {
            Self::Local(folder) => folder.join(name).display().to_string(),
            Self::Remote(folder) => format!("{folder}{name}"),
        }
    }
}
