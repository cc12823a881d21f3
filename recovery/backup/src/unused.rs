//! Finding the packs of file data that backups with layers list, although no backup has a file in them.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use onefold_files_api::image::BucketEntry;
use onefold_image::changes::Scopes;
use onefold_image::pages::decode;
use onefold_image::{Blob, Part};

use crate::index::Entry;
use crate::outline::entries_of;
use crate::piece::{PackId, Piece};
use crate::{Backup, Error, Repository};

const PAGES_AHEAD: usize = 8;

/// A bucket's whole listing, which has no scopes, or one of its layers.
#[derive(Default)]
struct Listing {
    scopes: Vec<Piece>,
    pages: Vec<Piece>,
}

/// The pages of scopes of all layers over a listing.
type Mask = Vec<Piece>;

/// The indexes of all backups. What they share is read once.
#[derive(Default)]
pub(crate) struct Survey {
    /// Of each piece of an index, without their blobs.
    entries: BTreeMap<Piece, Vec<Entry>>,
    /// The packs in which no file has been found so far.
    pub(crate) unused: BTreeSet<PackId>,
    /// What these hold. Equal blobs of different clusters can only keep a pack longer.
    blobs: BTreeMap<Blob, Vec<PackId>>,
    longest_blob_bytes: u32,
}

impl Survey {
    pub(crate) async fn of(repository: &Repository, backups: &[Backup]) -> Result<Self, Error> {
        let mut survey = Self::default();
        let mut needed = BTreeSet::new();
        let (layered, whole): (Vec<_>, Vec<_>) =
            backups.iter().partition(|backup| backup.has_layers);
        // Those without layers come first, since they need all that they list.
        for backup in whole.iter().chain(&layered) {
            survey.read_index(repository, backup, &mut needed).await?;
        }
        survey.unused.retain(|pack| !needed.contains(pack));
        let mut listings = Vec::from_iter(survey.masks(&layered));
        // Layers mostly account for all packs in question, and whole listings then stay unread.
        listings.sort_by_key(|(pages, _)| pages.len());
        for (pages, masks) in listings {
            if !survey.unused.is_empty() {
                survey.read_listing(repository, pages, masks).await?;
            }
        }
        Ok(survey)
    }

    /// What a piece of a surveyed index refers to.
    pub(crate) fn references(&self, piece: &Piece) -> Vec<Piece> {
        self.entries[piece].iter().filter_map(Entry::piece).copied().collect()
    }

    async fn read_index(
        &mut self,
        repository: &Repository,
        backup: &Backup,
        needed: &mut BTreeSet<PackId>,
    ) -> Result<(), Error> {
        for &own in &backup.index {
            if self.entries.contains_key(&own) {
                continue;
            }
            needed.insert(own.pack);
            let mut entries = entries_of(repository, own).await?;
            for entry in &mut entries {
                let Some(&Piece { pack, .. }) = entry.piece() else { continue };
                let blobs = match entry {
                    Entry::Data(_, blobs) => std::mem::take(blobs),
                    _ => Vec::new(),
                };
                if !backup.has_layers || blobs.is_empty() || needed.contains(&pack) {
                    needed.insert(pack);
                    continue;
                }
                self.unused.insert(pack);
                for (blob, _) in blobs {
                    self.longest_blob_bytes = self.longest_blob_bytes.max(blob.length);
                    let packs = self.blobs.entry(blob).or_default();
                    if !packs.contains(&pack) {
                        packs.push(pack);
                    }
                }
            }
            self.entries.insert(own, entries);
        }
        Ok(())
    }

    /// The pages of each listing, and what lies over it in each backup that has it.
    fn masks(&self, backups: &[&Backup]) -> BTreeMap<Vec<Piece>, BTreeSet<Mask>> {
        let mut masks: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for backup in backups {
            let mut listing = Listing::default();
            let mut mask = Mask::new();
            let mut of_part = Vec::new();
            // Backwards, so that each layer comes before those that it masks.
            for entry in backup.index.iter().flat_map(|piece| &self.entries[piece]).rev() {
                match entry {
                    Entry::Page(page) => listing.pages.push(*page),
                    Entry::Scopes(page) => listing.scopes.push(*page),
                    Entry::Layer | Entry::Part(_) => {
                        let Listing { scopes, pages } = std::mem::take(&mut listing);
                        of_part.push((pages, mask.clone()));
                        mask.extend(scopes);
                    }
                    Entry::Data(..) => {}
                }
                let Entry::Part(part) = entry else { continue };
                mask.clear();
                for (pages, mask) in of_part.drain(..) {
                    if matches!(part, Part::Bucket(_)) {
                        masks.entry(pages).or_default().insert(mask);
                    }
                }
            }
        }
        masks
    }

    /// Keeps the packs of the files that at least one mask leaves visible.
    async fn read_listing(
        &mut self,
        repository: &Repository,
        pages: Vec<Piece>,
        masks: BTreeSet<Mask>,
    ) -> Result<(), Error> {
        let scope_pages = BTreeSet::from_iter(masks.iter().flatten().copied());
        let mut scopes = BTreeMap::new();
        for page in scope_pages {
            let plain = repository.read(page).await?;
            scopes.insert(page, Scopes::new(Vec::from(decode(&plain)?)));
        }
        let mut pages = stream::iter(pages).map(|page| repository.read(page)).buffered(PAGES_AHEAD);
        while !self.unused.is_empty()
            && let Some(page) = pages.try_next().await?
        {
            for entry in decode(&page)? {
                let BucketEntry::Version(version) = entry else { continue };
                let hides = |page: &Piece| scopes[page].contains(&version.slot.key);
                if masks.iter().all(|mask| mask.iter().any(hides)) {
                    continue;
                }
                for blob in version.content.extents.into_iter().flat_map(Blob::all_of) {
                    self.keep(blob);
                }
            }
        }
        Ok(())
    }

    /// Keeps every pack that has a byte of a blob, which may be stored in other spans than a file names.
    fn keep(&mut self, blob: Blob) {
        let end_of = |blob: &Blob| blob.offset.saturating_add(blob.length);
        let at = |offset| Blob { offset, length: 0, ..blob };
        let near = at(blob.offset.saturating_sub(self.longest_blob_bytes))..=at(end_of(&blob));
        let overlapping = self.blobs.extract_if(near, |stored, _| end_of(stored) > blob.offset);
        for pack in overlapping.flat_map(|(_, packs)| packs) {
            self.unused.remove(&pack);
        }
    }
}
