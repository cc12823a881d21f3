//! Between [`JobSpec`] and [`JobDefinition`].

use onefold_authz::Principal;
use onefold_types::Feature;

use super::adopt::take_setting;
use super::spec::OWNER;
use super::{JobSpec, Program, Setting, is_configured};
use crate::api::{JobDefinition, JobProgram, JobSettings, MapReduceError};

impl From<Program> for JobProgram {
    fn from(program: Program) -> Self {
        match program {
            Program::WordCount => Self::WordCount,
            Program::Grep { pattern } => Self::Grep { pattern },
            Program::Streaming { mapper, combiner, reducer } => {
                Self::Commands { mapper, combiner, reducer }
            }
        }
    }
}

/// Takes out of the environment all that a release reads from it.
///
/// It fails if a setting has no value of its type, or the owner is damaged.
impl TryFrom<JobSpec> for JobDefinition {
    type Error = MapReduceError;

    fn try_from(spec: JobSpec) -> Result<Self, MapReduceError> {
        let Interpreted { job, error } = spec.interpret();
        error.map_or(Ok(job), Err)
    }
}

/// It fails if a release would take the result for another job.
///
/// That is found by converting it back, so a new setting needs no line here. The same check keeps a variable of the
/// user's from becoming an owner, a side file or a demand on the sandbox that no authorizer has seen.
impl TryFrom<&JobDefinition> for JobSpec {
    type Error = MapReduceError;

    fn try_from(job: &JobDefinition) -> Result<Self, MapReduceError> {
        let spec = Self::approximating(job);
        let understood = spec.clone().interpret();
        if understood.error.is_none() && as_it_runs(&understood.job) == as_it_runs(job) {
            return Ok(spec);
        }
        Err(MapReduceError::invalid(format!(
            "{} needs format level {}; when all nodes are upgraded, run `onefold upgrade finish`",
            what_is_lost(job, &understood.job),
            Feature::TaggedRecords.level()
        )))
    }
}

/// As much of a job as could be read, and the first thing that could not.
pub(super) struct Interpreted {
    pub(super) job: JobDefinition,
    error: Option<MapReduceError>,
}

impl JobSpec {
    /// Leaves out what it has no place for.
    pub(super) fn approximating(job: &JobDefinition) -> Self {
        let program = match job.program.clone() {
            JobProgram::Grep { pattern } => Program::Grep { pattern },
            JobProgram::Commands { mapper, combiner, reducer } => {
                Program::Streaming { mapper, combiner, reducer }
            }
            // A variable names any other than the word count.
            _ => Program::WordCount,
        };
        let mut spec = Self {
            name: job.name.clone(),
            program,
            input: job.input.clone(),
            output: job.output.clone(),
            reducers: job.reducers,
            overwrite: job.overwrite,
            split_bytes: job.split_bytes,
            environment: job.variables(),
            files: job.files.clone(),
            task_timeout: job.task_timeout,
        };
        spec.set_demands(&job.settings.demands());
        if let Some(owner) = &job.owner {
            spec.set(OWNER, &owner.to_json());
        }
        if is_configured(job) {
            spec.mark();
        }
        spec
    }

    /// The job that a node of release 0.3.0 takes this for.
    pub(super) fn interpret(self) -> Interpreted {
        let mut job = JobDefinition::new(self.program.clone().into(), Vec::new(), "");
        job.environment = self.environment.clone();
        job.settings = JobSettings::default();
        job.adopt_released_variables();
        let mut errors = Vec::new();
        // Without the marker they are variables of the user's, as in release 0.2.0.
        if self.is_marked() {
            for &setting in Setting::ALL {
                errors.extend(take_setting(&mut job, setting).err());
            }
        }
        errors.extend(take_owner(&mut job).err());
        job.name = self.name;
        job.input = self.input;
        job.output = self.output;
        job.reducers = self.reducers;
        job.overwrite = self.overwrite;
        job.split_bytes = self.split_bytes;
        job.files = self.files;
        job.task_timeout = self.task_timeout;
        Interpreted { job, error: errors.into_iter().next() }
    }
}

fn take_owner(job: &mut JobDefinition) -> Result<(), MapReduceError> {
    let Some(json) = job.environment.remove(OWNER) else { return Ok(()) };
    let owner = Principal::from_json(json.as_bytes());
    job.owner = Some(owner.map_err(|denial| MapReduceError::invalid(denial.to_string()))?);
    Ok(())
}

/// A job for which it does not matter whether a variable is the user's own or shows a setting.
fn as_it_runs(job: &JobDefinition) -> JobDefinition {
    JobDefinition { environment: job.variables(), ..job.clone() }
}

/// Names a part of a job that a release would not understand as it is meant.
fn what_is_lost(job: &JobDefinition, understood: &JobDefinition) -> String {
    for name in job.environment.keys() {
        if !understood.environment.contains_key(name) {
            return format!("a variable named {name}, which older nodes take for a setting,");
        }
    }
    let fields = |settings| serde_json::to_value(settings).expect("plain data serializes");
    let meant = fields(&job.settings);
    let understood = fields(&understood.settings);
    for (name, value) in meant.as_object().into_iter().flatten() {
        if understood[name] != *value {
            return format!("the setting {name}");
        }
    }
    "a job of this kind".to_owned()
}
