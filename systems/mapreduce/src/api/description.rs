//! What was submitted, for people.

use serde::{Deserialize, Serialize};

use super::{JobSpec, Program, Setting};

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

impl JobSpec {
    pub(crate) fn description(&self) -> JobDescription {
        let commands = match &self.program {
            _ if self.is_module() => vec![("module", self.setting(Setting::Module))],
            Program::WordCount => {
                vec![("program", self.setting(Setting::Builtin).or(Some("wordcount")))]
            }
            Program::Grep { pattern } => {
                vec![("program", Some("grep")), ("pattern", Some(pattern.as_str()))]
            }
            Program::Streaming { mapper, combiner, reducer } => vec![
                ("mapper", Some(mapper.as_str())),
                ("combiner", combiner.as_deref()),
                (
                    "reducer",
                    reducer.as_deref().or(self.is_on(Setting::Aggregate).then_some("aggregate")),
                ),
            ],
        };
        let commands =
            commands.into_iter().filter_map(|(role, it)| Some((role.to_owned(), it?.to_owned())));
        JobDescription {
            user: self.user().map(str::to_owned),
            commands: commands.collect(),
            input: self.input.clone(),
        }
    }
}
