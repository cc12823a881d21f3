//! What a job tells its user about files that it did not read, or read in a doubtful way.
//!
//! Notes travel as counters, so a job's status keeps its format: `task.input_hidden` has the number of
//! files of that kind, and the group `task.files.input_hidden` the names of the first few.

use super::{Counters, JobStatus};
use crate::job::Job;

/// What there is to say about a file or folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Note {
    /// Left out: its name begins with `.` or `_`.
    Hidden,
    /// Left out: it is the job's output folder.
    OwnOutput,
    /// Left out: a link that leads nowhere, a pipe, a socket or a device.
    NoFile,
    /// Several input paths mean it.
    Repeated,
    /// It has zero bytes or is an archive, and was read all the same.
    NotText,
    /// The job names an encoding, but its mapper got the stored bytes.
    NotDecoded,
    /// It is named like a table, and was not split for that reason.
    WholeTable,
}

impl Note {
    /// Those that are known when the input is split. Tasks find the others.
    const PLANNED: [Self; 4] = [Self::Hidden, Self::OwnOutput, Self::NoFile, Self::Repeated];

    /// Its counter, and what it means.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Hidden => (
                "input_hidden",
                "not read, since names that begin with . or _ count only when --input names them",
            ),
            Self::OwnOutput => ("input_own_output", "not read, since it is the job's own output"),
            Self::NoFile => {
                ("input_no_file", "not read, since it is a broken link, pipe or device")
            }
            Self::Repeated => ("input_repeated", "read once for each input path that leads to it"),
            Self::WholeTable => (
                "input_whole_table",
                "read by one task, since --input-format does not say how to split it (csv, tsv or text)",
            ),
            Self::NotText => (
                "input_not_text",
                "read unchanged, although it may be no text (--input-format raw gives a mapper whole \
                 files, and --input-format parquet the rows of Parquet)",
            ),
            Self::NotDecoded => (
                "input_not_decoded",
                "read raw, so --encoding had no effect (it needs --input-format text, and a mapper \
                 that reads lines)",
            ),
        }
    }

    fn group(self) -> String {
        format!("{}{}", Counters::FILES_PREFIX, self.words().0)
    }

    /// Notes this about a path.
    pub(crate) fn add(self, counters: &mut Counters, path: &str) {
        counters.add(Counters::TASK, self.words().0, 1);
        counters.add(&self.group(), path, 1);
    }

    /// One sentence for each kind of note that there is.
    pub(crate) fn sentences(counters: &Counters) -> impl Iterator<Item = String> {
        let found = [Self::NotText, Self::NotDecoded, Self::WholeTable];
        Self::PLANNED.into_iter().chain(found).filter_map(|note| {
            let (counter, meaning) = note.words();
            let named = counters.0.get(&note.group())?;
            let names = Vec::from_iter(named.keys().map(String::as_str)).join(", ");
            let all = counters.get(Counters::TASK, counter);
            Some(match all.saturating_sub(named.values().sum()) {
                0 => format!("{meaning}: {names}"),
                more => format!("{meaning}: {names} and {more} more"),
            })
        })
    }
}

/// Enters into a status how far its job is, and keeps the notes from the time when it was planned.
pub(crate) fn update_status(status: &mut JobStatus, job: &Job) {
    let mut before = std::mem::take(&mut status.counters);
    job.describe(status);
    for note in Note::PLANNED {
        if let Some((group, names)) = before.0.remove_entry(&note.group()) {
            let counter = note.words().0;
            status.counters.add(Counters::TASK, counter, before.get(Counters::TASK, counter));
            status.counters.0.insert(group, names);
        }
    }
}

/// Whether a hidden file is known to hold nobody's data, so that leaving it out needs no note.
pub(crate) fn is_bookkeeping(name: &str, size: u64) -> bool {
    size == 0 || name == "_SUCCESS" || (name.starts_with('.') && name.ends_with(".crc"))
}
