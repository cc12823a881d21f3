//! Warnings as counters, which is how releases send, store and show them.

use crate::api::{Counters, JobState, NotedFiles, Warnings};
use crate::job::Tally;

/// Each number that releases know, with its counter in the group [`Counters::TASK`].
fn numbers(warnings: &mut Warnings) -> Vec<(&'static str, &mut u64)> {
    vec![
        ("ignored_command_failures", &mut warnings.ignored_failures),
        ("ambiguous_exit_codes", &mut warnings.ambiguous_codes),
        ("reducer_without_input", &mut warnings.reduced_nothing),
        ("reducer_without_input_dropped", &mut warnings.reducer_dropped),
        ("grep_binary_matches", &mut warnings.binary_matches),
        ("refused_counter_lines", &mut warnings.refused_counts),
        ("bytes_not_utf8", &mut warnings.bytes_not_utf8),
        ("skipped_records", &mut warnings.skipped_records),
        ("resumed_maps", &mut warnings.resumed_maps),
    ]
}

/// Each such warning about files, with its counter. Its paths are the counters of [a group of its own](group_of).
fn files(warnings: &mut Warnings) -> Vec<(&'static str, &mut NotedFiles)> {
    vec![
        ("input_hidden", &mut warnings.hidden),
        ("input_own_output", &mut warnings.own_output),
        ("input_no_file", &mut warnings.no_file),
        ("input_repeated", &mut warnings.repeated),
        ("input_not_text", &mut warnings.not_text),
        ("input_not_decoded", &mut warnings.not_decoded),
        ("input_whole_table", &mut warnings.whole_tables),
    ]
}

fn group_of(counter: &str) -> String {
    format!("{}{counter}", Counters::FILES_PREFIX)
}

/// Unlike [`Counters::add`], also to a job that has as many counters as it may: warnings have bounds of their own.
fn add_counter(counters: &mut Counters, group: &str, name: &str, amount: u64) {
    let names = counters.0.entry(group.to_owned()).or_default();
    let value = names.entry(name.to_owned()).or_default();
    *value = value.saturating_add(amount);
}

/// Adds the counter of each warning that releases know.
fn add_warnings(counters: &mut Counters, mut warnings: Warnings) {
    for (counter, number) in numbers(&mut warnings) {
        if *number > 0 {
            add_counter(counters, Counters::TASK, counter, *number);
        }
    }
    for (counter, noted) in files(&mut warnings) {
        if noted.count > 0 {
            add_counter(counters, Counters::TASK, counter, noted.count);
        }
        for (path, times) in &noted.paths {
            add_counter(counters, &group_of(counter), path, *times);
        }
    }
    for (key, records) in &warnings.large_keys {
        add_counter(counters, Counters::LARGE_KEYS, key, *records);
    }
}

/// The opposite of [`add_warnings`].
pub(super) fn take_warnings(counters: &mut Counters) -> Warnings {
    let mut warnings = Warnings::default();
    let mut of_tasks = counters.0.remove(Counters::TASK).unwrap_or_default();
    for (counter, number) in numbers(&mut warnings) {
        *number = of_tasks.remove(counter).unwrap_or(0);
    }
    for (counter, noted) in files(&mut warnings) {
        noted.count = of_tasks.remove(counter).unwrap_or(0);
        noted.paths = counters.0.remove(&group_of(counter)).unwrap_or_default();
    }
    warnings.large_keys = counters.0.remove(Counters::LARGE_KEYS).unwrap_or_default();
    if !of_tasks.is_empty() {
        counters.0.insert(Counters::TASK.to_owned(), of_tasks);
    }
    warnings
}

/// What releases have in the place of a tally, in reports, records and checkpoints.
pub(crate) fn counters_of(tally: Tally) -> Counters {
    let Tally { mut counters, warnings } = tally;
    add_warnings(&mut counters, warnings);
    counters
}

/// The opposite of [`counters_of`].
pub(crate) fn tally_of(mut counters: Counters) -> Tally {
    let warnings = take_warnings(&mut counters);
    Tally { counters, warnings }
}

impl JobState {
    /// The same state with each warning as its counter, which is how the command line and the console show it.
    #[must_use]
    pub fn with_warnings_as_counters(mut self) -> Self {
        let warnings = std::mem::take(&mut self.warnings);
        add_warnings(&mut self.counters, warnings);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::limits::COUNTERS_MAX;

    #[test]
    fn no_warning_is_lost_among_the_most_counters() {
        let mut tally = Tally::default();
        for number in 0..COUNTERS_MAX {
            tally.counters.add("mine", &number.to_string(), 1);
        }
        tally.warnings.skipped_records = 2;
        tally.warnings.not_text.add("/b/a");
        let counters = counters_of(tally.clone());
        assert_eq!(counters.get("task", "skipped_records"), 2);
        assert_eq!(counters.get("task.files.input_not_text", "/b/a"), 1);
        assert_eq!(tally_of(counters), tally);
    }
}
