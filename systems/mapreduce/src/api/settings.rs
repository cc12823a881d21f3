//! What a job says beyond the fields of its description: settings that travel as variables of its
//! environment, as Hadoop's configuration does, where its commands see them too.
//!
//! Jobs on record and calls between versions keep their form that way. A setting that is absent means
//! what was so before it existed; [`JobSpec::new`] names those that a new job has.

use onefold_files::FilePath;
use onefold_sandbox::Demands;

use super::FileRange;
use super::MARKER;
use super::command_line::programs::reads_bytes;
use super::owner::OWNER;
use super::spec::{JobSpec, Program};

/// Whether input is read as text, or as the bytes that it has.
const INPUT_FORMAT: &str = "mapreduce_input_format";

/// The encoding of input that does not say what it is in.
const INPUT_ENCODING: &str = "mapreduce_input_encoding";

/// Whether files that are named like tables are not split.
const WHOLE_TABLES: &str = "onefold_input_whole_tables";

/// What a word is to the built-in count.
const WORDS: &str = "mapreduce_wordcount_words";

/// Stored files that commands find in their folder: a line `NAME<TAB>ETAG<TAB>PATH` for each.
const SIDE_FILES: &str = "mapreduce_job_cache_files";

/// Who submitted it.
const USER: &str = "mapreduce_job_user_name";
/// The [`Demands`] of its commands.
const NETWORK: &str = "onefold_sandbox_network";
const STRICT: &str = "onefold_sandbox_strict";
const LIMITS: [&str; 3] =
    ["onefold_sandbox_memory_bytes", "onefold_sandbox_processes", "onefold_sandbox_seconds"];

/// How a job reads its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InputFormat {
    /// As text, the way its writer meant it: decompressed, in UTF-8, without a byte-order mark, each
    /// line ended by a line feed.
    Text,
    /// Byte for byte; a mapper gets each file as a whole.
    Raw,
}

/// What a word is to [`Program::WordCount`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Words {
    /// Letters, marks, digits and connecting punctuation of every script (`\w` of UTS #18).
    Unicode,
    /// ASCII letters, digits and underscores.
    Ascii,
}

impl JobSpec {
    /// Settings of a new job. A mapper that begins by decompressing, hashing or unpacking its standard
    /// input is given the bytes.
    pub(super) fn set_defaults(&mut self) {
        let reads_bytes = match &self.program {
            Program::Streaming { mapper, .. } => reads_bytes(mapper),
            Program::WordCount | Program::Grep { .. } => false,
        };
        self.set_input_format(if reads_bytes { InputFormat::Raw } else { InputFormat::Text });
        if self.program == Program::WordCount {
            self.set_words(Words::Unicode);
        }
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

    /// How files are read; `None` for a job from before there was a choice: line by line, with no
    /// byte changed.
    pub(crate) fn input_format(&self) -> Option<InputFormat> {
        match self.environment.get(INPUT_FORMAT)?.as_str() {
            "raw" => Some(InputFormat::Raw),
            _ => Some(InputFormat::Text),
        }
    }

    /// Whether a mapper wants each file as a whole.
    pub(crate) fn wants_whole_files(&self) -> bool {
        self.input_format() == Some(InputFormat::Raw) && self.has_user_code()
    }

    /// Has each file named `*.csv` or `*.tsv` read by one run of the mapper, which may then rely on its header and
    /// its quotes. A coordinator of release 0.2.0 splits them at any line end, as it always did.
    pub fn keep_tables_whole(&mut self) {
        self.set(WHOLE_TABLES, "true");
    }

    pub(crate) fn is_whole_table(&self, name: &str) -> bool {
        let suffix = name.rsplit_once('.').map_or("", |(_, suffix)| suffix);
        ["csv", "tsv"].iter().any(|it| suffix.eq_ignore_ascii_case(it))
            && self.environment.contains_key(WHOLE_TABLES)
    }

    /// Says what text is in that has no byte-order mark, by a label of the WHATWG Encoding Standard
    /// such as `windows-1252`.
    pub fn set_encoding(&mut self, label: &str) {
        self.set(INPUT_ENCODING, label);
    }

    /// The label of the encoding that text is in.
    pub(crate) fn encoding(&self) -> Option<&str> {
        self.environment.get(INPUT_ENCODING).map(String::as_str)
    }

    /// Chooses what a word is. [`JobSpec::new`] chooses [`Words::Unicode`].
    pub fn set_words(&mut self, words: Words) {
        let name = match words {
            Words::Unicode => "unicode",
            Words::Ascii => "ascii",
        };
        self.set(WORDS, name);
    }

    /// What a word is.
    pub(crate) fn words(&self) -> Words {
        match self.environment.get(WORDS).map(String::as_str) {
            Some("unicode") => Words::Unicode,
            _ => Words::Ascii,
        }
    }

    /// Has the commands find a stored file in their folder under a name of its own: `/BUCKET/KEY…`, or in
    /// a local run a path of the machine. Each node fetches it once, so it may be large; it must stay as
    /// its ETag says. One below a folder `_temporary` is removed when the job has ended.
    pub fn add_side_file(&mut self, name: &str, path: &str, etag: &str) {
        let line = format!("{name}\t{etag}\t{path}\n");
        self.environment.entry(SIDE_FILES.to_owned()).or_default().push_str(&line);
    }

    /// The names of stored files in the commands' folder, and what they are.
    pub(crate) fn side_files(&self) -> impl Iterator<Item = (&str, FileRange)> {
        self.side_file_entries().filter(|(name, _)| *name != MARKER)
    }

    pub(super) fn side_file_entries(&self) -> impl Iterator<Item = (&str, FileRange)> {
        let lines = self.environment.get(SIDE_FILES).into_iter().flat_map(|lines| lines.lines());
        lines.filter_map(|line| {
            let mut fields = line.splitn(3, '\t');
            let (name, etag, file) = (fields.next()?, fields.next()?, fields.next()?);
            let (etag, file) = (etag.to_owned(), file.to_owned());
            Some((name, FileRange { file, etag, offset: 0, length: u64::MAX }))
        })
    }

    /// Adds to what its commands ask of their sandbox.
    pub fn set_demands(&mut self, demands: &Demands) {
        let Demands { network, strict, memory_bytes, processes, seconds } = *demands;
        let switches = [(NETWORK, network.then_some(1)), (STRICT, strict.then_some(1))];
        let given = LIMITS.into_iter().zip([memory_bytes, processes, seconds]).chain(switches);
        self.environment
            .extend(given.filter_map(|(name, value)| Some((name.to_owned(), value?.to_string()))));
    }

    /// What they ask of it. What is no number counts as 0, which no limit can be.
    pub fn demands(&self) -> Demands {
        let number = |name| self.environment.get(name).map(|it| it.parse().unwrap_or(0));
        let [memory_bytes, processes, seconds] = LIMITS.map(number);
        Demands {
            network: number(NETWORK) == Some(1),
            strict: number(STRICT) == Some(1),
            memory_bytes,
            processes,
            seconds,
        }
    }

    /// Its variables, but for those that differ with each submission or only set limits.
    pub(crate) fn variables_of_result(&self) -> impl Iterator<Item = (&String, &String)> {
        let is_incidental = |name| [SIDE_FILES, OWNER].contains(&name) || LIMITS.contains(&name);
        self.environment.iter().filter(move |(name, _)| !is_incidental(name.as_str()))
    }

    /// Notes who submits it. A node that knows its caller does so itself.
    pub fn set_user(&mut self, name: &str) {
        self.set(USER, name);
    }

    pub(crate) fn user(&self) -> Option<&str> {
        self.environment.get(USER).map(String::as_str)
    }

    /// What the paths begin with of all that it may read.
    pub fn reads(&self) -> Vec<String> {
        let literal = |path: &String| {
            path.split(['*', '?', '[', '{', '\\']).next().unwrap_or_default().to_owned()
        };
        self.input
            .iter()
            .map(literal)
            .chain(self.side_files().map(|(_, it)| it.file))
            .chain(self.checkpoint_folder())
            .collect()
    }

    /// The paths below which the job may write or remove files.
    pub fn changes(&self) -> Vec<String> {
        self.staged_folders()
            .map(|it| it.to_string())
            .chain([self.output.trim_end_matches('/').to_owned()])
            .chain(self.checkpoint_folder())
            .collect()
    }

    /// Where side files were stored for this job alone.
    pub(crate) fn staged_folders(&self) -> impl Iterator<Item = FilePath> {
        self.side_files()
            .filter_map(|(name, range)| range.file.strip_suffix(name)?.parse().ok())
            .filter(|folder: &FilePath| folder.key().contains("_temporary/files-"))
    }

    fn set(&mut self, name: &str, value: &str) {
        self.environment.insert(name.to_owned(), value.to_owned());
    }

    /// What is wrong with a setting.
    pub(super) fn broken_setting(&self) -> Option<String> {
        let label = self.encoding()?;
        if encoding_rs::Encoding::for_label(label.as_bytes()).is_some() {
            return None;
        }
        Some(format!(
            "{label:?} is no encoding that is known; examples are windows-1252, iso-8859-2, \
             shift_jis and utf-16le"
        ))
    }
}
