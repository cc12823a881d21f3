//! Structs, lists and maps as Arrow arrays, taken apart and put together.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray, ListArray, MapArray, StructArray};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_schema::{ArrowError, DataType, Field};
use arrow_select::nullif::nullif;

use crate::api::Nested;

/// What a nested array consists of.
pub(crate) struct Parts {
    pub(super) nulls: Option<NullBuffer>,
    /// Where the entries of each list or map begin in the arrays, from 0 on.
    pub(super) offsets: OffsetBuffer<i32>,
    /// One for each of the [columns](Nested::parts) within. The member of a struct is null where that is.
    pub(crate) arrays: Vec<ArrayRef>,
}

impl Parts {
    /// `None` for a flat array.
    pub(crate) fn of(array: &dyn Array) -> Option<Self> {
        let nulls = array.nulls().cloned();
        match array.data_type() {
            DataType::Struct(_) => Some(Self::of_struct(nulls, array.as_struct().columns())),
            DataType::List(_) => {
                let list = array.as_list::<i32>();
                Some(Self::of_entries(nulls, list.offsets(), std::slice::from_ref(list.values())))
            }
            DataType::Map(..) => {
                let map = array.as_map();
                Some(Self::of_entries(nulls, map.offsets(), map.entries().columns()))
            }
            _ => None,
        }
    }

    fn of_struct(nulls: Option<NullBuffer>, members: &[ArrayRef]) -> Self {
        let mut arrays = members.to_vec();
        if let Some(nulls) = nulls.as_ref().filter(|nulls| nulls.null_count() > 0) {
            let is_null = BooleanArray::new(!nulls.inner(), None);
            for array in &mut arrays {
                *array = nullif(array, &is_null).expect("a member is as long as its struct");
            }
        }
        Self { nulls, offsets: OffsetBuffer::new_empty(), arrays }
    }

    /// The slice of a list still has the entries of all other rows.
    fn of_entries(nulls: Option<NullBuffer>, offsets: &[i32], entries: &[ArrayRef]) -> Self {
        let start = offsets[0];
        let count = offsets[offsets.len() - 1] - start;
        let arrays = entries.iter().map(|array| array.slice(start as usize, count as usize));
        let offsets = OffsetBuffer::new(offsets.iter().map(|offset| offset - start).collect());
        Self { nulls, offsets, arrays: arrays.collect() }
    }

    /// Anything in the result may be null but the key of a map, as in the files that jobs write.
    pub(crate) fn assemble(self, nested: &Nested) -> Result<ArrayRef, ArrowError> {
        let Self { nulls, offsets, mut arrays } = self;
        let mut fields = Vec::new();
        for (column, array) in nested.parts().iter().zip(&arrays) {
            fields.push(Field::new(&column.name, array.data_type().clone(), true));
        }
        Ok(match nested {
            Nested::Struct(_) => Arc::new(StructArray::try_new(fields.into(), arrays, nulls)?),
            Nested::List(_) => {
                let item = Arc::new(fields.remove(0));
                Arc::new(ListArray::try_new(item, offsets, arrays.remove(0), nulls)?)
            }
            Nested::Map(_) => {
                fields[0].set_nullable(false);
                let entries = StructArray::try_new(fields.into(), arrays, None)?;
                let entry = Arc::new(Field::new("entries", entries.data_type().clone(), false));
                Arc::new(MapArray::try_new(entry, offsets, entries, nulls, false)?)
            }
        })
    }
}
