//! The columns of a job whose output is a table: in Parquet, or in folders by key.

use super::rules::first_broken;
use super::{Codec, Column, Header, JobDefinition, OutputFormat, TableFormat, or_tab};

const COLUMNS_MAX: usize = 1000;

/// What the fields of a job's output lines are.
#[derive(Debug)]
pub(crate) struct OutputTable {
    pub(crate) columns: Vec<Column>,
    /// Whether unnamed fields may follow.
    pub(crate) is_open: bool,
    /// The columns that name folders, the outermost first.
    pub(crate) folders: Vec<usize>,
}

impl JobDefinition {
    pub(crate) fn reads_parquet(&self) -> bool {
        self.settings.table == Some(TableFormat::Parquet)
    }

    /// What stands between the fields of the rows that a mapper reads, if its input is CSV or TSV.
    pub(crate) fn row_delimiter(&self) -> Option<u8> {
        match self.settings.table? {
            TableFormat::Csv => Some(b','),
            TableFormat::Tsv => Some(b'\t'),
            TableFormat::Jsonl | TableFormat::Parquet => None,
        }
    }

    /// The delimiter in the files, if the user has named it. For `sort` that is also what `-t` says.
    pub(crate) fn stored_delimiter(&self) -> Option<&str> {
        let of_keys = self.settings.key_separator.as_deref().filter(|_| self.sorts_rows());
        self.settings.delimiter.as_deref().or(of_keys)
    }

    /// What becomes of a table's first row.
    pub(crate) fn header(&self) -> Header {
        let reads_rows_as_stored = self.has_commands() && self.settings.columns.is_none();
        let usual = if reads_rows_as_stored { Header::Keep } else { Header::Skip };
        self.settings.header.unwrap_or(usual)
    }

    fn reads_whole_rows(&self) -> bool {
        self.row_delimiter().is_some() && self.settings.columns.is_none()
    }

    pub(crate) fn sorts_rows(&self) -> bool {
        self.is_sort() && self.reads_whole_rows()
    }

    /// Whether it gets whole rows of CSV or TSV without their header.
    pub(crate) fn reads_rows_by_position(&self) -> bool {
        self.reads_whole_rows()
            && self.header() == Header::Skip
            && (self.has_user_code() || self.is_sort())
    }

    pub(crate) fn writes_parquet(&self) -> bool {
        self.settings.output_format == Some(OutputFormat::Parquet)
    }

    /// `None` if the output is plain lines; an error if the settings do not fit together.
    pub(crate) fn output_table(&self) -> Result<Option<OutputTable>, String> {
        if let Some(reason) = self.output_contradiction() {
            return Err(reason);
        }
        let named = self.settings.output_columns.as_deref();
        let folders = self.settings.output_folders.as_deref();
        let Some(list) = named.or(folders) else { return Ok(None) };
        let columns = Column::list(list)?;
        if columns.len() > COLUMNS_MAX {
            return Err(format!("its output has more than {COLUMNS_MAX} columns"));
        }
        for (at, Column { name, .. }) in columns.iter().enumerate() {
            // Spark and DuckDB ignore the case of names.
            if columns[..at].iter().any(|it| it.name.eq_ignore_ascii_case(name)) {
                return Err(format!("its output has the column {name:?} twice"));
            }
        }
        let mut table = OutputTable { columns, is_open: named.is_none(), folders: Vec::new() };
        for name in folders.into_iter().flat_map(|it| it.split(',')).map(str::trim) {
            if name.starts_with(['_', '.']) {
                return Err(format!(
                    "readers would leave out the folders of {name:?}, which begin with _ or ."
                ));
            }
            let at = table
                .columns
                .iter()
                .position(|it| it.name == name)
                .filter(|at| !table.folders.contains(at));
            table.folders.push(at.ok_or_else(|| {
                format!("--partition-by has {name:?} twice, or --output-columns lacks it")
            })?);
        }
        if !table.is_open && table.folders.len() == table.columns.len() {
            return Err("--partition-by leaves no column for the files".to_owned());
        }
        Ok(Some(table))
    }

    fn output_contradiction(&self) -> Option<String> {
        let settings = &self.settings;
        let is_table = settings.output_format.is_some() || settings.output_folders.is_some();
        first_broken(&[
            (
                settings.output_format.is_some()
                    && !self.passes_rows()
                    && settings.output_columns.is_none()
                    && !self.writes_with_pyarrow()
                    && !self.writes_python_documents(),
                "--output-format needs --output-columns, as in word:string,count:bigint",
            ),
            (
                settings.output_columns.is_some() && !is_table,
                "--output-columns needs the --output-format of a table, or --partition-by",
            ),
            (
                self.writes_parquet()
                    && matches!(self.codec(), Some(Codec::Deflate | Codec::Bzip2)),
                "Parquet is compressed with snappy, zstd, gzip or lz4",
            ),
            (
                is_table && or_tab(&settings.output_separator) != b"\t",
                "the columns of its output need tabs between them",
            ),
            (
                is_table && self.is_sort() && settings.record_bytes.is_some(),
                "sorted records of a fixed size have no columns",
            ),
            (
                settings.output_folders.is_some() && settings.resumable && self.reducers == Some(0),
                "with --partition-by, --resumable needs reducers",
            ),
        ])
    }
}
