//! Disaster recovery from the nodes that are left when a majority is gone for good.
//!
//! ```text
//! force      before the node opens: a new cluster identity, and every group's log names this node alone
//!  └ peers   whether the former cluster still has a majority
//! finish     before it serves: registry and catalog of the new cluster, and the report
//! fence      nodes of the former cluster that come back are told that they were removed
//!
//! stopped    the data of stopped nodes, read without changing their folders
//! inspect    which of them is best to go on from
//! missing    the keyspaces and files that some nodes lack
//! ```
//!
//! `docs/decisions/0035-forcing-a-new-cluster.md` has the reasons. This module must never let a replica of
//! the former cluster talk to one of the new cluster, nor leave data out without saying so.

pub(crate) mod fence;
pub(crate) mod finish;
pub(crate) mod force;
mod inspect;
pub(crate) mod missing;
mod peers;
pub(crate) mod stopped;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use onefold_files::Namespace;
use onefold_kv::{Feed, KvStore};
use onefold_log::Recovered;
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_node_core::registry::Formed;
use onefold_replica::{Formation, GroupSpec, HostError, StateMachine, StoredReplica};
use onefold_table::Table;
use onefold_types::{ClusterId, GroupId, NodeId};

pub use self::finish::Recovery;
pub use self::inspect::{Candidate, Inspection, Position};
pub use self::missing::Missing;
pub use self::stopped::StoppedNodes;
pub use crate::image::stopped::StoppedImage;
use crate::node::group_spec;
use crate::process::open::stored_keyspaces;

/// Why a cluster is not forced, or the folders of stopped nodes are not read.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The cluster is not lost.
    #[error(
        "--force-new-cluster is refused, since cluster {cluster} is not lost: it has a majority with \
         the nodes that answer ({}). Start this node without the flag, and remove dead nodes with \
         `onefold node remove`",
        answering.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    MajorityAnswers {
        /// The cluster.
        cluster: ClusterId,
        /// Its other nodes that answer.
        answering: BTreeSet<NodeId>,
    },
    /// The cluster went on without this node.
    #[error(
        "--force-new-cluster is refused: the node at {address} has gone on without this one. Let this \
         machine join it as a new node, on an empty --data-dir"
    )]
    Superseded {
        /// Who says so.
        address: String,
    },
    /// A member runs, and does not say how the cluster is.
    #[error(
        "--force-new-cluster is refused, since the cluster may not be lost: a node runs at {address}, \
         and says: {reason}"
    )]
    Refused {
        /// Where.
        address: String,
        /// What it says.
        reason: onefold_transport::Refusal,
    },
    /// One of the groups that are on every node has no data here.
    #[error(
        "the data of the group {group} is not in {paths}: it was not received yet, or lost with the \
         table. Use another node's folder (`onefold node inspect` compares them), or restore a backup"
    )]
    NoState {
        /// The folders.
        paths: String,
        /// The group.
        group: String,
    },
    /// Log and table could not be copied.
    #[error(
        "cannot copy log and table of {path} to a temporary folder: {source}; check that this user may \
         read them, or set TMPDIR to a folder with room for both"
    )]
    Copy {
        /// The data folder.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// The copies could not be opened.
    #[error("{path} cannot be used; leave it out. In the copy that was made of it, {reason}")]
    Unusable {
        /// The data folder.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// Two folders do not go together.
    #[error("{one} and {other} {reason}; leave one of them out")]
    Mismatch {
        /// One folder.
        one: PathBuf,
        /// The other.
        other: PathBuf,
        /// What they are.
        reason: &'static str,
    },
    /// The data could not be read, or a record could not be written.
    #[error("{0}")]
    Data(String),
}

impl RecoveryError {
    pub(crate) fn data(error: impl ToString) -> Self {
        Self::Data(error.to_string())
    }
}

/// The replicas of a node that hold data, as a start would find them.
fn open_replicas(
    node: NodeId,
    formed: &Formed,
    mut recovered: Recovered,
    table: &Arc<dyn Table>,
) -> Result<BTreeMap<GroupId, StoredReplica>, HostError> {
    let founders = formed.founders();
    let mut replicas = BTreeMap::new();
    for group in COMMON_GROUPS.into_iter().chain(stored_keyspaces(table, &recovered)?) {
        let machine: Box<dyn StateMachine> = match group {
            GroupId::NAMESPACE => Box::new(Namespace),
            _ => Box::new(KvStore::new(Feed::default())),
        };
        let spec = match group.is_keyspace() {
            true => GroupSpec::new(group, Formation::Joining, machine),
            false => group_spec(group, node, &founders, &founders, machine),
        };
        let replica = StoredReplica::open(node, table, spec, recovered.remove(&group))?;
        if replica.has_state() {
            replicas.insert(group, replica);
        }
    }
    Ok(replicas)
}

/// The first of the groups that every node needs and that is not among these.
fn lacking_common_group<T>(groups: &BTreeMap<GroupId, T>) -> Option<String> {
    let lacking = COMMON_GROUPS.into_iter().find(|group| !groups.contains_key(group));
    lacking.map(onefold_admin::group_name)
}
