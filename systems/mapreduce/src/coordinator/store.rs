//! Jobs in kv: what anybody may do with them, and what only the elected coordinator may.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::Principal;
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, Kv, KvError, Operation,
    OperationResponse, PutRequest, RangeRequest, SortOrder, TxnRequest,
};
use onefold_types::{Revision, Timestamp};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::level::ClusterLevel;
use super::records::{
    ACTIVE, ActiveRecord, COORDINATOR, GARBAGE, JobRecord, NEXT, PlanRecord, STATE, active_key,
    decode, decode_done, decode_state, done_key, done_prefix, encode, encode_done, encode_state,
    garbage_key, job_of, plan_key, spec_key, split_key, splits_prefix, state_key, token_key,
};
use crate::api::limits::{JOBS_ACTIVE_MAX, JOBS_KEPT_MAX};
use crate::api::{JobDefinition, JobId, JobPage, JobState, JobSummary, MapReduceError, Phase};
use crate::compat::Form;
use crate::input::MapInput;
use crate::job::TaskRecord;

/// Jobs in one page of a listing.
const LIST_JOBS_MAX: u64 = 100;

/// Small records that are read at once.
const PAGE_RECORDS: u64 = 500;

/// Splits that are read at once; each has up to a quarter of a megabyte.
const PAGE_SPLITS: u64 = 16;

/// Records that are deleted at once.
const DELETE_RECORDS: u64 = 500;

/// Times that a submission is tried while others submit too, or kv does not answer.
const SUBMIT_TRIES: u32 = 10;

/// Pause between two tries.
const SUBMIT_PAUSE: Duration = Duration::from_millis(200);

/// Why a coordinator's write is not done.
#[derive(Debug)]
pub(super) enum FencedError {
    /// Another coordinator was elected.
    Deposed,
    /// Trying again may help: the write is the same however often it is done.
    Unavailable(KvError),
    /// Trying again does not help.
    Refused(KvError),
}

/// The job records of a cluster.
#[derive(Clone)]
pub(crate) struct Store {
    kv: Arc<dyn Kv>,
    level: ClusterLevel,
}

pub(super) fn failed(error: KvError) -> MapReduceError {
    if error.is_worth_another_try() {
        MapReduceError::unavailable(error)
    } else if error.is_closed() {
        MapReduceError::Invalid { reason: error.to_string() }
    } else {
        MapReduceError::internal(error)
    }
}

fn put<T: Serialize>(key: String, record: &T) -> Operation {
    Operation::Put(PutRequest::new(key, encode(record)))
}

fn delete(key: String) -> Operation {
    Operation::DeleteRange(DeleteRangeRequest::key(key))
}

/// What a listing shows of a state. A damaged one is shown as such: as an error it would hide all other jobs.
fn summary_of(record: &KeyValue) -> Result<JobSummary, MapReduceError> {
    let error = match decode_state(&record.key, &record.value) {
        Ok(state) => return Ok(state.summary),
        Err(error) => error,
    };
    let job = job_of(&record.key, STATE).ok_or(error)?;
    let mut summary = JobState::new(job, "(damaged record)", "", Timestamp(0)).summary;
    summary.phase = Phase::Failed;
    Ok(summary)
}

impl Store {
    pub(crate) fn new(kv: Arc<dyn Kv>, level: ClusterLevel) -> Self {
        Self { kv, level }
    }

    pub(super) fn level(&self) -> &ClusterLevel {
        &self.level
    }

    pub(super) fn kv(&self) -> &Arc<dyn Kv> {
        &self.kv
    }

    /// Accepts a job. `token` is drawn by the caller, so that trying again does not submit twice.
    pub(crate) async fn submit(
        &self,
        spec: &JobDefinition,
        token: u64,
        now: Timestamp,
    ) -> Result<JobId, MapReduceError> {
        let mut last = MapReduceError::unavailable("too many jobs are submitted at once");
        for _ in 0..SUBMIT_TRIES {
            match self.try_submit(spec, token, now).await {
                Ok(Some(job)) => return Ok(job),
                Ok(None) => {}
                Err(error @ MapReduceError::Unavailable { .. }) => last = error,
                Err(error) => return Err(error),
            }
            tokio::time::sleep(SUBMIT_PAUSE).await;
        }
        Err(last)
    }

    /// The job that a submission became, if it did.
    pub(crate) async fn submitted(&self, token: u64) -> Result<Option<JobId>, MapReduceError> {
        self.read(&token_key(token)).await
    }

    /// `None` when another submission came in between.
    async fn try_submit(
        &self,
        spec: &JobDefinition,
        token: u64,
        now: Timestamp,
    ) -> Result<Option<JobId>, MapReduceError> {
        if let Some(job) = self.submitted(token).await? {
            return Ok(Some(job));
        }
        let active = RangeRequest { count_only: true, ..RangeRequest::prefix(ACTIVE) };
        let active = self.kv.range(active).await.map_err(failed)?.count;
        let active = usize::try_from(active).unwrap_or(usize::MAX);
        if active >= JOBS_ACTIVE_MAX {
            return Err(MapReduceError::Overloaded { active });
        }
        self.try_add(spec, token, now, None).await
    }

    /// Submits the step that follows a job, once however often it is asked. `None` if that job was cancelled first.
    pub(super) async fn submit_next_step(
        &self,
        job: JobId,
        next: &JobDefinition,
        now: Timestamp,
    ) -> Result<Option<JobId>, MapReduceError> {
        let token = self.record(job).await?.token_of_next_step();
        let wanted = ActiveRecord { cancel: false };
        loop {
            // In this order: once the job is no longer wanted, no step can be added.
            let is_wanted = self.read(&active_key(job)).await? == Some(wanted);
            let submitted = self.submitted(token).await?;
            if submitted.is_some() || !is_wanted {
                return Ok(submitted);
            }
            let value = CompareTarget::Value(encode(&wanted));
            let condition = Compare::new(active_key(job), CompareResult::Equal, value);
            if let Some(added) = self.try_add(next, token, now, Some(condition)).await? {
                return Ok(Some(added));
            }
            tokio::time::sleep(SUBMIT_PAUSE).await;
        }
    }

    /// Gives a job the next number, unless another one has taken that or the condition does not hold.
    async fn try_add(
        &self,
        spec: &JobDefinition,
        token: u64,
        now: Timestamp,
        condition: Option<Compare>,
    ) -> Result<Option<JobId>, MapReduceError> {
        let form = self.level.form_for(spec).await?;
        let mut job = spec.clone();
        // Decided once, since all tasks of a job must agree on it even if the level rises meanwhile.
        if job.settings.table.is_some() && self.level.has(onefold_types::Feature::TypedRows).await?
        {
            job = job.with_typed_rows();
        }
        let record = JobRecord { job, token, submitted: now }.encode(form)?;
        let next = self.kv.range(RangeRequest::key(NEXT)).await.map_err(failed)?;
        let next = next.kvs.first();
        let job = next.map_or(Ok(JobId(1)), |kv| decode(&kv.key, &kv.value))?;
        let revision = next.map_or(Revision::ZERO, |kv| kv.mod_revision);
        let mut request = TxnRequest {
            compare: vec![
                Compare::new(
                    NEXT,
                    CompareResult::Equal,
                    CompareTarget::ModRevision(revision.get() as i64),
                ),
                Compare::absent(token_key(token)),
            ],
            success: vec![
                put(NEXT.to_owned(), &JobId(job.0 + 1)),
                put(token_key(token), &job),
                Operation::Put(PutRequest::new(spec_key(job), record)),
                put_status(&JobState::new(job, &spec.name, &spec.output, now), form),
                put(active_key(job), &ActiveRecord { cancel: false }),
            ],
            failure: Vec::new(),
        };
        request.compare.extend(condition);
        let response = self.kv.txn(request).await.map_err(failed)?;
        Ok(response.succeeded.then_some(job))
    }

    /// The last known status of a job.
    pub(crate) async fn status(&self, job: JobId) -> Result<JobState, MapReduceError> {
        let found = self.find(state_key(job)).await?.ok_or(MapReduceError::NoSuchJob { job })?;
        decode_state(&found.key, &found.value)
    }

    /// The jobs before `before`, the latest first.
    pub(crate) async fn list(&self, before: Option<JobId>) -> Result<JobPage, MapReduceError> {
        let mut request = RangeRequest::prefix(STATE);
        if let Some(before) = before {
            request.range_end = state_key(before).into();
        }
        request.limit = LIST_JOBS_MAX;
        request.sort_order = SortOrder::Descend;
        let response = self.kv.range(request).await.map_err(failed)?;
        let mut jobs = Vec::with_capacity(response.kvs.len());
        for kv in &response.kvs {
            jobs.push(summary_of(kv)?);
        }
        let next = if response.more { jobs.last().map(|summary| summary.job) } else { None };
        Ok(JobPage { jobs, next })
    }

    /// Asks for a job to be cancelled, and the steps that it has led to.
    pub(crate) async fn cancel(&self, job: JobId) -> Result<(), MapReduceError> {
        let mut was_active = self.mark_cancelled(job).await?;
        let mut step = job;
        while let Some(next) = self.next_step(step).await? {
            was_active |= self.mark_cancelled(next).await?;
            step = next;
        }
        if was_active {
            return Ok(());
        }
        let status = self.status(job).await?;
        Err(MapReduceError::JobEnded { job: status.summary.job })
    }

    /// The job that was submitted as the next step of this one.
    async fn next_step(&self, job: JobId) -> Result<Option<JobId>, MapReduceError> {
        let Some(found) = self.find(spec_key(job)).await? else { return Ok(None) };
        match JobRecord::decode(&found.key, &found.value) {
            Ok(record) if record.job.next_step().is_some() => {
                let next = self.submitted(record.token_of_next_step()).await?;
                Ok(next.filter(|next| *next > job))
            }
            // A job whose record is damaged can still be cancelled.
            _ => Ok(None),
        }
    }

    /// Answers whether the job has not ended yet.
    async fn mark_cancelled(&self, job: JobId) -> Result<bool, MapReduceError> {
        let exists =
            Compare::new(active_key(job), CompareResult::Greater, CompareTarget::CreateRevision(0));
        let request = TxnRequest {
            compare: vec![exists],
            success: vec![put(active_key(job), &ActiveRecord { cancel: true })],
            failure: Vec::new(),
        };
        Ok(self.kv.txn(request).await.map_err(failed)?.succeeded)
    }

    /// Jobs that have not ended, whether each is to be cancelled, and the revision read.
    pub(super) async fn active(&self) -> Result<(Vec<(JobId, bool)>, Revision), MapReduceError> {
        // At most JOBS_ACTIVE_MAX and the few that were submitted at the same moment.
        let response = self.kv.range(RangeRequest::prefix(ACTIVE)).await.map_err(failed)?;
        let mut jobs = Vec::with_capacity(response.kvs.len());
        for kv in &response.kvs {
            let record: ActiveRecord = decode(&kv.key, &kv.value)?;
            if let Some(job) = job_of(&kv.key, ACTIVE) {
                jobs.push((job, record.cancel));
            }
        }
        Ok((jobs, response.header.revision))
    }

    /// What was submitted.
    pub(crate) async fn job(&self, job: JobId) -> Result<JobDefinition, MapReduceError> {
        Ok(self.record(job).await?.job)
    }

    async fn record(&self, job: JobId) -> Result<JobRecord, MapReduceError> {
        let found = self.find(spec_key(job)).await?.ok_or(MapReduceError::NoSuchJob { job })?;
        JobRecord::decode(&found.key, &found.value)
    }

    /// Whether a job is this user's. One whose record cannot be read is nobody's. As an error it would fail the
    /// listing of every user, and a client of release 0.2.0 could store one.
    pub(crate) async fn is_owner(
        &self,
        job: JobId,
        user: &Principal,
    ) -> Result<bool, MapReduceError> {
        let found = self.find(spec_key(job)).await?.ok_or(MapReduceError::NoSuchJob { job })?;
        let record = JobRecord::decode(&found.key, &found.value);
        Ok(record.is_ok_and(|record| record.job.is_owned_by(user)))
    }

    /// The state of a job that is to be ended. If its record is damaged, one that holds only its number: the job
    /// could never end otherwise.
    pub(super) async fn status_to_end(
        &self,
        job: JobId,
        now: Timestamp,
    ) -> Result<JobState, MapReduceError> {
        let found = self.find(state_key(job)).await?.ok_or(MapReduceError::NoSuchJob { job })?;
        Ok(decode_state(&found.key, &found.value).unwrap_or_else(|error| {
            tracing::error!(%job, %error, "the state of a job is replaced by its failure");
            JobState::new(job, "", "", now)
        }))
    }

    /// The plan of a job, once it has one.
    pub(super) async fn plan(&self, job: JobId) -> Result<Option<PlanRecord>, MapReduceError> {
        let response = self.kv.range(RangeRequest::key(plan_key(job))).await.map_err(failed)?;
        response.kvs.first().map(|kv| PlanRecord::decode(&kv.key, &kv.value)).transpose()
    }

    /// All splits of a job.
    pub(super) async fn splits(&self, job: JobId) -> Result<Vec<MapInput>, MapReduceError> {
        self.read_all(&splits_prefix(job), PAGE_SPLITS, decode::<MapInput>).await
    }

    /// All results of a job.
    pub(super) async fn done(&self, job: JobId) -> Result<Vec<TaskRecord>, MapReduceError> {
        self.read_all(&done_prefix(job), PAGE_RECORDS, decode_done).await
    }

    async fn find(&self, key: String) -> Result<Option<KeyValue>, MapReduceError> {
        let response = self.kv.range(RangeRequest::key(key)).await.map_err(failed)?;
        Ok(response.kvs.into_iter().next())
    }

    async fn read<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, MapReduceError> {
        let found = self.find(key.to_owned()).await?;
        found.map(|kv| decode(&kv.key, &kv.value)).transpose()
    }

    async fn read_all<T>(
        &self,
        prefix: &str,
        page: u64,
        decoder: fn(&[u8], &[u8]) -> Result<T, MapReduceError>,
    ) -> Result<Vec<T>, MapReduceError> {
        let mut request = RangeRequest::prefix(prefix.to_owned());
        request.limit = page;
        let mut records = Vec::new();
        loop {
            let response = self.kv.range(request.clone()).await.map_err(failed)?;
            for KeyValue { key, value, .. } in &response.kvs {
                records.push(decoder(key, value)?);
            }
            match response.kvs.last() {
                Some(last) if response.more => request.key = behind(&last.key),
                _ => return Ok(records),
            }
        }
    }

    /// Carries operations out, provided that the coordinator of this epoch is still the elected one.
    pub(super) async fn fenced(
        &self,
        epoch: u64,
        operations: Vec<Operation>,
    ) -> Result<Vec<OperationResponse>, FencedError> {
        let elected = CompareTarget::CreateRevision(epoch as i64);
        let request = TxnRequest {
            compare: vec![Compare::new(COORDINATOR, CompareResult::Equal, elected)],
            success: operations,
            failure: Vec::new(),
        };
        match self.kv.txn(request).await {
            Ok(response) if response.succeeded => Ok(response.responses),
            Ok(_) => Err(FencedError::Deposed),
            Err(error) if error.is_worth_another_try() => Err(FencedError::Unavailable(error)),
            Err(error) => Err(FencedError::Refused(error)),
        }
    }

    /// Deletes what is not needed of ended jobs: the plans of all, and all of the oldest ones.
    pub(super) async fn collect_garbage(&self, epoch: u64) -> Result<(), FencedError> {
        let garbage = self.keys(GARBAGE, PAGE_RECORDS).await?;
        for job in garbage.iter().filter_map(|key| job_of(key, GARBAGE)) {
            for prefix in [splits_prefix(job), done_prefix(job)] {
                self.delete_all(epoch, &prefix).await?;
            }
            self.fenced(epoch, vec![delete(plan_key(job)), delete(garbage_key(job))]).await?;
        }
        let kept = JOBS_KEPT_MAX + JOBS_ACTIVE_MAX;
        let states = self.keys(STATE, kept as u64 + PAGE_RECORDS).await?;
        let excess = states.len().saturating_sub(JOBS_KEPT_MAX);
        for job in states.iter().take(excess).filter_map(|key| job_of(key, STATE)) {
            self.forget(epoch, job).await?;
        }
        Ok(())
    }

    async fn forget(&self, epoch: u64, job: JobId) -> Result<(), FencedError> {
        let is_active = self.read::<ActiveRecord>(&active_key(job)).await;
        if is_active.map_err(unavailable)?.is_some() {
            return Ok(());
        }
        let mut operations = vec![delete(state_key(job)), delete(spec_key(job))];
        if let Some(found) = self.find(spec_key(job)).await.map_err(unavailable)? {
            match JobRecord::decode(&found.key, &found.value) {
                Ok(record) => operations.push(delete(token_key(record.token))),
                // Jobs are forgotten in their order, so this one would keep all later ones for ever.
                Err(error) => {
                    tracing::warn!(%job, %error, "an old job is forgotten, but not its token")
                }
            }
        }
        self.fenced(epoch, operations).await.map(|_| ())
    }

    async fn keys(&self, prefix: &str, limit: u64) -> Result<Vec<Bytes>, FencedError> {
        let mut request = RangeRequest::prefix(prefix.to_owned());
        (request.keys_only, request.limit) = (true, limit);
        let response = self.kv.range(request).await.map_err(FencedError::Unavailable)?;
        Ok(response.kvs.into_iter().map(|kv| kv.key).collect())
    }

    async fn delete_all(&self, epoch: u64, prefix: &str) -> Result<(), FencedError> {
        loop {
            let keys = self.keys(prefix, DELETE_RECORDS).await?;
            let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Ok(()) };
            let range = DeleteRangeRequest {
                key: first.clone(),
                range_end: behind(last),
                ..DeleteRangeRequest::default()
            };
            self.fenced(epoch, vec![Operation::DeleteRange(range)]).await?;
        }
    }
}

fn unavailable(error: MapReduceError) -> FencedError {
    FencedError::Unavailable(KvError::Unavailable { reason: error.to_string() })
}

/// The smallest key after `key`.
fn behind(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// What is written of a job's progress.
pub(super) fn put_split(job: JobId, index: u32, input: &MapInput) -> Operation {
    put(split_key(job, index), input)
}

pub(super) fn put_plan(job: JobId, plan: &PlanRecord) -> Operation {
    Operation::Put(PutRequest::new(plan_key(job), plan.encode()))
}

pub(super) fn put_done(job: JobId, record: &TaskRecord, form: Form) -> Operation {
    Operation::Put(PutRequest::new(done_key(job, record.task), encode_done(record, form)))
}

pub(super) fn put_status(status: &JobState, form: Form) -> Operation {
    Operation::Put(PutRequest::new(state_key(status.summary.job), encode_state(status, form)))
}

/// The end of a job, in one step.
pub(super) fn put_end(status: &JobState, form: Form) -> Vec<Operation> {
    let job = status.summary.job;
    vec![put_status(status, form), put(garbage_key(job), &()), delete(active_key(job))]
}
