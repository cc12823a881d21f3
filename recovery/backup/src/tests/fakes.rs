//! A target and an image in memory, which fail when a test says so.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use onefold_cipher::Key;
use onefold_image::{Blob, BucketImage, FORMAT, ImageError, Manifest, Part, Source};
use onefold_types::{ClusterId, Revision, Timestamp};
use rand::{RngExt, SeedableRng};

use crate::batch::{Batch, Packers, ReadBatch};
use crate::piece::{Digest, Piece};
use crate::store::{Listed, Store};
use crate::{Error, Repository};

#[derive(Clone, Default)]
pub(super) struct Objects {
    /// With the time of their writing.
    pub(super) all: BTreeMap<String, (Bytes, i64)>,
    pub(super) now_ms: i64,
    /// Writes and removals that still succeed, as if the process died then.
    pub(super) changes_left: Option<usize>,
    pub(super) room_bytes: Option<usize>,
    pub(super) reads: usize,
    pub(super) read_bytes: usize,
    /// An offset at which no pack can be read.
    pub(super) bad_sector: Option<u64>,
    /// A folder whose listing is empty.
    pub(super) unlisted: Option<&'static str>,
}

impl Objects {
    pub(super) fn bytes(&self) -> usize {
        self.all.values().map(|(content, _)| content.len()).sum()
    }

    pub(super) fn names(&self, prefix: &str) -> Vec<String> {
        self.all.keys().filter(|name| name.starts_with(prefix)).cloned().collect()
    }

    pub(super) fn change(&mut self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let (content, _) = self.all.get_mut(name).expect("it is there");
        let mut changed = content.to_vec();
        change(&mut changed);
        *content = changed.into();
    }

    fn allow_change(&mut self) -> io::Result<()> {
        if let Some(left) = &mut self.changes_left {
            *left = left.checked_sub(1).ok_or(ErrorKind::ConnectionReset)?;
        }
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Memory(Mutex<Objects>);

impl Memory {
    pub(super) fn objects(&self) -> MutexGuard<'_, Objects> {
        self.0.lock().expect("no test panics with it")
    }

    pub(super) fn copy(&self) -> Arc<Self> {
        Arc::new(Self(self.objects().clone().into()))
    }

    pub(super) async fn open(self: &Arc<Self>, key: Option<&Key>) -> Result<Repository, Error> {
        let mut repository = Repository::open_in(self.clone(), key, true).await?;
        repository.blobs_of = |_, page| Ok(postcard::from_bytes(page).expect("a list of blobs"));
        Ok(repository)
    }
}

#[async_trait]
impl Store for Memory {
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let mut objects = self.objects();
        objects.allow_change()?;
        if objects.room_bytes.is_some_and(|room| objects.bytes() + content.len() > room) {
            return Err(ErrorKind::StorageFull.into());
        }
        let written = (content, objects.now_ms);
        objects.all.insert(name.to_owned(), written);
        Ok(())
    }

    async fn put_new(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.put(name, content).await
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let mut objects = self.objects();
        objects.reads += 1;
        if range.as_ref().zip(objects.bad_sector).is_some_and(|(range, at)| range.contains(&at)) {
            return Err(io::Error::from_raw_os_error(crate::error::EIO));
        }
        let (content, _) = objects.all.get(name).ok_or(ErrorKind::NotFound)?;
        let within = |at: u64| content.len().min(at as usize);
        let read =
            range.map_or(content.clone(), |it| content.slice(within(it.start)..within(it.end)));
        objects.read_bytes += read.len();
        Ok(read)
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<Listed>> {
        let objects = self.objects();
        if objects.unlisted == Some(folder) {
            return Ok(Vec::new());
        }
        let listed = objects.all.iter().filter_map(|(name, (content, written_ms))| {
            let name = name.strip_prefix(folder)?.strip_prefix('/')?.to_owned();
            Some(Listed {
                name,
                bytes: content.len() as u64,
                written_ms: *written_ms,
                is_archived: false,
            })
        });
        Ok(listed.collect())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        let mut objects = self.objects();
        objects.allow_change()?;
        objects.all.remove(name);
        Ok(())
    }
}

/// One bucket. A page is a list of blobs, whose bytes follow from their names and the cluster's.
pub(super) struct Files {
    pub(super) manifest: Manifest,
    pub(super) blobs: Vec<Blob>,
    /// The chunk that cannot be read.
    pub(super) lost: Option<u64>,
    /// The chunk that is damaged in the cluster.
    pub(super) rotten: Option<u64>,
    /// What the cluster says that it has lost since the last backup.
    pub(super) loss: Option<String>,
    /// Taken by whoever reads a blob.
    pub(super) gate: tokio::sync::RwLock<()>,
}

impl Files {
    /// A file of this length in each of the chunks.
    pub(super) fn new(chunks: Range<u64>, length: u32) -> Self {
        let manifest = Manifest {
            format: FORMAT,
            cluster: ClusterId(1),
            taken: Timestamp(1),
            keyspaces: Vec::new(),
            buckets: vec![BucketImage { name: "secret-name".into(), ..BucketImage::default() }],
            last_number: 0,
        };
        let blobs = chunks.map(|chunk| Blob { chunk, offset: 0, length }).collect();
        Self { manifest, blobs, lost: None, rotten: None, loss: None, gate: Default::default() }
    }
}

#[async_trait]
impl Source for Files {
    fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>> {
        let blobs = if *part == Part::Records { &[] } else { &self.blobs[..] };
        let page = |blobs| Ok(postcard::to_allocvec(blobs).expect("they encode").into());
        stream::iter(blobs.chunks(100).map(page).collect::<Vec<_>>()).boxed()
    }

    async fn loss_since(
        &self,
        _: &Manifest,
        _: Option<Revision>,
    ) -> Result<Option<String>, ImageError> {
        Ok(self.loss.clone())
    }

    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        drop(self.gate.read().await);
        if self.rotten == Some(blob.chunk) {
            return Err(ImageError::Unreadable("it is corrupt".into()));
        }
        if self.lost == Some(blob.chunk) {
            return Err(ImageError::Lost("the node went away".into()));
        }
        let mut bytes = vec![0; blob.length as usize];
        let seed = self.manifest.cluster.0 << 32 | blob.chunk;
        rand::rngs::SmallRng::seed_from_u64(seed).fill(&mut bytes[..]);
        Ok(bytes.into())
    }
}

/// Packers in this process. Each counts the pieces that it has stored.
pub(super) struct Nodes<'a> {
    pub(super) repository: &'a Repository,
    pub(super) files: &'a Files,
    pub(super) batches: Mutex<BTreeMap<usize, ReadBatch>>,
    pub(super) stored: Mutex<[usize; 4]>,
}

impl Nodes<'_> {
    /// Fails in the first step.
    pub(super) const DEAD: usize = 1;
    /// Stores, and its answer is lost.
    pub(super) const CUT_OFF: usize = 2;
}

impl Packers for Nodes<'_> {
    fn count(&self) -> usize {
        4
    }

    fn read<'a>(
        &'a self,
        packer: usize,
        batch: &'a Batch,
    ) -> BoxFuture<'a, Result<Vec<Digest>, String>> {
        Box::pin(async move {
            if packer == Self::DEAD {
                return Err("it is dead".into());
            }
            let read =
                ReadBatch::read(self.repository.clone(), batch, |blob| self.files.blob(blob));
            let read = read.await.expect("the files are there");
            let digests = read.digests();
            self.batches.lock().expect("no test panics with it").insert(packer, read);
            Ok(digests)
        })
    }

    fn store<'a>(
        &'a self,
        packer: usize,
        digests: &'a [Digest],
    ) -> BoxFuture<'a, Result<Vec<Piece>, String>> {
        Box::pin(async move {
            let read = self.batches.lock().expect("no test panics with it").remove(&packer);
            let pieces = read.expect("it has read").store(digests).await.expect("there is room");
            self.stored.lock().expect("no test panics with it")[packer] += pieces.len();
            if packer == Self::CUT_OFF { Err("it is cut off".into()) } else { Ok(pieces) }
        })
    }
}
