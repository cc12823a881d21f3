//! A Python job as a chain of jobs, one for each step. Each knows enough to make the next one.

use serde::{Deserialize, Serialize};

use super::{
    JobDefinition, JobProgram, JobSettings, OutputFormat, PythonStep, StepRoute, StepSource,
};

/// What the nodes have to know of a step before it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StepOutline {
    /// Whether it has `map_batches` in place of `map`.
    pub has_batches: bool,
    /// Whether it has `combine`.
    pub has_combine: bool,
    /// Whether it has a partitioner, an order of values, or a function at the start or the end of a task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hooks: bool,
    /// As [`JobDefinition::reducers`]; 0 if it has no `reduce`.
    pub reducers: Option<u32>,
}

impl StepOutline {
    /// Whether its results are tables.
    pub fn writes_tables(&self) -> bool {
        self.has_batches && self.reducers == Some(0)
    }
}

/// The steps that follow a job. The names of its fields are a format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LaterSteps {
    pub(super) outlines: Vec<StepOutline>,
    /// The route of each outline; empty if all have the default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) routes: Vec<StepRoute>,
    /// The name of the whole job.
    name: String,
    /// What the paths of the results between steps begin with.
    pub(super) between: String,
    /// The output of the last step.
    pub(super) output: String,
    /// How the last step writes. No other setting is taken from here, so none gets past an authorizer.
    settings: JobSettings,
}

impl LaterSteps {
    /// The table that the last step loads.
    pub(super) fn loaded_table(&self) -> Option<&str> {
        self.settings.load.map(|_| self.output.trim_end_matches('/'))
    }

    /// The name of the job of a step.
    pub(super) fn name_of(&self, step: &PythonStep) -> String {
        let name =
            format!("{}, step {} of {}", self.name, step.index.saturating_add(1), step.steps);
        match step.flow.rounds {
            Some(_) => format!("{name}, round {}", step.flow.round.saturating_add(1)),
            None => name,
        }
    }

    /// Where a step writes that is not the last.
    pub(super) fn result_of(&self, step: &PythonStep) -> String {
        format!("{}{}/", self.between, step.label())
    }
}

impl JobDefinition {
    /// Makes a whole Python job its first step. Any other job, and one without outlines, stays as it is.
    ///
    /// The paths of the results between steps begin with `between`, which has to contain
    /// [`INTERMEDIATE`](super::PythonStep::INTERMEDIATE).
    #[must_use]
    pub fn into_first_step(self, outlines: &[StepOutline], between: &str) -> Self {
        self.into_first_routed_step(outlines, &[], between)
    }

    /// As [`into_first_step`](Self::into_first_step), with a route for each outline.
    #[must_use]
    pub fn into_first_routed_step(
        mut self,
        outlines: &[StepOutline],
        routes: &[StepRoute],
        between: &str,
    ) -> Self {
        if let Some(StepRoute { source: StepSource::Named { paths, settings }, .. }) =
            routes.first()
        {
            self.take_named_input(paths, settings);
        }
        let are_plain = routes.iter().all(|route| *route == StepRoute::default());
        let JobProgram::Python(step) = &mut self.program else { return self };
        step.steps = outlines.len().max(1);
        let mut steps = LaterSteps {
            outlines: outlines.to_vec(),
            routes: if are_plain { Vec::new() } else { routes.to_vec() },
            name: self.name.clone(),
            between: between.to_owned(),
            output: self.output.clone(),
            settings: JobSettings::default(),
        };
        copy_output(&self.settings, &mut steps.settings);
        self.become_step(0, steps);
        self
    }

    /// The step that follows the last round of this one. See [`successor`](Self::successor).
    pub fn next_step(&self) -> Option<Self> {
        let step = self.python_step()?;
        let later = step.later.clone().filter(|later| !later.outlines.is_empty())?;
        let source = later.routes.first().map_or(&StepSource::Earlier, |route| &route.source);
        let mut next = self.followed_by(source)?;
        next.become_step(step.index.saturating_add(1), *later);
        Some(next)
    }

    /// This job and those that follow it.
    pub(crate) fn steps(&self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self.clone()), Self::next_step)
    }

    /// The output of the whole job, and what the paths of the results between its steps begin with. `None` unless
    /// another step follows.
    pub(crate) fn final_output(&self) -> Option<(&str, &str)> {
        self.later_steps().map(|later| (later.output.as_str(), later.between.as_str()))
    }

    /// The output of the whole job.
    pub(crate) fn last_output(&self) -> &str {
        self.later_steps().map_or(&self.output, |later| &later.output)
    }

    pub(super) fn later_steps(&self) -> Option<&LaterSteps> {
        self.python_step()?.later.as_deref()
    }

    /// Takes the first of some steps for itself, and keeps the others.
    fn become_step(&mut self, index: usize, mut steps: LaterSteps) {
        let JobProgram::Python(step) = &mut self.program else { return };
        if steps.outlines.is_empty() {
            return;
        }
        let outline = steps.outlines.remove(0);
        if !steps.routes.is_empty() {
            step.flow.rounds = steps.routes.remove(0).rounds;
        }
        step.index = index;
        step.has_batches = outline.has_batches;
        step.has_combine = outline.has_combine;
        step.has_hooks = outline.has_hooks;
        self.reducers = outline.reducers;
        if step.steps > 1 {
            self.name = steps.name_of(step);
        }
        if steps.outlines.is_empty() {
            copy_output(&steps.settings, &mut self.settings);
            self.output = steps.output;
            step.later = None;
            return;
        }
        copy_output(&JobSettings::default(), &mut self.settings);
        self.settings.output_format = outline.writes_tables().then_some(OutputFormat::Parquet);
        self.output = steps.result_of(step);
        step.later = Some(Box::new(steps));
    }
}

fn copy_output(from: &JobSettings, to: &mut JobSettings) {
    to.output_format = from.output_format;
    to.output_columns.clone_from(&from.output_columns);
    to.output_folders.clone_from(&from.output_folders);
    to.load = from.load;
    to.merge_schema = from.merge_schema;
    to.compress = from.compress;
    to.codec.clone_from(&from.codec);
    to.parts = from.parts;
    to.short_part_names = from.short_part_names;
}

#[cfg(test)]
mod tests {
    use onefold_authz::Action;

    use super::*;
    use crate::api::{Load, TableFormat};

    fn first_step() -> JobDefinition {
        let program = JobProgram::Python(PythonStep::new("j.py"));
        let mut whole = JobDefinition::new(program, vec!["/b/in".to_owned()], "/b/out");
        whole.settings.table = Some(TableFormat::Csv);
        whole.settings.load = Some(Load::Append);
        let tables = StepOutline { has_batches: true, reducers: Some(0), ..Default::default() };
        let pairs = StepOutline::default();
        whole.into_first_step(&[tables, pairs, pairs], "/b/_temporary/step-7-")
    }

    #[test]
    fn each_step_reads_the_one_before_and_only_the_last_loads() {
        let mut first = first_step();
        first.settings.strict_sandbox = true;
        assert_eq!(first.validate(), Ok(()));
        let steps = Vec::from_iter(first.steps());
        let outputs = Vec::from_iter(steps.iter().map(|step| step.output.as_str()));
        assert_eq!(outputs, ["/b/_temporary/step-7-1/", "/b/_temporary/step-7-2/", "/b/out"]);
        let reads = Vec::from_iter(steps.iter().map(|step| step.settings.table));
        assert_eq!(reads, [Some(TableFormat::Csv), Some(TableFormat::Parquet), None]);
        let loads = Vec::from_iter(steps.iter().map(|step| step.settings.load));
        assert_eq!(loads, [None, None, Some(Load::Append)]);
        assert_eq!(steps[2].input, [outputs[1]]);
        assert_eq!(steps[2].name, "j.py, step 3 of 3");
        assert!(steps.iter().all(|step| step.settings.strict_sandbox));
    }

    #[test]
    fn the_first_step_needs_the_rights_of_all() {
        let first = first_step();
        let needed = first.accesses();
        assert!(needed.contains(&(Action::Delete, "/b/out".to_owned())));
        for (action, path) in first.steps().flat_map(|step| step.accesses()) {
            let covers = |right: &(Action, String)| right.0 == action && path.starts_with(&right.1);
            assert!(needed.iter().any(covers), "{action} {path}");
        }
    }
}
