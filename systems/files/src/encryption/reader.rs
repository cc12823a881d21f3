//! Reading any range of an encrypted file.

use std::ops::Range;
use std::sync::Arc;

use bytes::BytesMut;
use futures::{StreamExt, TryStreamExt, stream};
use onefold_cipher::{SECTOR_BYTES, Sectors};
use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_files_api::{FileInfo, FilesError, sectors};

use super::{FileKey, WrappedKey, layout, sealed};
use crate::content::until_error;
use crate::streams::{ByteStream, RangeSource};

const SECTOR: u64 = SECTOR_BYTES as u64;

/// An encrypted file, and what there is to read it with.
pub(crate) struct Decrypting<'a> {
    pub(crate) info: &'a FileInfo,
    pub(crate) stored: &'a Arc<dyn RangeSource>,
    pub(crate) key: Option<&'a FileKey>,
}

impl Decrypting<'_> {
    pub(crate) fn read(self, range: Range<u64>) -> ByteStream {
        let refuse = |reason: &str| {
            stream::iter([Err(FilesError::Invalid { reason: reason.to_owned() })]).boxed()
        };
        let Some(FileKey { key, .. }) = self.key.cloned() else {
            return refuse(if WrappedKey::of(&self.info.attributes).is_some() {
                "the file is encrypted under a named key, which a node unwraps only for `open`"
            } else {
                "the file is encrypted with a client's key; read it through S3 with that key"
            });
        };
        if sectors::key_id(&self.info.attributes).is_some() {
            return until_error(sealed::read(&**self.stored, key, self.info.size, range));
        }
        let Some(mut parts) = layout::parts(self.info) else {
            return refuse("the parts of the encrypted file do not fit it");
        };
        parts.retain(|(_, part)| part.start < range.end && range.start < part.end);
        let stored = self.stored.clone();
        let pieces = stream::iter(parts).flat_map(move |(number, part)| {
            let wanted =
                range.start.saturating_sub(part.start)..range.end.min(part.end) - part.start;
            read_part(&*stored, Sectors::new(&key, number), part, wanted)
        });
        until_error(pieces.boxed())
    }
}

/// `wanted` counts from the start of the part.
fn read_part(
    stored: &dyn RangeSource,
    cipher: Sectors,
    part: Range<u64>,
    wanted: Range<u64>,
) -> ByteStream {
    let (mut at, end) = (
        wanted.start / SECTOR * SECTOR,
        wanted.end.next_multiple_of(SECTOR).min(part.end - part.start),
    );
    let mut pending = BytesMut::new();
    let pieces = stored.read(part.start + at..part.start + end).map_ok(move |piece| {
        pending.extend_from_slice(&piece);
        let is_last = at + pending.len() as u64 == end;
        let mut bytes = pending.split_to(if is_last {
            pending.len()
        } else {
            pending.len() / SECTOR_BYTES * SECTOR_BYTES
        });
        cipher.decrypt(at, &mut bytes);
        let [from, to] = [wanted.start, wanted.end]
            .map(|it| it.saturating_sub(at).min(bytes.len() as u64) as usize);
        at += bytes.len() as u64;
        let mut first = bytes.freeze().slice(from..to);
        let rest = first.split_off(first.len().min(PIECE_BYTES_MAX));
        stream::iter([first, rest].into_iter().filter(|it| !it.is_empty()).map(Ok))
    });
    pieces.try_flatten().boxed()
}
