//! Flat columns as Arrow arrays.
//!
//! An array has the type in which Parquet stores its values, and its [`ColumnType`] says what they mean. Arrow's own
//! types would refuse text that is no UTF-8, and drop the months of an interval.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float32Type, Float64Type, Int32Type, Int64Type};
use arrow_array::{
    Array, ArrayRef, ArrowPrimitiveType, BinaryViewArray, BooleanArray, FixedSizeBinaryArray,
    LargeBinaryArray, PrimitiveArray,
};
use arrow_buffer::{BooleanBuffer, NullBuffer, OffsetBuffer};
use arrow_schema::DataType;

use super::values::{Value, Values};
use crate::api::ColumnType;

fn storage_type(kind: ColumnType) -> DataType {
    use ColumnType::*;
    match kind {
        Boolean => DataType::Boolean,
        Null | Integer { bits: ..=32, .. } | Date | Time { digits: 3 } => DataType::Int32,
        Float => DataType::Float32,
        Double => DataType::Float64,
        String | Json | Member | Binary => DataType::LargeBinary,
        Interval => DataType::FixedSizeBinary(12),
        _ if kind.is_word() => DataType::Int64,
        _ => DataType::FixedSizeBinary(16),
    }
}

/// Whether a batch may have an array for a column of this type.
pub(crate) fn is_storage_of(array: &dyn Array, kind: ColumnType) -> bool {
    match array.data_type() {
        DataType::BinaryView => storage_type(kind) == DataType::LargeBinary,
        other => storage_type(kind) == *other,
    }
}

/// An array whose values are bytes.
#[derive(Clone, Copy)]
pub(crate) enum ByteStrings<'a> {
    Packed(&'a LargeBinaryArray),
    /// They point into the pages of a file.
    Views(&'a BinaryViewArray),
    Fixed(&'a FixedSizeBinaryArray),
}

pub(crate) fn byte_strings(array: &dyn Array) -> Option<ByteStrings<'_>> {
    match array.data_type() {
        DataType::LargeBinary => Some(ByteStrings::Packed(array.as_binary())),
        DataType::BinaryView => Some(ByteStrings::Views(array.as_binary_view())),
        DataType::FixedSizeBinary(_) => Some(ByteStrings::Fixed(array.as_fixed_size_binary())),
        _ => None,
    }
}

impl<'a> ByteStrings<'a> {
    /// `None` is null.
    #[inline(always)]
    pub(crate) fn get(self, row: usize) -> Option<&'a [u8]> {
        match self {
            Self::Packed(array) => array.is_valid(row).then(|| array.value(row)),
            Self::Views(array) => array.is_valid(row).then(|| array.value(row)),
            Self::Fixed(array) => array.is_valid(row).then(|| array.value(row)),
        }
    }

    pub(super) fn total_bytes(self) -> usize {
        match self {
            Self::Packed(array) => {
                let offsets = array.value_offsets();
                (offsets[array.len()] - offsets[0]) as usize
            }
            Self::Views(array) => array.lengths().map(|length| length as usize).sum(),
            Self::Fixed(array) => array.value_data().len(),
        }
    }
}

impl Values {
    /// Copies an array of bytes for a type that is held as bytes, or one of numbers for any other.
    pub(crate) fn of_array(kind: ColumnType, array: &dyn Array) -> Self {
        let mut values = Self::new(kind);
        let strings = byte_strings(array);
        assert_eq!(strings.is_none(), kind.is_word(), "{kind} is not {}", array.data_type());
        if let Some(strings) = strings {
            values.bytes.reserve(strings.total_bytes());
            for row in 0..array.len() {
                values.push(strings.get(row).map_or(Value::Null, Value::Bytes));
            }
            return values;
        }
        values.present = match array.nulls() {
            Some(nulls) => nulls.iter().collect(),
            None => vec![true; array.len()],
        };
        let is_unsigned = matches!(kind, ColumnType::Integer { is_signed: false, .. });
        let bits = |number: f64| number.to_bits() as i64;
        values.words = match array.data_type() {
            DataType::Boolean => array.as_boolean().values().iter().map(i64::from).collect(),
            DataType::Int32 if is_unsigned => {
                words::<Int32Type>(array, |number| (number as u32).into())
            }
            DataType::Int32 => words::<Int32Type>(array, i64::from),
            DataType::Float32 => words::<Float32Type>(array, |number| bits(number.into())),
            DataType::Float64 => words::<Float64Type>(array, bits),
            _ => words::<Int64Type>(array, |number| number),
        };
        values
    }

    pub(crate) fn to_array(&self) -> ArrayRef {
        let float = |word: i64| f64::from_bits(word as u64);
        match storage_type(self.kind()) {
            DataType::Boolean => {
                let truths = BooleanBuffer::collect_bool(self.len(), |row| self.words[row] != 0);
                Arc::new(BooleanArray::new(truths, self.nulls()))
            }
            DataType::Int32 => self.to_numbers::<Int32Type>(|word| word as i32),
            DataType::Int64 => self.to_numbers::<Int64Type>(|word| word),
            DataType::Float32 => self.to_numbers::<Float32Type>(|word| float(word) as f32),
            DataType::Float64 => self.to_numbers::<Float64Type>(float),
            DataType::FixedSizeBinary(width) => self.to_fixed(width),
            _ => {
                let offsets = OffsetBuffer::new([&[0], self.words()].concat().into());
                Arc::new(LargeBinaryArray::new(offsets, self.bytes().into(), self.nulls()))
            }
        }
    }

    fn nulls(&self) -> Option<NullBuffer> {
        nulls_of(&self.present)
    }

    fn to_numbers<T: ArrowPrimitiveType>(&self, number: impl Fn(i64) -> T::Native) -> ArrayRef {
        let numbers = Vec::from_iter(self.words.iter().copied().map(number));
        Arc::new(PrimitiveArray::<T>::new(numbers.into(), self.nulls()))
    }

    fn to_fixed(&self, width: i32) -> ArrayRef {
        let mut bytes = vec![0; self.len() * width as usize];
        for (row, slot) in bytes.chunks_exact_mut(width as usize).enumerate() {
            if let Value::Bytes(value) = self.get(row) {
                slot.copy_from_slice(value);
            }
        }
        Arc::new(FixedSizeBinaryArray::new(width, bytes.into(), self.nulls()))
    }
}

/// `None` if all are present.
pub(super) fn nulls_of(present: &[bool]) -> Option<NullBuffer> {
    // Without an early end, this loop is vectorised.
    let is_whole = present.iter().fold(true, |all, is_present| all & is_present);
    (!is_whole).then(|| BooleanBuffer::collect_bool(present.len(), |row| present[row]).into())
}

fn words<T: ArrowPrimitiveType>(array: &dyn Array, word: impl Fn(T::Native) -> i64) -> Vec<i64> {
    array.as_primitive::<T>().values().iter().copied().map(word).collect()
}
