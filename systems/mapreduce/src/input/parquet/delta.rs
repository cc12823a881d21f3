//! A walk over the lengths of strings in Parquet's encoding `DELTA_BINARY_PACKED`, which allocates nothing.

use serde::de::DeserializeOwned;

/// Takes a sequence of lengths off `rest`, and answers their sum; nothing if it is damaged or too long.
pub(super) fn sum_of_lengths(rest: &mut &[u8], count_max: u64) -> Option<u64> {
    let (block_values, miniblocks, count, mut length): (usize, usize, u64, i32) = take(rest)?;
    let miniblock_values = block_values.checked_div(miniblocks).filter(|it| *it > 0)?;
    if count > count_max {
        return None;
    }
    let Some(mut left) = (count as usize).checked_sub(1) else { return Some(0) };
    let mut sum = u64::try_from(length).ok()?;
    while left > 0 {
        let delta_min: i32 = take(rest)?;
        for &width in rest.split_off(..miniblocks)? {
            // Miniblocks behind the last value have a width, and no bytes.
            if left == 0 {
                break;
            }
            let width = (width <= 32).then_some(usize::from(width))?;
            let packed = rest.split_off(..miniblock_values.checked_mul(width)? / 8)?;
            let values = left.min(miniblock_values);
            for index in 0..values {
                let delta = bits(packed, index * width, width);
                length = length.wrapping_add(delta_min).wrapping_add_unsigned(delta);
                sum += u64::try_from(length).ok()?;
            }
            left -= values;
        }
    }
    Some(sum)
}

/// Postcard's integers are the same varints, the signed ones zigzagged.
fn take<T: DeserializeOwned>(rest: &mut &[u8]) -> Option<T> {
    let value;
    (value, *rest) = postcard::take_from_bytes(rest).ok()?;
    Some(value)
}

fn bits(packed: &[u8], first: usize, width: usize) -> u32 {
    let bytes = packed.iter().skip(first / 8).take(5);
    let word = bytes.rfold(0, |word, &byte| word << 8 | u64::from(byte));
    (word >> (first % 8) & ((1 << width) - 1)) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_lengths() {
        // 7, 5, 6, 5: the deltas are 0, 3 and 1 above -2, in two bits each.
        let seed = [0x80, 1, 4, 4, 14, 3, 2, 9, 9, 9, 0b01_11_00, 0, 0, 0, 0, 0, 0, 0, b'x'];
        let mut rest = &seed[..];
        assert_eq!((sum_of_lengths(&mut rest, 4), rest), (Some(23), &b"x"[..]));
        onefold_fuzz::Target::new("parquet-lengths", [seed])
            .run(|mut bytes| sum_of_lengths(&mut bytes, 1000).ok_or("damaged"));
    }
}
