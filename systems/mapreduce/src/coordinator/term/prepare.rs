//! From a submission to a plan: splits computed, output reserved, both on record. A job that has a
//! plan already is loaded instead.

use std::sync::Arc;

use onefold_kv::Operation;
use onefold_types::retry::RetryPolicy;
use tokio::time::Instant;

use super::Done;
use crate::api::limits::REDUCE_TASKS_MAX;
use crate::api::{JobDefinition, JobId, JobState, MapReduceError};
use crate::attempt::ClusterFiles;
use crate::attempt::Rights;
use crate::compat::{Form, is_configured};
use crate::coordinator::changes::check_unpartitioned;
use crate::coordinator::context::Context;
use crate::coordinator::handed::HandedJob;
use crate::coordinator::output::OutputFolder;
use crate::coordinator::plan::{Input, is_final};
use crate::coordinator::records::PlanRecord;
use crate::coordinator::retry::STEP_TIMEOUT;
use crate::coordinator::store::{FencedError, put_plan, put_split, put_status};
use crate::input::MapInput;
use crate::job::TaskRecord;
use crate::task::set_up;
use crate::timing::wall_clock;

/// Bytes of splits in one transaction.
const BATCH_BYTES: usize = 512 << 10;

/// Splits in one transaction.
const BATCH_SPLITS: usize = 100;

/// A job that can run.
pub(super) struct Prepared {
    pub(super) spec: JobDefinition,
    pub(super) form: Form,
    pub(super) handed: HandedJob,
    pub(super) plan: PlanRecord,
    pub(super) inputs: Vec<MapInput>,
    pub(super) records: Vec<TaskRecord>,
    pub(super) output: OutputFolder,
    pub(super) status: JobState,
    /// Why a job that has begun may not go on.
    pub(super) denial: Option<String>,
}

/// The work of preparing one job.
pub(super) struct Prepare {
    pub(super) context: Context,
    pub(super) epoch: u64,
    pub(super) job: JobId,
    /// Whether to plan the job if nobody has done so.
    pub(super) may_plan: bool,
    /// Where the jobs that are under way write.
    pub(super) others: Vec<OutputFolder>,
    /// Those jobs.
    pub(super) other_specs: Vec<Arc<JobDefinition>>,
    /// Nodes of the cluster.
    pub(super) nodes: usize,
    /// Tasks that all workers can work on at once.
    pub(super) slots: usize,
}

/// Why a job is not prepared yet.
enum Failure {
    Unplanned,
    Deposed,
    Job(MapReduceError),
}

impl From<MapReduceError> for Failure {
    fn from(error: MapReduceError) -> Self {
        Self::Job(error)
    }
}

impl From<FencedError> for Failure {
    fn from(error: FencedError) -> Self {
        match error {
            FencedError::Deposed => Self::Deposed,
            FencedError::Unavailable(error) => Self::Job(MapReduceError::unavailable(error)),
            FencedError::Refused(error) => Self::Job(MapReduceError::internal(error)),
        }
    }
}

impl Prepare {
    pub(super) async fn run(self) -> Done {
        let began = Instant::now();
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            match self.prepare_or_load().await {
                Ok(prepared) => return Done::Prepared(self.job, Ok(Box::new(prepared))),
                Err(Failure::Unplanned) => return Done::Unplanned(self.job),
                Err(Failure::Deposed) => return Done::Deposed,
                Err(Failure::Job(error)) if is_final(&error) => {
                    return Done::Prepared(self.job, Err(error.to_string()));
                }
                Err(Failure::Job(error)) => {
                    tracing::warn!(job = %self.job, %error, "a job cannot be prepared yet");
                    tokio::time::sleep(backoff.next_pause()).await;
                    if self.is_given_up(began).await {
                        let reason = format!("it could not be planned: {error}");
                        return Done::Prepared(self.job, Err(reason));
                    }
                }
            }
        }
    }

    /// Whether a job that has no plan yet was cancelled or has waited too long. What it reserved is given back.
    async fn is_given_up(&self, began: Instant) -> bool {
        let store = &self.context.store;
        let (Ok(None), Ok((active, _))) = (store.plan(self.job).await, store.active().await) else {
            return false;
        };
        if !active.contains(&(self.job, true)) && began.elapsed() < STEP_TIMEOUT {
            return false;
        }
        let Ok(spec) = store.job(self.job).await else { return false };
        let output = OutputFolder::new(self.context.files.clone(), &spec.output, self.job);
        if let Ok(output) = output {
            output.retry.hurry();
            if let Err(error) = output.retry.run(self.job, || output.give_back()).await {
                tracing::warn!(job = %self.job, %error, "the output stays reserved");
            }
        }
        true
    }

    async fn prepare_or_load(&self) -> Result<Prepared, Failure> {
        let store = &self.context.store;
        let spec = store.job(self.job).await?;
        // The form of its record says nothing: a backup may have brought that from a cluster of another level.
        let form = store.level().form_for(&spec).await?;
        let handed = HandedJob::new(&spec, form)?;
        let mut status = store.status(self.job).await?;
        let denial = self.context.denial(self.job, &spec).await;
        let mut output = OutputFolder::new(self.context.files.clone(), &spec.output, self.job)?
            .submitted_at(status.summary.submitted);
        if let Some(plan) = store.plan(self.job).await? {
            if plan.replaces {
                output = output.replacing();
            }
            let inputs = store.splits(self.job).await?;
            let records = store.done(self.job).await?;
            if inputs.len() != plan.maps as usize {
                return Err(MapReduceError::internal(format!(
                    "{} of {} splits are on record",
                    inputs.len(),
                    plan.maps
                ))
                .into());
            }
            return Ok(Prepared {
                spec,
                form,
                handed,
                plan,
                inputs,
                records,
                output,
                status,
                denial,
            });
        }
        if !self.may_plan {
            return Err(Failure::Unplanned);
        }
        if let Some(reason) = denial {
            return Err(MapReduceError::Invalid { reason }.into());
        }
        let files = self.context.files.as_ref();
        let authorizer = self.context.authorizer.clone();
        let rights = authorizer.map(|authorizer| Rights {
            authorizer,
            job: self.job,
            spec: spec.clone().into(),
        });
        let mut input =
            Input::find(files, &spec, &output, &self.others, rights, self.slots).await?;
        status.warnings = std::mem::take(&mut input.notes);
        let replaces = self.must_replace(&spec, &output).await?;
        if replaces {
            output = output.replacing();
        }
        let inputs = match self.splits(input, &spec, &output).await {
            Err(error) if is_final(&error) => {
                // Else the output would exist for the next try.
                output.give_back().await.map_err(MapReduceError::from)?;
                return Err(error.into());
            }
            splits => splits?,
        };
        let plan = self.write_plan(&spec, &inputs, &status, form, replaces).await?;
        Ok(Prepared {
            spec,
            form,
            handed,
            plan,
            inputs,
            records: Vec::new(),
            output,
            status,
            denial: None,
        })
    }

    async fn splits(
        &self,
        input: Input<'_>,
        spec: &JobDefinition,
        output: &OutputFolder,
    ) -> Result<Vec<MapInput>, MapReduceError> {
        output.create(spec).await?;
        let splits = input.splits(self.context.files.as_ref(), output).await?;
        let files = ClusterFiles::new(self.context.files.clone(), output.temporary_path(), None);
        let reduces = self.reduces(spec);
        let mut loaded = None;
        if spec.settings.load.is_some() {
            check_unpartitioned(spec, splits.len())?;
            loaded = output.latest_file().await?;
        }
        let spec = spec.clone();
        let work = tokio::task::spawn_blocking(move || {
            set_up(&spec, splits, reduces, loaded.as_ref(), &files)
        });
        work.await.map_err(MapReduceError::internal)?
    }

    fn reduces(&self, spec: &JobDefinition) -> u32 {
        spec.reducers.unwrap_or(default_reduces(self.nodes))
    }

    /// Refuses a job whose output another one writes, or will write in its last step.
    fn check_unclaimed(&self, spec: &JobDefinition) -> Result<(), MapReduceError> {
        let folder = |path| OutputFolder::new(self.context.files.clone(), path, self.job);
        let earlier_results = spec.earlier_results();
        let mut claimed = self.others.clone();
        for (output, between) in self.other_specs.iter().filter_map(|other| other.final_output()) {
            // The step before has not quite ended.
            let is_own = earlier_results.iter().any(|result| result.starts_with(between));
            claimed.extend(folder(output).ok().filter(|_| !is_own));
        }
        let final_output = spec.final_output().filter(|_| earlier_results.is_empty());
        for path in [spec.output.as_str()].into_iter().chain(final_output.map(|(path, _)| path)) {
            let own = folder(path)?;
            if claimed.iter().any(|other| other.overlaps(&own)) {
                let reason = format!("another job is writing to {path}");
                return Err(MapReduceError::Invalid { reason });
            }
        }
        Ok(())
    }

    /// Whether the result is gathered elsewhere, to replace an earlier one or to join a table.
    async fn must_replace(
        &self,
        spec: &JobDefinition,
        output: &OutputFolder,
    ) -> Result<bool, Failure> {
        self.check_unclaimed(spec)?;
        if spec.settings.load.is_some() {
            output.check_loadable(spec).await?;
            return Ok(true);
        }
        if !output.exists().await.map_err(MapReduceError::from)? {
            return Ok(false);
        }
        if !spec.overwrite {
            return Err(MapReduceError::OutputExists { path: spec.output.clone() }.into());
        }
        output.check_replaceable().await?;
        Ok(true)
    }

    async fn write_plan(
        &self,
        spec: &JobDefinition,
        inputs: &[MapInput],
        status: &JobState,
        form: Form,
        replaces: bool,
    ) -> Result<PlanRecord, Failure> {
        let mut batch: Vec<Operation> = Vec::new();
        let mut bytes = 0;
        for (index, input) in (0_u32..).zip(inputs) {
            let operation = put_split(self.job, index, input);
            let Operation::Put(put) = &operation else { continue };
            if batch.len() == BATCH_SPLITS || bytes + put.value.len() > BATCH_BYTES {
                let full = std::mem::take(&mut batch);
                self.context.store.fenced(self.epoch, full).await?;
                bytes = 0;
            }
            bytes += put.value.len();
            batch.push(operation);
        }
        let plan = PlanRecord {
            maps: u32::try_from(inputs.len()).expect("the number of splits is bounded"),
            reduces: self.reduces(spec),
            input_bytes: inputs.iter().map(MapInput::bytes).sum(),
            started: wall_clock(),
            replaces,
            is_configured: is_configured(spec),
        };
        batch.extend([put_plan(self.job, &plan), put_status(status, form)]);
        self.context.store.fenced(self.epoch, batch).await?;
        Ok(plan)
    }
}

/// Reduce tasks of a job that does not say.
fn default_reduces(nodes: usize) -> u32 {
    u32::try_from(2 * nodes).unwrap_or(u32::MAX).clamp(1, REDUCE_TASKS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_gets_two_reducers_for_each_node() {
        assert_eq!([0, 3, 500, 6000].map(default_reduces), [1, 6, 1000, REDUCE_TASKS_MAX]);
    }
}
