//! The Huffman code of HPACK (RFC 7541, section 5.2 and appendix B).
//!
//! The code is canonical: the codes of one length count up in the order of their symbols. So the lengths say all.

use alloc::vec::Vec;

/// Bits in the code of each byte, and last in that which marks the end.
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
    28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5,
    5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6,
    6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22,
    23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22,
    21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20,
    22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19,
    21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22,
    22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const LENGTH_MIN: usize = 5;
const LENGTH_MAX: usize = 30;

struct Code {
    /// The symbols in the order of their codes.
    symbols: [u16; LENGTHS.len()],
    /// For each length: the first code that is longer, and what a code exceeds its place in `symbols` by.
    lengths: [(u32, u32); LENGTH_MAX + 1],
}

static CODE: Code = {
    let mut built = Code { symbols: [0; LENGTHS.len()], lengths: [(0, 0); LENGTH_MAX + 1] };
    let (mut code, mut place, mut length) = (0, 0, LENGTH_MIN);
    while length <= LENGTH_MAX {
        let mut symbol = 0;
        while symbol < LENGTHS.len() {
            if LENGTHS[symbol] as usize == length {
                built.symbols[place] = symbol as u16;
                (code, place) = (code + 1, place + 1);
            }
            symbol += 1;
        }
        built.lengths[length] = (code, code - place as u32);
        (code, length) = (code << 1, length + 1);
    }
    built
};

/// The bytes that these stand for; nothing if they are no whole codes with at most seven ones behind them.
pub(super) fn decode(coded: &[u8]) -> Option<Vec<u8>> {
    let mut plain = Vec::with_capacity(coded.len() * 8 / LENGTH_MIN);
    // The last `count` bits are not decoded yet.
    let (mut bits, mut count) = (0_u64, 0);
    for &byte in coded {
        (bits, count) = (bits << 8 | u64::from(byte), count + 8);
        while let Some((length, place)) = (LENGTH_MIN..=count.min(LENGTH_MAX)).find_map(|length| {
            let (code, (end, excess)) = ((bits >> (count - length)) as u32, CODE.lengths[length]);
            (code < end).then(|| (length, code - excess))
        }) {
            plain.push(u8::try_from(CODE.symbols[place as usize]).ok()?);
            count -= length;
            bits &= (1 << count) - 1;
        }
    }
    (count < 8 && bits == (1 << count) - 1).then_some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_is_complete_and_ends_are_checked() {
        assert_eq!(CODE.lengths[LENGTH_MAX].0, 1 << LENGTH_MAX);
        // `0` is five zeros.
        assert_eq!(decode(&[0b0000_0111]).as_deref(), Some(&b"0"[..]));
        assert_eq!(decode(&[0b0000_0110]), None, "padding is ones");
        assert_eq!(decode(&[0b0000_0111, 0xff]), None, "and less than a byte");
        assert_eq!(decode(&[0xff; 4]), None, "the end's own code is never sent");
    }
}
