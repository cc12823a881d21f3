//! The flags of a job.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::bail;
use clap::{Args, ValueEnum};
use onefold_mapreduce::TableFormat;

use crate::security::jobs::DemandArgs;

/// Run a job: a built-in one (`wordcount`, `grep`, `sort`, `convert`, `index`), a Python file, a WebAssembly module, or commands that read and write lines.
///
///   onefold mr run wordcount --input /texts/in/ --output /texts/counts
///   onefold mr run job.py --input /texts/in/ --output /texts/out
///   onefold mr run job.wasm --input /texts/in/ --output /texts/out
///   onefold mr run --mapper ./map.py --reducer ./reduce.py --file map.py --file reduce.py \
///       --input /logs/ --output /results/1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct RunArgs {
    /// The built-in job (wordcount, grep, sort, convert or index) or a .py or .wasm file, then inputs and the output unless --input and
    /// --output name them.
    #[arg(value_name = "JOB INPUT… OUTPUT")]
    pub(super) arguments: Vec<String>,

    /// A file, a folder with everything below it, or a pattern with * ? [a-z] {a,b} in quotes.
    #[arg(short, long, env = "ONEFOLD_INPUT", value_name = "PATH")]
    pub(super) input: Vec<String>,

    /// In place of --input, for a job in Python with `inputs`: a path of the input with this name.
    #[arg(long, value_name = "NAME=PATH", value_parser = named_input)]
    pub(super) named_input: Vec<(String, String)>,

    /// For grep: a regular expression.
    #[arg(short = 'e', long, env = "ONEFOLD_PATTERN")]
    pub(super) pattern: Option<String>,

    /// A command that reads lines and writes lines KEY<TAB>VALUE.
    #[arg(long, env = "ONEFOLD_MAPPER", value_name = "COMMAND")]
    pub(super) mapper: Option<String>,

    /// A command that reads a map task's sorted lines and writes fewer, in the same order.
    #[arg(long, env = "ONEFOLD_COMBINER", value_name = "COMMAND", requires = "mapper")]
    pub(super) combiner: Option<String>,

    /// A command that reads sorted lines KEY<TAB>VALUE and writes the output; or aggregate.
    #[arg(long, env = "ONEFOLD_REDUCER", value_name = "COMMAND", requires = "mapper")]
    pub(super) reducer: Option<String>,

    /// How many reduce tasks, and thereby output files; 0 writes the map output unsorted
    /// [default: two for each node].
    #[arg(long, alias = "numReduceTasks", env = "ONEFOLD_REDUCERS", value_name = "N")]
    pub(super) reducers: Option<u32>,

    /// Replace the result of an earlier job, once the new one is whole.
    #[arg(long, env = "ONEFOLD_OVERWRITE")]
    pub(super) overwrite: bool,

    /// Add the result to what the output has, in one step.
    #[arg(long)]
    pub(super) append: bool,

    /// Replace only the partitions that the job writes rows to, in one step.
    #[arg(long, conflicts_with = "append")]
    pub(super) overwrite_partitions: bool,

    /// Let a load add columns to its table, leave some out, or change the width of a type.
    #[arg(long)]
    pub(super) merge_schema: bool,

    /// Also read folders that are refused: unfinished results, and tables with a log, such as Delta or Iceberg.
    #[arg(long)]
    pub(super) all_files: bool,

    /// How files are read: as text, whatever their compression, encoding and line ends; or raw, byte
    /// for byte and each as a whole; or as the rows of a table
    /// [default: text, unless the mapper pipes it into zcat, tar, md5sum …].
    #[arg(long, env = "ONEFOLD_INPUT_FORMAT", value_name = "FORMAT")]
    pub(super) input_format: Option<FormatName>,

    /// What text is in that is neither UTF-8 nor says so, as windows-1252 or shift_jis.
    #[arg(long, env = "ONEFOLD_ENCODING", value_name = "NAME")]
    pub(super) encoding: Option<String>,

    /// For wordcount and index: words of every script, or only of ASCII letters, digits and underscores.
    #[arg(long, env = "ONEFOLD_WORDS", value_name = "RULE", default_value = "unicode")]
    pub(super) words: WordsName,

    /// A file or folder to send along, of any size; the commands find it in their folder, and can be it.
    /// FILE#NAME gives it another name.
    #[arg(long, alias = "cacheFile", value_name = "FILE")]
    pub(super) file: Vec<PathBuf>,

    /// Several of them with commas between, as Hadoop has it.
    #[arg(long, value_name = "FILE,…", value_delimiter = ',')]
    pub(super) files: Vec<PathBuf>,

    /// Tar or zip files to send along; each becomes a folder, once on each node.
    #[arg(long, alias = "cacheArchive", value_name = "FILE[#NAME],…", value_delimiter = ',')]
    pub(super) archives: Vec<PathBuf>,

    /// A venv or a folder of packages, or an archive of one, to send along as the commands' Python.
    #[arg(long, value_name = "PATH")]
    pub(super) python_env: Option<PathBuf>,

    /// About how many map tasks [default: one for 64 MiB].
    #[arg(long, value_name = "N")]
    pub(super) maps: Option<u64>,

    /// Give each map task so many lines.
    #[arg(long, value_name = "N", conflicts_with_all = ["maps", "no_split"])]
    pub(super) lines_per_map: Option<u64>,

    /// Give each file to one map task.
    #[arg(long)]
    pub(super) no_split: bool,

    /// For csv and tsv: whether each run of the mapper reads the header first, or there is none
    /// [default: keep, but skip with --columns and for built-in jobs].
    #[arg(long, value_parser = ["keep", "skip", "none"])]
    pub(super) header: Option<String>,

    /// For csv: what stands between the fields in the files [default: it is recognised].
    #[arg(long, value_name = "CHARACTER")]
    pub(super) delimiter: Option<String>,

    /// For tables: read only these columns, as one line for each row with tabs between them.
    #[arg(long, value_name = "NAME|NUMBER,…")]
    pub(super) columns: Option<String>,

    /// For tables: the types of some columns, as for --output-columns. Those of csv and tsv are otherwise strings.
    #[arg(long, value_name = "NAME:TYPE,…")]
    pub(super) column_types: Option<String>,

    /// For tables: read a column that only some files have, as null in the others.
    #[arg(long)]
    pub(super) union_by_name: bool,

    /// For csv and tsv: whose quotes and backslashes the files have [default: standard, which is RFC 4180].
    #[arg(long, value_parser = ["standard", "spark", "mysql", "postgres", "unquoted"])]
    pub(super) dialect: Option<String>,

    /// For csv and tsv: the unquoted field that is null, such as NULL or NA [default: an empty one, or the dialect's].
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    pub(super) null: Option<String>,

    /// For csv and tsv: leave out so many lines above the header of each file.
    #[arg(long, value_name = "N")]
    pub(super) skip_lines: Option<u64>,

    /// Read records of this size in place of lines.
    #[arg(long, value_name = "N", value_parser = crate::size::parse)]
    pub(super) record_bytes: Option<u64>,

    /// Sort by these fields of the key, as `sort -k 2,2nr` does. For the job sort, the line is the key,
    /// and a column of a table can be named: NAME, or NAME:nr with flags.
    #[arg(short, long, value_name = "FIELDS")]
    pub(super) key: Vec<String>,

    /// What separates those fields [default: a tab].
    #[arg(short = 't', long, value_name = "TEXT")]
    pub(super) field_separator: Option<String>,

    /// Compare keys as numbers.
    #[arg(short, long)]
    pub(super) numeric_sort: bool,

    /// Sort in descending order.
    #[arg(short, long)]
    pub(super) reverse: bool,

    /// For sort: write only the first of the records with equal keys.
    #[arg(short, long)]
    pub(super) unique: bool,

    /// For sort: keep records with equal keys in the order of the input.
    #[arg(short, long)]
    pub(super) stable: bool,

    /// Store output lines as they are, or as rows with the columns of --output-columns, which for sort and
    /// convert are by default the input's [default: text].
    #[arg(long, value_name = "FORMAT", value_parser = ["text", "parquet", "csv", "tsv", "jsonl"])]
    pub(super) output_format: Option<String>,

    /// The tab-separated fields of output lines. Types: string, boolean, int, bigint, float, double,
    /// decimal(P,S), date, time, timestamp, timestamp_ntz, uuid, json, binary.
    #[arg(long, value_name = "NAME[:TYPE],…")]
    pub(super) output_columns: Option<String>,

    /// Write into folders NAME=VALUE/, by these of --output-columns, or else by the first fields.
    #[arg(long, value_name = "NAME,…")]
    pub(super) partition_by: Option<String>,

    /// Compress the output: gzip, bzip2, zstd, deflate, snappy or lz4.
    #[arg(long, value_name = "CODEC")]
    pub(super) compress: Option<String>,

    /// Write no empty part files.
    #[arg(long, alias = "lazyOutput")]
    pub(super) lazy_output: bool,

    /// Let each map task leave out so many malformed rows and records on which the mapper fails; the output has them in _skipped-*.
    #[arg(long, value_name = "N")]
    pub(super) skip_bad_records: Option<u64>,

    /// Store finished map tasks until the job succeeds, and take those that an earlier run has stored.
    #[arg(long)]
    pub(super) resumable: bool,

    /// A variable for the commands' environment, or a parameter for a module.
    #[arg(long, alias = "cmdenv", value_name = "NAME=VALUE")]
    pub(super) env: Vec<String>,

    /// A property of Hadoop, such as mapreduce.job.reduces, or a variable for the commands.
    #[arg(short = 'D', alias = "jobconf", value_name = "NAME=VALUE")]
    pub(super) property: Vec<String>,

    /// Hadoop's KeyFieldBasedPartitioner, whose options -D gives.
    #[arg(long, env = "ONEFOLD_PARTITIONER", value_name = "CLASS")]
    pub(super) partitioner: Option<String>,

    /// Hadoop's TextInputFormat, KeyValueTextInputFormat or NLineInputFormat.
    #[arg(long, value_name = "CLASS")]
    pub(super) inputformat: Option<String>,

    /// Hadoop's StreamXmlRecordReader,begin=TEXT,end=TEXT.
    #[arg(long, value_name = "READER")]
    pub(super) inputreader: Option<String>,

    /// Hadoop's TextOutputFormat or NullOutputFormat.
    #[arg(long, value_name = "CLASS")]
    pub(super) outputformat: Option<String>,

    /// An XML file of Hadoop's properties.
    #[arg(long, alias = "additionalconfspec", value_name = "FILE")]
    pub(super) conf: Vec<PathBuf>,

    /// Hadoop's default file system.
    #[arg(long, alias = "dfs", hide = true)]
    pub(super) fs: Option<String>,

    /// Hadoop's resource manager.
    #[arg(long, hide = true)]
    pub(super) jt: Option<String>,

    /// How Hadoop talks to commands.
    #[arg(long, hide = true)]
    pub(super) io: Option<String>,

    /// Print the job's variables.
    #[arg(long)]
    pub(super) verbose: bool,

    /// A name for listings.
    #[arg(long, env = "ONEFOLD_JOB_NAME")]
    pub(super) name: Option<String>,

    /// Give up an attempt that makes no progress for so long.
    #[arg(long, env = "ONEFOLD_TASK_TIMEOUT", value_name = "SECONDS", value_parser = crate::duration::seconds::<u64>)]
    pub(super) task_timeout: Option<u64>,
    #[command(flatten)]
    pub(super) sandbox: DemandArgs,

    /// Submit the job and don't wait for it.
    #[arg(long, alias = "background", env = "ONEFOLD_DETACH")]
    pub(super) detach: bool,

    /// Run in this process, on files of this machine, without a cluster.
    #[arg(long, env = "ONEFOLD_LOCAL", conflicts_with = "detach")]
    pub(super) local: bool,
}

/// Flags that Hadoop Streaming writes with one dash.
const SINGLE_DASHED: &str = "-additionalconfspec -archives -background -cacheArchive -cacheFile -cmdenv \
    -combiner -conf -dfs -file -files -fs -help -input -inputformat -inputreader -io -jobconf -jt \
    -lazyOutput -mapper -numReduceTasks -output -outputformat -partitioner -reducer -verbose";

/// Its flags that there are not here, and what to do instead.
const UNSUPPORTED: [(&str, &str); 5] = [
    ("-debug", "-verbose prints the job's variables"),
    ("-libjars", "no Java classes run here; -files sends a jar along for a command"),
    ("-mapdebug", "write -mapper 'COMMAND || { SCRIPT >&2; exit 1; }'"),
    ("-reducedebug", "write -reducer 'COMMAND || { SCRIPT >&2; exit 1; }'"),
    ("-tokenCacheFile", "a job has the rights of the login that submits it"),
];

fn named_input(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('=').filter(|(name, path)| !name.is_empty() && !path.is_empty());
    let (name, path) = parts.ok_or("write NAME=PATH, as in orders=/shop/orders")?;
    Ok((name.to_owned(), path.to_owned()))
}

/// Gives the flags of Hadoop Streaming the second dash that they have here.
pub fn accept_single_dashes(arguments: &mut [OsString]) -> anyhow::Result<()> {
    for argument in arguments {
        if let Some((flag, remedy)) = UNSUPPORTED.iter().find(|(flag, _)| *argument == **flag) {
            bail!("Hadoop's {flag} is not supported: {remedy}");
        }
        if let Some(flag) = SINGLE_DASHED.split(' ').find(|flag| *argument == **flag) {
            *argument = format!("-{flag}").into();
        }
    }
    Ok(())
}

/// A value of `--input-format`.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum FormatName {
    Text,
    Raw,
    Csv,
    Tsv,
    Jsonl,
    Parquet,
}

impl FormatName {
    /// The format of its rows, if its records are rows.
    pub(super) fn table(self) -> Option<TableFormat> {
        match self {
            Self::Text | Self::Raw => None,
            Self::Csv => Some(TableFormat::Csv),
            Self::Tsv => Some(TableFormat::Tsv),
            Self::Jsonl => Some(TableFormat::Jsonl),
            Self::Parquet => Some(TableFormat::Parquet),
        }
    }
}

/// A value of `--words`.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum WordsName {
    Unicode,
    Ascii,
}
