//! Where backups go, and the schedule by which a cluster makes them itself.

use std::fmt;
use std::time::Duration;

use onefold_transport::methods;
use onefold_types::tagged::{Record, Tagged};
use onefold_types::{NodeId, Timestamp};
use serde::{Deserialize, Serialize};

methods! {
    /// The schedule, if there is one.
    440 pub GetBackupSchedule "backup.schedule" () => Option<BackupSchedule>, Monitor on Cluster;
    /// Sets or replaces the schedule, if every node that answers can use its target.
    441 pub SetBackupSchedule "backup.set_schedule" BackupPlan => (), Administer on Cluster;
    /// Removes the schedule; says whether there was one.
    442 pub RemoveBackupSchedule "backup.remove_schedule" () => bool, Administer on Cluster;
    /// The newest backups in the target of the schedule; none without a schedule.
    796 pub ListBackups "backup.list" () => Tagged<BackupList>, Monitor on Cluster;
}

/// Text that `Debug` does not show.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// Where backups are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupTarget {
    /// The absolute path of a folder.
    Folder(String),
    /// A prefix in a bucket of any S3.
    S3(Box<S3Target>),
}

/// A prefix in a bucket, and how to get there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3Target {
    /// The bucket.
    pub bucket: String,
    /// Empty, or ending in a slash.
    pub prefix: String,
    /// The URL of the service; AWS's own without one.
    pub endpoint: Option<String>,
    /// The region that requests are signed for.
    pub region: String,
    /// The name of the access key.
    pub access_key: String,
    /// Its secret.
    pub secret_key: Secret,
    /// The token of a temporary key.
    pub session_token: Option<Secret>,
    /// The authorities to trust, in PEM; the system's without any.
    pub authorities: Option<String>,
}

impl fmt::Display for BackupTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => write!(f, "{}", path.escape_debug()),
            Self::S3(s3) => {
                let place = format!("{}/{}", s3.bucket, s3.prefix);
                write!(f, "s3://{}", place.trim_end_matches('/').escape_debug())
            }
        }
    }
}

/// Which backups stay: each that one of the rules asks for, and always the newest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// So many of the newest.
    pub last: u32,
    /// The newest of each of so many days that have one. Days are UTC's.
    pub daily: u32,
    /// The same for weeks, which begin on Monday.
    pub weekly: u32,
    /// The same for months.
    pub monthly: u32,
}

/// What a schedule asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPlan {
    /// Where backups go.
    pub target: BackupTarget,
    /// The key that encrypts them, in base 64.
    pub key: Option<Secret>,
    /// When the first is due; at once without it.
    pub first: Option<Timestamp>,
    /// From the beginning of one to that of the next.
    pub interval: Duration,
    /// Which stay; all without it.
    pub retention: Option<Retention>,
    /// How fast the cluster is read at most; 0 for no bound.
    pub bytes_per_second: u64,
}

/// A schedule without its secrets, and what came of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSchedule {
    /// Where backups go.
    pub target: String,
    /// Whether they are encrypted.
    pub encrypted: bool,
    /// From the beginning of one to that of the next.
    pub interval_seconds: u64,
    /// Which stay; all without it.
    pub retention: Option<Retention>,
    /// How fast the cluster is read at most; 0 for no bound.
    pub bytes_per_second: u64,
    /// When it was set.
    pub since: Timestamp,
    /// When the next one is due.
    pub next: Timestamp,
    /// The node that makes one now.
    pub running_on: Option<NodeId>,
    /// The last whole backup.
    pub last_success: Option<BackupSuccess>,
    /// The last run that failed, however long ago.
    pub last_failure: Option<BackupFailure>,
}

/// A run of the schedule that made a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSuccess {
    /// Its name in the target.
    pub backup: String,
    /// When the run began.
    pub began: Timestamp,
    /// How long it took.
    pub duration_ms: u64,
    /// What it added to the target.
    pub stored_bytes: u64,
}

/// A run of the schedule that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFailure {
    /// When it failed.
    pub at: Timestamp,
    /// Where it ran.
    pub node: NodeId,
    /// Why.
    pub reason: String,
}

/// What the last backup of a cluster protects, whether a schedule or a command has made it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BackupCoverage {
    /// The moment that the backup holds; nothing if the cluster knows of no backup.
    pub last_taken: Option<Timestamp>,
    /// How many files and versions it lacks, because they could not be read.
    pub missing_files: u64,
    /// Whether it lies in a bucket of the cluster itself, or in a data directory.
    pub is_in_cluster: bool,
    /// Whether the schedule reaches its target with an access key that expires.
    pub has_temporary_key: bool,
    /// Whether the schedule's last backup has lost a pack, or a verification has found damage in it.
    pub is_damaged: bool,
}

/// The backups in a target.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BackupList {
    /// How many there are.
    pub count: u64,
    /// The newest of them, the newest first.
    pub newest: Vec<ListedBackup>,
}

impl Record for BackupList {
    const NAME: &'static str = "the list of backups";
}

/// One backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ListedBackup {
    /// Its name in the target.
    pub name: String,
    /// Why it cannot be read; then the fields below are zero.
    pub problem: Option<String>,
    /// The moment that it holds.
    pub taken: Timestamp,
    /// Its files, with all versions.
    pub files: u64,
    /// Its size, uncompressed.
    pub bytes: u64,
    /// What it added to the target.
    pub stored_bytes: u64,
}
