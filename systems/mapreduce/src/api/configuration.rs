//! The settings that release 0.2.0 does not know: their names, their values, and the marker that keeps
//! its nodes from running such a job as if it had none.

use super::codec::Codec;
use super::key_options;
use super::limits::{ATTEMPTS_FAILED_MAX, MAP_TASKS_MAX, RECORD_BYTES_MAX};
use super::spec::{JobSpec, Program};
use crate::job::Policy;

/// The name and the path of the side file that marks a job with these settings. It is valid as neither, so
/// an older node refuses the job and fails its tasks, and quotes this as the reason.
pub(crate) const MARKER: &str = "this job needs release 0.3.0 on all nodes; see docs/operating.md";

/// Most bad records that a map task may skip. Finding one takes some dozen runs of the mapper.
const SKIPPED_RECORDS_MAX: usize = 10_000;

/// Most attempts at a task that a job may ask for.
const ATTEMPTS_MAX: usize = 100;

/// What a setting can be set to.
#[derive(Clone, Copy)]
enum Values {
    Text,
    Separator,
    Flag,
    Number(usize, usize),
    KeyOptions,
    OneOf(&'static [&'static str]),
}

/// The jobs on which a setting has an effect.
#[derive(Clone, Copy)]
enum Scope {
    All,
    Commands,
    CommandsAndSort,
    Modules,
    UserCode,
}

macro_rules! settings {
    ($($(#[$doc:meta])* $setting:ident: $values:expr, $scope:ident, $($name:literal)+;)*) => {
        /// What [`JobSpec::configure`] can say about a job. Flags are `true` or `false`, and separators
        /// are a tab by default.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Setting {
            $($(#[$doc])* $setting,)*
        }

        /// In the order of the variants. The first name is the present one.
        const SETTINGS: &[(Setting, Values, Scope, &[&str])] = {
            use Values::*;
            &[$((Setting::$setting, $values, Scope::$scope, &[$($name),+]),)*]
        };
    };
}

settings! {
    /// `sort` or `index`, to run in the place of [`Program::WordCount`].
    Builtin: OneOf(&["sort", "index"]), All, "onefold.builtin";
    /// The side file that is a WebAssembly module, to run in that place: see [`JobSpec::of_module`].
    Module: Text, All, "onefold.module";
    /// Most bytes that a module may emit or write between two batches of its input; 1 GiB by default.
    ModuleOutputBytes: Number(1, usize::MAX), Modules, "onefold.module.output.bytes";
    /// About how many map tasks to make.
    Maps: Number(1, MAP_TASKS_MAX), All, "onefold.maps";
    /// Lines of input for each map task.
    LinesPerMap: Number(1, usize::MAX), All, "onefold.input.lines.per.map";
    /// Whether no file is split.
    WholeFiles: Flag, All, "onefold.input.whole.files";
    /// What ends a record, in place of a line end.
    RecordDelimiter: Separator, All, "textinputformat.record.delimiter";
    /// What a record begins with; text between records is left out.
    RecordBegin: Separator, All, "stream.recordreader.begin";
    /// What such a record ends with.
    RecordEnd: Separator, All, "stream.recordreader.end";
    /// The size of records that have no delimiter.
    RecordBytes: Number(1, RECORD_BYTES_MAX), All, "onefold.input.record.bytes";
    /// `csv`, `tsv`, `jsonl` or `parquet`: records are rows.
    Table: OneOf(&["csv", "tsv", "jsonl", "parquet"]), All, "onefold.input.table";
    /// Whether to `keep` a table's header for each run of a mapper, to `skip` it, or whether there is `none`.
    Header: OneOf(&["keep", "skip", "none"]), All, "onefold.input.header";
    /// The byte between the fields of CSV files, which is otherwise recognised.
    Delimiter: Separator, All, "onefold.input.delimiter";
    /// The columns of a table to read: names, or numbers from 1, with commas between.
    Columns: Text, All, "onefold.input.columns";
    /// What ends the key of an input line. Without it, the key is the line's offset.
    InputKeyEnd: Separator, Commands, "onefold.input.key.end";
    /// Whether a mapper reads values without their keys, as it does by default.
    IgnoreInputKey: Flag, Commands, "stream.map.input.ignoreKey";
    /// What a mapper reads between key and value.
    MapInputSeparator: Text, Commands, "stream.map.input.field.separator";
    /// Whether a carriage return ends a line that a command writes, as in Hadoop.
    ReturnEndsLine: Flag, Commands, "onefold.return.ends.line";
    /// How many fields of a mapper's line are its key; 1 by default.
    MapKeyFields: Number(1, usize::MAX), Commands, "stream.num.map.output.key.fields";
    /// What separates the fields of a mapper's line.
    MapOutputSeparator: Separator, Commands, "stream.map.output.field.separator";
    /// What separates the fields that `PartitionBy` and `SortBy` count.
    KeySeparator: Separator, CommandsAndSort,
        "mapreduce.map.output.key.field.separator" "map.output.key.field.separator";
    /// The parts of a key that choose its reducer, as in `-k1,1`; all of it by default.
    PartitionBy: KeyOptions, Commands,
        "mapreduce.partition.keypartitioner.options" "mapred.text.key.partitioner.options";
    /// The order of keys, as in `-k1,1 -k2,2nr`; that of their bytes by default, and among equals.
    SortBy: KeyOptions, CommandsAndSort,
        "mapreduce.partition.keycomparator.options" "mapred.text.key.comparator.options";
    /// Whether Hadoop's aggregate functions combine and reduce, in a job with no command for either.
    Aggregate: Flag, Commands, "onefold.aggregate";
    /// What a reducer or combiner reads between key and value.
    ReduceInputSeparator: Text, Commands, "stream.reduce.input.field.separator";
    /// How many fields of a reducer's line are its key; 1 by default.
    ReduceKeyFields: Number(1, usize::MAX), Commands,
        "stream.num.reduce.output.key.fields" "stream.num.reduce.output.fields";
    /// What separates the fields of a reducer's line.
    ReduceOutputSeparator: Separator, Commands, "stream.reduce.output.field.separator";
    /// What stands between key and value in the output.
    OutputSeparator: Text, Commands,
        "mapreduce.output.textoutputformat.separator" "mapred.textoutputformat.separator";
    /// `parquet`: output lines are stored as its rows.
    OutputFormat: OneOf(&["parquet"]), All, "onefold.output.format";
    /// The fields of output lines, as in `word:string,count:bigint`.
    OutputColumns: Text, All, "onefold.output.columns";
    /// Those that name folders, as in `dt,country`; without `OutputColumns`, names for the first fields.
    OutputFolders: Text, All, "onefold.output.partition.by";
    /// Whether the output is compressed.
    Compress: Flag, All, "mapreduce.output.fileoutputformat.compress" "mapred.output.compress";
    /// With what: `deflate` by default, `gzip`, `bzip2`, `zstd`, `snappy`, `lz4`, or Hadoop's class for one.
    Codec: Text, All,
        "mapreduce.output.fileoutputformat.compress.codec" "mapred.output.compression.codec";
    /// Which part files there are: `all`, the `nonempty` ones, or `none`.
    Parts: OneOf(&["all", "nonempty", "none"]), All, "onefold.output.parts";
    /// Whether they are named `part-00000`, without the kind of their task.
    ShortPartNames: Flag, All, "onefold.output.short.names";
    /// Whether an exit code other than 0 fails an attempt, as it does by default.
    ExitCodeFails: Flag, Commands, "stream.non.zero.exit.is.failure";
    /// How many records on which the mapper fails each map task may leave out.
    SkipBadRecords: Number(0, SKIPPED_RECORDS_MAX), UserCode, "onefold.skip.bad.records";
    /// Whether finished map tasks are stored until the job succeeds, for another run of it.
    Resumable: Flag, All, "onefold.resumable";
    /// Failures of a map task that fail the job.
    MapAttempts: Number(1, ATTEMPTS_MAX), All, "mapreduce.map.maxattempts" "mapred.map.max.attempts";
    /// Failures of a reduce task that fail the job.
    ReduceAttempts: Number(1, ATTEMPTS_MAX), All,
        "mapreduce.reduce.maxattempts" "mapred.reduce.max.attempts";
    /// Whether slow map tasks get backup attempts, as they do by default.
    MapSpeculative: Flag, All, "mapreduce.map.speculative" "mapred.map.tasks.speculative.execution";
    /// Whether slow reduce tasks do.
    ReduceSpeculative: Flag, All,
        "mapreduce.reduce.speculative" "mapred.reduce.tasks.speculative.execution";
    /// The names of the side files that are unpacked into folders, a line for each.
    Archives: Text, UserCode, "onefold.archives";
    /// The one of these that is the commands' Python environment.
    PythonEnvironment: Text, Commands, "onefold.python.environment";
}

impl Setting {
    /// The setting that a property means, by its present or an earlier name.
    pub fn named(property: &str) -> Option<Self> {
        SETTINGS.iter().find(|(.., names)| names.contains(&property)).map(|row| row.0)
    }

    /// Its name as a property: Hadoop's, where that has the same meaning.
    pub fn property(self) -> &'static str {
        SETTINGS[self as usize].3[0]
    }
}

impl Values {
    /// What a value has to be, if it is not.
    fn expected(self, value: &str) -> Option<String> {
        let (is_valid, expected) = match self {
            Self::Text => return None,
            Self::Separator => (
                !["", r"\t", r"\n", r"\n\n"].contains(&value),
                r"the separator itself; in bash, $'\t' is a tab".to_owned(),
            ),
            Self::Flag => {
                (value.to_ascii_lowercase().parse::<bool>().is_ok(), "true or false".to_owned())
            }
            Self::Number(least, most) => (
                value.parse().is_ok_and(|number| (least..=most).contains(&number)),
                match most {
                    usize::MAX => format!("a number from {least} on"),
                    _ => format!("a number from {least} to {most}"),
                },
            ),
            Self::KeyOptions => (
                key_options::parse(value).is_some(),
                "options such as -k1,1 -k2.3,2nr, -n or -r".to_owned(),
            ),
            Self::OneOf(words) => (words.contains(&value), words.join(" or ")),
        };
        (!is_valid).then_some(expected)
    }
}

impl JobSpec {
    /// Sets a setting, which commands see as a variable under each of its names. [`validate`](Self::validate)
    /// checks the value. Nodes of release 0.2.0 refuse such a job, or fail it.
    pub fn configure(&mut self, setting: Setting, value: &str) {
        if !self.is_configured() {
            self.add_side_file(MARKER, MARKER, "");
        }
        for name in SETTINGS[setting as usize].3 {
            self.environment.insert(name.replace('.', "_"), value.to_owned());
        }
    }

    /// What a setting was set to.
    pub fn setting(&self, setting: Setting) -> Option<&str> {
        let value = self.environment.get(&setting.property().replace('.', "_"))?;
        // In a job of an earlier release it is a variable and no more.
        self.is_configured().then_some(value)
    }

    pub(crate) fn is_configured(&self) -> bool {
        self.side_file_entries().any(|(name, _)| name == MARKER)
    }

    pub(crate) fn has(&self, setting: Setting) -> bool {
        self.setting(setting).is_some()
    }

    pub(crate) fn number(&self, setting: Setting) -> Option<usize> {
        self.setting(setting)?.parse().ok()
    }

    pub(crate) fn is_on(&self, setting: Setting) -> bool {
        self.setting(setting).is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    /// Whether a flag was set, and to `false`.
    pub(crate) fn is_off(&self, setting: Setting) -> bool {
        self.has(setting) && !self.is_on(setting)
    }

    pub(crate) fn separator(&self, setting: Setting) -> &[u8] {
        self.setting(setting).unwrap_or("\t").as_bytes()
    }

    pub(crate) fn is_sort(&self) -> bool {
        self.setting(Setting::Builtin) == Some("sort")
    }

    pub(crate) fn is_word_count(&self) -> bool {
        self.program == Program::WordCount && !self.has(Setting::Builtin) && !self.is_module()
    }

    pub(crate) fn is_index(&self) -> bool {
        self.setting(Setting::Builtin) == Some("index")
    }

    pub(crate) fn has_commands(&self) -> bool {
        matches!(self.program, Program::Streaming { .. })
    }

    /// Whether its mapper is a command that gets a file as one stream, in which nothing here looks for
    /// records or characters. Such a command may well read an archive.
    pub(crate) fn takes_containers(&self) -> bool {
        use Setting::*;
        let by_record =
            [Table, LinesPerMap, RecordDelimiter, RecordBegin, InputKeyEnd, SkipBadRecords];
        self.has_commands()
            && self.encoding().is_none()
            && !self.is_off(IgnoreInputKey)
            && !by_record.into_iter().any(|setting| self.has(setting))
    }

    /// Whether its reducer is a command that runs also when no mapper has written a line, as `wc -l`
    /// has to. Hadoop drops what it writes then, and a total is no row of a table.
    pub(crate) fn reduces_nothing(&self) -> bool {
        let has_reducer = matches!(self.program, Program::Streaming { reducer: Some(_), .. });
        let is_like_hadoop = self.is_on(Setting::ShortPartNames);
        let writes_table = self.has(Setting::OutputColumns) || self.has(Setting::OutputFolders);
        has_reducer && !is_like_hadoop && !writes_table
    }

    /// What its output is compressed with.
    pub(crate) fn codec(&self) -> Option<Codec> {
        let codec = self.setting(Setting::Codec).map_or(Some(Codec::Deflate), Codec::named);
        codec.filter(|_| self.is_on(Setting::Compress))
    }

    pub(crate) fn drops_empty_parts(&self) -> bool {
        self.setting(Setting::Parts).is_some_and(|parts| parts != "all")
    }

    /// Where a resumable job keeps its finished map tasks: beside its output; ends in `/`.
    pub(crate) fn checkpoint_folder(&self) -> Option<String> {
        let output = self.output.trim_end_matches('/');
        let (parent, name) = output.split_at(output.rfind('/').map_or(0, |slash| slash + 1));
        self.is_on(Setting::Resumable).then(|| format!("{parent}_{name}.checkpoint/"))
    }

    pub(crate) fn policy(&self) -> Policy {
        let attempts = |setting| self.number(setting).map_or(ATTEMPTS_FAILED_MAX, |it| it as u32);
        Policy {
            user: self.user().unwrap_or_default().to_owned(),
            attempts_max: [Setting::MapAttempts, Setting::ReduceAttempts].map(attempts),
            is_speculative: [Setting::MapSpeculative, Setting::ReduceSpeculative]
                .map(|it| !self.is_off(it)),
        }
    }

    /// What is wrong with these settings.
    pub(super) fn broken_configuration(&self) -> Option<String> {
        for &(setting, values, scope, names) in SETTINGS {
            let Some(value) = self.setting(setting) else { continue };
            if let Some(expected) = values.expected(value) {
                return Some(format!("{} is {value:?}, and must be {expected}", names[0]));
            }
            let applies = match scope {
                Scope::All => true,
                Scope::Commands => self.has_commands(),
                Scope::CommandsAndSort => self.has_commands() || self.is_sort(),
                Scope::Modules => self.is_module(),
                Scope::UserCode => self.has_user_code(),
            };
            if !applies {
                let kind = if self.has_user_code() { "kind of" } else { "built-in" };
                return Some(format!("{} does not apply to this {kind} job", names[0]));
            }
        }
        if self.is_on(Setting::Compress) && self.codec().is_none() {
            let codec = self.setting(Setting::Codec).unwrap_or_default();
            return Some(format!(
                "the codec {codec} is not supported; take gzip, bzip2, zstd, deflate, snappy or lz4"
            ));
        }
        self.contradiction().map(str::to_owned).or_else(|| self.output_table().err())
    }

    fn contradiction(&self) -> Option<&'static str> {
        use Setting::*;
        let count = |settings: &[Setting]| settings.iter().filter(|it| self.has(**it)).count();
        let framings = count(&[LinesPerMap, RecordDelimiter, RecordBegin, RecordBytes, Table]);
        let has_keys = self.has(InputKeyEnd) || self.is_off(IgnoreInputKey);
        let only_maps =
            matches!(self.program, Program::Streaming { combiner: None, reducer: None, .. });
        let is_archive = |name| self.is_archive(name) && self.side_files().any(|it| it.0 == name);
        let rules = [
            (
                framings > 1,
                "it names several input formats; choose one of a table's --input-format, --lines-per-map, --record-bytes and a delimiter of records",
            ),
            (
                self.wants_whole_files() && (framings > 0 || has_keys || self.has(SkipBadRecords)),
                "raw input has no records; give --input-format text",
            ),
            (
                has_keys && count(&[RecordBegin, RecordBytes, Table]) > 0,
                "its input format has no keys",
            ),
            (
                self.has(RecordBytes) && self.encoding().is_some(),
                "records of a fixed size have no encoding",
            ),
            (
                self.has(RecordBegin) != self.has(RecordEnd),
                "a record reader needs both begin and end",
            ),
            (
                self.has(Header) && self.row_delimiter().is_none(),
                "--header needs --input-format csv or tsv",
            ),
            (
                self.has(Delimiter) && self.row_delimiter().is_none(),
                "--delimiter needs --input-format csv",
            ),
            (
                self.stored_delimiter().is_some_and(|it| it.len() != 1 || "\"\r\n".contains(it)),
                "the delimiter of CSV is one ASCII character, and no quote or line end",
            ),
            (
                self.has(Columns) && !self.has(Table),
                "--columns needs --input-format csv, tsv, jsonl or parquet",
            ),
            (self.reads_parquet() && self.encoding().is_some(), "Parquet has no --encoding"),
            (
                self.setting(Header) == Some("keep") && !self.has_commands(),
                "a built-in job cannot keep the header",
            ),
            (
                self.is_on(Aggregate) && (!only_maps || self.reducers == Some(0)),
                "aggregate needs reducers, and is its own combiner",
            ),
            (self.has(Builtin) && self.program != Program::WordCount, "it names two programs"),
            // Another run may draw other boundaries between the parts.
            (self.is_sort() && self.is_on(Resumable), "sort cannot be resumed"),
            (
                !self.setting(PythonEnvironment).is_none_or(is_archive),
                "its Python environment is none of its archives",
            ),
        ];
        rules.into_iter().find_map(|(is_broken, reason)| is_broken.then_some(reason))
    }

    /// Whether a side file is to be unpacked.
    pub(crate) fn is_archive(&self, name: &str) -> bool {
        self.setting(Setting::Archives).is_some_and(|names| names.lines().any(|it| it == name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_count_only_with_a_marker_that_older_nodes_cannot_use() {
        let mut spec = JobSpec::new(Program::WordCount, vec!["/in".to_owned()], "/b/out");
        spec.environment.insert(Setting::Compress.property().replace('.', "_"), "true".to_owned());
        assert_eq!(spec.codec(), None);
        spec.configure(Setting::Compress, "true");
        assert_eq!((spec.codec(), spec.validate()), (Some(Codec::Deflate), Ok(())));
        let (name, range) = spec.side_file_entries().next().expect("the marker");
        assert!(name.contains('/') && range.file.parse::<onefold_files::FilePath>().is_err());
    }
}
