//! One step of a job that is written in Python.

use serde::{Deserialize, Serialize};

use super::routes::Flow;
use super::rules::first_broken;
use super::steps::LaterSteps;
use super::{JobDefinition, JobProgram, OutputFormat};

/// Most steps of one file, and most rounds of one step, as in `steps.py`.
const STEPS_MAX: usize = 1000;

/// What the nodes know of one step of a Python file. Each step is a job of its own, which reads the output of the step
/// before. A step without `reduce` has 0 reducers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PythonStep {
    /// The name of the file among the job's [`files`](JobDefinition::files) or [`side_files`](JobDefinition::side_files).
    pub file: String,
    /// Which step it is, from 0.
    pub index: usize,
    /// How many steps the file has.
    pub steps: usize,
    /// Whether it has `map_batches` in place of `map`.
    pub has_batches: bool,
    /// Whether it has `combine`.
    pub has_combine: bool,
    /// Whether it has a partitioner, an order of values, or a function at the start or the end of a task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hooks: bool,
    /// See [`JobDefinition::next_step`].
    #[serde(default)]
    pub(super) later: Option<Box<LaterSteps>>,
    #[serde(default, skip_serializing_if = "Flow::is_plain")]
    pub(crate) flow: Box<Flow>,
}

impl PythonStep {
    /// What the folder of a result between two steps begins with. The step that reads it removes it at its end.
    pub const INTERMEDIATE: &str = "_temporary/step-";

    /// The only step of a file with `map`.
    pub fn new(file: impl Into<String>) -> Self {
        let file = file.into();
        Self {
            file,
            index: 0,
            steps: 1,
            has_batches: false,
            has_combine: false,
            has_hooks: false,
            later: None,
            flow: Box::default(),
        }
    }

    /// Whether it writes the job's result.
    pub fn is_last(&self) -> bool {
        self.index + 1 == self.steps
    }

    /// The same step without the paths of results, which differ in each run of the job.
    pub(crate) fn in_any_run(&self) -> Self {
        let flow = Flow { side_input: None, waiting: Vec::new(), ..*self.flow.clone() };
        Self { later: None, flow: Box::new(flow), ..self.clone() }
    }

    /// The file that its tasks get as a whole: the result of the one reducer of an earlier step.
    pub(crate) fn side_input_path(&self) -> Option<String> {
        self.flow.side_input.as_ref().map(|folder| format!("{folder}part-r-00000"))
    }

    /// Tells it from the job's other steps and rounds in the names of files.
    pub(crate) fn label(&self) -> String {
        let number = self.index.saturating_add(1);
        match self.flow.round {
            0 => number.to_string(),
            round => format!("{number}-{}", round.saturating_add(1)),
        }
    }
}

impl JobDefinition {
    pub(crate) fn python_step(&self) -> Option<&PythonStep> {
        match &self.program {
            JobProgram::Python(step) => Some(step),
            _ => None,
        }
    }

    pub(super) fn python_step_mut(&mut self) -> Option<&mut PythonStep> {
        match &mut self.program {
            JobProgram::Python(step) => Some(step),
            _ => None,
        }
    }

    pub(crate) fn is_python(&self) -> bool {
        self.python_step().is_some()
    }

    /// Whether the job's own pyarrow decodes its input.
    pub(crate) fn reads_with_pyarrow(&self) -> bool {
        let has_batches = self.python_step().is_some_and(|step| step.has_batches);
        let has_pyarrow = has_batches || self.reads_earlier_result();
        has_pyarrow && self.reads_parquet() && !self.reshapes_columns()
    }

    /// Whether the node decodes rows for Python. Python parses whole lines of JSON itself.
    pub(super) fn gives_python_rows(&self) -> bool {
        let settings = &self.settings;
        let reads_documents =
            self.reads_json_lines() && settings.columns.is_none() && !self.reshapes_columns();
        self.is_python()
            && settings.table.is_some()
            && !reads_documents
            && !self.reads_with_pyarrow()
    }

    fn reshapes_columns(&self) -> bool {
        self.settings.column_types.is_some() || self.settings.union_by_name
    }

    /// Whether the job's own pyarrow encodes its output, which then needs no declared columns.
    pub(crate) fn writes_with_pyarrow(&self) -> bool {
        self.python_step().is_some_and(|step| step.has_batches || self.reducers != Some(0))
            && self.writes_parquet()
            && self.settings.output_columns.is_none()
    }

    /// Whether Python writes each result as a line of JSON, which then needs no declared columns.
    pub(crate) fn writes_python_documents(&self) -> bool {
        self.is_python()
            && self.settings.output_format == Some(OutputFormat::Jsonl)
            && self.settings.output_columns.is_none()
    }

    /// Whether any of its steps does what the runtime of 0.4.0 would refuse or leave out.
    pub(super) fn needs_python_hooks(&self) -> bool {
        self.steps().any(|job| job.is_beyond_level_4())
    }

    fn is_beyond_level_4(&self) -> bool {
        let Some(step) = self.python_step() else { return false };
        let reduces_to_tables = self.writes_with_pyarrow() && self.reducers != Some(0);
        let recovers = self.settings.skip_bad_records.is_some() || self.settings.resumable;
        step.has_hooks
            || !step.flow.is_plain()
            || reduces_to_tables
            || (step.steps > 1 && recovers)
            || self.writes_python_documents()
    }

    /// Whether Python makes tables of its input itself, which all get the columns of the first files.
    pub(crate) fn reads_own_tables(&self) -> bool {
        let reads_documents = self.reads_json_lines() && !self.gives_python_rows();
        self.python_step().is_some_and(|step| step.has_batches)
            && !self.reads_earlier_result()
            && (reads_documents || self.reads_with_pyarrow())
    }

    pub(super) fn broken_python(&self, step: &PythonStep) -> Option<String> {
        let later = self.later_steps();
        let following = later.map_or(0, |later| later.outlines.len());
        let rounds = step.flow.rounds.as_ref().map_or(0, |rounds| rounds.count_max);
        first_broken(&[
            (step.steps > STEPS_MAX, "it has more than 1,000 steps"),
            (step.index.saturating_add(following) >= step.steps, "its step is none of the file's"),
            (
                later.is_some_and(|later| !later.between.contains(PythonStep::INTERMEDIATE)),
                "the results between its steps need a temporary folder",
            ),
            (rounds > STEPS_MAX, "it has more than 1,000 rounds"),
            (rounds > 0 && following == 0, "its last step cannot have rounds"),
            (
                step.has_batches && step.steps == 1 && self.settings.skip_bad_records.is_some(),
                "map_batches fails for a whole table, so it cannot have --skip-bad-records",
            ),
        ])
    }
}
