//! The steps of a job in Python. Its file travels as a side file, and this machine's Python describes it.

use std::process::{Command, Stdio};

use onefold_mapreduce::{
    JobDefinition, JobProgram, JobSettings, OutputFormat, PythonStep, Rounds, StepOutline,
    StepRoute, StepSource, TableFormat, write_python_runtime,
};
use serde::Deserialize;

use crate::side_files::{PYTHON_ENVIRONMENT, SideFiles};
use crate::{Error, Result};

/// What the flags have named. Without a format, `map_batches` reads and writes Parquet.
pub struct Named {
    /// Whether the format of the input was named.
    pub input_format: bool,
    /// Whether that of the output was.
    pub output_format: bool,
    /// The name of each of the job's input paths; empty if they have none.
    pub inputs: Vec<String>,
}

/// The steps of a job. Only one in Python has any.
#[derive(Default)]
pub struct Steps {
    described: Vec<Described>,
    outlines: Vec<StepOutline>,
    input_names: Vec<String>,
}

impl Steps {
    /// Whether there are results between steps.
    pub fn are_several(&self) -> bool {
        self.outlines.len() > 1
    }

    /// The job to submit. See [`JobDefinition::into_first_step`] for `between`.
    pub fn first(&self, whole: &JobDefinition, between: &str) -> JobDefinition {
        let routes = Vec::from_iter(self.described.iter().map(|step| self.route(step, whole)));
        whole.clone().into_first_routed_step(&self.outlines, &routes, between)
    }

    fn route(&self, step: &Described, whole: &JobDefinition) -> StepRoute {
        let mut route = StepRoute::default();
        route.rounds.clone_from(&step.rounds);
        if step.has_side_input {
            route.source = StepSource::Same;
        }
        if let Some(DescribedInput { name, settings }) = &step.input {
            let own = self.input_names.iter().zip(&whole.input).filter(|(given, _)| *given == name);
            let paths = own.map(|(_, path)| path.clone()).collect();
            route.source = StepSource::Named { paths, settings: settings.clone() };
        }
        route
    }
}

/// What `describe.py` says of a step.
#[derive(Deserialize)]
struct Described {
    functions: Vec<String>,
    reducers: Option<u32>,
    input: Option<DescribedInput>,
    #[serde(default)]
    has_side_input: bool,
    rounds: Option<Rounds>,
}

/// The named input that a step maps.
#[derive(Deserialize)]
struct DescribedInput {
    name: String,
    settings: Box<JobSettings>,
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
/// When Python is missing or refuses the file, or the flags do not fit it.
pub fn steps(whole: &mut JobDefinition, side_files: &SideFiles, named: Named) -> Result<Steps> {
    let JobProgram::Python(PythonStep { file, .. }) = &whole.program else {
        if !named.inputs.is_empty() {
            return Error::unfit("only a job in Python has named inputs; give --input");
        }
        return Ok(Steps::default());
    };
    let all = describe(file, whole, side_files)?;
    check_inputs(file, &all, whole, &named)?;
    let has_reduce = all.iter().any(|step| step.has("reduce"));
    if has_reduce && whole.reducers == Some(0) {
        return Error::unfit(format!("{file} has reduce, which needs at least one reducer"));
    }
    if !has_reduce && whole.reducers.unwrap_or(0) != 0 {
        return Error::unfit(format!("{file} has no reduce; leave out --reducers"));
    }
    let steps = Vec::from_iter(all.iter().map(|step| step.outline(whole.reducers)));
    if steps.first().is_some_and(|first| first.has_batches) && !named.input_format {
        whole.settings.table.get_or_insert(TableFormat::Parquet);
    }
    if steps.last().is_some_and(StepOutline::writes_tables) && !named.output_format {
        whole.settings.output_format.get_or_insert(OutputFormat::Parquet);
    }
    Ok(Steps { described: all, outlines: steps, input_names: named.inputs })
}

/// Each input of the file needs a path, and each path an input.
fn check_inputs(
    file: &str,
    steps: &[Described],
    whole: &JobDefinition,
    named: &Named,
) -> Result<()> {
    let inputs = steps.iter().filter_map(|step| step.input.as_ref());
    let declared = Vec::from_iter(inputs.map(|input| &input.name));
    if let Some(unknown) = named.inputs.iter().find(|name| !declared.contains(name)) {
        return Error::unfit(format!(
            "{file} has no input named {unknown}; add it to its `inputs`"
        ));
    }
    if let Some(missing) = declared.iter().find(|name| !named.inputs.contains(name)) {
        return Error::unfit(format!("{file} has named inputs; give --named-input {missing}=PATH"));
    }
    if !declared.is_empty() && (named.input_format || whole.has_input_format()) {
        return Error::unfit(format!(
            "each input of {file} has its own format; give such options to its Input, and not as flags"
        ));
    }
    Ok(())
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
