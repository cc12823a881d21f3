//! Jobs whose code is a WebAssembly module. `docs/formats/job.md` is the interface.
//!
//! The module drives: it pulls batches from an [`Input`] and pushes batches to a [`Sink`]. It keeps the number of
//! its current record in its memory, so a failure of any kind names that record without another run.

mod bounds;
mod groups;
mod host;
mod side_file;

use std::sync::OnceLock;

use onefold_mapreduce_core::module::{Engine, JOB_MODULE_BYTES_MAX, Module};

use self::bounds::Bounds;
pub(crate) use self::groups::reduce;
pub(crate) use self::host::Sink;
use self::host::TaskHost;
use self::side_file::SideFile;
use crate::api::JobProgram;
use crate::attempt::{Attempt, TaskError};

/// The size from which a batch of input takes no further record.
pub(crate) const BATCH_BYTES: usize = 64 << 10;

static ENGINE: OnceLock<&dyn Engine> = OnceLock::new();

/// Lets this process run the modules of jobs. The engine is not linked here, since clients have no use for a
/// compiler.
#[doc(hidden)]
pub fn install_module_engine(engine: &'static dyn Engine) {
    ENGINE.get_or_init(|| engine);
}

/// What a module reads.
pub(crate) trait Input {
    /// Goes to the next batch, which is empty at the end.
    fn advance(&mut self) -> Result<(), TaskError>;

    /// The current batch.
    fn batch(&self) -> &[u8];

    /// The file that it is from.
    fn file(&self) -> Option<&str> {
        None
    }
}

/// A run that ended early.
pub(crate) struct Failure {
    /// The number of the record or key within the run, from 1; else 0.
    pub(crate) position: u64,
    /// Whether the module gave up or trapped. The record at which it met a bound may be innocent.
    pub(crate) is_fault: bool,
    error: TaskError,
}

/// The module of an attempt's job.
pub(crate) struct JobModule<'a> {
    attempt: &'a Attempt,
    name: &'a str,
    module: Box<dyn Module>,
    bounds: Bounds,
}

impl<'a> JobModule<'a> {
    /// Compiles it, unless this process has done so before. The side files have been fetched.
    pub(crate) fn load(attempt: &'a Attempt) -> Result<Self, TaskError> {
        let JobProgram::Module { file: name } = &attempt.spec.program else {
            unreachable!("only the tasks of a module load one")
        };
        let refused =
            |reason: &str| TaskError::user(format!("{name} cannot run as a job: {reason}"));
        let engine = ENGINE.get().ok_or_else(|| {
            refused(
                "this program has no engine for modules; use a cluster or `onefold mr run --local`",
            )
        })?;
        let file =
            SideFile::find(attempt, name).ok_or_else(|| refused("no such file was sent along"))?;
        let mut bytes = vec![0; file.size().min(JOB_MODULE_BYTES_MAX as u64 + 1) as usize];
        file.read(&mut bytes)?;
        let (module, is_new) = engine.load(&bytes).map_err(|reason| refused(&reason))?;
        attempt.count("modules_compiled", u64::from(is_new));
        attempt.stop.proceed()?;
        let bounds = Bounds::of(attempt).map_err(|reason| refused(&reason))?;
        Ok(Self { attempt, name, module, bounds })
    }

    /// Calls an export of a fresh instance.
    pub(crate) fn run(
        &self,
        export: &str,
        input: &mut dyn Input,
        sink: Sink<'_, '_>,
    ) -> Result<(), Failure> {
        let mut host = TaskHost::new(self.attempt, &self.bounds, input, sink);
        self.module.run(export, &mut host).map_err(|failure| Failure {
            position: failure.position,
            is_fault: host.error.is_none(),
            error: host.error.unwrap_or(TaskError::user(failure.reason)),
        })
    }

    /// The error of a failure. `place` says where in the input the module was.
    pub(crate) fn error(&self, failure: Failure, place: &str) -> TaskError {
        let reason = match failure.error {
            TaskError::User { reason } => reason,
            TaskError::TimedOut { seconds } => {
                format!("made no progress for {seconds} s; unless it loops, raise --task-timeout")
            }
            other => return other,
        };
        let log = self.attempt.lock_log().last_lines();
        let heading = if log.is_empty() { "" } else { "; its log ends:\n" };
        TaskError::user(format!("{place}, {} {reason}{heading}{log}", self.name))
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.error.fmt(f)
    }
}
