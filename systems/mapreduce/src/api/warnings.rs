//! What may make a result other than its user expects, although the job has not failed.

use super::limits::USER_COUNTERS_MAX;
use super::{Counters, JobStatus, Note, Phase};

/// Runs of commands in which the shell went on behind a failure.
pub(crate) const IGNORED_FAILURES: &str = "ignored_command_failures";

/// Runs in which `xargs grep` or its like ended with a code that means no match as well as an error.
pub(crate) const AMBIGUOUS_CODES: &str = "ambiguous_exit_codes";

/// 1 if no mapper wrote a line, and the result is what the reducer made of nothing.
pub(crate) const REDUCED_NOTHING: &str = "reducer_without_input";

/// 1 if no mapper wrote a line, and the reducer then failed or wrote a row for no key.
pub(crate) const REDUCER_DROPPED: &str = "reducer_without_input_dropped";

/// Runs of GNU grep that left matching lines out, and said so only on standard error.
pub(crate) const BINARY_MATCHES: &str = "grep_binary_matches";

/// Lines `reporter:counter:…` that were malformed, or beyond a limit.
pub(crate) const REFUSED_COUNTS: &str = "refused_counter_lines";

/// Bytes that the built-in count could not decode.
pub(crate) const BYTES_NOT_UTF8: &str = "bytes_not_utf8";

/// Records on which the mapper failed, and that were left out.
pub(crate) const SKIPPED_RECORDS: &str = "skipped_records";

/// Map tasks whose result an earlier run of the job made.
pub(crate) const RESUMED_MAPS: &str = "resumed_maps";

/// What a job's user should know about its input and its commands, a sentence for each.
pub fn warnings(status: &JobStatus) -> Vec<String> {
    let mut warnings: Vec<String> = Note::sentences(&status.counters).collect();
    let count = |name| Some(status.counters.get(Counters::TASK, name)).filter(|&count| count > 0);
    let is_input_empty = status.summary.phase == Phase::Succeeded && status.input_bytes == 0;
    if count(REDUCED_NOTHING).is_some() {
        let cause = if is_input_empty { "the input is empty" } else { "no mapper wrote a line" };
        warnings.push(format!("{cause}; the result is what the reducer writes without input"));
    } else if is_input_empty {
        warnings.push("the input is empty, and so is the result".to_owned());
    } else if count(REDUCER_DROPPED).is_some() {
        warnings.push(
            "no mapper wrote a line, and the result is empty: without input, the reducer failed or \
             wrote a row for no key; its log has that"
                .to_owned(),
        );
    }
    warnings.extend(count(BYTES_NOT_UTF8).map(|bytes| {
        format!(
            "{bytes} bytes are no UTF-8 and belong to no word; if the text is in an older encoding, \
             name it, as in --encoding windows-1252"
        )
    }));
    warnings.extend(count(IGNORED_FAILURES).map(|runs| {
        format!(
            "a command failed and the shell went on with the next one ({runs} times); join them with \
             && if that should fail the job, or add `|| true` if it is meant"
        )
    }));
    if let Some(runs) = count(AMBIGUOUS_CODES) {
        warnings.push(format!(
            "grep under xargs or find matched nothing or failed, which the exit code does not tell \
             apart ({runs} times); the log has its errors, if there were any"
        ));
    }
    warnings.extend(count(BINARY_MATCHES).map(|runs| {
        format!(
            "grep took its input for binary and left matching lines out ({runs} times); use grep -a"
        )
    }));
    warnings.extend(count(REFUSED_COUNTS).map(|lines| {
        format!("{lines} lines for counters were malformed, or beyond the {USER_COUNTERS_MAX} counters of a task; its log has them")
    }));
    warnings.extend(count(SKIPPED_RECORDS).map(|records| {
        format!("{records} bad records were skipped; the output has them in _skipped-*")
    }));
    warnings.extend(count(RESUMED_MAPS).map(|maps| {
        format!("{maps} map tasks were taken from an earlier run, as its mapper made them")
    }));
    let all = count("reduce_input_records").unwrap_or(0);
    let fair_share = all / u64::from(status.summary.reduces.total.max(2));
    let large = status.counters.0.get(Counters::LARGE_KEYS).into_iter().flatten();
    let largest = large.max_by_key(|(_, records)| **records);
    warnings.extend(largest.filter(|(_, records)| **records > fair_share).map(|(key, records)| {
        format!(
            "the key {key} has about {records} of {all} records, which one reducer reads alone; a \
             combiner or a finer key spreads the work"
        )
    }));
    warnings
}
