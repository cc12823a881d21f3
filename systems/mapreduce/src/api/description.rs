//! What was submitted, for people.

use serde::{Deserialize, Serialize};

use super::{JobDefinition, JobProgram};

/// Who runs what on which input. Variables and files are left out: they may hold secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobDescription {
    /// Who submitted it, in a cluster that knows its users.
    pub user: Option<String>,
    /// Roles such as `mapper`, each with what runs there.
    pub commands: Vec<(String, String)>,
    /// Its input paths.
    pub input: Vec<String>,
}

impl JobDefinition {
    pub(crate) fn description(&self) -> JobDescription {
        let mut commands = Vec::new();
        let mut add = |role: &str, what: &str| commands.push((role.to_owned(), what.to_owned()));
        match &self.program {
            JobProgram::WordCount | JobProgram::Sort | JobProgram::Convert | JobProgram::Index => {
                add("program", self.program.name());
            }
            JobProgram::Grep { pattern } => {
                add("program", "grep");
                add("pattern", pattern);
            }
            JobProgram::Python(step) => add("python", &step.file),
            JobProgram::Module { file } => add("module", file),
            JobProgram::Commands { mapper, combiner, reducer } => {
                add("mapper", mapper);
                if let Some(combiner) = combiner {
                    add("combiner", combiner);
                }
                if let Some(reducer) = reducer {
                    add("reducer", reducer);
                } else if self.settings.aggregate {
                    add("reducer", "aggregate");
                }
            }
        }
        JobDescription { user: self.user.clone(), commands, input: self.input.clone() }
    }
}
