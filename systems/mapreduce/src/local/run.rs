//! The loop that takes the place of coordinator and workers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::Scope;
use std::time::{Duration, Instant};

use onefold_types::NodeId;

use super::files::DiskFiles;
use super::find::splits;
use super::output::{Output, Place};
use super::scratch::ScratchFolder;
use crate::api::{JobDefinition, JobId, JobState, MapReduceError, Phase, TaskKind, TaskName};
use crate::attempt::{Attempt, Running, TaskError, TaskLimits, final_name, temporary_name};
use crate::input::MapInput;
use crate::job::{
    Action, AttemptId, AttemptName, AttemptReport, Heartbeat, Job, MapSource, Outcome, Report,
    Scheduler, Work, WorkerId,
};
use crate::shuffle::{Run, Source, SourceBytes};
use crate::task::{ReduceInput, TaskInput, execute, may_reduce_nothing, report_of, set_up};
use crate::timing::wall_clock;

/// The one job of a local run.
const JOB: JobId = JobId(1);

/// The one worker, and its name in messages.
const WORKER: WorkerId = WorkerId { node: NodeId(0), incarnation: 0 };

/// Time between two looks at running attempts.
const TICK: Duration = Duration::from_millis(100);

/// How a local run uses the machine.
#[derive(Clone, Debug)]
pub struct LocalOptions {
    /// Tasks at once; at least 1. They share a quarter of the machine's memory.
    pub threads: usize,
    /// Where map output and scratch files go; `None` for the system's temporary folder.
    pub scratch: Option<PathBuf>,
    /// Set it to give the job up.
    pub cancel: Arc<AtomicBool>,
}

impl Default for LocalOptions {
    fn default() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self { threads, scratch: None, cancel: Arc::default() }
    }
}

/// Runs a job on this machine alone. `spec.input` and `spec.output` are paths of the machine.
/// `progress` sees the status about ten times a second, on the calling thread, which is blocked
/// until the job has ended.
///
/// # Errors
/// As [`MapReduce::submit_job`](crate::MapReduce::submit_job). A job that ran and failed is no error: its
/// status says so.
pub fn run_local_job(
    spec: JobDefinition,
    options: &LocalOptions,
    progress: impl FnMut(&JobState),
) -> Result<JobState, MapReduceError> {
    run_with_limits(spec, options, TaskLimits::default(), progress)
}

pub(super) fn run_with_limits(
    spec: JobDefinition,
    options: &LocalOptions,
    limits: TaskLimits,
    progress: impl FnMut(&JobState),
) -> Result<JobState, MapReduceError> {
    spec.validate()?;
    let spec = spec.with_typed_rows();
    let place = Place::check(&spec)?;
    let (inputs, notes) = splits(&spec, &place.folder, options.threads)?;
    let scratch = ScratchFolder::new(options.scratch.as_deref()).map_err(|error| {
        MapReduceError::invalid(format!("no scratch folder can be made: {error}"))
    })?;
    let loaded = place.loaded.clone();
    let output = Output::create(place, &spec)?;
    let reduces = spec.reducers.unwrap_or_else(|| default_reduces(options.threads));
    let files = DiskFiles { temporary: output.temporary() };
    let inputs = set_up(&spec, inputs, reduces, loaded.as_ref(), &files)?;
    let mut status = JobState::new(JOB, &spec.name, &spec.output, wall_clock());
    status.summary.started = Some(status.summary.submitted);
    status.input_bytes = inputs.iter().map(MapInput::bytes).sum();
    status.workers = 1;
    status.warnings = notes;
    let run = LocalRun {
        files,
        spec: Arc::new(spec),
        inputs,
        reduces,
        limits,
        scratch: scratch.path().to_owned(),
        output,
        slots: options.threads.max(1),
        cancel: options.cancel.clone(),
    };
    Ok(run.run(status, progress))
}

fn default_reduces(threads: usize) -> u32 {
    u32::try_from(threads.clamp(1, 64)).expect("it is clamped")
}

struct LocalRun {
    spec: Arc<JobDefinition>,
    inputs: Vec<MapInput>,
    reduces: u32,
    limits: TaskLimits,
    files: DiskFiles,
    scratch: PathBuf,
    output: Output,
    slots: usize,
    cancel: Arc<AtomicBool>,
}

impl LocalRun {
    fn run(&self, mut status: JobState, mut progress: impl FnMut(&JobState)) -> JobState {
        let mut scheduler = Scheduler::new(0, 0, u64::MAX / 2);
        let hosts = vec![Vec::new(); self.inputs.len()];
        let mut job = Job::new(1, 0, hosts, self.reduces, Vec::new());
        job.policy = self.spec.policy();
        scheduler.add_job(JOB, job, []);
        let began = Instant::now();
        let outcome = std::thread::scope(|scope| {
            let (reports, inbox) = channel();
            let mut running = BTreeMap::new();
            let mut finished = Vec::new();
            let outcome = loop {
                let elapsed = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                scheduler.tick(elapsed);
                if self.cancel.load(Ordering::Relaxed) {
                    scheduler.job_mut(JOB).expect("the job").cancel();
                }
                let heartbeat = self.heartbeat(&mut running, &mut finished);
                let instructions = scheduler.heartbeat(&heartbeat);
                for name in &instructions.stop {
                    if let Some(running) = running.get(name) {
                        running.stop();
                    }
                }
                for work in instructions.start {
                    let name = work.name;
                    let attempt = Arc::new(self.attempt(name));
                    self.start(scope, attempt.clone(), work, reports.clone());
                    running.insert(name, Running::new(attempt));
                }
                if let Some(outcome) = self.act(&mut scheduler) {
                    break outcome;
                }
                status.update(scheduler.job(JOB).expect("the job"));
                progress(&status);
                collect(&inbox, &mut finished);
            };
            for running in running.values() {
                running.stop();
            }
            outcome
        });
        status.update(scheduler.job(JOB).expect("the job"));
        self.end(&mut status, outcome);
        progress(&status);
        status
    }

    fn heartbeat(
        &self,
        running: &mut BTreeMap<AttemptName, Running>,
        finished: &mut Vec<(AttemptName, Report)>,
    ) -> Heartbeat {
        let mut attempts = Vec::new();
        for (name, report) in finished.drain(..) {
            running.remove(&name);
            attempts.push(AttemptReport { name, report });
        }
        for (&name, running) in running {
            running.watch();
            attempts.push(AttemptReport { name, report: running.report() });
        }
        let slots = u32::try_from(self.slots).unwrap_or(u32::MAX);
        Heartbeat { worker: WORKER, slots, attempts, jobs: Vec::new() }
    }

    fn attempt(&self, name: AttemptName) -> Attempt {
        let maps = u32::try_from(self.inputs.len()).expect("the number of splits is bounded");
        let scratch = self.scratch.join(format!("{}-{}", name.task, name.attempt));
        let attempt =
            Attempt::new(name, self.spec.clone(), maps, self.reduces, scratch, self.limits);
        Attempt { is_local: true, ..attempt }
    }

    fn start<'scope, 'env: 'scope>(
        &'env self,
        scope: &'scope Scope<'scope, 'env>,
        attempt: Arc<Attempt>,
        work: Work,
        reports: Sender<(AttemptName, Report)>,
    ) {
        scope.spawn(move || {
            let report = self.execute(&attempt, &work.sources);
            let _ = std::fs::remove_dir_all(&attempt.scratch);
            // Nobody listens any more when the job has ended.
            let _ = reports.send((work.name, report));
        });
    }

    fn execute(&self, attempt: &Attempt, sources: &[MapSource]) -> Report {
        if let Err(source) = std::fs::create_dir_all(&attempt.scratch) {
            let error = TaskError::disk("create", &attempt.scratch, source);
            return report_of(error, sources);
        }
        let index = attempt.task.index;
        match attempt.task.kind {
            TaskKind::Map => {
                let output = map_output(&self.scratch, index, attempt.attempt);
                let input = &self.inputs[index as usize];
                let input = TaskInput::Map { input, output: &output };
                execute(attempt, input, &self.files, sources)
            }
            TaskKind::Reduce => match self.segments(attempt, sources) {
                Ok(input) => execute(attempt, TaskInput::Reduce(input), &self.files, sources),
                Err(error) => report_of(error, sources),
            },
        }
    }

    fn segments(&self, attempt: &Attempt, sources: &[MapSource]) -> Result<ReduceInput, TaskError> {
        let (mut segments, mut records) = (Vec::new(), 0);
        let mut are_all_empty = true;
        for (map, source) in (0..).zip(sources) {
            let path = map_output(&self.scratch, map, source.attempt);
            let run = Run::open(&path)?;
            are_all_empty &= run.is_empty();
            let segment = run.segment(attempt.task.index)?;
            records += segment.records;
            if segment.length > 0 {
                let (offset, length) = (segment.offset, segment.length);
                let bytes = SourceBytes::Path { path, offset, length };
                segments.push(Source { bytes, origin: Some(map) });
            }
        }
        let reduces_nothing = are_all_empty && may_reduce_nothing(attempt, records);
        Ok(ReduceInput { segments, records, reduces_nothing })
    }

    fn act(&self, scheduler: &mut Scheduler) -> Option<Outcome> {
        for (_, action) in scheduler.take_actions() {
            let job = scheduler.job_mut(JOB).expect("the job");
            match action {
                Action::Record(record) => job.recorded(record.task, record.attempt),
                Action::Commit { task, attempt } => {
                    let name = final_name(&self.spec, task);
                    match self.output.commit(&self.spec, &temporary_name(task, attempt), &name) {
                        Ok(()) => job.committed(task, attempt),
                        Err(error) => {
                            let reason = format!("{name} cannot be renamed: {error}");
                            // Some of its files may be in place, beside which another attempt must not write.
                            job.abort(reason);
                        }
                    }
                }
                Action::End(outcome) => return Some(outcome),
            }
        }
        None
    }

    fn end(&self, status: &mut JobState, outcome: Outcome) {
        let marked = match outcome {
            Outcome::Succeeded => self
                .output
                .succeed(&self.spec)
                .map_err(|error| format!("the output cannot be put into its place: {error}")),
            Outcome::Failed { reason } => Err(reason),
            Outcome::Cancelled => {
                status.end(Phase::Cancelled, wall_clock());
                return;
            }
        };
        let phase = match marked {
            Ok(()) => Phase::Succeeded,
            Err(reason) => {
                status.error = Some(reason);
                Phase::Failed
            }
        };
        status.end(phase, wall_clock());
    }
}

/// Waits a moment for attempts that end.
fn collect(inbox: &Receiver<(AttemptName, Report)>, finished: &mut Vec<(AttemptName, Report)>) {
    match inbox.recv_timeout(TICK) {
        Ok(report) => finished.push(report),
        Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => return,
    }
    finished.extend(inbox.try_iter());
}

/// Where the output of a map task is.
fn map_output(folder: &Path, map: u32, attempt: AttemptId) -> PathBuf {
    folder.join(format!("{}-{attempt}.run", TaskName::map(map)))
}
