//! The cluster that this one was filled from, by a restore or as its standby.

use onefold_kv::{Kv, Operation};
use onefold_records::Consistency::Linearizable;
use onefold_records::{Record, schema};
use onefold_types::{ClusterId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{ImageError, Manifest};

const ORIGIN: Record<Origin> = schema::ORIGIN.of();

/// The image of another cluster that this one began with.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Origin {
    /// Whose image it was.
    pub cluster: ClusterId,
    /// When it was taken.
    pub taken: Timestamp,
    /// How many of its files and listings could not be read.
    #[serde(default)]
    pub missing: u64,
    /// When the latest image of that cluster was taken whose users and access keys this one has got.
    #[serde(default)]
    pub access_taken: Option<Timestamp>,
}

impl Origin {
    /// The change that records an origin, or that the cluster has none.
    pub fn note(origin: Option<Self>) -> Operation {
        let Some(origin) = origin else {
            return ORIGIN.delete();
        };
        ORIGIN.put(&origin)
    }

    /// A damaged record vouches for no origin.
    pub(crate) async fn read(system: &dyn Kv) -> Result<Option<Self>, ImageError> {
        Ok(ORIGIN.value(system, Linearizable).await?)
    }

    /// When the users and access keys that came from this image's cluster were taken, if not before the image.
    pub(crate) fn access_since(self, image: &Manifest) -> Option<Timestamp> {
        self.access_taken.filter(|taken| self.cluster == image.cluster && *taken >= image.taken)
    }

    /// Whether it is this image, or a later one of the same cluster.
    pub fn includes(self, image: &Manifest) -> bool {
        self.cluster == image.cluster && self.taken >= image.taken
    }
}
