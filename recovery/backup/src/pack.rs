//! Gathering pieces into packs, and writing those while the next one fills.

use bytes::Bytes;
use onefold_image::Blob;
use onefold_worker::{blocking, boxed};
use tokio::task::JoinSet;

use crate::index::{Entry, Number, Pieces};
use crate::piece::{Digest, PIECE_BYTES_MAX, PackId, Piece};
use crate::{Error, Repository, parity};

/// A pack ends with the piece that takes it beyond this.
const PACK_BYTES: usize = 8 << 20;
/// A piece of an index ends after one entry in 256, by content, or beyond this.
const INDEX_PIECE_BYTES: usize = 1 << 20;
const WRITES_AT_ONCE: usize = 4;

/// What is stored beside a piece.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redundancy {
    None,
    Parity,
}

impl Redundancy {
    /// Damage to a single blob costs no other file, so large files take no further room.
    pub(crate) fn for_blobs(blobs: &[Blob]) -> Self {
        if blobs.len() > 1 { Self::Parity } else { Self::None }
    }
}

/// After an error, nothing that it was given may be referred to.
pub(crate) struct Packer {
    repository: Repository,
    id: PackId,
    pack: Vec<u8>,
    writes: JoinSet<Result<(), Error>>,
    pub(crate) stored_bytes: u64,
}

impl Packer {
    pub(crate) fn new(repository: &Repository) -> Self {
        let (repository, id) = (repository.clone(), PackId::random());
        Self { repository, id, pack: Vec::new(), writes: JoinSet::new(), stored_bytes: 0 }
    }

    /// Stores a page or a stretch of an index, unless `pieces` has it.
    pub(crate) async fn add(&mut self, pieces: &mut Pieces, plain: Bytes) -> Result<Number, Error> {
        self.add_with(pieces, plain, Redundancy::Parity).await
    }

    /// Stores bytes, unless `pieces` has them.
    pub(crate) async fn add_with(
        &mut self,
        pieces: &mut Pieces,
        plain: Bytes,
        redundancy: Redundancy,
    ) -> Result<Number, Error> {
        if plain.len() > PIECE_BYTES_MAX {
            let reason = format!("the cluster sent a page of {} bytes", plain.len());
            return Err(onefold_image::ImageError::Damaged(reason).into());
        }
        let (codec, bytes) = (self.repository.codec.clone(), plain.clone());
        let digest = blocking(move || codec.digest(&bytes)).await;
        self.add_digested(pieces, digest, plain, redundancy).await
    }

    /// The same for bytes whose digest is known.
    pub(crate) async fn add_digested(
        &mut self,
        pieces: &mut Pieces,
        digest: Digest,
        plain: Bytes,
        redundancy: Redundancy,
    ) -> Result<Number, Error> {
        if let Some(number) = pieces.find(&digest) {
            return Ok(number);
        }
        let (codec, plain_bytes) = (self.repository.codec.clone(), plain.len() as u32);
        let stored = blocking(move || codec.encode(&digest, &plain)).await;
        if redundancy == Redundancy::Parity {
            let stored = stored.clone();
            let parity = blocking(move || parity::encode(&stored)).await;
            self.pack.extend_from_slice(&parity);
        }
        let (offset, stored_bytes) = (self.pack.len() as u32, stored.len() as u32);
        let number = pieces.add(Piece { pack: self.id, offset, stored_bytes, plain_bytes, digest });
        self.pack.extend_from_slice(&stored);
        self.stored_bytes += u64::from(stored_bytes);
        if self.pack.len() >= PACK_BYTES {
            self.end_pack().await?;
        }
        Ok(number)
    }

    /// Stores a stretch of an index. Answers its pieces, each with its entries.
    pub(crate) async fn add_entries<'a>(
        &mut self,
        pieces: &mut Pieces,
        entries: &'a [Entry],
    ) -> Result<Vec<(Piece, &'a [Entry])>, Error> {
        let mut written = Vec::new();
        let mut encoded = Vec::new();
        let mut first = 0;
        for (at, entry) in entries.iter().enumerate() {
            encoded = postcard::to_extend(entry, encoded).expect("a Vec takes everything");
            let ends = entry.piece().is_some_and(|piece| piece.digest[0] == 0);
            if ends || encoded.len() >= INDEX_PIECE_BYTES || at + 1 == entries.len() {
                let number = self.add(pieces, std::mem::take(&mut encoded).into()).await?;
                written.push((pieces.get(number), &entries[first..=at]));
                first = at + 1;
            }
        }
        Ok(written)
    }

    /// Returns when all that was added is durable.
    pub(crate) async fn flush(&mut self) -> Result<(), Error> {
        if !self.pack.is_empty() {
            self.end_pack().await?;
        }
        self.wait_until(0).await
    }

    async fn end_pack(&mut self) -> Result<(), Error> {
        self.wait_until(WRITES_AT_ONCE - 1).await?;
        let (repository, pack) = (self.repository.clone(), std::mem::take(&mut self.pack));
        let object = std::mem::replace(&mut self.id, PackId::random()).object();
        self.writes.spawn(boxed(async move { repository.put(&object, pack.into()).await }));
        Ok(())
    }

    async fn wait_until(&mut self, writes_left: usize) -> Result<(), Error> {
        while self.writes.len() > writes_left
            && let Some(written) = self.writes.join_next().await
        {
            written.map_err(|error| Error::of_store("write", "a pack", error.into()))??;
        }
        Ok(())
    }
}
