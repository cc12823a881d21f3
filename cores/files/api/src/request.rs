//! All that a client can say to the namespace, and what it hears.
//!
//! No request names a chunk or a replica: those are a matter of the log's `Command`, which only nodes
//! make. The order of variants and fields is the format on the wire, so new ones go last.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::content::Content;
use crate::{
    BucketInfo, Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FilesError,
    FinishOptions, ListPage, ListRequest, PartPage, Quota, RecordPage, Removal, RemovedInfo,
    SplitPage, SplitRequest, Totals, UploadPage, Usage,
};

/// A change or a question that carries no file's bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each is documented at the method of `FileSystem` that uses it")]
pub enum Request {
    CreateBucket {
        bucket: String,
    },
    DeleteBucket {
        bucket: String,
    },
    ListBuckets,
    HeadBucket {
        bucket: String,
    },
    Open {
        bucket: String,
        key: String,
    },
    Stat {
        bucket: String,
        key: String,
    },
    List(ListRequest),
    Remove {
        bucket: String,
        keys: Vec<String>,
        removal: Removal,
    },
    RemoveSome {
        bucket: String,
        prefix: String,
        removal: Removal,
    },
    Rename {
        from: FilePath,
        to: FilePath,
        condition: Condition,
    },
    Copy {
        from: FilePath,
        to: FilePath,
        options: CopyOptions,
    },
    MakeDirectory {
        bucket: String,
        key: String,
    },
    CreateUpload {
        bucket: String,
        key: String,
        options: CreateOptions,
    },
    CompleteUpload {
        bucket: String,
        key: String,
        upload: String,
        parts: Vec<(u16, String)>,
        condition: Condition,
        options: FinishOptions,
    },
    AbortUpload {
        bucket: String,
        key: String,
        upload: String,
    },
    ListParts {
        bucket: String,
        key: String,
        upload: String,
        after: u16,
        limit: usize,
    },
    ListUploads {
        bucket: String,
        prefix: String,
        after: Option<(String, Option<String>)>,
        limit: usize,
    },
    Splits(SplitRequest),
    Usage,
    Records {
        file: FilePath,
        from: u64,
        limit: usize,
    },
    WaitForChange {
        file: FilePath,
        etag: String,
        timeout: Duration,
    },
    Truncate {
        file: FilePath,
        size: u64,
    },
    Snapshot {
        from: FilePath,
        to: FilePath,
    },
    Totals(FilePath),
    SetQuota {
        bucket: String,
        quota: Quota,
    },
    ListRemoved {
        bucket: String,
        prefix: String,
        after: Option<(String, u64)>,
    },
    Restore {
        path: FilePath,
        to: Option<String>,
    },
    Replace {
        from: FilePath,
        to: FilePath,
    },
    Exchange(FilePath),
}

/// What a request answers.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each is documented at the method of `FileSystem` that uses it")]
pub enum Response {
    Done,
    Buckets(Vec<BucketInfo>),
    Bucket(BucketInfo),
    Opened(FileInfo, Content),
    File(FileInfo),
    List(ListPage),
    Removed(Vec<bool>),
    RemovedSome(u64, bool),
    Upload(String),
    Parts(PartPage),
    Uploads(UploadPage),
    Splits(SplitPage),
    Usage(Usage),
    Records(RecordPage),
    Totals(Totals),
    RemovedList(Vec<RemovedInfo>),
}

/// What a stream of bytes becomes when it is finished.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each is documented at the method of `FileSystem` that uses it")]
pub enum WriteTarget {
    File { bucket: String, key: String, options: CreateOptions },
    Part { bucket: String, key: String, upload: String, number: u16 },
    Record { bucket: String, key: String, options: CreateOptions, offset: u64 },
}

/// Lets a caller take out of a response what it expects there.
macro_rules! contents {
    ($($variant:pat => $value:expr, $type:ty;)*) => {$(
        impl TryFrom<Response> for $type {
            type Error = FilesError;

            fn try_from(response: Response) -> Result<Self, FilesError> {
                match response {
                    $variant => Ok($value),
                    other => Err(other.unexpected()),
                }
            }
        }
    )*};
}

contents! {
    Response::Done => (), ();
    Response::Opened(info, content) => (info, content), (FileInfo, Content);
    Response::RemovedSome(count, more) => (count, more), (u64, bool);
    Response::Buckets(buckets) => buckets, Vec<BucketInfo>;
    Response::Bucket(bucket) => bucket, BucketInfo;
    Response::File(file) => file, FileInfo;
    Response::List(page) => page, ListPage;
    Response::Removed(removed) => removed, Vec<bool>;
    Response::Upload(upload) => upload, String;
    Response::Parts(page) => page, PartPage;
    Response::Uploads(page) => page, UploadPage;
    Response::Splits(page) => page, SplitPage;
    Response::Usage(usage) => usage, Usage;
    Response::Records(page) => page, RecordPage;
    Response::Totals(totals) => totals, Totals;
    Response::RemovedList(removed) => removed, Vec<RemovedInfo>;
}

impl Response {
    fn unexpected(&self) -> FilesError {
        FilesError::Internal { reason: format!("the node answered {self:?}") }
    }
}
