//! Finding out which backups could be restored, without a cluster.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::{StreamExt, stream};
use onefold_files_api::image::BucketEntry;
use onefold_image::pages::Entries;
use onefold_image::{Blob, ImageError, Part};

use crate::index::{Index, Number, cover};
use crate::listing::Listings;
use crate::lock::Lock;
use crate::piece::PackId;
use crate::repository::{BACKUPS, DAMAGED, Packs};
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
        let mut names = self.names(BACKUPS).await?;
        names.retain(|name| only.is_none_or(|only| only == *name));
        // After the heads, so that the packs of each are among them.
        let packs = self.readable_packs().await?;
        let (read, damaged) = Default::default();
        let newest = names.last().copied();
        let mut verifier =
            Verifier { repository: self, meter, depth, packs, newest, read, damaged };
        let mut verdicts = Vec::new();
        for name in names {
            let judged = async { verifier.judge(&self.head(BACKUPS, name).await?).await };
            match judged.await {
                Err(Error::NoBackup(_)) => {}
                Err(error @ (Error::Store { .. } | Error::Image(ImageError::Source(_)))) => {
                    return Err(error);
                }
                judged => verdicts.push(Verdict { name, problem: judged.err() }),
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
            self.read_new(&index).await?;
        }
        for piece in index.pieces.all() {
            self.packs.check(piece)?;
            if let Some(problem) = self.damaged.get(&(piece.pack, piece.offset)) {
                return Err(Error::damaged(piece.pack.object(), problem));
            }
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
                bytes += version.content.size();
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
    async fn read_new(&mut self, index: &Index) -> Result<(), Error> {
        let Self { repository, meter, read, damaged, .. } = self;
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
                (number, piece, repository.read(piece).await)
            })
            .buffered(PIECES_AT_ONCE);
        while let Some((number, piece, plain)) = pieces.next().await {
            match (plain, parts.get(&number)) {
                (Err(Error::Damaged { problem, .. }), _) => {
                    damaged.insert((piece.pack, piece.offset), problem);
                }
                (Err(error), _) => return Err(error),
                (Ok(page), Some(part)) => {
                    let blobs = (repository.blobs_of)(part, &page)?;
                    if !blobs.iter().all(|blob| cover(&index.blobs, *blob).is_some()) {
                        return Err(Error::damaged(part.to_string(), "lacks the data of a file"));
                    }
                }
                (Ok(_), None) => {}
            }
            read.insert((piece.pack, piece.offset));
        }
        Ok(())
    }
}
