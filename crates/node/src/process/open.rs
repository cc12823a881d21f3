//! Opening the parts of a node, the lowest first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_cipher::Vault;
use onefold_etcd::Capacity;
use onefold_files::{FilesConfig, FilesNode, Namespace};
use onefold_kv::{
    AutoCompaction, Feed, Keyspaces, KvOptions, KvStore, LEASE_CHECKPOINT_INTERVAL_DEFAULT,
    LocalKv, RETENTION_DEFAULT,
};
use onefold_log::{Log, Recovered};
use onefold_mapreduce::{MapReduceNode, Protection};
use onefold_node_core::catalog::Catalog;
use onefold_node_core::registry::Registry;
use onefold_replica::state::{StoredGroups, stored_groups};
use onefold_replica::{Formation, Group, GroupSpec, Host, HostConfig, HostError};
use onefold_sandbox::{Mode, Sandbox};
use onefold_table::{FjallTable, SealedTable, Table, TableOptions};
use onefold_transport::{Peers, TransportStatus};
use onefold_types::{GroupId, LogIndex};
use parking_lot::Mutex;

use crate::config::{NodeConfig, NodeError};
use crate::folder::mending;
use crate::following::records::Followed;
use crate::joining::Joined;
use crate::node::{Node, group_spec, hosted};
use crate::process::life::{Life, Phase};
use crate::process::open_files::OpenFiles;
use crate::process::{blocking, services};
use crate::upgrade::Level;
use onefold_security::S3Keys;

/// The system group holds the cluster's own records: nothing may refuse them.
const SYSTEM_OPTIONS: KvOptions = KvOptions {
    quota_bytes: 0,
    auto_compaction: AutoCompaction::Periodic { retention: RETENTION_DEFAULT },
    lease_checkpoint_interval: LEASE_CHECKPOINT_INTERVAL_DEFAULT,
};

/// Longest wait for the logs to be applied again, and the time between two looks.
const REPLAY_MAX: Duration = Duration::from_secs(30);
const REPLAY_LOOK: Duration = Duration::from_millis(5);

/// What each key-value store on the node tells its watchers.
type Feeds = BTreeMap<GroupId, Feed>;

impl Node {
    pub(super) async fn open(
        config: &NodeConfig,
        mut joined: Joined,
        open_files: OpenFiles,
        inbound: Arc<TransportStatus>,
        life: &Life,
    ) -> Result<Self, NodeError> {
        let started = Instant::now();
        life.set(Phase::Opening("reading the log"));
        let (log, recovered) = mending::open_log(&joined.folder).await?;
        let level = Level::new(
            !joined.folder.is_log_begun() && joined.formed.founders().contains(&joined.id),
        );
        joined.folder.begin_log()?;
        life.set(Phase::Opening("opening the table"));
        let table = open_table(&mut joined, &recovered, open_files).await?;
        life.set(Phase::Opening("restoring the groups from the log"));
        let (host, feeds) = start_groups(config, &joined, &log, recovered, &table).await?;
        let (system, kv, stores) = start_stores(config, &joined.peers, &host, feeds);
        life.set(Phase::Opening("looking through the chunks"));
        let files = start_files(config, &joined, &host, &level).await?;
        let mapreduce = start_mapreduce(config, &joined, &system, &kv, &files).await?;
        let catalog = Followed::new(Arc::new(system.clone()), Catalog::default());
        let services =
            services::start(config, &host, &joined, &system, &kv, &files, catalog.subscribe());
        joined.folder.close_to_others();

        let Joined { id, folder, formed, peers, identity, introduction, security } = joined;
        Ok(Self {
            id,
            cluster: formed.cluster,
            config: config.clone(),
            folder: Arc::new(Mutex::new(folder)),
            keys: S3Keys::new(Arc::new(system.clone())),
            registry: Followed::new(Arc::new(system.clone()), Registry::of_folder(&formed)),
            catalog,
            etcd_capacity: Capacity::new(open_files.etcd),
            open_files,
            started,
            formed,
            log,
            table,
            host,
            peers,
            identity,
            introduction,
            inbound,
            security,
            level,
            system,
            kv,
            stores,
            files,
            mapreduce,
            services,
            refuses_clients: false.into(),
            addresses: Default::default(),
            standby: Default::default(),
            pins: Default::default(),
            disk_history: Default::default(),
            charted: Default::default(),
            moves: Default::default(),
            backups: Default::default(),
            served: Default::default(),
            ports: Default::default(),
        })
    }
}

async fn open_table(
    joined: &mut Joined,
    recovered: &Recovered,
    open_files: OpenFiles,
) -> Result<Arc<dyn Table>, NodeError> {
    let Joined { folder, formed, peers, .. } = joined;
    let owner = folder.incarnation();
    let options = TableOptions { owner, open_files: open_files.table, ..TableOptions::default() };
    let logged = recovered.keys().copied().collect();
    let table = mending::open_table(folder, options, formed, logged, peers).await?;
    Ok(in_vault(table, folder.vault()))
}

/// The table as groups see it: decrypted, if the folder has a key.
pub(crate) fn in_vault(table: FjallTable, vault: &Vault) -> Arc<dyn Table> {
    let (path, table) = (table.path().to_owned(), Arc::new(table));
    match vault.key() {
        Some(key) => Arc::new(SealedTable::new(table, key.clone(), path)),
        None => table,
    }
}

/// Starts the groups that are on every node, and the keyspaces that were on this one.
async fn start_groups(
    config: &NodeConfig,
    joined: &Joined,
    log: &Log,
    recovered: Recovered,
    table: &Arc<dyn Table>,
) -> Result<(Host, Feeds), NodeError> {
    let founders = joined.formed.founders();
    let members = joined.formed.members.iter().map(|member| member.id).collect();
    let mut feeds = Feeds::new();
    let mut store = |group| Box::new(KvStore::new(feeds.entry(group).or_default().clone()));
    let mut groups = vec![
        group_spec(GroupId::SYSTEM, joined.id, &founders, &members, store(GroupId::SYSTEM)),
        group_spec(GroupId::KV, joined.id, &founders, &members, store(GroupId::KV)),
        group_spec(GroupId::NAMESPACE, joined.id, &founders, &members, Box::new(Namespace)),
    ];
    for group in stored_keyspaces(table, &recovered)? {
        // The formation counts only for a group whose root is lost: its leader tells the members.
        groups.push(GroupSpec::new(group, Formation::Joining, store(group)));
    }
    let (log, table, peers) = (log.clone(), Arc::clone(table), joined.peers.clone());
    let config = HostConfig { lease_reads: config.lease_reads, ..HostConfig::new(joined.id) };
    let logged = recovered.iter().filter_map(|(id, it)| Some((*id, it.hard_state?.commit)));
    let logged: Vec<_> = logged.collect();
    let host = blocking(move || Host::start(config, log, recovered, table, peers, groups)).await?;
    replayed(&host, &logged).await;
    Ok((host, feeds))
}

/// Waits until the groups have applied what their logs knew to be committed. The table of a process that was
/// killed lacks all since its last flush, and nobody shall be shown that state or let in by it.
async fn replayed(host: &Host, logged: &[(GroupId, LogIndex)]) {
    let (until, failure) = (Instant::now() + REPLAY_MAX, host.failure());
    for &(id, commit) in logged {
        let is_behind = |group: Group| group.applied() < commit && !group.status().is_state_lost;
        while host.group(id).is_some_and(is_behind)
            && failure.borrow().is_none()
            && Instant::now() < until
        {
            tokio::time::sleep(REPLAY_LOOK).await;
        }
    }
}

/// The keyspaces that a node's own data knows, whatever the cluster has decided meanwhile.
pub(crate) fn stored_keyspaces(
    table: &Arc<dyn Table>,
    recovered: &Recovered,
) -> Result<BTreeSet<GroupId>, HostError> {
    let StoredGroups { present, destroyed } = stored_groups(table)?;
    let logged = recovered.keys().copied().filter(|group| !destroyed.contains(group));
    Ok(present.into_iter().chain(logged).filter(|group| group.is_keyspace()).collect())
}

/// Starts a key-value store over each group that has one: the system's, the default one, and all.
fn start_stores(
    config: &NodeConfig,
    peers: &Peers,
    host: &Host,
    feeds: Feeds,
) -> (LocalKv, LocalKv, Keyspaces) {
    let start = |group, options| {
        LocalKv::start(hosted(host, group), feeds[&group].clone(), peers.clone(), options)
    };
    let (system, kv) = (start(GroupId::SYSTEM, SYSTEM_OPTIONS), start(GroupId::KV, config.kv));
    let stores = Keyspaces::default();
    stores.set_local(system.clone());
    stores.set_local(kv.clone());
    for (group, feed) in feeds.into_iter().filter(|(group, _)| group.is_keyspace()) {
        // What was chosen for it is known once the catalog is.
        let (group, interval) = (hosted(host, group), config.kv.lease_checkpoint_interval);
        stores.set_local(LocalKv::start_unconfigured(group, feed, peers.clone(), interval));
    }
    (system, kv, stores)
}

async fn start_files(
    config: &NodeConfig,
    joined: &Joined,
    host: &Host,
    level: &Level,
) -> Result<FilesNode, NodeError> {
    let cluster = joined.folder.chunk_cluster().unwrap_or(joined.formed.cluster);
    let config = FilesConfig {
        copy_bytes_per_second: config.copy_bytes_per_second,
        undelete_grace: config.undelete_grace,
        ..FilesConfig::new(joined.id, cluster, joined.folder.part("chunks"))
    };
    Ok(FilesNode::start_in(
        joined.folder.vault().clone(),
        level.is_raised.subscribe(),
        config,
        hosted(host, GroupId::NAMESPACE),
        joined.peers.clone(),
    )
    .await?)
}

async fn start_mapreduce(
    config: &NodeConfig,
    joined: &Joined,
    system: &LocalKv,
    kv: &LocalKv,
    files: &FilesNode,
) -> Result<MapReduceNode, NodeError> {
    let authorizer = joined.security.authorizer(system, kv, files);
    let (system, files) = (Arc::new(system.clone()), Arc::new(files.files()));
    let folder = joined.folder.part("mapreduce");
    // Where everybody is believed, commands come from people who could read all anyway.
    let usual = if joined.security.ports.peer.is_some() { Mode::Strict } else { Mode::Relaxed };
    let sandbox = config.security.jobs.clone().map(|jobs| Arc::new(Sandbox::new(jobs, usual)));
    let protection = Protection { vault: joined.folder.vault().clone(), sandbox };
    Ok(MapReduceNode::start_authorized(
        protection,
        authorizer,
        joined.id,
        folder,
        system,
        files,
        joined.peers.clone(),
    )
    .await?)
}
