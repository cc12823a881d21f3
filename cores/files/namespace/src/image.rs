//! Reading buckets for an image of the cluster, from any place on.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::{
    BucketEntry, BucketImage, BucketPlace, Slot, StoredRecords, StoredVersion,
};
use onefold_files_api::{FilesError, limits};
use onefold_table_core::{KeyRange, Order, TableError};
use onefold_types::{ChunkId, Timestamp};

use super::groups::{Scope, is_internal};
use super::query::{Query, text};
use super::records::{BucketId, BucketRecord, Entry, FileRecord, corrupt, decode};
use super::tree::{find_file, get_any_bucket, no_such_bucket};
use super::versions::VersionRecord;
use super::walk::Walk;
use super::{append, keys};

/// Takes an entry, and says whether more are wanted.
type Visitor<'a> = &'a mut dyn FnMut(BucketEntry) -> bool;

type Found = Result<Option<(Slot, VersionRecord)>, FilesError>;

impl Query<'_> {
    /// All buckets by name, the hidden ones too.
    pub fn bucket_images(&self) -> Result<Vec<BucketImage>, FilesError> {
        let mut buckets = Vec::new();
        for pair in self.0.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
            let (key, value) = pair?;
            let BucketRecord { created, versioning, quota, tree, older, .. } =
                decode("bucket", &value)?;
            let (name, all) = (text(key[1..].to_vec())?, tree.totals + older);
            let (files, bytes) = (all.files, all.bytes);
            if !is_internal(&name) {
                buckets.push(BucketImage { name, created, versioning, quota, files, bytes });
            }
        }
        Ok(buckets)
    }

    /// For each bucket a number that is greater after every change of what [`visit`](Self::visit) shows, other
    /// than where bytes lie. The buckets of the root have none.
    pub fn bucket_stamps(&self) -> Result<Vec<(String, u64)>, FilesError> {
        let mut stamps = Vec::new();
        for pair in self.0.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
            let (key, value) = pair?;
            let name = text(key[1..].to_vec())?;
            let stamped = decode::<(BucketRecord, u64)>("bucket", &value).ok();
            stamps.extend(stamped.filter(|_| !is_internal(&name)).map(|(_, stamp)| (name, stamp)));
        }
        Ok(stamps)
    }

    /// Shows the entries of a bucket from a place on.
    pub fn visit(
        &self,
        bucket: &str,
        from: Option<&BucketPlace>,
        visitor: Visitor<'_>,
    ) -> Result<(), FilesError> {
        let record = get_any_bucket(self.0, bucket)?.ok_or_else(|| no_such_bucket(bucket))?;
        if from.is_none() && !visitor(self.settings_entry(record.id)?) {
            return Ok(());
        }
        self.visit_versions(&record, "", from, visitor)
    }

    /// The same for only the keys in some scopes, which are ascending and disjoint.
    #[doc(hidden)]
    pub fn visit_scopes(
        &self,
        bucket: &str,
        scopes: &[Scope],
        from: Option<&BucketPlace>,
        visitor: Visitor<'_>,
    ) -> Result<(), FilesError> {
        let record = get_any_bucket(self.0, bucket)?.ok_or_else(|| no_such_bucket(bucket))?;
        let mut wants_more = from.is_some() || visitor(self.settings_entry(record.id)?);
        for scope in scopes {
            if !wants_more {
                break;
            }
            let within = match from {
                Some(BucketPlace::Records(slot, _)) if scope.contains(&slot.key) => from,
                Some(BucketPlace::Records(slot, _)) if scope.start() < slot.key.as_str() => {
                    continue;
                }
                _ => None,
            };
            if let (Scope::Key(key), None) = (scope, within) {
                wants_more = self.visit_key(&record, key, visitor)?;
                continue;
            }
            self.visit_versions(&record, scope.start(), within, &mut |entry| {
                if !entry.key().is_some_and(|key| scope.contains(key)) {
                    return false;
                }
                wants_more = visitor(entry);
                wants_more
            })?;
        }
        Ok(())
    }

    /// Says whether more is wanted. A walk would look for the next key too, past all deleted ones in between.
    fn visit_key(
        &self,
        record: &BucketRecord,
        key: &str,
        visitor: Visitor<'_>,
    ) -> Result<bool, FilesError> {
        if let Some(file) = find_file(self.0, &record.tree, key)? {
            let slot = Slot { key: key.into(), sequence: None };
            if !self.show(slot, VersionRecord::of(file), None, visitor)? {
                return Ok(false);
            }
        }
        let range = KeyRange::prefix(&keys::versions_of(record.id, key));
        let mut list = self.0.scan(range, Order::Ascending);
        while let Some((slot, version)) = next_listed(list.next())? {
            if !self.show(slot, version, None, visitor)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn settings_entry(&self, bucket: BucketId) -> Result<BucketEntry, TableError> {
        let mut settings = Vec::new();
        for pair in self.0.scan(KeyRange::prefix(&keys::settings(bucket)), Order::Ascending) {
            let (key, value) = pair?;
            settings.extend(key.last().map(|number| (*number, value)));
        }
        Ok(BucketEntry::Settings(settings))
    }

    /// Shows the versions and records of a bucket from a place on, or else from the key `start`.
    pub(super) fn visit_versions(
        &self,
        record: &BucketRecord,
        start: &str,
        from: Option<&BucketPlace>,
        visitor: Visitor<'_>,
    ) -> Result<(), FilesError> {
        let begun = match from {
            Some(BucketPlace::Records(slot, first)) => Some((slot, *first)),
            _ => None,
        };
        let key = begun.map_or(start, |(slot, _)| &slot.key);
        let mut walk = Walk::starting_at(self.0, &record.tree, key.as_bytes())?;
        let sequence = begun.and_then(|(slot, _)| slot.sequence).unwrap_or(u64::MAX);
        let start = core::ops::Bound::Included(keys::version(record.id, key, sequence).into());
        let range = KeyRange { start, ..KeyRange::prefix(&keys::versions_under(record.id, "")) };
        let mut list = self.0.scan(range, Order::Ascending);
        let (mut latest, mut listed) = (next_latest(&mut walk)?, next_listed(list.next())?);
        loop {
            let next = match (&latest, &listed) {
                (Some((a, _)), Some((b, _))) if a.key > b.key => &mut listed,
                (Some(_), _) => &mut latest,
                (None, _) => &mut listed,
            };
            let Some((slot, version)) = next.take() else { return Ok(()) };
            match slot.sequence {
                None => latest = next_latest(&mut walk)?,
                Some(_) => listed = next_listed(list.next())?,
            }
            let first = match begun {
                Some((begun, _)) if slot.rank() < begun.rank() => continue,
                Some((begun, first)) if slot == *begun => Some(first),
                _ => None,
            };
            if !self.show(slot, version, first, visitor)? {
                return Ok(());
            }
        }
    }

    /// Shows a version and its records, or only those from `first` on. Says whether more is wanted.
    pub(super) fn show(
        &self,
        slot: Slot,
        VersionRecord { version, modified, file }: VersionRecord,
        first: Option<u64>,
        visitor: Visitor<'_>,
    ) -> Result<bool, TableError> {
        let (info, content, runs) = match file {
            Some(FileRecord { info, content, records }) => (Some(info), content, records),
            None => Default::default(),
        };
        let size = info.as_ref().map_or(0, |info| info.size);
        let records = runs.last().map_or(0, |run| run.end);
        let stored =
            StoredVersion { slot: slot.clone(), version, modified, info, content, records };
        if first.is_none() && !visitor(BucketEntry::Version(stored)) {
            return Ok(false);
        }
        for first in (first.unwrap_or(0)..records).step_by(limits::APPEND_RECORDS_MAX) {
            let page = append::records(self.0, (&runs, size), first, limits::APPEND_RECORDS_MAX)?;
            let (slot, offset, lengths) = (slot.clone(), page.offset, page.lengths);
            if !visitor(BucketEntry::Records(StoredRecords { slot, first, offset, lengths })) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The chunks that wait for their removal in the root, and that files of an earlier view refer to.
    pub fn garbage_needed_by(&self, earlier: &Query<'_>) -> Result<Vec<ChunkId>, FilesError> {
        let (start, end) = keys::garbage_until(Timestamp(u64::MAX));
        let mut needed = Vec::new();
        for pair in self.0.scan(KeyRange::half_open(start, end), Order::Ascending) {
            let chunk =
                keys::trailing_chunk(&pair?.0).ok_or_else(|| corrupt("garbage", "short key"))?;
            if earlier.chunk(chunk)?.is_some_and(|record| record.references > 0) {
                needed.push(chunk);
            }
        }
        Ok(needed)
    }

    /// Refuses what a namespace that is closed does not take.
    pub fn check_open(&self) -> Result<(), FilesError> {
        super::load::Fence::read(self.0)?.check()
    }
}

fn next_latest(walk: &mut Walk<'_>) -> Found {
    let Some(found) = walk.next()? else { return Ok(None) };
    let Entry::File(file) = found.entry(walk.view)? else {
        return Err(corrupt("directory", "a walk came to a directory").into());
    };
    Ok(Some((Slot { key: text(found.key)?, sequence: None }, VersionRecord::of(file))))
}

fn next_listed(pair: Option<Result<(bytes::Bytes, bytes::Bytes), TableError>>) -> Found {
    let Some((row, value)) = pair.transpose()? else { return Ok(None) };
    let (key, sequence) =
        keys::parse_version(&row).ok_or_else(|| corrupt("version", "malformed key"))?;
    Ok(Some((Slot { key, sequence: Some(sequence) }, decode("version", &value)?)))
}
