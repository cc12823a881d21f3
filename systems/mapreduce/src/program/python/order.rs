//! What the runtime is told about its task.

use serde::Serialize;
use serde_json::{Value, json};

use crate::api::{
    Codec, Column, ColumnType, FileRange, JobDefinition, Nested, PythonStep, TaskKind,
};
use crate::attempt::{Attempt, MemoryPool, TaskError};
use crate::hive::FolderColumn;

/// Most memory for the pairs that a map task groups before the node sorts them.
const HELD_BYTES_MAX: u64 = 384 << 20;

/// What the records of a map task are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reads {
    Lines,
    /// Texts that may have line ends in them.
    Texts,
    /// Whole files, or records of a fixed size.
    Bytes,
    Json,
    /// What the step before has yielded.
    Pickles,
    /// Rows that the node decodes.
    Rows,
    /// Files that pyarrow decodes.
    Parquet,
}

impl Reads {
    pub(crate) fn of(spec: &JobDefinition) -> Self {
        let settings = &spec.settings;
        if spec.reads_with_pyarrow() {
            Self::Parquet
        } else if spec.reads_earlier_result() {
            Self::Pickles
        } else if spec.reads_typed_rows() {
            Self::Rows
        } else if spec.reads_json_lines() {
            Self::Json
        } else if spec.wants_whole_files() || settings.record_bytes.is_some() {
            Self::Bytes
        } else if settings.record_delimiter.is_some() || settings.record_begin.is_some() {
            Self::Texts
        } else {
            Self::Lines
        }
    }
}

/// The first frame.
pub(super) fn describe_task(
    attempt: &Attempt,
    step: &PythonStep,
    input_columns: &[Column],
) -> Result<Value, TaskError> {
    let spec = &attempt.spec;
    let settings = &spec.settings;
    let table = spec.output_table().map_err(TaskError::user)?;
    let declared = table.filter(|_| settings.output_columns.is_some());
    let output_columns = declared.map(|table| table.columns).unwrap_or_default();
    let writes = if spec.writes_with_pyarrow() {
        "parquet"
    } else if spec.writes_python_documents() {
        "json"
    } else if step.is_last() {
        "lines"
    } else {
        "pickles"
    };
    let codec = match spec.codec() {
        Some(Codec::Gzip) => "gzip",
        Some(Codec::Zstandard) => "zstd",
        Some(Codec::Lz4) => "lz4",
        _ => "snappy",
    };
    Ok(json!({
        "file": step.file,
        "index": step.index,
        "steps": step.steps,
        "round": step.flow.round,
        "has_side_input": step.flow.side_input.is_some(),
        "has_batches": step.has_batches,
        "has_reduce": attempt.reduces > 0,
        "has_hooks": step.has_hooks,
        "reducers": attempt.reduces,
        "is_map": attempt.task.kind == TaskKind::Map,
        "reads": Reads::of(spec),
        "wanted_columns": settings.columns,
        "input_columns": Vec::from_iter(input_columns.iter().map(describe_column)),
        "skip": settings.skip_bad_records,
        "held_bytes": held_bytes(spec),
        "writes": writes,
        "output_columns": Vec::from_iter(output_columns.iter().map(describe_column)),
        "folders": spec.partition_columns(),
        "codec": codec,
    }))
}

fn held_bytes(spec: &JobDefinition) -> u64 {
    let of_node = MemoryPool::of_node().fair_bytes() as u64;
    let of_job = spec.settings.memory_bytes.unwrap_or(u64::MAX) / 3;
    HELD_BYTES_MAX.min(of_node).min(of_job)
}

fn describe_column(column: &Column) -> Value {
    let mut about = match column.kind {
        ColumnType::Member => json!({"type": "json", "is_member": true}),
        ColumnType::Integer { bits, is_signed } => {
            json!({"type": if is_signed { "int" } else { "uint" }, "bits": bits})
        }
        ColumnType::Decimal { precision, scale } => {
            json!({"type": "decimal", "precision": precision, "digits": scale})
        }
        ColumnType::Time { digits } => json!({"type": "time", "digits": digits}),
        ColumnType::Timestamp { digits, is_utc } => {
            json!({"type": "timestamp", "digits": digits, "is_utc": is_utc})
        }
        other => json!({"type": other.to_string()}),
    };
    if let Some(scale) = column.wide_decimal_scale {
        about = json!({"type": "wide_decimal", "digits": scale});
    }
    if let Some(nested) = &column.nested {
        let kind = match nested {
            Nested::Struct(_) => "struct",
            Nested::List(_) => "list",
            Nested::Map(_) => "map",
        };
        let parts = Vec::from_iter(nested.parts().iter().map(describe_column));
        about = json!({"type": kind, "parts": parts});
    }
    about["name"] = column.name.as_str().into();
    about["duration_digits"] = column.duration_digits.into();
    about["is_word"] = column.kind.is_word().into();
    about
}

/// The frame before the records of a range. Only pyarrow needs the file's `size`.
pub(crate) fn describe_range(attempt: &Attempt, range: &FileRange, size: Option<u64>) -> Vec<u8> {
    let mut folders = Vec::new();
    if !attempt.spec.reads_earlier_result() {
        let columns = FolderColumn::of(range.shown_name());
        folders.extend(columns.into_iter().map(|column| (column.name, column.value)));
    }
    let path = std::path::absolute(&range.file).ok().filter(|_| attempt.is_local);
    let about = json!({
        "name": range.shown_name(),
        "local_path": path.as_ref().and_then(|path| path.to_str()),
        "start": range.span().start,
        "end": range.span().end,
        "size": size,
        "folders": folders,
    });
    about.to_string().into_bytes()
}
