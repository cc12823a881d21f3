//! From a value to the text that reads back as that value.

use std::fmt::Display;
use std::io::Write;

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use jiff::SignedDuration;
use jiff::civil::DateTime;

use super::json::{append_json, unquoted};
use super::values::Value;
use crate::api::ColumnType;
use crate::attempt::quoted;
use crate::hive;

pub(super) const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
pub(super) const DAY_SECONDS: i64 = 86_400;
const DAY_NANOSECONDS: i128 = DAY_SECONDS as i128 * 1_000_000_000;

/// Appends the text of a value, and nothing for null. Fails for a date that has no text.
pub(crate) fn append_text(
    kind: ColumnType,
    value: Value<'_>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    match value {
        Value::Null => Ok(()),
        Value::Word(word) => append_word(kind, word, out),
        Value::Bytes(bytes) => append_bytes(kind, bytes, out),
    }
}

/// Appends a value as a command reads it.
pub(crate) fn append_field(
    kind: ColumnType,
    value: Value<'_>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    match (kind, value) {
        (_, Value::Null) => out.extend_from_slice(hive::NULL),
        (ColumnType::String | ColumnType::Json, Value::Bytes(text)) => {
            hive::append_field(text, out)
        }
        (ColumnType::Member, Value::Bytes(json)) => {
            hive::append_field(&unquoted(json).map_err(|_| no_unicode(json))?, out);
        }
        _ => append_text(kind, value, out)?,
    }
    Ok(())
}

/// Whether the text of a value is a number or a boolean of JSON.
fn is_bare_in_json(kind: ColumnType, value: Value<'_>) -> bool {
    match (kind, value) {
        (ColumnType::Float | ColumnType::Double, Value::Word(bits)) => {
            f64::from_bits(bits as u64).is_finite()
        }
        (ColumnType::Boolean | ColumnType::Integer { .. } | ColumnType::Decimal { .. }, _) => true,
        _ => false,
    }
}

/// Appends a value as JSON on one line.
pub(crate) fn append_json_value(
    kind: ColumnType,
    value: Value<'_>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    match (kind, value) {
        (_, Value::Null) => out.extend_from_slice(b"null"),
        (ColumnType::String, Value::Bytes(text)) => {
            let no_utf8 =
                |_| format!("{} is not valid UTF-8; name the input's --encoding", quoted(text));
            append_json(str::from_utf8(text).map_err(no_utf8)?, out);
        }
        (ColumnType::Json | ColumnType::Member, Value::Bytes(json)) => {
            out.extend(json.iter().filter(|byte| !matches!(byte, b'\r' | b'\n')));
        }
        _ if is_bare_in_json(kind, value) => append_text(kind, value, out)?,
        _ => {
            out.push(b'"');
            append_text(kind, value, out)?;
            out.push(b'"');
        }
    }
    Ok(())
}

/// Appends the time so long after the beginning of 1970.
pub(crate) fn append_instant(
    nanoseconds: i128,
    is_utc: bool,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    append(civil(nanoseconds)?, out);
    out.extend(is_utc.then_some(b'Z'));
    Ok(())
}

fn append_word(kind: ColumnType, word: i64, out: &mut Vec<u8>) -> Result<(), String> {
    let float = f64::from_bits(word as u64);
    let wide = i128::from(word);
    let nanoseconds = |digits: u8| wide * 10_i128.pow(9 - u32::from(digits));
    let infinity = if word < 0 { "-Infinity" } else { "Infinity" };
    match kind {
        ColumnType::Boolean => append_json(&(word != 0), out),
        ColumnType::Integer { is_signed: false, .. } => append_json(&(word as u64), out),
        ColumnType::Float | ColumnType::Double if float.is_nan() => append("NaN", out),
        ColumnType::Float | ColumnType::Double if float.is_infinite() => append(infinity, out),
        ColumnType::Float => append_json(&(float as f32), out),
        ColumnType::Double => append_json(&float, out),
        ColumnType::Decimal { scale, .. } => append_decimal(wide, scale.into(), out),
        // As DuckDB stores them.
        ColumnType::Date if wide.abs() == i32::MAX.into() => append(infinity, out),
        ColumnType::Timestamp { .. } if wide.abs() == i64::MAX.into() => append(infinity, out),
        ColumnType::Time { digits } if nanoseconds(digits) == DAY_NANOSECONDS => {
            append("24:00:00", out)
        }
        ColumnType::Date => append(civil(wide * DAY_NANOSECONDS)?.date(), out),
        ColumnType::Time { digits } => append(civil(nanoseconds(digits))?.time(), out),
        ColumnType::Timestamp { digits, is_utc } => {
            append_instant(nanoseconds(digits), is_utc, out)?
        }
        _ => append_json(&word, out),
    }
    Ok(())
}

fn append_bytes(kind: ColumnType, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
    match (kind, bytes.as_chunks()) {
        (ColumnType::String | ColumnType::Json, _) => out.extend_from_slice(bytes),
        (ColumnType::Member, _) => {
            out.extend_from_slice(&unquoted(bytes).map_err(|_| no_unicode(bytes))?)
        }
        (ColumnType::Decimal { scale, .. }, _) => {
            let bytes = bytes.try_into().expect("a wide decimal has 16 bytes");
            append_decimal(i128::from_be_bytes(bytes), scale.into(), out);
        }
        (ColumnType::Interval, (&[months, days, ms], [])) => {
            let [months, days, ms] = [months, days, ms].map(u32::from_le_bytes);
            append(format_args!("P{months}M{days}DT{}.{:03}S", ms / 1000, ms % 1000), out);
        }
        (ColumnType::Uuid, _) => {
            for (at, byte) in bytes.iter().enumerate() {
                out.extend(matches!(at, 4 | 6 | 8 | 10).then_some(b'-'));
                append(format_args!("{byte:02x}"), out);
            }
        }
        _ => append(Base64Display::new(bytes, &BASE64_STANDARD), out),
    }
    Ok(())
}

fn no_unicode(json: &[u8]) -> String {
    format!("{} has half a character; keep its escapes with --column-types NAME:json", quoted(json))
}

fn append(value: impl Display, out: &mut Vec<u8>) {
    write!(out, "{value}").expect("a vector takes everything");
}

fn append_decimal(unscaled: i128, scale: usize, out: &mut Vec<u8>) {
    let width = scale + 1 + usize::from(unscaled < 0);
    append(format_args!("{unscaled:0width$}"), out);
    if scale > 0 {
        out.insert(out.len() - scale, b'.');
    }
}

fn civil(nanoseconds: i128) -> Result<DateTime, String> {
    let outside =
        || "a date lies outside the years -9999 to 9999; leave it out with --columns".to_owned();
    let seconds = i64::try_from(nanoseconds / 1_000_000_000).map_err(|_| outside())?;
    let since = SignedDuration::new(seconds, (nanoseconds % 1_000_000_000) as i32);
    EPOCH.checked_add(since).map_err(|_| outside())
}

/// Quotes the field of CSV or TSV at the end of `out` if it would be read as null, or as several fields.
pub(crate) fn quote_if_needed(start: usize, out: &mut Vec<u8>, delimiter: u8) {
    let field = &out[start..];
    // The delimiter of CSV is recognised, so no other may look like it.
    let is_special = |byte: &u8| match byte {
        b'\n' | b'\r' | b'\t' => true,
        b'"' | b',' | b';' | b'|' => delimiter == b',',
        _ => false,
    };
    // DuckDB takes a quote behind a blank for an opening one too.
    let begins_oddly = field.is_empty()
        || field.trim_ascii_start().starts_with(b"\"")
        || field.starts_with("\u{feff}".as_bytes());
    if !begins_oddly && !field.iter().any(is_special) {
        return;
    }
    let end = out.len();
    out.push(b'"');
    for at in start..end {
        let byte = out[at];
        out.extend((byte == b'"').then_some(byte));
        out.push(byte);
    }
    out.push(b'"');
    out.drain(start..end);
}
