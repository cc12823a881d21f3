//! The reads of the namespace, as values: a node without a replica sends them to one that has it.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_types::ChunkId;
use serde::{Deserialize, Serialize};

use crate::api::{
    BucketInfo, FilesError, Request, Response, Setting, Version, VersionPage, Versioning,
    VersionsRequest, WriteTarget,
};
use crate::namespace::{ChunkRecord, Content, FileRecord, Query, Work};

/// A read of one state of the namespace. Nodes send it to each other, so variants are only appended.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Lookup {
    /// A client's request that only reads.
    Request(Request),
    /// A file, by bucket and key.
    File(String, String),
    /// A version of a file, or the latest.
    Version(String, String, Option<Version>),
    Versions(VersionsRequest),
    Versioning(String),
    Settings(String, Vec<Setting>),
    BucketsWith(Setting),
    /// Whether a write would be taken, and whether its bucket encrypts by default.
    Target(WriteTarget),
    /// Whether a bucket encrypts by default; false if there is none.
    Encrypts(String),
    /// The parts of an upload, by bucket, key and upload.
    Parts(String, String, String),
    /// A file with the key of its record.
    Row(String, String),
    Chunk(ChunkId),
    /// Those of the chunks that wait for garbage collection.
    Garbage(Vec<ChunkId>),
    /// Whether the namespace takes writes.
    Open,
    BucketsBeingRestored,
}

/// Declares [`Found`], and lets a caller take out of it what it expects there.
macro_rules! found {
    ($($variant:ident($type:ty),)*) => {
        /// The answer to a [`Lookup`]. Variants are only appended.
        #[derive(Debug, Serialize, Deserialize)]
        pub(crate) enum Found {
            $($variant($type),)*
        }

        $(impl TryFrom<Found> for $type {
            type Error = FilesError;

            fn try_from(found: Found) -> Result<Self, FilesError> {
                match found {
                    Found::$variant(value) => Ok(value),
                    other => Err(other.unexpected()),
                }
            }
        })*
    };
}

found! {
    Response(Response),
    File(FileRecord),
    Versions(VersionPage),
    Versioning(Versioning),
    Settings(Vec<Option<Bytes>>),
    Buckets(Vec<(BucketInfo, Option<Bytes>)>),
    Encrypts(bool),
    Parts(BTreeMap<u16, Content>),
    Row(Option<(Bytes, FileRecord)>),
    Chunk(Option<ChunkRecord>),
    Chunks(Vec<ChunkId>),
    Open(()),
    Names(Vec<String>),
}

impl Found {
    fn unexpected(&self) -> FilesError {
        FilesError::Internal { reason: format!("the namespace answered {self:?}") }
    }
}

impl Lookup {
    pub(crate) fn answer(self, query: Query<'_>) -> Result<Found, FilesError> {
        let encrypts =
            |bucket: &str| matches!(query.setting(bucket, Setting::Encryption), Ok(Some(_)));
        Ok(match self {
            Self::Request(request) => {
                let Work::Question(ask) = request.into() else {
                    return Err(FilesError::Invalid {
                        reason: "that request is no read".to_owned(),
                    });
                };
                Found::Response(ask(query)?)
            }
            Self::File(bucket, key) => Found::File(query.file(&bucket, &key)?),
            Self::Version(bucket, key, version) => {
                Found::File(query.version(&bucket, &key, version)?)
            }
            Self::Versions(request) => Found::Versions(query.list_versions(&request)?),
            Self::Versioning(bucket) => Found::Versioning(query.versioning(&bucket)?),
            Self::Settings(bucket, settings) => {
                Found::Settings(query.settings(&bucket, &settings)?)
            }
            Self::BucketsWith(setting) => {
                let with = |bucket: BucketInfo| {
                    let setting = query.setting(&bucket.name, setting)?;
                    Ok::<_, FilesError>((bucket, setting))
                };
                Found::Buckets(query.buckets()?.into_iter().map(with).collect::<Result<_, _>>()?)
            }
            Self::Target(target) => {
                target.check(&query)?;
                let (WriteTarget::File { bucket, .. }
                | WriteTarget::Part { bucket, .. }
                | WriteTarget::Record { bucket, .. }) = target;
                Found::Encrypts(encrypts(&bucket))
            }
            Self::Encrypts(bucket) => Found::Encrypts(encrypts(&bucket)),
            Self::Parts(bucket, key, upload) => {
                Found::Parts(query.part_contents((&bucket, &key, &upload))?)
            }
            Self::Row(bucket, key) => Found::Row(query.row(&bucket, &key)?),
            Self::Chunk(chunk) => Found::Chunk(query.chunk(chunk)?),
            Self::Garbage(chunks) => Found::Chunks(query.garbage_among(&chunks)?),
            Self::Open => Found::Open(query.check_open()?),
            Self::BucketsBeingRestored => Found::Names(query.buckets_being_restored()?),
        })
    }
}
