//! The built-in job `wordcount`.
//!
//! A word is a maximal run of word characters; letter case is kept. With [`Words::Ascii`] these are
//! ASCII letters, digits and underscores, which is the rule of
//! `tr -cs 'A-Za-z0-9_' '\n' | grep -v '^$' | LC_ALL=C sort | uniq -c`; with [`Words::Unicode`] also
//! the letters, marks, digits and connectors of all other scripts. Bytes that are no UTF-8 belong to
//! no word.

use std::mem::take;
use std::sync::LazyLock;

use super::LineMapper;
use super::count_table::{CountTable, SHORT_BYTES, ShortKey, words_of};
use crate::api::Words;
use crate::attempt::TaskError;
use crate::input::LineBlock;
use crate::shuffle::Collector;

/// Bytes that are classified at once, a bit for each.
const BLOCK_BYTES: usize = u64::BITS as usize;

/// Bytes whose words are found before any is counted, and between two looks at whether the table is full.
const WINDOW_BYTES: usize = 64 * BLOCK_BYTES;

/// The high bit of each byte.
const HIGH_BITS: u64 = 0x8080_8080_8080_8080;

/// For each length, the mask of so many bytes.
static FIRST_BYTES: [u128; SHORT_BYTES + 1] = {
    let (mut masks, mut length) = ([0; SHORT_BYTES + 1], 1);
    while length <= SHORT_BYTES {
        masks[length] = masks[length - 1] << 8 | 0xff;
        length += 1;
    }
    masks
};

/// A bit for each character of the first two planes, where nearly all text is: whether it belongs to
/// words.
static WIDE_WORDS: LazyLock<Vec<u64>> = LazyLock::new(|| {
    let is_word = |code| char::from_u32(code).is_some_and(regex_syntax::is_word_character);
    (0..0x2_0000 / 64)
        .map(|word| (0..64).fold(0, |bits, bit| bits | u64::from(is_word(word * 64 + bit)) << bit))
        .collect()
});

fn is_word(character: char) -> bool {
    let code = character as usize;
    match WIDE_WORDS.get(code / 64) {
        Some(bits) => bits >> (code % 64) & 1 == 1,
        None => regex_syntax::is_word_character(character),
    }
}

/// A bit for each byte that may belong to a word: all but the ASCII that does not. The first loop compiles to vector
/// instructions.
#[inline]
fn token_bits(block: &[u8; BLOCK_BYTES]) -> u64 {
    let mut flags = [0; BLOCK_BYTES];
    for (flag, &byte) in flags.iter_mut().zip(block) {
        let is_letter = (byte | 0x20).wrapping_sub(b'a') < 26;
        *flag =
            u8::from(is_letter | (byte.wrapping_sub(b'0') < 10) | (byte == b'_') | (byte >= 0x80));
    }
    // The product gathers the low bits of eight bytes in its top byte.
    let gather =
        |flags: &[u8; 8]| u64::from_le_bytes(*flags).wrapping_mul(0x0102_0408_1020_4080) >> 56;
    std::hint::black_box(&flags)
        .as_chunks()
        .0
        .iter()
        .rev()
        .fold(0, |bits, flags| bits << 8 | gather(flags))
}

/// Counts words. A *token* is a maximal run of the bytes that [`token_bits`] marks; one of ASCII is a word.
pub(crate) struct WordCounter {
    words: Words,
    table: CountTable,
    /// Where tokens begin and end, in turn. Between two windows it has the start of one that goes on.
    edges: Vec<usize>,
    short_keys: Vec<ShortKey>,
    /// Bytes that belong to no character.
    not_utf8: u64,
}

impl WordCounter {
    /// A counter that keeps about `bytes_max` bytes of distinct words in memory.
    pub(crate) fn new(words: Words, bytes_max: usize) -> Self {
        let table = CountTable::new(bytes_max);
        Self { words, table, edges: Vec::new(), short_keys: Vec::new(), not_utf8: 0 }
    }

    /// Bytes so far that are no UTF-8, where that matters.
    pub(crate) fn not_utf8(&self) -> u64 {
        self.not_utf8
    }

    /// Counts the words of a text. `drain` is called when the table is full.
    fn count<E>(
        &mut self,
        text: &[u8],
        mut drain: impl FnMut(&mut CountTable) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut edges, mut short_keys) = (take(&mut self.edges), take(&mut self.short_keys));
        // The last window is never full, so that it ends the last token.
        for from in (0..=text.len()).step_by(WINDOW_BYTES) {
            find_edges(&text[from..text.len().min(from + WINDOW_BYTES)], from, &mut edges);
            for &[start, end] in edges.as_chunks().0 {
                match short_ascii(&text[start..], end - start) {
                    Some(key) => short_keys.push(key),
                    None => self.count_token(&text[start..end], &mut drain)?,
                }
            }
            edges.drain(..edges.len() & !1);
            self.table.add_short_keys(&short_keys);
            short_keys.clear();
            if self.table.is_full() {
                drain(&mut self.table)?;
            }
        }
        (self.edges, self.short_keys) = (edges, short_keys);
        Ok(())
    }

    /// A token beyond ASCII may hold any number of words.
    #[inline(never)]
    fn count_token<E>(
        &mut self,
        token: &[u8],
        drain: &mut impl FnMut(&mut CountTable) -> Result<(), E>,
    ) -> Result<(), E> {
        let is_unicode = self.words == Words::Unicode;
        for chunk in token.utf8_chunks() {
            let words =
                chunk.valid().split(|it: char| !(it.is_ascii() || is_unicode && is_word(it)));
            for word in words.filter(|word| !word.is_empty()) {
                self.table.add(word.as_bytes());
                if self.table.is_full() {
                    drain(&mut self.table)?;
                }
            }
            self.not_utf8 += if is_unicode { chunk.invalid().len() as u64 } else { 0 };
        }
        Ok(())
    }
}

/// Appends where tokens begin and end in a window that lies at `offset`.
fn find_edges(window: &[u8], offset: usize, edges: &mut Vec<usize>) {
    let (blocks, rest) = window.as_chunks();
    let mut last = [b' '; BLOCK_BYTES];
    last[..rest.len()].copy_from_slice(rest);
    let blocks = blocks.iter().chain((window.len() < WINDOW_BYTES).then_some(&last));
    for (block, at) in blocks.zip((offset..).step_by(BLOCK_BYTES)) {
        let (bits, is_in_token) = (token_bits(block), edges.len() as u64 & 1);
        let mut changes = bits ^ (bits << 1 | is_in_token);
        edges.extend((0..changes.count_ones()).map(|_| {
            let edge = at.wrapping_add(changes.trailing_zeros() as usize);
            changes &= changes.wrapping_sub(1);
            edge
        }));
    }
}

/// The first `length` bytes of a text, if they are few, ASCII, and not at its very end.
#[inline]
fn short_ascii(text: &[u8], length: usize) -> Option<ShortKey> {
    let key @ [low, high] =
        words_of(u128::from_le_bytes(*text.first_chunk()?) & FIRST_BYTES.get(length)?);
    ((low | high) & HIGH_BITS == 0).then_some(key)
}

impl LineMapper for WordCounter {
    fn map(&mut self, block: &LineBlock, out: &mut Collector<'_>) -> Result<(), TaskError> {
        self.count(&block.bytes, |table| table.drain(out))
    }

    fn finish(&mut self, out: &mut Collector<'_>) -> Result<(), TaskError> {
        self.table.drain(out)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn words_are_those_of_a_regular_expression_wherever_windows_end(
            indent in WINDOW_BYTES - 200..WINDOW_BYTES,
            pieces in prop::collection::vec(
                prop_oneof!["[ab]{0,20}| |é|—|中".prop_map(String::into_bytes), any::<[u8; 1]>().prop_map(Vec::from)],
                0..60,
            ),
        ) {
            static RULES: LazyLock<[regex::bytes::Regex; 2]> =
                LazyLock::new(|| [r"\w+", r"(?-u)\w+"].map(|it| it.parse().unwrap()));
            let text = [vec![b' '; indent], pieces.concat()].concat();
            for (words, rule) in [Words::Unicode, Words::Ascii].into_iter().zip(&*RULES) {
                let (mut counter, mut expected) = (WordCounter::new(words, 1 << 20), BTreeMap::new());
                for text in [&text[..text.len().min(WINDOW_BYTES)], &text] {
                    counter.count(text, |_| Err(())).unwrap();
                    rule.find_iter(text).for_each(|it| *expected.entry(it.as_bytes()).or_insert(0) += 1);
                }
                counter.table.for_each(|word, count| {
                    prop_assert_eq!(expected.remove(word), Some(count));
                    Ok(())
                })?;
                prop_assert!(expected.is_empty());
            }
        }
    }
}
