//! The settings of a job, and what follows from several of them. CONTRIBUTING.md says how to add one.

use onefold_types::Feature;
use serde::{Deserialize, Serialize};

use super::limits::ATTEMPTS_FAILED_MAX;
use super::{Codec, Demands, JobDefinition, JobProgram, Load};
use crate::job::Policy;

/// How a job reads, sorts, writes and is scheduled. Separators are a tab by default.
///
/// The names of the fields are a format. A stored job has the default for each setting that its release lacked, so
/// the default of a setting means what was so before it existed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct JobSettings {
    /// How files are read. `None` reads them line by line with no byte changed, as release 0.1.0 does.
    pub input_format: Option<InputFormat>,
    /// What text without a byte-order mark is in: a label of the WHATWG Encoding Standard, such as `windows-1252`.
    pub encoding: Option<String>,
    /// Whether each file named `*.csv` or `*.tsv` is read by one run of the mapper, which may then rely on its
    /// header and its quotes.
    pub whole_tables: bool,
    /// What a word is. `None` means [`Words::Ascii`], as in release 0.1.0.
    pub words: Option<Words>,
    /// Most bytes that a module may emit or write between two batches of its input; 1 GiB by default.
    pub module_output_bytes: Option<usize>,
    /// About how many map tasks to make.
    pub maps: Option<usize>,
    /// Lines of input for each map task.
    pub lines_per_map: Option<usize>,
    /// Whether the files of an unfinished result, or of a table with a log such as Delta, are read and not refused.
    pub all_files: bool,
    /// Whether no file is split.
    pub whole_files: bool,
    /// What ends a record, in place of a line end.
    pub record_delimiter: Option<String>,
    /// What a record begins with; text between records is left out.
    pub record_begin: Option<String>,
    /// What a record with a `record_begin` ends with.
    pub record_end: Option<String>,
    /// The size of records that have no delimiter.
    pub record_bytes: Option<usize>,
    /// Records are the rows of a table in this format.
    pub table: Option<TableFormat>,
    /// What becomes of a table's first row. By default a command gets it, unless `columns` are chosen.
    pub header: Option<Header>,
    /// The byte between the fields of CSV files, which is otherwise recognised.
    pub delimiter: Option<String>,
    /// The columns of a table to read: names, or numbers from 1, with commas between.
    pub columns: Option<String>,
    /// Types for some columns of the input, as in `total:double,day:date`.
    pub column_types: Option<String>,
    /// Whether a column that only some files have is null in the others.
    pub union_by_name: bool,
    /// How CSV and TSV files quote and escape.
    pub dialect: Dialect,
    /// The unquoted field of CSV and TSV that is null, in place of the dialect's.
    pub null: Option<String>,
    /// How many lines stand above the header of each CSV or TSV file.
    pub skip_lines: Option<usize>,
    /// Whether rows keep their types and nulls. The cluster sets it when it accepts the job, if its level allows.
    pub typed_rows: bool,
    /// What ends the key of an input line. Without it, the key is the line's offset.
    pub input_key_end: Option<String>,
    /// Whether a mapper reads values without their keys, as it does by default.
    pub ignore_input_key: Option<bool>,
    /// What a mapper reads between key and value.
    pub map_input_separator: Option<String>,
    /// Whether a carriage return ends a line that a command writes, as in Hadoop.
    pub return_ends_line: bool,
    /// How many fields of a mapper's line are its key; 1 by default.
    pub map_key_fields: Option<usize>,
    /// What separates the fields of a mapper's line.
    pub map_output_separator: Option<String>,
    /// What separates the fields that `partition_by` and `sort_by` count.
    pub key_separator: Option<String>,
    /// The parts of a key that choose its reducer, as in `-k1,1`; all of it by default.
    pub partition_by: Option<String>,
    /// The order of keys, as in `-k1,1 -k2,2nr`; that of their bytes by default, and among equals.
    pub sort_by: Option<String>,
    /// Further keys for the sort of a table, each as `NAME`, `NAME:nr` or `2,2nr`.
    pub sort_columns: Vec<String>,
    /// Whether the job `sort` compares text as numbers.
    pub sort_numeric: bool,
    /// Whether it sorts in descending order.
    pub sort_reverse: bool,
    /// Whether it writes only the first of the records with equal keys.
    pub sort_unique: bool,
    /// Whether it keeps such records in the order of the input.
    pub sort_stable: bool,
    /// Whether Hadoop's aggregate functions combine and reduce, in a job with no command for either.
    pub aggregate: bool,
    /// What a reducer or combiner reads between key and value.
    pub reduce_input_separator: Option<String>,
    /// How many fields of a reducer's line are its key; 1 by default.
    pub reduce_key_fields: Option<usize>,
    /// What separates the fields of a reducer's line.
    pub reduce_output_separator: Option<String>,
    /// What stands between key and value in the output.
    pub output_separator: Option<String>,
    /// What output lines are stored as, if not as text.
    pub output_format: Option<OutputFormat>,
    /// The fields of output lines, as in `word:string,count:bigint`.
    pub output_columns: Option<String>,
    /// The columns that name folders, as in `dt,country`; without `output_columns`, names for the first fields.
    pub output_folders: Option<String>,
    /// How the result joins what the output has. Without it, the output is new or is replaced as a whole.
    pub load: Option<Load>,
    /// Whether a load may have other columns than its table, and types that differ only in width.
    pub merge_schema: bool,
    /// Whether the output is compressed.
    pub compress: Option<bool>,
    /// What `compress` uses: `deflate` by default, `gzip`, `bzip2`, `zstd`, `snappy`, `lz4`, or Hadoop's class for one.
    pub codec: Option<String>,
    /// Which part files there are; all by default.
    pub parts: Option<Parts>,
    /// Whether they are named `part-00000`, without the kind of their task.
    pub short_part_names: bool,
    /// Whether an exit code other than 0 fails an attempt, as it does by default.
    pub exit_code_fails: Option<bool>,
    /// How many malformed rows, and records on which the mapper fails, each map task may leave out.
    pub skip_bad_records: Option<usize>,
    /// Whether finished map tasks are stored until the job succeeds, for another run of it.
    pub resumable: bool,
    /// Failures of a map task that fail the job.
    pub map_attempts: Option<usize>,
    /// Failures of a reduce task that fail the job.
    pub reduce_attempts: Option<usize>,
    /// Whether slow map tasks get backup attempts, as they do by default.
    pub map_speculative: Option<bool>,
    /// Whether slow reduce tasks get backup attempts, as they do by default.
    pub reduce_speculative: Option<bool>,
    /// The names of the side files that are unpacked into folders.
    pub archives: Vec<String>,
    /// The archive that is the commands' Python environment.
    pub python_environment: Option<String>,
    /// Whether commands may use the network of their node.
    pub network: bool,
    /// Whether commands run in a strict sandbox, or not at all.
    pub strict_sandbox: bool,
    /// Most memory of each command or module; what the node allows by default, and 1 GiB for a module.
    pub memory_bytes: Option<u64>,
    /// Most processes and threads of each command.
    pub processes: Option<u64>,
    /// Longest time of each command or module.
    pub time_limit_seconds: Option<u64>,
}

impl JobSettings {
    /// The features that a cluster needs for these settings, beyond [`Feature::TaggedRecords`]. A setting from
    /// after level 4 names its feature here while it is in use, or a node that does not know it would skip it.
    pub(super) fn required(&self) -> Vec<Feature> {
        Vec::from_iter(self.load.map(|_| Feature::TableLoads))
    }

    /// What commands ask of their sandbox.
    pub fn demands(&self) -> Demands {
        Demands {
            network: self.network,
            strict: self.strict_sandbox,
            memory_bytes: self.memory_bytes,
            processes: self.processes,
            seconds: self.time_limit_seconds,
        }
    }

    /// Replaces what commands ask of their sandbox.
    pub fn set_demands(&mut self, demands: Demands) {
        let Demands { network, strict, memory_bytes, processes, seconds } = demands;
        self.network = network;
        self.strict_sandbox = strict;
        self.memory_bytes = memory_bytes;
        self.processes = processes;
        self.time_limit_seconds = seconds;
    }
}

/// The bytes of a separator.
pub(crate) fn or_tab(separator: &Option<String>) -> &[u8] {
    separator.as_deref().unwrap_or("\t").as_bytes()
}

/// How a job reads its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InputFormat {
    /// As text, the way its writer meant it: decompressed, in UTF-8, without a byte-order mark, each
    /// line ended by a line feed.
    Text,
    /// Byte for byte; a mapper gets each file as a whole.
    Raw,
}

/// What a word is to [`JobProgram::WordCount`] and [`JobProgram::Index`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Words {
    /// Letters, marks, digits and connecting punctuation of every script (`\w` of UTS #18).
    Unicode,
    /// ASCII letters, digits and underscores.
    Ascii,
}

/// The format of input whose records are rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TableFormat {
    /// Fields with a delimiter between them, which may be quoted.
    Csv,
    /// Fields with tabs between them.
    Tsv,
    /// A JSON value on each line.
    Jsonl,
    /// Apache Parquet.
    Parquet,
}

/// How a CSV or TSV file quotes and escapes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Dialect {
    /// RFC 4180: a quote within quotes is doubled.
    #[default]
    Standard,
    /// Within quotes, a backslash stands before a quote or a backslash.
    Spark,
    /// `SELECT INTO OUTFILE`: a backslash escapes within quotes and outside, and `\N` is null.
    Mysql,
    /// The text format of `COPY`: the same without quotes.
    Postgres,
    /// Neither quotes nor backslashes mean anything.
    Unquoted,
}

/// What becomes of the first row of a CSV or TSV file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Header {
    /// Each run of the mapper reads it first.
    Keep,
    /// It names the columns, and the mapper does not read it.
    Skip,
    /// It is a row like the others.
    None,
}

/// What output is stored as, other than text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OutputFormat {
    /// Apache Parquet, with a row for each line.
    Parquet,
    /// CSV as in RFC 4180, with a header in each file. Null is an empty field, and the empty string is `""`.
    Csv,
    /// The same with tabs between the fields.
    Tsv,
    /// A JSON object on each line.
    Jsonl,
}

/// Which part files a result has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Parts {
    /// One for each task that writes output.
    All,
    /// Only those with a line.
    Nonempty,
    /// No part file: the output is dropped.
    None,
}

impl JobDefinition {
    /// Whether a mapper wants each file as a whole.
    pub(crate) fn wants_whole_files(&self) -> bool {
        self.settings.input_format == Some(InputFormat::Raw) && self.has_user_code()
    }

    /// Whether the file of this name is a table that one run of the mapper has to read.
    pub(crate) fn is_whole_table(&self, name: &str) -> bool {
        let suffix = name.rsplit_once('.').map_or("", |(_, suffix)| suffix);
        let is_table = suffix.eq_ignore_ascii_case("csv") || suffix.eq_ignore_ascii_case("tsv");
        is_table && self.settings.whole_tables
    }

    /// Whether input lines are taken apart into keys and values, or get a key in front.
    pub(super) fn has_input_keys(&self) -> bool {
        self.settings.input_key_end.is_some() || self.settings.ignore_input_key == Some(false)
    }

    /// Whether its mapper is a command that gets a file as one stream, in which nothing here looks for
    /// records or characters. Such a command may well read an archive.
    pub(crate) fn takes_containers(&self) -> bool {
        let settings = &self.settings;
        let reads_records = settings.table.is_some()
            || settings.lines_per_map.is_some()
            || settings.record_delimiter.is_some()
            || settings.record_begin.is_some()
            || settings.skip_bad_records.is_some()
            || self.has_input_keys();
        self.has_commands() && settings.encoding.is_none() && !reads_records
    }

    /// Whether its reducer is a command that runs also when no mapper has written a line, as `wc -l`
    /// has to. Hadoop drops what it writes then, and a total is no row of a table.
    pub(crate) fn reduces_nothing(&self) -> bool {
        let settings = &self.settings;
        let has_reducer = matches!(self.program, JobProgram::Commands { reducer: Some(_), .. });
        let is_like_hadoop = settings.short_part_names;
        let writes_table = settings.output_columns.is_some() || settings.output_folders.is_some();
        has_reducer && !is_like_hadoop && !writes_table
    }

    /// What its output is compressed with.
    pub(crate) fn codec(&self) -> Option<Codec> {
        if self.settings.compress != Some(true) {
            return None;
        }
        self.settings.codec.as_deref().map_or(Some(Codec::Deflate), Codec::named)
    }

    pub(crate) fn drops_empty_parts(&self) -> bool {
        matches!(self.settings.parts, Some(Parts::Nonempty | Parts::None))
            || self.settings.load.is_some()
            || self.writes_with_pyarrow()
    }

    /// Whether a side file is to be unpacked.
    pub(crate) fn is_archive(&self, name: &str) -> bool {
        self.settings.archives.iter().any(|archive| archive == name)
    }

    /// Where a resumable job keeps its finished map tasks: beside the output of its last step; ends in `/`.
    pub(crate) fn checkpoint_folder(&self) -> Option<String> {
        let output = self.last_output().trim_end_matches('/');
        let (parent, name) = output.split_at(output.rfind('/').map_or(0, |slash| slash + 1));
        self.settings.resumable.then(|| format!("{parent}_{name}.checkpoint/"))
    }

    /// The checkpoint folder to remove when this job has succeeded. `None` while a later step may still fail.
    pub(crate) fn finished_checkpoint_folder(&self) -> Option<String> {
        self.checkpoint_folder().filter(|_| self.final_output().is_none())
    }

    pub(crate) fn policy(&self) -> Policy {
        let settings = &self.settings;
        let attempts = |most: Option<usize>| most.map_or(ATTEMPTS_FAILED_MAX, |most| most as u32);
        Policy {
            user: self.user.clone().unwrap_or_default(),
            attempts_max: [attempts(settings.map_attempts), attempts(settings.reduce_attempts)],
            is_speculative: [
                settings.map_speculative.unwrap_or(true),
                settings.reduce_speculative.unwrap_or(true),
            ],
        }
    }
}
