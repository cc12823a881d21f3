//! The end of a job: its output completed or removed, then its final status on record.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use onefold_types::retry::RetryPolicy;
use onefold_worker::boxed;

use super::{Done, Term};
use crate::api::{Counters, JobDefinition, JobId, JobState, Phase};
use crate::coordinator::context::Context;
use crate::coordinator::output::OutputFolder;
use crate::coordinator::purge::remove_staged;
use crate::coordinator::store::{FencedError, put_end};
use crate::job::Outcome;
use crate::timing::wall_clock;

/// How long the workers have to stop writing before what they wrote is removed.
const STOP_TIMEOUT: Duration = Duration::from_millis(600);

/// Does all that is left of a job but to record its end.
async fn end_job(
    context: Context,
    id: JobId,
    spec: Arc<JobDefinition>,
    output: OutputFolder,
    outcome: Outcome,
    counters: Counters,
) -> Done {
    let mut outcome = end_output(&context, id, &spec, &output, outcome).await;
    let mut next_step = None;
    let mut staged = BTreeSet::from_iter(spec.staged_folders());
    if let Some(next) = spec.successor(&counters) {
        if outcome == Outcome::Succeeded {
            match submit_next_step(&context, id, &next).await {
                Ok(job) => next_step = Some(job),
                Err(end) => outcome = end,
            }
        }
        if next_step.is_some() {
            for needed in next.staged_folders() {
                staged.remove(&needed);
            }
        } else {
            staged.extend(next.earlier_folders());
        }
    }
    remove_staged(context.files.as_ref(), staged).await;
    Done::OutputEnded { job: id, outcome, next_step }
}

/// Answers the job that goes on with the result of a step, or else how that step ends.
async fn submit_next_step(
    context: &Context,
    id: JobId,
    next: &JobDefinition,
) -> Result<JobId, Outcome> {
    let mut backoff = RetryPolicy::BACKGROUND.backoff();
    loop {
        match context.store.submit_next_step(id, next, wall_clock()).await {
            Ok(job) => return job.ok_or(Outcome::Cancelled),
            // No end could be recorded meanwhile either.
            Err(error) if error.is_retryable() => tokio::time::sleep(backoff.next_pause()).await,
            Err(error) => {
                let reason = format!("its next step cannot be submitted: {error}");
                return Err(Outcome::Failed { reason });
            }
        }
    }
}

/// Publishes or removes the output, and answers how the job has ended in view of that.
async fn end_output(
    context: &Context,
    id: JobId,
    spec: &JobDefinition,
    output: &OutputFolder,
    mut outcome: Outcome,
) -> Outcome {
    if outcome == Outcome::Succeeded {
        if let Some(reason) = context.denial(id, spec).await {
            outcome = Outcome::Failed { reason };
        } else if let Err(error) = output.succeed(spec).await {
            let reason = format!("its output {} cannot be completed: {error}", spec.output);
            outcome = Outcome::Failed { reason };
        }
    }
    if outcome != Outcome::Succeeded {
        output.retry.hurry();
        tokio::time::sleep(STOP_TIMEOUT).await;
        match output.withdraw().await {
            // Whoever was told otherwise would load the same rows again.
            Ok(true) => outcome = Outcome::Succeeded,
            Ok(false) => {}
            Err(error) => {
                let cause = match &outcome {
                    Outcome::Failed { reason } => reason,
                    _ => "it was cancelled",
                };
                let reason = format!(
                    "{cause}; look at {} before you run it again, since its files could not be removed: {error}",
                    spec.output
                );
                outcome = Outcome::Failed { reason };
            }
        }
    }
    outcome
}

impl Term {
    /// Completes or removes the output of a job that has ended, once nothing is being renamed in it.
    pub(super) fn end_output_if_quiet(&mut self, id: JobId) {
        let Some(job) = self.jobs.get(&id) else { return };
        let Some(outcome) = &job.outcome else { return };
        if job.committing > 0 {
            return;
        }
        let counters = self.present_status(id).map(|status| status.counters).unwrap_or_default();
        let ending = end_job(
            self.context.clone(),
            id,
            job.spec.clone(),
            job.output.clone(),
            outcome.clone(),
            counters,
        );
        self.background.spawn(boxed(ending));
    }

    /// The status of a job as it is now.
    pub(super) fn present_status(&self, id: JobId) -> Option<JobState> {
        let active = self.jobs.get(&id)?;
        let job = self.scheduler.job(id)?;
        let mut status = active.status.clone();
        status.update(job);
        status.summary.started = Some(active.plan.started);
        status.input_bytes = active.plan.input_bytes;
        status.workers = u32::try_from(self.scheduler.workers_alive()).unwrap_or(u32::MAX);
        Some(status)
    }

    pub(super) fn write_end(&mut self, id: JobId, outcome: Outcome, next_step: Option<JobId>) {
        let Some(mut status) = self.present_status(id) else { return };
        let Some(job) = self.jobs.get(&id) else { return };
        let phase = match outcome {
            Outcome::Succeeded => Phase::Succeeded,
            Outcome::Cancelled => Phase::Cancelled,
            Outcome::Failed { reason } => {
                status.error = Some(reason);
                Phase::Failed
            }
        };
        status.end(phase, wall_clock());
        status.next_step = next_step;
        tracing::info!(job = %id, phase = %status.summary.phase, "a job has ended");
        self.writes.end(&status, job.form);
    }

    /// A job cannot even start.
    pub(super) fn refuse(&mut self, id: JobId, reason: String) {
        tracing::info!(job = %id, reason, "a job cannot run");
        let cancelled = self.cancelled.contains(&id);
        let (store, epoch) = (self.context.store.clone(), self.epoch);
        let files = self.context.files.clone();
        self.ended.insert(id);
        self.background.spawn(boxed(async move {
            if let Ok(spec) = store.job(id).await {
                let staged = spec.staged_folders().collect();
                remove_staged(files.as_ref(), staged).await;
            }
            let mut backoff = RetryPolicy::BACKGROUND.backoff();
            loop {
                let Ok(form) = store.level().form().await else {
                    tokio::time::sleep(backoff.next_pause()).await;
                    continue;
                };
                let Ok(mut status) = store.status_to_end(id, wall_clock()).await else {
                    tokio::time::sleep(backoff.next_pause()).await;
                    continue;
                };
                let phase = if cancelled { Phase::Cancelled } else { Phase::Failed };
                status.end(phase, wall_clock());
                status.error = (!cancelled).then(|| reason.clone());
                let operations = put_end(&status, form);
                match store.fenced(epoch, operations).await {
                    Ok(_) => return Done::Nothing,
                    Err(FencedError::Deposed | FencedError::Refused(_)) => return Done::Deposed,
                    Err(FencedError::Unavailable(_)) => {
                        tokio::time::sleep(backoff.next_pause()).await
                    }
                }
            }
        }));
    }

    /// The end of a job is on record.
    pub(super) fn forget(&mut self, id: JobId) {
        self.scheduler.remove_job(id);
        self.jobs.remove(&id);
        self.cancelled.remove(&id);
        self.ended.insert(id);
        self.collect_garbage();
    }

    /// Deletes records that are not needed any more, in the background.
    pub(super) fn collect_garbage(&mut self) {
        let (store, epoch) = (self.context.store.clone(), self.epoch);
        self.background.spawn(boxed(async move {
            match store.collect_garbage(epoch).await {
                Err(FencedError::Deposed) => return Done::Deposed,
                Err(FencedError::Unavailable(error) | FencedError::Refused(error)) => {
                    tracing::debug!(%error, "records of ended jobs are deleted later");
                }
                Ok(()) => {}
            }
            Done::Nothing
        }));
    }
}
