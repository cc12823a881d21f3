//! The rows without values with which a spreadsheet pads a table, such as `,,,`.
//!
//! Such a row ends with CR LF, and nothing but its like follows it. Any other is a row of nulls. Since only
//! [`SIGHT_BYTES`] behind a row are looked at, also across a cut, all splits of a file judge alike.

use super::source::Frame;

/// So many bytes of empty rows count as the end of the table.
const SIGHT_BYTES: usize = 1 << 20;

/// Finds the padding in one split.
pub(super) struct Padding {
    delimiter: u8,
    /// The offset up to which empty rows were seen.
    seen: u64,
    /// The bytes of empty rows behind the split; [`SIGHT_BYTES`] if the file has nothing else there.
    behind_split: usize,
}

impl Padding {
    /// For a split that ends with its file.
    pub(super) fn new(delimiter: u8) -> Self {
        Self { delimiter, seen: 0, behind_split: SIGHT_BYTES }
    }

    /// Takes note of the text behind the split.
    pub(super) fn cut_before(&mut self, text: &[u8]) {
        let empty = self.empty_bytes(text);
        self.behind_split = if empty == text.len() { SIGHT_BYTES } else { empty };
    }

    /// The frame of the row of so many bytes that `text`, at this offset, begins with.
    #[inline]
    pub(super) fn frame(&mut self, text: &[u8], bytes: usize, offset: u64, is_last: bool) -> Frame {
        let row = &text[..bytes];
        if self.empty_bytes(row) < bytes || !row.ends_with(b"\r\n") {
            return Frame::Record(bytes);
        }
        let known = self.seen.saturating_sub(offset).min(text.len() as u64) as usize;
        let mut empty = known + self.empty_bytes(&text[known..]);
        self.seen = offset + empty as u64;
        if empty == text.len() && empty < SIGHT_BYTES {
            if !is_last {
                return Frame::Incomplete;
            }
            empty += self.behind_split;
        }
        if empty < SIGHT_BYTES { Frame::Record(bytes) } else { Frame::Gap(bytes) }
    }

    fn empty_bytes(&self, text: &[u8]) -> usize {
        text.iter().take_while(|byte| [self.delimiter, b'\r', b'\n'].contains(byte)).count()
    }
}
