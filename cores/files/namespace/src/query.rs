//! Reads of the namespace: plain functions of one consistent view, without the log.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::str;

use bytes::Bytes;
use onefold_files_api::content::Content;
use onefold_files_api::image::HIDDEN;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{
    BucketInfo, Condition, FilePath, FilesError, ListEntry, ListPage, ListRequest, PartInfo,
    PartPage, RecordPage, RemovedInfo, Totals, UploadInfo, UploadPage, Version, VersionPage,
    Versioning, VersionsRequest, limits,
};
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_table_core::{KeyRange, Order, View};
use onefold_types::{ChunkId, NodeId, Timestamp};

use super::chunks::get_chunk;
use super::groups::{INTERNAL, is_internal};
use super::keys;
use super::records::{
    BucketId, BucketRecord, Counters, Directory, Entry, EntryHead, FileRecord, UploadId,
    UploadRecord, corrupt, decode,
};
use super::relocate::Users;
use super::state::Stop;
use super::tree::{components, find_directory, find_file, get_bucket, no_such_bucket, no_such_key};
use super::uploads::{get_upload, no_such_upload, parts};
use super::versions::get_version;
use super::walk::{Found, Walk, after_prefix};

/// Reads of one view of the namespace.
pub struct Query<'a>(pub &'a dyn View);

type Answer<T> = Result<T, FilesError>;

impl From<Stop> for FilesError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Declined(why) => Self::Unavailable { reason: format!("{why:?}") },
            Stop::Refused(error) => error,
            Stop::Posix(refusal) => Self::Invalid { reason: format!("{refusal:?}") },
            Stop::Outdated => Self::Unavailable { reason: "the file was changed meanwhile".into() },
            Stop::Table(error) => error.into(),
        }
    }
}

pub(super) fn text(key: Vec<u8>) -> Answer<String> {
    String::from_utf8(key).map_err(|error| corrupt("name", error).into())
}

fn info(name: String, record: &BucketRecord, used: Totals) -> BucketInfo {
    let BucketRecord { created, quota, versioning, .. } = *record;
    BucketInfo { name, created, used, quota, versioning }
}

impl Query<'_> {
    fn bucket_record(&self, bucket: &str) -> Answer<BucketRecord> {
        get_bucket(self.0, bucket)?.ok_or_else(|| no_such_bucket(bucket))
    }

    fn tree(&self, bucket: &str) -> Answer<Directory> {
        Ok(self.bucket_record(bucket)?.tree)
    }

    pub(super) fn bucket_id(&self, bucket: &str) -> Answer<BucketId> {
        Ok(self.bucket_record(bucket)?.id)
    }

    /// The totals of all buckets and chunks.
    pub fn counters(&self) -> Answer<Counters> {
        let value = self.0.get(keys::COUNTERS)?;
        Ok(value.map_or(Ok(Counters::default()), |bytes| decode("counters", &bytes))?)
    }

    /// The same without the copies that transfers are making or have left behind.
    pub fn users_counters(&self) -> Answer<Counters> {
        let mut counters = self.counters()?;
        for pair in self.0.scan(KeyRange::prefix(&keys::bucket(INTERNAL)), Order::Ascending) {
            counters.buckets -= 1;
            counters.used = counters.used - decode::<BucketRecord>("bucket", &pair?.1)?.used();
        }
        Ok(counters)
    }

    /// One bucket.
    pub fn bucket(&self, bucket: &str) -> Answer<BucketInfo> {
        let record = self.bucket_record(bucket)?;
        Ok(info(bucket.to_owned(), &record, record.charged(self.0)?))
    }

    /// One bucket with every name of a file counted, as its copy in another group has to be.
    pub(super) fn frozen_bucket(&self, bucket: &str) -> Answer<BucketInfo> {
        let record = self.bucket_record(bucket)?;
        Ok(info(bucket.to_owned(), &record, record.used()))
    }

    /// All buckets, by name.
    pub fn buckets(&self) -> Answer<Vec<BucketInfo>> {
        let mut buckets = self.buckets_with_hidden()?;
        buckets.retain(|bucket| !bucket.name.starts_with(HIDDEN));
        Ok(buckets)
    }

    /// The names that buckets will have once their restore has ended.
    pub fn buckets_being_restored(&self) -> Answer<Vec<String>> {
        let name =
            |it: &BucketInfo| Some(it.name.strip_prefix(HIDDEN)?.split(HIDDEN).next()?.into());
        let buckets = self.buckets_with_hidden()?;
        Ok(buckets.iter().filter(|it| !is_internal(&it.name)).filter_map(name).collect())
    }

    fn buckets_with_hidden(&self) -> Answer<Vec<BucketInfo>> {
        let mut buckets = Vec::new();
        for pair in self.0.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
            let (key, value) = pair?;
            let record: BucketRecord = decode("bucket", &value)?;
            buckets.push(info(text(key[1..].to_vec())?, &record, record.charged(self.0)?));
        }
        Ok(buckets)
    }

    /// A file that has to be there.
    pub fn file(&self, bucket: &str, key: &str) -> Answer<FileRecord> {
        let tree = self.tree(bucket)?;
        find_file(self.0, &tree, key)?.ok_or_else(|| no_such_key(bucket, key))
    }

    /// A file, if it is there.
    pub fn find_file(&self, bucket: &str, key: &str) -> Answer<Option<FileRecord>> {
        Ok(find_file(self.0, &self.tree(bucket)?, key)?)
    }

    /// Whether a file may be put there, as far as is known.
    pub fn check_target(&self, path: (&str, &str), condition: &Condition) -> Answer<()> {
        self.check_open()?;
        Ok(super::files::check_path(self.0, &self.tree(path.0)?, path, condition)?)
    }

    /// Whether a bucket has versions.
    pub fn versioning(&self, bucket: &str) -> Answer<Versioning> {
        Ok(self.bucket_record(bucket)?.versioning)
    }

    /// A setting of a bucket.
    pub fn setting(&self, bucket: &str, setting: BucketSetting) -> Answer<Option<Bytes>> {
        Ok(self.0.get(&keys::setting(self.bucket_id(bucket)?, setting))?)
    }

    /// Several settings, in the order of `settings`.
    pub fn settings(&self, bucket: &str, settings: &[BucketSetting]) -> Answer<Vec<Option<Bytes>>> {
        let bucket = self.bucket_id(bucket)?;
        let get = |setting: &BucketSetting| Ok(self.0.get(&keys::setting(bucket, *setting))?);
        settings.iter().map(get).collect()
    }

    /// A version of a file, or the latest.
    pub fn version(&self, bucket: &str, key: &str, version: Option<Version>) -> Answer<FileRecord> {
        Ok(get_version(self.0, &self.bucket_record(bucket)?, (bucket, key), version)?)
    }

    /// A page of versions.
    pub fn list_versions(&self, request: &VersionsRequest) -> Answer<VersionPage> {
        super::version_list::list(self.0, request)
    }

    /// What is below a folder, or the size of a file.
    pub fn totals(&self, path: &FilePath) -> Answer<Totals> {
        let tree = self.tree(path.bucket())?;
        let missing = || no_such_key(path.bucket(), path.key());
        if !path.is_directory() {
            return Ok(find_file(self.0, &tree, path.key())?.ok_or_else(missing)?.totals());
        }
        let (names, _) = components(path.key());
        let found = find_directory(self.0, &tree, &names)?;
        Ok(found.ok_or_else(missing)?.totals)
    }

    /// Where the records of a file are.
    pub fn records(&self, bucket: &str, key: &str, from: u64, limit: usize) -> Answer<RecordPage> {
        let FileRecord { info, records, .. } = self.file(bucket, key)?;
        let limit = limit.min(limits::APPEND_RECORDS_MAX);
        Ok(super::append::records(self.0, (&records, info.size), from, limit)?)
    }

    /// What was removed from a bucket and can be brought back.
    pub fn removed(
        &self,
        bucket: &str,
        prefix: &str,
        after: Option<&(String, u64)>,
    ) -> Answer<Vec<RemovedInfo>> {
        let limit = limits::PAGE_ENTRIES_MAX;
        super::removed::list(self.0, self.bucket_id(bucket)?, prefix, after, limit)
    }

    /// Files whose keys start with `prefix`, after a key, with their content.
    pub fn files_under(
        &self,
        bucket: &str,
        prefix: &str,
        start_after: Option<&str>,
        limit: usize,
    ) -> Answer<Vec<(String, FileRecord)>> {
        let mut walk = self.walk(&self.tree(bucket)?, prefix, start_after)?;
        let mut files = Vec::new();
        while files.len() < limit
            && let Some(found) = walk.next()?
            && found.key.starts_with(prefix.as_bytes())
        {
            let Entry::File(file) = found.entry(self.0)? else { continue };
            files.push((text(found.key)?, file));
        }
        Ok(files)
    }

    fn walk(&self, tree: &Directory, prefix: &str, after: Option<&str>) -> Answer<Walk<'_>> {
        let mut from = prefix.as_bytes().to_vec();
        if let Some(after) = after
            && after.as_bytes() >= from.as_slice()
        {
            from = [after.as_bytes(), b"\0"].concat();
        }
        Ok(Walk::starting_at(self.0, tree, &from)?)
    }

    /// A page of keys, rolled up at the delimiter. What a common prefix hides is not walked.
    pub fn list(&self, request: &ListRequest) -> Answer<ListPage> {
        let tree = self.tree(&request.bucket)?;
        let limit = request.limit.min(limits::PAGE_ENTRIES_MAX);
        let delimiter = request.delimiter.as_deref().filter(|delimiter| !delimiter.is_empty());
        let after = request.start_after.as_deref();
        let mut walk = self.walk(&tree, &request.prefix, after)?;
        let mut page = ListPage::default();
        let mut last = None;
        while let Some(Found { key, value }) = walk.next()?
            && key.starts_with(request.prefix.as_bytes())
        {
            let key = text(key)?;
            let rolled = delimiter.and_then(|delimiter| {
                let end = key[request.prefix.len()..].find(delimiter)? + delimiter.len();
                Some(key[..request.prefix.len() + end].to_owned())
            });
            let seen = rolled.is_some() && rolled.as_deref() == after;
            if !seen && page.entries.len() + page.common_prefixes.len() == limit {
                page.next = last;
                break;
            }
            if let Some(common) = rolled {
                let next = after_prefix(common.as_bytes());
                if !seen {
                    last = Some(common.clone());
                    page.common_prefixes.push(common);
                }
                match next {
                    Some(next) => walk.seek(&next)?,
                    None => break,
                }
            } else {
                let EntryHead::File(info, _) = EntryHead::decode(&value)? else { continue };
                last = Some(key.clone());
                page.entries.push(ListEntry { key, info });
            }
        }
        Ok(page)
    }

    fn upload(&self, bucket: &str, key: &str, upload: &str) -> Answer<(UploadId, UploadRecord)> {
        let of_bucket = self.bucket_id(bucket)?;
        let id = UploadId::parse(upload).ok_or_else(|| no_such_upload(upload))?;
        let record = get_upload(self.0, of_bucket, key, id)?;
        Ok((id, record.ok_or_else(|| no_such_upload(upload))?))
    }

    /// Whether a part of this number can be written as far as is known.
    pub fn check_part(&self, path: (&str, &str, &str), number: u16) -> Answer<()> {
        let (id, _) = self.upload(path.0, path.1, path.2)?;
        if self.0.get(&keys::part(id, number))?.is_some() {
            return Ok(());
        }
        self.check_room(path.0)
    }

    /// Whether a bucket and its account may hold more bytes than they do.
    pub fn check_room(&self, bucket: &str) -> Answer<()> {
        let BucketInfo { used, quota, .. } = self.bucket(bucket)?;
        let Some(most) = quota.bytes.filter(|most| used.bytes >= *most) else {
            return self.check_room_of_owner(bucket);
        };
        let reason = format!("{} bytes of {most}", used.bytes);
        Err(FilesError::QuotaExceeded { bucket: bucket.to_owned(), reason })
    }

    /// A page of the parts of an upload.
    pub fn parts(
        &self,
        (bucket, key, upload): (&str, &str, &str),
        after: u16,
        limit: usize,
    ) -> Answer<PartPage> {
        let (id, record) = self.upload(bucket, key, upload)?;
        let limit = limit.min(limits::PAGE_ENTRIES_MAX);
        let mut page = PartPage { options: record.options, ..PartPage::default() };
        for part in parts(self.0, id, after) {
            let (number, part) = part?;
            if page.parts.len() == limit {
                page.next = page.parts.last().map(|part| part.number);
                break;
            }
            let (size, etag) = (part.content.size(), part.etag);
            let (modified, headers) = (part.modified, part.headers);
            page.parts.push(PartInfo { number, size, etag, modified, headers });
        }
        Ok(page)
    }

    /// Where the bytes of an upload's parts are, by their numbers.
    pub fn part_contents(
        &self,
        (bucket, key, upload): (&str, &str, &str),
    ) -> Answer<BTreeMap<u16, Content>> {
        let (id, _) = self.upload(bucket, key, upload)?;
        let contents = parts(self.0, id, 0).map(|it| it.map(|(number, it)| (number, it.content)));
        Ok(contents.collect::<Result<_, _>>()?)
    }

    /// A page of uploads in progress.
    pub fn uploads(
        &self,
        bucket: &str,
        prefix: &str,
        after: Option<&(String, Option<String>)>,
        limit: usize,
    ) -> Answer<UploadPage> {
        let bucket = self.bucket_id(bucket)?;
        let mut range = KeyRange::prefix(&keys::uploads_under(bucket, prefix));
        if let Some((key, upload)) = after {
            let end = match upload.as_deref().map(UploadId::parse) {
                Some(Some(upload)) => keys::upload(bucket, key, upload),
                Some(None) => return Err(no_such_upload(upload.as_deref().unwrap_or_default())),
                None => keys::upload(bucket, key, UploadId(u64::MAX)),
            };
            if range.contains(&end) {
                range = range.rest_after(end);
            } else if end > keys::uploads_under(bucket, prefix) {
                return Ok(UploadPage::default());
            }
        }
        let limit = limit.min(limits::PAGE_ENTRIES_MAX);
        let mut page = UploadPage::default();
        for pair in self.0.scan(range, Order::Ascending) {
            let (key, value) = pair?;
            if page.uploads.len() == limit {
                page.next = page.uploads.last().map(|last| (last.key.clone(), last.upload.clone()));
                break;
            }
            let (key, id) = keys::parse_upload(&key).ok_or_else(|| corrupt("upload", "key"))?;
            let record: UploadRecord = decode("upload", &value)?;
            let (upload, created) = (id.to_string(), record.created);
            page.uploads.push(UploadInfo { key, upload, created });
        }
        Ok(page)
    }

    /// What is known of a chunk.
    pub fn chunk(&self, chunk: ChunkId) -> Answer<Option<ChunkRecord>> {
        Ok(get_chunk(self.0, chunk)?)
    }

    pub(super) fn chunks_in(
        &self,
        prefix: &[u8],
        after: Option<ChunkId>,
        limit: usize,
    ) -> Answer<Vec<ChunkId>> {
        let mut range = KeyRange::prefix(prefix);
        if let Some(after) = after {
            range = range.rest_after([prefix, &after.0.to_be_bytes()].concat());
        }
        let mut chunks = Vec::new();
        for pair in self.0.scan(range, Order::Ascending).take(limit) {
            let (key, _): (Bytes, Bytes) = pair?;
            chunks.push(keys::trailing_chunk(&key).ok_or_else(|| corrupt("chunk", "short key"))?);
        }
        Ok(chunks)
    }

    fn has_any(&self, range: KeyRange) -> Answer<bool> {
        Ok(self.0.scan(range, Order::Ascending).next().transpose()?.is_some())
    }

    /// The row of a file, and the file.
    pub fn row(&self, bucket: &str, key: &str) -> Answer<Option<(Bytes, FileRecord)>> {
        let tree = self.tree(bucket)?;
        let row = super::relocate::row_of(self.0, &tree, key)?;
        Ok(row.zip(find_file(self.0, &tree, key)?))
    }

    /// Chunks that hold mostly bytes of files that are gone, or of other groups; after a chunk.
    pub fn sparse(&self, after: Option<ChunkId>, limit: usize) -> Answer<Vec<ChunkId>> {
        self.chunks_in(&keys::sparse_chunks(), after, limit)
    }

    /// Rows of files that refer to some chunks, after a row.
    pub fn users_of(
        &self,
        chunks: &BTreeSet<ChunkId>,
        after: Option<Bytes>,
        limit: usize,
    ) -> Answer<Users> {
        Ok(super::relocate::users(self.0, chunks, after, limit)?)
    }

    /// Whether a chunk has been without references since before `due`.
    pub fn has_garbage(&self, due: Timestamp) -> Answer<bool> {
        let (start, end) = keys::garbage_until(due);
        self.has_any(KeyRange::half_open(start, end))
    }

    /// Whether something that can be brought back was removed before `due`.
    pub fn has_removed(&self, due: Timestamp) -> Answer<bool> {
        let (start, end) = keys::removed_until(due);
        Ok(self.has_any(KeyRange::half_open(start, end))?
            || self.has_any(KeyRange::prefix(&keys::gone_buckets()))?)
    }

    /// Whether there are rows that nobody owns.
    pub fn has_ownerless(&self) -> Answer<bool> {
        self.has_any(KeyRange::prefix(&keys::all_ownerless()))
    }

    /// Whether directories have more layers than is good for reading them.
    pub fn has_merges(&self) -> Answer<bool> {
        self.has_any(KeyRange::prefix(&keys::merges()))
    }

    /// All chunks, after a chunk.
    pub fn chunks(&self, after: Option<ChunkId>, limit: usize) -> Answer<Vec<ChunkId>> {
        self.chunks_in(&keys::chunks(), after, limit)
    }

    /// Those of the chunks that wait for garbage collection.
    pub fn garbage_among(&self, chunks: &[ChunkId]) -> Answer<Vec<ChunkId>> {
        let mut garbage = Vec::new();
        for &chunk in chunks {
            let record = self.chunk(chunk)?;
            if record.is_some_and(|it| it.state == ChunkState::Sealed && it.references == 0) {
                garbage.push(chunk);
            }
        }
        Ok(garbage)
    }

    /// Chunks that are not sealed, after a chunk.
    pub fn open_chunks(&self, after: Option<ChunkId>, limit: usize) -> Answer<Vec<ChunkId>> {
        self.chunks_in(&keys::open_chunks(), after, limit)
    }

    /// Chunks with a replica on the node, after a chunk.
    pub fn chunks_on(
        &self,
        node: NodeId,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Answer<Vec<ChunkId>> {
        self.chunks_in(&keys::replicas(node), after, limit)
    }

    /// Sealed chunks with this number of replicas, fewer than wanted, after a chunk.
    pub fn under_replicated_chunks(
        &self,
        replicas: usize,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Answer<Vec<ChunkId>> {
        self.chunks_in(&keys::under_replicated_with(replicas), after, limit)
    }
}
