//! The compression function of MD5 (RFC 1321, section 3.4) for several streams. A step waits for the one before, so
//! the processor has time for those of other streams meanwhile.
//!
//! Two streams use its general registers, where an instruction is ready soonest. More would not fit there, so each
//! of up to four has a lane of a vector register.

use core::hint::black_box;
use core::ops::{BitAnd, BitOr, BitXor, Not};

use fast_md5::BLOCK_SIZE;
use wide::u32x4;

/// Most streams that are hashed at once: what SSE2 and NEON hold, which need no detection.
pub const LANES: usize = 4;

type Block = [u8; BLOCK_SIZE];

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

/// Calls a macro with the number of each step. They are unrolled, since a rotation must be a constant.
macro_rules! all_steps {
    ($steps:ident) => {
        $steps!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
        $steps!(16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31);
        $steps!(32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47);
        $steps!(48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63);
    };
}

/// The states of two streams after their blocks, of which each has equally many.
pub(super) fn compress_two(states: [[u32; 4]; 2], blocks: [&[Block]; 2]) -> [[u32; 4]; 2] {
    assert_eq!(blocks[0].len(), blocks[1].len());
    let [mut one, mut other] = states;
    for (first, second) in blocks[0].iter().zip(blocks[1]) {
        let (mut next_one, mut next_other) = (one, other);
        macro_rules! steps {
            ($($step:literal)*) => {$(
                next_one = step::<$step, _>(next_one, |at| word(first, at));
                next_other = step::<$step, _>(next_other, |at| word(second, at));
            )*};
        }
        all_steps!(steps);
        one = add_states(one, next_one);
        other = add_states(other, next_other);
    }
    [one, other]
}

/// The same for four streams.
pub(super) fn compress_four(
    states: [[u32; 4]; LANES],
    blocks: [&[Block]; LANES],
) -> [[u32; 4]; LANES] {
    assert!(blocks.iter().all(|it| it.len() == blocks[0].len()));
    let mut state = u32x4::transpose(states.map(u32x4::from_array));
    for at in 0..blocks[0].len() {
        let blocks = [&blocks[0][at], &blocks[1][at], &blocks[2][at], &blocks[3][at]];
        let message = [words(blocks, 0), words(blocks, 4), words(blocks, 8), words(blocks, 12)];
        let mut next = state;
        macro_rules! steps {
            ($($step:literal)*) => { $(next = step::<$step, _>(next, |at| message.as_flattened()[at]);)* };
        }
        all_steps!(steps);
        state = add_states(state, next);
    }
    u32x4::transpose(state).map(u32x4::to_array)
}

#[inline(always)]
fn word(block: &Block, at: usize) -> u32 {
    u32::from_le_bytes(block.as_chunks().0[at])
}

/// Four words of the message, from `first` on.
#[inline(always)]
fn words(blocks: [&Block; LANES], first: usize) -> [u32x4; 4] {
    let row = |lane: usize| {
        let word = |at: usize| word(blocks[lane], first + at);
        u32x4::from_array([word(0), word(1), word(2), word(3)])
    };
    u32x4::transpose([row(0), row(1), row(2), row(3)])
}

#[inline(always)]
fn add_states<W: Word>(one: [W; 4], other: [W; 4]) -> [W; 4] {
    [one[0].plus(other[0]), one[1].plus(other[1]), one[2].plus(other[2]), one[3].plus(other[3])]
}

#[inline(always)]
fn step<const STEP: usize, W: Word>([a, b, c, d]: [W; 4], message: impl Fn(usize) -> W) -> [W; 4] {
    // `b` is the result of the step before: what does not need it is computed meanwhile.
    let (word, early, late) = match STEP / 16 {
        0 => (STEP, a, d ^ (b & (c ^ d))),
        1 => (5 * STEP + 1, a.plus(c & !d), b & d),
        2 => (3 * STEP + 5, a, c ^ d ^ b),
        _ => (7 * STEP, a, c ^ (b | !d)),
    };
    let early = early.plus(message(word % 16)).plus(W::sine::<STEP>());
    // Without a second use of this sum, the compiler adds its terms last, which takes a third longer.
    black_box(early);
    let rotated = early.plus(late).rotated(ROTATIONS[STEP / 16][STEP % 4]);
    [d, b.plus(rotated), b, c]
}

/// A word of one stream, or one of each.
trait Word:
    Copy + BitAnd<Output = Self> + BitOr<Output = Self> + BitXor<Output = Self> + Not<Output = Self>
{
    fn sine<const STEP: usize>() -> Self;
    /// The sum modulo 2³².
    fn plus(self, other: Self) -> Self;
    fn rotated(self, bits: u32) -> Self;
}

impl Word for u32 {
    #[inline(always)]
    fn sine<const STEP: usize>() -> Self {
        SINES[STEP]
    }

    #[inline(always)]
    fn plus(self, other: Self) -> Self {
        self.wrapping_add(other)
    }

    #[inline(always)]
    fn rotated(self, bits: u32) -> Self {
        self.rotate_left(bits)
    }
}

impl Word for u32x4 {
    #[inline(always)]
    fn sine<const STEP: usize>() -> Self {
        const { Self::splat(SINES[STEP]) }
    }

    #[inline(always)]
    fn plus(self, other: Self) -> Self {
        self + other
    }

    #[inline(always)]
    fn rotated(self, bits: u32) -> Self {
        (self << bits) | (self >> (32 - bits))
    }
}
