//! What operators ask of a node: how it and its cluster are, which nodes belong to it, which
//! keyspaces, services and S3 access keys there are.
//!
//! The types and the numbers of the calls are here, and in [`doctor`] what their answers mean;
//! nodes answer them and `onefold-client` makes them.
//!
//! Internal to Onefold: this crate has no stable API.

mod access;
mod accounts;
mod backups;
mod buckets;
mod cluster;
mod compat;
mod console;
mod delays;
mod details;
mod disks;
pub mod doctor;
mod expiries;
mod health;
mod imports;
mod keys;
mod logins;
mod named_keys;
mod owners;
mod placement;
mod providers;
mod report;
mod services;
mod space;
mod status;
mod upgrade;
mod webhooks;
pub mod words;
mod zones;

pub use access::{
    AddUser, ChangeRights, Claim, Claimant, CreateUserKey, GrantNetwork, Holder, HolderInfo,
    HolderMatch, InviteNode, ListNetworkGrants, ListRights, ListUsers, MatchHolder, Redeem,
    RemoveGroup, RemoveUser, RevokeNetwork, RightsChange, TOKEN_LIFETIME_MAX, User, redeem,
    redeem_in,
};
pub use accounts::{
    AccountLimit, AccountLimitChanges, AccountLimits, AccountQuota, AccountUsage, GetAccountUsage,
    SetAccountLimits, UsageByAccount,
};
pub use backups::{
    BackupCoverage, BackupFailure, BackupList, BackupPlan, BackupSchedule, BackupSuccess,
    BackupTarget, GetBackupSchedule, ListBackups, ListedBackup, RemoveBackupSchedule, Retention,
    S3Target, Secret, SetBackupSchedule,
};
pub use buckets::{BucketLoad, GetBusiestBuckets};
pub use cluster::{
    AddNode, CreateKeyspace, DeleteKeyspace, DrainNode, FindKeyspace, GetKeyspaceUsage, GetMembers,
    GetNodeStatus, ListKeyspaces, ListNodes, RemoveNode, ScrubFiles, SetKeyspace,
};
pub use compat::{
    ClusterStatus, GetBriefStatus, GetClusterStatus, GetStatusDetails, GetWorkers, NodeReport,
    StatusDetails,
};
pub use console::{ConsoleLink, OpenConsole};
pub use delays::{Delays, PauseRebalancing, S3Contention, SlowCause, SlowPart};
pub use details::{ForcedCluster, Ownerless};
pub use disks::{AddDisk, DiskName, DrainDisk, GetDisks, RemoveDisk, TakeOverDisk};
pub use expiries::{Expiries, OwnerExpiry};
pub use imports::{IMPORT_NOTE_INTERVAL, ImportProgress, NoteImport};
pub use keys::{
    CreateAccountKey, CreateS3Key, DescribeS3Keys, ListS3Accounts, ListS3Keys, MatchS3Key,
    NameS3Key, NewAccountKey, NewS3Key, RemoveS3Key, RotateS3Key, S3Account, S3Key, S3KeyDetails,
    S3KeyDetailsList, S3KeyMatch, S3KeyName, SetObjectOwnership,
};
pub use logins::{
    Explain, Explanation, ListLogins, LoginInfo, Logins, RenewLogin, RevokeLogins, SetRole,
};
pub use named_keys::{
    CreateNamedKey, DisableNamedKey, EnableNamedKey, KeyringStatus, ListNamedKeys, NamedKey,
    NamedKeyList, NewNamedKey, RemoveNamedKey, RotateNamedKey,
};
pub use onefold_authz::LoginId;
pub use onefold_authz::grants::{Access, Grant, Kind, Rights};
pub use onefold_node_core::api::*;
pub use onefold_types::service::{
    Compilation, Epoch, Mode, ModuleId, NewService, Position, Protocol, ServiceEndpoint,
    ServiceInfo, ServiceLine, ServiceReport, ServiceState,
};
pub use onefold_types::service_options::{
    AllServiceDetails, COMPUTE_SECONDS_DEFAULT, DeployRequest, Destination, FileContent, FileSet,
    FileSetId, FilesRequest, HostName, HostPattern, InvalidOption, MODULE_BYTES_MAX, ModulePiece,
    NetworkGrant, OptionChange, OptionsSummary, Origin, OriginHeader, ProgramReport, SecretText,
    ServiceChange, ServiceDetails, ServiceKind, TrustedProxy, UploadId,
};
pub use onefold_types::worker::{WorkerError, WorkerState, WorkerStatus};
pub use owners::{ListServiceOwners, ServiceOwner, TakeOverService};
pub use placement::{
    AcceptRollback, DiscardGroup, GetEvents, GetPlacement, GiveUpNamespaceGroup, PlanRevival,
    REPLICA_COUNTS, Revive, SetKeyspaceReplicas, SetMaintenance,
};
pub use providers::{
    AddProvider, BeginDeviceLogin, BindSubject, DeviceLogin, DeviceProgress, DevicePrompt,
    ListProviders, PollDeviceLogin, Provider, ProviderInfo, ProviderList, RemoveProvider,
    SubjectBinding,
};
pub use report::{
    ClusterReport, GetClusterReport, GetMemberReport, MemberReport, NodeMemory, NodeProcessor,
    ReportParts, ReportedFinding, Rollback, StandbyLag, StandbyProgress,
};
pub use services::{
    DeployService, DeployServiceWith, GetCompilation, GetServiceLog, GetServiceOptions,
    ListServiceDetails, ListServices, MoveService, ReadServiceFiles, RemoveService, RestartService,
    SetServiceOptions, UpgradeService, UpgradeServiceWith, UploadModule,
};
pub use space::{FullNodes, Shortage};
pub use status::{GetScopedStatus, StatusScope};
pub use upgrade::{FinishUpgrade, GetLevel, GetUpgrade, LEVEL, LEVEL_2, Upgrade};
pub use webhooks::{
    AddWebhook, Deliveries, DeliveryStatus, EventSkip, ListWebhooks, RemoveWebhook, SkipEvents,
    Webhook, WebhookList,
};
pub use zones::{GetZoneRules, PreferZones, SetTieBreaker, ZoneLink, ZoneReport, ZoneSummary};
