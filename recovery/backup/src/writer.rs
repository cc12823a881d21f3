//! One attempt at a backup: it walks the image's pages, has the blobs stored that the target lacks, and writes the index.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use onefold_image::pages::Pager;
use onefold_image::{Blob, Missing, Part, Source, Watermarks};

use crate::batch::{self, Backlog, Batch, Packers, bytes_of};
use crate::holds::{Holds, Predecessor};
use crate::index::{Index, Layer, Number, Place, cover};
use crate::layers::{Chain, Increment, Layering};
use crate::listing::Listings;
use crate::lock::{GRACE, Lock};
use crate::outline::{Outline, RunSearch};
use crate::pack::{Packer, Redundancy};
use crate::piece::Digest;
use crate::repository::{BACKUPS, PACKS, UNFINISHED};
use crate::{Backup, BackupName, Error, Meter, Repository, spares};

/// How often what is stored so far is noted, so that the next attempt need not read it again.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// Checkpoints grow with the backup; they take at most one part in so many of its time.
const CHECKPOINT_SHARE: u32 = 20;

pub(crate) struct Writer<'a> {
    repository: &'a Repository,
    lock: &'a Lock,
    source: &'a dyn Source,
    meter: &'a Meter,
    packer: Packer,
    /// Of this backup, with the pieces of earlier ones.
    index: Index,
    /// Blobs of earlier ones, less those that this one has taken as they are.
    earlier: BTreeMap<Blob, Place>,
    /// What this backup has beside `index`.
    outline: Outline,
    search: RunSearch,
    backlog: Backlog,
    /// Why each chunk could not be read of which blobs are left in the backlog.
    unreadable: BTreeMap<u64, String>,
    packers: Option<&'a dyn Packers>,
    /// Those of them that have not failed.
    working: Vec<usize>,
    backup: Backup,
    began: Instant,
    next_checkpoint: Instant,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(
        repository: &'a Repository,
        lock: &'a Lock,
        name: BackupName,
        source: &'a dyn Source,
        known: Index,
        meter: &'a Meter,
        packers: Option<&'a dyn Packers>,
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
            outline: Outline::default(),
            search: RunSearch::default(),
            backlog: Backlog::default(),
            unreadable: BTreeMap::new(),
            packers,
            working: (0..packers.map_or(0, Packers::count)).collect(),
            backup: Backup {
                name,
                image,
                bytes: 0,
                read_bytes: 0,
                stored_bytes: 0,
                duration_ms: 0,
                missing: Missing::default(),
                uncopied: Missing::default(),
                copied_until: source.copied_until(),
                holds: Holds::default(),
                marked: source.marked(),
                watermarks: Watermarks::new(),
                index: Vec::new(),
                chain: None,
                has_split_blobs: false,
                has_layers: false,
            },
            began,
            next_checkpoint: began + CHECKPOINT_INTERVAL,
        }
    }

    pub(crate) async fn run(
        mut self,
        layering: Layering,
        predecessor: Predecessor,
        watermarks: Watermarks,
    ) -> Result<Backup, Error> {
        let Layering { mut chain, buckets, outline } = layering;
        self.outline = outline;
        self.backup.watermarks = watermarks;
        self.backup.uncopied = self.source.uncopied().await?;
        match self.copy(buckets).await {
            // The target is in order, so what it has can serve the next attempt.
            Err(error @ Error::Image(_)) => {
                if let Err(error) = self.checkpoint().await {
                    tracing::debug!("no checkpoint is left: {error}");
                }
                return Err(error);
            }
            copied => copied?,
        }
        self.backup.missing = self.name_missing(&mut chain).await?;
        self.backup.holds = predecessor.into_holds(&self.backup.missing);
        let vital_pages = spares::vital_pages(&self.index);
        if self.backup.has_layers {
            // The listings that were not read may refer to any of them.
            self.earlier.extend(std::mem::take(&mut self.index.blobs));
            self.index.blobs = std::mem::take(&mut self.earlier);
            self.backup.bytes = self.index.bytes() + self.outline.bytes();
            chain.held_bytes += self.backup.read_bytes;
        }
        if !chain.positions.is_empty() {
            let has_journal = |part: &Part| matches!(part, Part::Bucket(name) if chain.positions.contains_key(name));
            self.outline.take_from(&mut self.index, &mut self.packer, has_journal).await?;
            self.backup.chain = Some(chain);
        }
        let outline = std::mem::take(&mut self.outline);
        self.commit(BACKUPS, &outline).await?;
        if let Err(error) = self.repository.write_spares(&self.backup, vital_pages).await {
            tracing::error!("the backup is made, but has its index only once: {error}");
        }
        Ok(self.backup)
    }

    /// Finds the files of the unreadable blobs. The next backup reads their buckets whole, and so tries them again.
    async fn name_missing(&mut self, chain: &mut Chain) -> Result<Missing, Error> {
        let mut missing = self.backup.uncopied.clone();
        if self.unreadable.is_empty() {
            return Ok(missing);
        }
        self.packer.flush().await?;
        let listings =
            Listings { repository: self.repository, index: &self.index, meter: &Meter::new(0) };
        let why_lost = |blob: Blob| {
            self.unreadable.get(&blob.chunk).filter(|_| self.backlog.contains(&blob)).cloned()
        };
        for bucket in &self.backup.image.buckets {
            let before = missing.count;
            listings.add_lost_files(&bucket.name, &why_lost, &mut missing).await?;
            if missing.count > before {
                chain.positions.remove(&bucket.name);
            }
        }
        Ok(missing.abridged())
    }

    async fn copy(&mut self, mut increments: BTreeMap<Part, Increment>) -> Result<(), Error> {
        for part in self.source.manifest().parts() {
            match increments.remove(&part) {
                Some(increment) => self.copy_increment(part, increment).await?,
                None => self.copy_part(part).await?,
            }
        }
        let rest = self.backlog.take_all();
        self.store(rest).await
    }

    async fn copy_part(&mut self, part: Part) -> Result<(), Error> {
        self.index.pages.insert(part.clone(), Vec::new());
        let mut pages = self.source.pages(&part);
        while let Some(page) = pages.next().await {
            let number = self.copy_page(&part, page?).await?;
            self.index.pages.get_mut(&part).expect("it was entered above").push(number);
            self.checkpoint_if_due().await?;
        }
        Ok(())
    }

    async fn copy_increment(&mut self, part: Part, increment: Increment) -> Result<(), Error> {
        let Increment { base, mut layers, scopes } = increment;
        let Part::Bucket(bucket) = &part else { unreachable!("only buckets have journals") };
        let journals = self.source.journals().expect("the scopes have come from them");
        let mut layer = Layer::default();
        for page in Pager::all(scopes.as_slice()) {
            layer.scopes.push(self.packer.add(&mut self.index.pieces, page).await?);
        }
        let mut pages = journals.pages_within(bucket, &scopes);
        while let Some(page) = pages.next().await {
            layer.pages.push(self.copy_page(&part, page?).await?);
        }
        // As in a bucket that does not change, or whose same few files do.
        layers.pop_if(|last| last.scopes == layer.scopes);
        layers.push(layer);
        self.index.pages.insert(part.clone(), base);
        self.index.layers.insert(part.clone(), layers);
        self.backup.has_layers = true;
        Ok(())
    }

    async fn copy_page(&mut self, part: &Part, page: Bytes) -> Result<Number, Error> {
        self.meter.pass(page.len() as u64).await;
        self.backup.bytes += page.len() as u64;
        self.backup.read_bytes += page.len() as u64;
        self.copy_blobs((self.repository.blobs_of)(part, &page)?).await?;
        self.packer.add(&mut self.index.pieces, page).await
    }

    async fn copy_blobs(&mut self, blobs: Vec<Blob>) -> Result<(), Error> {
        for blob in blobs {
            if self.index.blobs.contains_key(&blob) || self.backlog.contains(&blob) {
                continue;
            }
            self.backup.bytes += u64::from(blob.length);
            if let Some(place) = self.earlier.remove(&blob) {
                self.index.blobs.insert(blob, place);
                self.meter.skip(blob.length.into());
                continue;
            }
            let mut spans = cover(&self.earlier, blob);
            if spans.is_none() {
                spans =
                    self.search.find(self.repository, &self.outline, &mut self.index, blob).await?;
            }
            if let Some(spans) = spans {
                self.backup.has_split_blobs |= spans.len() > 1;
                self.index.blobs.extend(spans);
                self.meter.skip(blob.length.into());
                continue;
            }
            self.backlog.add(blob);
            if let Some(batches) = self.backlog.take_full(self.working.len().max(1)) {
                self.store(batches).await?;
            }
        }
        Ok(())
    }

    /// Gives each packer a batch, and stores here what is left. A single batch is not worth the calls.
    async fn store(&mut self, mut batches: Vec<Batch>) -> Result<(), Error> {
        if let Some(packers) = self.packers.filter(|_| batches.len() > 1) {
            let shares: Vec<_> =
                self.working.iter().map_while(|it| Some((*it, batches.pop()?))).collect();
            batches.extend(self.store_at(packers, shares).await);
        }
        for batch in batches {
            self.store_here(batch).await?;
        }
        self.checkpoint_if_due().await
    }

    async fn store_here(&mut self, batch: Batch) -> Result<(), Error> {
        let (source, meter) = (self.source, self.meter);
        let mut reads = batch::read(&batch, |blob| async move {
            meter.pass(blob.length.into()).await;
            source.blob(blob).await
        });
        for blobs in &batch {
            let joined = batch::join(blobs, &mut reads).await?;
            for (blob, reason) in joined.unreadable {
                self.unreadable.insert(blob.chunk, reason);
            }
            if !joined.blobs.is_empty() {
                let redundancy = Redundancy::for_blobs(&joined.blobs);
                let piece =
                    self.packer.add_with(&mut self.index.pieces, joined.plain, redundancy).await?;
                self.enter(&joined.blobs, piece);
            }
            self.checkpoint_if_due().await?;
        }
        Ok(())
    }

    /// Answers what is not stored afterwards, since a packer failed.
    async fn store_at(&mut self, packers: &dyn Packers, shares: Vec<(usize, Batch)>) -> Vec<Batch> {
        let (meter, mut reading, mut storing) = (self.meter, Vec::new(), Vec::new());
        for (packer, batch) in &shares {
            reading.push(async move {
                meter.pass(batch.iter().map(|blobs| bytes_of(blobs)).sum()).await;
                packers.read(*packer, batch).await
            });
        }
        let (read, mut assigned, mut all_digests) =
            (join_all(reading).await, BTreeSet::new(), Vec::new());
        for (&(packer, _), read) in shares.iter().zip(read) {
            let digests = self.unless_failed(packer, read);
            let is_new = |it: &Digest| self.index.pieces.find(it).is_none() && assigned.insert(*it);
            let new: Vec<_> = digests.iter().copied().filter(is_new).collect();
            if !digests.is_empty() {
                storing.push(async move { (packer, packers.store(packer, &new).await) });
            }
            all_digests.push(digests);
        }
        for (packer, stored) in join_all(storing).await {
            for piece in self.unless_failed(packer, stored) {
                self.packer.stored_bytes += u64::from(piece.stored_bytes);
                self.index.pieces.add(piece);
            }
        }
        let mut left = Vec::new();
        for ((_, batch), digests) in shares.into_iter().zip(all_digests) {
            let mut missing = Batch::new();
            for (at, blobs) in batch.into_iter().enumerate() {
                match digests.get(at).and_then(|digest| self.index.pieces.find(digest)) {
                    Some(piece) => self.enter(&blobs, piece),
                    None => missing.push(blobs),
                }
            }
            left.push(missing);
        }
        left
    }

    /// A packer that has failed gets no further batch of this attempt.
    fn unless_failed<T>(&mut self, packer: usize, answer: Result<Vec<T>, String>) -> Vec<T> {
        answer.unwrap_or_else(|error| {
            tracing::warn!("the backup goes on without a node: {error}");
            self.working.retain(|it| *it != packer);
            Vec::new()
        })
    }

    fn enter(&mut self, blobs: &[Blob], piece: Number) {
        let mut offset = 0;
        for blob in blobs {
            self.index.blobs.insert(*blob, Place { piece, offset });
            self.backlog.forget(blob);
            offset += blob.length;
        }
        assert_eq!(offset, self.index.pieces.get(piece).plain_bytes, "a piece is its blobs");
        self.backup.read_bytes += u64::from(offset);
    }

    async fn checkpoint_if_due(&mut self) -> Result<(), Error> {
        let now = Instant::now();
        if now >= self.next_checkpoint {
            self.checkpoint().await?;
            let pause = CHECKPOINT_INTERVAL.max(now.elapsed() * CHECKPOINT_SHARE);
            self.next_checkpoint = Instant::now() + pause;
        }
        Ok(())
    }

    /// The next attempt finds what is outlined in the backup before this one.
    async fn checkpoint(&mut self) -> Result<(), Error> {
        self.commit(UNFINISHED, &Outline::default()).await
    }

    /// Writes the index, waits for all packs, and only then writes the head.
    async fn commit(&mut self, folder: &str, outline: &Outline) -> Result<(), Error> {
        let (index, outline_piece) = outline.write(&mut self.index, &mut self.packer).await?;
        self.backup.index = index;
        if let Some(chain) = &mut self.backup.chain {
            chain.outline = outline_piece;
        }
        self.packer.flush().await?;
        // Against whatever removes packs without heeding locks: a lifecycle rule, a person.
        let packs = self.repository.packs(PACKS).await?;
        outline.check(&packs)?;
        let own = self.backup.index.iter().copied().chain(outline_piece);
        self.index.used_pieces().chain(own).try_for_each(|piece| packs.check(&piece))?;
        self.backup.stored_bytes = self.packer.stored_bytes;
        self.backup.duration_ms = self.began.elapsed().as_millis() as u64;
        self.lock.check()?;
        let written = tokio::time::timeout(GRACE, self.repository.write_head(folder, &self.backup));
        written.await.map_err(|late| Error::of_store("write", folder, late.into()))?
    }
}
