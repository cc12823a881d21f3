//! What may make a result other than its user expects, although the job has not failed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::limits::USER_COUNTERS_MAX;
use super::{Counters, JobState, NotedFiles, Phase};

/// The warnings of a job, or of one attempt. The names of its fields are a format.
///
/// Users know each warning as a counter too, and the scheduler sums up those of tasks in that form.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Warnings {
    /// Left out, since their names begin with `.` or `_`.
    pub hidden: NotedFiles,
    /// Left out, since it is the job's output folder.
    pub own_output: NotedFiles,
    /// Left out: links that lead nowhere, pipes, sockets and devices.
    pub no_file: NotedFiles,
    /// Read more than once, since several input paths mean them.
    pub repeated: NotedFiles,
    /// Read although they have zero bytes or are archives.
    pub not_text: NotedFiles,
    /// Given to the mapper as they are stored, although the job names an encoding.
    pub not_decoded: NotedFiles,
    /// Not split, since they are named like tables.
    pub whole_tables: NotedFiles,
    /// Runs of commands in which the shell went on behind a failure.
    pub ignored_failures: u64,
    /// Runs in which `xargs grep` or its like ended with a code that means no match as well as an error.
    pub ambiguous_codes: u64,
    /// 1 if no mapper wrote a line, and the result is what the reducer made of nothing.
    pub reduced_nothing: u64,
    /// 1 if no mapper wrote a line, and the reducer then failed or wrote a row for no key.
    pub reducer_dropped: u64,
    /// Runs of GNU grep that left matching lines out, and said so only on standard error.
    pub binary_matches: u64,
    /// Lines `reporter:counter:…` that were malformed, or beyond a limit.
    pub refused_counts: u64,
    /// Bytes that the built-in count could not decode.
    pub bytes_not_utf8: u64,
    /// Records on which the mapper failed, and that were left out.
    pub skipped_records: u64,
    /// Map tasks whose result an earlier run of the job made.
    pub resumed_maps: u64,
    /// Keys that made up most of a reducer's input, with about how many records each had.
    pub large_keys: BTreeMap<String, u64>,
}

impl Warnings {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Each number, with its counter in the group [`Counters::TASK`].
    fn numbers(&mut self) -> Vec<(&'static str, &mut u64)> {
        vec![
            ("ignored_command_failures", &mut self.ignored_failures),
            ("ambiguous_exit_codes", &mut self.ambiguous_codes),
            ("reducer_without_input", &mut self.reduced_nothing),
            ("reducer_without_input_dropped", &mut self.reducer_dropped),
            ("grep_binary_matches", &mut self.binary_matches),
            ("refused_counter_lines", &mut self.refused_counts),
            ("bytes_not_utf8", &mut self.bytes_not_utf8),
            ("skipped_records", &mut self.skipped_records),
            ("resumed_maps", &mut self.resumed_maps),
        ]
    }

    /// Each warning about files, with its counter. Its paths are the counters of [a group of its own](group_of).
    fn files(&mut self) -> Vec<(&'static str, &mut NotedFiles)> {
        vec![
            ("input_hidden", &mut self.hidden),
            ("input_own_output", &mut self.own_output),
            ("input_no_file", &mut self.no_file),
            ("input_repeated", &mut self.repeated),
            ("input_not_text", &mut self.not_text),
            ("input_not_decoded", &mut self.not_decoded),
            ("input_whole_table", &mut self.whole_tables),
        ]
    }

    /// Adds the counter of each warning.
    pub(crate) fn add_to(mut self, counters: &mut Counters) {
        for (counter, number) in self.numbers() {
            if *number > 0 {
                counters.add(Counters::TASK, counter, *number);
            }
        }
        for (counter, files) in self.files() {
            if files.count > 0 {
                counters.add(Counters::TASK, counter, files.count);
            }
            for (path, times) in &files.paths {
                counters.add(&group_of(counter), path, *times);
            }
        }
        for (key, records) in &self.large_keys {
            counters.add(Counters::LARGE_KEYS, key, *records);
        }
    }

    /// The opposite of [`add_to`](Self::add_to).
    pub(crate) fn take_from(counters: &mut Counters) -> Self {
        let mut warnings = Self::default();
        let mut of_tasks = counters.0.remove(Counters::TASK).unwrap_or_default();
        for (counter, number) in warnings.numbers() {
            *number = of_tasks.remove(counter).unwrap_or(0);
        }
        for (counter, files) in warnings.files() {
            files.count = of_tasks.remove(counter).unwrap_or(0);
            files.paths = counters.0.remove(&group_of(counter)).unwrap_or_default();
        }
        warnings.large_keys = counters.0.remove(Counters::LARGE_KEYS).unwrap_or_default();
        if !of_tasks.is_empty() {
            counters.0.insert(Counters::TASK.to_owned(), of_tasks);
        }
        warnings
    }
}

fn group_of(counter: &str) -> String {
    format!("{}{counter}", Counters::FILES_PREFIX)
}

impl JobState {
    /// What the job's user should know about its input and its commands, a sentence for each.
    pub fn warning_messages(&self) -> Vec<String> {
        let mut messages = about_files(&self.warnings);
        messages.extend(self.about_no_input());
        messages.extend(about_tasks(&self.warnings));
        messages.extend(self.about_largest_key());
        messages
    }

    fn about_no_input(&self) -> Option<String> {
        let is_input_empty = self.summary.phase == Phase::Succeeded && self.input_bytes == 0;
        if self.warnings.reduced_nothing > 0 {
            let cause =
                if is_input_empty { "the input is empty" } else { "no mapper wrote a line" };
            Some(format!("{cause}; the result is what the reducer writes without input"))
        } else if is_input_empty {
            Some("the input is empty, and so is the result".to_owned())
        } else if self.warnings.reducer_dropped > 0 {
            Some(
                "no mapper wrote a line, and the result is empty: without input, the reducer failed or \
                 wrote a row for no key; its log has that"
                    .to_owned(),
            )
        } else {
            None
        }
    }

    fn about_largest_key(&self) -> Option<String> {
        let all = self.counters.get(Counters::TASK, "reduce_input_records");
        let fair_share = all / u64::from(self.summary.reduces.total.max(2));
        let (key, records) =
            self.warnings.large_keys.iter().max_by_key(|(_, records)| **records)?;
        if *records <= fair_share {
            return None;
        }
        Some(format!(
            "the key {key} has about {records} of {all} records, which one reducer reads alone; a \
             combiner or a finer key spreads the work"
        ))
    }
}

fn about_files(warnings: &Warnings) -> Vec<String> {
    let sentences = [
        warnings.hidden.sentence(
            "not read, since names that begin with . or _ count only when --input names them",
        ),
        warnings.own_output.sentence("not read, since it is the job's own output"),
        warnings.no_file.sentence("not read, since it is a broken link, pipe or device"),
        warnings.repeated.sentence("read once for each input path that leads to it"),
        warnings.not_text.sentence(
            "read unchanged, although it may be no text (--input-format raw gives a mapper whole \
             files, and --input-format parquet the rows of Parquet)",
        ),
        warnings.not_decoded.sentence(
            "read raw, so --encoding had no effect (it needs --input-format text, and a mapper \
             that reads lines)",
        ),
        warnings.whole_tables.sentence(
            "read by one task, since --input-format does not say how to split it (csv, tsv or text)",
        ),
    ];
    sentences.into_iter().flatten().collect()
}

fn about_tasks(warnings: &Warnings) -> Vec<String> {
    let mut messages = Vec::new();
    if let bytes @ 1.. = warnings.bytes_not_utf8 {
        messages.push(format!(
            "{bytes} bytes are no UTF-8 and belong to no word; if the text is in an older encoding, \
             name it, as in --encoding windows-1252"
        ));
    }
    if let runs @ 1.. = warnings.ignored_failures {
        messages.push(format!(
            "a command failed and the shell went on with the next one ({runs} times); join them with \
             && if that should fail the job, or add `|| true` if it is meant"
        ));
    }
    if let runs @ 1.. = warnings.ambiguous_codes {
        messages.push(format!(
            "grep under xargs or find matched nothing or failed, which the exit code does not tell \
             apart ({runs} times); the log has its errors, if there were any"
        ));
    }
    if let runs @ 1.. = warnings.binary_matches {
        messages.push(format!(
            "grep took its input for binary and left matching lines out ({runs} times); use grep -a"
        ));
    }
    if let lines @ 1.. = warnings.refused_counts {
        messages.push(format!(
            "{lines} lines for counters were malformed, or beyond the {USER_COUNTERS_MAX} counters \
             of a task; its log has them"
        ));
    }
    if let records @ 1.. = warnings.skipped_records {
        messages
            .push(format!("{records} bad records were skipped; the output has them in _skipped-*"));
    }
    if let maps @ 1.. = warnings.resumed_maps {
        messages.push(format!(
            "{maps} map tasks were taken from an earlier run, as its mapper made them"
        ));
    }
    messages
}
