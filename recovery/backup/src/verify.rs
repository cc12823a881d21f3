//! Finding out which backups could be restored, without a cluster.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::{StreamExt, stream};
use onefold_files_api::image::BucketEntry;
use onefold_image::pages::Entries;
use onefold_image::{Blob, ImageError, Missing, Part};

use crate::index::{Index, Number, cover};
use crate::listing::Listings;
use crate::lock::Lock;
use crate::piece::{Digest, PackId, Piece};
use crate::repository::{BACKUPS, DAMAGED, Packs, SPARES};
use crate::restore::NEVER_STORED;
use crate::{Backup, BackupName, Error, Meter, Repository};

const PIECES_AT_ONCE: usize = 8;

/// How closely backups are looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Heads and indexes are read; packs have to be there, and long enough.
    Packs,
    /// Every piece is read and compared with its digest, once for all backups that share it.
    Bytes,
}

/// What was found of a backup.
#[derive(Debug)]
pub struct Verdict {
    /// Which one.
    pub name: BackupName,
    /// The first thing that is wrong with it; none if it is whole.
    pub problem: Option<Error>,
    /// What a restore would leave out, as far as that can be told.
    pub missing: Missing,
}

struct Verifier<'a> {
    repository: &'a Repository,
    meter: &'a Meter,
    depth: Depth,
    packs: Packs,
    /// The last of the backups that are judged.
    newest: Option<BackupName>,
    /// Pieces that were read, by pack and offset.
    read: BTreeSet<(PackId, u32)>,
    /// Those of them that are damaged.
    damaged: BTreeMap<(PackId, u32), &'static str>,
    /// The damaged pieces that a restore reads all the same.
    recoverable: BTreeSet<(PackId, u32)>,
    /// The pieces whose spares were read.
    spares_read: BTreeSet<Digest>,
}

impl Repository {
    /// Judges one backup or all, oldest first. Packs with damage are noted, so that the next backup
    /// stores their content anew.
    ///
    /// # Errors
    /// When there is no such backup, or the target fails.
    pub async fn verify(
        &self,
        only: Option<BackupName>,
        depth: Depth,
        meter: &Meter,
    ) -> Result<Vec<Verdict>, Error> {
        let _lock = Lock::for_reading(self).await;
        let mut names = self.backup_names().await?;
        names.retain(|name| only.is_none_or(|only| only == *name));
        // After the heads, so that the packs of each are among them.
        let packs = self.readable_packs().await?;
        let newest = names.last().copied();
        let mut verifier = Verifier {
            repository: self,
            meter,
            depth,
            packs,
            newest,
            read: BTreeSet::new(),
            damaged: BTreeMap::new(),
            recoverable: BTreeSet::new(),
            spares_read: BTreeSet::new(),
        };
        let mut verdicts = Vec::new();
        for name in names {
            let judged = async {
                match self.head(BACKUPS, name).await {
                    Err(Error::NoBackup(_)) => {
                        // Without its spare too, it was pruned since the listing.
                        self.head(SPARES, name).await?;
                        Err(Error::damaged(format!("{BACKUPS}/{name}"), "is missing"))
                    }
                    head => verifier.judge(&head?).await,
                }
            };
            match judged.await {
                Err(Error::NoBackup(_)) => {}
                Err(error @ (Error::Store { .. } | Error::Image(ImageError::Source(_)))) => {
                    return Err(error);
                }
                Ok(()) => {
                    verdicts.push(Verdict { name, problem: None, missing: Missing::default() })
                }
                Err(problem) => {
                    let mut missing = Missing::default();
                    if let Err(error) = verifier.name_missing(name, &mut missing).await {
                        tracing::debug!("not all that backup {name} has lost is named: {error}");
                    }
                    // Many backups may share the damage, so only the newest names all of it.
                    if Some(name) != newest {
                        missing = missing.abridged();
                    }
                    verdicts.push(Verdict { name, problem: Some(problem), missing });
                }
            }
        }
        for pack in verifier.damaged.keys().map(|(pack, _)| pack).collect::<BTreeSet<_>>() {
            if let Err(error) = self.put(&format!("{DAMAGED}/{pack}"), Bytes::new()).await {
                tracing::error!("{error}; make the next backup with --full");
            }
        }
        if verdicts.is_empty() {
            let which = only.map_or("whole backup yet".into(), |name| format!("backup {name}"));
            return Err(Error::NoBackup(which));
        }
        Ok(verdicts)
    }
}

impl Verifier<'_> {
    async fn judge(&mut self, backup: &Backup) -> Result<(), Error> {
        let index = Index::of(self.repository, backup).await;
        if index.as_ref().is_err_and(Error::is_damage) {
            self.note_damaged_index(backup).await;
        }
        let index = index?;
        if self.depth == Depth::Bytes {
            self.read_new(&index, backup.missing.is_empty()).await?;
        }
        for piece in index.pieces.all() {
            self.check(piece)?;
        }
        if self.depth == Depth::Bytes
            && let Err(error) =
                self.repository.repair_spares(backup, &index, &mut self.spares_read).await
        {
            tracing::error!(
                "the second copies of backup {} are not repaired: {error}",
                backup.name
            );
        }
        if !backup.missing.is_empty() {
            return Err(Error::damaged(
                format!("backup {}", backup.name),
                "lacks files that the cluster could not read",
            ));
        }
        match backup.image.parts().into_iter().find(|part| !index.pages.contains_key(part)) {
            Some(part) => Err(Error::damaged(part.to_string(), "is missing")),
            // This reads the listings again, which is too much for every backup of a chain.
            None if self.depth == Depth::Bytes && self.newest == Some(backup.name) => {
                self.check_layers(backup, &index).await
            }
            None => Ok(()),
        }
    }

    fn check(&self, piece: &Piece) -> Result<(), Error> {
        self.packs.check(piece)?;
        let problem = self.damaged.get(&(piece.pack, piece.offset));
        problem.map_or(Ok(()), |problem| Err(Error::damaged(piece.pack.object(), problem)))
    }

    /// Goes from the damaged pieces to the names of what lies in them.
    async fn name_missing(&mut self, name: BackupName, missing: &mut Missing) -> Result<(), Error> {
        let repository = &self.repository.recovering();
        let backup = repository.head_or_spare(name).await?;
        missing.append(backup.uncopied.clone());
        let index = &Index::of(repository, &backup).await?;
        if self.depth == Depth::Bytes {
            // Damage to the head or the index may have ended the first look early.
            self.read_new(index, false).await?;
        }
        let why_lost = |blob: Blob| {
            let Some(spans) = cover(&index.blobs, blob) else {
                return Some(NEVER_STORED.to_owned());
            };
            let pieces = spans.iter().map(|(_, place)| index.pieces.get(place.piece));
            let mut suspects =
                pieces.filter(|piece| !self.recoverable.contains(&(piece.pack, piece.offset)));
            suspects.find_map(|piece| self.check(&piece).err()).map(|error| error.to_string())
        };
        let listings = Listings { repository, index, meter: self.meter };
        for (part, pages) in &index.pages {
            if let Part::Bucket(bucket) = part {
                listings.add_lost_files(bucket, &why_lost, missing).await?;
                continue;
            }
            for page in pages {
                let piece = index.pieces.get(*page);
                if self.check(&piece).is_err()
                    && let Err(error) = repository.read(piece).await
                {
                    missing.add(part.to_string(), error.to_string());
                    break;
                }
            }
        }
        Ok(())
    }

    /// Backups with layers pass pieces of an index on without reading them, unless their pack is noted.
    async fn note_damaged_index(&mut self, backup: &Backup) {
        for &piece in backup.index.iter().filter(|_| backup.chain.is_some()) {
            // A pack that is missing or archived shows in every listing.
            if self.packs.check(&piece).is_ok()
                && let Err(Error::Damaged { problem, .. }) = self.repository.read(piece).await
            {
                self.damaged.insert((piece.pack, piece.offset), problem);
            }
        }
    }

    /// Merges each bucket's layers as a restore does. They must add up to the totals that the cluster had.
    async fn check_layers(&self, backup: &Backup, index: &Index) -> Result<(), Error> {
        let listings = Listings { repository: self.repository, index, meter: self.meter };
        for bucket in &backup.image.buckets {
            let part = Part::Bucket(bucket.name.clone());
            if !index.layers.contains_key(&part) {
                continue;
            }
            let mut entries = Entries::new(listings.pages(&part));
            let mut files = 0;
            let mut bytes = 0;
            let mut has_data = true;
            while let Some(entry) = entries.take().await? {
                let BucketEntry::Version(version) = entry else { continue };
                files += u64::from(version.info.is_some());
                bytes += version.info.as_ref().map_or(0, |info| info.size);
                let mut blobs = version.content.extents.into_iter().flat_map(Blob::all_of);
                has_data &= blobs.all(|blob| cover(&index.blobs, blob).is_some());
            }
            if !has_data || files != bucket.files || bytes != bucket.bytes {
                let problem = "is incomplete; make the next backup with --full";
                return Err(Error::damaged(part.to_string(), problem));
            }
        }
        Ok(())
    }

    /// Goes on beyond damage, so that one run notes all of it.
    async fn read_new(&mut self, index: &Index, has_all_files: bool) -> Result<(), Error> {
        let Self { repository, meter, read, damaged, recoverable, .. } = self;
        let (repository, meter) = (*repository, *meter);
        let mut parts: BTreeMap<Number, &Part> = BTreeMap::new();
        for (part, pages) in &index.pages {
            let layered =
                index.layers.get(part).into_iter().flatten().flat_map(|layer| &layer.pages);
            parts.extend(pages.iter().chain(layered).map(|page| (*page, part)));
        }
        let mut new: Vec<_> = (0..).zip(index.pieces.all().iter().copied()).collect();
        new.retain(|(_, piece)| !read.contains(&(piece.pack, piece.offset)));
        meter.begin(new.iter().map(|(_, piece)| u64::from(piece.plain_bytes)).sum());
        let mut pieces = stream::iter(new)
            .map(|(number, piece)| async move {
                meter.pass(piece.plain_bytes.into()).await;
                (number, piece, repository.read_with_parity(piece).await)
            })
            .buffered(PIECES_AT_ONCE);
        while let Some((number, piece, plain)) = pieces.next().await {
            match (plain, parts.get(&number)) {
                (Err(Error::Damaged { problem, .. }), _) => {
                    damaged.insert((piece.pack, piece.offset), problem);
                    if repository.recovering().read(piece).await.is_ok() {
                        recoverable.insert((piece.pack, piece.offset));
                    }
                }
                (Err(error), _) => return Err(error),
                (Ok(page), Some(part)) if has_all_files => {
                    let blobs = (repository.blobs_of)(part, &page)?;
                    if !blobs.iter().all(|blob| cover(&index.blobs, *blob).is_some()) {
                        return Err(Error::damaged(part.to_string(), "lacks the data of a file"));
                    }
                }
                (Ok(_), _) => {}
            }
            read.insert((piece.pack, piece.offset));
        }
        Ok(())
    }
}
