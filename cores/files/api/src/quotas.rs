//! Quotas of folders.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::{Quota, Totals};

/// What a folder holds, and may hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FolderQuota {
    /// Its key, which ends in a slash.
    pub folder: String,
    /// The files below it, without their older versions and without unfinished uploads.
    pub used: Totals,
    /// The bounds on those.
    pub quota: Quota,
}

impl FolderQuota {
    /// For the namespace, which answers with it.
    #[doc(hidden)]
    pub fn new(folder: String, used: Totals, quota: Quota) -> Self {
        Self { folder, used, quota }
    }
}
