//! The built-in job `wordcount`.
//!
//! A word is a maximal run of word characters; letter case is kept. With [`Words::Ascii`] these are
//! ASCII letters, digits and underscores, which is the rule of
//! `tr -cs 'A-Za-z0-9_' '\n' | grep -v '^$' | LC_ALL=C sort | uniq -c`; with [`Words::Unicode`] also
//! the letters, marks, digits and connectors of all other scripts. Bytes that are no UTF-8 belong to
//! no word.

use std::sync::LazyLock;

use super::LineMapper;
use super::count_table::{BATCH_KEYS, CountTable, SHORT_BYTES, ShortKey, first_words, words_of};
use crate::api::Words;
use crate::attempt::TaskError;
use crate::input::LineBlock;
use crate::shuffle::Collector;

/// Belongs to no word.
const OTHER: u8 = 0;
/// Belongs to a word.
const WORD: u8 = 1;
/// Belongs to a character that has to be looked up.
const WIDE: u8 = 2;

/// What each byte is, by either rule.
const fn classes(beyond_ascii: u8) -> [u8; 256] {
    let mut table = [OTHER; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = match byte as u8 {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'_' => WORD,
            128.. => beyond_ascii,
            _ => OTHER,
        };
        byte += 1;
    }
    table
}

static ASCII: [u8; 256] = classes(OTHER);
static UNICODE: [u8; 256] = classes(WIDE);

/// A bit for each character of the first two planes, where nearly all text is: whether it belongs to
/// words.
static WIDE_WORDS: LazyLock<Vec<u64>> = LazyLock::new(|| {
    let is_word = |code| char::from_u32(code).is_some_and(regex_syntax::is_word_character);
    (0..0x2_0000 / 64)
        .map(|word| (0..64).fold(0, |bits, bit| bits | u64::from(is_word(word * 64 + bit)) << bit))
        .collect()
});

/// The character that text begins with, if it is UTF-8, and its bytes; else one byte of no character.
fn first_character(text: &[u8]) -> (Option<char>, usize) {
    let length = match text[0] {
        0xc2..=0xdf => 2,
        0xe0..=0xef => 3,
        0xf0..=0xf4 => 4,
        _ => return (None, 1),
    };
    let character = text.get(..length).and_then(|bytes| std::str::from_utf8(bytes).ok());
    match character.and_then(|text| text.chars().next()) {
        Some(character) => (Some(character), length),
        None => (None, 1),
    }
}

fn is_word(character: char) -> bool {
    let code = character as usize;
    match WIDE_WORDS.get(code / 64) {
        Some(bits) => bits >> (code % 64) & 1 == 1,
        None => regex_syntax::is_word_character(character),
    }
}

/// Words between two looks at whether the table is full; each adds at most its own bytes.
const CHECK_BYTES: usize = 64 << 10;

/// Counts words.
pub(crate) struct WordCounter {
    classes: &'static [u8; 256],
    table: CountTable,
    /// Bytes that belong to no character.
    not_utf8: u64,
}

impl WordCounter {
    /// A counter that keeps about `bytes_max` bytes of distinct words in memory.
    pub(crate) fn new(words: Words, bytes_max: usize) -> Self {
        let classes = match words {
            Words::Ascii => &ASCII,
            Words::Unicode => &UNICODE,
        };
        Self { classes, table: CountTable::new(bytes_max), not_utf8: 0 }
    }

    /// Bytes so far that are no UTF-8, where that matters.
    pub(crate) fn not_utf8(&self) -> u64 {
        self.not_utf8
    }

    /// The end of the word characters that begin at `at`, if the first is no ASCII.
    #[cold]
    fn end_of_wide(&self, text: &[u8], mut at: usize) -> usize {
        while let Some(&byte) = text.get(at) {
            match self.classes[usize::from(byte)] {
                WORD => at += 1,
                WIDE => match first_character(&text[at..]) {
                    (Some(character), length) if is_word(character) => at += length,
                    _ => break,
                },
                _ => break,
            }
        }
        at
    }

    /// The next byte that may begin a word, behind a character that does not.
    #[cold]
    fn behind_wide(&mut self, text: &[u8], at: usize) -> usize {
        let (character, length) = first_character(&text[at..]);
        self.not_utf8 += u64::from(character.is_none());
        at + length
    }

    /// Counts the words of `text`, beginning at `from`, up to the first that ends behind `until`.
    /// Answers where it stopped.
    fn count(&mut self, text: &[u8], from: usize, until: usize) -> usize {
        let classes = self.classes;
        let mut at = from;
        let mut batch = [ShortKey::default(); BATCH_KEYS];
        let mut batched = 0;
        while at < until {
            while at < text.len() && classes[usize::from(text[at])] == OTHER {
                at += 1;
            }
            let start = at;
            while at < text.len() && classes[usize::from(text[at])] == WORD {
                at += 1;
            }
            if at < text.len() && classes[usize::from(text[at])] == WIDE {
                at = self.end_of_wide(text, at);
            }
            let length = at - start;
            if length == 0 {
                if at < text.len() {
                    at = self.behind_wide(text, at);
                }
                continue;
            }
            if length > SHORT_BYTES {
                self.table.add(&text[start..at]);
                continue;
            }
            let words = match text[start..].first_chunk::<SHORT_BYTES>() {
                Some(chunk) => keep_first(words_of(chunk), length),
                None => first_words(&text[start..at]),
            };
            batch[batched] = ShortKey { start: words, length: length as u32 };
            batched += 1;
            if batched == BATCH_KEYS {
                self.table.add_batch(&batch);
                batched = 0;
            }
        }
        self.table.add_batch(&batch[..batched]);
        at
    }
}

/// Clears all but the first `length` bytes, 1 to 16 of them.
#[inline]
fn keep_first([low, high]: [u64; 2], length: usize) -> [u64; 2] {
    let all = u128::from(low) | u128::from(high) << 64;
    let kept = all & (u128::MAX >> (128 - 8 * length));
    [kept as u64, (kept >> 64) as u64]
}

impl LineMapper for WordCounter {
    fn map(&mut self, block: &LineBlock, out: &mut Collector<'_>) -> Result<(), TaskError> {
        let text = block.bytes.as_ref();
        let mut at = 0;
        while at < text.len() {
            let until = text.len().min(at + CHECK_BYTES);
            at = self.count(text, at, until);
            if self.table.is_full() {
                self.table.drain(out)?;
            }
        }
        Ok(())
    }

    fn finish(&mut self, out: &mut Collector<'_>) -> Result<(), TaskError> {
        self.table.drain(out)
    }
}
