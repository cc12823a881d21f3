//! What a step of a Python job reads, and how often it runs.

use serde::{Deserialize, Serialize};

use super::{Counters, InputFormat, JobDefinition, JobSettings, TableFormat};

/// The group of the counters that a job in Python counts itself.
pub(crate) const COUNTER_GROUP: &str = "job";

/// What a step reads, and how often it runs. By default it reads the result of the step before, once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StepRoute {
    /// What its first round reads.
    pub source: StepSource,
    /// `None` if it runs once. The last step of a job cannot have rounds.
    pub rounds: Option<Rounds>,
}

/// The records of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum StepSource {
    /// The result of the step before, and those that have waited for named inputs.
    #[default]
    Earlier,
    /// What the step before has read. That step has one reducer, whose result is this one's side input.
    Same,
    /// Files of its own. The result of the step before waits for a later step.
    Named {
        /// As [`JobDefinition::input`].
        paths: Vec<String>,
        /// Only the format of the files is taken from here, so nothing else gets past an authorizer.
        settings: Box<JobSettings>,
    },
}

/// When a step runs again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rounds {
    /// Most rounds.
    pub count_max: usize,
    /// A round that leaves this counter of the job at 0 is the last.
    pub while_counter: Option<String>,
    /// Whether a round reads [the same records](StepSource::Same) as the one before, and not its result.
    pub keeps_input: bool,
}

/// What the earlier steps and rounds have left to a step. The names of its fields are a format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Flow {
    /// Whether it reads input of the whole job, although another step or round has run before.
    pub(super) reads_job_input: bool,
    /// The folder of the result that its tasks get as a whole.
    pub(crate) side_input: Option<String>,
    /// The folders of the results of named inputs, which a later step reads.
    pub(super) waiting: Vec<String>,
    pub(crate) rounds: Option<Rounds>,
    /// Which round it is, from 0.
    pub(crate) round: usize,
}

impl Flow {
    pub(super) fn is_plain(&self) -> bool {
        *self == Self::default()
    }
}

impl JobDefinition {
    /// The job that a cluster submits when this one has succeeded with these counters: its next round, or else the
    /// [next step](Self::next_step).
    pub fn successor(&self, counters: &Counters) -> Option<Self> {
        let rounds = self.python_step()?.flow.rounds.as_ref();
        let counter = rounds.and_then(|rounds| rounds.while_counter.as_ref());
        if counter.is_some_and(|name| counters.get(COUNTER_GROUP, name) == 0) {
            return self.next_step();
        }
        self.next_round().or_else(|| self.next_step())
    }

    /// The same step once more, unless it has had all its rounds.
    pub(super) fn next_round(&self) -> Option<Self> {
        let step = self.python_step()?;
        let round = step.flow.round.saturating_add(1);
        let rounds = step.flow.rounds.as_ref().filter(|rounds| round < rounds.count_max)?;
        let source = if rounds.keeps_input { StepSource::Same } else { StepSource::Earlier };
        let mut next = self.followed_by(&source)?;
        let flow = &mut next.python_step_mut()?.flow;
        flow.rounds = Some(rounds.clone());
        flow.round = round;
        let later = step.later.as_deref()?;
        next.name = later.name_of(next.python_step()?);
        next.output = later.result_of(next.python_step()?);
        next.settings.output_format = self.settings.output_format;
        Some(next)
    }

    /// A copy of this step that has the input of its successor.
    pub(super) fn followed_by(&self, source: &StepSource) -> Option<Self> {
        let mut results = self.python_step()?.flow.waiting.clone();
        results.push(self.output.clone());
        let mut next = self.clone();
        let mut flow = Flow::default();
        match source {
            StepSource::Earlier => {
                next.input = results;
                next.settings = without_input(&self.settings);
                next.settings.table = self.writes_parquet().then_some(TableFormat::Parquet);
            }
            StepSource::Same => {
                flow.reads_job_input = !self.reads_earlier_result();
                flow.side_input = results.pop();
                flow.waiting = results;
            }
            StepSource::Named { paths, settings } => {
                flow.reads_job_input = true;
                flow.waiting = results;
                next.take_named_input(paths, settings);
            }
        }
        *next.python_step_mut()?.flow = flow;
        Some(next)
    }

    pub(super) fn take_named_input(&mut self, paths: &[String], settings: &JobSettings) {
        self.input = paths.to_vec();
        copy_format(settings, &mut self.settings);
    }

    /// Whether it says how its files are read, which named inputs say for themselves.
    pub fn has_input_format(&self) -> bool {
        let plain = JobSettings { input_format: Some(InputFormat::Text), ..JobSettings::default() };
        let mut own = JobSettings::default();
        copy_format(&self.settings, &mut own);
        own != plain
    }

    /// Whether its records are what a step or a round has yielded.
    pub(crate) fn reads_earlier_result(&self) -> bool {
        let Some(step) = self.python_step() else { return false };
        (step.index > 0 || step.flow.round > 0) && !step.flow.reads_job_input
    }

    /// The folders of all results of earlier steps and rounds that still exist for this one.
    pub fn earlier_results(&self) -> Vec<String> {
        let Some(step) = self.python_step() else { return Vec::new() };
        let mut folders = step.flow.waiting.clone();
        folders.extend(step.flow.side_input.clone());
        if self.reads_earlier_result() {
            folders.extend_from_slice(&self.input);
        }
        folders.retain(|folder| folder.contains(super::PythonStep::INTERMEDIATE));
        folders
    }

    /// The paths of the named inputs that later steps read.
    pub(crate) fn later_inputs(&self) -> Vec<&String> {
        let routes = self.later_steps().map_or(&[][..], |later| &later.routes);
        let mut all = Vec::new();
        for route in routes {
            if let StepSource::Named { paths, .. } = &route.source {
                all.extend(paths);
            }
        }
        all
    }
}

/// The settings of a step that reads what another one has written.
fn without_input(earlier: &JobSettings) -> JobSettings {
    let mut settings = JobSettings {
        input_format: Some(InputFormat::Text),
        maps: earlier.maps,
        resumable: earlier.resumable,
        skip_bad_records: earlier.skip_bad_records,
        map_attempts: earlier.map_attempts,
        reduce_attempts: earlier.reduce_attempts,
        map_speculative: earlier.map_speculative,
        reduce_speculative: earlier.reduce_speculative,
        archives: earlier.archives.clone(),
        python_environment: earlier.python_environment.clone(),
        ..JobSettings::default()
    };
    settings.set_demands(earlier.demands());
    settings
}

/// Copies what an `Input` of the runtime can say.
fn copy_format(from: &JobSettings, to: &mut JobSettings) {
    to.input_format = from.input_format;
    to.table = from.table;
    to.typed_rows = from.typed_rows;
    to.encoding.clone_from(&from.encoding);
    to.header = from.header;
    to.delimiter.clone_from(&from.delimiter);
    to.columns.clone_from(&from.columns);
    to.column_types.clone_from(&from.column_types);
    to.union_by_name = from.union_by_name;
    to.dialect = from.dialect;
    to.null.clone_from(&from.null);
    to.skip_lines = from.skip_lines;
}

#[cfg(test)]
mod tests {
    use onefold_authz::Action;

    use super::*;
    use crate::api::{JobProgram, PythonStep, StepOutline};

    const BETWEEN: &str = "/b/_temporary/step-7-";

    fn first_step(routes: &[StepRoute]) -> JobDefinition {
        let program = JobProgram::Python(PythonStep::new("j.py"));
        let whole = JobDefinition::new(program, vec!["/b/in".to_owned()], "/b/out");
        let outlines = vec![StepOutline::default(); routes.len()];
        let first = whole.into_first_routed_step(&outlines, routes, BETWEEN);
        assert_eq!(first.validate(), Ok(()));
        first
    }

    fn named(path: &str, settings: JobSettings) -> StepRoute {
        let source = StepSource::Named { paths: vec![path.to_owned()], settings: settings.into() };
        StepRoute { source, rounds: None }
    }

    #[test]
    fn the_results_of_named_inputs_wait_for_the_step_that_joins_them() {
        let csv = JobSettings { table: Some(TableFormat::Csv), ..JobSettings::default() };
        let with_network = JobSettings { network: true, ..JobSettings::default() };
        let routes = [named("/b/a", csv), named("/c/b", with_network), StepRoute::default()];
        let first = first_step(&routes);
        assert!(first.accesses().contains(&(Action::Read, "/c/b".to_owned())));
        let steps = Vec::from_iter(first.steps());
        assert_eq!(steps[0].input, ["/b/a"]);
        assert_eq!(steps[0].settings.table, Some(TableFormat::Csv));
        assert_eq!(steps[1].input, ["/c/b"]);
        assert_eq!((steps[1].settings.table, steps[1].settings.network), (None, false));
        assert_eq!(steps[1].earlier_results(), [steps[0].output.as_str()]);
        assert_eq!(steps[2].input, [steps[0].output.as_str(), &steps[1].output]);
    }

    #[test]
    fn rounds_end_with_their_counter_or_their_number() {
        let while_counter = Some("moved".to_owned());
        let rounds = Some(Rounds { count_max: 2, while_counter, keeps_input: true });
        let first = first_step(&[StepRoute { rounds, ..Default::default() }, StepRoute::default()]);
        let mut moved = Counters::default();
        moved.add(COUNTER_GROUP, "moved", 1);
        assert_eq!(first.successor(&Counters::default()).unwrap().output, "/b/out");

        let second = first.successor(&moved).unwrap();
        assert_eq!(second.name, "j.py, step 1 of 2, round 2");
        assert_eq!(second.input, ["/b/in"]);
        assert!(!second.reads_earlier_result());
        assert_eq!(second.earlier_results(), [first.output.as_str()]);
        assert_ne!(second.output, first.output);

        let last = second.successor(&moved).unwrap();
        assert_eq!(last.output, "/b/out");
        assert_eq!(last.earlier_results(), [second.output.as_str()]);
    }
}
