//! What stops an import.

use onefold_image::ImageError;

/// Why an import stops. What it has committed stays.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The other store failed or refused.
    #[error("the source failed: {0}")]
    Source(#[from] onefold_s3_client::Error),
    /// This cluster did.
    #[error(transparent)]
    Cluster(#[from] ImageError),
    /// The two do not fit.
    #[error("{0}")]
    Refused(String),
}
