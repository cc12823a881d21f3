//! The life of a node's process: join, open the parts, serve, stop.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use onefold_admin::S3Key;
use onefold_console::Console;
use onefold_data_dir::DataDir;
use onefold_disaster::{Fence, ForceOptions, Survivors, begin_forcing, finish_forcing};
use onefold_etcd::Directory;
use onefold_files::Disks;
use onefold_membership::Membership;
use onefold_membership::joining::duplicate::until_duplicated;
use onefold_membership::joining::{Joined, PeerConfig, join};
use onefold_membership::placement::maintenance;
use onefold_membership::sync::until_forgotten;
use onefold_monitoring::http::HttpPort;
use onefold_monitoring::lifecycle::{Lifecycle, Phase};
use onefold_monitoring::not_ready;
use onefold_node_core::api::{ZoneRules, ZoneSubject};
use onefold_node_core::registry::Registry;
use onefold_repair::RepairError;
use onefold_replica::{Host, HostError};
use onefold_services::{Preferences, Topology};
use onefold_tls::Listener;
use onefold_transport::Server;
use onefold_worker::blocking;
use tokio_util::sync::CancellationToken;

use crate::config::{NodeConfig, NodeError, NodeEvent};
use crate::listening::{Listeners, listen};
use crate::open::{Opened, Systems, open};
use crate::open_files::OpenFiles;
use crate::parts::{Parts, Process};
use crate::runtimes::Runtimes;
use crate::tasks::Tasks;
use crate::{security, start, stop};

const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A node with another history stays so long after its groups have stopped, so that the others can ask for that history.
const FORK_LINGER: Duration = Duration::from_secs(2);

/// Gets the events for the operator.
type Notify<'a> = &'a dyn Fn(NodeEvent);

/// Runs a node until `shutdown` is cancelled, then shuts it down gracefully.
///
/// # Errors
/// When the node can't start, or had to stop because a part of it failed.
pub async fn run(
    config: NodeConfig,
    shutdown: CancellationToken,
    notify: impl Fn(NodeEvent),
) -> Result<(), NodeError> {
    run_boxed(config, shutdown, &notify).await
}

/// Boxed, so that the caller's crate does not compile the node's future again.
fn run_boxed(
    config: NodeConfig,
    shutdown: CancellationToken,
    notify: Notify<'_>,
) -> LocalBoxFuture<'_, Result<(), NodeError>> {
    run_with_http_port(config, shutdown, notify).boxed_local()
}

async fn run_with_http_port(
    mut config: NodeConfig,
    shutdown: CancellationToken,
    notify: Notify<'_>,
) -> Result<(), NodeError> {
    let open_files = OpenFiles::claim();
    let runtimes = Runtimes::start(config.strict_priorities)?;
    let path = config.data_dir.clone();
    let chunk_dirs = config.chunk_dirs.clone();
    let mut data_dir = blocking(move || open_data_dir(&path, &chunk_dirs)).await?;
    let keys = config.security.at_rest.as_ref();
    data_dir.unlock(keys.map(|it| &it.current), keys.and_then(|it| it.old.as_ref()))?;
    // Ports first: one that is taken is the commonest mistake, and cheap to find.
    let advertises_own = config.advertise == config.listen;
    drop(listen(&mut config.listen, "other nodes", "--listen").await?);
    if advertises_own {
        config.advertise.clone_from(&config.listen);
    }
    let etcd = listen(&mut config.etcd_listen, "etcd clients", "--etcd-listen").await?;
    let s3 = listen(&mut config.s3_listen, "S3 clients", "--s3-listen").await?;
    let http = listen(&mut config.http_listen, "HTTP", "--http-listen").await?;
    let security = shutdown.run_until_cancelled(security::open(&config, &data_dir)).await;
    let Some(security) = security.transpose()? else { return Ok(()) };
    let ports = &security.ports;
    let listeners = Listeners {
        etcd: Listener::new(etcd, ports.etcd.clone()),
        s3: Listener::new(s3, ports.https.clone()),
    };
    let lifecycle = Lifecycle::new(Phase::Opening("reading the data directory"));
    // The other half of the connections is left to probes.
    let console = Console::new(
        security::hosts(&config),
        config.trusted_proxies.clone(),
        open_files.http.div_ceil(2),
    );
    let http = HttpPort::open(
        http,
        ports.https.clone(),
        (lifecycle.clone(), console.clone()),
        open_files.http,
    )
    .map_err(|error| NodeError::Ended { part: "the HTTP port", reason: format!(": {error}") })?;
    let process = Process { config, open_files, security, runtimes };
    let outcome =
        serve(&process, data_dir, listeners, console, &lifecycle, &shutdown, notify).await;
    http.close().await;
    if let Some(log) = process.config.access_log.clone() {
        log.flush().await;
    }
    outcome
}

/// Looks at the disks first: a node on an empty directory would found a cluster, or take a member's place.
fn open_data_dir(path: &Path, chunk_dirs: &[PathBuf]) -> Result<DataDir, NodeError> {
    if onefold_log::owner(&path.join("log")).is_none() {
        Disks::check_unused(&path.join("chunks"), chunk_dirs)?;
    }
    Ok(DataDir::open(path)?)
}

/// Everything between the opening and the closing of the HTTP port.
async fn serve(
    process: &Process,
    data_dir: DataDir,
    listeners: Listeners,
    console: Console,
    lifecycle: &Lifecycle,
    shutdown: &CancellationToken,
    notify: Notify<'_>,
) -> Result<(), NodeError> {
    let starts_alone = is_alone(&data_dir);
    let opening =
        AssertUnwindSafe(join_and_open(process, data_dir, lifecycle, notify).boxed_local());
    let Member { server, joined, opened, fence, survivors } = tokio::select! {
        // The panic's own message is in the log.
        opened = opening.catch_unwind() => {
            let opened = opened.map_err(|_| NodeError::Ended { part: "opening", reason: String::new() })?;
            opened.map_err(|error| with_advice(error, &process.config, starts_alone))?
        }
        () = not_ready::answer(&listeners.etcd, &listeners.s3, lifecycle, shutdown) => return Ok(()),
    };
    let inbound = server.status();
    let parts = Parts::assemble(process, joined, opened, fence, inbound.clone()).await;
    let mut tasks = Tasks::new(parts.monitoring.details.clone());
    let mut router = parts.router(process);
    tasks.register(&parts.registry_sync, lifecycle, &mut router);
    let (identity, close_peer_port) = (parts.joined.identity.clone(), CancellationToken::new());
    let server = server.with_scheduler(start::client_calls(process, &parts));
    let mut peer_port =
        tokio::spawn(server.serve(identity, router.clone(), close_peer_port.clone()));
    process.runtimes.data.hosting(|| start::console(process, &parts, console, router, &mut tasks));
    start::etcd(process, &parts, listeners.etcd, &mut tasks);
    start::s3(process, &parts, listeners.s3, &mut tasks);
    start::services(process, &parts, &mut tasks);
    start::workers(process, &parts, &mut tasks);
    lifecycle.set(Phase::Serving(parts.monitoring.metrics.clone()));

    let outcome = tokio::select! {
        outcome = until_stop(&process.config, &parts, &mut tasks, shutdown, notify) => outcome,
        error = take_along(survivors, &parts, notify) => Err(error),
        _ = &mut peer_port => Err(NodeError::Ended { part: "the peer port", reason: String::new() }),
    };

    notify(NodeEvent::Stopping { within: stop::time_allowed(&parts.systems) });
    let data_dir = &parts.monitoring.local.storage.data_dir;
    if outcome.as_ref().is_err_and(|error| error.table_damage().is_some())
        && let Err(error) = data_dir.write(DataDir::note_table_damage).await
    {
        tracing::warn!("the next start will not know of the damage: {error}");
    }
    lifecycle.begin_stopping();
    stop::stop(&parts.member, &parts.systems, &parts.etcd.served, &mut tasks).await;
    drop(tasks);
    let stops_alone = is_alone(&data_dir.lock());
    if stops_alone {
        stop::flush_table(parts.monitoring.local.storage.table.clone()).await;
    }
    // The last to go: until here the node needs the answers of the others, and they need its own.
    stop::until_answered(&inbound).await;
    close_peer_port.cancel();
    if !peer_port.is_finished() && peer_port.await.is_err() {
        tracing::debug!("the peer port ended early while the node stopped");
    }
    outcome.map_err(|error| with_advice(error, &process.config, stops_alone))
}

fn is_alone(data_dir: &DataDir) -> bool {
    data_dir.formed().is_some_and(|formed| formed.members.len() == 1)
}

/// Replaces the advice of a damaged table to start the other nodes, where there are none.
fn with_advice(error: NodeError, config: &NodeConfig, is_alone: bool) -> NodeError {
    match error.table_damage() {
        Some(damage) if is_alone => RepairError::of_only_table(&config.data_dir, damage).into(),
        _ => error,
    }
}

/// A node that belongs to a cluster and has opened its data.
struct Member {
    server: Server,
    joined: Joined,
    opened: Opened,
    fence: Arc<Fence>,
    survivors: Option<Survivors>,
}

/// Makes the node a member, of a new cluster if one is forced, and opens its data.
async fn join_and_open(
    Process { config, open_files, security, runtimes }: &Process,
    mut data_dir: DataDir,
    lifecycle: &Lifecycle,
    notify: Notify<'_>,
) -> Result<Member, NodeError> {
    let peer = PeerConfig {
        listen: config.listen.clone(),
        advertise: config.advertise.clone(),
        join: config.join.clone(),
        routes: config.routes.clone(),
        connector: security.ports.connector.clone(),
        acceptor: security.ports.peer.clone(),
        connections_max: open_files.peers,
        message_bytes_max: config.memory.peer_messages,
    };
    let force = ForceOptions {
        has_flag: config.force_new_cluster,
        awaited: &config.survivors,
        peer: &peer,
        table_open_files: open_files.table,
    };
    let survivors = begin_forcing(force, &mut data_dir, &|| {
        lifecycle.set(Phase::Opening("forcing a new cluster"))
    })
    .await?;
    let joined =
        join(&peer, &mut data_dir, &|responder| lifecycle.set(Phase::Joining(responder))).await?;
    joined.peers.set_bulk_runtime(runtimes.data.handle().clone());
    let server = peer.bind().await?.with_bulk_runtime(runtimes.data.handle().clone());
    tracing::info!(
        "listens at {} for nodes and `onefold`, at {} for etcd clients, at {} for S3 clients, at {} \
         for health and metrics, and the console",
        config.listen,
        config.etcd_listen,
        config.s3_listen,
        config.http_listen
    );
    let forcing = data_dir.forcing().cloned();
    let opened = open(config, data_dir, &joined, security, *open_files, lifecycle).await?;
    let fence = Arc::new(Fence::new(opened.member.clone(), joined.identity.clone()));
    if let Some(forcing) = forcing {
        lifecycle.set(Phase::Opening("looking for what the new cluster lacks"));
        let finishing =
            finish_forcing(&opened.member, &opened.storage.data_dir, forcing, |recovery| {
                fence.refuse_former(recovery.clone());
                notify(NodeEvent::Forced(Box::new(recovery)));
            });
        finishing.await?;
    }
    Ok(Member { server, joined, opened, fence, survivors })
}

/// Revives the cluster with the other survivors, if `--force-new-cluster` has found any. Ends only if that fails.
async fn take_along(survivors: Option<Survivors>, parts: &Parts, notify: Notify<'_>) -> NodeError {
    if let Some(survivors) = survivors {
        let data_dir = &parts.monitoring.local.storage.data_dir;
        match survivors.revive(&parts.reviver, data_dir).await {
            Ok(revival) => notify(NodeEvent::Revived(Box::new(revival))),
            Err(error) => return error.into(),
        }
    }
    std::future::pending().await
}

/// Reports when the node is ready, and waits until it shall or must stop.
async fn until_stop(
    config: &NodeConfig,
    parts: &Parts,
    tasks: &mut Tasks,
    shutdown: &CancellationToken,
    notify: Notify<'_>,
) -> Result<(), NodeError> {
    let Parts { member, registry_sync, systems, .. } = parts;
    let on_change = |registry: &Registry| update_systems(member, systems, registry);
    let witnesses = || member.routes.system.holders();
    let set_maintenance = |until| systems.files.set_maintenance(until);
    tokio::select! {
        () = shutdown.cancelled() => Ok(()),
        never = maintenance::watch(member, &set_maintenance).then(|()| std::future::pending()) => never,
        never = follow_zone_rules(member, systems) => match never {},
        never = report_ready(config, parts, notify).then(|()| std::future::pending()) => never,
        removed = registry_sync.until_removed(&on_change) => {
            removed?;
            onefold_security::delete_credentials(&config.data_dir);
            Err(registry_sync.mark_removed().await.into())
        }
        () = until_duplicated(member.id, &member.peers, &witnesses) => Err(NodeError::Duplicate { node: member.id }),
        () = until_forgotten(member) => Err(NodeError::Forgotten { node: member.id }),
        error = tasks.first_to_end() => Err(error),
        error = host_failure(&member.host) => {
            if matches!(error, NodeError::Host(HostError::Forked { .. })) {
                tokio::time::sleep(FORK_LINGER).await;
            }
            Err(error)
        }
    }
}

async fn host_failure(host: &Host) -> NodeError {
    let mut failure = host.failure();
    let failed = failure.wait_for(Option::is_some).await;
    match failed.ok().and_then(|failed| failed.clone()) {
        Some(error) => NodeError::Host(error),
        None => NodeError::Ended { part: "the group host", reason: String::new() },
    }
}

async fn follow_zone_rules(member: &Membership, systems: &Systems) -> Infallible {
    loop {
        let changed = member.zone_rules.changed();
        if member.zone_rules.is_read() {
            update_systems(member, systems, &member.registry.get());
        }
        changed.await;
    }
}

/// Files, jobs and services place their own work, among the nodes that stay and do more than vote.
fn update_systems(member: &Membership, systems: &Systems, registry: &Registry) {
    let rules = member.zone_rules.get().rules.clone();
    let tie_breakers = registry.tie_breakers(&rules);
    let leaving = &registry.leaving() | &tie_breakers;
    let locations = registry.locations();
    let nodes: BTreeSet<_> = registry.members().map(|record| record.id).collect();
    systems.files.set_members(nodes.clone());
    systems.files.set_has_tie_breaker(!tie_breakers.is_empty());
    systems.files.set_leaving(leaving.clone());
    systems.files.set_locations(locations.clone());
    systems.mapreduce.set_cordoned(tie_breakers.contains(&member.id));
    if let Some(services) = &systems.services {
        services.set_topology(Topology { nodes, leaving, locations });
        services.set_preferences(preferences(&rules, registry));
    }
}

/// The preferred zones of services, as their nodes.
fn preferences(rules: &ZoneRules, registry: &Registry) -> Preferences {
    let nodes_in = |zone: &String| {
        let there = registry.members().filter(|record| record.location.zone == *zone);
        there.map(|record| record.id).collect()
    };
    let mut preferences = Preferences::default();
    for (subject, zones) in &rules.preferred {
        let nodes = || zones.iter().map(nodes_in).collect();
        if let ZoneSubject::Service(name) = subject {
            preferences.of_services.insert(name.clone(), nodes());
        } else if *subject == ZoneSubject::Cluster {
            preferences.usual = nodes();
        }
    }
    preferences
}

async fn create_declared(config: &NodeConfig, parts: &Parts) -> Result<(), String> {
    for key in &config.s3_keys {
        key.create(&parts.access).await.map_err(|error| error.message)?;
    }
    for bucket in &config.s3_buckets {
        bucket.create(&parts.systems.files.files()).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

async fn report_ready(config: &NodeConfig, parts: &Parts, notify: Notify<'_>) {
    let member = &parts.member;
    while !member.leaderless().is_empty() || !parts.etcd.served.is_complete() {
        tokio::time::sleep(READY_POLL_INTERVAL).await;
    }
    // A standby takes no writes, and is ready all the same.
    let mut declared = create_declared(config, parts).await;
    notify(NodeEvent::Ready { node: member.id, cluster: member.cluster });
    let complaint = onefold_types::Seldom::new();
    while let Err(error) = declared {
        if complaint.is_due() {
            tracing::warn!("--s3-key and --s3-bucket are not carried out yet: {error}");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        declared = create_declared(config, parts).await;
    }
    // A node that joins must not undo the choice of those that formed the cluster.
    if !config.create_initial_s3_key || !member.formed.founders().contains(&member.id) {
        return;
    }
    loop {
        match parts.access.keys.create_first().await {
            Ok(Some(S3Key { access_key, secret_key, .. })) => {
                return notify(NodeEvent::FirstS3Key { access_key, secret_key });
            }
            Ok(None) => return,
            Err(error) => tracing::warn!("creating the first S3 access key: {error}"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
