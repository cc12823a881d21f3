//! What is kept of jobs in the system keyspace, and under which keys.
//!
//! ```text
//! mapreduce/coordinator             the elected node; its create revision is the epoch
//! mapreduce/next                    the number of the next job
//! mapreduce/token/TOKEN             the job that a submission became
//! mapreduce/spec/JOB                what was submitted
//! mapreduce/state/JOB               the status as of lately, and for good once the job has ended
//! mapreduce/active/JOB              exists until the job has ended; says whether to cancel it
//! mapreduce/plan/JOB                the splits are complete
//! mapreduce/split/JOB/INDEX         what a map task reads
//! mapreduce/done/JOB/TASK           which attempt is the task's result
//! mapreduce/garbage/JOB             the job's plan, splits and results are to be deleted
//! ```
//!
//! A value is a byte for the version of its format and the record as postcard. From level 4 on, a job, its
//! state and the results of its tasks are tagged values instead: `docs/formats/job.md`.

use bytes::Bytes;
use onefold_records::schema;
use onefold_types::tagged::{self, Record};
use onefold_types::{Feature, NodeId, Timestamp, serialize_after};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::{JobDefinition, JobId, JobState, MapReduceError, TaskKind, TaskName};
use crate::compat::{DoneRecord, Form, JobStatus, SpecRecord};
use crate::job::TaskRecord;

/// Version of all records that are not tagged.
const VERSION: u8 = 1;

/// What the version of a plan has more than that if its job replaces a result, and if it is configured.
const REPLACING: u8 = 1;
const CONFIGURED: u8 = 2;

/// The elected coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CoordinatorRecord {
    /// Where it is.
    pub(super) node: NodeId,
}

/// A job as it was submitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct JobRecord {
    pub(super) job: JobDefinition,
    /// Tells a submission from another one of the same content.
    pub(super) token: u64,
    pub(super) submitted: Timestamp,
}

impl Record for JobRecord {
    const NAME: &'static str = "the job";

    fn required(&self) -> Vec<Feature> {
        self.job.required()
    }
}

impl JobRecord {
    /// The token under which its next step is submitted. Only who knows its own can tell it.
    pub(super) fn token_of_next_step(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.token.to_le_bytes())
    }

    /// The record as a value. Fails if the form cannot carry the job.
    pub(super) fn encode(&self, form: Form) -> Result<Bytes, MapReduceError> {
        Ok(match form {
            Form::Released => encode(&SpecRecord::new(&self.job, self.token, self.submitted)?),
            Form::Tagged => tagged::encode(self),
        })
    }

    /// A value in either form as the record that it is.
    pub(super) fn decode(key: &[u8], value: &[u8]) -> Result<Self, MapReduceError> {
        if tagged::is_tagged(value) {
            return tagged::decode(value).map_err(|error| unreadable(key, &error));
        }
        let record: SpecRecord = decode(key, value)?;
        let token = record.token;
        let submitted = record.submitted;
        let job = record.into_job().map_err(|error| unreadable(key, &error))?;
        Ok(Self { job, token, submitted })
    }
}

/// The state of a job as a value.
pub(super) fn encode_state(state: &JobState, form: Form) -> Bytes {
    match form {
        Form::Released => encode(&JobStatus::from(state.clone())),
        Form::Tagged => tagged::encode(state),
    }
}

/// A value in either form as the state that it is.
pub(super) fn decode_state(key: &[u8], value: &[u8]) -> Result<JobState, MapReduceError> {
    if tagged::is_tagged(value) {
        return tagged::decode(value).map_err(|error| unreadable(key, &error));
    }
    decode::<JobStatus>(key, value).map(JobState::from)
}

/// The result of a task as a value.
pub(super) fn encode_done(record: &TaskRecord, form: Form) -> Bytes {
    match form {
        Form::Released => encode(&DoneRecord::from(record.clone())),
        Form::Tagged => tagged::encode(record),
    }
}

/// A value in either form as the result that it is.
pub(super) fn decode_done(key: &[u8], value: &[u8]) -> Result<TaskRecord, MapReduceError> {
    if tagged::is_tagged(value) {
        return tagged::decode(value).map_err(|error| unreadable(key, &error));
    }
    decode::<DoneRecord>(key, value).map(TaskRecord::from)
}

fn unreadable(key: &[u8], error: &dyn std::fmt::Display) -> MapReduceError {
    let key = String::from_utf8_lossy(key);
    MapReduceError::internal(format!("the record {key} cannot be read: {error}"))
}

/// A job that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ActiveRecord {
    /// Whether its user gave it up.
    pub(super) cancel: bool,
}

/// The tasks of a job whose input was split.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PlanRecord {
    pub(super) maps: u32,
    pub(super) reduces: u32,
    pub(super) input_bytes: u64,
    pub(super) started: Timestamp,
    /// Whether the result is gathered elsewhere, to take the place of an earlier one.
    #[serde(skip)]
    pub(super) replaces: bool,
    /// Whether the job has settings that release 0.2.0 does not know.
    #[serde(skip)]
    pub(super) is_configured: bool,
}

impl PlanRecord {
    /// The plan as a value. Its flags are in its version: a coordinator that does
    /// not know them must not go on with the job.
    pub(super) fn encode(&self) -> Bytes {
        let version = VERSION
            + REPLACING * u8::from(self.replaces)
            + CONFIGURED * u8::from(self.is_configured);
        serialize_after(vec![version], self).expect("plain data serializes").into()
    }

    /// A value as the plan that it is.
    pub(super) fn decode(key: &[u8], value: &[u8]) -> Result<Self, MapReduceError> {
        match value {
            [version @ VERSION..=u8::MAX, rest @ ..]
                if version - VERSION <= REPLACING + CONFIGURED =>
            {
                let has = |flag| (version - VERSION) & flag != 0;
                let plan = decode(key, &[&[VERSION], rest].concat())?;
                Ok(Self { replaces: has(REPLACING), is_configured: has(CONFIGURED), ..plan })
            }
            _ => decode(key, value),
        }
    }
}

/// A record as a value.
pub(super) fn encode<T: Serialize>(record: &T) -> Bytes {
    let bytes = serialize_after(vec![VERSION], record).expect("plain data serializes");
    bytes.into()
}

/// A value as the record that it should be.
pub(super) fn decode<T: DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, MapReduceError> {
    let shown = String::from_utf8_lossy(key);
    let Some((&version, rest)) = value.split_first() else {
        return Err(MapReduceError::internal(format!("the record {shown} is empty")));
    };
    if version != VERSION {
        return Err(MapReduceError::internal(format!(
            "the record {shown} has format {version}, this node knows {VERSION}; upgrade the node"
        )));
    }
    postcard::from_bytes(rest).map_err(|error| {
        MapReduceError::internal(format!("the record {shown} is damaged: {error}"))
    })
}

pub(super) const COORDINATOR: &str = schema::JOB_COORDINATOR.key;
pub(super) const NEXT: &str = schema::NEXT_JOB.key;
pub(super) const ACTIVE: &str = schema::ACTIVE_JOBS.prefix;
pub(super) const STATE: &str = schema::JOB_STATES.prefix;
pub(super) const GARBAGE: &str = schema::JOB_GARBAGE.prefix;

/// The first key and the end of the range that every node watches: the active jobs and the coordinator.
/// No other record may sort into it.
pub(super) const OBSERVED: (&str, &str) = (ACTIVE, "mapreduce/coordinator\0");

pub(super) fn token_key(token: u64) -> String {
    format!("{}{token:016x}", schema::JOB_TOKENS.prefix)
}

pub(super) fn spec_key(job: JobId) -> String {
    format!("{}{:016x}", schema::JOB_SPECS.prefix, job.0)
}

pub(super) fn state_key(job: JobId) -> String {
    format!("{STATE}{:016x}", job.0)
}

pub(super) fn active_key(job: JobId) -> String {
    format!("{ACTIVE}{:016x}", job.0)
}

pub(super) fn garbage_key(job: JobId) -> String {
    format!("{GARBAGE}{:016x}", job.0)
}

pub(super) fn plan_key(job: JobId) -> String {
    format!("{}{:016x}", schema::JOB_PLANS.prefix, job.0)
}

pub(super) fn splits_prefix(job: JobId) -> String {
    format!("{}{:016x}/", schema::JOB_SPLITS.prefix, job.0)
}

pub(super) fn split_key(job: JobId, index: u32) -> String {
    format!("{}{index:08x}", splits_prefix(job))
}

pub(super) fn done_prefix(job: JobId) -> String {
    format!("{}{:016x}/", schema::DONE_TASKS.prefix, job.0)
}

pub(super) fn done_key(job: JobId, task: TaskName) -> String {
    let kind = match task.kind {
        TaskKind::Map => 'm',
        TaskKind::Reduce => 'r',
    };
    format!("{}{kind}{:08x}", done_prefix(job), task.index)
}

/// The job that a key with a prefix is about.
pub(super) fn job_of(key: &[u8], prefix: &str) -> Option<JobId> {
    let digits = std::str::from_utf8(key.strip_prefix(prefix.as_bytes())?).ok()?;
    u64::from_str_radix(digits, 16).ok().map(JobId)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::JobProgram;
    use crate::job::{AttemptId, Tally, WorkerId};

    /// A sort as release 0.3.0 stores it.
    const RELEASED_SORT: &[u8] = b"\
        \x01\x04sort\x00\x02\x05/b/in\x40this\x20job\x20needs\x20release\x200.3.0\x20on\x20all\x20no\
        des;\x20see\x20docs/operating.md\x06/b/out\x00\x00\x80\x80\x80\x20\x04\x16mapreduce_input_fo\
        rmat\x04text\x19mapreduce_job_cache_files\x83\x01this\x20job\x20needs\x20release\x200.3.0\
        \x20on\x20all\x20nodes;\x20see\x20docs/operating.md\x09\x09this\x20job\x20needs\x20release\
        \x200.3.0\x20on\x20all\x20nodes;\x20see\x20docs/operating.md\x0a\x19mapreduce_wordcount_word\
        s\x07unicode\x0fonefold_builtin\x04sort\x00\xd8\x04\x00\x09\x04";

    const TAGGED_SORT: &[u8] = b"\
        \xd9\xd9\xf7\x80\xa3cjob\xacdnamedsortgprogramdsorteinput\x81e/b/infoutputf/b/outhreducers\
        \xf6ioverwrite\xf4ksplit_bytes\x1a\x04\x00\x00\x00ltask_timeout\xa2dsecs\x19\x02Xenanos\x00h\
        settings\xa2linput_formatdtextewordsgunicodekenvironment\xa0efiles\x80jside_files\x80etoken\
        \x09isubmitted\x04";

    /// The result of a task as release 0.3.0 stores it.
    const RELEASED_DONE: &[u8] = b"\
        \x01\x00\x03\x05\x01\x02\x09\x01\x04task\x02\x0coutput_bytes\x08\x0fskipped_records\x03";

    const TAGGED_DONE: &[u8] = b"\
        \xd9\xd9\xf7\x80\xa4dtask\xa2dkindcMapeindex\x03gattempt\xa2eepoch\x05fnumber\x01fworker\
        \xa2dnode\x02kincarnation\x09etally\xa2hcounters\xa1dtask\xa1loutput_bytes\x08hwarnings\
        \xa1oskipped_records\x03";

    fn sort() -> JobRecord {
        let job = JobDefinition::new(JobProgram::Sort, vec!["/b/in".to_owned()], "/b/out");
        JobRecord { job, token: 9, submitted: Timestamp(4) }
    }

    #[test]
    fn a_job_is_read_in_both_forms_and_written_as_its_release_does() {
        assert_eq!(JobRecord::decode(b"key", RELEASED_SORT), Ok(sort()));
        assert_eq!(JobRecord::decode(b"key", TAGGED_SORT), Ok(sort()));
        assert_eq!(sort().encode(Form::Released).unwrap(), RELEASED_SORT);
        assert_eq!(JobRecord::decode(b"key", &sort().encode(Form::Tagged).unwrap()), Ok(sort()));
    }

    #[test]
    fn a_job_that_is_cut_short_is_an_error() {
        for whole in [RELEASED_SORT, TAGGED_SORT] {
            for length in 0..whole.len() {
                let read = JobRecord::decode(b"key", &whole[..length]);
                assert!(matches!(read, Err(MapReduceError::Internal { .. })), "{read:?}");
            }
        }
    }

    #[test]
    fn a_state_keeps_its_warnings_in_both_forms() {
        let mut state = JobState::new(JobId(1), "sort", "/b/out", Timestamp(4));
        state.warnings.hidden.add("/b/_a");
        for form in [Form::Released, Form::Tagged] {
            let value = encode_state(&state, form);
            assert_eq!(decode::<JobStatus>(b"key", &value).is_ok(), form == Form::Released);
            assert_eq!(decode_state(b"key", &value), Ok(state.clone()));
        }
    }

    #[test]
    fn a_result_keeps_its_warnings_in_both_forms() {
        let mut tally = Tally::default();
        tally.counters.add("task", "output_bytes", 8);
        tally.warnings.skipped_records = 3;
        let record = TaskRecord {
            task: TaskName::map(3),
            attempt: AttemptId { epoch: 5, number: 1 },
            worker: WorkerId { node: NodeId(2), incarnation: 9 },
            tally: Box::new(tally),
        };
        assert_eq!(encode_done(&record, Form::Released), RELEASED_DONE);
        let written = encode_done(&record, Form::Tagged);
        assert!(tagged::is_tagged(&written));
        for value in [RELEASED_DONE, TAGGED_DONE, &written[..]] {
            assert_eq!(decode_done(b"key", value), Ok(record.clone()));
            assert!(decode_done(b"key", &value[..value.len() - 1]).is_err());
        }
    }

    #[test]
    fn keys_sort_like_jobs_and_tasks() {
        let jobs = [JobId(1), JobId(9), JobId(10), JobId(u64::MAX)];
        assert!(jobs.map(state_key).is_sorted());
        assert_eq!(job_of(state_key(JobId(77)).as_bytes(), STATE), Some(JobId(77)));
        let tasks = [TaskName::map(9), TaskName::map(10), TaskName::reduce(0)];
        assert!(tasks.map(|task| done_key(JobId(1), task)).is_sorted());
    }

    #[test]
    fn nodes_observe_no_record_of_a_task() {
        let is_observed = |key: &str| (OBSERVED.0..OBSERVED.1).contains(&key);
        let job = JobId(1);
        assert!(is_observed(COORDINATOR) && is_observed(&active_key(job)));
        let of_job = [spec_key, state_key, garbage_key, plan_key, splits_prefix, done_prefix];
        for key in of_job.map(|key| key(job)).into_iter().chain([token_key(1), NEXT.to_owned()]) {
            assert!(!is_observed(&key), "{key}");
        }
    }

    #[test]
    fn plans_with_flags_are_unreadable_for_who_knows_none() {
        for (replaces, is_configured) in
            [(false, false), (true, false), (false, true), (true, true)]
        {
            let (maps, reduces, input_bytes, started) = (1, 2, 300, Timestamp(4));
            let plan = PlanRecord { maps, reduces, input_bytes, started, replaces, is_configured };
            let value = plan.encode();
            assert_eq!(PlanRecord::decode(b"key", &value), Ok(plan));
            assert_eq!(decode::<PlanRecord>(b"key", &value).is_err(), replaces || is_configured);
            assert_eq!(value[0] > 2, is_configured, "release 0.2.0 reads versions 1 and 2");
        }
    }

    #[test]
    fn records_of_another_format_are_refused() {
        let mut value = encode(&ActiveRecord { cancel: true }).to_vec();
        let read = |value: &[u8]| decode::<ActiveRecord>(b"key", value);
        assert_eq!(read(&value), Ok(ActiveRecord { cancel: true }));
        value[0] = 9;
        assert!(read(&value).is_err_and(|error| error.to_string().contains("format 9")));
        assert!(read(&[]).is_err());
        assert!(read(&[VERSION]).is_err());
    }
}
