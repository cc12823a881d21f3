//! Putting a process together: join, open the parts, serve, stop.

pub(crate) mod life;
pub(crate) mod listening;
pub(crate) mod open;
pub(crate) mod open_files;
mod reception;
mod service_logs;
mod services;
pub(crate) mod stop;
pub(crate) mod tasks;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use onefold_admin::S3Key;
use onefold_console::Console;
use onefold_etcd::Directory;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_replica::{GroupStatus, HostError};
use onefold_tls::Listener;
use onefold_transport::Router;
use onefold_types::GroupId;
use tokio_util::sync::CancellationToken;

use crate::admin::http::HttpPort;
use crate::config::{NodeConfig, NodeError, NodeEvent};
use crate::etcd::{self, Source};
use crate::folder::Folder;
use crate::joining::duplicate::until_duplicated;
use crate::node::Node;
use crate::process::life::{Life, Phase};
use crate::process::listening::{Listeners, listen, listen_for_peers};
use crate::process::open_files::OpenFiles;
use crate::process::tasks::Tasks;
use crate::security;
use crate::{admin, following, image, joining, placement, recovery, registry, standby, upgrade};
use onefold_security::{AccessControl, Security};

const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a node until `shutdown` is cancelled, then stops it in order.
///
/// # Errors
/// When the node can't start, or had to stop because a part of it failed.
pub async fn run(
    config: NodeConfig,
    shutdown: CancellationToken,
    notify: impl Fn(NodeEvent),
) -> Result<(), NodeError> {
    let open_files = OpenFiles::claim();
    let data_dir = config.data_dir.clone();
    let mut folder = blocking(move || Folder::open(&data_dir)).await?;
    folder.unlock(config.security.at_rest.as_ref())?;
    // Ports first: one that is taken is the commonest mistake, and cheap to find.
    drop(listen(&config.listen, "other nodes").await?);
    let etcd = listen(&config.etcd_listen, "etcd clients").await?;
    let s3 = listen(&config.s3_listen, "S3 clients").await?;
    let http = listen(&config.http_listen, "HTTP").await?;
    let security = shutdown.run_until_cancelled(security::open(&config, &folder)).await;
    let Some(security) = security.transpose()? else { return Ok(()) };
    let ports = &security.ports;
    let listeners = Listeners {
        etcd: Listener::new(etcd, ports.etcd.clone()),
        s3: Listener::new(s3, ports.https.clone()),
    };
    let life = Life::new(Phase::Opening("reading the data folder"));
    // The other half of the connections is left to probes.
    let console = Console::new(security::hosts(&config), open_files.http.div_ceil(2));
    let http =
        HttpPort::open(http, ports.https.clone(), (life.clone(), console.clone()), open_files.http)
            .map_err(|error| NodeError::Ended {
                part: "the HTTP port",
                reason: format!(": {error}"),
            })?;
    let outcome = live(
        &config,
        (folder, security),
        listeners,
        open_files,
        (&life, console),
        &shutdown,
        notify,
    )
    .await;
    http.close().await;
    outcome
}

/// The life of a node between the opening and the closing of its HTTP port.
async fn live(
    config: &NodeConfig,
    (mut folder, security): (Folder, Security),
    listeners: Listeners,
    open_files: OpenFiles,
    (life, console): (&Life, Console),
    shutdown: &CancellationToken,
    notify: impl Fn(NodeEvent),
) -> Result<(), NodeError> {
    let opening = async {
        recovery::force::begin(config, &mut folder, &security, open_files, life).await?;
        let joined = joining::join(config, folder, security, open_files, life).await?;
        let server = listen_for_peers(config, open_files).await?;
        tracing::info!(
            "listens at {} for nodes and `onefold`, at {} for etcd clients, at {} for S3 clients, at {} \
             for health and metrics, and the console",
            config.listen,
            config.etcd_listen,
            config.s3_listen,
            config.http_listen
        );
        let node = Node::open(config, joined, open_files, server.status(), life).await?;
        recovery::finish::finish(&node, life, &notify).await?;
        Ok::<_, NodeError>((server, Arc::new(node)))
    };
    let (server, node) = tokio::select! {
        opened = opening => opened?,
        () = reception::receive(&listeners.etcd, &listeners.s3, life, shutdown) => return Ok(()),
    };
    let (mut tasks, stop_hearing) = (Tasks::new(&node), CancellationToken::new());
    let access = security::access_control(&node).await;
    let (for_users, for_console) = (access.clone(), access.clone());
    tasks.endless("following the users", async move |_| for_users.follow_users().await);
    let (identity, router) = (Arc::clone(&node.identity), router(&node, &access, &tasks, life));
    let mut peer_port = tokio::spawn(server.serve(identity, router.clone(), stop_hearing.clone()));
    tasks.for_clients("the console", |node, until| {
        admin::console::serve(node, for_console, console, router, until).map(Ok)
    });
    tasks.endless("keeping the history", admin::console::sample);
    serve_clients(&node, &access, listeners, &mut tasks);
    follow_cluster(&mut tasks);
    life.set(Phase::Serving(Arc::clone(&node)));
    let outcome = tokio::select! {
        outcome = watch(&node, &notify, &mut tasks, shutdown) => outcome,
        _ = &mut peer_port => {
            Err(NodeError::Ended { part: "the peer port", reason: String::new() })
        }
    };
    notify(NodeEvent::Stopping { within: stop::time_allowed(&node) });
    if let Err(NodeError::Host(HostError::Table(error))) = &outcome
        && error.is_damage()
        && let Err(error) = node.write_folder(Folder::note_table_damage).await
    {
        tracing::warn!("the next start will not know of the damage: {error}");
    }
    life.set(Phase::Stopping(Arc::clone(&node)));
    stop::stop(&node, &mut tasks).await;
    drop(tasks);
    // The last to go: until here the node needs the answers of the others, and they need its own.
    stop::answered(&node.inbound).await;
    stop_hearing.cancel();
    if !peer_port.is_finished() && peer_port.await.is_err() {
        tracing::debug!("the peer port ended early while the node stopped");
    }
    outcome
}

/// Runs what waits for the disk where waiting harms nobody.
pub(crate) async fn blocking<T, E>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, NodeError>
where
    T: Send + 'static,
    E: Into<NodeError> + Send + 'static,
{
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome.map_err(Into::into),
        Err(error) => Err(NodeError::Ended { part: "opening", reason: format!(": {error}") }),
    }
}

/// All that the peer port answers.
fn router(node: &Arc<Node>, access: &Arc<AccessControl>, tasks: &Tasks, life: &Life) -> Router {
    let mut router = Router::default();
    node.host.register(&mut router);
    onefold_kv::register(&node.stores, &node.peers, &mut router);
    node.files.register(&mut router);
    node.mapreduce.register(&mut router);
    if let Some(services) = &node.services {
        services.register(&mut router);
    }
    node.introduction.register(&mut router);
    joining::admission::register(node, &mut router);
    joining::greeting::register(node, &mut router);
    registry::register(node, &mut router);
    placement::catalog::register(node, &mut router);
    placement::controller::register(node, &mut router);
    following::registry::register(node, &mut router);
    admin::register(node, &mut router);
    crate::backups::register(node, &mut router);
    access.register(&mut router);
    upgrade::register(node, &mut router);
    image::register(node, &mut router);
    standby::register(node, &mut router);
    tasks.register(life, &mut router);
    router
}

/// Starts the gateways.
fn serve_clients(
    node: &Node,
    access: &Arc<AccessControl>,
    listeners: Listeners,
    tasks: &mut Tasks,
) {
    tasks.for_clients("the etcd port", async move |node, until| {
        let source = Source::Here(node.group(GroupId::KV), node.kv.clone());
        let own = etcd::keyspace(&node, DEFAULT_NAME, source, until.clone());
        let others = Arc::new(node.served.clone());
        let served = onefold_etcd::serve_keyspace(listeners.etcd, own, others, until).await;
        served.map_err(|error| error.to_string())
    });
    let keys = access.for_s3();
    tasks.for_clients("the S3 port", async move |node, until| {
        let files = Arc::new(node.files.files().for_gateway());
        let (domain, connections_max) = (node.config.s3_domain.clone(), node.open_files.s3);
        let traffic = node.charted.s3.clone();
        let config = onefold_s3::Config { domain, connections_max, traffic, ..Default::default() };
        onefold_s3::serve(listeners.s3, files, keys, config, until).map(Ok).await
    });
    tasks.stopping_itself("the removal of what expired", |node, stop| {
        let files = node.files.files();
        let is_due = move || node.files.files().leads() && image::refuse_if_closed(&node).is_ok();
        onefold_s3::expire(Arc::new(files), is_due, stop).map(Ok)
    });
    tasks.for_clients("serving the keyspaces", |node, until| {
        following::catalog::obey(node, until).map(Ok)
    });
    if let Some(running) = node.services.clone() {
        tasks.for_clients("serving the services", async move |node, until| {
            services::serve(&node, &running, until).map(Ok).await
        });
    }
}

/// Starts what keeps the node and its cluster in line with each other.
fn follow_cluster(tasks: &mut Tasks) {
    tasks.endless("following the members", async |node| node.addresses.follow(&node).await);
    tasks.endless("following the disk", async |node| admin::doctor::machine::follow(&node).await);
    tasks.endless("following the registry", async |node| following::registry::follow(&node).await);
    tasks.endless("following the keyspaces", async |node| node.catalog.follow(None).await);
    tasks.endless("telling where the node stands", async |node| {
        following::registry::note_location(&node).await
    });
    tasks.endless("telling others where the node is", async |node| {
        joining::greeting::greet(&node).await
    });
    tasks.endless("refusing former clusters", async |node| recovery::fence::follow(&node).await);
    tasks.endless("the schedule of backups", async |node| crate::backups::follow(&node).await);
    tasks.endless("following the level", async |node| upgrade::follow(&node).await);
    tasks.endless("tending images", async |node| image::tend(&node).await);
    tasks.endless("following the other site", async |node| standby::follow(&node).await);
    tasks.endless("the work for the other site", async |node| standby::run(&node).await);
    tasks.endless("the controller", async |node| placement::controller::run(&node).await);
}

/// Tells when the node is ready, and waits until it shall or must stop.
async fn watch(
    node: &Node,
    notify: &impl Fn(NodeEvent),
    tasks: &mut Tasks,
    shutdown: &CancellationToken,
) -> Result<(), NodeError> {
    let mut failure = node.host.failure();
    tokio::select! {
        () = shutdown.cancelled() => Ok(()),
        never = announce(node, notify).then(|()| std::future::pending()) => never,
        removed = following::registry::obey(node) => {
            removed?;
            Err(following::registry::close_folder(node).await.into())
        }
        () = until_duplicated(node.id, &node.peers) => Err(NodeError::Duplicate { node: node.id }),
        error = tasks.first_to_end() => Err(error),
        failed = failure.wait_for(Option::is_some) => {
            let error = failed.ok().and_then(|failed| failed.clone());
            Err(error.map_or_else(
                || NodeError::Ended { part: "the group host", reason: String::new() },
                NodeError::Host,
            ))
        }
    }
}

async fn announce(node: &Node, notify: &impl Fn(NodeEvent)) {
    let own = |group: &GroupStatus| !group.group.is_keyspace();
    while node.host.status().iter().filter(|it| own(it)).any(|it| it.leader.is_none())
        || !node.served.is_complete()
    {
        tokio::time::sleep(READY_POLL_INTERVAL).await;
    }
    notify(NodeEvent::Ready { node: node.id, cluster: node.cluster });
    if !node.config.create_initial_s3_key {
        return;
    }
    loop {
        match node.keys.create_first().await {
            Ok(Some(key)) => {
                let S3Key { access_key, secret_key, .. } = key;
                notify(NodeEvent::FirstS3Key { access_key, secret_key });
                return;
            }
            Ok(None) => return,
            Err(error) => tracing::warn!("creating the first S3 access key: {error}"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
