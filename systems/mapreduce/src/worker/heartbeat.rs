//! The worker's loop: it reports its attempts to the coordinator and executes the orders in the reply.
//!
//! Without a job it sends nothing. The end of an attempt is reported at once. Other heartbeats are long
//! polls, which the coordinator answers when it has something to say.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::Authorizer;
use onefold_cipher::Vault;
use onefold_files::FileSystem;
use onefold_sandbox::Sandbox;
use onefold_transport::{CallError, Peers, RemoteCode, RemoteError};
use onefold_types::NodeId;
use onefold_worker::boxed;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::attempts::{Executor, Live};
use super::folder::Folder;
use super::serve::{FetchRequest, FetchResponse, read_pieces};
use super::{HeartbeatMethod, PollMethod};
use crate::api::limits::{LOG_BYTES_MAX, LOGS_ANSWER_BYTES_MAX};
use crate::api::{AttemptLog, AttemptSpan, JobDefinition, JobId, LogRequest, MapReduceError};
use crate::attempt::{Attempt, Running, TaskLimits, Timeline};
use crate::compat::Form;
use crate::coordinator::{
    Coordinator, HeartbeatReply, Leadership, Observed, SentHeartbeat, SentReport, WorkOrder,
};
use crate::job::{AttemptName, Report, WorkerId};
use crate::timing::{Timing, wall_clock};

/// How long a heartbeat may take, a long poll included.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);

/// How a node is kept from its jobs, and their traces from a thief of its disk. By default, not at all.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    /// For the logs of commands.
    pub vault: Vault,
    /// For the commands.
    pub sandbox: Option<Arc<Sandbox>>,
}

/// What a worker is made of.
pub(crate) struct WorkerConfig {
    /// Its node.
    pub(crate) node: NodeId,
    /// Its folder.
    pub(crate) folder: PathBuf,
    /// Attempts at once.
    pub(crate) slots: u32,
    /// While it is set, the worker offers none of them.
    pub(crate) is_cordoned: Arc<AtomicBool>,
    /// Memory of each.
    pub(crate) limits: TaskLimits,
    /// How often things happen.
    pub(crate) timing: Timing,
    pub(crate) protection: Protection,
    pub(crate) authorizer: Option<Arc<dyn Authorizer>>,
    pub(crate) timeline: Timeline,
}

/// One node's worker.
#[derive(Clone)]
pub(crate) struct Worker {
    me: WorkerId,
    folder: Folder,
    timeline: Timeline,
    live: Live,
}

impl Worker {
    /// Starts a new life of the worker.
    pub(crate) fn start(
        config: WorkerConfig,
        files: Arc<dyn FileSystem>,
        peers: Peers,
        coordinator: Coordinator,
        tasks: &TaskTracker,
        stop: CancellationToken,
    ) -> Result<Self, MapReduceError> {
        let folder = Folder::open(&config.folder, config.protection.vault)?;
        let me = WorkerId { node: config.node, incarnation: rand::random() };
        let WorkerConfig { timing, authorizer, timeline, .. } = config;
        let live = Live::default();
        let executor = Executor {
            me,
            folder: folder.clone(),
            files,
            peers: peers.clone(),
            timing,
            authorizer,
            live: live.clone(),
        };
        let lanes = Loop {
            timeline: timeline.clone(),
            executor,
            slots: config.slots,
            is_cordoned: config.is_cordoned,
            limits: config.limits,
            sandbox: config.protection.sandbox,
            observed: coordinator.observed(),
            link: Link { me: me.node, coordinator, peers, epoch_without_polls: None },
            has_news: false,
            epoch: 0,
            jobs: BTreeMap::new(),
            running: BTreeMap::new(),
            over: BTreeMap::new(),
            attempts: JoinSet::new(),
        };
        tasks.spawn(boxed(lanes.run(stop)));
        Ok(Self { me, folder, timeline, live })
    }

    /// The attempts at a job that this life of the node has made or coordinated.
    pub(crate) fn attempts(&self, job: JobId) -> Vec<AttemptSpan> {
        self.timeline.of(job, self.me.node, wall_clock())
    }

    /// Hands pieces of map output to a reducer.
    pub(crate) async fn fetch(
        &self,
        requests: Vec<FetchRequest>,
    ) -> Result<(Vec<FetchResponse>, Bytes), RemoteError> {
        let (folder, me) = (self.folder.clone(), self.me);
        let read = tokio::task::spawn_blocking(move || read_pieces(&folder, me, &requests));
        read.await.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))?
    }

    /// What attempts on this node wrote to standard error.
    pub(crate) async fn logs(&self, request: LogRequest) -> Vec<AttemptLog> {
        let (folder, node) = (self.folder.clone(), self.me.node);
        let LogRequest { job, task } = request;
        let mut logs: Vec<AttemptLog> = self
            .live
            .lock()
            .values()
            .filter(|it| it.job == job && task.is_none_or(|task| task == it.task))
            .map(|it| AttemptLog {
                task: it.task,
                attempt: it.attempt.to_string(),
                node,
                text: it.lock_log().text(),
            })
            .filter(|log| !log.text.is_empty())
            .take(LOGS_ANSWER_BYTES_MAX / LOG_BYTES_MAX)
            .collect();
        let room =
            LOGS_ANSWER_BYTES_MAX.saturating_sub(logs.iter().map(|log| log.text.len()).sum());
        let read = tokio::task::spawn_blocking(move || folder.read_logs(node, job, task, room));
        let kept = read.await.unwrap_or_default();
        // An attempt may have ended in between.
        logs.retain(|log| {
            !kept.iter().any(|it| (it.task, &it.attempt) == (log.task, &log.attempt))
        });
        logs.extend(kept);
        logs
    }
}

/// A job of which this worker has, or had, attempts.
struct KnownJob {
    /// The job, or why this node cannot read it.
    spec: Result<Arc<JobDefinition>, String>,
    /// The form in which it came, and in which its attempts report.
    form: Form,
    /// All attempts so far: an answer that comes late may name one again.
    started: BTreeSet<AttemptName>,
}

/// The way to the coordinator.
struct Link {
    me: NodeId,
    coordinator: Coordinator,
    peers: Peers,
    /// A coordinator of a release that has no long polls.
    epoch_without_polls: Option<u64>,
}

impl Link {
    /// Sends a heartbeat. `None` when no answer came.
    async fn send(
        &mut self,
        to: Leadership,
        heartbeat: SentHeartbeat,
        may_wait: bool,
    ) -> Option<HeartbeatReply> {
        if to.node == self.me {
            let reply = self.coordinator.heartbeat(heartbeat, may_wait);
            return tokio::time::timeout(HEARTBEAT_TIMEOUT, reply).await.ok().flatten();
        }
        let log = |error: &CallError| tracing::debug!(%error, "the coordinator does not answer");
        if may_wait && self.epoch_without_polls != Some(to.epoch) {
            match self.peers.ask::<PollMethod>(to.node, &heartbeat, HEARTBEAT_TIMEOUT).await {
                Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => {
                    self.epoch_without_polls = Some(to.epoch);
                }
                reply => return reply.inspect_err(log).ok(),
            }
        }
        let reply = self.peers.ask::<HeartbeatMethod>(to.node, &heartbeat, HEARTBEAT_TIMEOUT);
        reply.await.inspect_err(log).ok()
    }
}

struct Loop {
    timeline: Timeline,
    sandbox: Option<Arc<Sandbox>>,
    executor: Executor,
    slots: u32,
    is_cordoned: Arc<AtomicBool>,
    limits: TaskLimits,
    observed: watch::Receiver<Observed>,
    link: Link,
    /// Whether an attempt has ended since the last heartbeat.
    has_news: bool,
    /// The highest epoch that answered.
    epoch: u64,
    jobs: BTreeMap<JobId, KnownJob>,
    running: BTreeMap<AttemptName, Running>,
    /// Attempts that are over and that the coordinator has not settled.
    over: BTreeMap<AttemptName, Report>,
    attempts: JoinSet<(AttemptName, Report)>,
}

impl Loop {
    async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(async {
            loop {
                self.turn().await;
            }
        })
        .await;
        for running in self.running.values() {
            running.stop();
        }
        while self.attempts.join_next().await.is_some() {}
    }

    fn take_ended(&mut self, ended: Result<(AttemptName, Report), tokio::task::JoinError>) {
        match ended {
            Ok((name, report)) => {
                self.running.remove(&name);
                self.timeline.note(name, self.executor.me.node, &report, wall_clock());
                self.over.insert(name, report);
                self.has_news = true;
            }
            Err(error) => tracing::error!(%error, "an attempt was lost"),
        }
    }

    /// Sends one heartbeat if there is a reason to, and waits until the next may be due.
    async fn turn(&mut self) {
        while let Some(ended) = self.attempts.try_join_next() {
            self.take_ended(ended);
        }
        self.running.values_mut().for_each(Running::watch);
        let observed = *self.observed.borrow_and_update();
        let is_idle = !observed.has_jobs()
            && self.jobs.is_empty()
            && self.running.is_empty()
            && self.over.is_empty();
        let interval = self.executor.timing.heartbeat;
        let due = Instant::now() + interval;
        if let Some(elected) = observed.leadership().filter(|_| !is_idle) {
            let (heartbeat, may_wait) = (self.heartbeat(), !std::mem::take(&mut self.has_news));
            let observed = &mut self.observed;
            let replaced =
                async { observed.wait_for(|now| now.leadership() != Some(elected)).await.is_ok() };
            // A long poll is given up for news. That does no more harm than a lost answer.
            tokio::select! {
                biased;
                reply = self.link.send(elected, heartbeat, may_wait) => {
                    if let Some(reply) = reply {
                        self.follow(reply);
                    }
                }
                Some(ended) = self.attempts.join_next(), if may_wait => return self.take_ended(ended),
                true = replaced => return,
            }
        }
        tokio::select! {
            Some(ended) = self.attempts.join_next() => self.take_ended(ended),
            Ok(()) = self.observed.changed() => {}
            () = sleep_until(due), if !is_idle => {}
            // The observer has ended, so the node stops.
            else => sleep(interval).await,
        }
    }

    fn heartbeat(&self) -> SentHeartbeat {
        let mut attempts = Vec::new();
        for (&name, running) in &self.running {
            attempts.push((name, self.to_send(name, running.report())));
        }
        for (&name, report) in &self.over {
            attempts.push((name, self.to_send(name, report.clone())));
        }
        SentHeartbeat {
            worker: self.executor.me,
            slots: if self.is_cordoned.load(Ordering::Relaxed) { 0 } else { self.slots },
            attempts,
            jobs: self.jobs.keys().copied().collect(),
        }
    }

    fn to_send(&self, name: AttemptName, report: Report) -> SentReport {
        let form = self.jobs.get(&name.job).map_or(Form::Released, |job| job.form);
        SentReport::new(report, form)
    }

    fn follow(&mut self, reply: HeartbeatReply) {
        if reply.epoch < self.epoch {
            return;
        }
        self.epoch = reply.epoch;
        for name in reply.stop {
            if let Some(running) = self.running.get(&name) {
                running.stop();
            }
        }
        for name in reply.forget {
            self.over.remove(&name);
        }
        for job in reply.ended {
            self.end_job(job);
        }
        for order in reply.start {
            self.start(order);
        }
    }

    /// Forgets a job, once its last attempt has ended.
    fn end_job(&mut self, job: JobId) {
        let mut is_quiet = true;
        for (name, running) in &self.running {
            if name.job == job {
                running.stop();
                is_quiet = false;
            }
        }
        if is_quiet && self.jobs.remove(&job).is_some() {
            self.over.retain(|name, _| name.job != job);
            let folder = self.executor.folder.clone();
            self.executor.peers.bulk_runtime().spawn_blocking(move || folder.remove_job(job));
        }
    }

    fn start(&mut self, order: WorkOrder) {
        let WorkOrder { name, job, maps, reduces, input } = order;
        let handed_as = job.form();
        if let Some(spec) = job.open() {
            let known =
                KnownJob { spec: spec.map(Arc::new), form: handed_as, started: BTreeSet::new() };
            self.jobs.entry(name.job).or_insert(known);
        }
        // Without a description it was meant for a worker that knew the job.
        let Some(job) = self.jobs.get_mut(&name.job) else { return };
        if !job.started.insert(name) {
            return;
        }
        let spec = match job.spec.clone() {
            Ok(spec) => spec,
            Err(reason) => {
                // Silence would make the coordinator repeat its order for ever.
                self.over.insert(name, Report::Failed { reason, by_user: false });
                self.has_news = true;
                return;
            }
        };
        let scratch = self.executor.folder.scratch(name);
        let attempt = Arc::new(Attempt {
            sandbox: self.sandbox.clone(),
            form: job.form,
            ..Attempt::new(name, spec, maps, reduces, scratch, self.limits)
        });
        tracing::debug!(attempt = attempt.name(), "starting an attempt");
        self.timeline.begin(name, self.executor.me.node, wall_clock());
        self.running.insert(name, Running::new(attempt.clone()));
        let executor = self.executor.clone();
        let runtime = executor.peers.bulk_runtime();
        let running = async move { (name, executor.run(name, attempt, input).await) };
        self.attempts.spawn_on(boxed(running), &runtime);
    }
}
