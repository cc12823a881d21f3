//! What a job is. `docs/formats/job.md` has its stored form.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::Principal;
use onefold_types::Feature;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use super::command_line::programs::reads_bytes;
use super::limits::{SPLIT_BYTES_MAX, TASK_TIMEOUT_DEFAULT};
use super::{FileRange, InputFormat, JobSettings, PythonStep, Words};

/// The folder among a job's side files that is the node's own.
pub(crate) const RESERVED_NAME: &str = ".onefold";

/// What a job runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobProgram {
    /// Counts words, letter case kept: one output line `word<TAB>count` for each. What a word is,
    /// [`JobSettings::words`] says.
    WordCount,
    /// Counts the strings that match: each non-empty match of the pattern within a line. One output
    /// line `match<TAB>count` for each distinct one.
    Grep {
        /// A regular expression in the syntax of the `regex` crate, over bytes.
        pattern: String,
    },
    /// Sorts records, in one order over all part files.
    Sort,
    /// Writes the rows of a table in another format, or with other columns. It has no reducers.
    Convert,
    /// Writes a line for each word, with the files that have it.
    Index,
    /// A WebAssembly module.
    Module {
        /// Its name among the job's [`files`](JobDefinition::files) or [`side_files`](JobDefinition::side_files).
        file: String,
    },
    /// Executables in the conventions of Hadoop Streaming, each run by `/bin/sh -c`.
    Commands {
        /// Reads lines, writes lines `key<TAB>value`.
        mapper: String,
        /// Reads sorted lines `key<TAB>value` of one map task and writes fewer, in the same order
        /// of keys. It may run any number of times, also never.
        combiner: Option<String>,
        /// Reads sorted lines `key<TAB>value` and writes the output; `None` passes them on.
        reducer: Option<String>,
    },
    /// A step of a Python file, which each node runs with its `python3`.
    Python(PythonStep),
}

impl JobProgram {
    /// What listings call a job that was given no name.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::WordCount => "wordcount",
            Self::Grep { .. } => "grep",
            Self::Sort => "sort",
            Self::Convert => "convert",
            Self::Index => "index",
            Self::Module { file } | Self::Python(PythonStep { file, .. }) => file,
            Self::Commands { .. } => "streaming",
        }
    }
}

/// A file that is sent along with a job and lies in the folder where its commands run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedFile {
    /// Its name, without any folder.
    pub name: String,
    /// Its content.
    pub content: Bytes,
}

/// A stored file that commands find in their folder. Each node fetches it once, so it may be large.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SideFile {
    /// What the commands find it as, without any folder.
    pub name: String,
    /// `/BUCKET/KEY…`, or in a local run a path of the machine. A file below a folder `_temporary/files-…` is
    /// removed when the job has ended.
    pub path: String,
    /// The file must stay as this says.
    pub etag: String,
}

impl SideFile {
    /// All of the file.
    pub(crate) fn range(&self) -> FileRange {
        FileRange { file: self.path.clone(), etag: self.etag.clone(), offset: 0, length: u64::MAX }
    }
}

/// A job, as it is submitted, stored and handed to workers. The names of its fields are a format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobDefinition {
    /// For people; not unique.
    pub name: String,
    /// What it runs.
    pub program: JobProgram,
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
    /// Bytes of input for each map task; at most [`SPLIT_BYTES_MAX`].
    pub split_bytes: u64,
    /// Time without progress after which an attempt is given up.
    pub task_timeout: Duration,
    /// How it reads, sorts, writes and is scheduled.
    pub settings: JobSettings,
    /// The user's own variables for commands, and parameters for a module. None of them means anything to a node.
    pub environment: BTreeMap<String, String>,
    /// Small files that travel within the job.
    pub files: Vec<ShippedFile>,
    /// Files that are stored already.
    pub side_files: Vec<SideFile>,
    /// Whose share of the slots it uses. Only with an `owner` is that more than a claim.
    pub user: Option<String>,
    /// Whose rights it runs with. A node that authenticates its caller [sets](Self::set_owner) it, whatever
    /// the caller has sent. `None` on a plain cluster, and before release 0.3.0.
    pub owner: Option<Principal>,
}

impl Record for JobDefinition {
    const NAME: &'static str = "the job";

    fn required(&self) -> Vec<Feature> {
        let mut features = self.settings.required();
        features.extend(self.needs_typed_rows().then_some(Feature::TypedRows));
        features.extend(self.is_python().then_some(Feature::PythonJobs));
        features.extend(self.needs_python_hooks().then_some(Feature::PythonHooks));
        features
    }
}

impl JobDefinition {
    /// A job with nothing but defaults besides its program and paths. It reads text, unless its mapper begins
    /// with a command such as `zcat`, `tar` or `md5sum`.
    pub fn new(program: JobProgram, input: Vec<String>, output: impl Into<String>) -> Self {
        let input_format = match &program {
            JobProgram::Commands { mapper, .. } if reads_bytes(mapper) => InputFormat::Raw,
            _ => InputFormat::Text,
        };
        let mut settings =
            JobSettings { input_format: Some(input_format), ..JobSettings::default() };
        if !matches!(program, JobProgram::Grep { .. } | JobProgram::Commands { .. }) {
            settings.words = Some(Words::Unicode);
        }
        Self {
            name: program.name().to_owned(),
            reducers: (program == JobProgram::Convert).then_some(0),
            program,
            input,
            output: output.into(),

            overwrite: false,
            split_bytes: SPLIT_BYTES_MAX,
            task_timeout: TASK_TIMEOUT_DEFAULT,
            settings,
            environment: BTreeMap::new(),
            files: Vec::new(),
            side_files: Vec::new(),
            user: None,
            owner: None,
        }
    }

    /// Adds a [`SideFile`].
    pub fn add_side_file(&mut self, name: &str, path: &str, etag: &str) {
        let file = SideFile { name: name.to_owned(), path: path.to_owned(), etag: etag.to_owned() };
        self.side_files.push(file);
    }

    /// Whether it runs executables.
    pub fn has_commands(&self) -> bool {
        matches!(self.program, JobProgram::Commands { .. })
    }

    pub(crate) fn is_module(&self) -> bool {
        matches!(self.program, JobProgram::Module { .. })
    }

    pub(crate) fn is_sort(&self) -> bool {
        self.program == JobProgram::Sort
    }

    /// Whether it is none of the built-in jobs.
    pub(crate) fn has_user_code(&self) -> bool {
        self.starts_processes() || self.is_module()
    }

    /// Whether its tasks start processes, in a sandbox where the node has one.
    pub(crate) fn starts_processes(&self) -> bool {
        self.has_commands() || self.is_python()
    }
}
