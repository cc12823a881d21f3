//! The types of leaf columns, and their values.

use std::io::Write;

use num_bigint::BigInt;
use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type as Stored};
use parquet::errors::Result;
use parquet::schema::types::Type;

use super::fault;
use crate::api::ColumnType;
use crate::rows::{Value, append_instant, append_text, is_bare_in_json};

const JULIAN_DAY_OF_EPOCH: i128 = 2_440_588;
const DAY_NANOSECONDS: i128 = 86_400_000_000_000;

/// Most bytes, and most digits behind the point, of a decimal. Arrow's widest has 32 and 76.
const DECIMAL_SIZE_MAX: usize = 256;

/// A value as it is stored.
#[derive(Clone, Copy)]
pub(super) enum Physical<'a> {
    Integer(i64),
    /// The timestamp of Spark and Hive: nanoseconds in two words, and a Julian day.
    Int96(&'a [u32]),
    Float(f64),
    Bytes(&'a [u8]),
}

/// What the text of a value is within JSON.
pub(super) enum Text {
    Json,
    String,
}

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
            // As in Spark.
            Self::Int96 => ColumnType::Timestamp { digits: 6, is_utc: true },
            Self::Huge { .. } => ColumnType::Json,
        }
    }

    pub(super) fn append(self, stored: Physical<'_>, out: &mut Vec<u8>) -> Result<Text> {
        match (self, stored) {
            (_, Physical::Int96(words)) => {
                let [low, high, day] = [0, 1, 2].map(|at| i128::from(words[at]));
                let nanoseconds =
                    (day - JULIAN_DAY_OF_EPOCH) * DAY_NANOSECONDS + (high << 32 | low);
                append_instant(nanoseconds, true, out).map_err(fault)?;
                Ok(Text::String)
            }
            (Self::Huge { scale }, Physical::Bytes(bytes)) => append_huge(bytes, scale, out),
            _ => {
                let mut wide = [0; 16];
                let value = stored.value(self.kind(), &mut wide).ok_or_else(not_of_type)?;
                append_text(self.kind(), value, out).map_err(fault)?;
                Ok(if is_bare_in_json(self.kind(), value) { Text::Json } else { Text::String })
            }
        }
    }
}

pub(super) fn not_of_type() -> parquet::errors::ParquetError {
    fault("a value does not fit the type of its column")
}

impl<'a> Physical<'a> {
    /// Its value in a leaf of some type. A wide decimal is put into `wide`.
    #[inline(always)]
    pub(super) fn value(self, kind: ColumnType, wide: &'a mut [u8; 16]) -> Option<Value<'a>> {
        Some(match (self, kind) {
            (Self::Integer(number), ColumnType::Integer { bits: 32, is_signed: false }) => {
                Value::Word((number as u32).into())
            }
            (Self::Integer(number), _) if kind.is_word() => Value::Word(number),
            (Self::Float(number), _) => Value::of_float(number),
            (Self::Bytes(&[low, high]), ColumnType::Float) => {
                Value::of_float(half::f16::from_le_bytes([low, high]).into())
            }
            (Self::Bytes(bytes), ColumnType::Decimal { .. }) => {
                let sign = -i128::from(*bytes.first()? >= 0x80);
                let add =
                    |number: i128, byte: &u8| Some(number.checked_mul(256)? | i128::from(*byte));
                let number = bytes.iter().try_fold(sign, add)?;
                *wide = number.to_be_bytes();
                if kind.is_word() {
                    Value::Word(number.try_into().ok()?)
                } else {
                    Value::Bytes(wide)
                }
            }
            (Self::Bytes(bytes), _) if !kind.is_word() => Value::Bytes(bytes),
            _ => return None,
        })
    }
}

fn append_huge(bytes: &[u8], scale: usize, out: &mut Vec<u8>) -> Result<Text> {
    if bytes.len().max(scale) > DECIMAL_SIZE_MAX {
        return Err(fault("a decimal has too many digits"));
    }
    let unscaled = BigInt::from_signed_bytes_be(bytes);
    let width = scale + 1 + usize::from(unscaled < BigInt::ZERO);
    write!(out, "{unscaled:0width$}")?;
    if scale > 0 {
        out.insert(out.len() - scale, b'.');
    }
    Ok(Text::Json)
}
