//! The built-in job `index`: for each word, the files that have it (MapReduce paper, section 2.3).
//!
//! It counts words file by file. A key is the word, a zero byte and the file, and only the word chooses the
//! reducer, which so gets each word's files in order and holds none of them.

use crate::attempt::TaskError;
use crate::output::Part;
use crate::shuffle::Sorted;

/// What follows the word in the keys of a file.
pub(crate) fn key_suffix(file: &str) -> Vec<u8> {
    format!("\0{}", file.replace('\t', r"\t").replace('\n', r"\n")).into_bytes()
}

/// Writes lines `word<TAB>file<TAB>file…`, and answers how many.
pub(crate) fn reduce(input: &mut dyn Sorted, part: &mut Part<'_>) -> Result<u64, TaskError> {
    let (mut last, mut words) = (Vec::new(), 0);
    while let Some((_, key, _)) = input.next()? {
        let Some(zero) = memchr::memchr(0, key).filter(|_| key != last) else { continue };
        let out = part.buffer();
        if !last.starts_with(&key[..=zero]) {
            out.extend((words > 0).then_some(b'\n'));
            out.extend_from_slice(&key[..zero]);
            words += 1;
        }
        out.push(b'\t');
        out.extend_from_slice(&key[zero + 1..]);
        key.clone_into(&mut last);
        part.flush_if_full()?;
    }
    part.buffer().extend((words > 0).then_some(b'\n'));
    Ok(words)
}
