//! Values and keys as bytes that sort as their values do: see `docs/formats/shuffle.md`.
//!
//! No value's encoding is the beginning of another's, so what follows it only decides ties.

use super::json::unquoted;
use super::values::Value;
use crate::api::ColumnType;
use crate::api::key_options::{Comparison, invert};

/// The first byte of null, which sorts last.
pub(super) const NULL: u8 = 0xff;

/// The first byte of any other value is near this one, and below it for a negative number.
pub(super) const ZERO: u8 = 0x80;

/// What ends bytes, and what stands before a 0 or 1 among them.
pub(super) const END: u8 = 0;
pub(super) const ESCAPE: u8 = 1;

pub(super) const SIGN: u64 = 1 << 63;

/// A tag, and the lowest bytes of some bits.
#[derive(Clone, Copy)]
pub(super) struct Number {
    pub(super) tag: u8,
    bits: u64,
    pub(super) length: u8,
}

impl Number {
    pub(super) const NULL: Self = Self { tag: NULL, bits: 0, length: 0 };

    /// Its bytes behind the tag, and some more. A copy of a fixed size needs no call.
    #[inline(always)]
    pub(super) fn padded(self) -> [u8; 8] {
        self.bits.unbounded_shl(64 - 8 * u32::from(self.length)).to_be_bytes()
    }

    #[inline(always)]
    fn append(self, out: &mut Vec<u8>) {
        out.push(self.tag);
        let end = out.len() + usize::from(self.length);
        out.extend_from_slice(&self.padded());
        out.truncate(end);
    }
}

#[inline(always)]
pub(super) fn of_float(word: i64) -> Number {
    let bits = if word < 0 { !word as u64 } else { word as u64 ^ SIGN };
    Number { tag: ZERO, bits, length: 8 }
}

#[inline(always)]
pub(super) fn of_unsigned(word: i64) -> Number {
    let length = 8 - (word.leading_zeros() / 8) as u8;
    Number { tag: ZERO + length, bits: word as u64, length }
}

#[inline(always)]
pub(super) fn of_signed(word: i64) -> Number {
    if word >= 0 {
        return of_unsigned(word);
    }
    let length = 8 - (word.leading_ones() / 8) as u8;
    Number { tag: ZERO - 1 - length, bits: word as u64, length }
}

#[inline(always)]
pub(super) fn tag_of_bytes(kind: ColumnType, bytes: &[u8]) -> u8 {
    match (kind, bytes) {
        (ColumnType::Decimal { .. }, [0x80..=0xff, ..]) => ZERO - 1,
        _ => ZERO,
    }
}

/// Appends a value as a part of a key, in which equal numbers have equal bytes. Null is last in either direction.
/// Answers false if text that is compared as a number is none.
pub(crate) fn encode_key(
    kind: ColumnType,
    value: Value<'_>,
    comparison: Comparison,
    out: &mut Vec<u8>,
) -> bool {
    let start = out.len();
    let mut is_understood = true;
    match (kind, value) {
        (ColumnType::Float | ColumnType::Double, Value::Word(bits)) => {
            let number = f64::from_bits(bits as u64);
            // Adding zero takes the sign from a zero.
            encode(
                kind,
                Value::of_float(if number.is_nan() { f64::NAN.abs() } else { number + 0.0 }),
                out,
            );
        }
        (ColumnType::String, Value::Bytes(text)) if comparison.is_numeric => {
            is_understood = encode_number(text, out);
        }
        (ColumnType::Json | ColumnType::Member, Value::Bytes(json)) => {
            let text = unquoted(json).unwrap_or(json.into());
            if comparison.is_numeric || matches!(json, [b'-' | b'0'..=b'9', ..]) {
                is_understood = encode_number(&text, out);
            } else {
                // Numbers, then strings, then all else.
                encode_bytes(if json.starts_with(b"\"") { ZERO + 8 } else { ZERO + 9 }, &text, out);
            }
        }
        (ColumnType::Interval, Value::Bytes(bytes)) => {
            let parts = bytes.as_chunks().0.iter().zip([30 * 86_400_000, 86_400_000, 1]);
            let milliseconds =
                parts.map(|(part, unit)| u64::from(u32::from_le_bytes(*part)) * unit);
            Number { tag: ZERO, bits: milliseconds.sum(), length: 8 }.append(out);
        }
        _ => encode(kind, value, out),
    }
    if comparison.is_reversed && value != Value::Null {
        invert(&mut out[start..]);
    }
    is_understood
}

#[inline(always)]
fn encode(kind: ColumnType, value: Value<'_>, out: &mut Vec<u8>) {
    match (value, kind) {
        (Value::Null, _) => out.push(NULL),
        (Value::Word(bits), ColumnType::Float | ColumnType::Double) => of_float(bits).append(out),
        (Value::Word(word), ColumnType::Integer { is_signed: false, .. }) => {
            of_unsigned(word).append(out);
        }
        (Value::Word(word), _) => of_signed(word).append(out),
        (Value::Bytes(bytes), _) => encode_bytes(tag_of_bytes(kind, bytes), bytes, out),
    }
}

/// Where the first [`END`] or [`ESCAPE`] is. Most values are too short to be worth a call of `memchr`.
#[inline(always)]
pub(super) fn find_special(bytes: &[u8]) -> Option<usize> {
    const EACH_BYTE: u64 = u64::MAX / 0xff;
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let below_two = word.wrapping_sub(2 * EACH_BYTE) & !word & (0x80 * EACH_BYTE);
        if below_two != 0 {
            return Some(8 * index + below_two.trailing_zeros() as usize / 8);
        }
    }
    Some(8 * words.len() + rest.iter().position(|byte| *byte <= ESCAPE)?)
}

fn encode_bytes(tag: u8, mut bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    while let Some(at) = find_special(bytes) {
        out.extend_from_slice(&bytes[..at]);
        out.extend([ESCAPE, bytes[at]]);
        bytes = &bytes[at + 1..];
    }
    out.extend_from_slice(bytes);
    out.push(END);
}

/// Encodes the number that a text begins with, exactly and with its exponent. As for `sort -n`, no number counts as 0.
/// Answers whether the number was all of the text.
fn encode_number(text: &[u8], out: &mut Vec<u8>) -> bool {
    let text = text.trim_ascii();
    let mut rest = text.strip_prefix(b"-").or(text.strip_prefix(b"+")).unwrap_or(text);
    let start = out.len();
    let mut is_number = true;
    if rest.eq_ignore_ascii_case(b"nan") {
        out.push(ZERO + 3);
        return true;
    } else if rest.eq_ignore_ascii_case(b"inf") || rest.eq_ignore_ascii_case(b"infinity") {
        out.push(ZERO + 2);
    } else {
        let whole = take_digits(&mut rest);
        rest = rest.strip_prefix(b".").unwrap_or(rest);
        let fraction = take_digits(&mut rest);
        let exponent = match rest {
            [] => Some(0),
            [b'e' | b'E', power @ ..] => String::from_utf8_lossy(power).parse::<i32>().ok(),
            _ => None,
        };
        is_number = exponent.is_some() && whole.len() + fraction.len() > 0;
        let digits = whole.iter().chain(fraction);
        let Some(zeros) = digits.clone().position(|digit| *digit != b'0') else {
            out.push(ZERO);
            return is_number;
        };
        out.push(ZERO + 1);
        let magnitude = whole.len() as i64 - zeros as i64 + i64::from(exponent.unwrap_or(0));
        encode(ColumnType::BIGINT, Value::Word(magnitude), out);
        out.extend(digits.skip(zeros));
        while out.pop_if(|digit| *digit == b'0').is_some() {}
        out.push(END);
    }
    if text.starts_with(b"-") {
        invert(&mut out[start..]);
    }
    is_number
}

fn take_digits<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let count = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    rest.split_off(..count).unwrap_or_default()
}
