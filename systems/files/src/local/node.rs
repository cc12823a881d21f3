//! What a node runs for files: its chunkserver, its share of the leader's work, its heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onefold_cipher::Vault;
use onefold_files_client::read::keep_chunks;
use onefold_files_client::router::Graces;
use onefold_files_host::Host;
use onefold_files_master::{Master, MasterConfig};
use onefold_replica::{Group, RoutedGroup};
use onefold_transport::{Peers, Router};
use onefold_types::{ClusterId, LEVEL, Locations, NodeId, Timestamp};
use onefold_worker::{Worker, boxed};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::LocalFiles;
use super::mounts::MountService;
use super::service::RemoteService;
use crate::chunk::{ChunkServer, Disks, DisksConfig, Scrubber, StoreError};
use crate::commands::Commands;
use crate::groups::{FormatLevel, NamespaceGroups, work};
use crate::host::NodeHost;
use crate::master::Leader;
use crate::read::{ChunkReader, OpenFiles};
use crate::write::{Appender, HeldChunks, Pools};

/// How often within the grace period the namespace hears which chunks writers and readers still need.
const TOUCHES_PER_GRACE: u32 = 10;

const WORKERS: [&str; 10] = [
    "chunk-repair",
    "chunk-scrub",
    "chunk-compaction",
    "transfer-recovery",
    "namespace-cleanup",
    "bucket-balancer",
    "pin-audit",
    "storage-census",
    "file-packing",
    "file-check",
];

/// Settings of a node's files.
#[derive(Clone, Debug)]
pub struct FilesConfig {
    /// This node.
    pub node: NodeId,
    /// The cluster whose chunks the folder holds.
    pub cluster: ClusterId,
    /// The default folder for chunks, which is the one disk of a node that is given no others. The list of
    /// those lies beside it.
    pub folder: PathBuf,
    /// Folders that are disks, beside those that the node remembers.
    pub chunk_dirs: Vec<PathBuf>,
    /// The number of the data directory, by which disks know their node.
    pub incarnation: u64,
    /// How long bytes stay that no file refers to and no reader or writer holds any more.
    pub garbage_grace: Duration,
    /// How long files can be brought back after they were removed, while there is room for them.
    pub undelete_grace: Duration,
    /// How long a silent node is waited for before its fragments are rebuilt.
    pub fragment_grace: Duration,
    /// Space is only won back from chunks that files still use when it is at least this much.
    pub compact_bytes_min: u64,
    /// How long a small file is unchanged before its bytes leave the table for a chunk; zero for never.
    pub pack_after: Duration,
    /// Bytes of replicas that the node takes from others in a second, when no chunk is in danger; zero
    /// for no bound.
    pub copy_bytes_per_second: u64,
}

impl FilesConfig {
    /// Several touches fit into the grace, so that none may be late.
    pub const GARBAGE_GRACE: Duration = Duration::from_secs(600);

    /// Hours for which removed files can be brought back.
    pub const UNDELETE_HOURS: u32 = 24;

    /// Half of what a gigabit link carries: the other half is left to users.
    pub const COPY_BYTES_PER_SECOND: u64 = 64 << 20;

    /// The defaults.
    pub fn new(node: NodeId, cluster: ClusterId, folder: PathBuf) -> Self {
        Self {
            node,
            cluster,
            folder,
            chunk_dirs: Vec::new(),
            incarnation: node.0,
            garbage_grace: Self::GARBAGE_GRACE,
            undelete_grace: Duration::from_secs(3600 * u64::from(Self::UNDELETE_HOURS)),
            fragment_grace: Duration::from_secs(600),
            compact_bytes_min: 256 << 20,
            pack_after: Duration::from_hours(24),
            copy_bytes_per_second: Self::COPY_BYTES_PER_SECOND,
        }
    }
}

/// The file system's part of a node; its work ends when it is dropped.
pub struct FilesNode {
    files: LocalFiles,
    host: NodeHost,
    disks: Arc<Disks>,
    scrubber: Scrubber,
    remote: RemoteService,
    workers: [Worker; 10],
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl FilesNode {
    /// Opens the node's chunks and starts its work. `group` is the namespace's group on this node.
    /// The methods have to be registered before the node's server serves.
    ///
    /// # Errors
    /// When a new disk is not this node's to use, or the default folder is its only one and cannot be used.
    pub async fn start(
        config: FilesConfig,
        group: Group,
        peers: Peers,
    ) -> Result<Self, StoreError> {
        let (_, level) = tokio::sync::watch::channel(Some(LEVEL));
        Self::start_in(Vault::default(), level, config, RoutedGroup::new(group), peers).await
    }

    /// As [`Self::start`], for chunks that are kept in a vault, in a cluster that may have older nodes, and
    /// nodes without a replica of the namespace.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_in(
        vault: Vault,
        level: FormatLevel,
        config: FilesConfig,
        group: RoutedGroup,
        peers: Peers,
    ) -> Result<Self, StoreError> {
        let FilesConfig { node, cluster, folder, garbage_grace, undelete_grace, .. } = config;
        let compact_bytes_min = config.compact_bytes_min;
        let copy_bytes_per_second = config.copy_bytes_per_second;
        let workers = WORKERS.map(Worker::new);
        let [
            repair,
            scrub,
            compaction,
            transfers,
            tidying,
            balancer,
            audit,
            census,
            packing,
            check,
        ] = workers.clone();
        let (tasks, shutdown) = (TaskTracker::new(), CancellationToken::new());
        let of_disks = DisksConfig {
            vault,
            cluster,
            node,
            incarnation: config.incarnation,
            default: folder,
            scrub,
            tasks: tasks.clone(),
            shutdown: shutdown.clone(),
        };
        let disks = Disks::start(of_disks, config.chunk_dirs).await?;
        let (store, scrubber) = (disks.store().clone(), Scrubber::new(disks.store().clone()));
        let commands = Commands::new(NamespaceGroups::new(node, group, peers.clone(), level));
        let groups = commands.groups().clone();
        let chunks = ChunkServer::new(store, groups, peers.clone(), copy_bytes_per_second);
        chunks.store().set_records(commands.clone());
        let host = NodeHost::new(commands.clone(), chunks, tasks.clone(), shutdown.clone());
        let master = Master::new(
            host.clone(),
            MasterConfig { garbage_grace, fragment_grace: config.fragment_grace, undelete_grace },
        );
        let leader =
            Leader { master, host: host.clone(), scrubber: scrubber.clone(), peers: peers.clone() };
        let (pools, reader) = (Pools::new(leader.clone()), ChunkReader::new(host.clone()));
        host.spawn(run_master(leader.master.clone(), repair));
        let writers = pools.clone();
        host.spawn(leader.clone().heartbeats(move || writers.writing()));
        let graces = Graces { undelete: undelete_grace, pin: garbage_grace / TOUCHES_PER_GRACE };
        let of_groups = work::Workers { transfers, tidying, balancer, audit, census };
        host.spawn(work::run(commands.groups().clone(), graces, of_groups));
        let held = HeldChunks::default();
        let appender = Appender::new(commands.clone(), pools.clone(), held.clone(), reader.clone());
        let files = LocalFiles {
            commands,
            pools,
            held,
            open: OpenFiles::default(),
            reader,
            leader,
            appender,
            appenders: Default::default(),
            mount_counts: Default::default(),
            keyring: Default::default(),
            direct_read_bytes: Arc::default(),
            packing_counts: Default::default(),
            check_rounds: Arc::default(),
            peers,
            caller_reads_settings: false,
        };
        if !config.pack_after.is_zero() {
            host.spawn(files.clone().pack_forever(config.pack_after, packing));
        }
        host.spawn(files.clone().check_forever(check));
        host.spawn(files.clone().salvage_forever());
        let remote = RemoteService::new(files.clone(), cluster);
        let started = Self { files, host, disks, scrubber, remote, workers, tasks, shutdown };
        started.tasks.spawn(boxed(touch(
            started.files.clone(),
            garbage_grace,
            started.shutdown.clone(),
        )));
        let compacting = started.files.clone();
        let compacting =
            compacting.compact_until(compact_bytes_min, compaction, started.shutdown.clone());
        started.tasks.spawn(boxed(compacting));
        started.tasks.spawn(boxed(started.remote.clone().expire(started.shutdown.clone())));
        Ok(started)
    }

    /// Enters the methods of chunkserver, leader and clients into the node's router.
    pub fn register(&self, router: &mut Router) {
        self.host.0.chunks.register(router);
        self.scrubber.register(router);
        self.files.leader.register(router);
        self.files.commands.groups().register(router);
        self.files.register_storage(router);
        self.files.register_check(router);
        self.files.register_folder_quotas(router);
        self.files.register_journal(router);
        self.files.register_removed_buckets(router);
        self.files.register_copies(router);
        self.remote.register(router);
        MountService::new(self.files.clone()).register(router);
    }

    /// The file system, for gateways on this node.
    pub fn files(&self) -> LocalFiles {
        self.files.clone()
    }

    /// The disks that hold its chunks.
    pub fn disks(&self) -> &Arc<Disks> {
        &self.disks
    }

    /// Its background workers.
    pub fn workers(&self) -> &[Worker] {
        &self.workers
    }

    /// Tells which nodes the cluster has, beside those that hold the namespace. Every node has to be told.
    pub fn set_members(&self, nodes: BTreeSet<NodeId>) {
        *self.host.0.members.write() = nodes;
    }

    /// Tells which nodes leave the cluster, or have left it: they get no new chunks, and what they
    /// hold is made anew on others. Every node has to be told, since any may lead the namespace.
    /// [`Usage::leaving`](crate::Usage::leaving) shows how far that is.
    pub fn set_leaving(&self, nodes: BTreeSet<NodeId>) {
        *self.host.0.leaving.write() = nodes;
    }

    /// Tells whether the nodes of one zone only vote. Every node has to be told.
    pub fn set_has_tie_breaker(&self, has_tie_breaker: bool) {
        self.files.leader.master.set_has_tie_breaker(has_tie_breaker);
    }

    /// Tells where the nodes stand, so that the replicas of a chunk are kept apart. Every node has to
    /// be told.
    pub fn set_locations(&self, locations: Locations) {
        *self.host.0.locations.write() = locations.into();
    }

    /// Tells until when nodes are under maintenance: a chunk with two good replicas waits for its third on
    /// such a node. Whichever node leads the namespace has to be told within 5 s of its election.
    pub fn set_maintenance(&self, until: BTreeMap<NodeId, Timestamp>) {
        self.files.leader.master.set_maintenance(until);
    }

    /// Stops the node's work and waits until it has ended.
    pub async fn shutdown(&self) {
        self.shutdown.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Tells the namespace which chunks of unfinished and of open files are still needed.
async fn touch(files: LocalFiles, grace: Duration, shutdown: CancellationToken) {
    let pause = grace.min(FilesConfig::GARBAGE_GRACE) / TOUCHES_PER_GRACE;
    let round = || async {
        tokio::time::sleep(pause).await;
        files.appender.forget_idle();
        files.pools.forget_idle();
        files.held.touch(&files.leader.host).await;
        if let Err(error) = keep_chunks(&files.leader.host, files.open.chunks()).await {
            tracing::warn!(%error, "chunks of open files were not touched");
        }
    };
    while shutdown.run_until_cancelled(round()).await.is_some() {}
}

/// Repairs, rebalances and collects chunks whenever this node leads the namespace.
async fn run_master(master: Master<NodeHost>, worker: Worker) {
    let mut busy = None;
    let mut observer = |is_copying: bool, failure: Option<crate::FilesError>| {
        busy = is_copying.then(|| busy.take().unwrap_or_else(|| worker.busy()));
        worker.record(&failure.map_or(Ok(()), Err));
    };
    master.run_observed(&mut observer).await;
}

impl Drop for FilesNode {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}
