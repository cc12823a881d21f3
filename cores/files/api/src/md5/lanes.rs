//! The compression function of MD5 (RFC 1321, section 3.4) for four streams, each in a lane of a vector register.
//! A step waits for the one before, so four streams take little longer than one.

use core::hint::black_box;

use fast_md5::BLOCK_SIZE;
use wide::u32x4;

/// Streams that are hashed at once: what SSE2 and NEON hold, which need no detection.
pub const LANES: usize = 4;

/// ⌊2³² × |sin(step + 1)|⌋
const SINES: [u32; 64] = [
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391,
];

const ROTATIONS: [[u32; 4]; 4] =
    [[7, 12, 17, 22], [5, 9, 14, 20], [4, 11, 16, 23], [6, 10, 15, 21]];

/// The states of the streams after their blocks, of which each has equally many.
pub(super) fn compress(
    states: [[u32; 4]; LANES],
    blocks: [&[[u8; BLOCK_SIZE]]; LANES],
) -> [[u32; 4]; LANES] {
    assert!(blocks.iter().all(|it| it.len() == blocks[0].len()));
    let mut state = u32x4::transpose(states.map(u32x4::from_array));
    for at in 0..blocks[0].len() {
        let blocks = [&blocks[0][at], &blocks[1][at], &blocks[2][at], &blocks[3][at]];
        let message = [words(blocks, 0), words(blocks, 4), words(blocks, 8), words(blocks, 12)];
        let mut next = state;
        // Unrolled, since a rotation must be a constant.
        macro_rules! steps {
            ($($step:literal)*) => { $(next = step::<$step>(next, message.as_flattened());)* };
        }
        steps!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
        steps!(16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31);
        steps!(32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47);
        steps!(48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63);
        state = [state[0] + next[0], state[1] + next[1], state[2] + next[2], state[3] + next[3]];
    }
    u32x4::transpose(state).map(u32x4::to_array)
}

/// Four words of the message, from `first` on.
#[inline(always)]
fn words(blocks: [&[u8; BLOCK_SIZE]; LANES], first: usize) -> [u32x4; 4] {
    let row = |lane: usize| {
        let word = |at: usize| u32::from_le_bytes(blocks[lane].as_chunks().0[first + at]);
        u32x4::from_array([word(0), word(1), word(2), word(3)])
    };
    u32x4::transpose([row(0), row(1), row(2), row(3)])
}

#[inline(always)]
fn step<const STEP: usize>([a, b, c, d]: [u32x4; 4], message: &[u32x4]) -> [u32x4; 4] {
    // `b` is the result of the step before: what does not need it is computed meanwhile.
    let (word, early, late) = match STEP / 16 {
        0 => (STEP, a, d ^ (b & (c ^ d))),
        1 => (5 * STEP + 1, a + (c & !d), b & d),
        2 => (3 * STEP + 5, a, c ^ d ^ b),
        _ => (7 * STEP, a, c ^ (b | !d)),
    };
    let early = early + message[word % 16] + const { u32x4::splat(SINES[STEP]) };
    // Without a second use of this sum, the compiler adds its terms last, which takes a third longer.
    black_box(early);
    let (sum, bits) = (early + late, ROTATIONS[STEP / 16][STEP % 4]);
    [d, b + ((sum << bits) | (sum >> (32 - bits))), b, c]
}
