//! What the namespace stores. Every value starts with a format byte, so that a later format can be
//! told from this one.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::content::Content;
use onefold_files_api::{CreateOptions, FileInfo, Quota, Totals, Versioning};
use onefold_table_core::TableError;
use onefold_types::{Timestamp, serialize_after};
use serde::{Deserialize, Serialize};

/// The format of all values that this version writes. No released version wrote an older one.
const RECORD_FORMAT: u8 = 3;

/// A bucket, whatever its name is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct BucketId(pub(crate) u64);

/// A layer of directory entries, or a run of record boundaries: something that several owners may
/// share, and whose rows go when the last of them is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SharedId(pub(crate) u64);

/// A directory: what its layers hold, the uppermost first. Only the uppermost layer is written to,
/// and belongs to this directory alone; those below are shared with snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Directory {
    /// At least one.
    pub(crate) layers: Vec<SharedId>,
    /// Everything below it.
    pub(crate) totals: Totals,
}

impl Directory {
    /// An empty directory over an unused layer.
    pub(crate) fn new(layer: SharedId) -> Self {
        Self { layers: vec![layer], totals: Totals::default() }
    }

    /// Where its changes go.
    pub(crate) fn own(&self) -> SharedId {
        self.layers[0]
    }
}

/// A multipart upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct UploadId(pub(crate) u64);

impl UploadId {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        (text.len() == 16).then(|| u64::from_str_radix(text, 16).ok().map(Self)).flatten()
    }
}

impl core::fmt::Display for UploadId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BucketRecord {
    pub(crate) id: BucketId,
    pub(crate) created: Timestamp,
    /// The latest version of each file.
    pub(crate) tree: Directory,
    pub(crate) versioning: Versioning,
    /// Of the versions that are not in the tree.
    pub(crate) older: Totals,
    /// Bytes in parts of uploads that are not complete.
    pub(crate) part_bytes: u64,
    pub(crate) quota: Quota,
}

impl BucketRecord {
    /// What it holds, with every name of a file.
    pub(crate) fn used(&self) -> Totals {
        self.tree.totals + self.older + Totals { files: 0, bytes: self.part_bytes }
    }
}

/// One entry of a layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    Directory(Directory),
    File(FileRecord),
    /// Hides the entry of that name in the layers below.
    Gone,
}

/// One file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecord {
    /// What users are told of it.
    pub info: FileInfo,
    /// Where its bytes are.
    pub content: Content,
    /// Where its records end, if it was written by appending.
    pub(crate) records: Vec<RecordRun>,
}

impl FileRecord {
    /// A file that was written as a whole.
    pub(crate) fn new(info: FileInfo, content: Content) -> Self {
        Self { info, content, records: Vec::new() }
    }

    /// How much a command has to do to give it up or to make another one.
    pub(crate) fn weight(&self) -> usize {
        1 + self.content.extents.len() + self.records.len()
    }

    /// What it adds to its directory's totals.
    pub(crate) fn totals(&self) -> Totals {
        Totals { files: 1, bytes: self.info.size }
    }
}

/// Consecutive records of a file, whose boundaries lie under one id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordRun {
    pub(crate) id: SharedId,
    /// The number after its last record.
    pub(crate) end: u64,
    /// Where the last of its rows begins.
    pub(crate) last_row: u64,
}

/// Marks the id of a run that has no rows, and is counted nowhere.
const NAMING: u64 = 1 << 63;

impl RecordRun {
    /// An empty first run, by which a file keeps the identity that it had in another group.
    pub(crate) fn naming(identity: u64) -> Self {
        Self { id: SharedId(identity | NAMING), end: 0, last_row: 0 }
    }

    /// Of a file's first run: what tells the file from others of its key.
    pub(crate) fn identity(&self) -> u64 {
        self.id.0 & !NAMING
    }
}

impl SharedId {
    /// Whether it stands for rows.
    pub(crate) fn has_rows(self) -> bool {
        self.0 & NAMING == 0
    }
}

/// The boundaries of records that were appended together; its key has the first one's number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Boundaries {
    /// Where the first one starts in the file.
    pub(crate) offset: u64,
    /// Bytes of each.
    pub(crate) lengths: Vec<u64>,
}

/// Something that was removed and can be brought back for a while.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemovedRecord {
    pub(crate) bucket: BucketId,
    /// Its key; that of a directory ends in a slash or is empty.
    pub(crate) key: String,
    pub(crate) what: RemovedEntry,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RemovedEntry {
    Directory(Directory),
    File(FileRecord),
}

impl RemovedEntry {
    pub(crate) fn totals(&self) -> Totals {
        match self {
            Self::Directory(directory) => directory.totals,
            Self::File(file) => file.totals(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UploadRecord {
    pub(crate) created: Timestamp,
    pub(crate) options: CreateOptions,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartRecord {
    pub(crate) etag: String,
    pub(crate) modified: Timestamp,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) content: Content,
}

/// Totals, and the next number to give out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The last number given to a directory, upload or chunk. None is given twice.
    pub last_id: u64,
    /// Buckets.
    pub buckets: u64,
    /// What all buckets hold.
    pub used: Totals,
    /// What was removed and can be brought back.
    pub removed: Totals,
    /// Chunks.
    pub chunks: u64,
    /// Bytes of sealed chunks with references.
    pub live_bytes: u64,
    /// Bytes of sealed chunks without.
    pub garbage_bytes: u64,
}

impl Counters {
    /// A number that was never given out before.
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// A value that no version of this program wrote.
pub(crate) fn corrupt(what: &str, reason: impl core::fmt::Display) -> TableError {
    let file = "(record of the file system's namespace)".into();
    TableError::Corrupt { file, reason: format!("{what}: {reason}") }
}

pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    serialize_after(vec![RECORD_FORMAT], value).expect("records have no unserializable parts")
}

fn body<'a>(what: &str, bytes: &'a [u8]) -> Result<&'a [u8], TableError> {
    match bytes.split_first() {
        Some((&RECORD_FORMAT, body)) => Ok(body),
        Some((format, _)) => Err(corrupt(what, format!("unknown format {format}"))),
        None => Err(corrupt(what, "empty value")),
    }
}

pub(crate) fn decode<'a, T: Deserialize<'a>>(what: &str, bytes: &'a [u8]) -> Result<T, TableError> {
    postcard::from_bytes(body(what, bytes)?).map_err(|error| corrupt(what, error))
}

/// Reads the beginning of a value, and answers what follows it too.
pub(crate) fn decode_start<'a, T: Deserialize<'a>>(
    what: &str,
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), TableError> {
    postcard::take_from_bytes(body(what, bytes)?).map_err(|error| corrupt(what, error))
}

const DIRECTORY: u8 = 0;
const FILE: u8 = 1;
const GONE: u8 = 2;

impl Entry {
    pub(crate) fn encode(&self) -> Vec<u8> {
        const PLAIN: &str = "entries have no unserializable parts";
        let head = |kind| vec![RECORD_FORMAT, kind];
        match self {
            Self::Directory(directory) => serialize_after(head(DIRECTORY), directory).expect(PLAIN),
            // The description first: whoever lists needs no more.
            Self::File(file) => serialize_after(head(FILE), file).expect(PLAIN),
            Self::Gone => head(GONE),
        }
    }

    /// A file may have [indirect extents](super::pages); [`load`](Self::load) leaves none.
    pub(crate) fn decode_paged(bytes: &[u8]) -> Result<Self, TableError> {
        let corrupt = |error| corrupt("directory entry", error);
        Ok(match EntryHead::decode(bytes)? {
            EntryHead::Directory(directory) => Self::Directory(directory),
            EntryHead::File(info, rest) => {
                let (content, records) = postcard::from_bytes(rest).map_err(corrupt)?;
                Self::File(FileRecord { info, content, records })
            }
            EntryHead::Gone => Self::Gone,
        })
    }
}

/// An entry without the content of a file, which listings do not need.
pub(crate) enum EntryHead<'a> {
    Directory(Directory),
    File(FileInfo, &'a [u8]),
    Gone,
}

impl<'a> EntryHead<'a> {
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, TableError> {
        const WHAT: &str = "directory entry";
        match body(WHAT, bytes)?.split_first() {
            Some((&DIRECTORY, rest)) => {
                let directory: Directory =
                    postcard::from_bytes(rest).map_err(|error| corrupt(WHAT, error))?;
                if directory.layers.is_empty() {
                    return Err(corrupt(WHAT, "a directory without layers"));
                }
                Ok(Self::Directory(directory))
            }
            Some((&FILE, rest)) => {
                let (info, rest) =
                    postcard::take_from_bytes(rest).map_err(|error| corrupt(WHAT, error))?;
                Ok(Self::File(info, rest))
            }
            Some((&GONE, _)) => Ok(Self::Gone),
            _ => Err(corrupt(WHAT, "unknown kind")),
        }
    }

    /// Whether an entry only hides those below it, without decoding the others.
    pub(crate) fn is_gone(bytes: &[u8]) -> bool {
        *bytes == [RECORD_FORMAT, GONE]
    }
}
