//! Random changes to an input.

/// Numbers at which lengths, counts and offsets overflow or change their encoding.
const EDGES: [u64; 14] = [
    0,
    1,
    2,
    0x7f,
    0x80,
    0xff,
    0x7fff,
    0xffff,
    0x7fff_ffff,
    0x8000_0000,
    0xffff_ffff,
    i64::MAX as u64,
    u64::MAX - 1,
    u64::MAX,
];

/// What parsers of text treat specially, and characters of several bytes, which they may cut.
const TOKENS: [&str; 20] = [
    "\"", "'", "\\", "\n", "\r\n", " ", "-", "*", "%", ";", "=", "(", ")", "${", "}", "[", "]",
    "/", "é", "𝄞",
];

/// SplitMix64: a seed gives the same mutants with any version of any library.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound as u64) as usize
    }

    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    /// A place in bytes that are not empty. Files have long runs of padding, which it avoids.
    fn place(&mut self, bytes: &[u8]) -> usize {
        let mut at = self.below(bytes.len());
        for _ in 0..16 {
            if bytes[at.saturating_sub(4)..bytes.len().min(at + 4)].iter().any(|byte| *byte != 0) {
                break;
            }
            at = self.below(bytes.len());
        }
        at
    }

    /// Mostly a few bytes, and sometimes hundreds.
    fn length(&mut self) -> usize {
        let bound = 1 << self.below(10);
        1 + self.below(bound)
    }
}

/// Makes one change to `input`, perhaps with a piece of `other`.
pub(crate) fn mutate(input: &mut Vec<u8>, other: &[u8], random: &mut Random) {
    if input.is_empty() {
        return input.push(random.next() as u8);
    }
    let at = random.place(input);
    let end = input.len().min(at + random.length());
    let (edge, width) = (*random.pick(&EDGES), 1 << random.below(4));
    let from = random.below(other.len() + 1);
    let piece = &other[from..other.len().min(from + random.length())];
    match random.below(16) {
        0 | 1 => input[at] ^= 1 << random.below(8),
        2 => input[at] = random.next() as u8,
        3 => input[at] = input[at].wrapping_add(random.below(9) as u8).wrapping_sub(4),
        4 | 5 => overwrite(input, at, &edge.to_le_bytes()[..width]),
        6 => overwrite(input, at, &edge.to_be_bytes()[8 - width..]),
        7 => overwrite(input, at, piece),
        8 => drop(input.splice(at..=at, varint(edge))),
        9 => drop(input.splice(at..at, edge.to_string().into_bytes())),
        10 => drop(input.splice(at..at, random.pick(&TOKENS).bytes())),
        11 => drop(input.splice(at..at, piece.iter().copied())),
        12 => {
            let repeated = input[at..end].repeat(random.length().min(64));
            input.splice(at..at, repeated);
        }
        13 => drop(input.drain(at..end)),
        14 => input.truncate(at),
        _ => input.extend(&other[if random.below(2) == 0 { 0 } else { from }..]),
    }
}

fn overwrite(input: &mut [u8], at: usize, bytes: &[u8]) {
    input[at..].iter_mut().zip(bytes).for_each(|(old, new)| *old = *new);
}

/// A number as postcard and protobuf write it.
fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number > 0x7f {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}
