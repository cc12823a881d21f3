//! Two of Parquet's encodings: PLAIN, and the hybrid of runs and packed bits.

use parquet::basic::Type as Physical;

use crate::rows::{Value, Values};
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
    (0..values.len()).filter_map(|row| match values.get(row) {
        Value::Bytes(bytes) => Some(bytes),
        _ => None,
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
            for bytes in present_bytes(values) {
                out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
                out.extend_from_slice(bytes);
            }
        }
    }
}

fn append_words<const N: usize>(
    values: &Values,
    stored: impl Fn(i64) -> [u8; N],
    out: &mut Vec<u8>,
) {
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
