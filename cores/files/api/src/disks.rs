//! The disks on which a node keeps chunks.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::Scrub;

/// How a disk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DiskState {
    /// Its files are being listed.
    #[default]
    Opening,
    /// It serves its replicas and takes new ones.
    Active,
    /// It serves its replicas, and has no room for new chunks.
    Full,
    /// It serves its replicas while they are moved off it.
    Draining,
    /// It is empty, and can be removed.
    Drained,
    /// It is not at its path.
    Missing,
    /// An operation on it does not end.
    Hanging,
    /// It cannot be read or written, or what is at its path is not this node's to use.
    Failed,
}

impl DiskState {
    /// The name in tables and in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Opening => "opening",
            Self::Active => "active",
            Self::Full => "full",
            Self::Draining => "draining",
            Self::Drained => "drained",
            Self::Missing => "missing",
            Self::Hanging => "hanging",
            Self::Failed => "failed",
        }
    }

    /// Whether its replicas count as lost until it is back.
    pub const fn is_out_of_service(self) -> bool {
        matches!(self, Self::Missing | Self::Hanging | Self::Failed)
    }
}

/// One disk of a node. Room and replicas are zero while it does not serve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiskInfo {
    /// Its folder on the node's machine; absolute.
    pub path: String,
    /// Its identity in 16 hexadecimal digits, once it has one.
    pub id: Option<String>,
    /// Whether it is the folder `chunks` of the data directory.
    pub is_default: bool,
    /// How it is.
    pub state: DiskState,
    /// Why it is out of service, or full although it has bytes free; and what to do.
    pub problem: Option<String>,
    /// The data directory or another disk of the node, if that is on the same file system.
    pub shares_with: Option<String>,
    /// The size of its file system.
    pub size_bytes: u64,
    /// What is free there.
    pub free_bytes: u64,
    /// Replicas and fragments on it.
    pub replicas: u64,
    /// Bytes of data in them; an estimate while some are unread.
    pub replica_bytes: u64,
    /// Those whose header has not been read since the disk came into service.
    pub replicas_unread: u64,
    /// Those that were found damaged and are not replaced yet.
    pub replicas_damaged: u64,
    /// Operations that run or wait.
    pub queued: u64,
    /// Operations that failed or met damage since the process started.
    pub errors_total: u64,
    /// How far its replicas are verified.
    pub scrub: Scrub,
}
