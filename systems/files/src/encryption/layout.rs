//! Which parts an encrypted file was made of: each has keys of its own, which follow from its number.

use std::ops::Range;

use onefold_files_api::sectors::LAYOUT_HEADER;
use onefold_files_api::{FileInfo, FilesError, PartInfo};

use super::WHOLE;

/// The header has runs of `FIRST-LAST:BYTES`, with commas between.
const RUNS_MAX: usize = 400;

/// The header for a file of these parts.
///
/// # Errors
/// `Invalid` when they are too irregular for it.
pub fn parts_header(parts: &[&PartInfo]) -> Result<(String, String), FilesError> {
    let runs =
        parts.chunk_by(|left, right| left.size == right.size && left.number + 1 == right.number);
    let runs: Vec<_> = runs
        .map(|run| format!("{}-{}:{}", run[0].number, run[run.len() - 1].number, run[0].size))
        .collect();
    if runs.len() > RUNS_MAX {
        let reason = format!(
            "the parts of an encrypted upload change their size or skip a number more than {RUNS_MAX} times; use parts of one size"
        );
        return Err(FilesError::Invalid { reason });
    }
    Ok((LAYOUT_HEADER.to_owned(), runs.join(",")))
}

/// Number and bytes of each part; nothing if the header does not fit the file.
pub(super) fn parts(info: &FileInfo) -> Option<Vec<(u16, Range<u64>)>> {
    let Some(runs) = info.attributes.headers.get(LAYOUT_HEADER) else {
        return Some(vec![(WHOLE, 0..info.size)]);
    };
    let (mut parts, mut end, mut before) = (Vec::new(), 0_u64, WHOLE);
    for run in runs.split(',') {
        let (numbers, bytes) = run.split_once(':')?;
        let ((first, last), bytes) = (numbers.split_once('-')?, bytes.parse().ok()?);
        for number in first.parse().ok().filter(|it| *it > before)?..=last.parse().ok()? {
            parts.push((number, end..end.checked_add(bytes)?));
            (end, before) = (end + bytes, number);
        }
    }
    (end == info.size).then_some(parts)
}
