//! Backups that follow a journal, beside the whole listings that they stand for.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_files_api::content::Content;
use onefold_files_api::image::{BucketEntry, Slot, StoredRecords, StoredVersion};
use onefold_files_api::journal::ChangeCursor;
use onefold_files_api::{FileInfo, Version};
use onefold_image::changes::{Journals, Positions, Scope, Scopes};
use onefold_image::pages::Pager;
use onefold_image::{Blob, BucketImage, ImageError, Manifest, Part, Source, blobs};
use onefold_types::{ClusterId, Timestamp};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::fakes::{Files, Memory};
use super::{KEEP_TWO, whole};
use crate::index::Index;
use crate::layers::{CHAIN_MS_MAX, LAYERS_MAX};
use crate::{Backup, Choice, CreateOptions, Depth, Meter, Repository};

const FILE_BYTES: u32 = 1000;

/// One bucket with a journal, and the target of its backups.
struct Journaled {
    /// Has the manifest, and makes up the bytes of blobs.
    files: Files,
    /// The chunk of each version, the newest first.
    keys: BTreeMap<String, Vec<u64>>,
    epoch: u64,
    rows: Vec<Scope>,
    entries_read: AtomicUsize,
    memory: std::sync::Arc<Memory>,
    repository: Repository,
}

fn key(number: usize) -> String {
    format!("{}/{}", number / 5, number % 5)
}

impl Journaled {
    /// With so many files, and a first backup.
    async fn new(files: usize) -> Self {
        let (memory, mut repository) = super::repository().await;
        repository.blobs_of = blobs;
        let mut bucket = Self {
            files: Files::new(0..0, 0),
            keys: BTreeMap::new(),
            epoch: 1,
            rows: Vec::new(),
            entries_read: 0.into(),
            memory,
            repository,
        };
        for number in 0..files {
            bucket.put(key(number));
        }
        assert!(!bucket.back_up().await.has_layers);
        bucket
    }

    fn put(&mut self, key: String) {
        self.rows.push(Scope::Key(key.clone()));
        self.keys.entry(key).or_default().insert(0, self.rows.len() as u64);
    }

    fn remove(&mut self, scope: Scope) {
        self.keys.retain(|key, _| !scope.contains(key));
        self.rows.push(scope);
    }

    fn listing(&self, scopes: Option<&Scopes>) -> Vec<Bytes> {
        let mut pager = Pager::default();
        pager.push(&BucketEntry::Settings(vec![(0, self.rows.len().to_string().into())]));
        for (key, chunks) in &self.keys {
            for &chunk in chunks.iter().filter(|_| scopes.is_none_or(|scopes| scopes.contains(key)))
            {
                let slot =
                    Slot { key: key.clone(), sequence: (chunk != chunks[0]).then_some(chunk) };
                pager.push(&BucketEntry::Version(version(slot.clone(), chunk)));
                let records = StoredRecords { slot, first: 0, offset: 0, lengths: vec![chunk] };
                pager.push(&BucketEntry::Records(records));
                self.entries_read.fetch_add(1, Ordering::Relaxed);
            }
        }
        pager.finish()
    }

    async fn back_up(&mut self) -> Backup {
        let bucket = &mut self.files.manifest.buckets[0];
        bucket.files = self.keys.values().flatten().count() as u64;
        bucket.bytes = bucket.files * u64::from(FILE_BYTES);
        self.entries_read = 0.into();
        let options = CreateOptions { takes_over: true, ..CreateOptions::default() };
        self.repository.create(self, options, &Meter::new(0)).await.expect("a backup")
    }

    /// The newest backup must give the very pages and bytes that the cluster would.
    async fn compare(&self) {
        let stored = self.repository.stored(Choice::Newest, Meter::new(0).into()).await.unwrap();
        let part = Part::Bucket(self.files.manifest.buckets[0].name.clone());
        let pages: Vec<_> = stored.pages(&part).try_collect().await.unwrap();
        assert!(pages == self.listing(None), "after {} rows", self.rows.len());
        for blob in blobs(&part, &pages.concat()).unwrap() {
            assert!(stored.blob(blob).await == self.blob(blob).await, "{blob:?}");
        }
        drop(stored);
        self.repository.close().await;
    }
}

fn version(slot: Slot, chunk: u64) -> StoredVersion {
    let modified = Timestamp(chunk);
    let info = FileInfo {
        size: FILE_BYTES.into(),
        etag: chunk.to_string(),
        modified,
        attributes: Default::default(),
    };
    let content = Content::in_chunks(vec![Blob { chunk, offset: 0, length: FILE_BYTES }.extent()]);
    StoredVersion { slot, version: Version::Null, modified, info: Some(info), content, records: 1 }
}

#[async_trait]
impl Source for Journaled {
    fn manifest(&self) -> &Manifest {
        &self.files.manifest
    }

    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>> {
        let pages = if *part == Part::Records { Vec::new() } else { self.listing(None) };
        stream::iter(pages).map(Ok).boxed()
    }

    fn journals(&self) -> Option<&dyn Journals> {
        Some(self)
    }

    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        self.files.blob(blob).await
    }
}

#[async_trait]
impl Journals for Journaled {
    async fn positions(&self) -> Positions {
        let end = ChangeCursor::new(self.epoch, self.rows.len() as u64);
        [(self.files.manifest.buckets[0].name.clone(), end)].into()
    }

    async fn changed_since(&self, _: &BucketImage, since: &ChangeCursor) -> Option<Scopes> {
        (since.epoch == self.epoch).then(|| Scopes::new(self.rows[since.row as usize..].to_vec()))
    }

    fn pages_within<'a>(
        &'a self,
        _: &'a str,
        scopes: &'a Scopes,
    ) -> BoxStream<'a, Result<Bytes, ImageError>> {
        stream::iter(self.listing(Some(scopes))).map(Ok).boxed()
    }
}

#[tokio::test]
async fn layers_equal_the_whole_listing_under_random_changes_and_outlast_pruning() {
    let mut bucket = Journaled::new(400).await;
    let mut random = SmallRng::seed_from_u64(1);
    let mut depths = Vec::new();
    let first = bucket.repository.choose(Choice::Newest).await.unwrap().name;
    for _ in 0..LAYERS_MAX + 2 {
        for _ in 0..5 {
            let number = random.random_range(0..25);
            match random.random_range(0..8) {
                0 => bucket.remove(Scope::Prefix(format!("{}/", number / 5))),
                1 | 2 => bucket.remove(Scope::Key(key(number))),
                _ => bucket.put(key(number)),
            }
        }
        let before = bucket.repository.choose(Choice::Newest).await.unwrap().name;
        let made = bucket.back_up().await;
        let expired = Vec::from_iter((before != first).then_some(before));
        assert!(bucket.repository.prune(expired).await.unwrap().freed_bytes.is_some());
        bucket.compare().await;
        let index = Index::of(&bucket.repository, &made).await.unwrap();
        depths.push(index.layers.values().flatten().count());
    }
    assert_eq!(depths, Vec::from_iter((1..=LAYERS_MAX).chain([1, 2])));
    bucket.repository.prune(vec![first]).await.unwrap();
    bucket.compare().await;
    assert_eq!(whole(&bucket.repository).await, [true]);
}

#[tokio::test]
async fn what_is_read_follows_the_changes_and_not_the_bucket() {
    let mut stored = Vec::new();
    for files in [50, 5000] {
        let mut bucket = Journaled::new(files).await;
        for number in 0..10 {
            bucket.put(key(number * files / 10));
        }
        let made = bucket.back_up().await;
        stored.push(made.stored_bytes);
        assert_eq!(bucket.entries_read.load(Ordering::Relaxed), 20, "two versions of each key");
        assert!(made.read_bytes < 12 * u64::from(FILE_BYTES), "{}", made.read_bytes);
        bucket.compare().await;
    }
    // Of the older versions' blobs, which lie in the whole index, nothing is stored again.
    assert!(stored[1] < 2 * stored[0], "{stored:?}");
}

#[tokio::test]
async fn new_files_cost_the_same_reads_of_the_target_whatever_its_index_has() {
    let mut read_bytes = Vec::new();
    for files in [200, 20_000] {
        let mut bucket = Journaled::new(files).await;
        for number in 0..10 {
            bucket.put(key(files + number));
        }
        bucket.memory.objects().read_bytes = 0;
        assert!(bucket.back_up().await.has_layers);
        read_bytes.push(bucket.memory.objects().read_bytes);
        bucket.compare().await;
    }
    assert!(read_bytes[1] < 2 * read_bytes[0], "{read_bytes:?}");
}

#[tokio::test]
async fn damage_in_what_a_backup_passes_on_unread_ends_the_chain_once_it_is_found() {
    for is_verified in [true, false] {
        let mut bucket = Journaled::new(60).await;
        let first = bucket.repository.choose(Choice::Newest).await.unwrap();
        let run = *first.index.last().unwrap();
        bucket
            .memory
            .objects()
            .change(&run.pack.object(), |pack| pack[run.offset as usize + 9] ^= 1);
        bucket.put(key(1));
        if is_verified {
            assert_eq!(whole(&bucket.repository).await, [false]);
        } else {
            let meter = Meter::new(0);
            let attempt = bucket.repository.create(&bucket, Default::default(), &meter).await;
            assert!(attempt.unwrap_err().is_damage(), "the older version is looked up there");
        }
        assert!(!bucket.back_up().await.has_layers);
        bucket.compare().await;
    }
}

#[tokio::test]
async fn any_doubt_has_the_listing_read_whole() {
    for doubt in ["gap", "age", "garbage", "retention", "lost pack", "interruption"] {
        let mut bucket = Journaled::new(60).await;
        let first_packs = bucket.memory.objects().names("packs/");
        bucket.put(key(1));
        assert!(bucket.back_up().await.has_layers);
        bucket.put(key(2));
        match doubt {
            "gap" => bucket.epoch += 1,
            "age" => bucket.files.manifest.taken.0 += CHAIN_MS_MAX,
            "garbage" => bucket.remove(Scope::Prefix("1".to_owned())),
            "retention" => {
                let first = bucket.repository.backups().await.unwrap()[0].name;
                bucket.repository.prune(vec![first]).await.unwrap();
            }
            "lost pack" => drop(bucket.memory.objects().all.remove(&first_packs[0])),
            _ => {
                bucket.files.lost = Some(bucket.rows.len() as u64);
                let meter = Meter::new(0);
                bucket.repository.create(&bucket, Default::default(), &meter).await.unwrap_err();
                bucket.files.lost = None;
            }
        }
        assert!(!bucket.back_up().await.has_layers, "{doubt}");
        bucket.compare().await;
        assert!(bucket.back_up().await.has_layers, "after the {doubt}");
    }
}

#[tokio::test]
async fn another_cluster_finds_its_files_in_the_layers() {
    let mut bucket = Journaled::new(60).await;
    bucket.put(key(99));
    assert!(bucket.back_up().await.has_layers);
    bucket.files.manifest.cluster = ClusterId(2);
    let made = bucket.back_up().await;
    assert!(!made.has_layers);
    assert_eq!(made.read_bytes, bucket.listing(None).concat().len() as u64);
}

#[tokio::test]
async fn verification_finds_a_file_that_the_journal_has_left_out() {
    let mut bucket = Journaled::new(60).await;
    bucket.put(key(99));
    bucket.rows.pop();
    bucket.back_up().await;
    assert_eq!(whole(&bucket.repository).await, [true, false]);
}

#[tokio::test]
async fn an_unreadable_file_is_named_holds_the_backup_before_and_is_taken_again() {
    let mut bucket = Journaled::new(60).await;
    let good = bucket.repository.choose(Choice::Newest).await.unwrap().name;
    bucket.put(key(1));
    bucket.files.rotten = Some(bucket.rows.len() as u64);
    bucket.put(key(2));
    for _ in 0..4 {
        let made = bucket.back_up().await;
        assert_eq!(made.missing.to_string(), "/secret-name/0/1");
        bucket.repository.prune_unattended(KEEP_TWO, made.name).await.unwrap();
    }
    assert_eq!(whole(&bucket.repository).await, [true, false, false]);

    bucket.files.rotten = None;
    for removable in [false, true] {
        assert!(bucket.back_up().await.missing.is_empty());
        bucket.compare().await;
        let expired = bucket.repository.expired(Some(KEEP_TWO), &[]).await.unwrap();
        assert_eq!(expired.removable.contains(&good), removable);
    }
}

#[tokio::test]
async fn a_damaged_page_below_a_layer_costs_only_its_own_entries() {
    let mut bucket = Journaled::new(10_000).await;
    bucket.put(key(10_000));
    let made = bucket.back_up().await;
    let part = Part::Bucket(made.image.buckets[0].name.clone());
    let index = Index::of(&bucket.repository, &made).await.unwrap();
    let page = index.pieces.get(index.pages[&part][1]);
    bucket.memory.objects().change(&page.pack.object(), |pack| {
        pack[page.offset as usize..page.end() as usize].fill(0)
    });

    let stored = bucket.repository.stored(Choice::Newest, Meter::new(0).into()).await.unwrap();
    let pages: Vec<_> = stored.pages(&part).collect().await;
    let intact_bytes: usize = pages.iter().flatten().map(Bytes::len).sum();
    assert_eq!(intact_bytes + page.plain_bytes as usize, bucket.listing(None).concat().len());
    let verdicts =
        bucket.repository.verify(Some(made.name), Depth::Bytes, &Meter::new(0)).await.unwrap();
    assert!(verdicts[0].missing.to_string().starts_with("a part of the listing"));
}
