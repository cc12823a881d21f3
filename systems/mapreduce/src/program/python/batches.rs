//! The rows that the node has read, as the runtime takes them.

use arrow_array::{ArrayRef, RecordBatch};
use arrow_ipc::writer::StreamWriter;
use arrow_schema::ArrowError;

use super::frames::append_item;
use crate::api::Column;
use crate::rows::{Batch, Parts, Values, byte_strings, structured};

/// For `map`, whose Python may have no package: three items for each column.
pub(crate) fn plain_columns(columns: &[Column], batch: &Batch) -> Result<Vec<u8>, String> {
    let rows = batch.to_rows(columns)?;
    let mut frame = Vec::with_capacity(rows.bytes());
    for values in &rows.columns {
        let present = Vec::from_iter(values.present().iter().copied().map(u8::from));
        let words = Vec::from_iter(values.words().iter().copied().map(i64::to_ne_bytes));
        append_item(&mut frame, &present);
        append_item(&mut frame, words.as_flattened());
        append_item(&mut frame, &with_terminators(values));
    }
    Ok(frame)
}

/// The bytes of all values, each followed by a zero. Python splits such a text far faster than it slices one.
fn with_terminators(values: &Values) -> Vec<u8> {
    let mut bytes = Vec::new();
    if values.kind().is_word() {
        return bytes;
    }
    bytes.reserve(values.bytes().len() + values.words().len());
    let mut start = 0;
    for &end in values.words() {
        bytes.extend_from_slice(&values.bytes()[start..end as usize]);
        bytes.push(0);
        start = end as usize;
    }
    bytes
}

/// For `map_batches`: an Arrow stream of the arrays, which `tables.py` gives the types of their columns.
pub(crate) fn arrow_stream(columns: &[Column], batch: &Batch) -> Result<Vec<u8>, String> {
    let mut arrays = Vec::new();
    for (column, array) in columns.iter().zip(&batch.columns) {
        arrays.push(structured(column, array)?);
    }
    encode(columns, arrays).map_err(|error| error.to_string())
}

fn encode(columns: &[Column], arrays: Vec<ArrayRef>) -> Result<Vec<u8>, ArrowError> {
    let mut named = Vec::new();
    for (column, array) in columns.iter().zip(arrays) {
        named.push((&column.name, without_views(column, array)?, true));
    }
    let batch = RecordBatch::try_from_iter_with_nullable(named)?;
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(&batch)?;
    writer.into_inner()
}

/// A view would take all pages along that it points into, and older releases of pyarrow read none.
fn without_views(column: &Column, array: ArrayRef) -> Result<ArrayRef, ArrowError> {
    let (Some(nested), Some(mut parts)) = (&column.nested, Parts::of(&array)) else {
        let has_bytes = byte_strings(&array).is_some();
        return Ok(if has_bytes {
            Values::of_array(column.kind, &array).to_array()
        } else {
            array
        });
    };
    for (part, array) in nested.parts().iter().zip(&mut parts.arrays) {
        *array = without_views(part, array.clone())?;
    }
    parts.assemble(nested)
}
