//! The least and the greatest value of a page or a column chunk, by which readers skip them.

use parquet::basic::Type as Physical;
use parquet::file::statistics::{Statistics, ValueStatistics};

use super::encoding::{present_bytes, present_words};
use crate::api::ColumnType;
use crate::rows::Values;

/// Most bytes of a bound. A longer value gets a bound that is not exact.
const BOUND_BYTES_MAX: usize = 64;

/// It has neither words nor bytes if all values are null.
pub(super) struct Bounds {
    kind: ColumnType,
    /// Each is a [`rank`].
    words: Option<[i64; 2]>,
    /// Each is cut one byte behind [`BOUND_BYTES_MAX`].
    bytes: Option<[Vec<u8>; 2]>,
}

/// A number that compares as the word of a column does. The rank of a rank is the word again.
#[inline]
fn rank(kind: ColumnType, word: i64) -> i64 {
    match kind {
        ColumnType::Float | ColumnType::Double => word ^ ((word >> 63) & i64::MAX),
        ColumnType::Integer { is_signed: false, .. } => word ^ i64::MIN,
        _ => word,
    }
}

#[inline]
fn is_less(kind: ColumnType, one: &[u8], other: &[u8]) -> bool {
    let sign = if matches!(kind, ColumnType::Decimal { .. }) { 0x80 } else { 0 };
    // The first byte decides most comparisons without a call.
    let first = |bytes: &[u8]| bytes.first().map_or(0, |byte| byte ^ sign);
    (first(one), one) < (first(other), other)
}

impl Bounds {
    pub(super) fn new(kind: ColumnType) -> Self {
        Self { kind, words: None, bytes: None }
    }

    pub(super) fn of(values: &Values) -> Self {
        let kind = values.kind();
        if !kind.is_word() {
            return Self::of_bytes(kind, present_bytes(values));
        }
        let mut least = i64::MAX;
        let mut greatest = i64::MIN;
        for word in present_words(values) {
            least = least.min(rank(kind, word));
            greatest = greatest.max(rank(kind, word));
        }
        Self { kind, words: (least <= greatest).then_some([least, greatest]), bytes: None }
    }

    pub(super) fn of_bytes<'a>(
        kind: ColumnType,
        mut values: impl Iterator<Item = &'a [u8]>,
    ) -> Self {
        let Some(mut least) = values.next() else { return Self::new(kind) };
        let mut greatest = least;
        for bytes in values {
            if is_less(kind, bytes, least) {
                least = bytes;
            } else if is_less(kind, greatest, bytes) {
                greatest = bytes;
            }
        }
        let cut = |bytes: &[u8]| bytes[..bytes.len().min(BOUND_BYTES_MAX + 1)].to_vec();
        Self { kind, words: None, bytes: Some([cut(least), cut(greatest)]) }
    }

    pub(super) fn include(&mut self, other: &Self) {
        if let Some(more) = other.words {
            let [least, greatest] = self.words.unwrap_or(more);
            self.words = Some([least.min(more[0]), greatest.max(more[1])]);
        } else if let Some(more) = &other.bytes {
            let all = self.bytes.iter().flatten().chain(more).map(Vec::as_slice);
            *self = Self::of_bytes(self.kind, all);
        }
    }

    /// Whether it is certain that neither bound, as it is stated, lies above the same one of some others.
    pub(super) fn is_at_most(&self, other: &Self) -> bool {
        if let (Some(own), Some(other)) = (self.words, other.words) {
            return own[0] <= other[0] && own[1] <= other[1];
        }
        let mut pairs = self.bytes.iter().flatten().zip(other.bytes.iter().flatten());
        pairs.all(|(own, other)| {
            own.len().max(other.len()) <= BOUND_BYTES_MAX && !is_less(self.kind, other, own)
        })
    }

    pub(super) fn statistics(&self, physical: Physical, nulls: u64) -> Statistics {
        let words = self.words.map(|ranks| ranks.map(|word| rank(self.kind, word)));
        let floats = words.map(|words| words.map(|bits| f64::from_bits(bits as u64)));
        // Readers disagree on where NaN belongs. It ranks beyond all numbers, so a bound shows it.
        let floats = floats.filter(|bounds| !bounds.iter().any(|bound| bound.is_nan()));
        let nans = floats.map(|_| 0);
        match physical {
            Physical::BOOLEAN => Statistics::Boolean(stated(words, nulls, |word| word != 0)),
            Physical::INT32 => Statistics::Int32(stated(words, nulls, |word| word as i32)),
            Physical::INT64 => Statistics::Int64(stated(words, nulls, Into::into)),
            Physical::FLOAT => {
                Statistics::Float(stated(floats, nulls, |float| float as f32).with_nan_count(nans))
            }
            Physical::DOUBLE => {
                Statistics::Double(stated(floats, nulls, Into::into).with_nan_count(nans))
            }
            Physical::BYTE_ARRAY => Statistics::ByteArray(self.stated_bytes(nulls)),
            _ => Statistics::FixedLenByteArray(self.stated_bytes(nulls)),
        }
    }

    fn stated_bytes<T: From<Vec<u8>>>(&self, nulls: u64) -> ValueStatistics<T> {
        let bounds = self.bytes.as_ref().filter(|_| self.kind != ColumnType::Interval);
        let Some([least, greatest]) = bounds else { return stated(None, nulls, T::from) };
        let is_exact = |bound: &[u8]| bound.len() <= BOUND_BYTES_MAX;
        let below = if is_exact(least) { least.as_slice() } else { self.beginning(least) };
        let above = if is_exact(greatest) { Some(greatest.clone()) } else { self.above(greatest) };
        let Some(above) = above else { return stated(None, nulls, T::from) };
        let statistics = stated(Some([below.to_vec(), above]), nulls, T::from);
        statistics.with_min_is_exact(is_exact(least)).with_max_is_exact(is_exact(greatest))
    }

    /// As much of a long value as a bound may have. Text stays UTF-8.
    fn beginning<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        let bytes = &value[..BOUND_BYTES_MAX];
        if self.kind == ColumnType::Binary {
            return bytes;
        }
        &bytes[..bytes.utf8_chunks().next().map_or(0, |chunk| chunk.valid().len())]
    }

    /// A short value that is greater than all which begin as a long one does.
    fn above(&self, value: &[u8]) -> Option<Vec<u8>> {
        let beginning = self.beginning(value);
        if self.kind == ColumnType::Binary {
            let at = beginning.iter().rposition(|byte| *byte < u8::MAX)?;
            return Some([&beginning[..at], &[beginning[at] + 1]].concat());
        }
        let text = str::from_utf8(beginning).ok()?;
        text.char_indices().rev().find_map(|(at, character)| {
            let next = char::from_u32(u32::from(character) + 1)?;
            Some(format!("{}{next}", &text[..at]).into_bytes())
        })
    }
}

fn stated<B, T>(bounds: Option<[B; 2]>, nulls: u64, stored: fn(B) -> T) -> ValueStatistics<T> {
    let (least, greatest) =
        bounds.map(|[least, greatest]| (stored(least), stored(greatest))).unzip();
    ValueStatistics::new(least, greatest, None, Some(nulls), false)
}
