//! The settings of release 0.3.0, which travel as variables. The list is closed: its nodes ignore any other.

use crate::api::{JobDefinition, Property};

macro_rules! settings {
    ($($(#[$doc:meta])* $setting:ident $name:literal;)*) => {
        /// What [`JobSpec::configure`](crate::JobSpec::configure) can say about a job. Flags are `true` or `false`,
        /// and separators are a tab by default. Later settings are only in [`JobSettings`](crate::JobSettings).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Setting {
            $($(#[$doc])* $setting,)*
        }

        impl Setting {
            pub(super) const ALL: &[Self] = &[$(Self::$setting),*];

            /// Its name as a property: Hadoop's, where that has the same meaning.
            pub fn property(self) -> &'static str {
                match self {
                    $(Self::$setting => $name,)*
                }
            }
        }
    };
}

settings! {
    /// `sort` or `index`, to run in the place of [`Program::WordCount`](crate::Program::WordCount).
    Builtin "onefold.builtin";
    /// The side file that is a WebAssembly module, to run in that place: see [`JobSpec::of_module`](crate::JobSpec::of_module).
    Module "onefold.module";
    /// Most bytes that a module may emit or write between two batches of its input; 1 GiB by default.
    ModuleOutputBytes "onefold.module.output.bytes";
    /// About how many map tasks to make.
    Maps "onefold.maps";
    /// Lines of input for each map task.
    LinesPerMap "onefold.input.lines.per.map";
    /// Whether no file is split.
    WholeFiles "onefold.input.whole.files";
    /// What ends a record, in place of a line end.
    RecordDelimiter "textinputformat.record.delimiter";
    /// What a record begins with; text between records is left out.
    RecordBegin "stream.recordreader.begin";
    /// What such a record ends with.
    RecordEnd "stream.recordreader.end";
    /// The size of records that have no delimiter.
    RecordBytes "onefold.input.record.bytes";
    /// `csv`, `tsv`, `jsonl` or `parquet`: records are rows.
    Table "onefold.input.table";
    /// Whether to `keep` a table's header for each run of a mapper, to `skip` it, or whether there is `none`.
    Header "onefold.input.header";
    /// The byte between the fields of CSV files, which is otherwise recognised.
    Delimiter "onefold.input.delimiter";
    /// The columns of a table to read: names, or numbers from 1, with commas between.
    Columns "onefold.input.columns";
    /// What ends the key of an input line. Without it, the key is the line's offset.
    InputKeyEnd "onefold.input.key.end";
    /// Whether a mapper reads values without their keys, as it does by default.
    IgnoreInputKey "stream.map.input.ignoreKey";
    /// What a mapper reads between key and value.
    MapInputSeparator "stream.map.input.field.separator";
    /// Whether a carriage return ends a line that a command writes, as in Hadoop.
    ReturnEndsLine "onefold.return.ends.line";
    /// How many fields of a mapper's line are its key; 1 by default.
    MapKeyFields "stream.num.map.output.key.fields";
    /// What separates the fields of a mapper's line.
    MapOutputSeparator "stream.map.output.field.separator";
    /// What separates the fields that `PartitionBy` and `SortBy` count.
    KeySeparator "mapreduce.map.output.key.field.separator";
    /// The parts of a key that choose its reducer, as in `-k1,1`; all of it by default.
    PartitionBy "mapreduce.partition.keypartitioner.options";
    /// The order of keys, as in `-k1,1 -k2,2nr`; that of their bytes by default, and among equals.
    SortBy "mapreduce.partition.keycomparator.options";
    /// Whether Hadoop's aggregate functions combine and reduce, in a job with no command for either.
    Aggregate "onefold.aggregate";
    /// What a reducer or combiner reads between key and value.
    ReduceInputSeparator "stream.reduce.input.field.separator";
    /// How many fields of a reducer's line are its key; 1 by default.
    ReduceKeyFields "stream.num.reduce.output.key.fields";
    /// What separates the fields of a reducer's line.
    ReduceOutputSeparator "stream.reduce.output.field.separator";
    /// What stands between key and value in the output.
    OutputSeparator "mapreduce.output.textoutputformat.separator";
    /// `parquet`: output lines are stored as its rows.
    OutputFormat "onefold.output.format";
    /// The fields of output lines, as in `word:string,count:bigint`.
    OutputColumns "onefold.output.columns";
    /// Those that name folders, as in `dt,country`; without `OutputColumns`, names for the first fields.
    OutputFolders "onefold.output.partition.by";
    /// Whether the output is compressed.
    Compress "mapreduce.output.fileoutputformat.compress";
    /// With what: `deflate` by default, `gzip`, `bzip2`, `zstd`, `snappy`, `lz4`, or Hadoop's class for one.
    Codec "mapreduce.output.fileoutputformat.compress.codec";
    /// Which part files there are: `all`, the `nonempty` ones, or `none`.
    Parts "onefold.output.parts";
    /// Whether they are named `part-00000`, without the kind of their task.
    ShortPartNames "onefold.output.short.names";
    /// Whether an exit code other than 0 fails an attempt, as it does by default.
    ExitCodeFails "stream.non.zero.exit.is.failure";
    /// How many records on which the mapper fails each map task may leave out.
    SkipBadRecords "onefold.skip.bad.records";
    /// Whether finished map tasks are stored until the job succeeds, for another run of it.
    Resumable "onefold.resumable";
    /// Failures of a map task that fail the job.
    MapAttempts "mapreduce.map.maxattempts";
    /// Failures of a reduce task that fail the job.
    ReduceAttempts "mapreduce.reduce.maxattempts";
    /// Whether slow map tasks get backup attempts, as they do by default.
    MapSpeculative "mapreduce.map.speculative";
    /// Whether slow reduce tasks do.
    ReduceSpeculative "mapreduce.reduce.speculative";
    /// The names of the side files that are unpacked into folders, a line for each.
    Archives "onefold.archives";
    /// The one of these that is the commands' Python environment.
    PythonEnvironment "onefold.python.environment";
}

impl Setting {
    /// The setting that a property means, by its present or an earlier name.
    pub fn named(property: &str) -> Option<Self> {
        let name = Property::named(property)?.name();
        Self::ALL.iter().copied().find(|setting| setting.property() == name)
    }

    pub(super) fn as_property(self) -> &'static Property {
        Property::named(self.property()).expect("a released property keeps its name")
    }

    /// The variable that a node of release 0.3.0 reads it from.
    pub(super) fn variable(self) -> String {
        self.property().replace('.', "_")
    }
}

/// Whether a job has any of these settings, which release 0.2.0 does not know.
pub(crate) fn is_configured(job: &JobDefinition) -> bool {
    Setting::ALL.iter().any(|setting| setting.as_property().get(job).is_some())
}
