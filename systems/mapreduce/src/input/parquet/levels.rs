//! A walk over levels in Parquet's hybrid of runs and packed bits. The `parquet` crate takes a level that is too high
//! for a null, which moves all later values to other rows.

/// Whether none of the first `count` levels is above `level_max`. Any other damage is for the crate to find.
pub(super) fn are_within(mut rest: &[u8], level_max: u16, mut count: u64) -> bool {
    let Some(log) = level_max.checked_ilog2() else { return true };
    let width = log as usize + 1;
    // Postcard's integers are the same varints.
    while count > 0
        && let Ok((header, runs)) = postcard::take_from_bytes::<u64>(rest)
    {
        let is_packed = header & 1 == 1;
        let length = header >> 1;
        let (levels, bytes) = if is_packed {
            (length.saturating_mul(8), length.saturating_mul(width as u64))
        } else {
            (length, width.div_ceil(8) as u64)
        };
        let (run, behind) = runs.split_at(bytes.min(runs.len() as u64) as usize);
        let levels = levels.min(count);
        let greatest = if !is_packed {
            run.iter().rfold(0, |level, byte| level << 8 | u16::from(*byte))
        } else if level_max.count_ones() < width as u32 {
            greatest_packed(run, width, levels)
        } else {
            level_max
        };
        if levels > 0 && greatest > level_max {
            return false;
        }
        rest = behind;
        count -= levels;
    }
    true
}

fn greatest_packed(bytes: &[u8], width: usize, mut count: u64) -> u16 {
    let mut greatest = 0;
    let mut pending = 0_u32;
    let mut bits = 0;
    for byte in bytes {
        pending |= u32::from(*byte) << bits;
        bits += 8;
        while bits >= width && count > 0 {
            greatest = greatest.max(pending & ((1 << width) - 1));
            pending >>= width;
            bits -= width;
            count -= 1;
        }
        if count == 0 {
            break;
        }
    }
    greatest as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_above_the_greatest_is_found_in_both_kinds_of_runs() {
        assert!(are_within(&[3 << 1, 1], 1, 3));
        assert!(!are_within(&[3 << 1, 2], 1, 3));
        // The levels 2, 1 and 3.
        let packed = [1 << 1 | 1, 0b0011_0110, 0];
        assert!(are_within(&packed, 2, 2));
        assert!(!are_within(&packed, 2, 3));
        assert!(are_within(&packed, 3, 3));
    }
}
