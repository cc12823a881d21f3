//! Calls about where replicas are, what moves, and what has happened. A node of 0.2.0 does not know them.

use std::collections::BTreeSet;

use onefold_transport::methods;
use onefold_types::{GroupId, NodeId, Timestamp};

use crate::{ClusterEvent, Maintenance, PlacementStatus, Revival};

methods! {
    /// What the controller saw in its last round. Any node asks it.
    363 pub GetPlacement "cluster.placement" () => PlacementStatus, Monitor on Cluster;
    /// The latest events, the oldest first. It answers without a majority, too.
    364 pub GetEvents "cluster.events" () => Vec<ClusterEvent>, Monitor on Cluster;
    /// Begins, prolongs or ends a node's maintenance, and answers when it ends.
    365 pub SetMaintenance "node.maintenance" Maintenance => Timestamp, Operate on Cluster;
    /// Deletes a group of the namespace that has lost its majority and cannot be revived, with its buckets.
    369 pub GiveUpNamespaceGroup "cluster.give_up_namespace_group" GroupId => (), Administer on Cluster;
    /// Deletes the keyspace, or gives up the group of the namespace, of this name even if it could be revived.
    659 pub DiscardGroup "cluster.discard_group" String => (), Administer on Cluster;
    /// Chooses how many replicas a keyspace has: one of [`REPLICA_COUNTS`].
    642 pub SetKeyspaceReplicas "keyspace.set_replicas" (String, u8) => (), Administer on Cluster;
    /// Says which groups have lost their majority, and how they would be revived. Changes nothing.
    643 pub PlanRevival "cluster.plan_revival" () => Revival, Administer on Cluster;
    /// Removes these nodes for good, and revives the groups that have no majority without them.
    644 pub Revive "cluster.revive" BTreeSet<NodeId> => Revival, Administer on Cluster;
    /// Gives up the files that a start from older data directories has lost. Answers whether there was such a start.
    658 pub AcceptRollback "cluster.accept_rollback" () => bool, Administer on Cluster;
}

/// The numbers of replicas that can be chosen for a group. An even number survives no more than the one below it.
pub const REPLICA_COUNTS: [u8; 4] = [3, 5, 7, 9];
