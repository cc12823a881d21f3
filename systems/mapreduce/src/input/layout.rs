//! Recognises folders whose files are not simply their rows: tables with a log, and unfinished results.

use std::collections::BTreeMap;

use super::pattern::leads_through_hidden;
use crate::api::MapReduceError;

/// The folders in which such a folder has its signs.
pub(crate) const SIGN_FOLDERS: [&str; 6] =
    ["_delta_log/", ".hoodie/", "_spark_metadata/", "metadata/", "snapshot/", "_temporary/"];

/// Why the files in a folder cannot be taken for its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// A log says which files and rows count. With the words for the format.
    Managed(&'static str),
    /// A job has begun to write it. That means nothing if it has `_SUCCESS`.
    Unfinished,
}

impl Layout {
    /// The folder that a path is a sign of, and what it says. The path of a folder ends in a slash.
    pub(crate) fn shown_by(path: &str) -> Option<(&str, Self)> {
        let mut start = 0;
        for name in path.split_inclusive('/') {
            if let Some(layout) = Self::of_sign(name, &path[start + name.len()..]) {
                return Some((&path[..start], layout));
            }
            start += name.len();
        }
        None
    }

    /// What a path within one of [`SIGN_FOLDERS`] says.
    pub(crate) fn of_sign(folder: &str, below: &str) -> Option<Self> {
        let is_numbered = |prefix, suffix| {
            let number = below.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
            number.is_some_and(|number| number.parse::<u64>().is_ok())
        };
        let format = match folder {
            "_delta_log/" => "a Delta table",
            ".hoodie/" => "a Hudi table",
            "_spark_metadata/" => "the output of a Spark stream",
            "metadata/" if is_iceberg_metadata(below) => "an Iceberg table",
            "snapshot/" if below == "EARLIEST" => "a Paimon table",
            // Hadoop and Spark write the first; our jobs reserve their output with the second.
            "_temporary/" if below.starts_with("0/") || is_numbered("job-", "/") => {
                return Some(Self::Unfinished);
            }
            _ => return None,
        };
        Some(Self::Managed(format))
    }
}

/// `v3.metadata.json`, `00003-UUID.metadata.json`, or a manifest `UUID-m0.avro`.
fn is_iceberg_metadata(name: &str) -> bool {
    let version = name.trim_start_matches('v').split(['.', '-']).next().unwrap_or_default();
    (version.parse::<u64>().is_ok() && name.contains(".metadata.json"))
        || name.ends_with("-m0.avro")
}

/// Such folders by their paths, which end in a slash.
#[derive(Debug, Default)]
pub(crate) struct Layouts(pub(crate) BTreeMap<String, Layout>);

impl Layouts {
    pub(crate) fn add(&mut self, folder: String, layout: Layout) {
        let known = self.0.entry(folder).or_insert(layout);
        if *known == Layout::Unfinished {
            *known = layout;
        }
    }

    fn above<'a>(&'a self, path: &'a str) -> impl Iterator<Item = (&'a str, Layout)> {
        folders_above(path).filter_map(|folder| Some((folder, *self.0.get(folder)?)))
    }

    /// Refuses a data file of one of them.
    pub(crate) fn check_input(&self, path: &str) -> Result<(), MapReduceError> {
        for (folder, layout) in self.above(path) {
            let below = &path[folder.len()..];
            let reason = match layout {
                Layout::Managed(format) if !leads_through_hidden(below) => format!(
                    "is {format}, whose files also hold rows that were replaced, deleted or never \
                     committed; export its rows with Spark, DuckDB or Polars"
                ),
                Layout::Unfinished if is_part(below) => {
                    "is still being written, or its job was broken off; wait for its _SUCCESS"
                        .to_owned()
                }
                _ => continue,
            };
            return Err(MapReduceError::invalid(format!(
                "its input {folder} {reason}, or give --all-files to read the files as they are"
            )));
        }
        Ok(())
    }

    /// Refuses to add files to a folder that lies in a table with a log.
    pub(crate) fn check_output(&self, path: &str) -> Result<(), MapReduceError> {
        for (folder, layout) in self.above(path) {
            if let Layout::Managed(format) = layout {
                return Err(MapReduceError::invalid(format!(
                    "its output {folder} is {format}, whose log would not know the new files; \
                     write somewhere else"
                )));
            }
        }
        Ok(())
    }
}

/// Each beginning of a path that ends in a slash.
pub(crate) fn folders_above(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(slash, _)| &path[..=slash])
}

/// Whether a path within an output is named like a job's file.
pub(crate) fn is_part(path: &str) -> bool {
    let mut names = path.rsplit('/');
    names.next().is_some_and(|name| name.starts_with("part-"))
        && names.all(|name| name.contains('='))
}
