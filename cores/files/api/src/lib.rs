//! What users of files name, ask for and are told: plain values, and the hashes behind their ETags.
//!
//! It is the only crate in `cores/files` that a client builds, so it holds nothing of how nodes do their work.
//! `onefold-client` exports most of it: `docs/decisions/0045-what-stays-and-what-grows.md` says how those types may
//! change. Items that are hidden from the documentation are for the other crates in `cores/files`.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

#[doc(hidden)]
pub mod attributes;
pub mod check;
mod compat;
pub mod content;
#[doc(hidden)]
pub mod content_types;
mod disks;
mod error;
pub mod etag;
mod groups;
pub mod image;
pub mod import;
mod info;
pub mod journal;
pub mod limits;
pub mod lock;
// `wide` does not compile for x86-64 without SSE2.
#[cfg(all(feature = "node", not(target_os = "none")))]
pub mod md5;
mod metrics;
pub mod mount;
mod path;
#[doc(hidden)]
pub mod posix;
mod quotas;
mod removed;
pub mod repairs;
pub mod request;
#[doc(hidden)]
pub mod sectors;
#[doc(hidden)]
pub mod settings;
pub mod storage;
mod versions;

pub use attributes::{Attributes, HeaderChanges};
pub use compat::Setting;
pub use disks::{DiskInfo, DiskState};
pub use error::{ErrorKind, FilesError};
pub use groups::{NamespaceGroupInfo, PlacedBucket};
pub use info::{
    AppendRequest, Appended, BucketInfo, Condition, CopyOptions, CreateOptions, FileInfo,
    FinishOptions, ListEntry, ListPage, ListRequest, PartInfo, PartPage, Quota, RecordPage,
    Removal, RemovedInfo, Scrub, ServerUsage, Split, SplitPage, SplitRequest, Totals, UploadInfo,
    UploadPage, Usage,
};
pub use metrics::FilesMetrics;
pub use path::{FilePath, validate_bucket_name, validate_key};
pub use quotas::FolderQuota;
pub use removed::RemovedBucket;
pub use versions::{
    RemoveCondition, RemoveTarget, Removed, VERSION_HEADER, Version, VersionEntry, VersionPage,
    Versioning, VersionsRequest,
};
