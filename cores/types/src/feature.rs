//! The one table of features and the format levels that they need.
//!
//! A cluster uses the level that all of its nodes know. Code asks whether that level has a feature, and never
//! whether it is the newest: a later build must go on doing at an older level all that this level allows.

use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};

/// The format level of this build. Release 0.1.0 has level 1, and each release up to 0.4.0 has the next.
pub const LEVEL: u32 = 5;

/// Something that nodes of an earlier release could not read, or would get wrong.
///
/// [Tagged values](crate::tagged) name the features that they require, so a variant is never renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Feature {
    /// Users, accounts, their rights and their access keys.
    Users,
    /// Objects that are encrypted on a client's request.
    ObjectEncryption,
    /// Restoring a backup, and following another cluster.
    Images,
    /// Scheduled backups.
    BackupSchedule,
    /// Replicas move between nodes that stay in the cluster.
    ReplicaMoves,
    /// Each change of registry or catalog writes the one key that guards the set.
    GuardedRecords,
    /// Puts through a node without a replica share a log entry.
    BatchedPuts,
    /// The logs of durable services are spread over several keyspaces.
    ServiceLogShards,
    /// A node has more than one disk for chunks.
    Disks,
    /// Storage settings of buckets, and erasure codes.
    ErasureCoding,
    /// The attributes, leases and locks of mounts.
    Mounts,
    /// Importing a bucket from another S3 store.
    Imports,
    /// Conditions on tags and sets in policies.
    PolicyConditions,
    /// Identifiers of multipart uploads begin with a letter.
    UploadIdPrefix,
    /// Backups reach their bucket by a role or a virtual host.
    BackupRoles,
    /// A group answers a refusal under the name of the command that it stands for.
    LoggedRefusals,
    /// A node takes over the disk of another. An older master would remove its unsealed replicas.
    DiskTakeOver,
    /// Groups have as many replicas as their data needs, or as an operator has chosen.
    ReplicaCounts,
    /// A group that has lost its majority is revived in place.
    Revival,
    /// A command carries two times while the clocks are in doubt, and a group's time can go back.
    ReversibleTime,
    /// An operator can pause rebalancing.
    RebalancingPause,
    /// Services' orders on files swap a guard in their bucket, and all guards name their service.
    GuardedOrders,
    /// A service that goes on from a state on disk draws a new random seed.
    Reseed,
    /// A write separates the hard links that rights keep apart.
    SeparateNames,
    /// The root knows which commands the former group of a bucket may have answered.
    SessionSummaries,
    /// A file that is copied onto itself stays the same inode.
    CopyOntoItself,
    /// Records and messages have [tagged fields](crate::tagged).
    TaggedRecords,
    /// Commands name settings of buckets that the releases up to 0.3.0 have no variant for.
    FurtherSettings,
    /// A node without a replica of a keyspace feeds all its watches from one subscription.
    WatchSubscriptions,
    /// A node with a busy S3 account asks other nodes how long their clients' requests take.
    NeighbourDelays,
    /// Puts, deletions and transactions of several clients share a log entry.
    BatchedWrites,
    /// A keyspace counts the loads that have replaced its history, so that watches notice each of them.
    CountedLoads,
    /// Accounts have limits on their rates, and quotas over their buckets.
    AccountLimits,
    /// Folders have quotas.
    FolderQuotas,
    /// A put can ask for a mode, and keeps the mode and the owner of the file that it replaces.
    ModesOfPuts,
    /// The command that removes what has expired spares the marker of a directory that is in use.
    Expiry,
    /// A job appends to a table, or replaces some of its partitions, in one step.
    TableLoads,
    /// Jobs that are written in Python.
    PythonJobs,
    /// Rows keep their types within a job, which can write CSV and JSON Lines.
    TypedRows,
    /// Services that are ordinary WASI programs, with streams, scratch files and outgoing calls.
    WasiServices,
    /// Services have options beyond those of release 0.3.0, such as host names.
    ServiceOptions,
    /// Several orders of a service are carried out together.
    BatchedOrders,
    /// Each bucket has a journal of its changes.
    ChangeJournal,
    /// Buckets send their changes to webhooks.
    Notifications,
    /// The master compares digests of a node's chunks, and logs the loss of a disk.
    ChunkDigests,
    /// The content of small files that have long been unchanged moves from the table into chunks.
    PackedFiles,
    /// Versions that were imported keep the ids that they had in the other store.
    ImportedVersionIds,
    /// Policies have the actions and conditions that users bring from MinIO.
    ImportedPolicies,
    /// Temporary access keys, and users who sign in at an identity provider.
    Federation,
    /// Objects are encrypted under named keys, which the cluster or Vault holds.
    NamedKeys,
    /// Replicas compare their histories, and so notice one that has forked.
    ForkDetection,
    /// The id of a chunk is not given out again after the namespace has been set back.
    UniqueChunkIds,
    /// The root takes in chunks that it has no record of, if files refer to them.
    ChunkAdoption,
    /// Files are checked from their names down to their bytes.
    FileChecks,
    /// Backups and standbys name the files that they could not copy, and hold what was lost.
    PartialImages,
    /// A bucket that was removed with its files can be undeleted.
    RemovedBuckets,
    /// The commands of the namespace name the level.
    LevelledCommands,
    /// What is removed can also be undeleted in a bucket with versions.
    UndeleteBesideVersions,
    /// After a disaster, a second copy of a bucket is kept under another name.
    RecoveredBuckets,
    /// Users and groups have any text as names, and policies can name them and take signs literally.
    TextNames,
    /// An access key can expire, and act under the name of the key that it replaces.
    KeyRotation,
    /// The idempotency key of a request to a service comes with a fingerprint of that request.
    RequestFingerprints,
    /// The journal keeps what events tell of a request and its object, and a new journal begins at a greater number.
    EventDetails,
    /// A setting of a bucket can be replaced on the condition that nobody has changed it.
    ReplacedSettings,
    /// A file that is copied, or moved into another bucket, has no ACL or lock but its bucket's default retention.
    /// A move that writes a file anew removes only what it has read.
    RightsOfCopies,
    /// Leaders and primaries can have preferred zones, and one zone can be the tie-breaker.
    ZoneRules,
    /// A put can name the settings of its bucket by which it was judged, and counts only if they still hold.
    PresumedSettings,
    /// A mount can carry its locks over to a new lease, and a namespace that is closed ends all leases.
    ResumedLeases,
    /// A renamed folder's quota replaces one that an earlier rename has left. Hard links count once, and one that
    /// a stranger has made stops no write.
    FairFolderQuotas,
    /// An encrypted file can consist of sectors that are sealed one by one, and then changes in place.
    SealedSectors,
    /// A job in Python can have a partitioner, an order of values, and functions at the start and the end of a task. It
    /// can write JSON Lines without declared columns.
    PythonHooks,
    /// Services compute for a time that their owner sets. A WASI program starts with version 2 of its image, and can be
    /// given files. A service can trust a proxy, and change its mode and its memory.
    WebServices,
}

impl Feature {
    /// The first level that has the feature.
    pub const fn level(self) -> u32 {
        match self {
            Self::Users | Self::ObjectEncryption | Self::Images | Self::BackupSchedule => 2,
            Self::ReplicaMoves
            | Self::GuardedRecords
            | Self::BatchedPuts
            | Self::ServiceLogShards
            | Self::Disks
            | Self::LoggedRefusals
            | Self::ErasureCoding
            | Self::Mounts
            | Self::Imports
            | Self::PolicyConditions
            | Self::UploadIdPrefix
            | Self::BackupRoles => 3,
            Self::ReplicaCounts
            | Self::Revival
            | Self::ReversibleTime
            | Self::DiskTakeOver
            | Self::RebalancingPause
            | Self::GuardedOrders
            | Self::Reseed
            | Self::SeparateNames
            | Self::SessionSummaries
            | Self::CopyOntoItself
            | Self::FurtherSettings
            | Self::WatchSubscriptions
            | Self::NeighbourDelays
            | Self::BatchedWrites
            | Self::CountedLoads
            | Self::AccountLimits
            | Self::FolderQuotas
            | Self::ModesOfPuts
            | Self::TypedRows
            | Self::WasiServices
            | Self::ServiceOptions
            | Self::BatchedOrders
            | Self::ChangeJournal
            | Self::Notifications
            | Self::ChunkDigests
            | Self::PackedFiles
            | Self::ImportedVersionIds
            | Self::ImportedPolicies
            | Self::Federation
            | Self::NamedKeys
            | Self::Expiry
            | Self::TableLoads
            | Self::PythonJobs
            | Self::TaggedRecords => 4,
            Self::ForkDetection
            | Self::UniqueChunkIds
            | Self::ChunkAdoption
            | Self::FileChecks
            | Self::PartialImages
            | Self::RemovedBuckets
            | Self::LevelledCommands
            | Self::UndeleteBesideVersions
            | Self::RecoveredBuckets
            | Self::TextNames
            | Self::KeyRotation
            | Self::RequestFingerprints
            | Self::EventDetails
            | Self::ReplacedSettings
            | Self::RightsOfCopies
            | Self::ZoneRules
            | Self::PresumedSettings
            | Self::ResumedLeases
            | Self::FairFolderQuotas
            | Self::SealedSectors
            | Self::PythonHooks
            | Self::WebServices => 5,
        }
    }

    /// The feature whose variant has this name, if this build knows it.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::deserialize(StrDeserializer::<Error>::new(name)).ok()
    }

    /// Whether a cluster that uses `level` has the feature.
    pub const fn is_in(self, level: u32) -> bool {
        self.level() <= level
    }
}
