//! Calls about the nodes, the keyspaces, the status and the file system.

use std::collections::BTreeMap;

use onefold_transport::methods;
use onefold_types::{GroupId, NodeId, Timestamp};

use crate::{
    Invitation, KeyspaceInfo, KeyspaceUsage, LimitsChange, Members, NewKeyspace, NewNode,
    NodeDrain, NodeInfo, NodeRemoval, NodeStatus,
};

methods! {
    /// Records that a node may come, and what it replaces.
    328 pub AddNode "node.add" NewNode => Invitation, Administer on Cluster;
    /// Begins to remove a node. It is removed when [`ListNodes`] says so.
    329 pub RemoveNode "node.remove" NodeRemoval => (), Operate on Cluster;
    /// Begins to drain a node, or takes that back.
    330 pub DrainNode "node.drain" NodeDrain => (), Operate on Cluster;
    /// Lists every node that the cluster knows, removed ones included.
    331 pub ListNodes "node.list" () => Vec<NodeInfo>, Monitor on Cluster;
    /// Tells who belongs to the cluster, as the node that is asked knows it: it asks nobody.
    342 pub GetMembers "node.members" () => Members, Discover on Cluster;
}

methods! {
    /// Creates a keyspace; answers once it serves, or when it did not within some seconds.
    333 pub CreateKeyspace "keyspace.create" NewKeyspace => KeyspaceInfo, Own on Keyspace;
    /// Deletes a keyspace with all that is in it; answers as soon as that is decided.
    334 pub DeleteKeyspace "keyspace.delete" String => (), Delete on Keyspace;
    /// Lists the keyspaces with what the nodes say about them.
    335 pub ListKeyspaces "keyspace.list" () => Vec<KeyspaceInfo>, Monitor on Keyspace;
    /// The group of a keyspace that serves, by its name.
    336 pub FindKeyspace "keyspace.find" String => GroupId, Read on Keyspace;
    /// Changes what bounds a keyspace.
    338 pub SetKeyspace "keyspace.set" LimitsChange => (), Administer on Cluster;
    /// What the keyspaces that a node holds replicas of take.
    339 pub GetKeyspaceUsage "keyspace.usage" () => Vec<KeyspaceUsage>, Administer on Cluster;
}

methods! {
    /// Asks a node for its own status.
    321 pub GetNodeStatus "node.status" () => NodeStatus, Discover on Cluster;
}

methods! {
    /// Has every node that answers read and verify all file data that it holds; says when each began.
    344 pub ScrubFiles "node.scrub_files" () => BTreeMap<NodeId, Timestamp>, Operate on Cluster;
}
