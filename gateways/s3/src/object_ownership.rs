//! S3's Object Ownership setting of a bucket.

use serde::{Deserialize, Serialize};

/// Who gets the objects that are put into a bucket. The names are S3's, and are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectOwnership {
    /// The bucket's owner, and access control lists do not count.
    #[default]
    BucketOwnerEnforced,
    /// The bucket's owner, if the writer gives him everything.
    BucketOwnerPreferred,
    /// Whoever writes them.
    ObjectWriter,
}

/// A name that no object ownership has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no object ownership {0:?}; take BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter"
)]
pub struct InvalidObjectOwnership(String);

impl ObjectOwnership {
    const ALL: [Self; 3] =
        [Self::BucketOwnerEnforced, Self::BucketOwnerPreferred, Self::ObjectWriter];

    /// The one with this name.
    ///
    /// # Errors
    /// [`InvalidObjectOwnership`].
    pub fn named(name: &str) -> Result<Self, InvalidObjectOwnership> {
        let found = Self::ALL.into_iter().find(|ownership| ownership.name() == name);
        found.ok_or_else(|| InvalidObjectOwnership(name.to_owned()))
    }

    /// Its name in S3.
    pub fn name(self) -> &'static str {
        match self {
            Self::BucketOwnerEnforced => "BucketOwnerEnforced",
            Self::BucketOwnerPreferred => "BucketOwnerPreferred",
            Self::ObjectWriter => "ObjectWriter",
        }
    }
}
