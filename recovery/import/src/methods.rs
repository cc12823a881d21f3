//! The calls of an import (560 to 566, 568 and 569). Any node answers them. They are for administrators: they set times, ETags
//! and locks as no client of S3 can.

use std::ops::Range;

use bytes::Bytes;
use onefold_files::import::Import;
use onefold_files::{
    Extent, FilesError, Setting, Version, VersionPage, Versioning, VersionsRequest,
};
use onefold_transport::methods;
use onefold_types::SessionTag;
use serde::{Deserialize, Serialize};

/// Most bytes that one call stores or digests.
pub const BLOCK_BYTES: usize = 4 << 20;

methods! {
    /// Creates the bucket if it is absent, and gives it versions if the source has them.
    560 pub BeginImport "import.begin" Beginning => (), Administer on Cluster;
    /// Gives the bucket a setting of the source, unless it has one of its own.
    561 pub ImportSetting "import.setting" SettingChange => Result<SettingOutcome, String>, Administer on Cluster;
    /// A page of the bucket's versions.
    562 pub ListVersions "import.list" VersionsRequest => VersionPage, Administer on Cluster;
    /// Stores the body for files of this bucket.
    563 pub Store "import.store" String => Vec<Extent>, Administer on Cluster;
    /// Takes steps, once for this tag; answers those that are refused, by their places.
    564 pub Commit "import.commit" (SessionTag, Import) => Vec<(u32, FilesError)>, Administer on Cluster;
    /// The MD5 of a range of a version, by bucket and key.
    565 pub DigestRange "import.digest" (String, String, Version, Range<u64>) => [u8; 16], Administer on Cluster;
    /// Whether the cluster's level has a feature. Nodes up to 0.3.0 do not know the call.
    566 pub HasFeature "import.feature" ImportFeature => bool, Administer on Cluster;
    /// By bucket and source: how many versions were here when removals began to wait for a person, if they do.
    /// Nodes up to 0.4.0 know neither this call nor the next.
    568 pub GetStop "import.stop" (String, String) => Option<u64>, Administer on Cluster;
    /// Records that number, or that removals no longer wait.
    569 pub SetStop "import.set_stop" (String, String, Option<u64>) => (), Administer on Cluster;
}

/// What an import does only once all nodes can.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum ImportFeature {
    /// Versions keep their ids.
    VersionIds,
    /// A policy of MinIO keeps its meaning.
    Policies,
}

/// The start of a pass.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Beginning {
    /// Of this cluster.
    pub bucket: String,
    /// `s3://BUCKET/PREFIX`, for the audit log.
    pub source: String,
    /// The source's.
    pub versioning: Versioning,
}

/// A setting as the source has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SettingChange {
    /// Of this cluster.
    pub bucket: String,
    /// Which.
    pub setting: Setting,
    /// As S3 answers it; none if the source has none.
    pub document: Option<Bytes>,
    /// The value that this import has set before, and so may replace.
    pub replaces: Option<Bytes>,
    /// Whether the bucket has other files, and so keeps what it has in any case.
    pub only_compares: bool,
}

/// What the bucket has afterwards.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SettingOutcome {
    /// The source's setting as it is stored, and what of it is left out.
    Imported(Option<Bytes>, Option<String>),
    /// Another one, which it had before.
    Kept,
    /// None, since it was only compared.
    Withheld,
}
