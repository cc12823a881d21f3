//! Where replicas are, what moves, and what has happened.

use onefold_admin::{
    BucketLoad, ClusterEvent, GetBusiestBuckets, GetEvents, GetPlacement, Maintenance,
    PlacementStatus, SetMaintenance,
};
use onefold_types::Timestamp;

use crate::{Client, ClientError};

impl Client {
    /// Where the groups are, what they take, which replicas move, and which nodes are silent.
    ///
    /// # Errors
    /// When no node answers, the system group has no leader, or that node runs 0.2.0 or earlier.
    pub async fn placement(&self) -> Result<PlacementStatus, ClientError> {
        self.ask::<GetPlacement>(&()).await
    }

    /// The buckets with the most S3 traffic in the last minute, the busiest first. None if the user may not
    /// read all buckets.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.2.0 or earlier.
    pub async fn busiest_buckets(&self) -> Result<Option<Vec<BucketLoad>>, ClientError> {
        self.ask::<GetBusiestBuckets>(&()).await
    }

    /// The latest events of nodes and groups, the oldest first.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.2.0 or earlier.
    pub async fn events(&self) -> Result<Vec<ClusterEvent>, ClientError> {
        self.ask::<GetEvents>(&()).await
    }

    /// Begins, prolongs or ends a node's maintenance, and says when it ends.
    ///
    /// # Errors
    /// When the cluster refuses it or cannot decide, or no node answers.
    pub async fn set_maintenance(
        &self,
        maintenance: Maintenance,
    ) -> Result<Timestamp, ClientError> {
        self.ask::<SetMaintenance>(&maintenance).await
    }
}
