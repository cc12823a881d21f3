//! A job runs only while its owner may read its input and side files and write its output. That is checked before
//! a coordinator plans or resumes it, at intervals while it runs, and before its result is published.

use std::time::Duration;

use onefold_authz::{Agent, Denial, Request, Resource};
use onefold_files::FilePath;
use onefold_types::retry::RetryPolicy;
use onefold_worker::boxed;

use super::{Done, Term};
use crate::api::{JobDefinition, JobId};
use crate::coordinator::context::Context;

/// How long a job may run on after its owner has lost a right.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Context {
    /// Says why a job may not go on. Waits for as long as that cannot be decided.
    pub(super) async fn denial(&self, job: JobId, spec: &JobDefinition) -> Option<String> {
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            match self.authorize(job, spec).await {
                Ok(()) => return None,
                Err(denial @ Denial::Denied(_)) => return Some(denial.to_string()),
                Err(Denial::Unavailable(reason)) => {
                    tracing::debug!(%job, reason, "the rights of a job's owner are not known yet");
                    tokio::time::sleep(backoff.next_pause()).await;
                }
            }
        }
    }

    async fn authorize(&self, job: JobId, spec: &JobDefinition) -> Result<(), Denial> {
        let Some(authorizer) = &self.authorizer else { return Ok(()) };
        let Some(principal) = &spec.owner else { return Ok(()) };
        let job = job.to_string();
        for (action, path) in spec.accesses() {
            let path = path.parse::<FilePath>();
            // A pattern that names no single bucket may match anything.
            let resource = path.as_ref().map_or(Resource::Cluster, |path| Resource::Files {
                bucket: path.bucket(),
                prefix: path.key(),
            });
            authorizer
                .authorize(Request { principal, agent: Agent::Job(&job), action, resource })
                .await?;
        }
        Ok(())
    }
}

impl Term {
    /// Fails a running job that was denied, or schedules its next check.
    pub(super) fn take_authorized(&mut self, id: JobId, denial: Option<String>) {
        let Some(job) = self.jobs.get(&id).filter(|job| job.outcome.is_none()) else { return };
        match (denial, self.scheduler.job_mut(id)) {
            (Some(reason), Some(job)) => job.abort(reason),
            (None, _) if self.context.authorizer.is_some() => {
                let (context, spec) = (self.context.clone(), job.spec.clone());
                self.background.spawn(boxed(async move {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                    Done::Authorized(id, context.denial(id, &spec).await)
                }));
            }
            _ => {}
        }
    }
}
