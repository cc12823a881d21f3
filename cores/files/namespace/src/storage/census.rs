//! Whose bytes a chunk holds. No row says that, so it is found by reading the records of files.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::content::Content;
use onefold_files_api::storage::Storage;
use onefold_files_api::{FilesError, validate_bucket_name};
use onefold_files_layout::Wanted;
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::ChunkId;

use super::Stored;
use crate::records::{
    BucketId, BucketRecord, Directory, Entry, PartRecord, RemovedEntry, RemovedRecord, SharedId,
    corrupt, decode,
};
use crate::versions::VersionRecord;
use crate::{Query, keys};

impl Query<'_> {
    /// For those of the chunks that this group's buckets refer to, their settings. Reads every file
    /// of the group, unless all its buckets have one setting. Leaves out the chunks of a bucket whose setting is
    /// damaged, which so keep the code that they have.
    pub fn census(&self, chunks: &[ChunkId]) -> Result<Vec<(ChunkId, Wanted)>, FilesError> {
        let mut census = Census { view: self.0, wanted: BTreeMap::new(), shared: BTreeSet::new() };
        for &chunk in chunks {
            if self.chunk(chunk)?.is_some_and(|record| record.referenced_bytes > 0) {
                census.wanted.insert(chunk, None);
            }
        }
        if census.wanted.is_empty() {
            return Ok(Vec::new());
        }
        let (mut buckets, mut settings) = (BTreeMap::new(), BTreeSet::new());
        let mut damaged = BTreeMap::new();
        for pair in rows(self.0, &keys::buckets()) {
            let (key, value) = pair?;
            let record: BucketRecord = decode("bucket", &value)?;
            // A hidden bucket without a setting holds files on their way into another one.
            let is_visible =
                str::from_utf8(&key[1..]).is_ok_and(|it| validate_bucket_name(it).is_ok());
            let storage = match Stored::read(self.0, record.id)? {
                Stored::Absent => is_visible.then_some(Storage::Copies),
                Stored::Sound(storage) => Some(storage),
                Stored::Damaged => {
                    // Any setting marks its chunks.
                    damaged.insert(record.id, (record.tree, Storage::Copies));
                    continue;
                }
            };
            settings.insert(storage);
            buckets.extend(storage.map(|storage| (record.id, (record.tree, storage))));
        }
        if !damaged.is_empty() {
            census.take(&damaged)?;
            census.wanted.retain(|_, wanted| wanted.is_none());
            census.shared.clear();
        }
        match settings.pop_first() {
            Some(only) if settings.is_empty() => {
                census.wanted.values_mut().for_each(|it| *it = only.map(Wanted::from))
            }
            _ => census.take(&buckets)?,
        }
        Ok(census.wanted.into_iter().filter_map(|(chunk, it)| Some((chunk, it?))).collect())
    }
}

fn rows<'a>(
    view: &'a dyn View,
    prefix: &[u8],
) -> impl Iterator<Item = Result<(Bytes, Bytes), TableError>> + use<'a> {
    view.scan(KeyRange::prefix(prefix), Order::Ascending)
}

struct Census<'a> {
    view: &'a dyn View,
    wanted: BTreeMap<ChunkId, Option<Wanted>>,
    /// Layers that snapshots share, with each setting for which they were read.
    shared: BTreeSet<(SharedId, Storage)>,
}

impl Census<'_> {
    fn take(
        &mut self,
        buckets: &BTreeMap<BucketId, (Directory, Storage)>,
    ) -> Result<(), TableError> {
        for (&bucket, (tree, storage)) in buckets {
            self.directory(tree.clone(), *storage)?;
            for pair in rows(self.view, &keys::versions_under(bucket, "")) {
                let version: VersionRecord = decode("version", &pair?.1)?;
                version.file.inspect(|file| self.content(&file.content, *storage));
            }
            for pair in rows(self.view, &keys::uploads_under(bucket, "")) {
                let upload = keys::parse_upload(&pair?.0);
                let (_, upload) = upload.ok_or_else(|| corrupt("upload", "malformed key"))?;
                for pair in rows(self.view, &keys::parts(upload)) {
                    self.content(&decode::<PartRecord>("part", &pair?.1)?.content, *storage);
                }
            }
        }
        for pair in rows(self.view, &[keys::REMOVED_TAG]) {
            let removed: RemovedRecord = decode("removed", &pair?.1)?;
            let Some((_, storage)) = buckets.get(&removed.bucket) else { continue };
            match removed.what {
                RemovedEntry::Directory(directory) => self.directory(directory, *storage)?,
                RemovedEntry::File(file) => self.content(&file.content, *storage),
            }
        }
        Ok(())
    }

    /// Goes by layers and not by names, so that a snapshot adds no work.
    fn directory(&mut self, directory: Directory, storage: Storage) -> Result<(), TableError> {
        let mut layers = directory.layers;
        while let Some(layer) = layers.pop() {
            if self.view.get(&keys::owners(layer))?.is_some()
                && !self.shared.insert((layer, storage))
            {
                continue;
            }
            for pair in rows(self.view, &keys::entry(layer, b"")) {
                match Entry::load(self.view, &pair?.1)? {
                    Entry::Directory(below) => layers.extend(below.layers),
                    Entry::File(file) => self.content(&file.content, storage),
                    Entry::Gone => {}
                }
            }
        }
        Ok(())
    }

    fn content(&mut self, content: &Content, storage: Storage) {
        for extent in &content.extents {
            self.wanted
                .entry(extent.chunk)
                .and_modify(|it| *it = Some(it.iter().copied().fold(storage.into(), Wanted::and)));
        }
    }
}
