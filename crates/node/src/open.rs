//! Opening the storage, the groups and the systems of a node, the lowest first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_data_dir::{DataDir, SharedDataDir, decrypted};
use onefold_files::{FilesConfig, FilesNode, Namespace, NamespaceGroup};
use onefold_keyspaces::ServiceLogs;
use onefold_kv::{
    AutoCompaction, Feed, Keyspaces, KvOptions, KvStore, LEASE_CHECKPOINT_INTERVAL_DEFAULT,
    LocalKv, RETENTION_DEFAULT, RoutedKv,
};
use onefold_log::{Log, Recovered};
use onefold_mapreduce::{ClusterLevel, MapReduceNode, NodeOptions, Protection};
use onefold_membership::Membership;
use onefold_membership::groups::{
    catalog_formation, common_group, group_spec, stored_catalog_groups,
};
use onefold_membership::joining::Joined;
use onefold_membership::level::Level;
use onefold_monitoring::lifecycle::{Lifecycle, Phase};
use onefold_monitoring::status::Storage;
use onefold_records::Consistency;
use onefold_repair::open_or_replace_table;
use onefold_replica::{Group, GroupSpec, Host, HostConfig, StateMachine};
use onefold_sandbox::{Mode, Sandbox};
use onefold_security::Security;
use onefold_services::{ServicesNode, SystemLeader};
use onefold_table::{Table, TableOptions};
use onefold_transport::{Peers, RemoteError};
use onefold_types::{Feature, GroupId, LogIndex};
use onefold_worker::blocking;

use crate::config::{NodeConfig, NodeError};
use crate::open_files::OpenFiles;

/// The system group holds the cluster's own records: nothing may refuse them.
const SYSTEM_OPTIONS: KvOptions = KvOptions {
    quota_bytes: 0,
    auto_compaction: AutoCompaction::Periodic { retention: RETENTION_DEFAULT },
    lease_checkpoint_interval: LEASE_CHECKPOINT_INTERVAL_DEFAULT,
};

/// Longest wait for the logs to be applied again, and the time between two checks.
const REPLAY_MAX: Duration = Duration::from_secs(30);
const REPLAY_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What each key-value store on the node tells its watchers.
type Feeds = BTreeMap<GroupId, Feed>;

/// The groups with which a node starts, retired replicas included.
struct StartedGroups {
    host: Host,
    feeds: Feeds,
    /// The further groups of the namespace.
    of_namespace: BTreeSet<GroupId>,
}

/// What users' data and programs are in.
pub(crate) struct Systems {
    /// The default keyspace.
    pub(crate) kv: RoutedKv,
    /// Where calls of other processes find each keyspace.
    pub(crate) stores: Keyspaces,
    pub(crate) files: FilesNode,
    /// The further groups of the namespace of which the node had a replica at its start.
    pub(crate) stored_namespace_groups: BTreeSet<GroupId>,
    pub(crate) mapreduce: Arc<MapReduceNode>,
    pub(crate) services: Option<ServicesNode>,
}

/// A member whose groups and systems run, and that serves nobody yet.
pub(crate) struct Opened {
    pub(crate) started: Instant,
    pub(crate) member: Arc<Membership>,
    pub(crate) systems: Systems,
    pub(crate) storage: Storage,
}

pub(crate) async fn open(
    config: &NodeConfig,
    mut data_dir: DataDir,
    joined: &Joined,
    security: &Security,
    open_files: OpenFiles,
    lifecycle: &Lifecycle,
) -> Result<Opened, NodeError> {
    let (started, Joined { id, formed, peers, .. }) = (Instant::now(), joined);
    lifecycle.set(Phase::Opening("reading the log"));
    let (log, recovered) = data_dir.open_log().await?;
    let is_founding = !data_dir.is_log_begun() && formed.founders().contains(id);
    data_dir.begin_log()?;

    lifecycle.set(Phase::Opening("opening the table"));
    let options = TableOptions {
        cache_bytes: config.memory.block_cache,
        values_bytes: config.memory.value_cache,
        open_files: open_files.table,
        ..TableOptions::default()
    };
    let table = open_or_replace_table(&mut data_dir, options, formed, &recovered, peers).await?;
    let table = decrypted(table, data_dir.vault());

    lifecycle.set(Phase::Opening("restoring the groups from the log"));
    let groups = start_groups(config, &data_dir, joined, &log, recovered, &table).await;
    if groups.as_ref().is_err_and(|error| error.table_damage().is_some()) {
        data_dir.note_table_damage()?;
    }
    let StartedGroups { host, feeds, of_namespace: stored_namespace_groups } = groups?;
    let has_kept_damage = data_dir.is_table_damaged();
    if has_kept_damage {
        host.tolerate_table_damage();
    }
    let (system, kv, stores) = start_stores(config, peers, &host, feeds);
    let address = config.advertise.clone();
    let member = Membership::new(
        *id,
        address,
        formed.clone(),
        is_founding,
        peers.clone(),
        host,
        (stores.clone(), system),
    );
    let member = Arc::new(member);
    ServiceLogs::reserve(&member, &stores);

    lifecycle.set(Phase::Opening("looking through the chunks"));
    let files = start_files(config, &data_dir, &member).await?;
    if !config.chunk_dirs.is_empty() {
        // An earlier release would not see these disks, and take their chunks for lost.
        data_dir.raise_format(Feature::Disks.level())?;
    }
    let mapreduce = start_mapreduce(config, &data_dir, &member, security, &kv, &files).await?;
    let services = start_services(config, &data_dir, &member, security, &stores, &kv, &files);
    data_dir.close_to_others();

    let mapreduce = Arc::new(mapreduce);
    Ok(Opened {
        started,
        member,
        systems: Systems { kv, stores, files, stored_namespace_groups, mapreduce, services },
        storage: Storage { log, table, has_kept_damage, data_dir: SharedDataDir::new(data_dir) },
    })
}

/// Starts the cluster's own groups, and the keyspaces that were on this one.
async fn start_groups(
    config: &NodeConfig,
    data_dir: &DataDir,
    joined: &Joined,
    log: &Log,
    recovered: Recovered,
    table: &Arc<dyn Table>,
) -> Result<StartedGroups, NodeError> {
    let founders = joined.formed.founders();
    let members = joined.formed.members.iter().map(|member| member.id).collect();
    let mut feeds = Feeds::new();
    let mut store = |group| Box::new(KvStore::new(feeds.entry(group).or_default().clone()));
    let mut groups = vec![
        group_spec(GroupId::SYSTEM, joined.id, &founders, &members, store(GroupId::SYSTEM)),
        group_spec(GroupId::KV, joined.id, &founders, &members, store(GroupId::KV)),
        group_spec(GroupId::NAMESPACE, joined.id, &founders, &members, Box::new(Namespace)),
    ];
    let stored = stored_catalog_groups(table, &recovered)?;
    for &group in &stored {
        let machine: Box<dyn StateMachine> =
            if group.is_namespace() { Box::new(NamespaceGroup(group)) } else { store(group) };
        groups.push(GroupSpec::new(group, catalog_formation(joined.id, &joined.formed), machine));
    }
    let (log, table, peers) = (log.clone(), Arc::clone(table), joined.peers.clone());
    let further_log = config.memory.further_log;
    let mut config = HostConfig { lease_reads: config.lease_reads, ..HostConfig::new(joined.id) };
    config.limits.retained_bytes_max += further_log;
    // The cluster's level is known only after replicas have talked, so the data directory tells it.
    config.compares_histories = data_dir.has(Feature::ForkDetection);
    let logged = recovered.iter().filter_map(|(id, it)| Some((*id, it.hard_state?.commit)));
    let logged: Vec<_> = logged.collect();
    let host = blocking(move || Host::start(config, log, recovered, table, peers, groups)).await?;
    replayed(&host, &logged).await;
    let of_namespace = stored.into_iter().filter(|group| group.is_namespace()).collect();
    Ok(StartedGroups { host, feeds, of_namespace })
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
            tokio::time::sleep(REPLAY_POLL_INTERVAL).await;
        }
    }
}

/// Starts a key-value store over each group that has one: the system's, the default one, and all.
fn start_stores(
    config: &NodeConfig,
    peers: &Peers,
    host: &Host,
    feeds: Feeds,
) -> (LocalKv, RoutedKv, Keyspaces) {
    let start = |group, options| {
        LocalKv::start(common_group(host, group), feeds[&group].clone(), peers.clone(), options)
    };
    let (system, kv) = (start(GroupId::SYSTEM, SYSTEM_OPTIONS), start(GroupId::KV, config.kv));
    let stores = Keyspaces::default();
    // Until the cluster's level is known.
    stores.allow_subscriptions(false);
    // The reconciler finds the route of a replica that has retired, or has yet to get its data.
    let is_empty =
        |it: Group| it.is_retired() || it.id().is_keyspace() && it.applied() == LogIndex::ZERO;
    let enter = |kv: LocalKv| match is_empty(common_group(host, kv.group())) {
        true => stores.add_replica(kv),
        false => stores.set_local(kv),
    };
    enter(kv);
    for (group, feed) in feeds.into_iter().filter(|(group, _)| group.is_keyspace()) {
        // What was chosen for it is known once the catalog is.
        let (group, interval) = (common_group(host, group), config.kv.lease_checkpoint_interval);
        enter(LocalKv::start_unconfigured(group, feed, peers.clone(), interval));
    }
    (system, RoutedKv::new(&stores, GroupId::KV, peers.clone()), stores)
}

async fn start_files(
    config: &NodeConfig,
    data_dir: &DataDir,
    member: &Membership,
) -> Result<FilesNode, NodeError> {
    let cluster = data_dir.chunk_cluster().unwrap_or(member.cluster);
    let config = FilesConfig {
        copy_bytes_per_second: config.copy_bytes_per_second,
        chunk_dirs: config.chunk_dirs.clone(),
        incarnation: data_dir.incarnation(),
        undelete_grace: config.undelete_grace,
        pack_after: config.pack_after,
        // Rebuilding a fragment takes K reads, so it is worth waiting longer than for a replica of a group.
        fragment_grace: config.replace_dead_after.saturating_mul(2),
        ..FilesConfig::new(member.id, cluster, data_dir.part("chunks"))
    };
    Ok(FilesNode::start_in(
        data_dir.vault().clone(),
        member.level.known(),
        config,
        member.routes.files.clone(),
        member.peers.clone(),
    )
    .await?)
}

async fn start_mapreduce(
    config: &NodeConfig,
    data_dir: &DataDir,
    member: &Membership,
    security: &Security,
    kv: &RoutedKv,
    files: &FilesNode,
) -> Result<MapReduceNode, NodeError> {
    onefold_mapreduce::limit_task_memory(config.memory.tasks);
    let authorizer = security.authorizer(&member.system, kv, files);
    let disks = files.disks().clone();
    let (system, files) = (Arc::new(member.system.clone()), Arc::new(files.files()));
    let folder = data_dir.part("mapreduce");
    // Where everybody is believed, commands come from people who could read all anyway.
    let usual = if security.ports.peer.is_some() { Mode::Strict } else { Mode::Relaxed };
    let sandbox = config.security.jobs.clone().map(|jobs| Sandbox::new(jobs, usual));
    let sandbox = sandbox.map(|it| Arc::new(it.hiding_disks(move || disks.folders())));
    let level = member.level.clone();
    let mut options = NodeOptions::default();
    options.protection = Protection { vault: data_dir.vault().clone(), sandbox };
    options.authorizer = authorizer;
    options.level = ClusterLevel::new(move |feature| has_feature(level.clone(), feature));
    let peers = member.peers.clone();
    Ok(MapReduceNode::start_with_options(options, member.id, folder, system, files, peers).await?)
}

/// Fails while the leader does not answer, where `confirm` alone would say no.
async fn has_feature(level: Level, feature: Feature) -> Result<bool, RemoteError> {
    Ok(level.confirm(feature).await
        || feature.is_in(level.current(Consistency::Linearizable).await?))
}

/// None if the node has no engine to run their modules.
fn start_services(
    config: &NodeConfig,
    data_dir: &DataDir,
    member: &Arc<Membership>,
    security: &Security,
    stores: &Keyspaces,
    kv: &RoutedKv,
    files: &FilesNode,
) -> Option<ServicesNode> {
    let Membership { peers, host, system, .. } = &**member;
    let (node, leadership) = (member.id, member.routes.system.leadership());
    let system_group = member.routes.system.clone();
    let level = member.level.clone();
    let batching =
        RoutedKv::batching(stores, GroupId::KV, peers.clone(), move |feature| level.has(feature));
    Some(ServicesNode::start(onefold_services::Parts {
        node,
        peers: peers.clone(),
        keyspaces: stores.clone(),
        kv: Arc::new(batching),
        files: Arc::new(files.files()),
        authorizer: security.authorizer(system, kv, files),
        network_rights: security.network_rights(),
        engine: config.engine.clone()?,
        liveness: host.liveness_watch(),
        leader: Box::new(move || match leadership.borrow().leader {
            Some(leader) if leader == node => SystemLeader::This,
            Some(_) => SystemLeader::Other,
            None => SystemLeader::Unknown,
        }),
        time: Box::new(move || system_group.recent_time().latest()),
        journals: Box::new(ServiceLogs::new(member.clone())),
        folder: data_dir.part("services"),
        vault: data_dir.vault().clone(),
    }))
}
