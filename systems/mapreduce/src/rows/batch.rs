//! What readers of tables give, and writers take.

use arrow_array::{Array, ArrayRef};

use super::flat::byte_strings;
use super::nested::Parts;
use super::values::{BATCH_BYTES, RowBuffer, Values};
use crate::api::Column;

/// Some rows, as an Arrow array for each of the [`Column`]s that its reader or writer was made for.
///
/// A flat column has the [type of its stored values](super::flat). A nested one is a struct, a list or a map of such
/// arrays, or else JSON: it stays that from the shuffle on, until a writer needs it [structured](super::structured).
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) columns: Vec<ArrayRef>,
}

impl Batch {
    pub(crate) fn rows(&self) -> usize {
        self.columns.first().map_or(0, |array| array.len())
    }

    /// About what a copy of its values takes. The arrays may take far less, since equal strings can share their bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.columns.iter().map(|array| copied_bytes(array)).sum()
    }

    /// Its rows in order, in batches that have a single row or are small enough to be copied.
    pub(crate) fn into_small_ones(self) -> Vec<Self> {
        let rows = self.rows();
        if rows <= 1 || self.bytes() <= BATCH_BYTES {
            return vec![self];
        }
        let half = rows / 2;
        let mut batches = self.slice(0, half).into_small_ones();
        batches.extend(self.slice(half, rows - half).into_small_ones());
        batches
    }

    fn slice(&self, start: usize, rows: usize) -> Self {
        Self { columns: self.columns.iter().map(|array| array.slice(start, rows)).collect() }
    }

    /// A copy for those who go row by row. Fails for a nested value that has no JSON.
    pub(crate) fn to_rows(&self, columns: &[Column]) -> Result<RowBuffer, String> {
        let pairs = columns.iter().zip(&self.columns);
        let columns = pairs.map(|(column, array)| Values::of_column(column, array));
        Ok(RowBuffer { columns: columns.collect::<Result<_, _>>()? })
    }
}

impl RowBuffer {
    /// Moves its rows into a batch.
    pub(crate) fn take(&mut self) -> Batch {
        let columns = self.columns.iter().map(Values::to_array).collect();
        self.truncate(0);
        Batch { columns }
    }
}

fn copied_bytes(array: &dyn Array) -> usize {
    let within: usize = if let Some(parts) = Parts::of(array) {
        parts.arrays.iter().map(|part| copied_bytes(part)).sum()
    } else if let Some(strings) = byte_strings(array) {
        strings.total_bytes()
    } else {
        0
    };
    within + size_of::<i64>() * array.len()
}
