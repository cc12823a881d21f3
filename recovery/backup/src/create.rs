//! Making a backup: what the one before holds is referred to, the rest is read and packed.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use onefold_image::changes::Positions;
use onefold_image::{Cluster, Image, ImageError, Manifest, Source};
use onefold_types::{ClusterId, Timestamp};

use crate::batch::Packers;
use crate::holds::{self, Predecessor};
use crate::index::Index;
use crate::layers::Layering;
use crate::listing::Listings;
use crate::lock::{Lock, Purpose};
use crate::outline::Outline;
use crate::piece::{PackId, Piece};
use crate::repository::{DAMAGED, PACKS, UNFINISHED};
use crate::writer::Writer;
use crate::{Backup, BackupName, Error, Meter, Repository, parity, take_over};

/// Checkpoints of earlier attempts that are looked at.
const CHECKPOINTS_MAX: usize = 8;
/// Images that are taken for one backup when the nodes that hold them go away.
const IMAGES_MAX: usize = 3;

/// How a backup is made.
#[derive(Clone, Copy, Debug, Default)]
pub struct CreateOptions {
    /// Read and store everything anew.
    pub is_full: bool,
    /// Go on although the newest backup is of another cluster.
    pub takes_over: bool,
    /// The time to name it after, in place of this machine's clock.
    pub time: Option<Timestamp>,
}

impl Repository {
    /// Backs a cluster up. When this returns, the backup is durable.
    /// It [names](Backup::missing) the files that the cluster could not read.
    ///
    /// # Errors
    /// When the cluster or the target fails, or the target is another cluster's. No backup is left then.
    pub async fn back_up(
        &self,
        cluster: &Cluster,
        options: CreateOptions,
        meter: &Meter,
    ) -> Result<Backup, Error> {
        self.back_up_with(cluster, options, meter, None).await
    }

    /// The same, and has others store the files' bytes.
    pub(crate) async fn back_up_with(
        &self,
        cluster: &Cluster,
        options: CreateOptions,
        meter: &Meter,
        packers: Option<&dyn Packers>,
    ) -> Result<Backup, Error> {
        let mut images = 0;
        loop {
            let mut image = Image::take(cluster).await?;
            if let Err(error) = image.mark().await {
                tracing::debug!("the next backup has to find its files by their names: {error}");
            }
            let created = self.create_with(&image, options, meter, packers).await;
            image.release().await;
            images += 1;
            match created {
                Err(Error::Image(ImageError::Lost(why))) if images < IMAGES_MAX => {
                    tracing::warn!("the backup begins again with a new image: {why}");
                }
                Err(error) => return Err(error),
                Ok(backup) => {
                    self.announce(cluster, &backup).await;
                    return Ok(backup);
                }
            }
        }
    }

    /// Refuses a cluster unless the newest backup is its own, or there is none.
    ///
    /// # Errors
    /// [`Error::OtherCluster`], and when the target fails.
    pub async fn check_owner(&self, cluster: ClusterId) -> Result<(), Error> {
        match self.newest().await?.map(|newest| newest.image.cluster) {
            Some(owner) if owner != cluster => Err(Error::OtherCluster(owner)),
            _ => Ok(()),
        }
    }

    /// The newest whose head is whole.
    pub(crate) async fn newest(&self) -> Result<Option<Backup>, Error> {
        for name in self.backup_names().await?.into_iter().rev() {
            match self.remaining_head(name).await {
                Err(Error::Damaged { .. } | Error::NoBackup(_)) => {}
                head => return head.map(Some),
            }
        }
        Ok(None)
    }

    /// Backs an image up that is at hand. When this returns, the backup is durable.
    ///
    /// # Errors
    /// As [`back_up`](Self::back_up).
    pub async fn create(
        &self,
        source: &dyn Source,
        options: CreateOptions,
        meter: &Meter,
    ) -> Result<Backup, Error> {
        self.create_with(source, options, meter, None).await
    }

    pub(crate) fn create_with<'a>(
        &'a self,
        source: &'a dyn Source,
        options: CreateOptions,
        meter: &'a Meter,
        packers: Option<&'a dyn Packers>,
    ) -> BoxFuture<'a, Result<Backup, Error>> {
        Box::pin(async move {
            let image = source.manifest();
            if !options.takes_over {
                self.check_owner(image.cluster).await?;
            }
            let lock = Lock::write(self, Purpose::Use).await?;
            let created = async {
                lock.wait_for_sweeps().await?;
                let mut checkpoints = self.names(UNFINISHED).await?;
                let names = self.backup_names().await?;
                let name = BackupName::after(names.last().copied(), options.time);
                let newest = self.newest().await?;
                let positions = match source.journals() {
                    Some(journals) => journals.positions().await,
                    None => Positions::new(),
                };
                let lineage = holds::lineage(newest.as_ref(), source).await?;
                let predecessor =
                    Predecessor::judge(newest.as_ref(), &names, source, &lineage).await?;
                let mut layering = Layering::whole(name, image, positions);
                let known = if options.is_full {
                    Index::default()
                } else {
                    self.known(newest, source, &checkpoints, &mut layering).await?
                };
                meter.begin(size(image));
                let writer = Writer::new(self, &lock, name, source, known, meter, packers);
                let backup = writer.run(layering, predecessor, lineage.watermarks).await?;
                checkpoints.push(name);
                for name in checkpoints {
                    if let Err(error) = self.delete(&format!("{UNFINISHED}/{name}")).await {
                        tracing::debug!("a checkpoint stays: {error}");
                    }
                }
                Ok(backup)
            };
            let created = created.await;
            lock.release().await;
            created
        })
    }

    /// As [`known`](Self::known), for a backup that can pass the large parts of the newest one's index on. Leaves
    /// `layering` as it is if this one cannot.
    async fn known_by_outline(
        &self,
        newest: &Backup,
        source: &dyn Source,
        layering: &mut Layering,
    ) -> Result<Option<Index>, Error> {
        let image = source.manifest();
        let Some((chain, journals)) = newest.chain.as_ref().zip(source.journals()) else {
            return Ok(None);
        };
        let Some((mut outline, mut known)) = Outline::of(self, newest).await? else {
            return Ok(None);
        };
        if !continues(source, newest).await? {
            return Ok(None);
        }
        let packs = self.packs(PACKS).await?;
        outline.check(&packs)?;
        known.pieces.all().iter().try_for_each(|piece| packs.check(piece))?;
        let used = BTreeSet::from_iter(known.pieces.all().iter().map(|piece| piece.pack));
        let damaged = self.packs(DAMAGED).await?;
        if damaged.sizes.keys().any(|pack| outline.needs(pack) || used.contains(pack)) {
            return Ok(None);
        }
        let mut continued = Layering {
            chain: layering.chain.clone(),
            buckets: BTreeMap::new(),
            outline: Outline::default(),
        };
        let listings = Listings { repository: self, index: &known, meter: &Meter::new(0) };
        continued.continue_from(chain, listings, image, journals).await;
        if continued.buckets.is_empty() {
            return Ok(None);
        }
        outline
            .keep_listings(self, &mut known, |part| continued.buckets.contains_key(part))
            .await?;
        *layering = Layering { outline, ..continued };
        Ok(Some(known))
    }

    /// What need not be stored again. Tells `layering` which listings need not be read again either.
    async fn known(
        &self,
        mut newest: Option<Backup>,
        source: &dyn Source,
        checkpoints: &[BackupName],
        layering: &mut Layering,
    ) -> Result<Index, Error> {
        if let Some(newest) = &mut newest {
            let oldest = self.backup_names().await?.first().copied().unwrap_or(newest.name);
            newest.chain.take_if(|chain| chain.outlives(oldest));
        }
        if let Some(newest) = newest.as_ref().filter(|_| checkpoints.is_empty()) {
            match self.known_by_outline(newest, source, layering).await {
                Ok(Some(known)) => return Ok(known),
                Err(error) if !error.is_damage() => return Err(error),
                // Reading all of the index finds out what can still be used.
                _ => {}
            }
        }
        let mut earlier = Vec::from_iter(newest);
        for name in &checkpoints[checkpoints.len().saturating_sub(CHECKPOINTS_MAX)..] {
            earlier.extend(self.head(UNFINISHED, *name).await.ok());
        }
        let mut known = Index::default();
        let unmetered = &Meter::new(0);
        let mut chain = None;
        for (at, backup) in earlier.iter().enumerate() {
            let is_own = continues(source, backup).await?;
            let is_taken_over = at == 0 && !is_own;
            match known.read(self, backup, is_own || is_taken_over).await {
                Err(error) if error.is_damage() => tracing::warn!("{error}; it is stored anew"),
                // A checkpoint's listings are incomplete, and take the place of the newest backup's in `known`.
                Ok(()) if is_own && checkpoints.is_empty() => chain = backup.chain.as_ref(),
                read => read?,
            }
            if is_taken_over {
                let former = Listings { repository: self, index: &known, meter: unmetered };
                known.blobs = take_over::translate(former, source).await.unwrap_or_else(|error| {
                    tracing::warn!("{error}; file data is stored anew");
                    BTreeMap::new()
                });
            }
        }
        let (packs, damaged) = (self.packs(PACKS).await?, self.packs(DAMAGED).await?);
        let is_lost =
            |piece: &Piece| packs.check(piece).is_err() || damaged.sizes.contains_key(&piece.pack);
        if let Some((chain, journals)) = chain.zip(source.journals())
            && !known.pieces.all().iter().any(is_lost)
        {
            let newest = Listings { repository: self, index: &known, meter: unmetered };
            layering.continue_from(chain, newest, source.manifest(), journals).await;
        }
        // Listings that are not read may refer to any blob, so none can be given up.
        if !layering.buckets.is_empty() {
            return Ok(known);
        }
        let used = used_bytes(&known);
        // Packs are never rewritten. One that is mostly garbage goes when nothing refers to it any more.
        let is_given_up =
            |piece: &Piece| is_lost(piece) || used[&piece.pack] * 2 < packs.sizes[&piece.pack];
        known.blobs.retain(|_, place| !is_given_up(&known.pieces.get(place.piece)));
        known.pieces.hide(is_given_up);
        Ok(known)
    }
}

/// Whether a backup's blobs and positions mean the same in the source. Another cluster has other bytes under the same
/// numbers of chunks, and so may one that was set back.
async fn continues(source: &dyn Source, earlier: &Backup) -> Result<bool, Error> {
    Ok(earlier.image.cluster == source.manifest().cluster
        && source.shares_blobs_with(&earlier.image).await
        && source.lineage(&earlier.watermarks).await?.rolled_back.is_empty())
}

/// How much of each pack an index refers to.
fn used_bytes(index: &Index) -> BTreeMap<PackId, u64> {
    let mut in_blobs = vec![0u64; index.pieces.all().len()];
    for (blob, place) in &index.blobs {
        in_blobs[place.piece as usize] += u64::from(blob.length);
    }
    let mut used = BTreeMap::new();
    for (piece, in_blobs) in index.pieces.all().iter().zip(in_blobs) {
        // A small pack would otherwise pass for garbage because of its parity.
        let stored =
            u64::from(piece.stored_bytes) + parity::bytes(piece.stored_bytes as usize) as u64;
        let plain = u64::from(piece.plain_bytes);
        let is_whole = in_blobs == 0 || in_blobs >= plain;
        *used.entry(piece.pack).or_default() +=
            if is_whole { stored } else { stored * in_blobs / plain };
    }
    used
}

/// About the bytes of an image's pages and blobs.
fn size(image: &Manifest) -> u64 {
    let keyspaces = image.keyspaces.iter().map(|keyspace| keyspace.head.bytes);
    keyspaces.chain(image.buckets.iter().map(|bucket| bucket.bytes)).sum()
}
