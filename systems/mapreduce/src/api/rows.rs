//! What the settings of a job say about its typed rows: whether it has them, how they sort and how they are written.

use super::key_options::{self, Comparison, KeyPart, SortKey};
use super::rules::first_broken;
use super::{
    Column, ColumnType, Dialect, JobDefinition, JobProgram, JobSettings, OutputFormat, TableFormat,
};

/// How typed rows are written as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowFormat {
    /// CSV or TSV.
    Delimited { delimiter: u8, has_header: bool },
    /// JSON Lines.
    Objects,
    /// As a command reads them.
    Fields,
    /// The only column is a line.
    Lines,
}

impl Dialect {
    pub(crate) fn has_quotes(self) -> bool {
        matches!(self, Self::Standard | Self::Spark | Self::Mysql)
    }

    /// Whether a backslash escapes outside quotes too.
    pub(crate) fn escapes_anywhere(self) -> bool {
        matches!(self, Self::Mysql | Self::Postgres)
    }
}

impl JobSettings {
    /// Whether any of `-n`, `-r`, `-u` and `-s` is given.
    pub(crate) fn has_sort_flags(&self) -> bool {
        self.sort_numeric || self.sort_reverse || self.sort_unique || self.sort_stable
    }
}

impl JobDefinition {
    /// The job as it runs where all nodes know typed rows.
    pub(crate) fn with_typed_rows(mut self) -> Self {
        self.settings.typed_rows = self.settings.table.is_some();
        self
    }

    /// Whether it asks for what only such nodes can do, by a setting that older ones know too.
    pub(super) fn needs_typed_rows(&self) -> bool {
        let settings = &self.settings;
        let is_declared_parquet = self.writes_parquet() && settings.output_columns.is_some();
        self.program == JobProgram::Convert
            || (settings.output_format.is_some() && !is_declared_parquet)
            || (settings.skip_bad_records.is_some() && !self.has_user_code())
    }

    pub(crate) fn reads_json_lines(&self) -> bool {
        self.settings.table == Some(TableFormat::Jsonl)
    }

    /// Whether the rows of its input are those of its output.
    pub(crate) fn passes_rows(&self) -> bool {
        let sorts_columns = self.is_sort() && !self.sorts_documents();
        self.settings.table.is_some() && (sorts_columns || self.program == JobProgram::Convert)
    }

    /// Whether the JSON object of each row is the only column of its output.
    fn sorts_documents(&self) -> bool {
        let settings = &self.settings;
        let written = settings.output_columns.as_deref().and_then(|list| Column::list(list).ok());
        let is_one = matches!(
            written.as_deref(),
            Some([Column { kind: ColumnType::Json | ColumnType::String, .. }])
        );
        let reads_objects = self.row_delimiter().is_none() && settings.columns.is_none();
        is_one && reads_objects && self.writes_parquet() && settings.sort_columns.is_empty()
    }

    /// Whether its program takes typed rows.
    fn takes_rows(&self) -> bool {
        self.passes_rows() || self.gives_python_rows()
    }

    /// Whether its map tasks read by a plan of the table.
    pub(crate) fn reads_typed_rows(&self) -> bool {
        self.settings.typed_rows && self.takes_rows()
    }

    /// Whether it sorts JSON Lines, and writes each as it is.
    pub(crate) fn keeps_json_lines(&self) -> bool {
        let settings = &self.settings;
        let lists = [
            &settings.columns,
            &settings.column_types,
            &settings.output_columns,
            &settings.output_folders,
        ];
        let writes_lines = matches!(settings.output_format, None | Some(OutputFormat::Jsonl));
        self.is_sort()
            && self.reads_json_lines()
            && writes_lines
            && lists.iter().all(|list| list.is_none())
    }

    /// Whether its mapper reads lines of escaped fields. Whole rows of TSV look like those, so they are escaped too
    /// where the mapper's lines are taken for such.
    pub(crate) fn pipes_fields(&self) -> bool {
        let settings = &self.settings;
        let is_tsv_to_table =
            settings.table == Some(TableFormat::Tsv) && settings.output_format.is_some();
        settings.columns.is_some()
            || (is_tsv_to_table && settings.typed_rows && self.has_user_code())
    }

    /// The field of CSV that is null. In a job that makes plain text of it, an empty field stays empty.
    pub(crate) fn null_field(&self) -> Option<&str> {
        let settings = &self.settings;
        let keeps_rows = self.takes_rows() && !(self.passes_rows() && settings.columns.is_some());
        let has_nulls = settings.typed_rows && (keeps_rows || settings.output_format.is_some());
        let usual =
            if settings.dialect.escapes_anywhere() { Some(r"\N") } else { has_nulls.then_some("") };
        settings.null.as_deref().or(usual)
    }

    /// `None` is Parquet. Without an output format, rows are written as a mapper would read them.
    pub(crate) fn row_format(&self) -> Option<RowFormat> {
        let settings = &self.settings;
        Some(match (settings.output_format, self.row_delimiter()) {
            (Some(OutputFormat::Parquet), _) => return None,
            _ if self.keeps_json_lines() => RowFormat::Lines,
            (Some(OutputFormat::Csv), _) => {
                RowFormat::Delimited { delimiter: b',', has_header: true }
            }
            (Some(OutputFormat::Tsv), _) => {
                RowFormat::Delimited { delimiter: b'\t', has_header: true }
            }
            (None, _) if settings.columns.is_some() => RowFormat::Fields,
            (None, Some(delimiter)) => {
                RowFormat::Delimited { delimiter, has_header: settings.header.is_none() }
            }
            (Some(OutputFormat::Jsonl) | None, _) => RowFormat::Objects,
        })
    }

    /// Whether records with equal keys keep the order of the input.
    pub(crate) fn is_stable_sort(&self) -> bool {
        self.settings.sort_stable || self.settings.sort_unique
    }

    /// The keys of the job `sort`; none if the order of whole records needs none.
    pub(crate) fn sort_keys(&self) -> Vec<SortKey<'_>> {
        let settings = &self.settings;
        let parts = settings.sort_by.as_deref().and_then(key_options::parse).unwrap_or_default();
        let flags =
            Comparison { is_numeric: settings.sort_numeric, is_reversed: settings.sort_reverse };
        let mut keys = Vec::from_iter(parts.into_iter().map(|part| SortKey::numbered(part, flags)));
        keys.extend(settings.sort_columns.iter().map(|key| SortKey::parse(key, flags)));
        if keys.is_empty() && settings.has_sort_flags() {
            keys.push(SortKey::numbered(KeyPart::default(), flags));
        }
        keys
    }

    /// The columns that these name.
    pub(crate) fn key_names(&self) -> impl Iterator<Item = &str> {
        self.sort_keys().into_iter().filter_map(|key| match key {
            SortKey::Named(name, _) => Some(name),
            SortKey::Fields(_) => None,
        })
    }

    pub(super) fn broken_rows(&self) -> Option<String> {
        let settings = &self.settings;
        let is_convert = self.program == JobProgram::Convert;
        let describes_csv = settings.dialect != Dialect::Standard
            || settings.null.is_some()
            || settings.skip_lines.is_some();
        let finds_names = self.takes_rows() || settings.columns.is_some() || self.reads_parquet();
        let has_bad_rows = self.row_delimiter().is_some()
            || (self.reads_json_lines() && (self.passes_rows() || !self.is_sort()));
        first_broken(&[
            (is_convert && settings.table.is_none(), "convert needs --input-format csv, tsv, jsonl or parquet"),
            (is_convert && self.reducers != Some(0), "convert has no reducers; sort writes as many files as --reducers says"),
            // Another run may find other columns.
            (is_convert && settings.resumable, "convert cannot be resumed"),
            (describes_csv && self.row_delimiter().is_none(), "--dialect, --null and --skip-lines need --input-format csv or tsv"),
            (settings.has_sort_flags() && !self.is_sort(), "-u and -s are for the job sort, and -n and -r also for commands"),
            (
                !(settings.sort_columns.is_empty() || self.is_sort() && settings.table.is_some()),
                "-k takes numbers of fields, as in -k 2,2nr; names need the job sort and the --input-format of a table",
            ),
            (
                settings.column_types.is_some() && !self.takes_rows(),
                "--column-types needs the --input-format of a table and a job that takes typed rows, such as sort or convert",
            ),
            (settings.union_by_name && !finds_names, "--union-by-name needs --columns in this job"),
            (
                settings.skip_bad_records.is_some() && !self.has_user_code() && !has_bad_rows,
                "--skip-bad-records does not apply to this built-in job, unless it reads rows of csv, tsv or jsonl",
            ),
        ])
        .or_else(|| Column::list(settings.column_types.as_deref()?).err())
    }
}
