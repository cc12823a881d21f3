//! The ids of multipart uploads as clients see them.
//!
//! The namespace's are hexadecimal, and MinIO's JavaScript client reads one without letters as a number. So they
//! get a prefix, once no node is left that would refuse it.

use super::Gateway;
use onefold_types::Feature;

const PREFIX: &str = "u";

/// The namespace's id for one with or without the prefix.
pub(super) fn stored(id: &str) -> &str {
    id.strip_prefix(PREFIX).unwrap_or(id)
}

/// What answers put before the namespace's ids.
pub(super) async fn prefix(gateway: &Gateway) -> &'static str {
    if gateway.credentials.has_feature(Feature::UploadIdPrefix).await { PREFIX } else { "" }
}
