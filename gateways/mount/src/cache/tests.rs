//! A real directory, and a cluster that counts what it is asked for.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt;
use onefold_files::encryption::FileKey;
use onefold_files::{Attributes, Extent};
use onefold_mount_core::CACHE_BLOCK_BYTES as BLOCK;
use onefold_types::{ChunkId, Timestamp};
use tempfile::{TempDir, tempdir};

use super::*;

struct CountedFile {
    info: FileInfo,
    content: Content,
    bytes: Bytes,
    fetched_bytes: AtomicU64,
}

impl CountedFile {
    fn new(size: u64) -> Self {
        let attributes = Attributes::default();
        let info = FileInfo { size, etag: "a".into(), modified: Timestamp(1), attributes };
        let extent = Extent { chunk: ChunkId(1), offset: 0, length: size as u32 };
        // A prime period, so that no two segments are alike.
        let period: Vec<u8> = (0..251).collect();
        let mut bytes = period.repeat(size as usize / period.len() + 1);
        bytes.truncate(size as usize);
        let content = Content::in_chunks(vec![extent]);
        Self { info, content, bytes: bytes.into(), fetched_bytes: AtomicU64::new(0) }
    }

    fn slice(&self, range: Range<u64>) -> Bytes {
        self.bytes.slice(range.start as usize..range.end as usize)
    }

    /// Reads through the cache, checks the bytes, and answers how many were fetched.
    async fn read(&self, cache: &Cache, range: Range<u64>) -> u64 {
        let version = Version::of(&self.info, &self.content);
        let read = cache.read(&version, range.clone(), self).await.unwrap();
        assert!(read == self.slice(range), "other bytes were read");
        self.fetched_bytes.swap(0, Ordering::Relaxed)
    }
}

impl Remote for CountedFile {
    fn fetch(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, Error>> {
        self.fetched_bytes.fetch_add(range.end - range.start, Ordering::Relaxed);
        let bytes = self.slice(range);
        std::future::ready(Ok(bytes)).boxed()
    }
}

fn options(directory: &TempDir, bytes_max: u64) -> CacheOptions {
    CacheOptions { directory: directory.path().to_owned(), bytes_max, keeps_encrypted: false }
}

async fn open(directory: &TempDir, bytes_max: u64) -> Cache {
    Cache::open(&options(directory, bytes_max), Path::new("/mountpoint")).await.unwrap()
}

fn files(directory: &TempDir) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory.path().join(folder::NAME)).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[tokio::test]
async fn a_block_is_fetched_once_also_across_mounts() {
    let directory = tempdir().unwrap();
    let size = 2 * BLOCK + 70_000;
    let remote = CountedFile::new(size);
    let cache = open(&directory, 8 * BLOCK).await;
    assert_eq!(remote.read(&cache, 5..9).await, BLOCK);
    assert_eq!(remote.read(&cache, 0..size).await, size - BLOCK);
    drop(cache);

    let cache = open(&directory, 8 * BLOCK).await;
    for range in [0..size, 65_535..65_537, BLOCK - 1..BLOCK + 1, size - 1..size, size..size] {
        assert_eq!(remote.read(&cache, range).await, 0);
    }
}

#[tokio::test]
async fn it_stays_within_its_bound_also_when_that_is_lowered() {
    let directory = tempdir().unwrap();
    let remote = CountedFile::new(5 * BLOCK);
    let cache = open(&directory, 4 * BLOCK).await;
    remote.read(&cache, 0..5 * BLOCK).await;
    assert_eq!(files(&directory).len(), 3);
    assert_eq!(remote.read(&cache, 2 * BLOCK..5 * BLOCK).await, 0);
    drop(cache);

    open(&directory, 2 * BLOCK).await;
    assert_eq!(files(&directory).len(), 1);
}

#[tokio::test]
async fn whatever_a_power_loss_or_a_bad_disk_leaves_is_fetched_again() {
    const SEGMENT: usize = 64 << 10;
    let directory = tempdir().unwrap();
    let size = 2 * SEGMENT as u64;
    let remote = CountedFile::new(size);
    remote.read(&open(&directory, BLOCK).await, 0..size).await;
    let path = files(&directory).remove(0);
    let whole = fs::read(&path).unwrap();

    let mut flipped = whole.clone();
    flipped[SEGMENT + 7] ^= 1;
    let mut swapped = whole.clone();
    swapped[..2 * SEGMENT].rotate_left(SEGMENT);
    swapped[2 * SEGMENT..].rotate_left(8);
    let cut = whole[..whole.len() - 1].to_vec();
    for left in [Vec::new(), vec![0; whole.len()], cut, flipped, swapped] {
        fs::write(&path, left).unwrap();
        let cache = open(&directory, BLOCK).await;
        assert_eq!(remote.read(&cache, 0..size).await, size);
        assert_eq!(remote.read(&cache, 0..size).await, 0);
    }
}

#[tokio::test]
async fn the_block_of_another_version_is_not_served_under_this_name() {
    let directory = tempdir().unwrap();
    let cache = open(&directory, BLOCK).await;
    let mut remote = CountedFile::new(1000);
    remote.read(&cache, 0..1000).await;
    let older = files(&directory).remove(0);
    remote.info.modified = Timestamp(2);
    assert_eq!(remote.read(&cache, 0..1000).await, 1000);

    let newer = files(&directory).into_iter().find(|path| *path != older).unwrap();
    fs::rename(older, newer).unwrap();
    assert_eq!(remote.read(&cache, 0..1000).await, 1000);
    remote.info.etag = "b".into();
    assert_eq!(remote.read(&cache, 0..1000).await, 1000);
    remote.content.extents[0].offset = 1;
    assert_eq!(remote.read(&cache, 0..1000).await, 1000);
}

#[tokio::test]
async fn reads_go_on_without_the_directory() {
    let directory = tempdir().unwrap();
    let cache = open(&directory, BLOCK).await;
    let remote = CountedFile::new(1000);
    remote.read(&cache, 0..1000).await;
    fs::remove_dir_all(directory.path().join(folder::NAME)).unwrap();
    assert_eq!(remote.read(&cache, 0..1000).await, 1000);
}

#[tokio::test]
async fn encrypted_files_are_kept_only_if_asked() {
    let directory = tempdir().unwrap();
    let mut cache = open(&directory, BLOCK).await;
    let CountedFile { mut info, content, .. } = CountedFile::new(1000);
    let encrypting = Rules { encrypts: true, ..Rules::default() };
    assert!(cache.version(&info, &content, Rules::default()).is_some());
    assert!(cache.version(&info, &content, encrypting).is_none());
    let _key = FileKey::create(&mut info.attributes, None);
    assert!(cache.version(&info, &content, Rules::default()).is_none());
    cache.keeps_encrypted = true;
    assert!(cache.version(&info, &content, encrypting).is_some());
}

#[test]
fn a_directory_is_refused_if_it_is_taken_covered_or_open_to_others() {
    let directory = tempdir().unwrap();
    let refusal = || Folder::open(directory.path(), BLOCK).err().unwrap().to_string();
    let first = Folder::open(directory.path(), BLOCK).unwrap();
    assert!(refusal().contains("another mount"));
    drop(first);

    let mountpoint = directory.path().canonicalize().unwrap();
    assert!(open_folder(&options(&directory, BLOCK), &mountpoint).is_err());
    let open_to_all = fs::Permissions::from_mode(0o755);
    fs::set_permissions(directory.path().join(folder::NAME), open_to_all).unwrap();
    assert!(refusal().contains("not private"));
}

#[tokio::test]
async fn a_disk_that_hangs_is_passed_by_until_it_answers() {
    let directory = tempdir().unwrap();
    let cache = Cache::open(&options(&directory, 16 * BLOCK), Path::new("/mount")).await.unwrap();
    let file = CountedFile::new(BLOCK);
    assert_eq!(file.read(&cache, 0..BLOCK).await, BLOCK);

    let (wake, woken) = std::sync::mpsc::channel::<()>();
    assert_eq!(cache.on_disk(move |_| Ok(woken.recv())).await, None);
    assert_eq!(file.read(&cache, 0..10).await, 10);
    drop(wake);
    while cache.is_hanging() {
        tokio::task::yield_now().await;
    }
    assert_eq!(file.read(&cache, 0..10).await, 0);
}
