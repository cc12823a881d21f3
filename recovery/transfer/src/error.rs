//! Why a file is not copied.

use std::io;
use std::path::{Path, PathBuf};

use onefold_files::FilesError;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why a file is not copied. The whole message is that of an error and of all its sources.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster has failed or refused.
    #[error(transparent)]
    Cluster(#[from] FilesError),
    /// A local file or folder has.
    #[error("cannot {action} {}", path.display())]
    Local {
        /// What was tried, as in `read`.
        action: &'static str,
        /// With what.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The caller's reader or writer has, or a temporary file.
    #[error("cannot {0}")]
    Stream(&'static str, #[source] io::Error),
    /// One name cannot be copied as it is. The text says what to do.
    #[error("{0}")]
    Unfit(String),
    /// A pattern has no match.
    #[error("nothing matches {0}")]
    NothingMatches(String),
    /// Another error has ended some work.
    #[error("{work}")]
    During {
        /// That work, as in `cannot copy /bucket/key`.
        work: String,
        /// The other error.
        source: Box<Error>,
    },
}

impl Error {
    /// The cluster's error behind it, if there is one.
    pub fn of_cluster(&self) -> Option<&FilesError> {
        match self {
            Self::Cluster(error) => Some(error),
            Self::During { source, .. } => source.of_cluster(),
            Self::Local { .. } | Self::Stream(..) | Self::Unfit(_) | Self::NothingMatches(_) => {
                None
            }
        }
    }

    /// The same as the cause of some work's failure.
    pub(crate) fn during(self, work: String) -> Self {
        Self::During { work, source: Box::new(self) }
    }

    /// Makes an error of what the system says to an action on a path.
    pub(crate) fn local(action: &'static str, path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::Local { action, path: path.to_owned(), source }
    }
}

impl AsRef<dyn std::error::Error + Send + Sync> for Error {
    fn as_ref(&self) -> &(dyn std::error::Error + Send + Sync + 'static) {
        self
    }
}

/// An error and its sources.
pub(crate) fn causes<'a>(
    error: &'a (dyn std::error::Error + 'static),
) -> impl Iterator<Item = &'a (dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error), |cause| cause.source())
}

/// The whole message of an error.
pub(crate) fn message(error: &(dyn std::error::Error + 'static)) -> String {
    Vec::from_iter(causes(error).map(ToString::to_string)).join(": ")
}
