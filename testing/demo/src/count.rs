//! The count that the job is compared with, made in plain code over the local files.

use std::cmp::Reverse;

use anyhow::Context;
use onefold_copy::{Observer, Unit};
use onefold_torture::word_count::Counts;
use onefold_transfer::Pair;

/// Counts the words of local files, one after the other.
pub(crate) async fn from_files(
    pairs: Vec<Pair>,
    observer: &dyn Observer,
) -> anyhow::Result<Counts> {
    let mut progress = observer.gauge("checking", Unit::Bytes);
    let count = move || {
        let total = pairs.iter().map(|pair| pair.bytes).sum();
        let mut done = 0;
        let mut counts = Counts::new();
        for pair in pairs {
            let content = std::fs::read(&pair.local)
                .with_context(|| format!("cannot read {}", pair.local.display()))?;
            add_words(&mut counts, &content);
            done += pair.bytes;
            progress.set(done, total);
        }
        anyhow::Ok(counts)
    };
    tokio::task::spawn_blocking(count).await?
}

/// Adds the words of a text: runs of ASCII letters, digits and underscores.
pub(crate) fn add_words(counts: &mut Counts, text: &[u8]) {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    for word in text.split(|byte| !is_word(byte)).filter(|word| !word.is_empty()) {
        if let Some(count) = counts.get_mut(word) {
            *count += 1;
        } else {
            counts.insert(word.to_owned(), 1);
        }
    }
}

/// The most frequent words; among equals in alphabetical order. Numbers, which lead in source code, are left out.
pub fn top(counts: &Counts, limit: usize) -> Vec<(String, u64)> {
    let mut all: Vec<(&Vec<u8>, u64)> = counts.iter().map(|(word, &n)| (word, n)).collect();
    all.retain(|(word, _)| word.first().is_some_and(u8::is_ascii_alphabetic));
    all.sort_unstable_by_key(|&(word, count)| (Reverse(count), word));
    all.truncate(limit);
    all.into_iter().map(|(word, n)| (String::from_utf8_lossy(word).into_owned(), n)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn top_words_are_sorted_by_count_then_alphabet() {
        let counts = Counts::from([(b"b".to_vec(), 2), (b"a".to_vec(), 2), (b"c".to_vec(), 9)]);
        let top: Vec<String> = top(&counts, 2).into_iter().map(|(word, _)| word).collect();
        assert_eq!(top, ["c", "a"]);
    }
}
