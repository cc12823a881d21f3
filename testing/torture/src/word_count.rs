//! Reads the output of a word count, and compares it with what is expected.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use anyhow::Context;
use onefold_files::{FilePath, FileSystem, ListRequest};

/// How often each word occurs.
pub type Counts = HashMap<Vec<u8>, u64>;

/// Reads the output files of a word count.
pub async fn from_cluster(
    files: &Arc<dyn FileSystem>,
    folder: &FilePath,
) -> anyhow::Result<Counts> {
    let folder = folder.join("/")?;
    let mut counts = Counts::new();
    let (bucket, prefix) = (folder.bucket().to_owned(), format!("{}part-", folder.key()));
    let mut request = ListRequest { bucket, prefix, limit: usize::MAX, ..ListRequest::default() };
    let mut parts = Vec::new();
    loop {
        let page = files.list(request.clone()).await?;
        parts.extend(page.entries.into_iter().map(|entry| (entry.key, entry.info.size)));
        request.start_after = page.next;
        if request.start_after.is_none() {
            break;
        }
    }
    for (key, size) in parts {
        let content = files.open(folder.bucket(), &key).await?.read_bytes(0..size).await?;
        for line in content.split(|&byte| byte == b'\n').filter(|line| !line.is_empty()) {
            let (word, count) = parse(line).with_context(|| {
                format!("{key} has a line without a count: {}", String::from_utf8_lossy(line))
            })?;
            *counts.entry(word.to_owned()).or_default() += count;
        }
    }
    Ok(counts)
}

fn parse(line: &[u8]) -> Option<(&[u8], u64)> {
    let tab = line.iter().rposition(|&byte| byte == b'\t')?;
    let count = std::str::from_utf8(&line[tab + 1..]).ok()?.parse().ok()?;
    Some((&line[..tab], count))
}

/// Words that are counted differently, with both counts.
pub fn differences(here: &Counts, there: &Counts, limit: usize) -> Vec<(String, u64, u64)> {
    let words: BTreeMap<&Vec<u8>, ()> =
        here.keys().chain(there.keys()).map(|word| (word, ())).collect();
    let count = |counts: &Counts, word: &Vec<u8>| counts.get(word).copied().unwrap_or(0);
    words
        .into_keys()
        .map(|word| (word, count(here, word), count(there, word)))
        .filter(|(_, here, there)| here != there)
        .take(limit)
        .map(|(word, here, there)| (String::from_utf8_lossy(word).into_owned(), here, there))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_found_on_either_side() {
        let here = Counts::from([(b"a".to_vec(), 1), (b"b".to_vec(), 1)]);
        let there = Counts::from([(b"a".to_vec(), 2), (b"c".to_vec(), 1)]);
        let found: Vec<String> =
            differences(&here, &there, 9).into_iter().map(|(word, _, _)| word).collect();
        assert_eq!(found, ["a", "b", "c"]);
    }
}
