//! Why a file is not exported.

use onefold_copy::Finding;
use onefold_files::{ChangeFollower, FilesError};

/// Why one file is not copied, or an export stops. What it has copied stays.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The other store failed or refused.
    #[error("the target failed: {0}")]
    Target(#[from] onefold_s3_client::Error),
    /// This cluster did.
    #[error(transparent)]
    Cluster(#[from] FilesError),
    /// The target has taken an upload, and does not have its bytes.
    #[error("{0}")]
    Upload(String),
    /// The two do not fit.
    #[error("{0}")]
    Refused(String),
    /// An object is not removed or replaced yet.
    #[error(
        "its object stays, since it may be the last good copy of a file that cannot be read here; fetch it before you replace or remove that file"
    )]
    Spared,
}

impl Error {
    /// Whether the same may succeed later, with nothing changed in the command.
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Target(error) => error.may_pass() || error.refusal().1 == "NoSuchUpload",
            Self::Cluster(error) => ChangeFollower::may_pass(error),
            Self::Upload(_) | Self::Spared => true,
            Self::Refused(_) => false,
        }
    }

    /// As a report lists it for a key.
    pub(crate) fn finding(&self, key: String) -> Finding {
        Finding {
            key: Some(key),
            version: None,
            reason: self.to_string(),
            may_pass: self.may_pass(),
            is_unreadable: matches!(self, Self::Cluster(_)),
        }
    }
}
