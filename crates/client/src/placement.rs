//! Where replicas are, what moves, and what has happened.

use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{
    BucketLoad, ClusterEvent, GetBusiestBuckets, GetEvents, GetPlacement, GiveUpNamespaceGroup,
    Maintenance, PlacementStatus, SetMaintenance,
};
use onefold_files::methods::{ListGroups, MoveBucket};
use onefold_files::{FilesError, NamespaceGroupInfo};
use onefold_types::{GroupId, Timestamp};

use crate::{Client, ClientError};

/// How long the move of a bucket is waited for.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3600);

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

    /// The groups of the file system's namespace, with their nodes and buckets; or why it cannot say.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.2.0 or earlier.
    pub async fn namespace_groups(
        &self,
    ) -> Result<Result<Vec<NamespaceGroupInfo>, FilesError>, ClientError> {
        self.ask::<ListGroups>(&()).await
    }

    /// Moves a bucket to another of those groups while it serves, and returns when it is there; or why it stays.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.2.0 or earlier.
    pub async fn move_bucket(
        &self,
        bucket: &str,
        group: GroupId,
    ) -> Result<Result<(), FilesError>, ClientError> {
        self.ask_with::<MoveBucket>(&(bucket.to_owned(), group), Bytes::new(), MOVE_TIMEOUT).await
    }

    /// Deletes such a group for good, with all its buckets.
    ///
    /// # Errors
    /// When a majority of its nodes answers, or no node does.
    pub async fn give_up_namespace_group(&self, group: GroupId) -> Result<(), ClientError> {
        self.ask::<GiveUpNamespaceGroup>(&group).await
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
