//! Calls about jobs. A job is refused unless its user may do all that it could; its coordinator checks that again.

use onefold_files::{FilePath, FilesError};
use onefold_mapreduce::methods::*;
use onefold_mapreduce::{Demands, JobId, JobSpec, MapReduceError};
use onefold_tls::Role;
use onefold_transport::{HeldAnswer, HeldCall, Method, RemoteCode, RemoteError};

use super::files::below;
use super::{Outcome, Visit, denied};
use crate::permit::s3_action;

impl Visit<'_> {
    pub(super) async fn jobs(&self, mut call: HeldCall) -> Outcome {
        let job = match (call.method, self.permit.role) {
            (SubmitMethod::ID, _) => {
                let mut request = call.request::<SubmitMethod>()?;
                request.spec.set_owner(&self.principal());
                if !self.permit.is_admin() {
                    self.confine(&mut request.spec).await?;
                }
                call.replace::<SubmitMethod>(&request);
                return call.run().await;
            }
            (
                ListMethod::ID | StatusMethod::ID | LogsMethod::ID | TimelineMethod::ID,
                Role::Reader,
            )
            | (ListMethod::ID | CancelMethod::ID, Role::Operator) => return call.run().await,
            (ListMethod::ID, _) => return self.own_jobs(call).await,
            (StatusMethod::ID, _) => call.request::<StatusMethod>()?,
            (TimelineMethod::ID, _) => call.request::<TimelineMethod>()?,
            (CancelMethod::ID, _) => call.request::<CancelMethod>()?,
            (LogsMethod::ID, _) => call.request::<LogsMethod>()?.job,
            _ => return self.beyond_role(call.name()),
        };
        if !self.owns(job).await? {
            return denied(format!("{} has no {job}; see `onefold mr list`", self.permit.name));
        }
        call.run().await
    }

    async fn confine(&self, spec: &mut JobSpec) -> Result<(), RemoteError> {
        // From a node's address a command would reach what trusts that address.
        if spec.demands().network {
            return self.beyond_role("--network");
        }
        spec.set_demands(&Demands { strict: true, ..Demands::default() });
        spec.validate().or_else(|error| denied(error.to_string()))?;
        for (action, path) in spec.accesses() {
            let path: FilePath =
                path.parse().or_else(|error: FilesError| denied(error.to_string()))?;
            self.allow(below(s3_action(action), &path)).await?;
        }
        Ok(())
    }

    async fn own_jobs(&self, call: HeldCall) -> Outcome {
        let mut page = call.run().await?.response::<ListMethod>()?;
        for summary in std::mem::take(&mut page.jobs) {
            if self.owns(summary.job).await? {
                page.jobs.push(summary);
            }
        }
        HeldAnswer::new::<ListMethod>(&page)
    }

    async fn owns(&self, job: JobId) -> Result<bool, RemoteError> {
        match self.node.cluster.is_job_owner(job, &self.principal()).await {
            Ok(is_owner) => Ok(is_owner),
            Err(MapReduceError::NoSuchJob { .. }) => Ok(false),
            Err(error) => Err(RemoteError::new(RemoteCode::Unavailable, error.to_string())),
        }
    }
}
