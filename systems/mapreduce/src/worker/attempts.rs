//! Making one attempt: its folder, its input, its thread, its log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use onefold_authz::Authorizer;
use onefold_transport::Peers;
use onefold_worker::{Priority, try_blocking};
use parking_lot::Mutex;

use super::fetch::Fetch;
use super::folder::{Folder, remove_tree};
use crate::attempt::space::check_room;
use crate::attempt::{Attempt, ClusterFiles, Rights, TaskError};
use crate::coordinator::{OutputFolder, WorkOrderInput};
use crate::job::{AttemptName, MapSource, Report, WorkerId};
use crate::task::{ReduceInput, TaskInput, execute, report_of};
use crate::timing::Timing;

/// The attempts whose logs are not on disk yet.
pub(super) type Live = Arc<Mutex<BTreeMap<AttemptName, Arc<Attempt>>>>;

/// What attempts share.
#[derive(Clone)]
pub(super) struct Executor {
    pub(super) me: WorkerId,
    pub(super) folder: Folder,
    pub(super) files: Arc<dyn onefold_files::FileSystem>,
    pub(super) peers: Peers,
    pub(super) timing: Timing,
    pub(super) authorizer: Option<Arc<dyn Authorizer>>,
    pub(super) live: Live,
}

impl Executor {
    /// Makes an attempt and says how it ended.
    pub(super) async fn run(
        self,
        name: AttemptName,
        attempt: Arc<Attempt>,
        input: WorkOrderInput,
    ) -> Report {
        self.live.lock().insert(name, attempt.clone());
        let (executor, prepared) = (self.clone(), attempt.clone());
        let preparing = try_blocking(TaskError::unfinished, move || executor.prepare(&prepared));
        let report = match preparing.await {
            Ok(files) => self.execute(attempt.clone(), input, files).await,
            Err(error) => report_of(error, &[]),
        };
        let folder = self.folder.clone();
        let tidied = tokio::task::spawn_blocking(move || clean_up(&folder, name, &attempt));
        if let Err(error) = tidied.await {
            tracing::warn!(%error, "an attempt's folder is not removed");
        }
        self.live.lock().remove(&name);
        report
    }

    fn prepare(&self, attempt: &Attempt) -> Result<ClusterFiles, TaskError> {
        let outputs = self.folder.outputs(attempt.job);
        for folder in [&attempt.scratch, &outputs] {
            std::fs::create_dir_all(folder)
                .map_err(|source| TaskError::disk("create", folder, source))?;
        }
        check_room(&attempt.scratch)
            .map_err(|source| TaskError::disk("work in", &attempt.scratch, source))?;
        let output = OutputFolder::new(self.files.clone(), &attempt.spec.output, attempt.job)
            .map_err(|error| TaskError::user(error.to_string()))?;
        let rights = self.authorizer.clone().map(|authorizer| Rights {
            authorizer,
            job: attempt.job,
            spec: attempt.spec.clone(),
        });
        Ok(ClusterFiles::new(self.files.clone(), output.temporary_path(), rights))
    }

    async fn execute(
        &self,
        attempt: Arc<Attempt>,
        input: WorkOrderInput,
        files: ClusterFiles,
    ) -> Report {
        let index = attempt.task.index;
        let output = self.folder.map_output(attempt.job, index, attempt.attempt);
        let made = match input {
            WorkOrderInput::Map(split) => {
                // A user's code may take any time over a file, and the chunks of the next may move meanwhile.
                if !attempt.spec.has_user_code() {
                    files.expect(&split.ranges);
                }
                tokio::task::spawn_blocking(move || {
                    let input = TaskInput::Map { input: &split, output: &output };
                    Priority::Background.run(|| execute(&attempt, input, &files, &[]))
                })
                .await
            }
            WorkOrderInput::Reduce(sources) => {
                let began = Instant::now();
                let fetched = match self.fetch(attempt.clone(), &sources).await {
                    Ok(fetched) => fetched,
                    Err(error) => return report_of(error, &sources),
                };
                attempt.count_time("shuffle_milliseconds", began);
                tokio::task::spawn_blocking(move || {
                    let input = TaskInput::Reduce(fetched);
                    Priority::Background.run(|| execute(&attempt, input, &files, &sources))
                })
                .await
            }
        };
        made.unwrap_or(Report::Stopped)
    }

    async fn fetch(
        &self,
        attempt: Arc<Attempt>,
        sources: &[MapSource],
    ) -> Result<ReduceInput, TaskError> {
        let (folder, peers) = (self.folder.clone(), self.peers.clone());
        let fetch = Fetch::open(attempt, self.me, folder, peers, self.timing.fetch_timeout);
        fetch.await?.run(sources).await
    }
}

/// Keeps the log of an attempt, and removes its scratch folder.
fn clean_up(folder: &Folder, name: AttemptName, attempt: &Attempt) {
    let text = attempt.lock_log().text();
    if !text.is_empty()
        && let Err(error) = folder.keep_log(name, &text)
    {
        tracing::warn!(attempt = attempt.name(), %error, "a log is not kept");
    }
    if let Err(error) = remove_tree(&attempt.scratch) {
        tracing::debug!(attempt = attempt.name(), %error, "a scratch folder is not removed");
    }
}
