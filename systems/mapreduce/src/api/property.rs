//! Settings as text: the names that `-D` knows them by, the values that they take, and the jobs that they apply to.

use super::limits::{MAP_TASKS_MAX, RECORD_BYTES_MAX};
use super::{
    Header, InputFormat, JobDefinition, JobProgram, MapReduceError, OutputFormat, Parts,
    TableFormat, Words, key_options,
};

/// Most bad records that a map task may skip. Finding one takes some dozen runs of the mapper.
const SKIPPED_RECORDS_MAX: usize = 10_000;

/// Most attempts at a task that a job may ask for.
const ATTEMPTS_MAX: usize = 100;

/// What a setting can be set to.
#[derive(Clone, Copy, Debug)]
enum Values {
    Text,
    Separator,
    Flag,
    Number(usize, usize),
    KeyOptions,
    OneOf(&'static [&'static str]),
}

/// The jobs on which a setting has an effect.
#[derive(Clone, Copy, Debug)]
enum Scope {
    All,
    Commands,
    CommandsAndSort,
    Modules,
    Processes,
    UserCode,
}

/// Why a text does not become part of a job.
enum Unfit {
    Value,
    SecondProgram,
}

/// A setting as a property in the manner of Hadoop. Commands see it as a variable under each of its names.
#[derive(Debug)]
pub struct Property {
    /// The present one first.
    names: &'static [&'static str],
    values: Values,
    scope: Scope,
    get: fn(&JobDefinition) -> Option<String>,
    set: fn(&mut JobDefinition, &str) -> Result<(), Unfit>,
}

macro_rules! properties {
    ($($field:ident: $values:expr, $scope:ident, $($name:literal)+;)*) => {
        pub(super) const PROPERTIES: &[Property] = {
            use Values::*;
            &[BUILTIN, MODULE, $(Property {
                names: &[$($name),+],
                values: $values,
                scope: Scope::$scope,
                get: |job| job.settings.$field.to_text(),
                set: |job, text| {
                    job.settings.$field = AsText::from_text(text).ok_or(Unfit::Value)?;
                    Ok(())
                },
            },)*]
        };
    };
}

// A field of `JobSettings`, its values, its scope and its names.
properties! {
    module_output_bytes: Number(1, usize::MAX), Modules, "onefold.module.output.bytes";
    maps: Number(1, MAP_TASKS_MAX), All, "onefold.maps";
    lines_per_map: Number(1, usize::MAX), All, "onefold.input.lines.per.map";
    whole_files: Flag, All, "onefold.input.whole.files";
    record_delimiter: Separator, All, "textinputformat.record.delimiter";
    record_begin: Separator, All, "stream.recordreader.begin";
    record_end: Separator, All, "stream.recordreader.end";
    record_bytes: Number(1, RECORD_BYTES_MAX), All, "onefold.input.record.bytes";
    table: OneOf(&["csv", "tsv", "jsonl", "parquet"]), All, "onefold.input.table";
    header: OneOf(&["keep", "skip", "none"]), All, "onefold.input.header";
    delimiter: Separator, All, "onefold.input.delimiter";
    columns: Text, All, "onefold.input.columns";
    input_key_end: Separator, Commands, "onefold.input.key.end";
    ignore_input_key: Flag, Commands, "stream.map.input.ignoreKey";
    map_input_separator: Text, Commands, "stream.map.input.field.separator";
    return_ends_line: Flag, Commands, "onefold.return.ends.line";
    map_key_fields: Number(1, usize::MAX), Commands, "stream.num.map.output.key.fields";
    map_output_separator: Separator, Commands, "stream.map.output.field.separator";
    key_separator: Separator, CommandsAndSort,
        "mapreduce.map.output.key.field.separator" "map.output.key.field.separator";
    partition_by: KeyOptions, Commands,
        "mapreduce.partition.keypartitioner.options" "mapred.text.key.partitioner.options";
    sort_by: KeyOptions, CommandsAndSort,
        "mapreduce.partition.keycomparator.options" "mapred.text.key.comparator.options";
    aggregate: Flag, Commands, "onefold.aggregate";
    reduce_input_separator: Text, Commands, "stream.reduce.input.field.separator";
    reduce_key_fields: Number(1, usize::MAX), Commands,
        "stream.num.reduce.output.key.fields" "stream.num.reduce.output.fields";
    reduce_output_separator: Separator, Commands, "stream.reduce.output.field.separator";
    output_separator: Text, Commands,
        "mapreduce.output.textoutputformat.separator" "mapred.textoutputformat.separator";
    output_format: OneOf(&["parquet", "csv", "tsv", "jsonl"]), All, "onefold.output.format";
    output_columns: Text, All, "onefold.output.columns";
    output_folders: Text, All, "onefold.output.partition.by";
    compress: Flag, All, "mapreduce.output.fileoutputformat.compress" "mapred.output.compress";
    codec: Text, All,
        "mapreduce.output.fileoutputformat.compress.codec" "mapred.output.compression.codec";
    parts: OneOf(&["all", "nonempty", "none"]), All, "onefold.output.parts";
    short_part_names: Flag, All, "onefold.output.short.names";
    exit_code_fails: Flag, Commands, "stream.non.zero.exit.is.failure";
    skip_bad_records: Number(0, SKIPPED_RECORDS_MAX), All, "onefold.skip.bad.records";
    resumable: Flag, All, "onefold.resumable";
    map_attempts: Number(1, ATTEMPTS_MAX), All,
        "mapreduce.map.maxattempts" "mapred.map.max.attempts";
    reduce_attempts: Number(1, ATTEMPTS_MAX), All,
        "mapreduce.reduce.maxattempts" "mapred.reduce.max.attempts";
    map_speculative: Flag, All,
        "mapreduce.map.speculative" "mapred.map.tasks.speculative.execution";
    reduce_speculative: Flag, All,
        "mapreduce.reduce.speculative" "mapred.reduce.tasks.speculative.execution";
    archives: Text, UserCode, "onefold.archives";
    python_environment: Text, Processes, "onefold.python.environment";
}

/// Runs `sort` or `index` in the place of the word count.
const BUILTIN: Property = Property {
    names: &["onefold.builtin"],
    values: Values::OneOf(&["sort", "index"]),
    scope: Scope::All,
    get: |job| match job.program {
        JobProgram::Sort | JobProgram::Index => Some(job.program.name().to_owned()),
        _ => None,
    },
    set: |job, text| {
        let program = match text {
            "sort" => JobProgram::Sort,
            "index" => JobProgram::Index,
            _ => return Err(Unfit::Value),
        };
        if !matches!(job.program, JobProgram::WordCount | JobProgram::Sort | JobProgram::Index) {
            return Err(Unfit::SecondProgram);
        }
        job.program = program;
        Ok(())
    },
};

/// Runs a module in the place of the word count.
const MODULE: Property = Property {
    names: &["onefold.module"],
    values: Values::Text,
    scope: Scope::All,
    get: |job| match &job.program {
        JobProgram::Module { file } => Some(file.clone()),
        _ => None,
    },
    set: |job, text| {
        if !matches!(job.program, JobProgram::WordCount | JobProgram::Module { .. }) {
            return Err(Unfit::SecondProgram);
        }
        job.program = JobProgram::Module { file: text.to_owned() };
        Ok(())
    },
};

impl Property {
    /// The property with this name, which may be an earlier one.
    pub fn named(name: &str) -> Option<&'static Self> {
        PROPERTIES.iter().find(|property| property.names.contains(&name))
    }

    /// Its present name: Hadoop's, where that has the same meaning.
    pub fn name(&self) -> &'static str {
        self.names[0]
    }

    /// Its value in a job, if it was set.
    pub fn get(&self, job: &JobDefinition) -> Option<String> {
        (self.get)(job)
    }

    /// Sets it in a job. [`JobDefinition::validate`] checks bounds, and whether it applies to that job.
    ///
    /// # Errors
    /// [`MapReduceError::Invalid`] if the text is no value of the setting's type, or names a second program.
    pub fn set(&self, job: &mut JobDefinition, text: &str) -> Result<(), MapReduceError> {
        (self.set)(job, text).map_err(|unfit| match unfit {
            Unfit::Value => MapReduceError::invalid(self.complaint(text)),
            Unfit::SecondProgram => MapReduceError::invalid("it names two programs"),
        })
    }

    /// Whether any job can have this value.
    pub fn allows(&self, text: &str) -> bool {
        match self.values {
            Values::Text => true,
            Values::Separator => !["", r"\t", r"\n", r"\n\n"].contains(&text),
            Values::Flag => bool::from_text(text).is_some(),
            Values::Number(least, most) => {
                text.parse().is_ok_and(|number| (least..=most).contains(&number))
            }
            Values::KeyOptions => key_options::parse(text).is_some(),
            Values::OneOf(words) => words.contains(&text),
        }
    }

    /// The names of its variables, the present one first.
    pub(crate) fn variables(&self) -> impl Iterator<Item = String> {
        self.names.iter().map(|name| name.replace('.', "_"))
    }

    /// What is wrong with it in a job.
    pub(super) fn broken_in(&self, job: &JobDefinition) -> Option<String> {
        let text = self.get(job)?;
        if !self.allows(&text) {
            return Some(self.complaint(&text));
        }
        let applies = match self.scope {
            Scope::All => true,
            Scope::Commands => job.has_commands(),
            Scope::CommandsAndSort => job.has_commands() || job.is_sort(),
            Scope::Modules => job.is_module(),
            Scope::Processes => job.starts_processes(),
            Scope::UserCode => job.has_user_code(),
        };
        if applies {
            return None;
        }
        let kind = if job.has_user_code() { "kind of" } else { "built-in" };
        Some(format!("{} does not apply to this {kind} job", self.name()))
    }

    fn complaint(&self, text: &str) -> String {
        let expected = match self.values {
            Values::Text => "text".to_owned(),
            Values::Separator => r"the separator itself; in bash, $'\t' is a tab".to_owned(),
            Values::Flag => "true or false".to_owned(),
            Values::Number(least, usize::MAX) => format!("a number from {least} on"),
            Values::Number(least, most) => format!("a number from {least} to {most}"),
            Values::KeyOptions => "options such as -k1,1 -k2.3,2nr, -n or -r".to_owned(),
            Values::OneOf(words) => words.join(" or "),
        };
        format!("{} is {text:?}, and must be {expected}", self.name())
    }
}

/// The type of a setting that has a form as text.
pub(super) trait AsText: Sized {
    fn from_text(text: &str) -> Option<Self>;

    /// `None` for a value that means that nothing was set.
    fn to_text(&self) -> Option<String>;
}

impl AsText for bool {
    fn from_text(text: &str) -> Option<Self> {
        text.to_ascii_lowercase().parse().ok()
    }

    fn to_text(&self) -> Option<String> {
        self.then(|| "true".to_owned())
    }
}

impl AsText for Option<bool> {
    fn from_text(text: &str) -> Option<Self> {
        bool::from_text(text).map(Some)
    }

    fn to_text(&self) -> Option<String> {
        self.map(|flag| flag.to_string())
    }
}

impl AsText for Option<usize> {
    fn from_text(text: &str) -> Option<Self> {
        text.parse().ok().map(Some)
    }

    fn to_text(&self) -> Option<String> {
        self.map(|number| number.to_string())
    }
}

impl AsText for Option<String> {
    fn from_text(text: &str) -> Option<Self> {
        Some(Some(text.to_owned()))
    }

    fn to_text(&self) -> Option<String> {
        self.clone()
    }
}

/// A line for each.
impl AsText for Vec<String> {
    fn from_text(text: &str) -> Option<Self> {
        Some(text.lines().map(str::to_owned).collect())
    }

    fn to_text(&self) -> Option<String> {
        (!self.is_empty()).then(|| self.join("\n"))
    }
}

macro_rules! words {
    ($($type:ident: $($variant:ident $word:literal),+;)*) => {$(
        impl AsText for Option<$type> {
            fn from_text(text: &str) -> Option<Self> {
                match text {
                    $($word => Some(Some($type::$variant)),)+
                    _ => None,
                }
            }

            fn to_text(&self) -> Option<String> {
                let word = match (*self)? {
                    $($type::$variant => $word,)+
                };
                Some(word.to_owned())
            }
        }
    )*};
}

words! {
    InputFormat: Text "text", Raw "raw";
    Words: Unicode "unicode", Ascii "ascii";
    TableFormat: Csv "csv", Tsv "tsv", Jsonl "jsonl", Parquet "parquet";
    Header: Keep "keep", Skip "skip", None "none";
    OutputFormat: Parquet "parquet", Csv "csv", Tsv "tsv", Jsonl "jsonl";
    Parts: All "all", Nonempty "nonempty", None "none";
}
