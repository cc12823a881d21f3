//! What requests carry and what answers say.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::{Add, Sub};

use onefold_types::{NodeId, Timestamp};
use serde::{Deserialize, Serialize};

use super::attributes::Attributes;
use super::path::FilePath;
use super::versions::Versioning;
use crate::attributes::{HasHeaders, Headers};

/// One file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileInfo {
    /// Bytes.
    pub size: u64,
    /// The ETag without quotes: the MD5 in hexadecimal, or `MD5-OF-MD5S-N` after a multipart
    /// upload.
    pub etag: String,
    /// When it became visible in its present form.
    pub modified: Timestamp,
    /// What is stored with it.
    pub attributes: Attributes,
}

impl FileInfo {
    /// Whether a file still has the bytes and the fields that a reader has seen. Readers get its key in another form.
    #[doc(hidden)]
    pub fn is_as_read(&self, read: &Self) -> bool {
        let visible = |file: &Self| {
            let mut attributes = file.attributes.clone();
            attributes.forget_encryption();
            attributes
        };
        self.etag == read.etag && visible(self) == visible(read)
    }
}

/// How many files there are, and how many bytes they have. Bytes that files share count for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Files.
    pub files: u64,
    /// Bytes.
    pub bytes: u64,
}

impl Add for Totals {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { files: self.files + other.files, bytes: self.bytes + other.bytes }
    }
}

impl Sub for Totals {
    type Output = Self;

    fn sub(self, part: Self) -> Self {
        Self { files: self.files - part.files, bytes: self.bytes - part.bytes }
    }
}

/// What a bucket may hold at most, all versions included. `None` is without a bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Files.
    pub files: Option<u64>,
    /// Bytes.
    pub bytes: Option<u64>,
}

/// One bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketInfo {
    /// Its name.
    pub name: String,
    /// When it was created.
    pub created: Timestamp,
    /// What it holds, all versions included. The hard links of a file count once.
    pub used: Totals,
    /// What it may hold.
    pub quota: Quota,
    /// Whether it keeps what is replaced and removed.
    pub versioning: Versioning,
}

/// What must hold at the moment when a file becomes visible under its key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// Nothing: a file that is there is replaced.
    #[default]
    Always,
    /// No file has the key (`If-None-Match: *`).
    IfAbsent,
    /// A file has the key, and this ETag, without quotes (`If-Match`).
    IfMatch(String),
    /// No folder has the file's name, and no file that of a folder above it: as in file systems where a
    /// name means one thing.
    InTree,
}

/// How a file is created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateOptions {
    /// Stored with the file.
    pub attributes: Attributes,
    /// Checked when the file becomes visible; and early, when that can save the caller's bytes.
    pub condition: Condition,
}

/// What the writer learned only while it wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishOptions {
    /// Use this ETag instead of the MD5 of the bytes.
    pub etag: Option<String>,
    /// Refuse with [`FilesError::BadDigest`](super::FilesError::BadDigest) unless the bytes have
    /// this MD5 (`Content-MD5`).
    pub expected_md5: Option<[u8; 16]>,
    /// Headers to add to the attributes, such as a checksum that came as a trailer.
    pub headers: BTreeMap<String, String>,
}

impl HasHeaders for FinishOptions {
    fn stored(&self) -> &Headers {
        &self.headers
    }

    fn stored_mut(&mut self) -> &mut Headers {
        &mut self.headers
    }
}

/// How a file is copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyOptions {
    /// `None` copies the source's attributes, `Some` replaces them.
    pub attributes: Option<Attributes>,
    /// On the target.
    pub condition: Condition,
    /// The source must have this ETag when it is copied.
    pub source_etag: Option<String>,
}

/// Which keys to list. Keys come in the order of their UTF-8 bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListRequest {
    /// The bucket.
    pub bucket: String,
    /// Only keys that start with this.
    pub prefix: String,
    /// Keys that contain this after the prefix are rolled up into one common prefix, which ends with
    /// it. `None` and the empty string roll nothing up.
    pub delimiter: Option<String>,
    /// Only keys after this one. A common prefix equal to it is not listed again; so
    /// [`ListPage::next`] fits here, whether the page ended with a key or with a common prefix.
    pub start_after: Option<String>,
    /// Most keys and common prefixes together; at most
    /// [`PAGE_ENTRIES_MAX`](super::limits::PAGE_ENTRIES_MAX), which larger values mean too.
    pub limit: usize,
}

/// One file of a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListEntry {
    /// Its key.
    pub key: String,
    /// The file.
    pub info: FileInfo,
}

/// One page of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListPage {
    /// Files, ascending.
    pub entries: Vec<ListEntry>,
    /// Common prefixes, ascending.
    pub common_prefixes: Vec<String>,
    /// Where the next page starts (its `start_after`); `None` when this is the last.
    pub next: Option<String>,
}

/// One part of a multipart upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartInfo {
    /// 1 to [`PART_NUMBER_MAX`](super::limits::PART_NUMBER_MAX).
    pub number: u16,
    /// Bytes.
    pub size: u64,
    /// MD5 in hexadecimal.
    pub etag: String,
    /// When it was uploaded.
    pub modified: Timestamp,
    /// Headers given at the part's end, such as its checksum.
    pub headers: BTreeMap<String, String>,
}

impl HasHeaders for PartInfo {
    fn stored(&self) -> &Headers {
        &self.headers
    }

    fn stored_mut(&mut self) -> &mut Headers {
        &mut self.headers
    }
}

/// One page of parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartPage {
    /// Parts, by ascending number.
    pub parts: Vec<PartInfo>,
    /// The number after which the next page starts; `None` when this is the last.
    pub next: Option<u16>,
    /// What was given when the upload was created.
    pub options: CreateOptions,
}

/// One multipart upload that is neither completed nor aborted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadInfo {
    /// The key of the file to be.
    pub key: String,
    /// The upload's id.
    pub upload: String,
    /// When it was created.
    pub created: Timestamp,
}

/// One page of uploads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadPage {
    /// Uploads, by ascending key, then id.
    pub uploads: Vec<UploadInfo>,
    /// The key and the id after which the next page starts; `None` when this is the last.
    pub next: Option<(String, String)>,
}

/// Which files to split for parallel reading.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitRequest {
    /// The bucket.
    pub bucket: String,
    /// Files whose keys start with this.
    pub prefix: String,
    /// Only the file whose key is exactly `prefix`; none if there is no such file.
    pub exact: bool,
    /// The size to aim at; splits end where chunks end when that is near. At least 1.
    pub target_bytes: u64,
    /// Only files after this key.
    pub start_after: Option<String>,
    /// Most files in the page; at most [`PAGE_ENTRIES_MAX`](super::limits::PAGE_ENTRIES_MAX).
    pub limit: usize,
}

/// A range of a file, and where its bytes are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// The file.
    pub file: FilePath,
    /// The file's ETag when it was split.
    pub etag: String,
    /// First byte.
    pub offset: u64,
    /// Bytes.
    pub length: u64,
    /// Nodes that hold most of the bytes, best first; empty when any node is as good.
    pub hosts: Vec<NodeId>,
}

/// The splits of a page of files. Empty files have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitPage {
    /// By file, then by offset.
    pub splits: Vec<Split>,
    /// The key after which the next page starts; `None` when this is the last.
    pub next: Option<String>,
}

/// How far a node has read and verified its replicas: it does so in rounds over all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scrub {
    /// When the present or the last round began, by the node's clock; zero before the first.
    pub began: Timestamp,
    /// Whether it goes on.
    pub runs: bool,
    /// Bytes in the node's chunks when it began.
    pub bytes: u64,
    /// Bytes verified so far.
    pub verified_bytes: u64,
    /// Replicas that were found damaged.
    pub damaged: u64,
}

/// One chunkserver as the namespace's leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerUsage {
    /// The node.
    pub node: NodeId,
    /// Whether it reported lately.
    pub alive: bool,
    /// Bytes free for chunks.
    pub free_bytes: u64,
    /// Bytes in chunks.
    pub used_bytes: u64,
    /// Whether there is no room for new chunks.
    pub is_full: bool,
    /// Replicas that it holds.
    pub chunks: u64,
    /// How far they are verified.
    pub scrub: Scrub,
}

/// What the file system holds, and how well.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Buckets.
    pub buckets: u64,
    /// Files.
    pub files: u64,
    /// Bytes of all files; shared bytes count for each file.
    pub file_bytes: u64,
    /// Chunks.
    pub chunks: u64,
    /// Bytes in chunks that some file or upload uses.
    pub live_bytes: u64,
    /// Removed files and folders that can be brought back.
    pub removed: Totals,
    /// Bytes in chunks that nothing uses any more and that wait for collection.
    pub garbage_bytes: u64,
    /// Chunks with fewer replicas than they should have.
    pub chunks_under_replicated: u64,
    /// Chunks without an undamaged replica on a running node.
    pub chunks_unavailable: u64,
    /// Replicas being made now because one is missing.
    pub repairs_running: u64,
    /// Replicas being moved now to a better place.
    pub moves_running: u64,
    /// Bytes of missing replicas for which there is a node.
    pub missing_bytes: u64,
    /// Bytes that go from fuller disks to emptier ones until they are equally full; zero while they
    /// are nearly so.
    pub uneven_bytes: u64,
    /// Bytes copied between nodes in a second of the last minute.
    pub copied_bytes_per_second: u64,
    /// Chunkservers, by node.
    pub servers: Vec<ServerUsage>,
    /// Nodes that leave the cluster or have left it, and how many chunks still count on a replica
    /// there; counted up to 100,000.
    pub leaving: BTreeMap<NodeId, u64>,
}

/// What becomes of what is removed from a bucket without versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// It can be brought back for a while, and holds its space as long.
    #[default]
    Undoable,
    /// It is gone for good.
    Final,
}

/// A file or folder that was removed and can be brought back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedInfo {
    /// Its key; a folder's ends in a slash, and the whole content of a bucket has the empty one.
    pub key: String,
    /// Tells it from others that had the key; later ones have greater numbers.
    pub number: u64,
    /// When it was removed.
    pub removed: Timestamp,
    /// What comes back with it.
    pub totals: Totals,
}

/// Records to be appended to a file; their bytes come beside it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendRequest {
    /// The file's bucket.
    pub bucket: String,
    /// The file's key.
    pub key: String,
    /// Bytes of each record, none of them empty, together at most
    /// [`APPEND_BYTES_MAX`](super::limits::APPEND_BYTES_MAX).
    pub lengths: Vec<u64>,
    /// The condition on the file; its attributes if this creates it.
    pub options: CreateOptions,
    /// Only if the file ends there.
    pub offset: Option<u64>,
}

/// Where appended records are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The number of the first one in its file, from 0.
    pub first: u64,
    /// Where it begins.
    pub offset: u64,
    /// The file's size since then.
    pub size: u64,
    /// The file's ETag since then.
    pub etag: String,
    /// When they were appended.
    pub modified: Timestamp,
}

impl From<Appended> for FileInfo {
    /// The file without its attributes.
    fn from(appended: Appended) -> Self {
        let Appended { size, etag, modified, .. } = appended;
        Self { size, etag, modified, attributes: Attributes::default() }
    }
}

/// Consecutive records of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordPage {
    /// The number of the first one, from 0.
    pub first: u64,
    /// Where it begins; the file's size if there is none.
    pub offset: u64,
    /// Bytes of each.
    pub lengths: Vec<u64>,
    /// Records of the whole file.
    pub total: u64,
    /// Tells this file from another one that takes its place; zero if it was never appended to.
    pub identity: u64,
}
