//! Files on their way into the scratch files of a WASI program, or out of them.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::UploadId;
use crate::service::ModuleId;
use crate::tagged::Record;

/// The SHA-256 of an encoded [`FileSet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FileSetId(ModuleId);

impl FileSetId {
    /// The id of a set with this hash.
    pub const fn new(sha256: [u8; 32]) -> Self {
        Self(ModuleId(sha256))
    }

    /// The upload in which a client sends the set.
    pub fn upload(self) -> UploadId {
        let [a, b, c, d, e, f, g, h, ..] = self.0.0;
        UploadId(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }
}

impl core::fmt::Display for FileSetId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        self.0.fmt(f)
    }
}

/// What a path holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FileContent {
    /// A directory. It comes before what is in it.
    Directory,
    /// A symbolic link with this target.
    Link(String),
    /// A part of a file. What no part covers is zeros.
    Part {
        /// The size of the whole file in bytes.
        size: u64,
        /// Where the part begins. A file's first part has offset 0.
        offset: u64,
        /// The bytes there.
        bytes: Bytes,
    },
}

impl FileContent {
    /// A file in one part.
    pub fn whole(bytes: Bytes) -> Self {
        Self::Part { size: bytes.len() as u64, offset: 0, bytes }
    }
}

/// A tree of files, or a page of one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileSet {
    /// Paths from the top of the tree, without a leading slash. The top itself has the empty path.
    pub entries: Vec<(String, FileContent)>,
}

impl FileSet {
    /// A set of these entries.
    pub const fn new(entries: Vec<(String, FileContent)>) -> Self {
        Self { entries }
    }
}

impl Record for FileSet {
    const NAME: &'static str = "a set of a service's files";
}

/// Asks for a page of a copy of scratch files. An empty page is the last.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FilesRequest {
    /// The service.
    pub service: String,
    /// A file or directory among its scratch files.
    pub path: String,
    /// Names the copy. The client draws it at random.
    pub copy: u64,
    /// The page, counted from 0. The copy has the files as they are when page 0 is asked for.
    pub page: u64,
}

impl FilesRequest {
    /// The request for the first page.
    pub const fn new(service: String, path: String, copy: u64) -> Self {
        Self { service, path, copy, page: 0 }
    }
}
