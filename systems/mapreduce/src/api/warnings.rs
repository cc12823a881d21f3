//! The warnings of a job in words.

use super::limits::USER_COUNTERS_MAX;
use super::{Counters, JobState, NotedFiles, Phase, Warnings};

impl JobState {
    /// What the job's user should know about its input and its commands, a sentence for each.
    pub fn warning_messages(&self) -> Vec<String> {
        let mut messages = about_files(&self.warnings);
        messages.extend(self.about_no_input());
        messages.extend(about_tasks(&self.warnings));
        messages.extend(self.about_largest_key());
        messages.extend(self.about_absent_members());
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

    fn about_absent_members(&self) -> impl Iterator<Item = String> {
        let maps = u64::from(self.summary.maps.total);
        let everywhere =
            self.warnings.absent_members.iter().filter(move |(_, tasks)| **tasks >= maps);
        everywhere.map(|(name, _)| {
            format!(
                "no row has the member {name:?}, so it is null in all; check its spelling and case"
            )
        })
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
        sentence(
            &warnings.hidden,
            "not read, since names that begin with . or _ count only when --input names them",
        ),
        sentence(&warnings.own_output, "not read, since it is the job's own output"),
        sentence(&warnings.no_file, "not read, since it is a broken link, pipe or device"),
        sentence(&warnings.repeated, "read once for each input path that leads to it"),
        sentence(
            &warnings.not_text,
            "read unchanged, although it may be no text (--input-format raw gives a mapper whole \
             files, and --input-format parquet the rows of Parquet)",
        ),
        sentence(
            &warnings.not_decoded,
            "read raw, so --encoding had no effect (it needs --input-format text, and a mapper \
             that reads lines)",
        ),
        sentence(
            &warnings.whole_tables,
            "read by one task, since --input-format does not say how to split it (csv, tsv or text)",
        ),
        sentence(
            &warnings.unread_escapes,
            "read with its backslashes as text; if a job wrote them as escapes, such as \\N for null, give \
             --dialect postgres",
        ),
    ];
    sentences.into_iter().flatten().collect()
}

/// Says `meaning` of the files, if any is named.
fn sentence(files: &NotedFiles, meaning: &str) -> Option<String> {
    if files.paths.is_empty() {
        return None;
    }
    let paths = Vec::from_iter(files.paths.keys().map(String::as_str)).join(", ");
    let named = files.paths.values().copied().fold(0, u64::saturating_add);
    Some(match files.count.saturating_sub(named) {
        0 => format!("{meaning}: {paths}"),
        more => format!("{meaning}: {paths} and {more} more"),
    })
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
    if let values @ 1.. = warnings.not_numbers {
        messages.push(format!(
            "{values} values of numeric keys are no numbers, and were sorted by the digits that they \
             begin with, or as 0; --null names a word for null"
));
    }
    if let fields @ 1.. = warnings.unescaped_fields {
        messages.push(format!(
            "\\t, \\n, \\r or \\\\ was taken for an escape in {fields} fields of the output; if these \
             backslashes are the input's own, read it as a table with --columns"
));
    }
    if let maps @ 1.. = warnings.resumed_maps {
        messages.push(format!(
            "{maps} map tasks were taken from an earlier run, as its mapper made them"
        ));
    }
    messages
}
