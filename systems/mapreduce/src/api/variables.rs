//! What a job's own code is told about the job. No node reads these variables back.

use std::collections::BTreeMap;

use super::Demands;
use super::JobDefinition;
use super::property::{AsText, PROPERTIES};

pub(crate) const INPUT_FORMAT: &str = "mapreduce_input_format";
pub(crate) const INPUT_ENCODING: &str = "mapreduce_input_encoding";
pub(crate) const WHOLE_TABLES: &str = "onefold_input_whole_tables";
pub(crate) const WORDS: &str = "mapreduce_wordcount_words";
pub(crate) const USER: &str = "mapreduce_job_user_name";

/// A line `NAME<TAB>ETAG<TAB>PATH` for each side file.
pub(crate) const SIDE_FILES: &str = "mapreduce_job_cache_files";

pub(crate) const NETWORK: &str = "onefold_sandbox_network";
pub(crate) const STRICT: &str = "onefold_sandbox_strict";
pub(crate) const MEMORY_BYTES: &str = "onefold_sandbox_memory_bytes";
pub(crate) const PROCESSES: &str = "onefold_sandbox_processes";
pub(crate) const SECONDS: &str = "onefold_sandbox_seconds";
pub(crate) const DEMANDS: [&str; 5] = [NETWORK, STRICT, MEMORY_BYTES, PROCESSES, SECONDS];

/// A variable for each thing that commands ask of their sandbox.
pub(crate) fn demand_variables(demands: &Demands) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for (name, number) in [
        (NETWORK, demands.network.then_some(1)),
        (STRICT, demands.strict.then_some(1)),
        (MEMORY_BYTES, demands.memory_bytes),
        (PROCESSES, demands.processes),
        (SECONDS, demands.seconds),
    ] {
        if let Some(number) = number {
            variables.insert(name.to_owned(), number.to_string());
        }
    }
    variables
}

impl JobDefinition {
    /// The variables that the job gives its commands: the user's own, and those that show its settings, its user
    /// and its side files, as Hadoop shows a job's configuration.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = demand_variables(&self.settings.demands());
        variables.extend(self.parameters());
        let mut lines = String::new();
        for file in &self.side_files {
            lines += &format!("{}\t{}\t{}\n", file.name, file.etag, file.path);
        }
        if !lines.is_empty() {
            variables.insert(SIDE_FILES.to_owned(), lines);
        }
        variables
    }

    /// What a module can ask for: the same without the sandbox, and without the side files, whose paths differ with
    /// each submission.
    pub(crate) fn parameters(&self) -> BTreeMap<String, String> {
        let mut parameters = BTreeMap::new();
        for property in PROPERTIES {
            let Some(text) = property.get(self) else { continue };
            parameters.extend(property.variables().map(|name| (name, text.clone())));
        }
        let settings = &self.settings;
        for (name, text) in [
            (INPUT_FORMAT, settings.input_format.to_text()),
            (INPUT_ENCODING, settings.encoding.to_text()),
            (WHOLE_TABLES, settings.whole_tables.to_text()),
            (WORDS, settings.words.to_text()),
        ] {
            if let Some(text) = text {
                parameters.insert(name.to_owned(), text);
            }
        }
        parameters.extend(self.environment.clone());
        // Last, so that nobody's code is told the name of another user.
        if let Some(user) = &self.user {
            parameters.insert(USER.to_owned(), user.clone());
        }
        parameters
    }
}
