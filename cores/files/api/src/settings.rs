//! What a bucket has beside its files, versioning and quota. `CONTRIBUTING.md` says how to add a setting.

use onefold_types::Feature;
use serde::{Deserialize, Serialize};

/// One setting of a bucket. Each is a row of its own, which moves with the bucket and is in its images.
///
/// The order of the variants is the format of the log, the table and images, so new ones go last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BucketSetting {
    /// Tags of the bucket.
    Tagging,
    /// Which web pages may use it.
    Cors,
    /// What expires when.
    Lifecycle,
    /// That versions can be locked, and for how long new ones are. A bucket that has it keeps its
    /// versioning enabled.
    ObjectLock,
    /// Who may do what with it.
    Policy,
    /// Whether it can be open to anybody.
    PublicAccess,
    /// Whether it owns its objects.
    Ownership,
    /// Whose it is, if not the first account's.
    Owner,
    /// Whom its access control list lets in.
    Grants,
    /// That new files are encrypted unasked.
    Encryption,
    /// Copies or an erasure code: a [`Storage`](crate::storage::Storage).
    Storage,
    /// The attributes that mounts have given to its top directory.
    TopDirectory,
    /// What tells the successors of its writers how far those came.
    Guards,
    /// The quotas of its folders.
    FolderQuotas,
    /// Which webhooks get its events. The namespace keeps a reader of the journal for each.
    Notifications,
}

impl BucketSetting {
    /// What the cluster's level must have before a command names it; nothing if 0.2.0 knows it.
    pub const fn feature(self) -> Option<Feature> {
        match self {
            Self::Tagging
            | Self::Cors
            | Self::Lifecycle
            | Self::ObjectLock
            | Self::Policy
            | Self::PublicAccess
            | Self::Ownership
            | Self::Owner
            | Self::Grants
            | Self::Encryption => None,
            Self::Storage | Self::TopDirectory | Self::Guards => Some(Feature::FurtherSettings),
            Self::FolderQuotas => Some(Feature::FolderQuotas),
            Self::Notifications => Some(Feature::Notifications),
        }
    }

    /// Whether the namespace keeps it as the bytes that it is given. It makes the others by itself, from typed
    /// commands.
    pub const fn is_document(self) -> bool {
        !matches!(self, Self::Storage | Self::TopDirectory | Self::Guards | Self::FolderQuotas)
    }
}
