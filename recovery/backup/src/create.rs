//! Making a backup: what the one before holds is referred to, the rest is read and packed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{StreamExt, stream};
use onefold_image::{Blob, Cluster, Image, ImageError, Manifest, Part, Source};
use onefold_types::ClusterId;

use crate::index::{Entry, Index, Place};
use crate::lock::{GRACE, Lock, Purpose};
use crate::pack::Packer;
use crate::piece::{PackId, Piece};
use crate::repository::{BACKUPS, DAMAGED, PACKS, UNFINISHED};
use crate::{Backup, BackupName, Error, Meter, Repository};

const BLOBS_AT_ONCE: usize = 16;
/// Smaller blobs are gathered into pieces of this size; a restore reads a piece whole.
const GATHER_BYTES: usize = 512 << 10;
/// A piece of the index ends after one entry in 256, by content, or beyond this.
const INDEX_PIECE_BYTES: usize = 1 << 20;
/// How often what is stored so far is noted, so that the next attempt need not read it again.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// Checkpoints grow with the backup; they take at most one part in so many of its time.
const CHECKPOINT_SHARE: u32 = 20;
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
}

impl Repository {
    /// Backs a cluster up. When this returns, the backup is durable.
    ///
    /// # Errors
    /// When the cluster or the target fails, or the target is another cluster's. No backup is left then.
    pub async fn back_up(
        &self,
        cluster: &Cluster,
        options: CreateOptions,
        meter: &Meter,
    ) -> Result<Backup, Error> {
        let mut images = 0;
        loop {
            let image = Image::take(cluster).await?;
            let created = self.create(&image, options, meter).await;
            image.release().await;
            images += 1;
            match created {
                Err(Error::Image(ImageError::Lost(why))) if images < IMAGES_MAX => {
                    tracing::warn!("the backup begins again with a new image: {why}");
                }
                created => return created,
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
    async fn newest(&self) -> Result<Option<Backup>, Error> {
        for name in self.names(BACKUPS).await?.into_iter().rev() {
            match self.head(BACKUPS, name).await {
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
        let image = source.manifest();
        if !options.takes_over {
            self.check_owner(image.cluster).await?;
        }
        let lock = Lock::write(self, Purpose::Use).await?;
        let created = async {
            lock.wait_for_sweeps().await?;
            let mut checkpoints = self.names(UNFINISHED).await?;
            let name = BackupName::after(self.names(BACKUPS).await?.pop());
            let known = match options.is_full {
                true => Index::default(),
                false => self.known(image.cluster, &checkpoints).await?,
            };
            meter.begin(size(image));
            let backup = Writer::new(self, &lock, name, source, known, meter).run().await?;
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
    }

    /// What need not be stored again.
    async fn known(&self, cluster: ClusterId, checkpoints: &[BackupName]) -> Result<Index, Error> {
        let mut earlier = Vec::from_iter(self.newest().await?);
        for name in &checkpoints[checkpoints.len().saturating_sub(CHECKPOINTS_MAX)..] {
            earlier.extend(self.head(UNFINISHED, *name).await.ok());
        }
        let mut known = Index::default();
        for backup in &earlier {
            // Another cluster has other bytes under the same numbers of chunks.
            match known.read(self, backup, backup.image.cluster == cluster).await {
                Err(error) if error.is_damage() => tracing::warn!("{error}; it is stored anew"),
                read => read?,
            }
        }
        let (packs, damaged) = (self.packs(PACKS).await?, self.packs(DAMAGED).await?);
        let used = used_bytes(&known);
        // Packs are never rewritten. One that is mostly garbage goes when nothing refers to it any more.
        let is_given_up = |piece: &Piece| {
            packs.check(piece).is_err()
                || damaged.0.contains_key(&piece.pack)
                || used[&piece.pack] * 2 < packs.0[&piece.pack]
        };
        known.blobs.retain(|_, place| !is_given_up(&known.pieces.get(place.piece)));
        known.pieces.hide(is_given_up);
        Ok(known)
    }
}

/// How much of each pack an index refers to.
fn used_bytes(index: &Index) -> BTreeMap<PackId, u64> {
    let mut in_blobs = vec![0u64; index.pieces.all().len()];
    for (blob, place) in &index.blobs {
        in_blobs[place.piece as usize] += u64::from(blob.length);
    }
    let mut used = BTreeMap::new();
    for (piece, in_blobs) in index.pieces.all().iter().zip(in_blobs) {
        let (stored, plain) = (u64::from(piece.stored_bytes), u64::from(piece.plain_bytes));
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

/// One attempt at a backup.
struct Writer<'a> {
    repository: &'a Repository,
    lock: &'a Lock,
    source: &'a dyn Source,
    meter: &'a Meter,
    packer: Packer,
    /// Of this backup, with the pieces of earlier ones.
    index: Index,
    /// Blobs of earlier ones that this one has not come to.
    earlier: BTreeMap<Blob, Place>,
    /// Small blobs that wait for their piece, with their offsets in `gathered`.
    waiting: BTreeMap<Blob, u32>,
    gathered: Vec<u8>,
    backup: Backup,
    began: Instant,
    next_checkpoint: Instant,
}

impl<'a> Writer<'a> {
    fn new(
        repository: &'a Repository,
        lock: &'a Lock,
        name: BackupName,
        source: &'a dyn Source,
        known: Index,
        meter: &'a Meter,
    ) -> Self {
        let (image, began) = (source.manifest().clone(), Instant::now());
        Self {
            repository,
            lock,
            source,
            meter,
            packer: Packer::new(repository),
            index: Index { pieces: known.pieces, ..Index::default() },
            earlier: known.blobs,
            waiting: BTreeMap::new(),
            gathered: Vec::new(),
            backup: Backup {
                name,
                image,
                bytes: 0,
                read_bytes: 0,
                stored_bytes: 0,
                duration_ms: 0,
                index: Vec::new(),
            },
            began,
            next_checkpoint: began + CHECKPOINT_INTERVAL,
        }
    }

    async fn run(mut self) -> Result<Backup, Error> {
        for part in self.source.manifest().parts() {
            match self.copy_part(part).await {
                // The target is in order, so what it has can serve the next attempt.
                Err(error @ Error::Image(_)) => {
                    if let Err(error) = self.commit(UNFINISHED).await {
                        tracing::debug!("no checkpoint is left: {error}");
                    }
                    return Err(error);
                }
                copied => copied?,
            }
        }
        self.commit(BACKUPS).await?;
        Ok(self.backup)
    }

    async fn copy_part(&mut self, part: Part) -> Result<(), Error> {
        self.index.pages.insert(part.clone(), Vec::new());
        let mut pages = self.source.pages(&part);
        while let Some(page) = pages.next().await {
            let page = page?;
            self.meter.pass(page.len() as u64).await;
            self.backup.bytes += page.len() as u64;
            self.backup.read_bytes += page.len() as u64;
            self.copy_blobs((self.repository.blobs_of)(&part, &page)?).await?;
            let number = self.packer.add(&mut self.index.pieces, page).await?;
            self.index.pages.get_mut(&part).expect("it was entered above").push(number);
            self.checkpoint_if_due().await?;
        }
        Ok(())
    }

    async fn copy_blobs(&mut self, mut blobs: Vec<Blob>) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        blobs.retain(|blob| {
            if self.index.blobs.contains_key(blob)
                || self.waiting.contains_key(blob)
                || !seen.insert(*blob)
            {
                return false;
            }
            self.backup.bytes += u64::from(blob.length);
            let Some(place) = self.earlier.remove(blob) else { return true };
            self.index.blobs.insert(*blob, place);
            self.meter.skip(blob.length.into());
            false
        });
        let (source, meter) = (self.source, self.meter);
        let read = |blob: Blob| async move {
            meter.pass(blob.length.into()).await;
            source.blob(blob).await.map(|bytes| (blob, bytes))
        };
        let mut reads = stream::iter(blobs).map(read).buffered(BLOBS_AT_ONCE);
        while let Some(read) = reads.next().await {
            let (blob, bytes) = read?;
            self.add_blob(blob, bytes).await?;
            self.checkpoint_if_due().await?;
        }
        Ok(())
    }

    async fn add_blob(&mut self, blob: Blob, bytes: Bytes) -> Result<(), Error> {
        assert_eq!(bytes.len(), blob.length as usize, "a source gives what it is asked for");
        self.backup.read_bytes += u64::from(blob.length);
        if bytes.len() >= GATHER_BYTES {
            let piece = self.packer.add(&mut self.index.pieces, bytes).await?;
            self.index.blobs.insert(blob, Place { piece, offset: 0 });
            return Ok(());
        }
        self.waiting.insert(blob, self.gathered.len() as u32);
        self.gathered.extend_from_slice(&bytes);
        if self.gathered.len() >= GATHER_BYTES {
            self.end_gathering().await?;
        }
        Ok(())
    }

    async fn end_gathering(&mut self) -> Result<(), Error> {
        if !self.waiting.is_empty() {
            let gathered = std::mem::take(&mut self.gathered).into();
            let piece = self.packer.add(&mut self.index.pieces, gathered).await?;
            let waiting = std::mem::take(&mut self.waiting).into_iter();
            self.index.blobs.extend(waiting.map(|(blob, offset)| (blob, Place { piece, offset })));
        }
        Ok(())
    }

    async fn checkpoint_if_due(&mut self) -> Result<(), Error> {
        let now = Instant::now();
        if now >= self.next_checkpoint {
            self.commit(UNFINISHED).await?;
            let pause = CHECKPOINT_INTERVAL.max(now.elapsed() * CHECKPOINT_SHARE);
            self.next_checkpoint = Instant::now() + pause;
        }
        Ok(())
    }

    /// Writes the index, waits for all packs, and only then writes the head.
    async fn commit(&mut self, folder: &str) -> Result<(), Error> {
        self.end_gathering().await?;
        let entries = self.index.entries();
        self.backup.index.clear();
        let mut encoded = Vec::new();
        for (at, entry) in entries.iter().enumerate() {
            encoded = postcard::to_extend(entry, encoded).expect("a Vec takes everything");
            let ends = entry.piece().is_some_and(|piece| piece.digest[0] == 0);
            if ends || encoded.len() >= INDEX_PIECE_BYTES || at + 1 == entries.len() {
                let plain = std::mem::take(&mut encoded).into();
                let number = self.packer.add(&mut self.index.pieces, plain).await?;
                self.backup.index.push(self.index.pieces.get(number));
            }
        }
        self.packer.flush().await?;
        // Against whatever removes packs without heeding locks: a lifecycle rule, a person.
        let packs = self.repository.packs(PACKS).await?;
        let mut pieces = entries.iter().filter_map(Entry::piece).chain(&self.backup.index);
        pieces.try_for_each(|piece| packs.check(piece))?;
        self.backup.stored_bytes = self.packer.stored_bytes;
        self.backup.duration_ms = self.began.elapsed().as_millis() as u64;
        self.lock.check()?;
        let written = tokio::time::timeout(GRACE, self.repository.write_head(folder, &self.backup));
        written.await.map_err(|late| Error::of_store("write", folder, late.into()))?
    }
}
