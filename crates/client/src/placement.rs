//! Where replicas are, what moves, and what has happened.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{
    AcceptRollback, BucketLoad, ClusterEvent, DiscardGroup, GetBusiestBuckets, GetEvents,
    GetPlacement, GiveUpNamespaceGroup, Maintenance, PauseRebalancing, PlacementStatus,
    PlanRevival, Revival, Revive, SetKeyspaceReplicas, SetMaintenance,
};
use onefold_files::methods::{ListGroups, MoveBucket};
use onefold_files::{FilesError, NamespaceGroupInfo};
use onefold_types::{GroupId, NodeId, Timestamp};

use crate::{Client, ClientError};

/// How long the move of a bucket is waited for.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3600);

/// How long a revival is waited for. Its groups elect leaders and apply their logs.
const REVIVAL_TIMEOUT: Duration = Duration::from_secs(300);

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
    /// When a majority of its nodes answers, it can be [revived](Self::revive), or no node answers.
    pub async fn give_up_namespace_group(&self, group: GroupId) -> Result<(), ClientError> {
        self.ask::<GiveUpNamespaceGroup>(&group).await
    }

    /// Deletes a keyspace, or gives up a group of the namespace, even if it could be revived.
    ///
    /// # Errors
    /// When there is none of that name, no node answers, or that node runs 0.4.0 or earlier.
    pub async fn discard_group(&self, name: &str) -> Result<(), ClientError> {
        self.ask::<DiscardGroup>(&name.to_owned()).await
    }

    /// Chooses how many replicas a keyspace has: 3, 5, 7 or 9. They come and go in the background.
    ///
    /// # Errors
    /// When there is no such keyspace, the cluster's upgrade is not finished, or no node answers.
    pub async fn set_keyspace_replicas(&self, name: &str, count: u8) -> Result<(), ClientError> {
        self.ask::<SetKeyspaceReplicas>(&(name.to_owned(), count)).await
    }

    /// The groups that have lost their majority, and how [`revive`](Self::revive) would go on with each.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.3.0 or earlier.
    pub async fn plan_revival(&self) -> Result<Revival, ClientError> {
        self.ask::<PlanRevival>(&()).await
    }

    /// Removes the lost nodes for good, and revives each group that has no majority without them from its best
    /// survivor. Writes that only the lost nodes had are given up.
    ///
    /// # Errors
    /// When one of the nodes answers, a silent member of such a group is not among them, or no node answers.
    pub async fn revive(&self, lost: &BTreeSet<NodeId>) -> Result<Revival, ClientError> {
        self.ask_with::<Revive>(lost, Bytes::new(), REVIVAL_TIMEOUT).await
    }

    /// Gives up the files that a start from older data directories has lost, so that chunks are deleted again. Answers
    /// whether the cluster knew of such a start.
    ///
    /// # Errors
    /// When no node answers, or the upgrade from 0.4.0 is not finished.
    pub async fn accept_rollback(&self) -> Result<bool, ClientError> {
        self.ask::<AcceptRollback>(&()).await
    }

    /// The latest events of nodes and groups, the oldest first.
    ///
    /// # Errors
    /// When no node answers, or that node runs 0.2.0 or earlier.
    pub async fn events(&self) -> Result<Vec<ClusterEvent>, ClientError> {
        self.ask::<GetEvents>(&()).await
    }

    /// Pauses or resumes the moves of data that make none of it safer.
    ///
    /// # Errors
    /// When the cluster cannot decide or has not finished its upgrade, or no node answers.
    pub async fn set_rebalancing_paused(&self, is_paused: bool) -> Result<(), ClientError> {
        self.ask::<PauseRebalancing>(&is_paused).await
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
