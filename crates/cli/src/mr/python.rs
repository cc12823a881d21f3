//! `mr run job.py`: the file travels as a side file, and this machine's Python tells its steps.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, anyhow, ensure};
use onefold_mapreduce::{
    JobDefinition, JobProgram, OutputFormat, PythonStep, StepOutline, TableFormat,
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

    /// `reducers` are those of the whole job.
    fn outline(&self, reducers: Option<u32>) -> StepOutline {
        let mut outline = StepOutline::default();
        outline.has_batches = self.has("map_batches");
        outline.has_combine = self.has("combine");
        outline.reducers = if self.has("reduce") { self.reducers.or(reducers) } else { Some(0) };
        outline
    }
}

/// The steps of a job in Python, whose formats it sets where no flag has. Any other job has none.
pub(super) fn steps(
    whole: &mut JobDefinition,
    side_files: &SideFiles,
    named: NamedFormats,
) -> anyhow::Result<Vec<StepOutline>> {
    let JobProgram::Python(PythonStep { file, .. }) = &whole.program else {
        return Ok(Vec::new());
    };
    let all = describe(file, whole, side_files)?;
    if all.iter().any(|step| step.has("reduce")) {
        ensure!(whole.reducers != Some(0), "{file} has reduce, which needs at least one reducer");
    } else {
        ensure!(whole.reducers.unwrap_or(0) == 0, "{file} has no reduce; leave out --reducers");
    }
    let steps = Vec::from_iter(all.iter().map(|step| step.outline(whole.reducers)));
    if steps.first().is_some_and(|first| first.has_batches) && !named.input {
        whole.settings.table.get_or_insert(TableFormat::Parquet);
    }
    if steps.last().is_some_and(StepOutline::writes_tables) && !named.output {
        whole.settings.output_format.get_or_insert(OutputFormat::Parquet);
    }
    Ok(steps)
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
