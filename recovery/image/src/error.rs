//! Why an image is not taken, read or loaded.

use onefold_kv::KvError;
use onefold_transport::{CallError, RemoteCode};

/// Why an image is not taken, read or loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// Where a stored image lies cannot be read.
    #[error("{0}")]
    Source(String),
    /// It is not as any cluster gave it.
    #[error("the image is damaged: {0}; use another copy")]
    Damaged(String),
    /// Asking again changes nothing.
    #[error("{0}")]
    Refused(String),
    /// A node that held it went away. A new one can be taken.
    #[error("the image is lost: {0}; begin again")]
    Lost(String),
    /// A cluster does not answer. A load goes on when it is run again.
    #[error("{0}")]
    Cluster(String),
    /// One blob or page is damaged or gone. The rest of the image may be intact.
    #[error("{0}")]
    Unreadable(String),
}

impl ImageError {
    /// Whether a cluster has refused data because its disks are full. Nodes tell that only in words.
    pub fn is_no_space(&self) -> bool {
        matches!(self, Self::Refused(reason) if reason.contains("no space is left for new data"))
    }
}

impl From<CallError> for ImageError {
    fn from(error: CallError) -> Self {
        match error.remote_code() {
            Some(RemoteCode::Unsupported) => Self::Refused(
                "a node is no member of a cluster yet, or runs a release that cannot do this; see `onefold status` there, and if that shows an older release, upgrade all nodes".to_owned(),
            ),
            Some(RemoteCode::Stale) => Self::Lost(error.to_string()),
            None
            | Some(
                RemoteCode::Unavailable
                | RemoteCode::NotLeader
                | RemoteCode::Overloaded
                | RemoteCode::DeadlineExceeded,
            ) => Self::Cluster(error.to_string()),
            Some(_) => Self::Refused(error.to_string()),
        }
    }
}

impl From<KvError> for ImageError {
    fn from(error: KvError) -> Self {
        match error.is_worth_another_try() {
            true => Self::Cluster(error.to_string()),
            false => Self::Refused(error.to_string()),
        }
    }
}
