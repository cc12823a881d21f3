//! Why a job is not submitted.

use std::io;

use onefold_files::FilesError;
use onefold_mapreduce::MapReduceError;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why a job is not submitted. The whole message is that of an error and of all its sources.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The job cannot run as it is. The text says what to do.
    #[error("{0}")]
    Unfit(String),
    /// Its description is refused.
    #[error(transparent)]
    Job(#[from] MapReduceError),
    /// One of its paths is none of the cluster.
    #[error(transparent)]
    Path(#[from] FilesError),
    /// Python has refused its file. The lines between the first and the last are a traceback.
    #[error("{0}")]
    Python(String),
    /// Some work on this machine has failed.
    #[error("{0}")]
    Local(String, #[source] io::Error),
    /// A file that goes along cannot be found or stored in the cluster.
    #[error("{0}")]
    Transfer(String, #[source] onefold_transfer::Error),
}

impl Error {
    /// Makes an error of what the system says to some work, as in `cannot read FILE`.
    pub(crate) fn local(work: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Local(work.into(), source)
    }

    pub(crate) fn unfit<T>(reason: impl Into<String>) -> Result<T> {
        Err(Self::Unfit(reason.into()))
    }
}
