//! The values of leaf columns as text, by their logical types.

use std::io::Write;

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use jiff::SignedDuration;
use jiff::civil::DateTime;
use num_bigint::BigInt;
use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::errors::Result;
use parquet::schema::types::ColumnDescriptor;

use super::fault;
use crate::input::json::append_json;

pub(crate) const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const JULIAN_DAY_OF_EPOCH: i128 = 2_440_588;
const DAY_NANOSECONDS: i128 = 86_400_000_000_000;

/// Most bytes, and most digits behind the point, of a decimal. Arrow's widest has 32 and 76.
const DECIMAL_SIZE_MAX: usize = 256;

/// A value as it is stored.
#[derive(Clone, Copy)]
pub(super) enum Physical<'a> {
    Boolean(bool),
    Integer(i64),
    /// The timestamp of Spark and Hive: nanoseconds in two words, and a Julian day.
    Int96(&'a [u32]),
    Float(f32),
    Double(f64),
    Bytes(&'a [u8]),
}

/// What the text of a value is within JSON.
pub(super) enum Text {
    Json,
    String,
}

/// A logical type. Units are in nanoseconds.
#[derive(Clone, Copy)]
pub(super) enum Meaning {
    None,
    String,
    Unsigned32,
    Unsigned64,
    Decimal { scale: usize },
    Date,
    Time { unit: i128 },
    Timestamp { unit: i128, is_utc: bool },
    Interval,
    Uuid,
    Float16,
}

impl Meaning {
    pub(super) fn of(column: &ColumnDescriptor) -> Self {
        use ConvertedType::*;
        let unit = |unit: &TimeUnit| match unit {
            TimeUnit::MILLIS => 1_000_000,
            TimeUnit::MICROS => 1000,
            TimeUnit::NANOS => 1,
        };
        // The crate derives the converted type from the logical one, which older files lack.
        match (column.logical_type_ref(), column.converted_type()) {
            (Some(LogicalType::Time(it)), _) => Self::Time { unit: unit(&it.unit) },
            (Some(LogicalType::Timestamp(it)), _) => {
                Self::Timestamp { unit: unit(&it.unit), is_utc: it.is_adjusted_to_u_t_c }
            }
            (Some(LogicalType::Uuid), _) => Self::Uuid,
            (Some(LogicalType::Float16), _) => Self::Float16,
            (_, UTF8 | ENUM | JSON) => Self::String,
            (_, UINT_32) => Self::Unsigned32,
            (_, UINT_64) => Self::Unsigned64,
            (_, DECIMAL) => Self::Decimal { scale: column.type_scale().max(0) as usize },
            (_, DATE) => Self::Date,
            (_, TIME_MILLIS) => Self::Time { unit: 1_000_000 },
            (_, TIME_MICROS) => Self::Time { unit: 1000 },
            (_, TIMESTAMP_MILLIS) => Self::Timestamp { unit: 1_000_000, is_utc: true },
            (_, TIMESTAMP_MICROS) => Self::Timestamp { unit: 1000, is_utc: true },
            (_, INTERVAL) => Self::Interval,
            _ => Self::None,
        }
    }

    pub(super) fn append(self, value: Physical<'_>, out: &mut Vec<u8>) -> Result<Text> {
        match value {
            Physical::Boolean(it) => json(it, out),
            Physical::Integer(it) => self.append_integer(it, out),
            Physical::Int96(words) => {
                let [low, high, day] = [0, 1, 2].map(|at| i128::from(words[at]));
                let time =
                    civil((day - JULIAN_DAY_OF_EPOCH) * DAY_NANOSECONDS + (high << 32 | low))?;
                string(format_args!("{time}Z"), out)
            }
            Physical::Float(it) if it.is_finite() => json(it, out),
            Physical::Float(it) => self.append(Physical::Double(it.into()), out),
            Physical::Double(it) if it.is_finite() => json(it, out),
            Physical::Double(it) if it.is_nan() => string("NaN", out),
            Physical::Double(it) => infinity(it < 0.0, out),
            Physical::Bytes(it) => self.append_bytes(it, out),
        }
    }

    fn append_integer(self, number: i64, out: &mut Vec<u8>) -> Result<Text> {
        let wide = i128::from(number);
        match self {
            Self::Unsigned32 => json(number as u32, out),
            Self::Unsigned64 => json(number as u64, out),
            Self::Decimal { scale } => decimal(&number.to_be_bytes(), scale, out),
            // As DuckDB stores them.
            Self::Date if wide.abs() == i128::from(i32::MAX) => infinity(number < 0, out),
            Self::Timestamp { .. } if wide.abs() == i128::from(i64::MAX) => {
                infinity(number < 0, out)
            }
            Self::Time { unit } if wide * unit == DAY_NANOSECONDS => string("24:00:00", out),
            Self::Date => string(civil(wide * DAY_NANOSECONDS)?.date(), out),
            Self::Time { unit } => string(civil(wide * unit)?.time(), out),
            Self::Timestamp { unit, is_utc } => string(
                format_args!("{}{}", civil(wide * unit)?, if is_utc { "Z" } else { "" }),
                out,
            ),
            _ => json(number, out),
        }
    }

    fn append_bytes(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<Text> {
        match (self, bytes.as_chunks()) {
            (Self::String, _) => out.extend_from_slice(bytes),
            (Self::Decimal { scale }, _) => return decimal(bytes, scale, out),
            (Self::Float16, ([], &[low, high])) => {
                return self
                    .append(Physical::Float(half::f16::from_le_bytes([low, high]).into()), out);
            }
            (Self::Interval, (&[months, days, ms], [])) => {
                let [months, days, ms] = [months, days, ms].map(u32::from_le_bytes);
                write!(out, "P{months}M{days}DT{}.{:03}S", ms / 1000, ms % 1000)?;
            }
            (Self::Uuid, _) => {
                for (at, byte) in bytes.iter().enumerate() {
                    out.extend(matches!(at, 4 | 6 | 8 | 10).then_some(b'-'));
                    write!(out, "{byte:02x}")?;
                }
            }
            _ => write!(out, "{}", Base64Display::new(bytes, &BASE64_STANDARD))?,
        }
        Ok(Text::String)
    }
}

fn json(value: impl serde::Serialize, out: &mut Vec<u8>) -> Result<Text> {
    append_json(&value, out);
    Ok(Text::Json)
}

fn string(value: impl std::fmt::Display, out: &mut Vec<u8>) -> Result<Text> {
    write!(out, "{value}")?;
    Ok(Text::String)
}

fn infinity(is_negative: bool, out: &mut Vec<u8>) -> Result<Text> {
    string(if is_negative { "-Infinity" } else { "Infinity" }, out)
}

fn decimal(bytes: &[u8], scale: usize, out: &mut Vec<u8>) -> Result<Text> {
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

fn civil(nanoseconds: i128) -> Result<DateTime> {
    let seconds = i64::try_from(nanoseconds / 1_000_000_000)?;
    let time =
        EPOCH.checked_add(SignedDuration::new(seconds, (nanoseconds % 1_000_000_000) as i32));
    time.map_err(|_| {
        fault("a date lies outside the years -9999 to 9999; leave it out with --columns")
    })
}
