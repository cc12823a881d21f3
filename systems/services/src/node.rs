//! What a node runs for services: its replicas, their ports, and its part in deciding who runs what.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onefold_authz::Authorizer;
use onefold_cipher::Vault;
use onefold_files::LocalFiles;
use onefold_kv::{Keyspaces, Kv};
use onefold_pair::{Inbound, Mode};
use onefold_replica::LivenessWatch;
use onefold_transport::{Class, Peers, RemoteCode, RemoteError, Router};
use onefold_types::tagged::Tagged;
use onefold_types::{DurationCounts, NodeId};
use onefold_worker::{Worker, boxed};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::catalog::Known;
use crate::context::Context;
use crate::front::Front;
use crate::host::{Envelope, MESSAGES};
use crate::maintenance;
use crate::methods::{
    CallBack, CloseChannel, Exchange, ExchangeRequest, GetFront, GetPortOffset, HandOver, Holds,
    Install, Lines, Mask, NOTHING, Piece, ReadFiles, Reconfigure, Relaunch, Replace, Report,
    ReportDetails,
};
use crate::modules::{Cache, Engine, ModuleStore};
use crate::options::launch;
use crate::outgoing::{NetworkRights, Outgoing};
use crate::placement::{Preferences, Topology};
use crate::ports::{Listening, Ports};
use crate::router::to_remote;
use crate::state::journal::{Journals, LogKeyspaces};
use crate::state::saved::SavedStates;
use crate::state::transfer::IncomingTransfers;
use crate::store::{Deployment, Store};
use crate::supervisor::{Supervisor, SystemLeader};

/// Requests of replicas that wait for the supervisor: a few of each service that there can be.
const WISHES_MAX: usize = 4_096;

/// What a node's part is made of.
pub struct Parts {
    /// This node.
    pub node: NodeId,
    /// The way to the others.
    pub peers: Peers,
    /// The routes of the system keyspace, and of those for durable logs.
    pub keyspaces: Keyspaces,
    /// The users' keyspace.
    pub kv: Arc<dyn Kv>,
    /// The cluster's files.
    pub files: Arc<LocalFiles>,
    /// What decides on the reads and orders of programs; none on a plain cluster.
    pub authorizer: Option<Arc<dyn Authorizer>>,
    /// What decides on their outgoing calls; none on a plain cluster.
    pub network_rights: Option<Arc<dyn NetworkRights>>,
    /// What runs modules.
    pub engine: Arc<dyn Engine>,
    /// Tells which nodes are silent.
    pub liveness: LivenessWatch,
    /// Who leads the system group at the moment, and so decides for services that nobody runs any more.
    pub leader: Box<dyn Fn() -> SystemLeader + Send + Sync>,
    /// The cluster's time. That of a service never goes back, so one wrong clock must not set it.
    pub time: Box<dyn Fn() -> onefold_types::Timestamp + Send + Sync>,
    /// Where the durable logs of services are.
    pub journals: Box<dyn Journals>,
    /// The node's own folder for the states and the machine code of services.
    pub folder: PathBuf,
    /// How they are kept there.
    pub vault: Vault,
}

/// A node's part in services. Cheap to clone.
#[derive(Clone)]
pub struct ServicesNode {
    pub(crate) supervisor: Arc<Supervisor>,
    transfers: Arc<IncomingTransfers>,
    pub(crate) ports: Arc<OnceLock<Arc<Ports>>>,
    workers: [Worker; 2],
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl ServicesNode {
    /// Starts to follow the services and to run replicas. [`Self::register`] its methods before the
    /// node's server serves.
    pub fn start(parts: Parts) -> Self {
        let Parts {
            node,
            peers,
            keyspaces,
            kv,
            files,
            authorizer,
            network_rights,
            engine,
            liveness,
            leader,
            time,
            journals,
            folder,
            vault,
        } = parts;
        let cache = Cache::new(vault.clone(), folder.join("compiled"));
        let modules = ModuleStore::new(node, peers.clone(), engine, files.clone(), cache);
        let store = Store::new(node, peers.clone(), &keyspaces);
        let outgoing = Outgoing::new(store.clone(), peers.clone(), network_rights);
        let context = Arc::new(Context {
            node,
            peers,
            store: store.clone(),
            kv,
            own_files: files.reserve(Box::new(store.clone())),
            files,
            authorizer,
            modules,
            outgoing,
            runtime: tokio::runtime::Handle::current(),
            started: std::time::Instant::now(),
            is_fenced: false.into(),
            time,
        });
        let (requests, wished) = mpsc::channel(WISHES_MAX);
        let lives = liveness.lives();
        let supervisor = Supervisor::new(
            context,
            requests,
            leader,
            liveness,
            LogKeyspaces::new(journals, keyspaces),
            SavedStates::new(vault, folder.join("states")),
        );
        let workers = ["service-snapshots", "service-watch"].map(Worker::new);
        let [snapshots, watcher] = workers.clone();
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        tasks.spawn(boxed(Arc::clone(&supervisor).run(wished, lives, stop.clone())));
        let (upkeeping, token) =
            (maintenance::run(Arc::clone(&supervisor), snapshots), stop.clone());
        tasks.spawn(boxed(async move { token.run_until_cancelled(upkeeping).await }));
        let (prefetching, token) = (maintenance::prefetch(Arc::clone(&supervisor)), stop.clone());
        tasks.spawn(boxed(async move { token.run_until_cancelled(prefetching).await }));
        let closing = crate::orphans::run(Arc::clone(&supervisor));
        tasks.spawn(boxed(stop.clone().run_until_cancelled_owned(closing)));
        let (prober, token) = (Arc::clone(&supervisor), stop.clone());
        tasks.spawn(boxed(async move { token.run_until_cancelled(prober.probe()).await }));
        let (catalog, token) = (supervisor.catalog.clone(), stop.clone());
        tasks.spawn(boxed(async move {
            token.run_until_cancelled(catalog.follow(&store, &watcher)).await
        }));
        Self { supervisor, transfers: Arc::default(), ports: Arc::default(), workers, tasks, stop }
    }

    /// Its background workers.
    pub fn workers(&self) -> &[Worker] {
        &self.workers
    }

    /// Learns which nodes there are.
    pub fn set_topology(&self, topology: Topology) {
        *self.supervisor.topology.lock() = topology;
    }

    /// Learns where primaries shall be.
    pub fn set_preferences(&self, preferences: Preferences) {
        *self.supervisor.preferences.lock() = Arc::new(preferences);
    }

    /// Answers the calls and messages of other nodes.
    pub fn register(&self, router: &mut Router) {
        let supervisor = Arc::clone(&self.supervisor);
        router.one_way(MESSAGES, move |from, envelope| {
            let Ok(Envelope { service, token, message }) = postcard::from_bytes(&envelope) else {
                tracing::debug!(%from, "a message about a service does not decode");
                return;
            };
            let member = supervisor.member(&service).filter(|it| it.deployment.token == token);
            match (member, message.declined()) {
                (Some(member), _) => member.receive(from, message),
                (None, Some(message)) => {
                    let envelope = Envelope { service, token, message }.encode();
                    supervisor.context.peers.send_by(from, Class::Call, MESSAGES, envelope);
                }
                (None, None) => {}
            }
        });
        let supervisor = Arc::clone(&self.supervisor);
        router.node_call::<Exchange, _, _>(move |_, request, bytes| {
            let supervisor = Arc::clone(&supervisor);
            async move {
                let ExchangeRequest { service, channel, kind, sequence, received, key, wait_ms } =
                    request;
                let member = supervisor.member(&service).ok_or_else(not_here)?;
                let inbound = Inbound { channel, kind, sequence, received, key, bytes };
                Ok((
                    member.ask(inbound, Duration::from_millis(wait_ms)).await.map_err(to_remote)?,
                    NOTHING,
                ))
            }
        });
        let supervisor = Arc::clone(&self.supervisor);
        router.node_call::<CloseChannel, _, _>(move |_, (service, channel), _| {
            let member = supervisor.member(&service).filter(|member| member.leads());
            async move {
                member.ok_or_else(not_here)?.close(channel);
                Ok(((), NOTHING))
            }
        });
        let (supervisor, transfers) = (Arc::clone(&self.supervisor), Arc::clone(&self.transfers));
        router.node_call::<Install, _, _>(move |_, piece, body| {
            let (supervisor, transfers) = (Arc::clone(&supervisor), Arc::clone(&transfers));
            async move {
                let Some(base) = transfers.take(&piece, &body)? else { return Ok((None, NOTHING)) };
                let Piece { deployment, view, .. } = piece;
                let installed = supervisor.become_backup(deployment, view, base).await;
                let refuse = |reason| RemoteError::new(RemoteCode::Internal, reason);
                Ok((installed.map_err(refuse)?, NOTHING))
            }
        });
        self.register_questions(router);
        let node = self.clone();
        router.node_call::<Report, _, _>(move |_, (), _| {
            let reports = node.reports();
            async move { Ok((reports, NOTHING)) }
        });
        router.answer_node(ReportDetails, self, async |node, _, ()| {
            Ok(Tagged::new(&node.own_details()))
        });
        self.supervisor.context.modules.register(router);
        crate::halt::register(&self.supervisor, router);
    }

    /// Serves the clients of all services until `stop`, and then those whose requests are open.
    pub async fn serve(&self, listening: Listening, front: Front, stop: CancellationToken) {
        let ports = Ports::new(Arc::clone(&self.supervisor), listening, front);
        // Nobody else sets it.
        let _ = self.ports.set(Arc::clone(&ports));
        ports.run(stop).await;
    }

    fn register_questions(&self, router: &mut Router) {
        let supervisor = Arc::clone(&self.supervisor);
        router.node_call::<Holds, _, _>(move |asker, service, _| {
            // A primary asks this only when it has no replica any more.
            if let Some(member) = supervisor.member(&service)
                && member.view().is_some_and(|view| view.primary == asker)
            {
                member.node_down(asker);
            }
            let supervisor = Arc::clone(&supervisor);
            async move {
                let unknown = |reason| RemoteError::new(RemoteCode::Unavailable, reason);
                Ok((supervisor.holds(&service).await.map_err(unknown)?, NOTHING))
            }
        });
        let supervisor = Arc::clone(&self.supervisor);
        router.node_call::<Lines, _, _>(move |_, service, _| {
            let member = supervisor.member(&service);
            async move { Ok((member.ok_or_else(not_here)?.lines(), NOTHING)) }
        });
        let supervisor = Arc::clone(&self.supervisor);
        router.node_call::<Replace, _, _>(move |_, (service, module), _| {
            let member = supervisor.member(&service).filter(|member| member.leads());
            async move {
                let upgraded = member.ok_or_else(not_here)?.upgrade(module).await;
                let unknown =
                    "the service moved meanwhile, with one module or the other; upgrade it again";
                Ok((
                    upgraded.ok_or_else(|| RemoteError::new(RemoteCode::Unavailable, unknown))?,
                    NOTHING,
                ))
            }
        });
        router.answer_node(Relaunch, &self.supervisor, async |supervisor, _, request| {
            let (Deployment { name, token, module, .. }, options) = request;
            let options = options
                .decode()
                .map_err(|error| RemoteError::new(RemoteCode::Invalid, error.to_string()))?;
            let member = supervisor.member(&name);
            let member = member.filter(|member| member.leads() && member.deployment.token == token);
            let member = member.ok_or_else(not_here)?;
            let launch = launch(&name, &options);
            let stored = member.mask_stored().await;
            let stored = stored
                .map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))?;
            let ends_secrets = !stored.secrets.is_empty() && stored.secrets != options.secrets;
            let setup = supervisor.context.setup(&options).await;
            let setup =
                setup.map_err(|reason| RemoteError::new(RemoteCode::Unavailable, reason))?;
            member.budget.set_seconds(options.compute_seconds);
            member.mask(options);
            let relaunched = member.replace(module, launch, setup).await;
            // The snapshot before would bring the former secrets back, which nothing masks by then.
            if ends_secrets && relaunched == Some(None) {
                member.until_saved().await;
            }
            let unknown =
                "the service moved meanwhile, and may or may not have started anew; try again";
            relaunched.ok_or_else(|| RemoteError::new(RemoteCode::Unavailable, unknown))
        });
        router.answer_node(ReadFiles, &self.supervisor, async |supervisor, _, request| {
            let member = supervisor.member(&request.service).ok_or_else(not_here)?;
            if request.page == 0
                && let Err(reason) = member.export(request.copy, request.path).await
            {
                return Ok(Err(reason));
            }
            let page = member.exports.page(request.copy, request.page);
            let lost = || "it has moved meanwhile, or the copy has rested for too long; try again";
            Ok(page.map(|page| Tagged::new(&page)).ok_or_else(|| lost().to_owned()))
        });
        router.answer_node(Reconfigure, &self.supervisor, async |supervisor, _, wanted| {
            let Deployment { name, token, mode, memory_bytes_max, .. } = wanted;
            let member = supervisor.member(&name);
            let member = member.filter(|member| member.leads() && member.deployment.token == token);
            let member = member.ok_or_else(not_here)?;
            // A task, so that a caller who gives up leaves no service half-way.
            let changing = Arc::clone(&supervisor).reconfigure(member, mode, memory_bytes_max);
            tokio::spawn(boxed(changing)).await.map_err(|_| not_here())
        });
        router.answer_node(Mask, &self.supervisor, async |supervisor, _, (service, options)| {
            let options = options
                .decode()
                .map_err(|error| RemoteError::new(RemoteCode::Invalid, error.to_string()))?;
            supervisor.member(&service).ok_or_else(not_here)?.mask(options);
            Ok(())
        });
        router.answer_node(GetPortOffset, &self.ports, async |ports, _, ()| {
            ports.get().map(|ports| ports.offset()).ok_or_else(not_here)
        });
        router.answer_node(CallBack, &self.supervisor, async |supervisor, asker, ()| {
            let called = supervisor.call_back(asker).await;
            called.map_err(|reason| RemoteError::new(RemoteCode::Unavailable, reason))
        });
        let ports = Arc::clone(&self.ports);
        router.node_call::<GetFront, _, _>(move |_, (), _| {
            let front = ports.get().map(|ports| ports.front());
            async move { Ok((front.ok_or_else(not_here)?, NOTHING)) }
        });
        let supervisor = Arc::clone(&self.supervisor);
        router.node_call::<HandOver, _, _>(move |_, service, _| {
            let member = supervisor.member(&service).filter(|member| member.leads());
            async move {
                member.ok_or_else(not_here)?.hand_over();
                Ok(((), NOTHING))
            }
        });
    }

    /// How many modules this process has compiled.
    pub fn compilations_total(&self) -> u64 {
        self.supervisor.context.modules.compilations_total()
    }

    /// The latency of the requests that came in at this node, for each service whose port is open.
    pub fn request_durations(&self) -> Vec<(String, DurationCounts)> {
        self.ports.get().map(|ports| ports.request_durations()).unwrap_or_default()
    }

    /// Whether a node runs, and is the primary of a service that has its state in memory only. Only the
    /// leader of the system group knows of every such node that it is absent.
    pub fn needs(&self, node: NodeId) -> bool {
        let leads =
            |known: &Known| known.deployment.mode == Mode::Pair && known.view.primary == node;
        self.supervisor.catalog.get().values().any(leads)
            && !self.supervisor.absent().contains(&node)
    }

    /// Bytes of states that [`Self::shutdown`] would write to disk now.
    pub fn state_bytes(&self) -> u64 {
        self.supervisor.state_bytes()
    }

    /// Hands services over to their backups, and ends the replicas.
    pub async fn shutdown(&self) {
        self.supervisor.leave().await;
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

fn not_here() -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, "the service is not here")
}
