//! What users of files name, ask for and are told: plain values.

pub mod content;
mod disks;
mod error;
mod groups;
pub mod image;
pub mod import;
mod info;
pub mod limits;
pub mod lock;
mod metrics;
mod path;
pub mod repairs;
pub mod storage;
mod versions;

pub use disks::{DiskInfo, DiskState};
pub use error::{ErrorKind, FilesError};
pub use groups::{NamespaceGroupInfo, PlacedBucket};
pub use info::{
    AppendRequest, Appended, Attributes, BucketInfo, Condition, CopyOptions, CreateOptions,
    FileInfo, FinishOptions, ListEntry, ListPage, ListRequest, PartInfo, PartPage, Quota,
    RecordPage, Removal, RemovedInfo, Scrub, ServerUsage, Split, SplitPage, SplitRequest, Totals,
    UploadInfo, UploadPage, Usage,
};
pub use metrics::FilesMetrics;
pub use path::{FilePath, validate_bucket_name, validate_key};
pub use versions::{
    HeaderChanges, RemoveCondition, RemoveTarget, Removed, Setting, VERSION_HEADER, Version,
    VersionEntry, VersionPage, Versioning, VersionsRequest,
};
