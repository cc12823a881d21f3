//! Copies of scratch files that clients are reading from a primary, page by page.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onefold_pair::process::{Export, FileContent, FileSet};
use parking_lot::Mutex;

/// Most copies of one service. Each keeps the blocks that the program has changed since.
const COPIES_MAX: usize = 4;

/// How long a copy waits for the request for its next page.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// The bytes from which a page is full, and what an entry counts beside its path and its data.
const PAGE_BYTES: usize = 2 << 20;
const ENTRY_BYTES: usize = 64;

struct OpenCopy {
    export: Export,
    /// The last page and its number, for a client that asks again.
    last: Option<(u64, FileSet)>,
    touched_at: Instant,
}

#[derive(Default)]
pub(crate) struct Exports(Mutex<BTreeMap<u64, OpenCopy>>);

impl Exports {
    pub(super) fn begin(&self, copy: u64, export: Export) -> Result<(), String> {
        self.expire();
        let mut copies = self.0.lock();
        if copies.len() >= COPIES_MAX && !copies.contains_key(&copy) {
            return Err(format!("{COPIES_MAX} copies of its files are under way; try again later"));
        }
        copies.insert(copy, OpenCopy { export, last: None, touched_at: Instant::now() });
        Ok(())
    }

    /// The next page of a copy, or the last one again. Nothing for any other.
    pub(crate) fn page(&self, copy: u64, number: u64) -> Option<FileSet> {
        let mut copies = self.0.lock();
        let open = copies.get_mut(&copy)?;
        open.touched_at = Instant::now();
        match &open.last {
            Some((last, page)) if *last == number => return Some(page.clone()),
            last if last.as_ref().map_or(0, |(last, _)| last + 1) != number => return None,
            _ => {}
        }
        let page = next_page(&mut open.export);
        open.last = Some((number, page.clone()));
        if page.entries.is_empty() {
            copies.remove(&copy);
        }
        Some(page)
    }

    /// Forgets the copies whose clients are gone.
    pub(crate) fn expire(&self) {
        self.0.lock().retain(|_, open| open.touched_at.elapsed() < IDLE_TIME);
    }
}

fn next_page(export: &mut Export) -> FileSet {
    let mut entries = Vec::new();
    let mut page_bytes = 0;
    while page_bytes < PAGE_BYTES
        && let Some((path, content)) = export.next()
    {
        page_bytes += ENTRY_BYTES + path.len();
        page_bytes += match &content {
            FileContent::Link(target) => target.len(),
            FileContent::Part { bytes, .. } => bytes.len(),
            _ => 0,
        };
        entries.push((path, content));
    }
    FileSet::new(entries)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_page_may_be_asked_for_twice_and_none_is_skipped() {
        let exports = Exports::default();
        let file =
            |number: u8| (number.to_string(), FileContent::whole(vec![0; PAGE_BYTES].into()));
        exports.begin(7, Box::new((0..2).map(file))).unwrap();
        let first_path = |page| exports.page(7, page).map(|set| set.entries[0].0.clone());
        assert_eq!(
            [0, 0, 2, 1, 0].map(first_path),
            [Some("0"), Some("0"), None, Some("1"), None].map(|path| path.map(String::from))
        );
        assert_eq!(exports.page(7, 2), Some(FileSet::default()));
    }
}
