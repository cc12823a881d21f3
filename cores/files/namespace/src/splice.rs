//! The content of a file after an edit, in one pass over its extents.

use alloc::vec::Vec;
use core::ops::Range;

use onefold_files_api::content::{Content, Extent};
use onefold_files_api::limits::{FILE_BYTES_MAX, INLINE_BYTES_MAX};
use onefold_files_api::mount::{Edit, Piece};

/// Tells the ranges of a file in which an edit changes something.
pub(super) fn touched_by(edit: &Edit) -> impl Fn(Range<u64>) -> bool {
    let range = |piece: &Piece| piece.offset.map(|at| at..at.saturating_add(piece.length()));
    let written = Vec::from_iter(edit.pieces.iter().filter_map(range));
    move |range| {
        let next = written.get(written.partition_point(|it| it.end <= range.start));
        next.is_some_and(|it| it.start < range.end) || edit.cut.is_some_and(|cut| cut < range.end)
    }
}

/// Builds the new content from its first byte to its last.
struct Splicer<'a> {
    old: &'a Content,
    /// Bytes of it that are not cut off.
    kept: u64,
    /// The old extent that comes next, and where it starts in the file.
    next: (usize, u64),
    inline: Vec<u8>,
    new: Content,
    size: u64,
}

/// Nothing if the edit is malformed.
pub(super) fn splice(old: &Content, edit: &Edit) -> Option<Content> {
    let kept = old.size().min(edit.cut.unwrap_or(u64::MAX));
    let (next, end) = ((0, old.inline.len() as u64), kept.max(edit.size_min));
    let mut splicer =
        Splicer { old, kept, next, inline: Vec::new(), new: Content::default(), size: 0 };
    for piece in &edit.pieces {
        splicer.keep_until(piece.offset.unwrap_or(end.max(splicer.size)))?;
        splicer.add(piece)?;
    }
    splicer.keep_until(end.max(splicer.size))?;
    Some(Content { inline: splicer.inline.into(), ..splicer.new })
}

impl Splicer<'_> {
    fn add(&mut self, piece: &Piece) -> Option<()> {
        if !piece.bytes.is_empty() && self.add_inline(&piece.bytes).is_some() {
            return Some(());
        }
        let is_sound = |it: &Extent| it.length > 0 && it.end() <= u32::MAX.into();
        let has_extents = !piece.extents.is_empty() && piece.extents.iter().all(is_sound);
        has_extents.then(|| piece.extents.iter().for_each(|it| self.add_extent(*it)))
    }

    fn add_inline(&mut self, bytes: &[u8]) -> Option<()> {
        let fits =
            self.new.extents.is_empty() && self.inline.len() + bytes.len() <= INLINE_BYTES_MAX;
        fits.then(|| {
            self.inline.extend_from_slice(bytes);
            self.size += bytes.len() as u64;
        })
    }

    fn add_extent(&mut self, extent: Extent) {
        self.size += u64::from(extent.length);
        match self.new.extents.last_mut() {
            Some(last)
                if extent.is_zeros()
                    && last.is_zeros()
                    && last.length <= u32::MAX - extent.length =>
            {
                last.length += extent.length
            }
            _ if extent.is_zeros() => self.new.extents.push(Extent::zeros(extent.length)),
            _ => _ = self.new.push(extent),
        }
    }

    /// Goes on with the old bytes, and behind them with zeros.
    fn keep_until(&mut self, end: u64) -> Option<()> {
        if !(self.size..=FILE_BYTES_MAX).contains(&end) {
            return None;
        }
        let (old, old_end) = (self.old, end.min(self.kept));
        let inline: Range<usize> = self.size as usize..old.inline.len().min(old_end as usize);
        if !inline.is_empty() {
            self.add_inline(&old.inline[inline])?;
        }
        while self.size < old_end {
            let (place, start) = self.next;
            let extent = old.extents[place];
            let extent_end = start + u64::from(extent.length);
            if self.size < extent_end {
                let offset = extent.offset.wrapping_add((self.size - start) as u32);
                self.add_extent(Extent {
                    offset,
                    length: (extent_end.min(old_end) - self.size) as u32,
                    ..extent
                });
            } else {
                self.next = (place + 1, extent_end);
            }
        }
        while self.size < end {
            self.add_extent(Extent::zeros(u32::try_from(end - self.size).unwrap_or(u32::MAX)));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::ChunkId;

    use super::*;

    fn extent(offset: u32, length: u32) -> Extent {
        Extent { chunk: ChunkId(1), offset, length }
    }

    #[test]
    fn malformed_edits_are_refused() {
        let old = Content { inline: "abcd".into(), extents: vec![extent(0, 9000)] };
        let piece = |offset, extents| Piece { offset: Some(offset), extents, ..Piece::default() };
        let spliced = |pieces| splice(&old, &Edit { pieces, ..Edit::default() });
        let good = spliced(vec![piece(2, vec![extent(9500, 10)])]).unwrap();
        assert_eq!(
            good,
            Content { inline: "ab".into(), extents: vec![extent(9500, 10), extent(8, 8992)] }
        );
        for pieces in [
            vec![piece(1, vec![extent(0, 1)])],
            vec![piece(9, vec![])],
            vec![piece(9, vec![extent(0, 0)])],
            vec![piece(9, vec![extent(0, u32::MAX), extent(u32::MAX, 1)])],
            vec![piece(9, vec![extent(0, 2)]), piece(10, vec![extent(0, 2)])],
            vec![piece(u64::MAX, vec![extent(0, 1)])],
            vec![piece(FILE_BYTES_MAX, vec![extent(0, 1)])],
        ] {
            assert_eq!(spliced(pieces.clone()), None, "{pieces:?}");
        }
    }
}
