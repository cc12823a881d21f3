//! The cluster that this one was filled from, by a restore or as its standby.

use onefold_kv::{DeleteRangeRequest, Kv, Operation, PutRequest, RangeRequest};
use onefold_types::{ClusterId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{ImageError, Manifest};

/// The record in the system keyspace, as JSON.
const KEY: &str = "image/origin";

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
}

impl Origin {
    /// The change that records an origin, or that the cluster has none.
    pub fn note(origin: Option<Self>) -> Operation {
        let Some(origin) = origin else {
            return Operation::DeleteRange(DeleteRangeRequest::key(KEY));
        };
        Operation::Put(PutRequest::new(KEY, serde_json::json!(origin).to_string()))
    }

    /// A damaged record vouches for no origin.
    pub(crate) async fn read(system: &dyn Kv) -> Result<Option<Self>, ImageError> {
        let found = system.range(RangeRequest::key(KEY)).await?;
        Ok(found.kvs.first().and_then(|record| serde_json::from_slice(&record.value).ok()))
    }

    /// Whether it is this image, or a later one of the same cluster.
    pub fn includes(self, image: &Manifest) -> bool {
        self.cluster == image.cluster && self.taken >= image.taken
    }
}
