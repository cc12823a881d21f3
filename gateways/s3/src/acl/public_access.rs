//! A bucket's Block Public Access settings.

use serde::{Deserialize, Serialize};

/// What is blocked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PublicAccess {
    pub(crate) block_acls: bool,
    pub(crate) ignore_acls: bool,
    pub(crate) block_policies: bool,
    pub(crate) restrict_buckets: bool,
}

impl PublicAccess {
    /// Whether no list can be set that lets anybody in.
    pub(crate) fn blocks_lists(self) -> bool {
        self.block_acls
    }

    /// Whether those that are there let nobody in.
    pub(crate) fn ignores_lists(self) -> bool {
        self.ignore_acls
    }

    /// Whether no policy can be set that lets anybody in.
    pub(crate) fn blocks_policies(self) -> bool {
        self.block_policies
    }

    /// Whether one that is there lets nobody in without a key.
    pub(crate) fn is_restricted(self) -> bool {
        self.restrict_buckets
    }
}
