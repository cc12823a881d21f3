//! What a job must be like in order to run.

use std::time::Duration;

use super::limits::{
    INPUT_PATHS_MAX, REDUCE_TASKS_MAX, SHIPPED_BYTES_MAX, SPEC_BYTES_MAX, SPLIT_BYTES_MAX,
};
#[cfg(feature = "engines")]
use super::parsers::{broken_encoding, broken_pattern};
use super::property::PROPERTIES;
use super::{Header, JobDefinition, JobProgram, MapReduceError, RESERVED_NAME};

/// What a 32-bit address reaches.
const MODULE_MEMORY_BYTES_MAX: u64 = 4 << 30;

impl JobDefinition {
    /// Checks all that can be known without looking at any file. Without the feature `engines`, a pattern and the name
    /// of an encoding are checked only when the job is submitted.
    ///
    /// # Errors
    /// [`MapReduceError::Invalid`] with the first thing that is wrong.
    pub fn validate(&self) -> Result<(), MapReduceError> {
        let later = || self.next_step()?.steps().find_map(|step| step.broken_rule());
        let later_rounds = || self.steps().find_map(|step| step.next_round()?.broken_rule());
        match self.broken_rule().or_else(later).or_else(later_rounds) {
            None => Ok(()),
            Some(reason) => Err(MapReduceError::Invalid { reason }),
        }
    }

    fn broken_rule(&self) -> Option<String> {
        if self.input.is_empty() || self.input.len() > INPUT_PATHS_MAX {
            return Some(format!("it needs 1 to {INPUT_PATHS_MAX} input paths"));
        }
        if self.text_bytes() > SPEC_BYTES_MAX {
            return Some(format!(
                "its paths, commands and variables have {} bytes, at most {SPEC_BYTES_MAX} are \
                 allowed",
                self.text_bytes()
            ));
        }
        if self.reducers.is_some_and(|count| count > REDUCE_TASKS_MAX) {
            return Some(format!("at most {REDUCE_TASKS_MAX} reducers are possible"));
        }
        if self.split_bytes == 0 || self.split_bytes > SPLIT_BYTES_MAX {
            return Some(format!("a split has 1 to {SPLIT_BYTES_MAX} bytes"));
        }
        if self.task_timeout < Duration::from_secs(1) {
            return Some("the task timeout must be at least one second".to_owned());
        }
        self.broken_environment()
            .or_else(|| broken_encoding(self.settings.encoding.as_deref()?))
            .or_else(|| self.broken_module())
            .or_else(|| PROPERTIES.iter().find_map(|property| property.broken_in(self)))
            .or_else(|| self.broken_codec())
            .or_else(|| self.contradiction())
            .or_else(|| self.broken_rows())
            .or_else(|| self.output_table().err())
            .or_else(|| self.broken_load())
            .or_else(|| self.broken_files())
            .or_else(|| self.broken_program())
    }

    fn broken_program(&self) -> Option<String> {
        if !self.has_user_code() && self.reducers == Some(0) && self.program != JobProgram::Convert
        {
            return Some("the built-in jobs need at least one reducer".to_owned());
        }
        match &self.program {
            JobProgram::WordCount
            | JobProgram::Sort
            | JobProgram::Convert
            | JobProgram::Index
            | JobProgram::Module { .. } => None,
            JobProgram::Python(step) => self.broken_python(step),
            JobProgram::Grep { pattern } => broken_pattern(pattern),
            JobProgram::Commands { mapper, combiner, reducer } => {
                let commands = [
                    ("mapper", Some(mapper)),
                    ("combiner", combiner.as_ref()),
                    ("reducer", reducer.as_ref()),
                ];
                for (role, command) in commands {
                    let Some(command) = command else { continue };
                    if command.trim().is_empty() {
                        return Some(format!("the {role}'s command is empty"));
                    }
                    if command.contains('\0') {
                        return Some(format!("the {role}'s command contains a NUL character"));
                    }
                }
                if self.reducers == Some(0) && reducer.is_some() {
                    return Some("it has a reducer's command, but 0 reducers".to_owned());
                }
                None
            }
        }
    }

    fn broken_environment(&self) -> Option<String> {
        self.variables().iter().find_map(|(name, value)| {
            let bad = name.is_empty() || name.contains(['=', '\0']) || value.contains('\0');
            bad.then(|| format!("{name:?} cannot be a variable of the environment"))
        })
    }

    fn broken_files(&self) -> Option<String> {
        let bytes: usize = self.files.iter().map(|file| file.name.len() + file.content.len()).sum();
        if bytes > SHIPPED_BYTES_MAX {
            return Some(format!(
                "the files in its description have {bytes} bytes, at most {SHIPPED_BYTES_MAX} are \
                 allowed; store larger ones and name them as side files"
            ));
        }
        let sent = self.files.iter().map(|file| file.name.as_str());
        let stored = self.side_files.iter().map(|file| file.name.as_str());
        let mut names: Vec<&str> = sent.chain(stored).collect();
        names.sort_unstable();
        if let Some(twice) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            return Some(format!("two files sent along have the name {:?}", twice[0]));
        }
        let bad = |name: &&str| {
            ["", ".", "..", RESERVED_NAME].contains(name) || name.contains(['/', '\0'])
        };
        names.iter().find(|name| bad(name)).map(|name| format!("{name:?} is not a file's name"))
    }

    fn broken_codec(&self) -> Option<String> {
        let codec = self.settings.codec.as_ref()?;
        if self.settings.compress != Some(true) || self.codec().is_some() {
            return None;
        }
        Some(format!(
            "the codec {codec} is not supported; take gzip, bzip2, zstd, deflate, snappy or lz4"
        ))
    }

    fn broken_module(&self) -> Option<String> {
        if !self.is_module() {
            return None;
        }
        let settings = &self.settings;
        first_broken(&[
            (
                settings.network || settings.processes.is_some(),
                "a module has no network and no processes; leave out --network and --processes",
            ),
            (
                settings.memory_bytes > Some(MODULE_MEMORY_BYTES_MAX),
                "a module can address 4 GiB; give less --memory",
            ),
            (
                settings.header == Some(Header::Keep),
                "a module cannot keep the header; choose its fields with --columns",
            ),
        ])
    }

    fn contradiction(&self) -> Option<String> {
        let settings = &self.settings;
        let has_table = settings.table.is_some();
        let has_fixed_records = settings.record_bytes.is_some();
        let has_record_reader = settings.record_begin.is_some();
        let framings = [
            settings.lines_per_map.is_some(),
            settings.record_delimiter.is_some(),
            has_record_reader,
            has_fixed_records,
            has_table,
        ];
        let framings = framings.into_iter().filter(|is_chosen| *is_chosen).count();
        let has_keys = self.has_input_keys();
        let needs_records = framings > 0 || has_keys || settings.skip_bad_records.is_some();
        let only_maps =
            matches!(self.program, JobProgram::Commands { combiner: None, reducer: None, .. });
        let is_bad_delimiter =
            |delimiter: &str| delimiter.len() != 1 || "\"\r\n".contains(delimiter);
        let is_archive = |name: &str| {
            self.is_archive(name) && self.side_files.iter().any(|file| file.name == name)
        };
        first_broken(&[
            (
                framings > 1,
                "it names several input formats; choose one of a table's --input-format, --lines-per-map, --record-bytes and a delimiter of records",
            ),
            (
                self.wants_whole_files() && needs_records,
                "raw input has no records; give --input-format text",
            ),
            (
                has_keys && (has_record_reader || has_fixed_records || has_table),
                "its input format has no keys",
            ),
            (
                has_fixed_records && settings.encoding.is_some(),
                "records of a fixed size have no encoding",
            ),
            (
                has_record_reader != settings.record_end.is_some(),
                "a record reader needs both begin and end",
            ),
            (
                settings.header.is_some() && self.row_delimiter().is_none(),
                "--header needs --input-format csv or tsv",
            ),
            (
                settings.delimiter.is_some() && self.row_delimiter().is_none(),
                "--delimiter needs --input-format csv",
            ),
            (
                self.stored_delimiter().is_some_and(is_bad_delimiter),
                "the delimiter of CSV is one ASCII character, and no quote or line end",
            ),
            (
                settings.columns.is_some() && !has_table,
                "--columns needs --input-format csv, tsv, jsonl or parquet",
            ),
            (self.reads_parquet() && settings.encoding.is_some(), "Parquet has no --encoding"),
            (
                settings.header == Some(Header::Keep) && !self.has_commands(),
                "a Python or built-in job cannot keep the header",
            ),
            (
                settings.aggregate && (!only_maps || self.reducers == Some(0)),
                "aggregate needs reducers, and is its own combiner",
            ),
            // Another run may draw other boundaries between the parts.
            (self.is_sort() && settings.resumable, "sort cannot be resumed"),
            (
                !settings.python_environment.as_deref().is_none_or(is_archive),
                "its Python environment is none of its archives",
            ),
        ])
    }

    /// The bytes of all but the content of its files.
    fn text_bytes(&self) -> usize {
        let mut bytes = self.name.len() + self.output.len();
        bytes += self.input.iter().map(String::len).sum::<usize>();
        bytes += self.user.as_ref().map_or(0, String::len);
        bytes += encoded_bytes(&self.program);
        bytes += encoded_bytes(&self.settings);
        bytes += encoded_bytes(&self.side_files);
        for (name, value) in &self.environment {
            bytes += name.len() + value.len();
        }
        bytes
    }
}

/// About the bytes of the texts in a value, whatever fields it gains.
fn encoded_bytes(value: &impl serde::Serialize) -> usize {
    postcard::to_allocvec(value).expect("plain data serializes").len()
}

/// The reason of the first rule that is broken.
pub(super) fn first_broken(rules: &[(bool, &str)]) -> Option<String> {
    let (_, reason) = rules.iter().find(|(is_broken, _)| *is_broken)?;
    Some((*reason).to_owned())
}

/// Without the engines, the node that gets the job finds this fault.
#[cfg(not(feature = "engines"))]
fn broken_encoding(_label: &str) -> Option<String> {
    None
}

/// Without the engines, the node that gets the job finds this fault.
#[cfg(not(feature = "engines"))]
fn broken_pattern(_pattern: &str) -> Option<String> {
    None
}
