//! The two folders of a sync.

use std::path::PathBuf;

use onefold_files::{FilePath, FilesError};

use crate::paths::{file_exists, folder_exists};
use crate::{Files, Result};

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

    /// Whether the folder is there now.
    pub(super) async fn exists(&self, files: &Files) -> Result<bool> {
        match self {
            Self::Local(folder) => Ok(folder.is_dir()),
            Self::Remote(folder) => Ok(folder_exists(files, folder).await?),
        }
    }

    /// Whether a file of this name is below it now.
    pub(super) async fn has_file(&self, files: &Files, name: &str) -> Result<bool> {
        let folder = match self {
            _ if name.ends_with('/') => return Ok(false),
            Self::Local(folder) => return Ok(folder.join(name).is_file()),
            Self::Remote(folder) => folder,
        };
        let Ok(path) = folder.join(name) else { return Ok(false) };
        match file_exists(files, &path).await {
            // Who may list a folder need not have the right to each name in it.
            Err(FilesError::Invalid { .. }) => Ok(false),
            found => Ok(found?),
        }
    }
}
