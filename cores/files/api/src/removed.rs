//! Buckets that were removed, and can be brought back.

use alloc::string::String;

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Totals;

/// A bucket that is gone, while files that were removed from it are still kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RemovedBucket {
    /// The name that it had.
    pub name: String,
    /// When it was removed.
    pub removed: Timestamp,
    /// What it held when all its content was last removed at once.
    pub totals: Totals,
}
