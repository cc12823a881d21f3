//! Keeps the bytes that were read from the cluster on the local disk (`docs/decisions/0082-cache-of-a-mount.md`).
//!
//! A block is named after the state of its file that the cluster has just answered, so none is ever out of date.
//! Whatever goes wrong with the disk, the bytes come from the cluster instead.

mod folder;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::TryFutureExt;
use futures::future::BoxFuture;
use onefold_files::mount::Rules;
use onefold_files::{Content, FileInfo};
use onefold_mount_core::{BlockId, Error, block_around};
use onefold_worker::{blocking, spawn};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::{OnceCell, oneshot};
use tokio::time::{sleep, timeout};

use self::folder::Folder;
use crate::MountFailure;

/// Blocks that are on their way from the cluster to the disk. Further reads fetch only what they need.
const FETCHES_MAX: usize = 128;

/// A mount that was just unmounted has its cache until it has ended its lease.
const OPEN_ATTEMPTS_MAX: u32 = 50;
const OPEN_PAUSE: Duration = Duration::from_millis(100);

/// A mount begins without its cache if that takes longer to open: because its disk hangs, or has millions of blocks.
const OPEN_PATIENCE: Duration = Duration::from_secs(8);

/// A disk that takes longer for one block is passed by until it has answered.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// Trouble with the disk is logged at most so often.
const LOG_EVERY: Duration = Duration::from_secs(60);

/// Where a mount keeps what it has read.
#[derive(Clone, Debug)]
pub struct CacheOptions {
    /// A directory on a local disk, which is made if it is missing.
    pub directory: PathBuf,
    /// The most that the cache takes of that disk.
    pub bytes_max: u64,
    /// Encrypted files are kept too, as plaintext.
    pub keeps_encrypted: bool,
}

/// One state of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    hash: [u8; 32],
    size: u64,
}

impl Version {
    /// An ETag alone may be an MD5, whose collisions can be made. Extents alone come again in another cluster, and in
    /// one that was set back.
    fn of(info: &FileInfo, content: &Content) -> Self {
        let mut hash = Sha256::new();
        hash.update(info.modified.0.to_le_bytes());
        let mut add = |bytes: &[u8]| {
            hash.update((bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        };
        add(info.etag.as_bytes());
        add(&content.inline);
        for (name, value) in info.attributes.encryption() {
            add(name.as_bytes());
            add(value.as_bytes());
        }
        for extent in &content.extents {
            hash.update(extent.chunk.0.to_le_bytes());
            hash.update(extent.offset.to_le_bytes());
            hash.update(extent.length.to_le_bytes());
        }
        Self { hash: hash.finalize().into(), size: info.size }
    }

    fn block(&self, range: &Range<u64>) -> BlockId {
        let digest = Sha256::new().chain_update(self.hash).chain_update(range.start.to_le_bytes());
        let mut hash = [0; 16];
        hash.copy_from_slice(&digest.finalize()[..16]);
        BlockId { hash: u128::from_be_bytes(hash), length: (range.end - range.start) as u32 }
    }
}

/// A block that is being fetched. All who want it wait for the first of them.
type Fetch = OnceCell<Result<Bytes, Error>>;

/// A file in the cluster.
pub(crate) trait Remote: Sync {
    /// All the bytes of a range.
    fn fetch(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, Error>>;
}

pub(crate) struct Cache {
    folder: Arc<Folder>,
    keeps_encrypted: bool,
    fetches: Mutex<BTreeMap<BlockId, Weak<Fetch>>>,
    /// Calls of the disk that nobody waits for any more.
    overdue: Arc<AtomicUsize>,
    logged_at: Mutex<Option<Instant>>,
}

fn open_folder(options: &CacheOptions, mountpoint: &Path) -> io::Result<Folder> {
    onefold_disk::create_folders(&options.directory)?;
    let directory = options.directory.canonicalize()?;
    if directory.join(folder::NAME).starts_with(mountpoint) {
        return Err(io::Error::other("the mount would cover it"));
    }
    for _ in 1..OPEN_ATTEMPTS_MAX {
        match Folder::open(&directory, options.bytes_max) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                std::thread::sleep(OPEN_PAUSE)
            }
            opened => return opened,
        }
    }
    Folder::open(&directory, options.bytes_max)
}

/// Any other error comes of a wrong `--cache-dir`.
fn is_fault_of_disk(error: &io::Error) -> bool {
    use libc::{EBADMSG, EDQUOT, EIO, ENODEV, ENOSPC, ENXIO, EROFS, EUCLEAN};
    let faults = [EBADMSG, EDQUOT, EIO, ENODEV, ENOSPC, ENXIO, EROFS, EUCLEAN];
    error.raw_os_error().is_some_and(|code| faults.contains(&code))
}

/// Has a mount's cache once that is open.
pub(crate) type CacheSlot = Arc<OnceLock<Arc<Cache>>>;

impl Cache {
    /// [Opens](Self::open) the cache, in the background if that takes long or its disk has failed.
    pub(crate) async fn open_soon(
        options: CacheOptions,
        mountpoint: PathBuf,
    ) -> Result<CacheSlot, MountFailure> {
        let slot = CacheSlot::default();
        let filled = slot.clone();
        let directory = options.directory.clone();
        let (failed, has_failed) = oneshot::channel();
        let mut opening = Box::pin(async move {
            let cache = Self::open_once_sound(&options, &mountpoint, failed).await?;
            filled.get_or_init(|| Arc::new(cache));
            Ok(())
        });
        tokio::select! {
            biased;
            opened = &mut opening => return opened.map(|()| slot),
            _ = timeout(OPEN_PATIENCE, has_failed) => {}
        }
        tracing::warn!(
            "the cache in {directory:?} is not open yet; reads go to the cluster until it is"
        );
        spawn(opening.inspect_err(|failure: &MountFailure| tracing::error!("{failure}")));
        Ok(slot)
    }

    /// Tries again for as long as the disk fails, and drops `failed` when it does so for the first time.
    async fn open_once_sound(
        options: &CacheOptions,
        mountpoint: &Path,
        failed: oneshot::Sender<()>,
    ) -> Result<Self, MountFailure> {
        let directory = &options.directory;
        let mut failed = Some(failed);
        loop {
            let error = match Self::open(options, mountpoint).await {
                Ok(cache) => return Ok(cache),
                Err(error) => error,
            };
            if !is_fault_of_disk(&error) {
                return Err(MountFailure(format!(
                    "cannot keep a cache in {directory:?}: {error}; give each mount a directory of its own on a local disk"
                )));
            }
            tracing::error!("the disk of the cache in {directory:?} fails: {error}; repair it");
            drop(failed.take());
            sleep(LOG_EVERY).await;
        }
    }

    /// The cache for a mount on the real path `mountpoint`.
    pub(crate) async fn open(options: &CacheOptions, mountpoint: &Path) -> io::Result<Self> {
        let given = options.clone();
        let mountpoint = mountpoint.to_owned();
        let folder = blocking(move || open_folder(&given, &mountpoint)).await?;
        Ok(Self {
            folder: Arc::new(folder),
            keeps_encrypted: options.keeps_encrypted,
            fetches: Mutex::default(),
            overdue: Arc::default(),
            logged_at: Mutex::default(),
        })
    }

    /// The version of a file that was just opened, if its bytes are to be kept.
    pub(crate) fn version(
        &self,
        info: &FileInfo,
        content: &Content,
        rules: Rules,
    ) -> Option<Version> {
        let is_secret = rules.encrypts || info.attributes.is_encrypted();
        // Without extents, its bytes have come with the answer.
        if content.extents.is_empty() || (is_secret && !self.keeps_encrypted) {
            return None;
        }
        Some(Version::of(info, content))
    }

    /// A range of a file, up to its end.
    pub(crate) async fn read(
        &self,
        version: &Version,
        range: Range<u64>,
        remote: &dyn Remote,
    ) -> Result<Bytes, Error> {
        let end = range.end.min(version.size);
        let mut offset = range.start;
        let mut parts = Vec::new();
        while offset < end {
            let part = offset..end.min(block_around(offset, version.size).end);
            offset = part.end;
            parts.push(self.read_in_block(version, part, remote).await?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() })
    }

    async fn read_in_block(
        &self,
        version: &Version,
        range: Range<u64>,
        remote: &dyn Remote,
    ) -> Result<Bytes, Error> {
        if self.is_hanging() {
            return remote.fetch(range).await;
        }
        let whole = block_around(range.start, version.size);
        let block = version.block(&whole);
        let part = (range.start - whole.start) as usize..(range.end - whole.start) as usize;
        let under_way = self.fetches.lock().get(&block).and_then(Weak::upgrade);
        if under_way.is_none()
            && let Some(bytes) = self.load(block, part.clone()).await
        {
            return Ok(bytes);
        }
        let Some(fetch) = under_way.or_else(|| self.join_fetch(block)) else {
            return remote.fetch(range).await;
        };
        let fetched = fetch.get_or_init(move || self.fetch(block, whole, remote)).await;
        fetched.clone().map(|bytes| bytes.slice(part))
    }

    async fn load(&self, block: BlockId, part: Range<usize>) -> Option<Bytes> {
        self.on_disk(move |folder| folder.read(block, part)).await?
    }

    /// Nothing if the disk fails or hangs.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Folder) -> io::Result<T> + Send + 'static,
    ) -> Option<T> {
        if self.is_hanging() {
            return None;
        }
        let folder = self.folder.clone();
        let mut call = Box::pin(blocking(move || work(&folder)));
        if let Ok(done) = timeout(DISK_TIMEOUT, &mut call).await {
            return done.inspect_err(|error| self.log(error)).ok();
        }
        self.log(&io::Error::new(io::ErrorKind::TimedOut, "its disk does not answer"));
        let overdue = self.overdue.clone();
        overdue.fetch_add(1, Ordering::Relaxed);
        onefold_worker::spawn(async move {
            drop(call.await);
            overdue.fetch_sub(1, Ordering::Relaxed);
        });
        None
    }

    fn is_hanging(&self) -> bool {
        self.overdue.load(Ordering::Relaxed) > 0
    }

    /// Nothing if too many blocks are on their way.
    fn join_fetch(&self, block: BlockId) -> Option<Arc<Fetch>> {
        let mut fetches = self.fetches.lock();
        fetches.retain(|_, fetch| fetch.strong_count() > 0);
        if let Some(fetch) = fetches.get(&block).and_then(Weak::upgrade) {
            return Some(fetch);
        }
        if fetches.len() >= FETCHES_MAX {
            return None;
        }
        let fetch = Arc::new(Fetch::new());
        fetches.insert(block, Arc::downgrade(&fetch));
        Some(fetch)
    }

    /// The reader waits for the write, so that no queue grows before a slow disk.
    async fn fetch(
        &self,
        block: BlockId,
        whole: Range<u64>,
        remote: &dyn Remote,
    ) -> Result<Bytes, Error> {
        let bytes = remote.fetch(whole).await?;
        let kept = bytes.clone();
        self.on_disk(move |folder| folder.write(block, &kept)).await;
        Ok(bytes)
    }

    fn log(&self, error: &io::Error) {
        let mut logged_at = self.logged_at.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
            *logged_at = Some(Instant::now());
            tracing::error!(
                "the cache has failed, and the cluster is read instead: {error}; unless the machine has crashed, check the disk of --cache-dir"
            );
        }
    }
}
