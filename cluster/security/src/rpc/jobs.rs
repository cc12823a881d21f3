//! Calls about jobs. A job is refused unless its user may do all that it could; its coordinator checks that again.

use onefold_authz::{Action, Resource};
use onefold_files::{FilePath, FilesError};
use onefold_mapreduce::methods::*;
use onefold_mapreduce::{Counters, Demands, JobId, JobSpec};
use onefold_transport::{EncodedAnswer, Method, PendingCall, RemoteCode, RemoteError};

use super::files::{Needed, below};
use super::{Answer, UserCall};

impl UserCall<'_> {
    pub(super) async fn on_job(&self, mut call: PendingCall) -> Answer {
        let job = match call.method {
            SubmitMethod::ID => {
                self.require_on(Resource::Job { id: "", is_own: true })?;
                let mut request = call.request::<SubmitMethod>()?;
                request.spec.set_owner(&self.owner());
                if !self.user.is_admin() {
                    self.confine(&mut request.spec).await?;
                }
                call.replace::<SubmitMethod>(&request);
                return call.run().await;
            }
            ListMethod::ID => return self.list_jobs(call).await,
            StatusMethod::ID => return self.job_status(call).await,
            TimelineMethod::ID => call.request::<TimelineMethod>()?,
            DescribeMethod::ID => call.request::<DescribeMethod>()?,
            CancelMethod::ID => call.request::<CancelMethod>()?,
            LogsMethod::ID => call.request::<LogsMethod>()?.job,
            _ => return self.on_everything(call).await,
        };
        self.decide_on_job(self.action, job).await??;
        call.run().await
    }

    /// The decision, unless the job's owner is needed for it and cannot be read.
    async fn decide_on_job(
        &self,
        action: Action,
        job: JobId,
    ) -> Result<Result<(), RemoteError>, RemoteError> {
        let id = &job.to_string();
        if self.require(action, Resource::Job { id, is_own: false }).is_ok() {
            return Ok(Ok(()));
        }
        let is_own = self.control.owns_job(job, &self.owner()).await?;
        Ok(self.require(action, Resource::Job { id, is_own }))
    }

    async fn confine(&self, spec: &mut JobSpec) -> Result<(), RemoteError> {
        // From a node's address a command would reach what trusts that address.
        if spec.demands().network {
            self.require_admin("--network")?;
        }
        spec.set_demands(&Demands { strict: true, ..Demands::default() });
        let denied = |reason: String| RemoteError::new(RemoteCode::Denied, reason);
        spec.validate().map_err(|error| denied(error.to_string()))?;
        for (action, path) in spec.accesses() {
            let path: FilePath =
                path.parse().map_err(|error: FilesError| denied(error.to_string()))?;
            self.require_files(Needed::One(action, below(&path))).await?;
        }
        Ok(())
    }

    /// The reasons of failures quote what tasks wrote, which may be data. So may the names of all counters but those
    /// that every job has: they are keys, files, or whatever the job's program chose.
    async fn job_status(&self, call: PendingCall) -> Answer {
        let job = call.request::<StatusMethod>()?;
        if self.decide_on_job(Action::Read, job).await?.is_ok() {
            return call.run().await;
        }
        self.decide_on_job(self.action, job).await??;
        let mut status = call.run().await?.response::<StatusMethod>()?;
        for reason in status.failures.iter_mut().map(|it| &mut it.reason).chain(&mut status.error) {
            "the reason is shown to those who may read the job's logs".clone_into(reason);
        }
        status.counters.0.retain(|group, _| group == Counters::TASK);
        EncodedAnswer::new::<StatusMethod>(&status)
    }

    async fn list_jobs(&self, call: PendingCall) -> Answer {
        let mut page = call.run().await?.response::<ListMethod>()?;
        for summary in std::mem::take(&mut page.jobs) {
            if self.decide_on_job(self.action, summary.job).await?.is_ok() {
                page.jobs.push(summary);
            }
        }
        EncodedAnswer::new::<ListMethod>(&page)
    }
}
