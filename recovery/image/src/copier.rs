//! Bringing the bytes of files into a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{FutureExt, StreamExt, stream};
use onefold_files::storage::Storage;
use onefold_files::{Content, Extent, pieces};
use onefold_transport::Class;
use onefold_types::ChunkId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::methods::{Keep, Store, StoreAs};
use crate::{Blob, Cluster, ImageError, Source};

/// Blobs of one file that are read ahead.
const BLOBS_AHEAD: usize = 4;

/// Bytes that are stored with one call.
const STORE_BYTES: usize = 4 << 20;

/// Blobs whose copies are remembered, so that what files share, or a file that grew had before, is copied once.
const COPIES_MAX: usize = 200_000;

/// The first so many blobs that a file still needs show whether it shares any with a file that is being copied.
const CLAIMED_BLOBS_MAX: usize = 16 << 10;

/// How often the cluster hears that what was stored is still needed.
const KEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Copies blobs of one cluster into another.
pub struct Copier {
    target: Cluster,
    known: Mutex<Known>,
    /// Told whenever a [`Claim`] ends.
    released: Notify,
    bytes: AtomicU64,
}

#[derive(Default)]
struct Known {
    copies: BTreeMap<Blob, Vec<Extent>>,
    /// Where bytes lie that no file may refer to yet.
    chunks: BTreeSet<ChunkId>,
    /// Of all blobs that are being copied.
    claimed: BTreeSet<Start>,
    /// The blobs that the source could not read, and why. Asking again would cost seconds for each.
    unreadable: BTreeMap<Blob, String>,
}

/// The chunk and the offset of a blob. The versions of a file that grew differ only in the length of their last one.
type Start = (u64, u32);

impl Known {
    /// Where the bytes of a blob are in the target, if they were copied by themselves or as a part of a longer one.
    fn copy_of(&self, blob: Blob) -> Option<Vec<Extent>> {
        let (whole, extents) =
            self.copies.range(..=Blob { length: u32::MAX, ..blob }).next_back()?;
        if whole.chunk != blob.chunk || whole.extent().end() < blob.extent().end() {
            return None;
        }
        let start = u64::from(blob.offset - whole.offset);
        let copy = Content::in_chunks(extents.clone());
        let (_, inside) = pieces(copy.into(), start..start + u64::from(blob.length));
        Some(inside.collect())
    }

    /// Fails before any byte of a file is copied in vain.
    fn check_readable(&self, content: &Content) -> Result<(), ImageError> {
        if self.unreadable.is_empty() {
            return Ok(());
        }
        let mut blobs = content.extents.iter().flat_map(|extent| Blob::all_of(*extent));
        let reason = blobs.find_map(|blob| self.unreadable.get(&blob));
        reason.map_or(Ok(()), |reason| Err(ImageError::Unreadable(reason.clone())))
    }

    /// Claims the blobs of a file that have no copy yet; nothing while another file has one of them.
    fn try_claim(&mut self, content: &Content) -> Option<Vec<Start>> {
        let mut starts = Vec::new();
        let blobs = content.extents.iter().flat_map(|extent| Blob::all_of(*extent));
        for blob in blobs.filter(|blob| self.copy_of(*blob).is_none()).take(CLAIMED_BLOBS_MAX) {
            let start = (blob.chunk, blob.offset);
            if self.claimed.contains(&start) {
                return None;
            }
            starts.push(start);
        }
        self.claimed.extend(starts.iter().copied());
        Some(starts)
    }
}

/// Makes the files that share blobs with one wait until it is copied, or each would store those again. A file takes
/// all of its claim at once and then waits for no other, so no two wait for each other.
struct Claim<'a> {
    copier: &'a Copier,
    starts: Vec<Start>,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut known = self.copier.known.lock();
        for start in &self.starts {
            known.claimed.remove(start);
        }
        drop(known);
        self.copier.released.notify_waiters();
    }
}

impl Copier {
    /// One that has copied nothing. What it remembers may be removed in time: after an error take a new one.
    pub fn new(target: &Cluster) -> Self {
        Self {
            target: target.clone(),
            known: Mutex::default(),
            released: Notify::new(),
            bytes: AtomicU64::new(0),
        }
    }

    /// Bytes that it has read and stored.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The blobs that the source could not read, and is not asked for again.
    pub fn unreadable(&self) -> Vec<Blob> {
        self.known.lock().unreadable.keys().copied().collect()
    }

    /// Has the source asked again for the blobs that it could not read.
    pub fn forget_unreadable(&self) {
        self.known.lock().unreadable.clear();
    }

    /// Has every blob stored anew, since the target has lost some copies.
    pub fn forget_copies(&self) {
        self.known.lock().copies.clear();
    }

    /// Keeps what some work stores for as long as that takes.
    pub async fn keeping<T>(&self, work: impl Future<Output = T>) -> T {
        let keeping = async {
            loop {
                tokio::time::sleep(KEEP_INTERVAL).await;
                let chunks = self.known.lock().chunks.iter().copied().collect();
                if let Err(error) = self.target.ask::<Keep>(&chunks).await {
                    tracing::debug!("what was copied may have to be copied again: {error}");
                }
            }
        };
        let outcome = tokio::select! {
            outcome = work => outcome,
            never = keeping => never,
        };
        self.known.lock().chunks.clear();
        outcome
    }

    /// Stores a few MiB for a bucket with this setting. A chunk that buckets share gets only the safest of theirs.
    ///
    /// # Errors
    /// When the cluster does not take them.
    pub async fn store(&self, storage: Storage, bytes: Bytes) -> Result<Content, ImageError> {
        let (extents, _) = match storage {
            Storage::Copies => self.target.call::<Store>(Class::Bulk, &(), bytes).await?,
            _ => match self.target.call::<StoreAs>(Class::Bulk, &storage, bytes.clone()).await {
                // Nodes of the last release do not know that call.
                Err(ImageError::Refused(_)) => {
                    self.target.call::<Store>(Class::Bulk, &(), bytes).await?
                }
                stored => stored?,
            },
        };
        self.known.lock().chunks.extend(extents.iter().map(|extent| extent.chunk));
        Ok(Content::in_chunks(extents))
    }

    /// The same bytes in the target.
    pub(crate) async fn copy(
        &self,
        source: &dyn Source,
        content: Content,
        storage: Storage,
    ) -> Result<Content, ImageError> {
        self.known.lock().check_readable(&content)?;
        let _claim = self.claim(&content).await;
        let (mut copy, mut batch) =
            (Content::inline(content.inline), Batch { storage, ..Batch::default() });
        for extent in content.extents {
            if extent.is_zeros() {
                self.flush(&mut batch, &mut copy).await?;
                copy.extents.push(extent);
            }
            let blobs: Vec<_> =
                Blob::all_of(extent).map(|blob| self.fetch(source, blob).boxed()).collect();
            let mut blobs = stream::iter(blobs).buffered(BLOBS_AHEAD);
            while let Some(fetched) = blobs.next().await {
                match fetched? {
                    Fetched::Known(extents) => {
                        self.flush(&mut batch, &mut copy).await?;
                        join(&mut copy, extents);
                    }
                    Fetched::Read(blob, bytes) => {
                        batch.blobs.push(blob);
                        batch.bytes.extend_from_slice(&bytes);
                    }
                }
                if batch.bytes.len() >= STORE_BYTES {
                    self.flush(&mut batch, &mut copy).await?;
                }
            }
        }
        self.flush(&mut batch, &mut copy).await?;
        Ok(copy)
    }

    async fn claim(&self, content: &Content) -> Claim<'_> {
        loop {
            // Made before the attempt, so that it hears of a claim that ends in between.
            let released = self.released.notified();
            let claimed = self.known.lock().try_claim(content);
            if let Some(starts) = claimed {
                return Claim { copier: self, starts };
            }
            released.await;
        }
    }

    async fn fetch(&self, source: &dyn Source, blob: Blob) -> Result<Fetched, ImageError> {
        let known = self.known.lock().copy_of(blob);
        if let Some(extents) = known {
            self.known.lock().chunks.extend(extents.iter().map(|extent| extent.chunk));
            return Ok(Fetched::Known(extents));
        }
        let read = source.blob(blob).await;
        if let Err(ImageError::Unreadable(reason)) = &read {
            let mut known = self.known.lock();
            if known.unreadable.len() < COPIES_MAX {
                known.unreadable.insert(blob, reason.clone());
            }
        }
        let bytes = read?;
        if bytes.len() != blob.length as usize {
            return Err(ImageError::Damaged(format!("{blob:?} has {} bytes", bytes.len())));
        }
        Ok(Fetched::Read(blob, bytes))
    }

    async fn flush(&self, batch: &mut Batch, copy: &mut Content) -> Result<(), ImageError> {
        let (blobs, bytes) = (std::mem::take(&mut batch.blobs), std::mem::take(&mut batch.bytes));
        if blobs.is_empty() {
            return Ok(());
        }
        self.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        let stored = std::sync::Arc::new(self.store(batch.storage, bytes.freeze()).await?);
        let (mut known, mut start) = (self.known.lock(), 0);
        for blob in blobs {
            let end = start + u64::from(blob.length);
            if known.copies.len() >= COPIES_MAX {
                // Chunks are numbered in the order of their making.
                known.copies.pop_first();
            }
            known.copies.insert(blob, pieces(stored.clone(), start..end).1.collect());
            start = end;
        }
        join(copy, stored.extents.clone());
        Ok(())
    }
}

fn join(content: &mut Content, extents: Vec<Extent>) {
    for extent in extents {
        content.push(extent);
    }
}

enum Fetched {
    Known(Vec<Extent>),
    Read(Blob, Bytes),
}

/// Blobs that are read and not stored yet.
#[derive(Default)]
struct Batch {
    storage: Storage,
    blobs: Vec<Blob>,
    bytes: BytesMut,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extent(chunk: u64, offset: u32, length: u32) -> Extent {
        Extent { chunk: ChunkId(chunk), offset, length }
    }

    fn blob(chunk: u64, offset: u32, length: u32) -> Blob {
        Blob { chunk, offset, length }
    }

    #[test]
    fn a_part_of_a_copied_blob_is_not_copied_again() {
        let mut known = Known::default();
        known.copies.insert(blob(1, 100, 50), vec![extent(7, 0, 20), extent(8, 0, 30)]);
        assert_eq!(known.copy_of(blob(1, 100, 5)), Some(vec![extent(7, 0, 5)]));
        assert_eq!(
            known.copy_of(blob(1, 110, 40)),
            Some(vec![extent(7, 10, 10), extent(8, 0, 30)])
        );
        for other in [blob(1, 100, 51), blob(1, 99, 5), blob(1, 150, 1), blob(2, 100, 5)] {
            assert_eq!(known.copy_of(other), None, "{other:?}");
        }
    }

    #[test]
    fn a_version_waits_for_the_one_that_copies_its_bytes_and_a_neighbour_does_not() {
        let file = |offset, length| Content::in_chunks(vec![extent(1, offset, length)]);
        let mut known = Known::default();
        assert_eq!(known.try_claim(&file(0, 90)), Some(vec![(1, 0)]));
        assert_eq!(known.try_claim(&file(0, 60)), None);
        assert_eq!(known.try_claim(&file(90, 10)), Some(vec![(1, 90)]));

        known.copies.insert(blob(1, 0, 90), vec![extent(7, 0, 90)]);
        assert_eq!(known.try_claim(&file(0, 60)), Some(Vec::new()));
    }
}
