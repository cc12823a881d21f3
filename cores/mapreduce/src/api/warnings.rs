//! What may make a result other than its user expects, although the job has not failed.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::limits::FILES_NAMED_MAX;

/// The files or folders that one warning is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NotedFiles {
    /// How often any was met.
    pub count: u64,
    /// The paths of the first [`FILES_NAMED_MAX`], with how often each was met.
    pub paths: BTreeMap<String, u64>,
}

impl NotedFiles {
    /// Notes that a path was met once more.
    pub fn add(&mut self, path: &str) {
        self.count = self.count.saturating_add(1);
        add_name(&mut self.paths, path, 1);
    }
}

/// Paths or keys, with a number for each.
type Names = BTreeMap<String, u64>;

/// Adds to the number of a name. A new name is dropped if there are [`FILES_NAMED_MAX`].
fn add_name(names: &mut Names, name: &str, amount: u64) {
    if let Some(number) = names.get_mut(name) {
        *number = number.saturating_add(amount);
    } else if names.len() < FILES_NAMED_MAX {
        names.insert(name.to_owned(), amount);
    }
}

/// The warnings of a job, or of one attempt. The names of its fields are a format.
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
    /// Members of JSON that the job reads, with the number of map tasks that found them in no row.
    pub absent_members: BTreeMap<String, u64>,
    /// Values that a sort was to compare as numbers, and that were none.
    pub not_numbers: u64,
    /// Fields of the output that had escapes, although the commands had read text without any.
    pub unescaped_fields: u64,
    /// Outputs of jobs that were read as standard TSV, and have what looks like the escapes of fields.
    pub unread_escapes: NotedFiles,
}

/// All that [`Warnings`] consist of, always in the same order.
struct Parts<'a> {
    numbers: Vec<&'a mut u64>,
    names: Vec<&'a mut Names>,
}

impl Warnings {
    /// Whether there is nothing to warn of.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds the warnings of another attempt. Each keeps at most [`FILES_NAMED_MAX`] paths or keys.
    pub fn merge(&mut self, other: &Self) {
        let mut other = other.clone();
        let added = other.parts();
        let own = self.parts();
        for (number, amount) in own.numbers.into_iter().zip(added.numbers) {
            *number = number.saturating_add(*amount);
        }
        for (names, more) in own.names.into_iter().zip(added.names) {
            for (name, amount) in more.iter() {
                add_name(names, name, *amount);
            }
        }
    }

    /// Takes back the numbers that a [`merge`](Self::merge) of the same warnings added. Their names stay, for the
    /// attempt that makes the result again.
    pub(crate) fn subtract(&mut self, other: &Self) {
        let mut other = other.clone();
        let taken = other.parts();
        let own = self.parts();
        for (number, amount) in own.numbers.into_iter().zip(taken.numbers) {
            *number = number.saturating_sub(*amount);
        }
        for (names, fewer) in own.names.into_iter().zip(taken.names) {
            for (name, amount) in fewer.iter() {
                if let Some(number) = names.get_mut(name) {
                    *number = number.saturating_sub(*amount);
                }
            }
        }
    }

    /// Forgets the paths and keys that `keeps` refuses. They are all that warnings tell of a job's data.
    pub fn retain_names(&mut self, keeps: impl Fn(&str) -> bool) {
        for names in self.parts().names {
            names.retain(|name, _| keeps(name));
        }
    }

    fn parts(&mut self) -> Parts<'_> {
        // Every field is named, so that a new one does not compile until it is summed up and redacted too.
        let Self {
            hidden,
            own_output,
            no_file,
            repeated,
            not_text,
            not_decoded,
            whole_tables,
            ignored_failures,
            ambiguous_codes,
            reduced_nothing,
            reducer_dropped,
            binary_matches,
            refused_counts,
            bytes_not_utf8,
            skipped_records,
            resumed_maps,
            large_keys,
            absent_members,
            not_numbers,
            unescaped_fields,
            unread_escapes,
        } = self;
        let mut numbers = vec![
            not_numbers,
            unescaped_fields,
            ignored_failures,
            ambiguous_codes,
            reduced_nothing,
            reducer_dropped,
            binary_matches,
            refused_counts,
            bytes_not_utf8,
            skipped_records,
            resumed_maps,
        ];
        let mut names = vec![large_keys, absent_members];
        let of_reading = [not_text, not_decoded, whole_tables, unread_escapes];
        for files in [hidden, own_output, no_file, repeated].into_iter().chain(of_reading) {
            let NotedFiles { count, paths } = files;
            numbers.push(count);
            names.push(paths);
        }
        Parts { numbers, names }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_counts_all_and_names_few() {
        let mut sum = Warnings::default();
        for number in 0..2 * FILES_NAMED_MAX {
            let large_keys = Names::from([(format!("key {number}"), 5)]);
            let mut one = Warnings { large_keys, skipped_records: u64::MAX, ..Warnings::default() };
            one.not_text.add(&format!("/b/{number}"));
            sum.merge(&one);
        }
        assert_eq!(sum.skipped_records, u64::MAX);
        assert_eq!(sum.not_text.count, 2 * FILES_NAMED_MAX as u64);
        assert_eq!(sum.not_text.paths.len(), FILES_NAMED_MAX);
        assert_eq!(sum.large_keys.len(), FILES_NAMED_MAX);

        sum.retain_names(|name| name == "/b/0");
        assert_eq!(sum.not_text.paths, Names::from([("/b/0".to_owned(), 1)]));
        assert!(sum.large_keys.is_empty());
    }
}
