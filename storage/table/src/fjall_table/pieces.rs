//! Large batches that version 0.1.0 was writing when it stopped.
//!
//! That version put such a batch aside in pieces, the last with a mark, and only then wrote them. What was
//! put aside whole is written now, and the rest is forgotten.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::tree::Tree;
use crate::buffer::Change;
use crate::{KeyRange, Order, TableError, joined};

/// What stands in front of the keys of pieces. The number of the batch follows, and that of the piece.
const ASIDE_PREFIX: &[u8] = b"\0large";

/// The number that follows the last piece: all of them were put aside.
const END: [u8; 4] = u32::MAX.to_be_bytes();
/// Where the number of the piece begins in a key.
const PIECE_AT: usize = ASIDE_PREFIX.len() + 8;

/// Leaves no piece in the tree. After a crash it does the same again.
pub(super) fn finish(tree: &Arc<Tree>) -> Result<(), TableError> {
    let aside = tree.files().scan_stored(KeyRange::prefix(ASIDE_PREFIX), Order::Ascending);
    let aside: Vec<_> = aside.collect::<Result<_, _>>()?;
    if aside.is_empty() {
        return Ok(());
    }
    let mut changes = BTreeMap::new();
    for batch in aside.chunk_by(|(one, _), (next, _)| one.get(..PIECE_AT) == next.get(..PIECE_AT)) {
        let Some(((_, _), pieces)) =
            batch.split_last().filter(|((last, _), _)| last.ends_with(&END))
        else {
            continue;
        };
        for (_, piece) in pieces {
            changes.extend(decode(piece).ok_or_else(|| {
                tree.guard.corrupt("a piece of a large batch does not decode".to_owned())
            })?);
        }
    }
    tree.add(changes.into_iter().map(Ok))?;
    tree.add_stored(aside.into_iter().map(|(key, _)| Ok((key, None))))
}

/// A piece is compressed. It has a prefix, then for each operation the rest of its key, and the new value or
/// nothing. In front of each stands its length, in front of a value one more than that, and a zero where there is none.
fn decode(piece: &[u8]) -> Option<Vec<Change>> {
    let mut bytes = Bytes::from(lz4_flex::block::decompress_size_prepended(piece).ok()?);
    let length = |bytes: &mut Bytes| bytes.try_get_u32_le().ok().map(|length| length as usize);
    let take =
        |bytes: &mut Bytes, length: usize| (length <= bytes.len()).then(|| bytes.split_to(length));
    let prefix = length(&mut bytes).and_then(|length| take(&mut bytes, length))?;
    let mut changes = Vec::new();
    while bytes.has_remaining() {
        let key = length(&mut bytes).and_then(|length| take(&mut bytes, length))?;
        let value = match length(&mut bytes)? {
            0 => None,
            length => Some(take(&mut bytes, length - 1)?),
        };
        changes.push((joined(&prefix, &key), value));
    }
    Some(changes)
}
