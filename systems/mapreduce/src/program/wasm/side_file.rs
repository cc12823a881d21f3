//! The files that came with a job, as its module reads them.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use crate::attempt::{Attempt, TaskError};
use crate::program::streaming::shared_folder;

pub(super) enum SideFile<'a> {
    /// Part of the job's description, or of another value in memory.
    Inline(&'a [u8]),
    Fetched {
        path: PathBuf,
        size: u64,
    },
}

impl<'a> SideFile<'a> {
    /// By its name, or as `FOLDER/PATH` within a folder or an archive.
    pub(super) fn find(attempt: &'a Attempt, name: &str) -> Option<Self> {
        if let Some(file) = attempt.spec.files.iter().find(|file| file.name == name) {
            return Some(Self::Inline(&file.content));
        }
        // The node reads this with its own rights, so neither `..` nor a link may lead out of the folder.
        let folder = shared_folder(attempt).canonicalize().ok()?;
        let path = folder.join(name).canonicalize().ok().filter(|it| it.starts_with(&folder))?;
        let size = path.metadata().ok().filter(|it| it.is_file())?.len();
        Some(Self::Fetched { path, size })
    }

    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.len() as u64,
            Self::Fetched { size, .. } => *size,
        }
    }

    /// Fills a buffer that is no longer than the file.
    pub(super) fn read(&self, buffer: &mut [u8]) -> Result<(), TaskError> {
        match self {
            Self::Inline(bytes) => buffer.copy_from_slice(&bytes[..buffer.len()]),
            Self::Fetched { path, .. } => File::open(path)
                .and_then(|mut file| file.read_exact(buffer))
                .map_err(|source| TaskError::disk("read", path, source))?,
        }
        Ok(())
    }
}
