//! Two of Parquet's encodings: PLAIN, and the hybrid of runs and packed bits.

use std::ops::Range;

use parquet::basic::Type as Physical;

use crate::rows::{Values, append_short};
use crate::shuffle::varint;

/// Numbers that are one run if they are equal, and are packed otherwise. A multiple of 8.
const BLOCK_NUMBERS: usize = 256;

/// The words of a column that are not null.
pub(super) fn present_words(values: &Values) -> impl Iterator<Item = i64> {
    let rows = values.words().iter().zip(values.present());
    rows.filter_map(|(word, is_present)| is_present.then_some(*word))
}

/// The same of a column of bytes.
pub(super) fn present_bytes(values: &Values) -> impl Iterator<Item = &[u8]> {
    present_spans(values).map(|span| &values.bytes()[span])
}

/// Where those lie among the column's bytes.
fn present_spans(values: &Values) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    let rows = values.words().iter().zip(values.present());
    rows.filter_map(move |(&stop, is_present)| {
        let start = std::mem::replace(&mut end, stop as usize);
        is_present.then_some(start..end)
    })
}

/// Appends the values that are not null.
pub(super) fn append_plain(physical: Physical, values: &Values, out: &mut Vec<u8>) {
    match physical {
        Physical::BOOLEAN => pack(present_words(values).map(|word| word as u16), 1, out),
        Physical::INT32 => append_words(values, |word| (word as i32).to_le_bytes(), out),
        Physical::FLOAT => {
            append_words(values, |bits| (f64::from_bits(bits as u64) as f32).to_le_bytes(), out)
        }
        Physical::INT64 | Physical::DOUBLE => append_words(values, i64::to_le_bytes, out),
        Physical::FIXED_LEN_BYTE_ARRAY | Physical::INT96 => out.extend_from_slice(values.bytes()),
        Physical::BYTE_ARRAY => {
            for span in present_spans(values) {
                out.extend_from_slice(&(span.len() as u32).to_le_bytes());
                append_short(out, &values.bytes()[span.start..], span.len());
            }
        }
    }
}

fn append_words<const N: usize>(
    values: &Values,
    stored: impl Fn(i64) -> [u8; N],
    out: &mut Vec<u8>,
) {
    // Without an early end, this loop is vectorised.
    if values.present().iter().fold(true, |all, is_present| all & is_present) {
        return out.extend(values.words().iter().flat_map(|word| stored(*word)));
    }
    for word in present_words(values) {
        out.extend_from_slice(&stored(word));
    }
}

/// The bits that numbers up to `greatest` are given; at least 1.
pub(super) fn bit_width(greatest: usize) -> u32 {
    greatest.max(1).ilog2() + 1
}

/// Appends levels behind their length, or nothing if all must be 0.
pub(super) fn append_levels<T: Copy + Eq + Into<u16>>(
    levels: &[T],
    greatest: i16,
    out: &mut Vec<u8>,
) {
    if greatest == 0 {
        return;
    }
    out.extend([0; 4]);
    let start = out.len();
    append_hybrid(levels, bit_width(greatest as usize), out);
    let length = (out.len() - start) as u32;
    out[start - 4..start].copy_from_slice(&length.to_le_bytes());
}

pub(super) fn append_hybrid<T: Copy + Eq + Into<u16>>(
    mut numbers: &[T],
    width: u32,
    out: &mut Vec<u8>,
) {
    while let Some(&first) = numbers.first() {
        let is_run = |block: &&[T]| block[0] == first && block[1..] == block[..block.len() - 1];
        let mut taken: usize =
            numbers.chunks(BLOCK_NUMBERS).take_while(is_run).map(<[T]>::len).sum();
        if taken > 0 {
            varint::put(out, (taken as u64) << 1);
            out.extend_from_slice(&first.into().to_le_bytes()[..width.div_ceil(8) as usize]);
        } else {
            taken = numbers.len().min(BLOCK_NUMBERS);
            let groups = taken.div_ceil(8);
            varint::put(out, (groups as u64) << 1 | 1);
            let end = out.len() + groups * width as usize;
            pack(numbers[..taken].iter().map(|&number| number.into()), width, out);
            out.resize(end, 0);
        }
        numbers = &numbers[taken..];
    }
}

/// Appends so many bits of each number, the lowest first.
fn pack(numbers: impl Iterator<Item = u16>, width: u32, out: &mut Vec<u8>) {
    let mut pending = 0_u64;
    let mut bits = 0;
    for number in numbers {
        pending |= u64::from(number) << bits;
        bits += width;
        if bits >= 32 {
            out.extend_from_slice(&(pending as u32).to_le_bytes());
            pending >>= 32;
            bits -= 32;
        }
    }
    out.extend_from_slice(&pending.to_le_bytes()[..bits.div_ceil(8) as usize]);
}
