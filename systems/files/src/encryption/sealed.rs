//! Sealing and reading the [sectors](onefold_files_api::sectors) of a file that changes in place.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, future, stream};
use onefold_cipher::Key;
use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_files_api::sectors::{
    self, SEAL_BYTES, SEALED_SECTOR_BYTES, SECTOR_BYTES, sector_start, stored_size,
};
use onefold_files_api::{Attributes, FilesError};

use super::FileKey;
use crate::streams::{ByteStream, RangeSource};

const _: () = assert!(SECTOR_BYTES == onefold_cipher::SECTOR_BYTES as u64);
const _: () = assert!(SEAL_BYTES == onefold_cipher::SEAL_BYTES as u64);

/// The key of a file of sealed sectors, as a mount has it.
#[derive(Clone, Debug)]
pub struct SealingKey {
    key: FileKey,
    id: u64,
}

impl SealingKey {
    /// For a new file.
    pub fn random() -> Self {
        let key = FileKey::create(&mut Attributes::default(), None);
        Self { id: key.id(), key }
    }

    /// That of an opened file, if the file has sealed sectors and no client's key wraps it.
    pub fn of(attributes: &Attributes) -> Option<Self> {
        let id = sectors::key_id(attributes)?;
        Some(Self { key: FileKey::of(attributes, None)?, id })
    }

    /// Tells it from the other keys that a file has had.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Those of a file under it.
    pub fn attributes(&self) -> Attributes {
        let mut attributes = Attributes::default();
        self.key.keep(&mut attributes, None);
        attributes.complete([sectors::layout_header(self.id)]);
        attributes
    }

    /// Seals sectors, of which only the last may be short.
    pub fn seal(&self, plain: &[u8]) -> Bytes {
        self.key.seal(plain)
    }
}

impl FileKey {
    /// A number that names it, and tells nothing of it.
    pub(crate) fn id(&self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.key.derive("id", &[]);
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }

    /// Seals sectors, of which only the last may be short.
    pub(crate) fn seal(&self, plain: &[u8]) -> Bytes {
        self.key.seal_sectors(plain).into()
    }
}

/// The plain bytes of a range within a file of this size.
pub(super) fn read(
    stored: &dyn RangeSource,
    key: Key,
    size: u64,
    wanted: Range<u64>,
) -> ByteStream {
    let mut at = sector_start(wanted.start);
    let end = stored_size(wanted.end.next_multiple_of(SECTOR_BYTES).min(size));
    let mut pending = BytesMut::new();
    let pieces = stored.read(stored_size(at)..end).and_then(move |piece| {
        pending.extend_from_slice(&piece);
        let is_last = stored_size(at) + pending.len() as u64 == end;
        let rest = if is_last { 0 } else { pending.len() % SEALED_SECTOR_BYTES as usize };
        let Some(plain) = key.open_sectors(&pending.split_to(pending.len() - rest)) else {
            let reason =
                "a sector of the encrypted file does not open with its key; restore the file";
            return future::err(FilesError::Invalid { reason: reason.to_owned() });
        };
        let within = |offset: u64| offset.saturating_sub(at).min(plain.len() as u64) as usize;
        let part = within(wanted.start)..within(wanted.end);
        at += plain.len() as u64;
        let mut first = Bytes::from(plain).slice(part);
        let second = first.split_off(first.len().min(PIECE_BYTES_MAX));
        future::ok(stream::iter(
            [first, second].into_iter().filter(|bytes| !bytes.is_empty()).map(Ok),
        ))
    });
    pieces.try_flatten().boxed()
}
