//! Calls about where replicas are, what moves, and what has happened. A node of 0.2.0 does not know them.

use onefold_transport::methods;
use onefold_types::{GroupId, Timestamp};

use crate::{ClusterEvent, Maintenance, PlacementStatus};

methods! {
    /// What the controller saw in its last round. Any node asks it.
    363 pub GetPlacement "cluster.placement" () => PlacementStatus, Monitor on Cluster;
    /// The latest events, the oldest first. It answers without a majority, too.
    364 pub GetEvents "cluster.events" () => Vec<ClusterEvent>, Monitor on Cluster;
    /// Begins, prolongs or ends a node's maintenance, and answers when it ends.
    365 pub SetMaintenance "node.maintenance" Maintenance => Timestamp, Operate on Cluster;
    /// Deletes a group of the namespace that has lost its majority, with its buckets.
    369 pub GiveUpNamespaceGroup "cluster.give_up_namespace_group" GroupId => (), Administer on Cluster;
}
