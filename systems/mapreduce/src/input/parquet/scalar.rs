//! The types of leaf columns, and their values.

use std::io::Write;

use arrow_array::{Array, ArrayRef};
use num_bigint::BigInt;
use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type as Stored};
use parquet::errors::Result;
use parquet::schema::types::Type;

use super::fault;
use crate::api::{Column, ColumnType};
use crate::rows::{Value, Values, append_instant, byte_strings, is_storage_of};

/// The timestamp of Spark and Hive: 64 bits of nanoseconds, and 32 of a Julian day.
pub(super) const INT96_BYTES: usize = 12;

const JULIAN_DAY_OF_EPOCH: i128 = 2_440_588;
const DAY_NANOSECONDS: i128 = 86_400_000_000_000;

/// Most bytes, and most digits behind the point, of a decimal. Arrow's widest has 32 and 76.
const DECIMAL_SIZE_MAX: usize = 256;

/// What the values of a leaf stand for.
#[derive(Clone, Copy)]
pub(super) enum Meaning {
    Plain(ColumnType),
    /// Nanoseconds over more years than 64 bits hold.
    Int96,
    /// A decimal of over 38 digits.
    Huge {
        scale: usize,
    },
    /// 64 bits of the unit that has so many digits behind the second.
    Duration {
        digits: u8,
    },
    /// A `VARIANT`, of which only nulls can be read.
    Variant,
}

impl Meaning {
    pub(super) fn of(leaf: &Type) -> Self {
        use ConvertedType::*;
        let digits = |unit: &TimeUnit| match unit {
            TimeUnit::MILLIS => 3,
            TimeUnit::MICROS => 6,
            TimeUnit::NANOS => 9,
        };
        let integer = |bits, is_signed| ColumnType::Integer { bits, is_signed };
        let info = leaf.get_basic_info();
        // The crate derives the converted type from the logical one, which older files lack.
        Self::Plain(match (info.logical_type_ref(), info.converted_type()) {
            (Some(LogicalType::Time(time)), _) => ColumnType::Time { digits: digits(&time.unit) },
            (Some(LogicalType::Timestamp(time)), _) => ColumnType::Timestamp {
                digits: digits(&time.unit),
                is_utc: time.is_adjusted_to_u_t_c,
            },
            (Some(LogicalType::Uuid), _) => ColumnType::Uuid,
            (Some(LogicalType::Float16), _) => ColumnType::Float,
            (Some(LogicalType::Unknown), _) => ColumnType::Null,
            (_, UTF8 | ENUM) => ColumnType::String,
            (_, JSON) => ColumnType::Json,
            (_, INT_8) => integer(8, true),
            (_, INT_16) => integer(16, true),
            (_, UINT_8) => integer(8, false),
            (_, UINT_16) => integer(16, false),
            (_, UINT_32) => integer(32, false),
            (_, UINT_64) => integer(64, false),
            (_, DECIMAL) => match ColumnType::decimal(leaf.get_precision(), leaf.get_scale()) {
                Some(decimal) => decimal,
                None => return Self::Huge { scale: leaf.get_scale().max(0) as usize },
            },
            (_, DATE) => ColumnType::Date,
            (_, TIME_MILLIS) => ColumnType::Time { digits: 3 },
            (_, TIME_MICROS) => ColumnType::Time { digits: 6 },
            (_, TIMESTAMP_MILLIS) => ColumnType::Timestamp { digits: 3, is_utc: true },
            (_, TIMESTAMP_MICROS) => ColumnType::Timestamp { digits: 6, is_utc: true },
            (_, INTERVAL) => ColumnType::Interval,
            _ => match leaf.get_physical_type() {
                Stored::BOOLEAN => ColumnType::Boolean,
                Stored::INT32 => integer(32, true),
                Stored::INT64 => ColumnType::BIGINT,
                Stored::INT96 => return Self::Int96,
                Stored::FLOAT => ColumnType::Float,
                Stored::DOUBLE => ColumnType::Double,
                Stored::BYTE_ARRAY | Stored::FIXED_LEN_BYTE_ARRAY => ColumnType::Binary,
            },
        })
    }

    /// The type that it has in a job.
    pub(super) fn kind(self) -> ColumnType {
        match self {
            Self::Plain(kind) => kind,
            Self::Duration { .. } => ColumnType::BIGINT,
            // As in Spark.
            Self::Int96 => ColumnType::Timestamp { digits: 6, is_utc: true },
            Self::Huge { .. } | Self::Variant => ColumnType::Json,
        }
    }

    /// A column with what its type does not say.
    pub(super) fn annotated(self, column: Column) -> Column {
        match self {
            Self::Huge { scale } => Column { wide_decimal_scale: Some(scale), ..column },
            Self::Duration { digits } => Column { duration_digits: Some(digits), ..column },
            _ => column,
        }
    }

    pub(super) fn take_as_duration(&mut self, digits: u8) {
        if matches!(self, Self::Plain(ColumnType::BIGINT)) {
            *self = Self::Duration { digits };
        }
    }

    /// The type of what [`Self::decode`] answers. Values that no other type holds become their text.
    pub(super) fn decoded_kind(self) -> ColumnType {
        match self {
            Self::Int96 => ColumnType::String,
            Self::Huge { .. } => ColumnType::Member,
            other => other.kind(),
        }
    }

    /// The column of a batch for the stored values of the leaf `name`.
    pub(super) fn decode(self, name: &str, stored: ArrayRef) -> Result<ArrayRef> {
        let kind = self.decoded_kind();
        let strings = byte_strings(&stored);
        match self {
            Self::Plain(_) | Self::Duration { .. } if is_storage_of(&stored, kind) => {
                return Ok(stored);
            }
            Self::Plain(_) if strings.is_none() && kind.is_word() => {
                return Ok(Values::of_array(kind, &stored).to_array());
            }
            Self::Variant if stored.null_count() < stored.len() => {
                return Err(fault(format!(
                    "{name:?} is a VARIANT, which is not supported; leave it out with --columns"
                )));
            }
            _ => {}
        }
        let mut values = Values::new(kind);
        let mut room = Vec::new();
        for row in 0..stored.len() {
            if stored.is_null(row) {
                values.push(Value::Null);
                continue;
            }
            let bytes = strings.and_then(|strings| strings.get(row)).ok_or_else(not_of_type)?;
            room.clear();
            values.push(self.value_of(bytes, &mut room)?);
        }
        Ok(values.to_array())
    }

    /// What stored bytes stand for. `room` is empty, and takes other bytes if those are needed.
    fn value_of<'a>(self, bytes: &'a [u8], room: &'a mut Vec<u8>) -> Result<Value<'a>> {
        match (self, bytes) {
            (Self::Int96, _) => append_int96(bytes, room)?,
            (Self::Huge { scale }, _) => append_huge(bytes, scale, room)?,
            (Self::Plain(ColumnType::Float), &[low, high]) => {
                return Ok(Value::of_float(half::f16::from_le_bytes([low, high]).into()));
            }
            (Self::Plain(kind @ ColumnType::Decimal { .. }), _) => {
                let unscaled = unscaled(bytes).ok_or_else(not_of_type)?;
                if kind.is_word() {
                    return unscaled.try_into().map(Value::Word).map_err(|_| not_of_type());
                }
                room.extend(unscaled.to_be_bytes());
            }
            (Self::Plain(ColumnType::Binary), _) => return Ok(Value::Bytes(bytes)),
            _ => return Err(not_of_type()),
        }
        Ok(Value::Bytes(room))
    }
}

fn not_of_type() -> parquet::errors::ParquetError {
    fault("a value does not fit the type of its column")
}

/// The number in big-endian bytes of any length.
fn unscaled(bytes: &[u8]) -> Option<i128> {
    let sign = -i128::from(*bytes.first()? >= 0x80);
    let add = |number: i128, byte: &u8| Some(number.checked_mul(256)? | i128::from(*byte));
    bytes.iter().try_fold(sign, add)
}

fn append_int96(bytes: &[u8], out: &mut Vec<u8>) -> Result<()> {
    let (&[low, high, day], []) = bytes.as_chunks() else { return Err(not_of_type()) };
    let [low, high, day] = [low, high, day].map(|word| i128::from(u32::from_le_bytes(word)));
    let nanoseconds = (day - JULIAN_DAY_OF_EPOCH) * DAY_NANOSECONDS + (high << 32 | low);
    append_instant(nanoseconds, true, out).map_err(fault)
}

fn append_huge(bytes: &[u8], scale: usize, out: &mut Vec<u8>) -> Result<()> {
    if bytes.len().max(scale) > DECIMAL_SIZE_MAX {
        return Err(fault("a decimal has too many digits"));
    }
    let unscaled = BigInt::from_signed_bytes_be(bytes);
    let width = scale + 1 + usize::from(unscaled < BigInt::ZERO);
    write!(out, "{unscaled:0width$}")?;
    if scale > 0 {
        out.insert(out.len() - scale, b'.');
    }
    Ok(())
}
