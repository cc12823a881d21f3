//! The parts of a running node, which all its jobs work with.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use onefold_etcd::Capacity;
use onefold_files::FilesNode;
use onefold_kv::{Keyspaces, LocalKv};
use onefold_log::Log;
use onefold_mapreduce::MapReduceNode;
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_node_core::placement::election_rank;
use onefold_node_core::registry::{Formed, NodeRecord};
use onefold_replica::{Formation, Group, GroupSpec, Host, StateMachine};
use onefold_services::ServicesNode;
use onefold_table::Table;
use onefold_transport::{IdentityCell, Peers, TransportStatus};
use onefold_types::{ClusterId, GroupId, NodeId};
use parking_lot::Mutex;

use crate::admin::doctor::machine::DiskHistory;
use crate::config::NodeConfig;
use crate::etcd::ports::ShownPorts;
use crate::etcd::served::ServedKeyspaces;
use crate::folder::{Folder, FolderError};
use crate::following::addresses::ClientAddresses;
use crate::following::records::Followed;
use crate::joining::formation::Introduction;
use crate::placement::moves::Moves;
use crate::process::open_files::OpenFiles;
use onefold_security::{S3Keys, Security};

/// A member of a cluster with its parts open.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) cluster: ClusterId,
    pub(crate) config: NodeConfig,
    pub(crate) open_files: OpenFiles,
    pub(crate) started: Instant,
    pub(crate) disk_history: DiskHistory,
    /// The cluster as the data folder knew it at the start.
    pub(crate) formed: Formed,

    pub(crate) folder: Arc<Mutex<Folder>>,
    pub(crate) log: Log,
    pub(crate) table: Arc<dyn Table>,
    pub(crate) host: Host,

    pub(crate) security: Security,
    pub(crate) level: crate::upgrade::Level,
    pub(crate) peers: Peers,
    pub(crate) identity: Arc<IdentityCell>,
    pub(crate) introduction: Introduction,
    /// What happens on the peer port.
    pub(crate) inbound: Arc<TransportStatus>,
    /// Whether clients of the peer port are to go to other nodes.
    pub(crate) refuses_clients: AtomicBool,

    /// The keyspace of the cluster's own records.
    pub(crate) system: LocalKv,
    /// The default keyspace.
    pub(crate) kv: LocalKv,
    /// Where calls of other processes find each keyspace.
    pub(crate) stores: Keyspaces,
    pub(crate) files: FilesNode,
    pub(crate) mapreduce: MapReduceNode,
    pub(crate) services: Option<ServicesNode>,
    pub(crate) keys: S3Keys,
    pub(crate) standby: crate::standby::Latest,
    pub(crate) pins: crate::image::Pins,
    pub(crate) charted: crate::admin::console::Charted,

    pub(crate) registry: Followed<NodeRecord>,
    pub(crate) catalog: Followed<KeyspaceRecord>,
    pub(crate) addresses: ClientAddresses,
    pub(crate) moves: Moves,
    pub(crate) backups: crate::backups::Seen,

    /// What all keyspaces share when they serve etcd clients.
    pub(crate) etcd_capacity: Capacity,
    pub(crate) served: ServedKeyspaces,
    pub(crate) ports: ShownPorts,
}

impl Node {
    /// The replica of one of the groups that are on every node.
    pub(crate) fn group(&self, common: GroupId) -> Group {
        hosted(&self.host, common)
    }

    /// Notes something in the data folder, where waiting for the disk harms nobody.
    pub(crate) async fn write_folder(
        &self,
        write: impl FnOnce(&mut Folder) -> Result<(), FolderError> + Send + 'static,
    ) -> Result<(), FolderError> {
        let folder = Arc::clone(&self.folder);
        let write = move || write(&mut folder.lock());
        // It fails only when the runtime shuts down.
        tokio::task::spawn_blocking(write).await.unwrap_or(Ok(()))
    }
}

/// A group that the host was started with, and that nobody has destroyed.
pub(crate) fn hosted(host: &Host, group: GroupId) -> Group {
    host.group(group).expect("the node hosts the groups that it was given")
}

/// A replica on `node`: one of the group's founders, or one that waits to be told who the members are.
pub(crate) fn group_spec(
    group: GroupId,
    node: NodeId,
    founders: &BTreeSet<NodeId>,
    members: &BTreeSet<NodeId>,
    machine: Box<dyn StateMachine>,
) -> GroupSpec {
    let formation = match founders.contains(&node) {
        true => Formation::Founders(founders.clone()),
        false => Formation::Joining,
    };
    let election_rank = election_rank(group, members, node);
    GroupSpec { election_rank, ..GroupSpec::new(group, formation, machine) }
}
