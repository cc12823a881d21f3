//! The parts of a large index that a backup with layers passes on to its own without reading them.
//!
//! They are whole pieces of the index: those that list the pages of a bucket's whole listing, and those that list
//! blobs. The outline has all that the next backup needs to know of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use onefold_image::{Blob, Part};
use serde::{Deserialize, Serialize};

use crate::index::{Entry, Index, Place, cover};
use crate::pack::Packer;
use crate::piece::{PIECE_BYTES_MAX, PackId, Piece};
use crate::repository::{DAMAGED, Packs};
use crate::{Backup, Error, Repository};

/// Fewer pages of a listing, and fewer blobs, are read and written again by every backup.
const PAGES_MIN: usize = if cfg!(test) { 1 } else { 256 };
const BLOBS_MIN: usize = if cfg!(test) { 16 } else { 8192 };

/// Chunks whose stored ends are noted. Only the newest ones still grow.
const ENDS_MAX: usize = if cfg!(test) { 8 } else { 4096 };

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Outline {
    listings: BTreeMap<Part, Listing>,
    /// The oldest first.
    runs: Vec<BlobRun>,
    /// Every pack that these pieces lie in or refer to, and how long it has to be.
    packs: BTreeMap<PackId, u64>,
    /// For the newest chunks in the runs, where their last blob ends.
    ends: BTreeMap<u64, u32>,
    /// Of the blobs in the runs.
    blob_bytes: u64,
}

/// Pieces with nothing but the pages of one whole listing.
#[derive(Clone, Serialize, Deserialize)]
struct Listing {
    pieces: Vec<Piece>,
    page_bytes: u64,
}

/// A piece with nothing but blobs.
#[derive(Clone, Serialize, Deserialize)]
struct BlobRun {
    piece: Piece,
    chunks: RangeInclusive<u64>,
}

impl Outline {
    /// That of a backup, and the rest of its index. Nothing if it has none.
    pub(crate) async fn of(
        repository: &Repository,
        backup: &Backup,
    ) -> Result<Option<(Self, Index)>, Error> {
        let Some(piece) = backup.chain.as_ref().and_then(|chain| chain.outline) else {
            return Ok(None);
        };
        let outline: Self = postcard::from_bytes(&repository.read(piece).await?)
            .map_err(|_| Error::damaged(piece.pack.object(), "has a malformed outline"))?;
        let listed = outline.listings.values().flat_map(|listing| &listing.pieces);
        let outlined = BTreeSet::from_iter(listed.chain(outline.runs.iter().map(|run| &run.piece)));
        let mut rest = backup.clone();
        rest.index.retain(|piece| !outlined.contains(piece));
        let index = Index::of(repository, &rest).await?;
        Ok(Some((outline, index)))
    }

    /// The bytes of its pages and blobs.
    pub(crate) fn bytes(&self) -> u64 {
        self.blob_bytes + self.listings.values().map(|listing| listing.page_bytes).sum::<u64>()
    }

    pub(crate) fn check(&self, packs: &Packs) -> Result<(), Error> {
        self.packs.iter().try_for_each(|(pack, end)| packs.check_end(*pack, *end))
    }

    pub(crate) fn needs(&self, pack: &PackId) -> bool {
        self.packs.contains_key(pack)
    }

    /// Gives up the listings that are not kept, and tells `index` their pages, which new listings may share.
    pub(crate) async fn keep_listings(
        &mut self,
        repository: &Repository,
        index: &mut Index,
        is_kept: impl Fn(&Part) -> bool,
    ) -> Result<(), Error> {
        let dropped = Vec::from_iter(self.listings.extract_if(.., |part, _| !is_kept(part)));
        for piece in dropped.into_iter().flat_map(|(_, listing)| listing.pieces) {
            for entry in entries_of(repository, piece).await? {
                if let Entry::Page(page) = entry {
                    index.pieces.add(page);
                }
            }
        }
        Ok(())
    }

    /// Moves what is large out of an index, into pieces of its own.
    pub(crate) async fn take_from(
        &mut self,
        index: &mut Index,
        packer: &mut Packer,
        has_journal: impl Fn(&Part) -> bool,
    ) -> Result<(), Error> {
        for (part, pages) in &mut index.pages {
            if pages.len() < PAGES_MIN || !has_journal(part) {
                continue;
            }
            let pages = Vec::from_iter(pages.drain(..).map(|page| index.pieces.get(page)));
            let page_bytes = pages.iter().map(|page| u64::from(page.plain_bytes)).sum();
            let entries = Vec::from_iter(pages.into_iter().map(Entry::Page));
            let written = packer.add_entries(&mut index.pieces, &entries).await?;
            self.note_packs(&written);
            let pieces = written.into_iter().map(|(piece, _)| piece).collect();
            self.listings.insert(part.clone(), Listing { pieces, page_bytes });
        }
        if index.blobs.len() < BLOBS_MIN {
            return Ok(());
        }
        let entries = index.data_entries();
        let written = packer.add_entries(&mut index.pieces, &entries).await?;
        self.note_packs(&written);
        for (piece, entries) in written {
            let chunks = || entries.iter().flat_map(Entry::blobs).map(|(blob, _)| blob.chunk);
            let chunks = chunks().min().unwrap_or_default()..=chunks().max().unwrap_or_default();
            self.runs.push(BlobRun { piece, chunks });
        }
        for blob in std::mem::take(&mut index.blobs).into_keys() {
            self.blob_bytes += u64::from(blob.length);
            let end = self.ends.entry(blob.chunk).or_default();
            *end = (blob.offset + blob.length).max(*end);
            if self.ends.len() > ENDS_MAX {
                self.ends.pop_first();
            }
        }
        Ok(())
    }

    fn note_packs(&mut self, written: &[(Piece, &[Entry])]) {
        for (own, entries) in written {
            for piece in entries.iter().filter_map(Entry::piece).chain([own]) {
                let end = self.packs.entry(piece.pack).or_default();
                *end = piece.end().max(*end);
            }
        }
    }

    /// Writes the rest of an index around the outlined pieces. Answers all pieces in their order, and the outline's
    /// own unless it is empty or too large.
    pub(crate) async fn write(
        &self,
        index: &mut Index,
        packer: &mut Packer,
    ) -> Result<(Vec<Piece>, Option<Piece>), Error> {
        let mut pieces = Vec::new();
        let mut entries = Vec::new();
        for entry in index.part_entries() {
            let listing =
                if let Entry::Part(part) = &entry { self.listings.get(part) } else { None };
            entries.push(entry);
            if let Some(listing) = listing {
                let written = packer.add_entries(&mut index.pieces, &entries).await?;
                pieces.extend(written.into_iter().map(|(piece, _)| piece));
                pieces.extend(&listing.pieces);
                entries.clear();
            }
        }
        entries.append(&mut index.data_entries());
        let plain = postcard::to_allocvec(self).expect("a Vec takes everything");
        let mut own = None;
        if !self.packs.is_empty() && plain.len() <= PIECE_BYTES_MAX {
            let number = packer.add(&mut index.pieces, plain.into()).await?;
            own = Some(index.pieces.get(number));
            // So that pruning keeps it, and verifying reads it.
            entries.push(Entry::Data(index.pieces.get(number), Vec::new()));
        }
        let written = packer.add_entries(&mut index.pieces, &entries).await?;
        pieces.extend(written.into_iter().map(|(piece, _)| piece));
        pieces.extend(self.runs.iter().map(|run| run.piece));
        Ok((pieces, own))
    }

    /// Whether a blob reaches beyond all that the runs have of its chunk.
    fn surely_lacks(&self, blob: Blob) -> bool {
        let oldest = self.ends.keys().next().filter(|_| self.ends.len() == ENDS_MAX);
        let end = self.ends.get(&blob.chunk).copied().unwrap_or_default();
        oldest.is_none_or(|oldest| blob.chunk >= *oldest) && blob.offset + blob.length > end
    }
}

async fn entries_of(repository: &Repository, piece: Piece) -> Result<Vec<Entry>, Error> {
    let entries = onefold_image::pages::decode(&repository.read(piece).await?);
    Ok(entries.map_err(|_| Error::damaged(piece.pack.object(), "has a malformed index"))?.into())
}

/// Looks for the blobs of renamed, copied or otherwise amended files in the runs of an outline.
#[derive(Default)]
pub(crate) struct RunSearch {
    /// The places of the runs that were read, and their blobs.
    read: BTreeSet<usize>,
    blobs: BTreeMap<Blob, Place>,
}

impl RunSearch {
    /// Where the bytes of a blob are stored, if anywhere. Its pieces get numbers in `index`.
    pub(crate) async fn find(
        &mut self,
        repository: &Repository,
        outline: &Outline,
        index: &mut Index,
        blob: Blob,
    ) -> Result<Option<Vec<(Blob, Place)>>, Error> {
        if outline.surely_lacks(blob) {
            return Ok(None);
        }
        let mut runs = outline.runs.iter().enumerate().rev();
        loop {
            if let Some(spans) = cover(&self.blobs, blob) {
                return Ok(Some(spans));
            }
            let unread =
                runs.find(|(at, run)| run.chunks.contains(&blob.chunk) && self.read.insert(*at));
            let Some((_, run)) = unread else { return Ok(None) };
            let entries = entries_of(repository, run.piece).await;
            if entries.as_ref().is_err_and(Error::is_damage) {
                // The next attempt then does without the outline.
                repository.put(&format!("{DAMAGED}/{}", run.piece.pack), Bytes::new()).await?;
            }
            for entry in entries? {
                let Some(piece) = entry.piece() else { continue };
                let piece = index.pieces.add(*piece);
                for &(blob, offset) in entry.blobs() {
                    self.blobs.insert(blob, Place { piece, offset });
                }
            }
        }
    }
}
