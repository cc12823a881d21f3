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

use crate::methods::{Keep, Store, StoreAs};
use crate::{Blob, Cluster, ImageError, Source};

/// Blobs of one file that are read ahead.
const BLOBS_AHEAD: usize = 4;

/// Bytes that are stored with one call.
const STORE_BYTES: usize = 4 << 20;

/// Blobs whose copies are remembered, so that what files share, or a file that grew had before, is copied once.
const COPIES_MAX: usize = 200_000;

/// How often the cluster hears that what was stored is still needed.
const KEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Copies blobs of one cluster into another.
pub struct Copier {
    target: Cluster,
    known: Mutex<Known>,
    bytes: AtomicU64,
}

#[derive(Default)]
struct Known {
    copies: BTreeMap<Blob, Vec<Extent>>,
    /// Where bytes lie that no file may refer to yet.
    chunks: BTreeSet<ChunkId>,
}

impl Copier {
    /// One that has copied nothing. What it remembers may be removed in time: after an error take a new one.
    pub fn new(target: &Cluster) -> Self {
        Self { target: target.clone(), known: Mutex::default(), bytes: AtomicU64::new(0) }
    }

    /// Bytes that it has read and stored.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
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

    async fn fetch(&self, source: &dyn Source, blob: Blob) -> Result<Fetched, ImageError> {
        let known = self.known.lock().copies.get(&blob).cloned();
        if let Some(extents) = known {
            self.known.lock().chunks.extend(extents.iter().map(|extent| extent.chunk));
            return Ok(Fetched::Known(extents));
        }
        let bytes = source.blob(blob).await?;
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
