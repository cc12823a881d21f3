//! The MD5 of a stream.

#[cfg(not(feature = "node"))]
mod inline;
#[cfg(feature = "node")]
mod pool;
#[cfg(feature = "node")]
mod pooled;

use onefold_files_api::FilesError;

#[cfg(not(feature = "node"))]
pub(crate) use self::inline::Hasher;
#[cfg(feature = "node")]
pub use self::pooled::Hasher;

/// The error of a writer that is asked for the MD5 which it was told to skip.
pub(crate) fn skipped() -> FilesError {
    FilesError::Internal {
        reason: "the MD5 of the file is needed, and was not computed".to_owned(),
    }
}
