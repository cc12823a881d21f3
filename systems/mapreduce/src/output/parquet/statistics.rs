//! The least and the greatest value of a column chunk, by which readers skip row groups.

use parquet::basic::Type as Physical;
use parquet::file::statistics::{Statistics, ValueStatistics};

use super::encoding::{present_bytes, present_words};
use crate::api::ColumnType;
use crate::rows::Values;

/// Most bytes of a bound. A chunk with a longer one states none.
const BOUND_BYTES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Bounds {
    /// Each is a [`rank`].
    words: Option<[i64; 2]>,
    bytes: Option<[Vec<u8>; 2]>,
}

/// A number that compares as the word of a column does. The rank of a rank is the word again.
#[inline]
fn rank(kind: ColumnType, word: i64) -> i64 {
    match kind {
        ColumnType::Float | ColumnType::Double if word < 0 => word ^ i64::MAX,
        ColumnType::Integer { is_signed: false, .. } => word ^ i64::MIN,
        _ => word,
    }
}

impl Bounds {
    pub(super) fn include(&mut self, values: &Values) {
        let kind = values.kind();
        if kind.is_word() {
            for word in present_words(values) {
                let rank = rank(kind, word);
                let [least, greatest] = self.words.unwrap_or([rank; 2]);
                self.words = Some([least.min(rank), greatest.max(rank)]);
            }
            return;
        }
        let sign = if matches!(kind, ColumnType::Decimal { .. }) { 0x80 } else { 0 };
        // The first byte decides most comparisons without a call.
        let first = |bytes: &[u8]| bytes.first().map_or(0, |byte| byte ^ sign);
        let is_less = |one: &[u8], other: &[u8]| (first(one), one) < (first(other), other);
        for bytes in present_bytes(values) {
            let bytes = &bytes[..bytes.len().min(BOUND_BYTES_MAX + 1)];
            match &mut self.bytes {
                None => self.bytes = Some([bytes.to_vec(), bytes.to_vec()]),
                Some([least, _]) if is_less(bytes, least) => bytes.clone_into(least),
                Some([_, greatest]) if is_less(greatest, bytes) => bytes.clone_into(greatest),
                Some(_) => {}
            }
        }
    }

    pub(super) fn statistics(self, kind: ColumnType, physical: Physical, nulls: u64) -> Statistics {
        let words = self.words.map(|ranks| ranks.map(|word| rank(kind, word)));
        let floats = words.map(|words| words.map(|bits| f64::from_bits(bits as u64)));
        // Readers disagree on where NaN belongs. It ranks beyond all numbers, so a bound shows it.
        let floats = floats.filter(|bounds| !bounds.iter().any(|bound| bound.is_nan()));
        let nans = floats.map(|_| 0);
        let bytes = self.bytes.filter(|bounds| {
            kind != ColumnType::Interval
                && bounds.iter().all(|bound| bound.len() <= BOUND_BYTES_MAX)
        });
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
            Physical::BYTE_ARRAY => Statistics::ByteArray(stated(bytes, nulls, Into::into)),
            _ => Statistics::FixedLenByteArray(stated(bytes, nulls, Into::into)),
        }
    }
}

fn stated<B, T>(bounds: Option<[B; 2]>, nulls: u64, stored: fn(B) -> T) -> ValueStatistics<T> {
    let (least, greatest) =
        bounds.map(|[least, greatest]| (stored(least), stored(greatest))).unzip();
    ValueStatistics::new(least, greatest, None, Some(nulls), false)
}
