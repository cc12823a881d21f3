//! What a node runs for MapReduce: its candidate for coordinator, its worker, its interface.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use onefold_authz::{Authorizer, Principal};
use onefold_files::FileSystem;
use onefold_kv::Kv;
use onefold_transport::{Peers, RemoteCode, RemoteError, Router};
use onefold_types::NodeId;
use onefold_types::tagged::Tagged;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::MapReduce;
use super::local::LocalMapReduce;
use super::methods::{
    CancelMethod, DescribeMethod, ListMethod, LogsMethod, NodeAttemptsMethod, NodeLogsMethod,
    StateMethod, StatusMethod, SubmitJobMethod, SubmitMethod, TimelineMethod, to_remote,
    unreadable,
};
use crate::api::{JobDefinition, JobId, MapReduceError};
use crate::attempt::{TaskLimits, Timeline};
use crate::coordinator::{
    ClusterLevel, Context, Coordinator, HeartbeatReply, SentHeartbeat, Store,
};
use crate::timing::Timing;
use crate::worker::{
    FetchManyMethod, FetchMethod, HeartbeatMethod, PollMethod, Protection, Worker, WorkerConfig,
};

/// MapReduce's part of a node.
pub struct MapReduceNode {
    local: LocalMapReduce,
    coordinator: Coordinator,
    tasks: TaskTracker,
    stop: CancellationToken,
    is_cordoned: Arc<AtomicBool>,
}

/// What the other parts of a node give to this one.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct NodeOptions {
    /// How the node is kept from its jobs.
    pub protection: Protection,
    /// Each job runs only while this allows what its owner asked for.
    pub authorizer: Option<Arc<dyn Authorizer>>,
    /// Decides in which form jobs are stored and handed to workers.
    pub level: ClusterLevel,
}

/// What a node's part is made of; tests make it smaller and faster.
pub(crate) struct Settings {
    pub(crate) slots: u32,
    pub(crate) limits: TaskLimits,
    pub(crate) timing: Timing,
    pub(crate) options: NodeOptions,
}

impl Default for Settings {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            slots: u32::try_from(cores).unwrap_or(u32::MAX),
            limits: TaskLimits::default(),
            timing: Timing::default(),
            options: NodeOptions::default(),
        }
    }
}

impl MapReduceNode {
    /// Starts working. `folder` is the node's own, for map output, scratch files and logs; `kv` is
    /// the system keyspace. The methods have to be registered before the node's server serves.
    ///
    /// # Errors
    /// When the folder cannot be used.
    pub async fn start(
        node: NodeId,
        folder: PathBuf,
        kv: Arc<dyn Kv>,
        files: Arc<dyn FileSystem>,
        peers: Peers,
    ) -> Result<Self, MapReduceError> {
        Self::start_with(node, folder, kv, files, peers, Settings::default()).await
    }

    /// Starts with protection, and without an authorizer.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    #[deprecated(since = "0.3.0", note = "use `start_authorized`")]
    pub async fn start_in(
        protection: Protection,
        node: NodeId,
        folder: PathBuf,
        kv: Arc<dyn Kv>,
        files: Arc<dyn FileSystem>,
        peers: Peers,
    ) -> Result<Self, MapReduceError> {
        Self::start_authorized(protection, None, node, folder, kv, files, peers).await
    }

    /// Starts with protection, and runs each job only while the authorizer allows what its owner asked for.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_authorized(
        protection: Protection,
        authorizer: Option<Arc<dyn Authorizer>>,
        node: NodeId,
        folder: PathBuf,
        kv: Arc<dyn Kv>,
        files: Arc<dyn FileSystem>,
        peers: Peers,
    ) -> Result<Self, MapReduceError> {
        let options = NodeOptions { protection, authorizer, ..NodeOptions::default() };
        Self::start_with_options(options, node, folder, kv, files, peers).await
    }

    /// Starts with options, which the other ways to start leave at their defaults.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_with_options(
        options: NodeOptions,
        node: NodeId,
        folder: PathBuf,
        kv: Arc<dyn Kv>,
        files: Arc<dyn FileSystem>,
        peers: Peers,
    ) -> Result<Self, MapReduceError> {
        let settings = Settings { options, ..Settings::default() };
        Self::start_with(node, folder, kv, files, peers, settings).await
    }

    /// Who submitted a job, if that was noted.
    ///
    /// # Errors
    /// When there is no such job, or its record cannot be read now.
    pub async fn user_of(&self, job: JobId) -> Result<Option<String>, MapReduceError> {
        Ok(self.local.store.job(job).await?.user)
    }

    /// Whether a job is this user's, and not that of an earlier user of the same name. A job whose record is
    /// damaged is nobody's.
    ///
    /// # Errors
    /// When there is no such job, or the system keyspace does not answer.
    pub async fn is_owner(&self, job: JobId, user: &Principal) -> Result<bool, MapReduceError> {
        self.local.store.is_owner(job, user).await
    }

    pub(crate) async fn start_with(
        node: NodeId,
        folder: PathBuf,
        kv: Arc<dyn Kv>,
        files: Arc<dyn FileSystem>,
        peers: Peers,
        settings: Settings,
    ) -> Result<Self, MapReduceError> {
        let Settings { slots, limits, timing, options } = settings;
        let NodeOptions { protection, authorizer, level } = options;
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let store = Store::new(kv, level);
        let timeline = Timeline::default();
        let is_cordoned = Arc::new(AtomicBool::new(false));
        let context = Context {
            is_cordoned: is_cordoned.clone(),
            node,
            store: store.clone(),
            files: files.clone(),
            peers: peers.clone(),
            slots,
            timing,
            authorizer: authorizer.clone(),
            timeline: timeline.clone(),
        };
        let coordinator = Coordinator::start(context, &tasks, stop.clone());
        let config = WorkerConfig {
            node,
            folder,
            slots,
            is_cordoned: is_cordoned.clone(),
            limits,
            timing,
            protection,
            authorizer,
            timeline,
        };
        let (worker_files, worker_peers) = (files.clone(), peers.clone());
        let (for_worker, worker_tasks, worker_stop) =
            (coordinator.clone(), tasks.clone(), stop.clone());
        // Opening the folder may remove much.
        let runtime = tokio::runtime::Handle::current();
        let started = tokio::task::spawn_blocking(move || {
            let _guard = runtime.enter();
            let files = worker_files;
            Worker::start(config, files, worker_peers, for_worker, &worker_tasks, worker_stop)
        });
        let worker = match started.await.map_err(MapReduceError::internal).flatten() {
            Ok(worker) => worker,
            Err(error) => {
                stop.cancel();
                return Err(error);
            }
        };
        let local = LocalMapReduce { node, store, files, peers, worker };
        Ok(Self { local, coordinator, tasks, stop, is_cordoned })
    }

    /// Says whether this node is to begin no task, and not to stand for coordinator.
    #[doc(hidden)]
    pub fn set_cordoned(&self, is_cordoned: bool) {
        self.is_cordoned.store(is_cordoned, Ordering::Relaxed);
    }

    /// The interface.
    pub fn mapreduce(&self) -> Arc<dyn MapReduce> {
        Arc::new(self.local.clone())
    }

    /// Its background workers, which are not the workers that run tasks.
    pub fn workers(&self) -> &[onefold_worker::Worker] {
        std::slice::from_ref(&self.coordinator.worker)
    }

    /// Answers the calls of other nodes and of clients.
    pub fn register(&self, router: &mut Router) {
        self.register_required(router);
        router.answer(DescribeMethod, &self.local, |local, job| async move {
            Ok(local.store.job(job).await.map_err(to_remote)?.description())
        });
        router.answer(SubmitJobMethod, &self.local, |local, request| async move {
            let submission = request.decode().map_err(unreadable)?;
            local.submit_as(submission.job, submission.token).await.map_err(to_remote)
        });
        router.answer(StateMethod, &self.local, |local, request| async move {
            let job = request.decode().map_err(unreadable)?.job;
            Ok(Tagged::new(&local.state(job).await.map_err(to_remote)?))
        });
        router.answer_node(PollMethod, &self.coordinator, |coordinator, _, heartbeat| {
            answer_heartbeat(coordinator, heartbeat, true)
        });
        let worker = self.local.worker.clone();
        router.node_call::<FetchManyMethod, _, _>(move |_, requests, _| {
            let worker = worker.clone();
            async move { worker.fetch(requests).await }
        });
    }

    /// Answers the calls that 0.2.0 answers too. Callers of the others fall back to these.
    pub(super) fn register_required(&self, router: &mut Router) {
        router.answer_node(HeartbeatMethod, &self.coordinator, |coordinator, _, heartbeat| {
            answer_heartbeat(coordinator, heartbeat, false)
        });
        let worker = self.local.worker.clone();
        router.node_call::<FetchMethod, _, _>(move |_, request, _| {
            let worker = worker.clone();
            async move { worker.fetch(vec![request]).await.map(|(it, bytes)| (it[0], bytes)) }
        });
        let worker = self.local.worker.clone();
        router.node_call::<NodeLogsMethod, _, _>(move |_, request, _| {
            let worker = worker.clone();
            async move { Ok((worker.logs(request).await, Bytes::new())) }
        });
        router.answer_node(NodeAttemptsMethod, &self.local.worker, |worker, _, job| async move {
            Ok(worker.attempts(job))
        });
        router.answer(TimelineMethod, &self.local, |local, job| async move {
            Ok(local.timeline(job).await)
        });
        router.answer(SubmitMethod, &self.local, |local, request| async move {
            let job = JobDefinition::try_from(request.spec).map_err(to_remote)?;
            local.submit_as(job, request.token).await.map_err(to_remote)
        });
        router.answer(StatusMethod, &self.local, |local, job| async move {
            local.status(job).await.map_err(to_remote)
        });
        router.answer(ListMethod, &self.local, |local, before| async move {
            local.list(before).await.map_err(to_remote)
        });
        router.answer(CancelMethod, &self.local, |local, job| async move {
            local.cancel(job).await.map_err(to_remote)
        });
        router.answer(LogsMethod, &self.local, |local, request| async move {
            local.logs(request).await.map_err(to_remote)
        });
    }

    /// Stops attempts and their commands, hands the coordination over, and waits for both.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

async fn answer_heartbeat(
    coordinator: Coordinator,
    heartbeat: SentHeartbeat,
    may_wait: bool,
) -> Result<HeartbeatReply, RemoteError> {
    let reason = "the coordinator is not here, or not ready";
    let reply = coordinator.heartbeat(heartbeat, may_wait).await;
    reply.ok_or_else(|| RemoteError::new(RemoteCode::Unavailable, reason))
}
