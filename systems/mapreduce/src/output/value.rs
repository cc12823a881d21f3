//! From the text of a field to a value of its column's type. Only floating-point numbers are rounded.

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::civil::Date;
use jiff::fmt::temporal::Pieces;
use serde_json::value::RawValue;

use crate::api::{Column, ColumnType};
use crate::attempt::{TaskError, quoted};
use crate::input::EPOCH;

/// Most digits of a decimal that is stored in 64 bits.
pub(super) const INT64_DIGITS_MAX: u8 = 18;

/// A value of one of Parquet's physical types.
#[derive(Debug, PartialEq)]
pub(super) enum Value {
    Boolean(bool),
    Int32(i32),
    Int64(i64),
    Int128(i128),
    Float(f32),
    Double(f64),
    Bytes(Vec<u8>),
}

/// `None` is null, which an empty field is too, unless it can be an empty string.
pub(super) fn parse(column: &Column<'_>, text: Option<&[u8]>) -> Result<Option<Value>, TaskError> {
    let Column { name, kind, type_name } = *column;
    let can_be_empty = matches!(kind, ColumnType::String | ColumnType::Binary);
    let Some(text) = text.filter(|it| can_be_empty || !it.is_empty()) else { return Ok(None) };
    let expected = match str::from_utf8(text).map(|text| value(kind, text)) {
        Ok(Some(value)) => return Ok(Some(value)),
        Ok(None) => format!("{type_name}; change it, or its type in --output-columns"),
        Err(_) => "UTF-8; name the input's --encoding".to_owned(),
    };
    Err(TaskError::input(format!(
        "{} in the output column {name:?} is no {expected}",
        quoted(text)
    )))
}

fn value(kind: ColumnType, whole: &str) -> Option<Value> {
    // `uniq -c` and `wc` pad their numbers.
    let text = whole.trim_ascii();
    // `Infinity` or `NaN`, and not a number that overflows.
    let is_word = || !text.bytes().any(|it| it.is_ascii_digit());
    Some(match kind {
        ColumnType::String => Value::Bytes(whole.into()),
        ColumnType::Json => {
            Value::Bytes(serde_json::from_str::<&RawValue>(text).ok()?.get().into())
        }
        ColumnType::Binary => Value::Bytes(BASE64_STANDARD.decode(text).ok()?),
        ColumnType::Boolean if matches!(text, "0" | "1") => Value::Boolean(text == "1"),
        ColumnType::Boolean => Value::Boolean(text.to_ascii_lowercase().parse().ok()?),
        ColumnType::Int32 => Value::Int32(text.parse().ok()?),
        ColumnType::Int64 => Value::Int64(text.parse().ok()?),
        ColumnType::Float => {
            Value::Float(text.parse().ok().filter(|it: &f32| it.is_finite() || is_word())?)
        }
        ColumnType::Double => {
            Value::Double(text.parse().ok().filter(|it: &f64| it.is_finite() || is_word())?)
        }
        ColumnType::Decimal { precision, scale } => {
            let number = unscaled(text, scale.into())
                .filter(|it| it.unsigned_abs() < 10_u128.pow(precision.into()))?;
            if precision <= INT64_DIGITS_MAX {
                Value::Int64(number as i64)
            } else {
                Value::Int128(number)
            }
        }
        ColumnType::Date => {
            let date: Date = Pieces::parse(text).ok().filter(|it| it.time().is_none())?.date();
            Value::Int32((date.duration_since(EPOCH.date()).as_hours() / 24) as i32)
        }
        ColumnType::Timestamp => Value::Int64(microseconds(text)?),
    })
}

fn unscaled(text: &str, scale: usize) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let fits = fraction.len() <= scale && fraction.bytes().all(|it| it.is_ascii_digit());
    let is_number = fits && text.bytes().any(|it| it.is_ascii_digit());
    format!("{whole}{fraction:0<scale$}").parse().ok().filter(|_| is_number)
}

/// A time without an offset is in UTC.
fn microseconds(text: &str) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    let offset_seconds = match pieces.to_numeric_offset() {
        Some(offset) => i64::from(offset.seconds()),
        None => pieces.time_zone_annotation().is_none().then_some(0)?,
    };
    let since = pieces.date().to_datetime(pieces.time().unwrap_or_default()).duration_since(EPOCH);
    (since.subsec_nanos() % 1000 == 0)
        .then(|| since.as_micros() as i64 - offset_seconds * 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_cut_to_fit() {
        let money = ColumnType::Decimal { precision: 4, scale: 2 };
        assert_eq!(value(money, "-.500"), Some(Value::Int64(-50)));
        for text in ["100", "0.001", "-", ".", ".-5", "1,5"] {
            assert_eq!(value(money, text), None, "{text}");
        }
        assert_eq!(value(ColumnType::Date, "1970-01-01T12:00"), None);
        assert_eq!(microseconds("1970-01-01 00:59:59.999999+01:00"), Some(-1));
        assert_eq!(microseconds("1970-01-01T00:00:00.0000001Z"), None);
    }
}
