//! Recognises the output folder of a job by the names in it.

use super::pattern::is_hidden;
use crate::api::{JobDefinition, MapReduceError, OutputFormat};
use crate::hive::FolderColumn;

/// The names in a folder that is to be replaced.
#[derive(Debug, Default)]
pub(crate) struct ResultNames {
    /// Whether there is anything but the mark of a folder.
    has_any: bool,
    /// Whether there is what jobs leave at their end, or when they are broken off.
    has_mark: bool,
}

impl ResultNames {
    /// Looks at a name, a folder's with a slash at its end; gives it back if no job writes it.
    pub(crate) fn add<'a>(&mut self, name: &'a str) -> Result<(), &'a str> {
        let is_part =
            if name.ends_with('/') { name.contains('=') } else { name.starts_with("part-") };
        self.has_any |= !name.is_empty();
        self.has_mark |= name == "_SUCCESS" || name == "_temporary/";
        if is_part || name.is_empty() || is_hidden(name) { Ok(()) } else { Err(name) }
    }

    /// Whether the names that were looked at are all those of a result, or there were none.
    pub(crate) fn are_result(&self) -> bool {
        self.has_mark || !self.has_any
    }
}

/// Refuses to add a job's files to a table with other partitions or another format. `file` is the path of one of the
/// table's files within it.
pub(crate) fn check_joinable(spec: &JobDefinition, file: &str) -> Result<(), MapReduceError> {
    let columns = Vec::from_iter(FolderColumn::of(file).into_iter().map(|column| column.name));
    let fits = match (format_of(file), spec.settings.output_format) {
        (Some(theirs), Some(ours)) => theirs == ours,
        // Lines of text may be in any format but this.
        (theirs, ours) => theirs.or(ours) != Some(OutputFormat::Parquet),
    };
    let remedy = if columns == spec.partition_columns() {
        if fits {
            return Ok(());
        }
        "give the table's --output-format".to_owned()
    } else if columns.is_empty() {
        "leave out --partition-by".to_owned()
    } else {
        format!("give --partition-by {}", columns.join(","))
    };
    Err(MapReduceError::invalid(format!(
        "its files would not match {file}, which its output {} has; {remedy}, or write somewhere else",
        spec.output
    )))
}

fn format_of(file: &str) -> Option<OutputFormat> {
    file.rsplit('.').find_map(|suffix| match suffix {
        "parquet" => Some(OutputFormat::Parquet),
        "csv" => Some(OutputFormat::Csv),
        "tsv" => Some(OutputFormat::Tsv),
        "json" | "jsonl" => Some(OutputFormat::Jsonl),
        _ => None,
    })
}
