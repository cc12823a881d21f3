//! Helpers for transferring a file's pieces: the class of connection, and streams.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
pub use onefold_files_api::content::{Content, Extent};
pub(crate) use onefold_files_api::content::{Pieces, pieces};
use onefold_transport::Class;

use crate::streams::ByteStream;

/// Pieces that are fetched ahead of the reader.
pub(crate) const PIECES_AHEAD: usize = 4;

/// Bodies up to this size travel beside small calls and not behind bulk data.
const SMALL_BODY_BYTES: usize = 64 << 10;

/// The connection for a body of this size.
pub(crate) fn class(bytes: usize) -> Class {
    if bytes <= SMALL_BODY_BYTES { Class::Call } else { Class::Bulk }
}

/// Where a range of a content lies, but for the bytes that are in its record.
pub(crate) fn extents_in(content: &Arc<Content>, range: Range<u64>) -> Vec<Extent> {
    let mut part = Content::default();
    for piece in pieces(content.clone(), range).1 {
        if let Some(hole) =
            part.extents.last_mut().filter(|last| last.is_zeros() && piece.is_zeros())
            && let Some(length) = hole.length.checked_add(piece.length)
        {
            hole.length = length;
        } else {
            part.push(piece);
        }
    }
    part.extents
}

/// Bytes that are here already.
pub(crate) fn inline(bytes: Bytes) -> ByteStream {
    futures::stream::iter((!bytes.is_empty()).then_some(Ok(bytes))).boxed()
}

/// The stream up to and with its first error.
pub(crate) fn until_error(stream: ByteStream) -> ByteStream {
    let ended = false;
    let step = |(mut stream, ended): (ByteStream, bool)| async move {
        if ended {
            return None;
        }
        let item = stream.next().await?;
        let ended = item.is_err();
        Some((item, (stream, ended)))
    };
    futures::stream::unfold((stream, ended), step).boxed()
}
