//! Calls about jobs. A job is refused unless its user may do all that it could; its coordinator checks that again.

use onefold_authz::{Action, Resource};
use onefold_files::FilePath;
use onefold_mapreduce::methods::*;
use onefold_mapreduce::{Demands, JobDefinition, JobId, JobState, JobStatus};
use onefold_transport::{EncodedAnswer, Method, PendingCall, RemoteCode, RemoteError};
use onefold_types::tagged::Tagged;

use super::files::{Needed, below};
use super::{Answer, UserCall};

impl UserCall<'_> {
    pub(super) async fn on_job(&self, call: PendingCall) -> Answer {
        let job = match call.method {
            SubmitJobMethod::ID => return self.submit_job(call).await,
            SubmitMethod::ID => return self.submit_released_job(call).await,
            ListMethod::ID => return self.list_jobs(call).await,
            StateMethod::ID => return self.job_state(call).await,
            StatusMethod::ID => return self.released_job_status(call).await,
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

    async fn submit_job(&self, mut call: PendingCall) -> Answer {
        self.require_on(Resource::Job { id: "", is_own: true })?;
        let mut submission = call.request::<SubmitJobMethod>()?.decode().map_err(unreadable)?;
        submission.job.set_owner(&self.owner());
        if !self.user.is_admin() {
            submission.job.settings.strict_sandbox = true;
            self.require_rights_for(&submission.job).await?;
        }
        // Encoded anew, so that the handler gets no field that was not looked at here.
        call.replace::<SubmitJobMethod>(&Tagged::new(&submission));
        call.run().await
    }

    async fn submit_released_job(&self, mut call: PendingCall) -> Answer {
        self.require_on(Resource::Job { id: "", is_own: true })?;
        let mut request = call.request::<SubmitMethod>()?;
        request.spec.set_owner(&self.owner());
        if !self.user.is_admin() {
            request.spec.set_demands(&Demands { strict: true, ..Demands::default() });
            // The handler converts the same request in the same way.
            let job = JobDefinition::try_from(request.spec.clone()).map_err(denied)?;
            self.require_rights_for(&job).await?;
        }
        call.replace::<SubmitMethod>(&request);
        call.run().await
    }

    /// Requires all that the job could do of a user who is no administrator.
    async fn require_rights_for(&self, job: &JobDefinition) -> Result<(), RemoteError> {
        // From a node's address a command would reach what trusts that address.
        if job.settings.network {
            self.require_admin("--network")?;
        }
        job.validate().map_err(denied)?;
        for (action, path) in job.accesses() {
            let path = path.parse::<FilePath>().map_err(denied)?;
            self.require_files(Needed::One(action, below(&path))).await?;
        }
        Ok(())
    }

    async fn job_state(&self, call: PendingCall) -> Answer {
        let job = call.request::<StateMethod>()?.decode().map_err(unreadable)?.job;
        if self.sees_whole_state(job).await? {
            return call.run().await;
        }
        let state = call.run().await?.response::<StateMethod>()?.decode().map_err(unreadable)?;
        EncodedAnswer::new::<StateMethod>(&Tagged::new(&state.redacted()))
    }

    async fn released_job_status(&self, call: PendingCall) -> Answer {
        let job = call.request::<StatusMethod>()?;
        if self.sees_whole_state(job).await? {
            return call.run().await;
        }
        let state = JobState::from(call.run().await?.response::<StatusMethod>()?);
        EncodedAnswer::new::<StatusMethod>(&JobStatus::from(state.redacted()))
    }

    /// False if the user may only see the job's progress, and an error if not even that.
    async fn sees_whole_state(&self, job: JobId) -> Result<bool, RemoteError> {
        if self.decide_on_job(Action::Read, job).await?.is_ok() {
            return Ok(true);
        }
        self.decide_on_job(self.action, job).await??;
        Ok(false)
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

fn denied(reason: impl ToString) -> RemoteError {
    RemoteError::new(RemoteCode::Denied, reason.to_string())
}
