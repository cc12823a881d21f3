//! MapReduce as any node answers for it: everything is in kv, so no node is special.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use onefold_files::FileSystem;
use onefold_transport::Peers;
use onefold_types::NodeId;

use super::MapReduce;
use super::methods::{NodeAttemptsMethod, NodeLogsMethod};
use crate::api::limits::LOGS_ANSWER_BYTES_MAX;
use crate::api::{
    AttemptLog, AttemptSpan, JobDefinition, JobId, JobPage, JobState, JobTimeline, LogRequest,
    MapReduceError,
};
use crate::compat::{JobSpec, JobStatus};
use crate::coordinator::{OutputFolder, Store, check_input};
use crate::timing::wall_clock;
use crate::worker::Worker;

/// How long a node may take to answer with its logs.
const LOGS_TIMEOUT: Duration = Duration::from_secs(3);

/// Nodes asked for logs at once.
const LOGS_NODES: usize = 16;

/// Attempts that a timeline shows: the latest.
const TIMELINE_ATTEMPTS_MAX: usize = 10_000;

/// The interface on a node.
#[derive(Clone)]
pub(super) struct LocalMapReduce {
    pub(super) node: NodeId,
    pub(super) store: Store,
    pub(super) files: Arc<dyn FileSystem>,
    pub(super) peers: Peers,
    pub(super) worker: Worker,
}

impl LocalMapReduce {
    /// Accepts a job under a token that its caller has drawn.
    pub(super) async fn submit_as(
        &self,
        spec: JobDefinition,
        token: u64,
    ) -> Result<JobId, MapReduceError> {
        spec.validate()?;
        if let Some(job) = self.store.submitted(token).await? {
            // Its caller did not get the answer. By now the output may exist.
            return Ok(job);
        }
        // The coordinator looks again; this look tells the user at once.
        let output = OutputFolder::new(self.files.clone(), &spec.output, JobId::default())?;
        if spec.checkpoint_folder().is_some()
            && spec.last_output().parse::<onefold_files::FilePath>()?.is_bucket()
        {
            return Err(MapReduceError::invalid(
                "--resumable stores tasks beside the output; name a folder in the bucket",
            ));
        }
        for input in spec.input.iter().chain(spec.later_inputs()) {
            check_input(self.files.as_ref(), input, &output).await?;
        }
        self.check_output(&spec).await?;
        // The last step would find this out only after all others have run.
        let last = spec.steps().skip(1).last();
        if let Some(last) = last {
            self.check_output(&last).await?;
        }
        self.store.submit(&spec, token, wall_clock()).await
    }

    async fn check_output(&self, spec: &JobDefinition) -> Result<(), MapReduceError> {
        let output = OutputFolder::new(self.files.clone(), &spec.output, JobId::default())?;
        if spec.settings.load.is_some() {
            output.check_loadable(spec).await
        } else if spec.overwrite {
            output.check_replaceable().await
        } else if output.exists().await? {
            Err(MapReduceError::OutputExists { path: spec.output.clone() })
        } else {
            Ok(())
        }
    }

    /// The attempts at a job, from all nodes that answer.
    pub(super) async fn timeline(&self, job: JobId) -> JobTimeline {
        let mut timeline =
            JobTimeline { attempts: self.worker.attempts(job), ..Default::default() };
        let others = self.peers.addresses().into_keys().filter(|node| *node != self.node);
        let ask = |node| async move {
            (node, self.peers.ask::<NodeAttemptsMethod>(node, &job, LOGS_TIMEOUT).await)
        };
        let mut answers =
            futures::stream::iter(Vec::from_iter(others)).map(ask).buffered(LOGS_NODES);
        loop {
            timeline.attempts.sort_by_key(|it| it.started);
            let excess = timeline.attempts.len().saturating_sub(TIMELINE_ATTEMPTS_MAX);
            timeline.left_out += timeline.attempts.drain(..excess).len() as u64;
            match answers.next().await {
                Some((node, Ok(attempts))) => merge(&mut timeline.attempts, node, attempts),
                Some((node, Err(_))) => timeline.silent.push(node),
                None => return JobTimeline { now: wall_clock(), ..timeline },
            }
        }
    }

    async fn logs_of(&self, node: NodeId, request: LogRequest) -> Vec<AttemptLog> {
        if node == self.node {
            return self.worker.logs(request).await;
        }
        let logs = self.peers.ask::<NodeLogsMethod>(node, &request, LOGS_TIMEOUT).await;
        logs.inspect_err(|error| tracing::debug!(%node, %error, "no logs from this node"))
            .unwrap_or_default()
    }
}

/// Adds what a node knows. Its word on its own attempts counts for more than a coordinator's.
fn merge(all: &mut Vec<AttemptSpan>, node: NodeId, told: Vec<AttemptSpan>) {
    let (own, others): (Vec<_>, Vec<_>) = told.into_iter().partition(|it| it.node == node);
    all.splice(..0, own);
    all.extend(others);
    let mut seen = BTreeSet::new();
    all.retain(|it| seen.insert((it.task, it.attempt.clone())));
}

#[async_trait]
impl MapReduce for LocalMapReduce {
    async fn submit_job(&self, job: JobDefinition) -> Result<JobId, MapReduceError> {
        self.submit_as(job, rand::random()).await
    }

    async fn state(&self, job: JobId) -> Result<JobState, MapReduceError> {
        self.store.status(job).await
    }

    async fn submit(&self, spec: JobSpec) -> Result<JobId, MapReduceError> {
        self.submit_job(spec.try_into()?).await
    }

    async fn status(&self, job: JobId) -> Result<JobStatus, MapReduceError> {
        self.state(job).await.map(JobStatus::from)
    }

    async fn list(&self, before: Option<JobId>) -> Result<JobPage, MapReduceError> {
        self.store.list(before).await
    }

    async fn cancel(&self, job: JobId) -> Result<(), MapReduceError> {
        self.store.cancel(job).await
    }

    async fn logs(&self, request: LogRequest) -> Result<Vec<AttemptLog>, MapReduceError> {
        self.store.status(request.job).await?;
        let mut nodes: BTreeSet<NodeId> = self.peers.addresses().into_keys().collect();
        nodes.insert(self.node);
        let mut answers = futures::stream::iter(nodes)
            .map(|node| self.logs_of(node, request))
            .buffered(LOGS_NODES);
        let (mut logs, mut bytes) = (Vec::new(), 0);
        while let Some(of_node) = answers.next().await {
            for log in of_node {
                bytes += log.text.len();
                if bytes <= LOGS_ANSWER_BYTES_MAX {
                    logs.push(log);
                }
            }
        }
        logs.sort_by(|a, b| (a.task, &a.attempt).cmp(&(b.task, &b.attempt)));
        Ok(logs)
    }
}
