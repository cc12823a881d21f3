//! `mr run job.py`: the file travels as a side file, and each of its steps becomes a job.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, anyhow, ensure};
use onefold_mapreduce::{
    InputFormat, JobDefinition, JobProgram, JobSettings, OutputFormat, PythonStep, TableFormat,
    write_python_runtime,
};
use serde::Deserialize;

use super::RunArgs;
use super::side_files::{PYTHON_ENVIRONMENT, SideFiles};
use crate::output::plain;

impl RunArgs {
    /// The job's Python file.
    pub(super) fn python_file(&self) -> Option<&Path> {
        self.arguments.first().filter(|job| self.mapper.is_none() && is_python(job)).map(Path::new)
    }
}

pub(super) fn is_python(job: &str) -> bool {
    Path::new(job).extension().is_some_and(|extension| extension == "py")
}

/// The job as a whole, before its steps are known.
pub(super) fn spec(path: &str) -> anyhow::Result<JobDefinition> {
    ensure!(Path::new(path).is_file(), "there is no file {path} on this machine");
    let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
    Ok(JobDefinition::new(JobProgram::Python(PythonStep::new(name)), Vec::new(), ""))
}

/// Which formats the flags have named. `map_batches` reads and writes Parquet otherwise.
#[derive(Clone, Copy)]
pub(super) struct NamedFormats {
    pub(super) input: bool,
    pub(super) output: bool,
}

/// What `describe.py` says of a step.
#[derive(Deserialize)]
struct Described {
    functions: Vec<String>,
    reducers: Option<u32>,
}

impl Described {
    fn has(&self, function: &str) -> bool {
        self.functions.iter().any(|name| name == function)
    }

    fn writes_tables(&self) -> bool {
        self.has("map_batches") && !self.has("reduce")
    }
}

/// The jobs to run one after the other; any other job than one in Python is its only step. All have the paths of the
/// whole job.
pub(super) fn steps(
    whole: JobDefinition,
    side_files: &SideFiles,
    named: NamedFormats,
) -> anyhow::Result<Vec<JobDefinition>> {
    let JobProgram::Python(PythonStep { file, .. }) = &whole.program else {
        return Ok(vec![whole]);
    };
    let all = describe(file, &whole, side_files)?;
    if all.iter().any(|step| step.has("reduce")) {
        ensure!(whole.reducers != Some(0), "{file} has reduce, which needs at least one reducer");
    } else {
        ensure!(whole.reducers.unwrap_or(0) == 0, "{file} has no reduce; leave out --reducers");
    }
    let mut jobs = Vec::new();
    for (index, described) in all.iter().enumerate() {
        let mut step = PythonStep::new(file);
        step.index = index;
        step.steps = all.len();
        step.has_batches = described.has("map_batches");
        step.has_combine = described.has("combine");
        let mut job = whole.clone();
        if all.len() > 1 {
            job.name = format!("{}, step {} of {}", whole.name, index + 1, all.len());
        }
        job.reducers =
            if described.has("reduce") { described.reducers.or(whole.reducers) } else { Some(0) };
        if index > 0 {
            job.settings = without_input(&whole.settings);
            job.settings.table = all[index - 1].writes_tables().then_some(TableFormat::Parquet);
        } else if step.has_batches && !named.input {
            job.settings.table.get_or_insert(TableFormat::Parquet);
        }
        if !step.is_last() {
            copy_output(&JobSettings::default(), &mut job.settings);
        }
        if described.writes_tables() && !(step.is_last() && named.output) {
            job.settings.output_format.get_or_insert(OutputFormat::Parquet);
        }
        job.program = JobProgram::Python(step);
        jobs.push(job);
    }
    Ok(jobs)
}

/// The settings of a step that reads what another one has written.
fn without_input(whole: &JobSettings) -> JobSettings {
    let mut settings = JobSettings::default();
    copy_output(whole, &mut settings);
    settings.input_format = Some(InputFormat::Text);
    settings.set_demands(whole.demands());
    settings.maps = whole.maps;
    settings.map_attempts = whole.map_attempts;
    settings.reduce_attempts = whole.reduce_attempts;
    settings.map_speculative = whole.map_speculative;
    settings.reduce_speculative = whole.reduce_speculative;
    settings.archives.clone_from(&whole.archives);
    settings.python_environment.clone_from(&whole.python_environment);
    settings
}

fn copy_output(from: &JobSettings, to: &mut JobSettings) {
    to.output_format = from.output_format;
    to.output_columns.clone_from(&from.output_columns);
    to.output_folders.clone_from(&from.output_folders);
    to.load = from.load;
    to.compress = from.compress;
    to.codec.clone_from(&from.codec);
    to.parts = from.parts;
    to.short_part_names = from.short_part_names;
}

/// Asks this machine's Python, in a folder like that of a task.
fn describe(
    file: &str,
    whole: &JobDefinition,
    side_files: &SideFiles,
) -> anyhow::Result<Vec<Described>> {
    let folder = tempfile::tempdir().context("cannot make a temporary folder")?;
    let runtime = folder.path().join(".onefold");
    write_python_runtime(&runtime)?;
    side_files.link_into(folder.path())?;
    let packages = folder.path().join(PYTHON_ENVIRONMENT);
    let own_python = packages.join("bin/python3");
    let mut python = Command::new(if own_python.exists() { own_python } else { "python3".into() });
    python.arg("-B").arg(runtime).arg(file).current_dir(folder.path()).envs(whole.variables());
    if packages.is_dir() {
        python.env("PYTHONPATH", packages);
    }
    let output = python.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("{file} needs python3 on this machine too"))?;
    let answer: Result<Vec<Described>, String> = serde_json::from_slice(&output.stdout)
        .map_err(|_| anyhow!("python3 could not read {file} ({})", output.status))?;
    answer.map_err(|reason| with_traceback(&format!("{file} cannot run as a job:\n{reason}")))
}

/// An error has one line: the first and the last of this message. Those between them are printed before it.
pub(super) fn with_traceback(message: &str) -> anyhow::Error {
    let lines = Vec::from_iter(message.lines());
    let [first, traceback @ .., last] = lines.as_slice() else { return anyhow!("{message}") };
    for line in traceback {
        eprintln!("{}", plain((*line).to_owned()));
    }
    anyhow!("{first} {last}")
}
