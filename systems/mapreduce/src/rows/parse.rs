//! From text to a value of its column's type. The usual spellings have fast paths.

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;
use serde_json::value::RawValue;

use super::json::append_json;
use super::print::{DAY_SECONDS, EPOCH};
use super::values::{Value, Values};
use crate::api::{Column, ColumnType};
use crate::attempt::quoted;

/// Those that fit a word. All are exact as `f64` too.
const POWERS_OF_TEN: [i64; 19] = {
    let mut powers = [1; 19];
    let mut exponent = 1;
    while exponent < powers.len() {
        powers[exponent] = 10 * powers[exponent - 1];
        exponent += 1;
    }
    powers
};

impl Values {
    /// Appends the value of a text; `None`, and nothing is appended, if it has none of the column's type. An empty
    /// text is null, unless it can be an empty string.
    #[inline]
    pub(crate) fn push_text(&mut self, whole: &[u8]) -> Option<()> {
        let kind = self.kind();
        if matches!(kind, ColumnType::String) {
            self.push(Value::Bytes(whole));
            return Some(());
        }
        if !kind.is_word() {
            return self.push_bytes_of(str::from_utf8(whole).ok()?);
        }
        // `uniq -c` and `wc` pad their numbers.
        match whole.trim_ascii() {
            [] => self.push(Value::Null),
            text => self.push(Value::Word(word(kind, text)?)),
        }
        Some(())
    }

    fn push_bytes_of(&mut self, whole: &str) -> Option<()> {
        let text = whole.trim_ascii();
        match self.kind() {
            ColumnType::Member => {
                append_json(whole, &mut self.bytes);
                self.push(Value::Bytes(&[]));
            }
            ColumnType::Binary => {
                if BASE64_STANDARD.decode_vec(text, &mut self.bytes).is_err() {
                    self.truncate(self.len());
                    return None;
                }
                self.push(Value::Bytes(&[]));
            }
            _ if text.is_empty() => self.push(Value::Null),
            ColumnType::Decimal { precision, scale } => {
                self.push(Value::Bytes(&decimal(text.as_bytes(), precision, scale)?.to_be_bytes()));
            }
            ColumnType::Uuid => self.push(Value::Bytes(&uuid(text)?.to_be_bytes())),
            ColumnType::Interval => {
                self.push(Value::Bytes(interval(text)?.map(u32::to_le_bytes).as_flattened()));
            }
            _ => {
                serde_json::from_str::<&RawValue>(text).ok()?;
                self.push(Value::Bytes(text.as_bytes()));
            }
        }
        Some(())
    }
}

/// Says that a text is no value of a column.
pub(crate) fn misfit(column: &Column, text: &[u8]) -> String {
    let example = match column.kind {
        ColumnType::Float | ColumnType::Double => " such as -1234.5",
        ColumnType::Date => " such as 2026-03-14",
        ColumnType::Timestamp { .. } => {
            " such as 2026-03-14 12:30:00, or has more digits than that type"
        }
        _ => "",
    };
    format!(
        "{} in the column {:?} is not a valid {}{example}",
        quoted(text),
        column.name,
        column.kind
    )
}

fn word(kind: ColumnType, text: &[u8]) -> Option<i64> {
    match kind {
        ColumnType::Integer { bits, is_signed } => {
            let number = match short_number(text) {
                Some((number, 0)) => number.into(),
                // pandas writes 3.0 in a column of integers that has nulls. But 3.000 may be three thousand.
                _ => parsed::<i128>(text.strip_suffix(b".0").unwrap_or(text))?,
            };
            let fits = if is_signed {
                matches!(number >> (bits - 1), 0 | -1)
            } else {
                number >> bits == 0
            };
            fits.then_some(number as i64)
        }
        ColumnType::Double => match short_number(text) {
            // Both numbers are exact, so their quotient is rounded rightly. Zero may have a sign.
            Some((number, scale)) if (1..1 << 53).contains(&number.abs()) => {
                Some((number as f64 / POWERS_OF_TEN[scale] as f64).to_bits() as i64)
            }
            _ => float(parsed(text)?, text),
        },
        ColumnType::Float => float(parsed::<f32>(text)?.into(), text),
        ColumnType::Decimal { precision, scale } => match short_number(text) {
            Some((number, digits)) if digits <= scale.into() => {
                let number = number.checked_mul(POWERS_OF_TEN[usize::from(scale) - digits])?;
                (number.abs() < POWERS_OF_TEN[usize::from(precision)]).then_some(number)
            }
            _ => decimal(text, precision, scale).map(|number| number as i64),
        },
        ColumnType::Boolean => match text {
            b"1" | b"t" | b"T" => Some(1),
            b"0" | b"f" | b"F" => Some(0),
            _ if text.eq_ignore_ascii_case(b"true") => Some(1),
            _ => text.eq_ignore_ascii_case(b"false").then_some(0),
        },
        ColumnType::Date => usual_date(text).or_else(|| date(text)),
        ColumnType::Time { digits } => usual_time(text, digits).or_else(|| time(text, digits)),
        ColumnType::Timestamp { digits, is_utc } => {
            usual_timestamp(text, digits).or_else(|| timestamp(text, digits, is_utc))
        }
        _ => None,
    }
}

fn parsed<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// A number of at most 18 characters without its point, and how many digits stood behind that.
#[inline]
fn short_number(text: &[u8]) -> Option<(i64, usize)> {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    if unsigned.len() > 18 || !unsigned.last()?.is_ascii_digit() {
        return None;
    }
    let mut number = 0_i64;
    let mut scale = 0;
    for (at, &byte) in unsigned.iter().enumerate() {
        match byte {
            b'0'..=b'9' => number = number.wrapping_mul(10).wrapping_add((byte - b'0').into()),
            b'.' if scale == 0 => scale = unsigned.len() - at - 1,
            _ => return None,
        }
    }
    Some((if unsigned.len() < text.len() { -number } else { number }, scale))
}

/// The bits of a number, unless it has overflowed.
fn float(number: f64, text: &[u8]) -> Option<i64> {
    let is_meant = number.is_finite() || !text.iter().any(u8::is_ascii_digit);
    is_meant.then_some(number.to_bits() as i64)
}

/// Java and Python write decimals with exponents too, as in `0E-8`.
fn decimal(text: &[u8], precision: u8, scale: u8) -> Option<i128> {
    let text = str::from_utf8(text).ok()?;
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // Digits that still count; those behind them must be zeros.
    let mut places =
        whole.len() as i64 + i64::from(scale) + i64::from(exponent.parse::<i16>().ok()?);
    let mut number = 0_i128;
    for digit in whole.chars().chain(fraction.chars()) {
        if places > 0 {
            number = number.checked_mul(10)?.checked_add(digit.to_digit(10)?.into())?;
            places -= 1;
        } else if digit != '0' {
            return None;
        }
    }
    number = number.checked_mul(10_i128.checked_pow(places.max(0) as u32)?)?;
    let fits = number < 10_i128.pow(precision.into());
    fits.then_some(if mantissa.starts_with('-') { -number } else { number })
}

/// The value of at most 9 digits.
#[inline]
fn digits_of(text: &[u8]) -> Option<i64> {
    let add = |number: i64, byte: &u8| {
        byte.is_ascii_digit().then(|| 10 * number + i64::from(byte - b'0'))
    };
    text.iter().try_fold(0, add)
}

fn days(date: Date) -> i64 {
    date.duration_since(EPOCH.date()).as_secs() / DAY_SECONDS
}

/// `2026-03-01`.
fn usual_date(text: &[u8]) -> Option<i64> {
    const DAYS_BEFORE_MONTH: [i64; 13] =
        [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365];
    const DAYS_FROM_YEAR_1_TO_EPOCH: i64 = 719_162;
    let [_, _, _, _, b'-', _, _, b'-', _, _] = text else { return None };
    let year = digits_of(&text[..4]).filter(|year| *year > 0)?;
    let month = digits_of(&text[5..7]).filter(|month| (1..=12).contains(month))? as usize;
    let day = digits_of(&text[8..]).filter(|day| *day > 0)?;
    let within_year = DAYS_BEFORE_MONTH[month - 1] + day - 1;
    // The 29th of February takes the slow path.
    if within_year >= DAYS_BEFORE_MONTH[month] {
        return None;
    }
    let februaries = year - i64::from(month <= 2);
    let leap_days = februaries / 4 - februaries / 100 + februaries / 400;
    Some(365 * (year - 1) + leap_days + within_year - DAYS_FROM_YEAR_1_TO_EPOCH)
}

/// `12:30:00`, perhaps with a fraction.
fn usual_time(text: &[u8], digits: u8) -> Option<i64> {
    let fraction = match text {
        [_, _, b':', _, _, b':', _, _] => &[],
        [_, _, b':', _, _, b':', _, _, b'.', fraction @ ..] => fraction,
        _ => return None,
    };
    let missing = usize::from(digits).checked_sub(fraction.len())?;
    let hour = digits_of(&text[..2]).filter(|hour| *hour < 24)?;
    let minute = digits_of(&text[3..5]).filter(|minute| *minute < 60)?;
    let second = digits_of(&text[6..8]).filter(|second| *second < 60)?;
    let seconds = 3600 * hour + 60 * minute + second;
    Some(
        seconds * POWERS_OF_TEN[usize::from(digits)]
            + digits_of(fraction)? * POWERS_OF_TEN[missing],
    )
}

fn usual_timestamp(text: &[u8], digits: u8) -> Option<i64> {
    let (date, [b'T' | b' ', time @ ..]) = text.split_at_checked(10)? else { return None };
    let time = time.strip_suffix(b"Z").or(time.strip_suffix(b"+00")).unwrap_or(time);
    let midnight =
        usual_date(date)?.checked_mul(DAY_SECONDS * POWERS_OF_TEN[usize::from(digits)])?;
    midnight.checked_add(usual_time(time, digits)?)
}

/// DuckDB and PostgreSQL have a time after all others, and one before them.
fn infinity(text: &[u8], greatest: i64) -> Option<i64> {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let signed = if unsigned.len() < text.len() { -greatest } else { greatest };
    unsigned.eq_ignore_ascii_case(b"infinity").then_some(signed)
}

fn date(text: &[u8]) -> Option<i64> {
    let Ok(pieces) = Pieces::parse(text) else { return infinity(text, i32::MAX.into()) };
    // Spreadsheets and pandas put midnight behind a date.
    let is_day = pieces.time().unwrap_or_default() == Time::midnight() && pieces.offset().is_none();
    is_day.then(|| days(pieces.date()))
}

fn time(text: &[u8], digits: u8) -> Option<i64> {
    if text == b"24:00:00" {
        return Some(DAY_SECONDS * POWERS_OF_TEN[usize::from(digits)]);
    }
    // The parser would drop a date or an offset.
    if text.iter().any(|byte| b"+-T[".contains(byte)) {
        return None;
    }
    in_unit(parsed::<Time>(text)?.duration_since(Time::midnight()).as_nanos(), digits)
}

/// A time without an offset is in UTC. A column without a zone takes no other.
fn timestamp(text: &[u8], digits: u8, is_utc: bool) -> Option<i64> {
    // BigQuery names the zone.
    let text = text.strip_suffix(b" UTC").unwrap_or(text);
    let Ok(pieces) = Pieces::parse(text) else { return infinity(text, i64::MAX) };
    let offset_seconds = match pieces.to_numeric_offset() {
        Some(offset) => i128::from(offset.seconds()),
        None => pieces.time_zone_annotation().is_none().then_some(0)?,
    };
    if offset_seconds != 0 && !is_utc {
        return None;
    }
    let since = pieces.date().to_datetime(pieces.time().unwrap_or_default()).duration_since(EPOCH);
    in_unit(since.as_nanos() - offset_seconds * 1_000_000_000, digits)
}

fn in_unit(nanoseconds: i128, digits: u8) -> Option<i64> {
    let unit = i128::from(POWERS_OF_TEN[9 - usize::from(digits)]);
    i64::try_from(nanoseconds / unit).ok().filter(|_| nanoseconds % unit == 0)
}

fn uuid(text: &str) -> Option<u128> {
    let mut digits = text.chars().filter(|character| *character != '-');
    let mut number = 0;
    for _ in 0..32 {
        number = number << 4 | u128::from(digits.next()?.to_digit(16)?);
    }
    digits.next().is_none().then_some(number)
}

/// `P1M2DT0.003S`.
fn interval(text: &str) -> Option<[u32; 3]> {
    let (months, rest) = text.strip_prefix('P')?.strip_suffix('S')?.split_once('M')?;
    let (days, seconds) = rest.split_once("DT")?;
    let milliseconds = decimal(seconds.as_bytes(), 10, 3)?.try_into().ok()?;
    Some([months.parse().ok()?, days.parse().ok()?, milliseconds])
}
