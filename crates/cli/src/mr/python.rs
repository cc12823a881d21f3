//! `mr run job.py`.

use std::path::Path;

use anyhow::{anyhow, ensure};
use onefold_mapreduce::{JobDefinition, JobProgram, PythonStep};

use super::RunArgs;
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

/// An error has one line: the first and the last of this message. Those between them are printed before it.
pub(super) fn with_traceback(message: &str) -> anyhow::Error {
    let lines = Vec::from_iter(message.lines());
    let [first, traceback @ .., last] = lines.as_slice() else { return anyhow!("{message}") };
    for line in traceback {
        eprintln!("{}", plain((*line).to_owned()));
    }
    anyhow!("{first} {last}")
}
