//! Calls about jobs. A job may touch what its user may when it is submitted.

use onefold_files::{FilePath, FilesError};
use onefold_mapreduce::methods::*;
use onefold_mapreduce::{Demands, JobId, JobSpec, MapReduceError};
use onefold_tls::Role;
use onefold_transport::{HeldAnswer, HeldCall, Method, RemoteCode, RemoteError};

use super::files::{DELETE, GET, PUT, below};
use super::{Outcome, Visit, denied};

impl Visit<'_> {
    pub(super) async fn jobs(&self, mut call: HeldCall) -> Outcome {
        let job = match (call.method, self.permit.role) {
            (SubmitMethod::ID, _) => {
                let mut request = call.request::<SubmitMethod>()?;
                request.spec.set_user(&self.permit.name);
                if !self.permit.is_admin() {
                    self.confine(&mut request.spec).await?;
                }
                call.replace::<SubmitMethod>(&request);
                return call.run().await;
            }
            (_, Role::Admin)
            | (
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
        for (action, paths) in
            [(GET, spec.reads()), (PUT, spec.changes()), (DELETE, spec.changes())]
        {
            for path in paths {
                let path: FilePath =
                    path.parse().or_else(|error: FilesError| denied(error.to_string()))?;
                self.allow(below(action, &path)).await?;
            }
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
        match self.node.mapreduce.user_of(job).await {
            Ok(user) => Ok(user.is_some_and(|it| it == self.permit.name)),
            Err(MapReduceError::NoSuchJob { .. }) => Ok(false),
            Err(error) => Err(RemoteError::new(RemoteCode::Unavailable, error.to_string())),
        }
    }
}
