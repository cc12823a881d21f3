//! The description of a job, which has all that release 0.1.0 lacks among the variables of its environment.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_authz::{Action, Principal};
use serde::{Deserialize, Serialize};

use super::Setting;
use crate::api::variables::{
    INPUT_ENCODING, INPUT_FORMAT, MEMORY_BYTES, NETWORK, PROCESSES, SECONDS, SIDE_FILES, STRICT,
    USER, WHOLE_TABLES, WORDS, demand_variables,
};
use crate::api::{
    Demands, InputFormat, JobDefinition, JobProgram, MapReduceError, ShippedFile, Words,
};

/// The name and the path of the side file that marks a job with a [`Setting`]. It is valid as neither, so
/// a node of release 0.2.0 refuses the job and fails its tasks, and quotes this as the reason.
pub(super) const MARKER: &str = "this job needs release 0.3.0 on all nodes; see docs/operating.md";

/// The variable with the owner, as JSON.
pub(super) const OWNER: &str = "onefold_job_owner";

/// The user's code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Program {
    /// Counts words, letter case kept: one output line `word<TAB>count` for each. What a word is,
    /// [`JobSpec::set_words`] says.
    WordCount,
    /// Counts the strings that match: each non-empty match of the pattern within a line. One output
    /// line `match<TAB>count` for each distinct one.
    Grep {
        /// A regular expression in the syntax of the `regex` crate, over bytes.
        pattern: String,
    },
    /// Executables in the conventions of Hadoop Streaming, each run by `/bin/sh -c`.
    Streaming {
        /// Reads lines, writes lines `key<TAB>value`.
        mapper: String,
        /// Reads sorted lines `key<TAB>value` of one map task and writes fewer, in the same order
        /// of keys. It may run any number of times, also never.
        combiner: Option<String>,
        /// Reads sorted lines `key<TAB>value` and writes the output; `None` passes them on.
        reducer: Option<String>,
    },
}

/// A job as its user describes it. [`JobDefinition`] is the form that can grow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSpec {
    /// For people; not unique.
    pub name: String,
    /// The user's code.
    pub program: Program,
    /// What to read: a file, or a folder with everything below it, or a pattern with `*`, `?`, `[a-z]`
    /// and `{a,b}`. In a cluster `/BUCKET/KEY…`, locally paths of the machine.
    pub input: Vec<String>,
    /// The folder to write, which must not exist unless `overwrite` is set.
    pub output: String,
    /// Reduce tasks, and thereby output files. 0 writes the map output, unsorted. `None` chooses
    /// two for each node.
    pub reducers: Option<u32>,
    /// Replace the result of an earlier job, if there is one, once this one's is whole.
    pub overwrite: bool,
    /// Bytes of input for each map task; at most [`SPLIT_BYTES_MAX`](crate::limits::SPLIT_BYTES_MAX).
    pub split_bytes: u64,
    /// Variables in the environment of the commands.
    pub environment: BTreeMap<String, String>,
    /// Files for the commands.
    pub files: Vec<ShippedFile>,
    /// Time without progress after which an attempt is given up.
    pub task_timeout: Duration,
}

impl JobSpec {
    /// A job with nothing but defaults besides its program and paths.
    pub fn new(program: Program, input: Vec<String>, output: impl Into<String>) -> Self {
        Self::approximating(&JobDefinition::new(program.into(), input, output))
    }

    /// A job that runs a WebAssembly module, which has to be among its [`files`](Self::files) or
    /// [side files](Self::add_side_file) under this name.
    pub fn of_module(name: &str, input: Vec<String>, output: impl Into<String>) -> Self {
        let program = JobProgram::Module { file: name.to_owned() };
        Self::approximating(&JobDefinition::new(program, input, output))
    }

    /// Checks all that can be known without looking at any file.
    ///
    /// # Errors
    /// [`MapReduceError::Invalid`] with the first thing that is wrong.
    pub fn validate(&self) -> Result<(), MapReduceError> {
        JobDefinition::try_from(self.clone())?.validate()
    }

    /// Chooses how files are read. [`JobSpec::new`] chooses [`InputFormat::Text`], unless the mapper
    /// is a command such as `zcat`, `tar` or `md5sum`.
    pub fn set_input_format(&mut self, format: InputFormat) {
        let name = match format {
            InputFormat::Text => "text",
            InputFormat::Raw => "raw",
        };
        self.set(INPUT_FORMAT, name);
    }

    /// Has each file named `*.csv` or `*.tsv` read by one run of the mapper, which may then rely on its header and
    /// its quotes. A coordinator of release 0.2.0 splits them at any line end, as it always did.
    pub fn keep_tables_whole(&mut self) {
        self.set(WHOLE_TABLES, "true");
    }

    /// Says what text is in that has no byte-order mark, by a label of the WHATWG Encoding Standard
    /// such as `windows-1252`.
    pub fn set_encoding(&mut self, label: &str) {
        self.set(INPUT_ENCODING, label);
    }

    /// Chooses what a word is. [`JobSpec::new`] chooses [`Words::Unicode`].
    pub fn set_words(&mut self, words: Words) {
        let name = match words {
            Words::Unicode => "unicode",
            Words::Ascii => "ascii",
        };
        self.set(WORDS, name);
    }

    /// Has the commands find a stored file in their folder under a name of its own: `/BUCKET/KEY…`, or in
    /// a local run a path of the machine. Each node fetches it once, so it may be large; it must stay as
    /// its ETag says. One below a folder `_temporary` is removed when the job has ended.
    pub fn add_side_file(&mut self, name: &str, path: &str, etag: &str) {
        let line = format!("{name}\t{etag}\t{path}\n");
        self.environment.entry(SIDE_FILES.to_owned()).or_default().push_str(&line);
    }

    /// Adds to what its commands ask of their sandbox.
    pub fn set_demands(&mut self, demands: &Demands) {
        self.environment.extend(demand_variables(demands));
    }

    /// What they ask of it. What is no number counts as 0, which no limit can be.
    pub fn demands(&self) -> Demands {
        parse_demands(&self.environment)
    }

    /// Notes who submits it. A node that knows its caller does so itself.
    pub fn set_user(&mut self, name: &str) {
        self.set(USER, name);
    }

    /// Records whose rights the job runs with. A node that authenticates its caller does so, and overwrites
    /// what the caller has set.
    pub fn set_owner(&mut self, owner: &Principal) {
        self.set_user(&owner.name);
        self.set(OWNER, &owner.to_json());
    }

    /// What the paths begin with of all that it may read.
    pub fn reads(&self) -> Vec<String> {
        self.clone().interpret().job.reads()
    }

    /// The paths below which the job may write or remove files.
    pub fn changes(&self) -> Vec<String> {
        self.clone().interpret().job.changes()
    }

    /// Each action that the job may take, with what the paths begin with that it takes it on.
    pub fn accesses(&self) -> Vec<(Action, String)> {
        self.clone().interpret().job.accesses()
    }

    /// Sets a setting, which commands see as a variable under each of its names. [`validate`](Self::validate)
    /// checks the value. Nodes of release 0.2.0 refuse such a job, or fail it.
    pub fn configure(&mut self, setting: Setting, value: &str) {
        if !self.is_marked() {
            self.mark();
        }
        for name in setting.as_property().variables() {
            self.set(&name, value);
        }
    }

    /// What a setting was set to.
    pub fn setting(&self, setting: Setting) -> Option<&str> {
        let value = self.environment.get(&setting.variable())?;
        // In a job of an earlier release it is a variable and no more.
        self.is_marked().then_some(value)
    }

    pub(super) fn mark(&mut self) {
        self.add_side_file(MARKER, MARKER, "");
    }

    pub(super) fn is_marked(&self) -> bool {
        self.side_file_entries().any(|[name, ..]| name == MARKER)
    }

    /// The name, ETag and path of each side file, and of the marker.
    pub(super) fn side_file_entries(&self) -> impl Iterator<Item = [&str; 3]> {
        parse_side_files(self.environment.get(SIDE_FILES).map_or("", String::as_str))
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.environment.insert(name.to_owned(), value.to_owned());
    }
}

/// What the variables of a job ask of the sandbox.
pub(super) fn parse_demands(environment: &BTreeMap<String, String>) -> Demands {
    let number = |name: &str| environment.get(name).map(|text| text.parse::<u64>().unwrap_or(0));
    Demands {
        network: number(NETWORK) == Some(1),
        strict: number(STRICT) == Some(1),
        memory_bytes: number(MEMORY_BYTES),
        processes: number(PROCESSES),
        seconds: number(SECONDS),
    }
}

/// The name, ETag and path in each line that has all three.
pub(super) fn parse_side_files(lines: &str) -> impl Iterator<Item = [&str; 3]> {
    lines.lines().filter_map(|line| {
        let mut fields = line.splitn(3, '\t');
        Some([fields.next()?, fields.next()?, fields.next()?])
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn streaming(mapper: &str) -> JobSpec {
        let program = Program::Streaming {
            mapper: mapper.to_owned(),
            combiner: None,
            reducer: Some("cat".to_owned()),
        };
        JobSpec::new(program, vec!["/b/in".to_owned()], "/b/out")
    }

    #[test]
    fn a_plain_job_is_valid() {
        streaming("cat").validate().expect("nothing is wrong with it");
    }

    #[test]
    fn what_can_never_run_is_refused_with_the_reason() {
        let refused = |spec: JobSpec, word: &str| {
            let error = spec.validate().expect_err(word).to_string();
            assert!(error.contains(word), "{error:?} does not mention {word:?}");
        };
        refused(streaming("  "), "command is empty");
        refused(JobSpec { input: Vec::new(), ..streaming("cat") }, "input paths");
        refused(JobSpec { reducers: Some(0), ..streaming("cat") }, "0 reducers");
        refused(JobSpec { split_bytes: 0, ..streaming("cat") }, "split");
        refused(JobSpec { split_bytes: u64::MAX, ..streaming("cat") }, "split");
        refused(JobSpec { reducers: Some(u32::MAX), ..streaming("cat") }, "reducers");
        refused(JobSpec { task_timeout: Duration::ZERO, ..streaming("cat") }, "timeout");
        let environment = BTreeMap::from([("A=B".to_owned(), String::new())]);
        refused(JobSpec { environment, ..streaming("cat") }, "variable");
        let file = |name: &str| ShippedFile { name: name.to_owned(), content: Bytes::new() };
        refused(JobSpec { files: vec![file("../a")], ..streaming("cat") }, "file's name");
        refused(JobSpec { files: vec![file("a"), file("a")], ..streaming("cat") }, "two files");
        let counting = JobSpec::new(Program::WordCount, vec!["/b/in".to_owned()], "/b/out");
        refused(JobSpec { reducers: Some(0), ..counting }, "at least one reducer");
        let grep = Program::Grep { pattern: "(".to_owned() };
        refused(JobSpec::new(grep, vec!["/b/in".to_owned()], "/b/out"), "unclosed group");
    }
}
