//! The steps of a job in Python. Its file travels as a side file, and this machine's Python describes it.

use std::process::{Command, Stdio};

use onefold_mapreduce::{
    JobDefinition, JobProgram, OutputFormat, PythonStep, StepOutline, TableFormat,
    write_python_runtime,
};
use serde::Deserialize;

use crate::side_files::{PYTHON_ENVIRONMENT, SideFiles};
use crate::{Error, Result};

/// Which formats the flags have named. `map_batches` reads and writes Parquet otherwise.
#[derive(Clone, Copy)]
pub struct NamedFormats {
    /// Whether that of the input was named.
    pub input: bool,
    /// Whether that of the output was named.
    pub output: bool,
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
        let basic = ["map", "map_batches", "combine", "reduce"];
        outline.has_hooks = self.functions.iter().any(|name| !basic.contains(&name.as_str()));
        outline.reducers = if self.has("reduce") { self.reducers.or(reducers) } else { Some(0) };
        outline
    }
}

/// The steps of a job in Python, whose formats it sets where no flag has. Any other job has none.
///
/// # Errors
/// When Python is missing or refuses the file, or the number of reducers does not fit it.
pub fn steps(
    whole: &mut JobDefinition,
    side_files: &SideFiles,
    named: NamedFormats,
) -> Result<Vec<StepOutline>> {
    let JobProgram::Python(PythonStep { file, .. }) = &whole.program else {
        return Ok(Vec::new());
    };
    let all = describe(file, whole, side_files)?;
    let has_reduce = all.iter().any(|step| step.has("reduce"));
    if has_reduce && whole.reducers == Some(0) {
        return Error::unfit(format!("{file} has reduce, which needs at least one reducer"));
    }
    if !has_reduce && whole.reducers.unwrap_or(0) != 0 {
        return Error::unfit(format!("{file} has no reduce; leave out --reducers"));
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
fn describe(file: &str, whole: &JobDefinition, side_files: &SideFiles) -> Result<Vec<Described>> {
    let folder = tempfile::tempdir().map_err(Error::local("cannot make a temporary folder"))?;
    let runtime = folder.path().join(".onefold");
    write_python_runtime(&runtime).map_err(Error::local("cannot write in a temporary folder"))?;
    side_files.link_into(folder.path())?;
    let packages = folder.path().join(PYTHON_ENVIRONMENT);
    let own_python = packages.join("bin/python3");
    let mut python = Command::new(if own_python.exists() { own_python } else { "python3".into() });
    python.arg("-B").arg(runtime).arg(file).current_dir(folder.path()).envs(whole.variables());
    if packages.is_dir() {
        python.env("PYTHONPATH", packages);
    }
    let output = python.stderr(Stdio::inherit()).output();
    let output =
        output.map_err(Error::local(format!("{file} needs python3 on this machine too")))?;
    let Ok(answer) = serde_json::from_slice::<std::result::Result<_, String>>(&output.stdout)
    else {
        return Error::unfit(format!("python3 could not read {file} ({})", output.status));
    };
    answer.map_err(|reason| Error::Python(format!("{file} cannot run as a job:\n{reason}")))
}
