//! The file system of Onefold: GFS without its single point of failure, its undefined regions and its cost for
//! small files.
//!
//! ```text
//! s3 · mapreduce · cli     see only `FileSystem`, `FileWriter`, `FileReader` of api/
//! ───────────────────────────────────────────────────────────────────────────────────────────
//! encryption/              files with a key of their own
//! remote/                  for clients: any node does the work
//! local/                   on a node: write/ and read.rs between callers' bytes and chunks
//! commands.rs              to the namespace, which knows what files there are and where they lie
//! groups/                  its Raft groups, here or at nodes that have a replica
//! master.rs                the way to the root's leader, which places, seals, repairs and collects
//! heartbeat.rs             what each chunkserver tells that leader every second
//! host.rs                  the core's exits: clock, calls, commands
//! chunk/                   replicas on each node's disks, appends, fences
//! compat/                  what only earlier releases need
//! ```
//!
//! These are drivers: what they decide is in the crates of `cores/files`.
//!
//! Without the feature `node` only what clients need is here: `api/` and `remote/`.
//!
//! Concepts are in `docs/internals/files.md`, the format of chunk files in `docs/formats/chunk.md`.
//!
//! What this crate must never do: show a file before all its bytes are durable on every in-sync
//! replica, change a byte that was acknowledged, or hand out a byte whose checksum it has not
//! verified.
//!
//! Internal to Onefold: this crate has no stable API.

// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

// It has the streams under the same paths, without the channels, sinks, executor and macros.
#[cfg(not(feature = "node"))]
extern crate futures_util as futures;

mod api;
#[cfg(feature = "node")]
mod chunk;
#[cfg(feature = "node")]
mod commands;
#[cfg(feature = "node")]
mod compat;
mod content;
#[cfg(feature = "node")]
mod durations;
pub mod encryption;
#[cfg(feature = "node")]
mod groups;
mod hasher;
#[cfg(feature = "node")]
mod heartbeat;
#[cfg(feature = "node")]
mod host;
#[cfg(feature = "node")]
mod local;
#[cfg(feature = "node")]
mod master;
#[cfg(feature = "node")]
mod origin;
#[cfg(feature = "node")]
mod read;
mod remote;
#[cfg(feature = "node")]
mod service_files;
mod sessions;
mod sharing;
#[cfg(feature = "node")]
mod slow;
#[cfg(feature = "node")]
mod staleness;
mod streams;
#[doc(hidden)]
pub mod symlinks;
#[cfg(feature = "node")]
pub mod testing;
#[cfg(feature = "node")]
mod versioned;
#[cfg(feature = "node")]
mod write;

pub use onefold_files_api::{check, etag, journal, repairs, storage};

pub use api::ChangeFollower;
pub use api::{
    AppendRequest, Appended, Attributes, BucketInfo, ByteStream, Condition, CopyOptions,
    CreateOptions, DiskInfo, DiskState, ErrorKind, FileInfo, FilePath, FileReader, FileSystem,
    FileWriter, FilesError, FilesMetrics, FinishOptions, FolderQuota, HeaderChanges, ListEntry,
    ListPage, ListRequest, NamespaceGroupInfo, NativeFiles, PartInfo, PartPage, PlacedBucket,
    Quota, RangeSource, RecordPage, Removal, RemoveCondition, RemoveTarget, Removed, RemovedBucket,
    RemovedInfo, Request, Response, Scrub, ServerUsage, Setting, Split, SplitPage, SplitRequest,
    Totals, UploadInfo, UploadPage, Usage, VERSION_HEADER, Version, VersionEntry, VersionPage,
    VersionedFiles, Versioning, VersionsRequest, WriteTarget, image, import, limits, lock,
    validate_bucket_name, validate_key,
};
#[cfg(feature = "node")]
pub use chunk::{ChunkError, ClusterIds, DiskLatency, Disks, StoreError, StoredChunks, TakeOver};
#[cfg(feature = "node")]
#[allow(deprecated)]
pub use compat::core;
pub use content::{Content, Extent};
#[cfg(feature = "node")]
pub use durations::FilesDurations;
pub use etag::has_appended;
#[cfg(feature = "node")]
pub use groups::{FormatLevel, GroupPlace, NamespaceGroups};
#[cfg(feature = "node")]
pub use hasher::Hasher;
#[cfg(feature = "node")]
pub use local::{FilesConfig, FilesNode, LocalFiles, MountMetrics};
pub use onefold_files_api::content::pieces;
#[cfg(feature = "node")]
pub use onefold_files_layout::{ChunkRecord, ChunkState, Layout};
#[cfg(feature = "node")]
pub use onefold_files_namespace::{
    Command, GroupCommand, GroupState, GuardSwap, Namespace, NamespaceGroup, Query, TransferId,
    finished, unfinished,
};
pub use remote::{RemoteFiles, methods, vouchers};

// The protocol between mounts and nodes, and the full list of settings, are internal, although the client re-exports this crate.
#[doc(hidden)]
pub use onefold_files_api::mount;
#[doc(hidden)]
pub use onefold_files_api::settings::BucketSetting;
#[doc(hidden)]
pub use onefold_files_api::{attributes, content_types, posix, sectors};
#[doc(hidden)]
pub use remote::{MountClient, MountError, StoredBytes};
#[cfg(feature = "node")]
#[doc(hidden)]
pub use {
    local::JournalMetrics,
    onefold_files_namespace::{Changed, Origin, PACKED_BYTES, Scope, UserAction},
    origin::{as_action, on_behalf_of},
    service_files::ServiceFolders,
    staleness::{STALENESS_MAX, STALENESS_MIN, allowing_staleness},
};
#[cfg(feature = "node")]
#[doc(hidden)]
pub use {local::LedLedgers, onefold_files_namespace::FIRST_ACCOUNT};
