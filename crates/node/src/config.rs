//! A node's configuration, the events that it reports, and why it cannot run.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onefold_data_dir::DataDirError;
use onefold_disaster::{Recovery, RecoveryError};
use onefold_etcd::Options as EtcdOptions;
use onefold_files::StoreError;
use onefold_keyring::VaultClient;
use onefold_kv::KvOptions;
use onefold_log::LogError;
use onefold_mapreduce::MapReduceError;
use onefold_membership::joining::formation::FormationError;
use onefold_repair::RepairError;
use onefold_replica::HostError;
use onefold_s3::{AccessLog, DeclaredBucket, TrustedProxies};
use onefold_security::{DeclaredKey, SecurityConfig, SecurityError};
use onefold_services::Engine;
use onefold_table::TableError;
use onefold_transport::{Routes, ServeError};
use onefold_types::{ClusterId, Location, NodeId};

use crate::memory::MemoryBudget;

/// A node's configuration.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Where it keeps its data.
    pub data_dir: PathBuf,
    /// Its disks for chunks, beside those that it remembers.
    pub chunk_dirs: Vec<PathBuf>,
    /// Its memory, divided among caches and buffers.
    pub memory: MemoryBudget,
    /// Where it listens for other nodes and for clients of the transport.
    pub listen: String,
    /// Where to dial other nodes instead of where they say that they are reached.
    pub routes: Routes,
    /// Where the others reach it.
    pub advertise: String,
    /// Where it stands: copies of files' data are kept where they do not fail together.
    pub location: Location,
    /// Bytes of files' replicas that it takes from other nodes in a second, when no chunk is in
    /// danger; zero for no bound.
    pub copy_bytes_per_second: u64,
    /// Whether the lower classes of work get only what coordination leaves idle.
    pub strict_priorities: bool,
    /// How long removed files can be brought back, while there is room for them.
    pub undelete_grace: Duration,
    /// How long a small file is unchanged before its bytes leave the table for a chunk; zero for never.
    pub pack_after: Duration,
    /// How long a node is silent before others get its seats; zero for never.
    pub replace_dead_after: Duration,
    /// How many groups beside `files` get buckets; without it, as many as the nodes call for.
    pub namespace_groups: Option<u8>,
    /// How many replicas each of them has; without it, as many as the setting `auto` needs.
    pub namespace_replicas: Option<u8>,
    /// Whether leaders answer reads by their leases, which relies on clocks: see
    /// [`HostConfig::lease_reads`](onefold_replica::HostConfig::lease_reads).
    pub lease_reads: bool,
    /// The founders of the cluster, this node included; empty for a cluster of one.
    pub join: Vec<String>,
    /// Whether the node shall become a new cluster by itself, since the majority of its own is lost.
    pub force_new_cluster: bool,
    /// The nodes that it then waits for and takes along.
    pub survivors: BTreeSet<NodeId>,
    /// Where etcd clients connect.
    pub etcd_listen: String,
    /// Where they are told to connect, if that is elsewhere.
    pub etcd_advertise: Option<String>,
    /// How the ports are encrypted.
    pub security: SecurityConfig,
    /// What was chosen for the key-value store.
    pub kv: KvOptions,
    /// What was chosen for etcd clients.
    pub etcd: EtcdOptions,
    /// Where S3 clients connect.
    pub s3_listen: String,
    /// The domain below which each bucket is a host of its own.
    pub s3_domain: Option<String>,
    /// Buckets that it creates when it starts.
    pub s3_buckets: Vec<DeclaredBucket>,
    /// Access keys that it creates when it starts.
    pub s3_keys: Vec<DeclaredKey>,
    /// What gets a line for each S3 request.
    pub access_log: Option<Arc<AccessLog>>,
    /// The Vault that protects named keys.
    pub vault: Option<Arc<VaultClient>>,
    /// The proxies that S3 and the console believe.
    pub trusted_proxies: TrustedProxies,
    /// Where health and metrics are served.
    pub http_listen: String,
    /// What this node adds to the port of each keyspace that has one and of each service: nodes on one host need
    /// different ports.
    pub keyspace_port_offset: u16,
    /// Whether the cluster gets a first S3 access key.
    pub create_initial_s3_key: bool,
    /// What runs the modules of services; without one this node runs and serves none.
    pub engine: Option<Arc<dyn Engine>>,
}

/// What the operator should be shown.
#[derive(Clone, Debug)]
pub enum NodeEvent {
    /// Every part answers.
    Ready {
        /// The node.
        node: NodeId,
        /// Its cluster.
        cluster: ClusterId,
    },
    /// The node was made a new cluster by force.
    Forced(Box<Recovery>),
    /// Other nodes were running when it was to be forced, so their groups were revived in place.
    Revived(Box<onefold_admin::Revival>),
    /// The cluster's first access key was created; nobody will show it again.
    FirstS3Key {
        /// The access key.
        access_key: String,
        /// Its secret.
        secret_key: String,
    },
    /// The node begins to stop, because it was asked to or a part of it failed.
    Stopping {
        /// If it has not stopped by then, a part hangs and the process should be ended.
        within: Duration,
    },
}

/// Why a node can't run, or no longer.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The data directory.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The cluster.
    #[error(transparent)]
    Formation(#[from] FormationError),
    /// The repair of a damaged log or table.
    #[error(transparent)]
    Repair(#[from] RepairError),
    /// `--force-new-cluster`.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// Its keys.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// The peer port.
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// Another port.
    #[error(
        "cannot listen on {address} for {purpose}: {source}; stop what listens there, or give \
         {flag} another address of this machine"
    )]
    Listen {
        /// Where.
        address: String,
        /// For which clients.
        purpose: &'static str,
        /// The flag that sets the address.
        flag: &'static str,
        /// What the system said.
        source: std::io::Error,
    },
    /// The write-ahead log.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The table.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The groups.
    #[error(transparent)]
    Host(#[from] HostError),
    /// The chunks.
    #[error(transparent)]
    Chunks(#[from] StoreError),
    /// MapReduce's directory.
    #[error(transparent)]
    MapReduce(#[from] MapReduceError),
    /// The first access key.
    #[error("the first S3 access key could not be created: {0}")]
    FirstKey(String),
    /// Another process runs as this node.
    #[error(
        "another process runs as node {node}: this data directory is a copy of its directory, or the \
         other way round. The members know that one, so this one stops. Keep both directories \
         until you know which is the newer one, and start only that"
    )]
    Duplicate {
        /// The node.
        node: NodeId,
    },
    /// The cluster was rolled back to before this node joined.
    #[error(
        "the cluster does not know node {node}: other machines were started from disks or snapshots that are older \
         than this node. It stops and keeps its data. Attach the newest disks there, if they still exist. Otherwise \
         get the newer files and keys out with `onefold backup create rescued --allow-missing`, with a `--data-dir` \
         for each node that has stopped. Only then let it join again, with `onefold node repair --renew --data-dir DIR`"
    )]
    Forgotten {
        /// The node.
        node: NodeId,
    },
    /// A part ended that should run for as long as the node.
    #[error("{part} ended unexpectedly{reason}; start the node again")]
    Ended {
        /// Which part.
        part: &'static str,
        /// Why, if it said.
        reason: String,
    },
}

impl NodeError {
    /// The damage of the table that has stopped the groups. It has to be noted in the data directory, or every start
    /// would open the table as intact, and stop at the same place.
    pub(crate) fn table_damage(&self) -> Option<&TableError> {
        match self {
            Self::Host(HostError::Table(error)) if error.is_damage() => Some(error),
            _ => None,
        }
    }
}
