// Written by generate.py from release 0.4.0. Never edit it: mend what broke it.
#![cfg_attr(rustfmt, rustfmt::skip)]
#![allow(warnings, clippy::all)]
use std::sync::Arc;
use bytes::Bytes;
use std::fmt::Debug;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::time::Duration;
use std::hash::Hash;
use std::marker::PhantomData;
use std::pin::Pin;
use serde::Serialize;
use onefold_client::admin as admin;
use onefold_client::files as files;
use onefold_client::kv as kv;
use onefold_client::mapreduce as mapreduce;
use onefold_client::types as types;
use onefold_client as client;
// A pointer, since a reference to a box would pass for one to its content.
fn is<T: ?Sized>(_: *const T) {}
fn sendable<F: Future + Send>(future: F) -> F { future }

use files::pieces as _;
use types::service::Compilation as _;
use types::service::Epoch as _;
use types::service::Mode as _;
use types::service::ModuleId as _;
use types::service::NewService as _;
use types::service::Position as _;
use types::service::Protocol as _;
use types::service::ServiceEndpoint as _;
use types::service::ServiceInfo as _;
use types::service::ServiceLine as _;
use types::service::ServiceReport as _;
use types::service::ServiceState as _;
use types::service_options::AllServiceDetails as _;
use types::service_options::DeployRequest as _;
use types::service_options::Destination as _;
use types::service_options::HostName as _;
use types::service_options::HostPattern as _;
use types::service_options::InvalidOption as _;
use types::service_options::MODULE_BYTES_MAX as _;
use types::service_options::ModulePiece as _;
use types::service_options::NetworkGrant as _;
use types::service_options::OptionChange as _;
use types::service_options::OptionsSummary as _;
use types::service_options::Origin as _;
use types::service_options::OriginHeader as _;
use types::service_options::ProgramReport as _;
use types::service_options::SecretText as _;
use types::service_options::ServiceChange as _;
use types::service_options::ServiceDetails as _;
use types::service_options::ServiceKind as _;
use types::service_options::UploadId as _;
use types::worker::WorkerError as _;
use types::worker::WorkerState as _;
use types::worker::WorkerStatus as _;
fn admin_AccountLimit(it: admin::AccountLimit) { use admin::AccountLimit as Enum; match &it { Enum::RequestsPerSecond => {} Enum::BytesPerSecond => {} Enum::Bytes => {} Enum::Objects => {} _ => {} } }
const admin_AccountLimit_ALL: &[admin::AccountLimit] = admin::AccountLimit::ALL;
const fn admin_AccountLimit_name(a: admin::AccountLimit) -> &'static str { admin::AccountLimit::name(a) }
fn admin_AccountLimit_traits() where admin::AccountLimit: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_AccountLimitChanges(it: PhantomData<admin::AccountLimitChanges>) -> PhantomData<std::collections::BTreeMap<admin::AccountLimit, Option<u64>>> { it }
fn admin_AccountLimits(it: admin::AccountLimits) { is::<Option<u64>>(&it.requests_per_second); is::<Option<u64>>(&it.bytes_per_second); is::<Option<u64>>(&it.bytes); is::<Option<u64>>(&it.objects); }
fn admin_AccountLimits_set(a: &mut admin::AccountLimits, b: admin::AccountLimit, c: Option<u64>) { admin::AccountLimits::set(a, b, c) }
fn admin_AccountLimits_quota(a: &admin::AccountLimits) -> Option<files::Quota> { admin::AccountLimits::quota(a) }
fn admin_AccountLimits_traits() where admin::AccountLimits: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_AccountQuota(it: admin::AccountQuota) { is::<String>(&it.name); is::<files::Totals>(&it.used); is::<files::Quota>(&it.quota); }
fn admin_AccountQuota_traits() where admin::AccountQuota: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_AccountUsage(it: admin::AccountUsage) { is::<String>(&it.name); is::<String>(&it.canonical_id); is::<u64>(&it.buckets); is::<u64>(&it.objects); is::<u64>(&it.bytes); is::<u64>(&it.requests); is::<u64>(&it.refused_requests); is::<u64>(&it.received_bytes); is::<u64>(&it.sent_bytes); is::<admin::AccountLimits>(&it.limits); }
fn admin_AccountUsage_traits() where admin::AccountUsage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_AddProvider() -> admin::AddProvider { admin::AddProvider }
fn admin_AddProvider_traits() where admin::AddProvider: Send + Sync + Unpin + onefold_transport::Method<Request = (types::tagged::Tagged<admin::Provider>, bool), Response = ()> {}
fn admin_AddWebhook() -> admin::AddWebhook { admin::AddWebhook }
fn admin_AddWebhook_traits() where admin::AddWebhook: Send + Sync + Unpin + onefold_transport::Method<Request = (types::tagged::Tagged<admin::Webhook>, bool), Response = ()> {}
fn admin_AllServiceDetails(it: admin::AllServiceDetails) { is::<std::collections::BTreeMap<String, admin::ServiceDetails>>(&it.services); }
fn admin_AllServiceDetails_traits() where admin::AllServiceDetails: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_BackupList(it: admin::BackupList) { is::<u64>(&it.count); is::<Vec<admin::ListedBackup>>(&it.newest); }
fn admin_BackupList_traits() where admin::BackupList: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_BeginDeviceLogin() -> admin::BeginDeviceLogin { admin::BeginDeviceLogin }
fn admin_BeginDeviceLogin_traits() where admin::BeginDeviceLogin: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = types::tagged::Tagged<admin::DevicePrompt>> {}
fn admin_BindSubject() -> admin::BindSubject { admin::BindSubject }
fn admin_BindSubject_traits() where admin::BindSubject: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::SubjectBinding>, Response = ()> {}
fn admin_ClusterReport(it: admin::ClusterReport) { is::<types::ClusterId>(&it.cluster); is::<types::NodeId>(&it.answered_by); is::<Vec<admin::MemberReport>>(&it.nodes); is::<std::collections::BTreeMap<types::GroupId, String>>(&it.keyspaces); is::<admin::FullNodes>(&it.full_nodes); is::<Option<files::Usage>>(&it.files); is::<Option<files::storage::Redundancy>>(&it.redundancy); is::<Option<admin::ForcedCluster>>(&it.forced); is::<Option<admin::Ownerless>>(&it.ownerless); is::<Vec<admin::NodeInfo>>(&it.registry); is::<Option<u32>>(&it.level); is::<Option<types::ClusterTime>>(&it.time); is::<Option<admin::BackupSchedule>>(&it.backups); is::<Option<String>>(&it.refusal); is::<Vec<String>>(&it.buckets_being_restored); is::<Option<admin::StandbyProgress>>(&it.standby); is::<Vec<admin::StandbyLag>>(&it.standby_lags); is::<Vec<admin::ServiceInfo>>(&it.services); is::<std::collections::BTreeMap<String, admin::ServiceDetails>>(&it.service_details); is::<Option<admin::Delays>>(&it.delays); is::<Option<Result<admin::PlacementStatus, onefold_transport::RemoteError>>>(&it.placement); is::<Option<Result<Vec<admin::ClusterEvent>, onefold_transport::RemoteError>>>(&it.events); is::<Option<files::mount::Mounts>>(&it.mounts); is::<Option<Vec<admin::BucketLoad>>>(&it.busiest_buckets); is::<Option<Vec<admin::AccountQuota>>>(&it.account_quotas); is::<Option<admin::Deliveries>>(&it.notifications); is::<Vec<admin::ImportProgress>>(&it.imports); is::<Option<admin::doctor::Visitor>>(&it.visitor); }
fn admin_ClusterReport_namespace_tolerance(a: &admin::ClusterReport) -> Option<usize> { admin::ClusterReport::namespace_tolerance(a) }
fn admin_ClusterReport_statuses<'s>(a: &'s admin::ClusterReport) -> impl Iterator<Item = &'s admin::NodeStatus> { admin::ClusterReport::statuses(a) }
fn admin_ClusterReport_healths<'s>(a: &'s admin::ClusterReport) -> impl Iterator<Item = (types::NodeId, &'s admin::doctor::Health)> { admin::ClusterReport::healths(a) }
fn admin_ClusterReport_health_of<'s>(a: &'s admin::ClusterReport, b: types::NodeId) -> Option<&'s admin::doctor::Health> { admin::ClusterReport::health_of(a, b) }
fn admin_ClusterReport_leaders(a: &admin::ClusterReport) -> std::collections::BTreeMap<types::GroupId, types::NodeId> { admin::ClusterReport::leaders(a) }
fn admin_ClusterReport_group_name(a: &admin::ClusterReport, b: types::GroupId) -> String { admin::ClusterReport::group_name(a, b) }
fn admin_ClusterReport_traits() where admin::ClusterReport: Clone + Debug + Default + DeserializeOwned + From<admin::ClusterStatus> + From<admin::doctor::Facts> + Send + Serialize + Sync + Unpin + types::tagged::Record, admin::ClusterStatus: From<admin::ClusterReport>, admin::StatusDetails: From<&'static admin::ClusterReport>, admin::doctor::Facts: From<admin::ClusterReport> {}
fn admin_ClusterStatus_traits() where admin::ClusterStatus: Clone + Debug + DeserializeOwned + Eq + From<admin::ClusterReport> + PartialEq + Send + Serialize + Sync + Unpin, admin::ClusterReport: From<admin::ClusterStatus>, admin::doctor::Facts: From<admin::ClusterStatus> {}
fn admin_CreateNamedKey() -> admin::CreateNamedKey { admin::CreateNamedKey }
fn admin_CreateNamedKey_traits() where admin::CreateNamedKey: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::NewNamedKey>, Response = ()> {}
fn admin_Delays(it: admin::Delays) { is::<Vec<admin::SlowPart>>(&it.slow); is::<Vec<files::repairs::WaitingChunks>>(&it.waiting); is::<bool>(&it.is_rebalancing_paused); is::<Vec<admin::S3Contention>>(&it.s3_contention); }
fn admin_Delays_traits() where admin::Delays: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Deliveries(it: admin::Deliveries) { is::<u64>(&it.count); is::<u64>(&it.backlog); is::<Vec<admin::DeliveryStatus>>(&it.listed); }
fn admin_Deliveries_new(a: Vec<admin::DeliveryStatus>) -> admin::Deliveries { admin::Deliveries::new(a) }
fn admin_Deliveries_merge(a: &mut admin::Deliveries, b: admin::Deliveries) { admin::Deliveries::merge(a, b) }
fn admin_Deliveries_traits() where admin::Deliveries: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_DeliveryStatus(it: admin::DeliveryStatus) { is::<String>(&it.webhook); is::<String>(&it.bucket); is::<types::NodeId>(&it.node); is::<bool>(&it.is_webhook_missing); is::<u64>(&it.backlog); is::<u64>(&it.lag_seconds); is::<Option<String>>(&it.error); is::<u64>(&it.failing_seconds); is::<Option<String>>(&it.gap); }
fn admin_DeliveryStatus_traits() where admin::DeliveryStatus: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_DeployRequest(it: admin::DeployRequest) { is::<admin::NewService>(&it.service); is::<Vec<admin::OptionChange>>(&it.options); is::<Option<admin::UploadId>>(&it.upload); }
fn admin_DeployRequest_new(a: admin::NewService, b: Vec<admin::OptionChange>) -> admin::DeployRequest { admin::DeployRequest::new(a, b) }
fn admin_DeployRequest_traits() where admin::DeployRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_DeployServiceWith() -> admin::DeployServiceWith { admin::DeployServiceWith }
fn admin_DeployServiceWith_traits() where admin::DeployServiceWith: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::DeployRequest>, Response = admin::ServiceInfo> {}
fn admin_Destination_covers(a: &admin::Destination, b: &admin::Destination) -> bool { admin::Destination::covers(a, b) }
fn admin_Destination_traits() where admin::Destination: Clone + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = admin::InvalidOption> {}
fn admin_DeviceLogin_new(a: onefold_tls::Connector, b: Vec<String>) -> admin::DeviceLogin { admin::DeviceLogin::new(a, b) }
async fn admin_DeviceLogin_begin(a: &admin::DeviceLogin, b: &str) -> Result<types::tagged::Tagged<admin::DevicePrompt>, client::CallError> { sendable(admin::DeviceLogin::begin(a, b)).await }
async fn admin_DeviceLogin_poll(a: &admin::DeviceLogin, b: &str, c: &[u8]) -> Result<types::tagged::Tagged<admin::DeviceProgress>, client::CallError> { sendable(admin::DeviceLogin::poll(a, b, c)).await }
fn admin_DeviceLogin_traits() where admin::DeviceLogin: Send + Sync + Unpin {}
fn admin_DeviceProgress(it: admin::DeviceProgress) { is::<Option<String>>(&it.certificates); is::<bool>(&it.is_too_fast); }
fn admin_DeviceProgress_traits() where admin::DeviceProgress: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_DevicePrompt(it: admin::DevicePrompt) { is::<String>(&it.url); is::<String>(&it.user_code); is::<u64>(&it.interval_seconds); is::<u64>(&it.valid_seconds); is::<String>(&it.ticket); }
fn admin_DevicePrompt_traits() where admin::DevicePrompt: Clone + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_DisableNamedKey() -> admin::DisableNamedKey { admin::DisableNamedKey }
fn admin_DisableNamedKey_traits() where admin::DisableNamedKey: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_EnableNamedKey() -> admin::EnableNamedKey { admin::EnableNamedKey }
fn admin_EnableNamedKey_traits() where admin::EnableNamedKey: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_EventSkip(it: admin::EventSkip) { is::<String>(&it.webhook); is::<String>(&it.bucket); is::<bool>(&it.all); }
fn admin_EventSkip_traits() where admin::EventSkip: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_FullNodes(it: PhantomData<admin::FullNodes>) -> PhantomData<std::collections::BTreeMap<types::NodeId, admin::Shortage>> { it }
fn admin_GetAccountUsage() -> admin::GetAccountUsage { admin::GetAccountUsage }
fn admin_GetAccountUsage_traits() where admin::GetAccountUsage: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = types::tagged::Tagged<admin::UsageByAccount>> {}
fn admin_GetClusterReport() -> admin::GetClusterReport { admin::GetClusterReport }
fn admin_GetClusterReport_traits() where admin::GetClusterReport: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::ReportParts>, Response = types::tagged::Tagged<admin::ClusterReport>> {}
fn admin_GetMemberReport() -> admin::GetMemberReport { admin::GetMemberReport }
fn admin_GetMemberReport_traits() where admin::GetMemberReport: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::ReportParts>, Response = types::tagged::Tagged<admin::MemberReport>> {}
fn admin_GetServiceOptions() -> admin::GetServiceOptions { admin::GetServiceOptions }
fn admin_GetServiceOptions_traits() where admin::GetServiceOptions: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = types::tagged::Tagged<admin::OptionsSummary>> {}
fn admin_GrantNetwork() -> admin::GrantNetwork { admin::GrantNetwork }
fn admin_GrantNetwork_traits() where admin::GrantNetwork: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::Holder, Vec<admin::NetworkGrant>), Response = ()> {}
fn admin_HostName_as_str<'s>(a: &'s admin::HostName) -> &'s str { admin::HostName::as_str(a) }
fn admin_HostName_traits() where admin::HostName: Clone + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = admin::InvalidOption> {}
fn admin_HostPattern(it: admin::HostPattern) { use admin::HostPattern as Enum; match &it { Enum::Any => {} Enum::Below(_0) => { is::<admin::HostName>(_0); } Enum::Exact(_0) => { is::<admin::HostName>(_0); } _ => {} } }
fn admin_HostPattern_traits() where admin::HostPattern: Clone + Debug + Display + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::str::FromStr<Err = admin::InvalidOption> {}
const admin_IMPORT_NOTE_INTERVAL: Duration = admin::IMPORT_NOTE_INTERVAL;
fn admin_ImportProgress(it: admin::ImportProgress) { is::<String>(&it.bucket); is::<String>(&it.source); is::<String>(&it.phase); is::<bool>(&it.has_ended); is::<u64>(&it.versions); is::<u64>(&it.versions_done); is::<u64>(&it.copied); is::<u64>(&it.read_bytes); is::<u64>(&it.failed); is::<Option<String>>(&it.problem); is::<u64>(&it.age_ms); }
fn admin_ImportProgress_is_silent(a: &admin::ImportProgress) -> bool { admin::ImportProgress::is_silent(a) }
fn admin_ImportProgress_traits() where admin::ImportProgress: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_InvalidOption_traits() where admin::InvalidOption: Clone + Debug + Display + Eq + PartialEq + Send + Sync + Unpin + std::error::Error {}
fn admin_KeyringStatus(it: admin::KeyringStatus) { is::<u64>(&it.keys); is::<u64>(&it.vault_keys); is::<Option<String>>(&it.vault_problem); is::<Option<String>>(&it.damage); }
fn admin_KeyringStatus_traits() where admin::KeyringStatus: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ListBackups() -> admin::ListBackups { admin::ListBackups }
fn admin_ListBackups_traits() where admin::ListBackups: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = types::tagged::Tagged<admin::BackupList>> {}
fn admin_ListNamedKeys() -> admin::ListNamedKeys { admin::ListNamedKeys }
fn admin_ListNamedKeys_traits() where admin::ListNamedKeys: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = types::tagged::Tagged<admin::NamedKeyList>> {}
fn admin_ListNetworkGrants() -> admin::ListNetworkGrants { admin::ListNetworkGrants }
fn admin_ListNetworkGrants_traits() where admin::ListNetworkGrants: Send + Sync + Unpin + onefold_transport::Method<Request = Option<admin::Holder>, Response = Vec<(admin::Holder, Vec<admin::NetworkGrant>)>> {}
fn admin_ListProviders() -> admin::ListProviders { admin::ListProviders }
fn admin_ListProviders_traits() where admin::ListProviders: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = types::tagged::Tagged<admin::ProviderList>> {}
fn admin_ListServiceDetails() -> admin::ListServiceDetails { admin::ListServiceDetails }
fn admin_ListServiceDetails_traits() where admin::ListServiceDetails: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = types::tagged::Tagged<admin::AllServiceDetails>> {}
fn admin_ListWebhooks() -> admin::ListWebhooks { admin::ListWebhooks }
fn admin_ListWebhooks_traits() where admin::ListWebhooks: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = types::tagged::Tagged<admin::WebhookList>> {}
fn admin_ListedBackup(it: admin::ListedBackup) { is::<String>(&it.name); is::<Option<String>>(&it.problem); is::<types::Timestamp>(&it.taken); is::<u64>(&it.files); is::<u64>(&it.bytes); is::<u64>(&it.stored_bytes); }
fn admin_ListedBackup_traits() where admin::ListedBackup: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_LoginId_of_key_digest(a: [u8; 32]) -> admin::LoginId { admin::LoginId::of_key_digest(a) }
const admin_MODULE_BYTES_MAX: usize = admin::MODULE_BYTES_MAX;
fn admin_MemberReport(it: admin::MemberReport) { is::<types::NodeId>(&it.node); is::<String>(&it.address); is::<Option<String>>(&it.error); is::<u64>(&it.asked_ms); is::<u64>(&it.answered_ms); is::<Option<admin::NodeStatus>>(&it.status); is::<Option<Vec<admin::WorkerStatus>>>(&it.workers); is::<Option<Vec<files::DiskInfo>>>(&it.disks); is::<Option<admin::NodeMemory>>(&it.memory); is::<Option<admin::doctor::Health>>(&it.health); is::<Vec<admin::SlowPart>>(&it.slow); is::<Vec<files::repairs::WaitingChunks>>(&it.waiting); is::<Option<admin::S3Contention>>(&it.s3_contention); is::<Option<admin::Deliveries>>(&it.deliveries); is::<Vec<admin::ImportProgress>>(&it.imports); is::<Option<admin::KeyringStatus>>(&it.keyring); }
fn admin_MemberReport_traits() where admin::MemberReport: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_ModulePiece(it: admin::ModulePiece) { is::<String>(&it.service); is::<admin::UploadId>(&it.upload); is::<u64>(&it.offset); }
fn admin_ModulePiece_new(a: String, b: admin::UploadId, c: u64) -> admin::ModulePiece { admin::ModulePiece::new(a, b, c) }
fn admin_ModulePiece_traits() where admin::ModulePiece: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_NamedKey(it: admin::NamedKey) { is::<String>(&it.name); is::<Option<String>>(&it.vault_key); is::<bool>(&it.is_disabled); is::<u64>(&it.versions); is::<types::Timestamp>(&it.rotated); }
fn admin_NamedKey_traits() where admin::NamedKey: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NamedKeyList(it: admin::NamedKeyList) { is::<Vec<admin::NamedKey>>(&it.keys); }
fn admin_NamedKeyList_traits() where admin::NamedKeyList: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_NetworkGrant(it: admin::NetworkGrant) { use admin::NetworkGrant as Enum; match &it { Enum::Call(_0) => { is::<admin::Destination>(_0); } Enum::Serve(_0) => { is::<admin::HostPattern>(_0); } _ => {} } }
fn admin_NetworkGrant_covers(a: &admin::NetworkGrant, b: &admin::NetworkGrant) -> bool { admin::NetworkGrant::covers(a, b) }
fn admin_NetworkGrant_traits() where admin::NetworkGrant: Clone + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = admin::InvalidOption> {}
fn admin_NewNamedKey(it: admin::NewNamedKey) { is::<String>(&it.name); is::<Option<String>>(&it.vault_key); }
fn admin_NewNamedKey_traits() where admin::NewNamedKey: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_NodeMemory(it: admin::NodeMemory) { is::<u64>(&it.budget_bytes); is::<Option<u64>>(&it.resident_bytes); }
fn admin_NodeMemory_traits() where admin::NodeMemory: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NoteImport() -> admin::NoteImport { admin::NoteImport }
fn admin_NoteImport_traits() where admin::NoteImport: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::ImportProgress>, Response = ()> {}
fn admin_OptionChange(it: admin::OptionChange) { use admin::OptionChange as Enum; match &it { Enum::Arguments(_0) => { is::<Vec<String>>(_0); } Enum::Variable(_0, _1) => { is::<String>(_0); is::<String>(_1); } Enum::Secret(_0, _1) => { is::<String>(_0); is::<admin::SecretText>(_1); } Enum::Unset(_0) => { is::<String>(_0); } Enum::Fresh(_0) => { is::<bool>(_0); } Enum::Allow(_0) => { is::<admin::Destination>(_0); } Enum::Disallow(_0) => { is::<admin::Destination>(_0); } Enum::SecretHeader(_0, _1) => { is::<admin::OriginHeader>(_0); is::<admin::SecretText>(_1); } Enum::RemoveSecretHeader(_0) => { is::<admin::OriginHeader>(_0); } Enum::Host(_0) => { is::<admin::HostName>(_0); } Enum::RemoveHost(_0) => { is::<admin::HostName>(_0); } _ => {} } }
fn admin_OptionChange_needs_restart(a: &admin::OptionChange) -> bool { admin::OptionChange::needs_restart(a) }
fn admin_OptionChange_needed_grant(a: &admin::OptionChange) -> Option<admin::NetworkGrant> { admin::OptionChange::needed_grant(a) }
fn admin_OptionChange_redacted(a: &admin::OptionChange) -> String { admin::OptionChange::redacted(a) }
fn admin_OptionChange_traits() where admin::OptionChange: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_OptionsSummary(it: admin::OptionsSummary) { is::<Vec<String>>(&it.arguments); is::<std::collections::BTreeMap<String, String>>(&it.variables); is::<Vec<String>>(&it.secrets); is::<bool>(&it.is_fresh); is::<std::collections::BTreeSet<admin::Destination>>(&it.allowed); is::<Vec<admin::OriginHeader>>(&it.secret_headers); }
fn admin_OptionsSummary_traits() where admin::OptionsSummary: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_Origin_is_https(a: &admin::Origin) -> bool { admin::Origin::is_https(a) }
fn admin_Origin_host<'s>(a: &'s admin::Origin) -> &'s str { admin::Origin::host(a) }
fn admin_Origin_port(a: &admin::Origin) -> u16 { admin::Origin::port(a) }
fn admin_Origin_has_default_port(a: &admin::Origin) -> bool { admin::Origin::has_default_port(a) }
fn admin_Origin_authority(a: &admin::Origin) -> String { admin::Origin::authority(a) }
fn admin_Origin_destination(a: &admin::Origin) -> admin::Destination { admin::Origin::destination(a) }
fn admin_Origin_at(a: &admin::Origin, b: std::net::IpAddr) -> admin::Origin { admin::Origin::at(a, b) }
fn admin_Origin_traits() where admin::Origin: Clone + Debug + Display + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::str::FromStr<Err = admin::InvalidOption> {}
fn admin_OriginHeader_origin<'s>(a: &'s admin::OriginHeader) -> &'s admin::Origin { admin::OriginHeader::origin(a) }
fn admin_OriginHeader_name<'s>(a: &'s admin::OriginHeader) -> &'s str { admin::OriginHeader::name(a) }
fn admin_OriginHeader_traits() where admin::OriginHeader: Clone + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = admin::InvalidOption> {}
fn admin_PauseRebalancing() -> admin::PauseRebalancing { admin::PauseRebalancing }
fn admin_PauseRebalancing_traits() where admin::PauseRebalancing: Send + Sync + Unpin + onefold_transport::Method<Request = bool, Response = ()> {}
fn admin_PlanRevival() -> admin::PlanRevival { admin::PlanRevival }
fn admin_PlanRevival_traits() where admin::PlanRevival: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::Revival> {}
fn admin_PollDeviceLogin() -> admin::PollDeviceLogin { admin::PollDeviceLogin }
fn admin_PollDeviceLogin_traits() where admin::PollDeviceLogin: Send + Sync + Unpin + onefold_transport::Method<Request = (String, Vec<u8>), Response = types::tagged::Tagged<admin::DeviceProgress>> {}
fn admin_ProgramReport(it: admin::ProgramReport) { is::<bool>(&it.is_starting); is::<Option<String>>(&it.failure); is::<u64>(&it.scratch_bytes); is::<u64>(&it.waiting_orders); is::<u64>(&it.open_calls); }
fn admin_ProgramReport_traits() where admin::ProgramReport: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Provider(it: admin::Provider) { is::<String>(&it.name); is::<String>(&it.issuer); is::<Option<String>>(&it.client_id); is::<Option<admin::Secret>>(&it.client_secret); is::<Vec<String>>(&it.audiences); is::<Vec<String>>(&it.scopes); is::<Option<String>>(&it.authorities); is::<Option<String>>(&it.jwks_url); is::<Option<admin::Secret>>(&it.jwks_token); is::<String>(&it.user_claim); is::<String>(&it.groups_claim); is::<String>(&it.prefix); is::<Vec<(String, client::Role)>>(&it.roles); is::<Vec<String>>(&it.allowed_groups); is::<u64>(&it.session_seconds); }
fn admin_Provider_traits() where admin::Provider: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_ProviderInfo(it: admin::ProviderInfo) { is::<admin::Provider>(&it.provider); is::<std::collections::BTreeMap<String, String>>(&it.bindings); is::<u64>(&it.users); is::<u64>(&it.signed_in); is::<Option<String>>(&it.error); }
fn admin_ProviderInfo_traits() where admin::ProviderInfo: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_ProviderList(it: admin::ProviderList) { is::<Vec<admin::ProviderInfo>>(&it.providers); }
fn admin_ProviderList_traits() where admin::ProviderList: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
const admin_REPLICA_COUNTS: [u8; 4] = admin::REPLICA_COUNTS;
fn admin_RemoveNamedKey() -> admin::RemoveNamedKey { admin::RemoveNamedKey }
fn admin_RemoveNamedKey_traits() where admin::RemoveNamedKey: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_RemoveProvider() -> admin::RemoveProvider { admin::RemoveProvider }
fn admin_RemoveProvider_traits() where admin::RemoveProvider: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = bool> {}
fn admin_RemoveWebhook() -> admin::RemoveWebhook { admin::RemoveWebhook }
fn admin_RemoveWebhook_traits() where admin::RemoveWebhook: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = bool> {}
fn admin_ReportParts(it: admin::ReportParts) { is::<bool>(&it.status); is::<bool>(&it.all_keyspaces); is::<bool>(&it.details); is::<bool>(&it.all_workers); is::<bool>(&it.health); is::<bool>(&it.services); is::<bool>(&it.delays); is::<bool>(&it.placement); is::<bool>(&it.events); is::<bool>(&it.mounts); is::<bool>(&it.busiest_buckets); is::<bool>(&it.account_quotas); is::<bool>(&it.notifications); is::<bool>(&it.imports); is::<bool>(&it.may_be_recent); }
fn admin_ReportParts_for_doctor() -> admin::ReportParts { admin::ReportParts::for_doctor() }
fn admin_ReportParts_of_request(a: &types::tagged::Tagged<admin::ReportParts>) -> Result<admin::ReportParts, onefold_transport::RemoteError> { admin::ReportParts::of_request(a) }
fn admin_ReportParts_without_restricted(a: admin::ReportParts) -> admin::ReportParts { admin::ReportParts::without_restricted(a) }
fn admin_ReportParts_scope(a: admin::ReportParts) -> admin::StatusScope { admin::ReportParts::scope(a) }
fn admin_ReportParts_traits() where admin::ReportParts: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_RestartService() -> admin::RestartService { admin::RestartService }
fn admin_RestartService_traits() where admin::RestartService: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::ServiceChange>, Response = admin::ServiceInfo> {}
fn admin_Revival(it: admin::Revival) { is::<std::collections::BTreeSet<types::NodeId>>(&it.lost); is::<Vec<admin::RevivedGroup>>(&it.groups); is::<Vec<String>>(&it.without_survivor); }
fn admin_Revival_traits() where admin::Revival: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Revive() -> admin::Revive { admin::Revive }
fn admin_Revive_traits() where admin::Revive: Send + Sync + Unpin + onefold_transport::Method<Request = std::collections::BTreeSet<types::NodeId>, Response = admin::Revival> {}
fn admin_RevivedGroup(it: admin::RevivedGroup) { is::<types::GroupId>(&it.group); is::<String>(&it.name); is::<types::NodeId>(&it.survivor); is::<types::Timestamp>(&it.complete_until); }
fn admin_RevivedGroup_traits() where admin::RevivedGroup: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_RevokeNetwork() -> admin::RevokeNetwork { admin::RevokeNetwork }
fn admin_RevokeNetwork_traits() where admin::RevokeNetwork: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::Holder, Vec<admin::NetworkGrant>), Response = ()> {}
fn admin_RotateNamedKey() -> admin::RotateNamedKey { admin::RotateNamedKey }
fn admin_RotateNamedKey_traits() where admin::RotateNamedKey: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_S3Contention(it: admin::S3Contention) { is::<types::NodeId>(&it.node); is::<Option<u64>>(&it.window); is::<bool>(&it.is_for_accounts); is::<bool>(&it.is_for_etcd); is::<bool>(&it.is_for_other_nodes); is::<Vec<String>>(&it.refusing_pools); }
fn admin_S3Contention_traits() where admin::S3Contention: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SecretText_new(a: impl Into<String>) -> admin::SecretText { admin::SecretText::new(a) }
fn admin_SecretText_expose<'s>(a: &'s admin::SecretText) -> &'s str { admin::SecretText::expose(a) }
fn admin_SecretText_traits() where admin::SecretText: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceChange(it: admin::ServiceChange) { is::<String>(&it.service); is::<Vec<admin::OptionChange>>(&it.options); is::<bool>(&it.may_lose_memory); is::<Option<admin::UploadId>>(&it.upload); }
fn admin_ServiceChange_new(a: &str) -> admin::ServiceChange { admin::ServiceChange::new(a) }
fn admin_ServiceChange_traits() where admin::ServiceChange: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_ServiceDetails(it: admin::ServiceDetails) { is::<admin::ServiceKind>(&it.kind); is::<std::collections::BTreeSet<admin::HostName>>(&it.hosts); is::<std::collections::BTreeSet<types::NodeId>>(&it.nodes_without_certificate); is::<Option<admin::ProgramReport>>(&it.program); }
fn admin_ServiceDetails_failure<'s>(a: &'s admin::ServiceDetails) -> Option<&'s str> { admin::ServiceDetails::failure(a) }
fn admin_ServiceDetails_traits() where admin::ServiceDetails: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceKind(it: admin::ServiceKind) { use admin::ServiceKind as Enum; match &it { Enum::Events => {} Enum::Handler => {} Enum::Command => {} _ => {} } }
const fn admin_ServiceKind_name(a: admin::ServiceKind) -> &'static str { admin::ServiceKind::name(a) }
const fn admin_ServiceKind_description(a: admin::ServiceKind) -> &'static str { admin::ServiceKind::description(a) }
const fn admin_ServiceKind_is_process(a: admin::ServiceKind) -> bool { admin::ServiceKind::is_process(a) }
fn admin_ServiceKind_traits() where admin::ServiceKind: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SetAccountLimits() -> admin::SetAccountLimits { admin::SetAccountLimits }
fn admin_SetAccountLimits_traits() where admin::SetAccountLimits: Send + Sync + Unpin + onefold_transport::Method<Request = (String, std::collections::BTreeMap<admin::AccountLimit, Option<u64>>), Response = types::tagged::Tagged<admin::AccountLimits>> {}
fn admin_SetKeyspaceReplicas() -> admin::SetKeyspaceReplicas { admin::SetKeyspaceReplicas }
fn admin_SetKeyspaceReplicas_traits() where admin::SetKeyspaceReplicas: Send + Sync + Unpin + onefold_transport::Method<Request = (String, u8), Response = ()> {}
fn admin_SetServiceOptions() -> admin::SetServiceOptions { admin::SetServiceOptions }
fn admin_SetServiceOptions_traits() where admin::SetServiceOptions: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::ServiceChange>, Response = admin::ServiceInfo> {}
fn admin_Shortage(it: admin::Shortage) { use admin::Shortage as Enum; match &it { Enum::Bytes { free, needed } => { is::<u64>(free); is::<u64>(needed); } Enum::Inodes { free, needed } => { is::<u64>(free); is::<u64>(needed); } _ => {} } }
fn admin_Shortage_traits() where admin::Shortage: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SkipEvents() -> admin::SkipEvents { admin::SkipEvents }
fn admin_SkipEvents_traits() where admin::SkipEvents: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::EventSkip>, Response = ()> {}
fn admin_SlowCause(it: admin::SlowCause) { use admin::SlowCause as Enum; match &it { Enum::ChunkDisk => {} Enum::LogDisk => {} Enum::Processor => {} Enum::Network => {} _ => {} } }
const admin_SlowCause_ALL: &[admin::SlowCause] = admin::SlowCause::ALL;
const fn admin_SlowCause_name(a: admin::SlowCause) -> &'static str { admin::SlowCause::name(a) }
fn admin_SlowCause_traits() where admin::SlowCause: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SlowPart(it: admin::SlowPart) { is::<types::NodeId>(&it.node); is::<admin::SlowCause>(&it.cause); is::<Option<String>>(&it.path); is::<u64>(&it.latency_us); is::<u64>(&it.usual_us); }
fn admin_SlowPart_new(a: types::NodeId, b: admin::SlowCause, c: Option<String>, d: u64, e: u64) -> admin::SlowPart { admin::SlowPart::new(a, b, c, d, e) }
fn admin_SlowPart_traits() where admin::SlowPart: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_StandbyLag(it: admin::StandbyLag) { is::<types::ClusterId>(&it.cluster); is::<u64>(&it.lag_ms); is::<bool>(&it.has_stopped); }
fn admin_StandbyLag_traits() where admin::StandbyLag: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_StandbyProgress(it: admin::StandbyProgress) { is::<Duration>(&it.lag); is::<Option<String>>(&it.problem); }
fn admin_StandbyProgress_traits() where admin::StandbyProgress: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_StatusDetails_add_to(a: admin::StatusDetails, b: &mut admin::ClusterReport) { admin::StatusDetails::add_to(a, b) }
fn admin_StatusDetails_traits() where admin::StatusDetails: Clone + Debug + Default + DeserializeOwned + Eq + From<&'static admin::ClusterReport> + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SubjectBinding(it: admin::SubjectBinding) { is::<String>(&it.provider); is::<String>(&it.subject); is::<Option<String>>(&it.user); }
fn admin_SubjectBinding_traits() where admin::SubjectBinding: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_TakeOverDisk() -> admin::TakeOverDisk { admin::TakeOverDisk }
fn admin_TakeOverDisk_traits() where admin::TakeOverDisk: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::DiskName, Option<String>), Response = ()> {}
fn admin_UpgradeServiceWith() -> admin::UpgradeServiceWith { admin::UpgradeServiceWith }
fn admin_UpgradeServiceWith_traits() where admin::UpgradeServiceWith: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<admin::ServiceChange>, Response = admin::ServiceInfo> {}
fn admin_UploadId(_0: u64) -> admin::UploadId { admin::UploadId(_0) }
fn admin_UploadId_traits() where admin::UploadId: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_UploadModule() -> admin::UploadModule { admin::UploadModule }
fn admin_UploadModule_traits() where admin::UploadModule: Send + Sync + Unpin + onefold_transport::Method<Request = admin::ModulePiece, Response = ()> {}
fn admin_UsageByAccount(it: admin::UsageByAccount) { is::<Vec<admin::AccountUsage>>(&it.accounts); is::<Vec<types::NodeId>>(&it.unreachable_nodes); }
fn admin_UsageByAccount_traits() where admin::UsageByAccount: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_Webhook(it: admin::Webhook) { is::<String>(&it.name); is::<String>(&it.url); is::<Option<admin::Secret>>(&it.token); is::<Option<String>>(&it.authorities); is::<Vec<String>>(&it.buckets); is::<Option<usize>>(&it.batch); }
fn admin_Webhook_allows(a: &admin::Webhook, b: &str) -> bool { admin::Webhook::allows(a, b) }
fn admin_Webhook_host<'s>(a: &'s admin::Webhook) -> &'s str { admin::Webhook::host(a) }
fn admin_Webhook_traits() where admin::Webhook: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_WebhookList(it: admin::WebhookList) { is::<Vec<admin::Webhook>>(&it.webhooks); }
fn admin_WebhookList_traits() where admin::WebhookList: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn admin_WorkerError_new(a: types::Timestamp, b: String) -> admin::WorkerError { admin::WorkerError::new(a, b) }
fn admin_WorkerStatus_new(a: String, b: admin::WorkerState, c: types::Timestamp) -> admin::WorkerStatus { admin::WorkerStatus::new(a, b, c) }
fn admin_doctor_Check(it: admin::doctor::Check) { use admin::doctor::Check as Enum; match &it { Enum::Nodes => {} Enum::Leaders => {} Enum::Replicas => {} Enum::Space => {} Enum::Disk => {} Enum::Clock => {} Enum::OpenFiles => {} Enum::Ports => {} Enum::Versions => {} Enum::Certificates => {} Enum::Services => {} Enum::Backups => {} Enum::Writes => {} Enum::Workers => {} Enum::Mounts => {} Enum::Notifications => {} Enum::Kms => {} _ => {} } }
fn admin_doctor_Facts_traits() where admin::doctor::Facts: Clone + Debug + DeserializeOwned + From<admin::ClusterReport> + From<admin::ClusterStatus> + Send + Serialize + Sync + Unpin, admin::ClusterReport: From<admin::doctor::Facts> {}
fn admin_doctor_failing_workers(a: &admin::ClusterReport) -> Vec<admin::doctor::Finding> { admin::doctor::failing_workers(a) }
fn admin_doctor_judge_delays(a: &admin::Delays) -> Vec<admin::doctor::Finding> { admin::doctor::judge_delays(a) }
fn admin_doctor_judge_report(a: &admin::ClusterReport) -> Vec<admin::doctor::Finding> { admin::doctor::judge_report(a) }
fn admin_doctor_troubles(a: &admin::ClusterReport) -> Vec<admin::doctor::Finding> { admin::doctor::troubles(a) }
fn admin_words_counted(a: u64, b: &str) -> String { admin::words::counted(a, b) }
async fn client_Client_limit_account(a: &client::Client, b: &str, c: admin::AccountLimitChanges) -> Result<admin::AccountLimits, client::ClientError> { sendable(client::Client::limit_account(a, b, c)).await }
async fn client_Client_account_usage(a: &client::Client) -> Result<admin::UsageByAccount, client::ClientError> { sendable(client::Client::account_usage(a)).await }
async fn client_Client_take_over_disk(a: &client::Client, b: admin::DiskName, c: Option<String>) -> Result<(), client::ClientError> { sendable(client::Client::take_over_disk(a, b, c)).await }
async fn client_Client_report(a: &client::Client, b: admin::ReportParts) -> Result<admin::ClusterReport, client::ClientError> { sendable(client::Client::report(a, b)).await }
async fn client_Client_create_named_key(a: &client::Client, b: &admin::NewNamedKey) -> Result<(), client::ClientError> { sendable(client::Client::create_named_key(a, b)).await }
async fn client_Client_named_keys(a: &client::Client) -> Result<Vec<admin::NamedKey>, client::ClientError> { sendable(client::Client::named_keys(a)).await }
async fn client_Client_rotate_named_key(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::rotate_named_key(a, b)).await }
async fn client_Client_disable_named_key(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::disable_named_key(a, b)).await }
async fn client_Client_enable_named_key(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::enable_named_key(a, b)).await }
async fn client_Client_remove_named_key(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::remove_named_key(a, b)).await }
async fn client_Client_grant_network(a: &client::Client, b: admin::Holder, c: Vec<admin::NetworkGrant>) -> Result<(), client::ClientError> { sendable(client::Client::grant_network(a, b, c)).await }
async fn client_Client_revoke_network(a: &client::Client, b: admin::Holder, c: Vec<admin::NetworkGrant>) -> Result<(), client::ClientError> { sendable(client::Client::revoke_network(a, b, c)).await }
async fn client_Client_network_grants(a: &client::Client) -> Result<std::collections::BTreeMap<admin::Holder, Vec<admin::NetworkGrant>>, client::ClientError> { sendable(client::Client::network_grants(a)).await }
async fn client_Client_set_keyspace_replicas(a: &client::Client, b: &str, c: u8) -> Result<(), client::ClientError> { sendable(client::Client::set_keyspace_replicas(a, b, c)).await }
async fn client_Client_plan_revival(a: &client::Client) -> Result<admin::Revival, client::ClientError> { sendable(client::Client::plan_revival(a)).await }
async fn client_Client_revive(a: &client::Client, b: &std::collections::BTreeSet<types::NodeId>) -> Result<admin::Revival, client::ClientError> { sendable(client::Client::revive(a, b)).await }
async fn client_Client_set_rebalancing_paused(a: &client::Client, b: bool) -> Result<(), client::ClientError> { sendable(client::Client::set_rebalancing_paused(a, b)).await }
async fn client_Client_add_provider(a: &client::Client, b: &admin::Provider, c: bool) -> Result<(), client::ClientError> { sendable(client::Client::add_provider(a, b, c)).await }
async fn client_Client_providers(a: &client::Client) -> Result<Vec<admin::ProviderInfo>, client::ClientError> { sendable(client::Client::providers(a)).await }
async fn client_Client_remove_provider(a: &client::Client, b: &str) -> Result<bool, client::ClientError> { sendable(client::Client::remove_provider(a, b)).await }
async fn client_Client_bind_subject(a: &client::Client, b: &admin::SubjectBinding) -> Result<(), client::ClientError> { sendable(client::Client::bind_subject(a, b)).await }
async fn client_Client_folder_quotas(a: &client::Client, b: &files::FilePath) -> Result<Result<Vec<files::FolderQuota>, files::FilesError>, client::ClientError> { sendable(client::Client::folder_quotas(a, b)).await }
async fn client_Client_set_folder_quota(a: &client::Client, b: &files::FilePath, c: files::Quota) -> Result<Result<(), files::FilesError>, client::ClientError> { sendable(client::Client::set_folder_quota(a, b, c)).await }
async fn client_Client_deploy_service_with(a: &client::Client, b: admin::NewService, c: Bytes, d: Vec<admin::OptionChange>) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::deploy_service_with(a, b, c, d)).await }
async fn client_Client_upgrade_service_with(a: &client::Client, b: admin::ServiceChange, c: Bytes) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::upgrade_service_with(a, b, c)).await }
async fn client_Client_restart_service(a: &client::Client, b: admin::ServiceChange) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::restart_service(a, b)).await }
async fn client_Client_set_service_options(a: &client::Client, b: &str, c: Vec<admin::OptionChange>) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::set_service_options(a, b, c)).await }
async fn client_Client_service_options(a: &client::Client, b: &str) -> Result<admin::OptionsSummary, client::ClientError> { sendable(client::Client::service_options(a, b)).await }
async fn client_Client_service_details(a: &client::Client) -> Result<std::collections::BTreeMap<String, admin::ServiceDetails>, client::ClientError> { sendable(client::Client::service_details(a)).await }
async fn client_Client_add_webhook(a: &client::Client, b: &admin::Webhook, c: bool) -> Result<(), client::ClientError> { sendable(client::Client::add_webhook(a, b, c)).await }
async fn client_Client_webhooks(a: &client::Client) -> Result<Vec<admin::Webhook>, client::ClientError> { sendable(client::Client::webhooks(a)).await }
async fn client_Client_remove_webhook(a: &client::Client, b: &str) -> Result<bool, client::ClientError> { sendable(client::Client::remove_webhook(a, b)).await }
async fn client_Client_skip_events(a: &client::Client, b: &admin::EventSkip) -> Result<(), client::ClientError> { sendable(client::Client::skip_events(a, b)).await }
fn client_TlsError(it: client::TlsError) { use client::TlsError as Enum; match &it { Enum::File { path, source } => { is::<std::path::PathBuf>(path); is::<Box<client::TlsError>>(source); } Enum::Io(_0) => { is::<std::io::Error>(_0); } Enum::Exposed(_0) => { is::<u32>(_0); } Enum::Missing(_0) => { is::<&'static str>(_0); } Enum::Mismatch => {} Enum::NotNow { from, until } => { is::<String>(from); is::<String>(until); } Enum::Token => {} Enum::Unusable(_0) => { is::<rustls::Error>(_0); } _ => {} } }
fn client_TlsError_traits() where client::TlsError: Debug + Display + From<rustls::Error> + From<std::io::Error> + Send + Sync + Unpin + std::error::Error {}
fn files_Attributes_forget_checksums(a: &mut files::Attributes) { files::Attributes::forget_checksums(a) }
fn files_ChangeFollower_new(a: &str, b: &str, c: Option<files::journal::ChangeCursor>) -> files::ChangeFollower { files::ChangeFollower::new(a, b, c) }
async fn files_ChangeFollower_next_page(a: &mut files::ChangeFollower, b: &dyn files::FileSystem) -> Result<files::journal::ChangePage, files::FilesError> { sendable(files::ChangeFollower::next_page(a, b)).await }
fn files_ChangeFollower_may_pass(a: &files::FilesError) -> bool { files::ChangeFollower::may_pass(a) }
fn files_ChangeFollower_traits() where files::ChangeFollower: Clone + Debug + Send + Sync + Unpin {}
fn files_FilePath_existing(a: &str, b: &str) -> files::FilePath { files::FilePath::existing(a, b) }
struct files_FileSystem_impl_all<This>(This);
impl<This> files::FileSystem for files_FileSystem_impl_all<This> where Self: Send + Sync {
    fn call<'life0, 'async_trait>(self: &'life0 Self, _: files::Request) -> Pin<Box<dyn Future<Output = Result<files::Response, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn writer<'life0, 'async_trait>(self: &'life0 Self, _: files::WriteTarget) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn source(self: &Self, _: files::Content) -> Result<Arc<dyn files::RangeSource>, files::FilesError> { loop {} }
    fn append<'life0, 'async_trait>(self: &'life0 Self, _: files::AppendRequest, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::Appended, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn changes<'life0, 'async_trait>(self: &'life0 Self, _: files::journal::ChangesRequest) -> Pin<Box<dyn Future<Output = Result<files::journal::ChangePage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn versioned(self: &Self) -> Option<&dyn files::VersionedFiles> { loop {} }
    fn create_bucket<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn delete_bucket<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn list_buckets<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<Vec<files::BucketInfo>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn head_bucket<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<files::BucketInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn stat<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn list<'life0, 'async_trait>(self: &'life0 Self, _: files::ListRequest) -> Pin<Box<dyn Future<Output = Result<files::ListPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn create<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::CreateOptions) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn open<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> Pin<Box<dyn Future<Output = Result<files::FileReader, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn remove<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> Pin<Box<dyn Future<Output = Result<bool, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn remove_many<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [String], _: files::Removal) -> Pin<Box<dyn Future<Output = Result<Vec<bool>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn remove_tree<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::Removal) -> Pin<Box<dyn Future<Output = Result<u64, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn append_large<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::CreateOptions, _: u64) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn rename<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 files::FilePath, _: files::Condition) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn replace<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 files::FilePath) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn copy<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 files::FilePath, _: files::CopyOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn make_directory<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn create_upload<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::CreateOptions) -> Pin<Box<dyn Future<Output = Result<String, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn upload_part<'life0, 'life1, 'life2, 'life3, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: &'life3 str, _: u16) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait { loop {} }
    fn complete_upload<'life0, 'life1, 'life2, 'life3, 'life4, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: &'life3 str, _: &'life4 [(u16, String)], _: files::Condition, _: files::FinishOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait, 'life4: 'async_trait { loop {} }
    fn abort_upload<'life0, 'life1, 'life2, 'life3, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: &'life3 str) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait { loop {} }
    fn list_parts<'life0, 'life1, 'life2, 'life3, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: &'life3 str, _: u16, _: usize) -> Pin<Box<dyn Future<Output = Result<files::PartPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait { loop {} }
    fn list_uploads<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<(String, Option<String>)>, _: usize) -> Pin<Box<dyn Future<Output = Result<files::UploadPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn splits<'life0, 'async_trait>(self: &'life0 Self, _: files::SplitRequest) -> Pin<Box<dyn Future<Output = Result<files::SplitPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn usage<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<files::Usage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
}
fn files_FolderQuota(it: files::FolderQuota) { is::<String>(&it.folder); is::<files::Totals>(&it.used); is::<files::Quota>(&it.quota); }
fn files_FolderQuota_new(a: String, b: files::Totals, c: files::Quota) -> files::FolderQuota { files::FolderQuota::new(a, b, c) }
fn files_FolderQuota_traits() where files::FolderQuota: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_NamespaceGroupInfo_new(a: types::GroupId, b: bool) -> files::NamespaceGroupInfo { files::NamespaceGroupInfo::new(a, b) }
fn files_PlacedBucket_named(a: String) -> files::PlacedBucket { files::PlacedBucket::named(a) }
fn files_Setting_traits() where files::Setting: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + TryFrom<files::BucketSetting, Error = files::FilesError> + Unpin, files::BucketSetting: From<files::Setting> {}
struct files_VersionedFiles_impl_all<This>(This);
impl<This> files::VersionedFiles for files_VersionedFiles_impl_all<This> where Self: files::FileSystem {
    fn keyring(self: &Self) -> Option<Arc<dyn files::encryption::Keyring>> { loop {} }
    fn time<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<types::ClusterTime, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait { loop {} }
    fn versioning<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<files::Versioning, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_versioning<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Versioning) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn open_version<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>) -> Pin<Box<dyn Future<Output = Result<files::FileReader, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn open_recent<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>) -> Pin<Box<dyn Future<Output = Result<files::FileReader, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn list_versions<'life0, 'async_trait>(self: &'life0 Self, _: files::VersionsRequest) -> Pin<Box<dyn Future<Output = Result<files::VersionPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn remove_versions<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::RemoveTarget]) -> Pin<Box<dyn Future<Output = Result<Vec<Result<files::Removed, files::FilesError>>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn copy_version<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: Option<files::Version>, _: &'life2 files::FilePath, _: files::CopyOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn change_headers<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>, _: files::HeaderChanges, _: files::HeaderChanges) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn recent_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting, _: Duration) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn settings<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::Setting], _: Option<Duration>) -> Pin<Box<dyn Future<Output = Result<Vec<Option<Bytes>>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn settings_and_file<'life0, 'life1, 'life2, 'life3, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::Setting], _: &'life3 str) -> Pin<Box<dyn Future<Output = Result<(Vec<Option<Bytes>>, Option<files::FileReader>), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait { loop {} }
    fn create_small<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::CreateOptions) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn buckets_with<'life0, 'async_trait>(self: &'life0 Self, _: files::Setting) -> Pin<Box<dyn Future<Output = Result<Vec<(files::BucketInfo, Option<Bytes>)>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait { loop {} }
    fn create_bucket_with<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: Vec<(files::Setting, Bytes)>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn expire_versions<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::RemoveTarget]) -> Pin<Box<dyn Future<Output = Result<Vec<Result<files::Removed, files::FilesError>>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn publish<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 str, _: bool) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn update_journal_reader<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::journal::ReaderStep) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn journal_readers<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Vec<files::journal::ReaderInfo>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn bucket_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::BucketSetting) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_bucket_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::BucketSetting, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
fn files_image_BucketEntry_key<'s>(a: &'s files::image::BucketEntry) -> Option<&'s str> { files::image::BucketEntry::key(a) }
fn files_journal_ChangeCause(it: files::journal::ChangeCause) { use files::journal::ChangeCause as Enum; match &it { Enum::Other => {} Enum::Put => {} Enum::Copy => {} Enum::Multipart => {} Enum::Write => {} Enum::Rename => {} Enum::Delete => {} Enum::Expiry => {} Enum::Undelete => {} Enum::TagsPut => {} Enum::TagsDeleted => {} Enum::Acl => {} Enum::Retention => {} Enum::LegalHold => {} Enum::Mount => {} Enum::Import => {} Enum::Load => {} _ => {} } }
fn files_journal_ChangeCause_name(a: files::journal::ChangeCause) -> &'static str { files::journal::ChangeCause::name(a) }
fn files_journal_ChangeCause_traits() where files::journal::ChangeCause: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_journal_ChangeCursor(it: files::journal::ChangeCursor) { is::<u64>(&it.epoch); is::<u64>(&it.row); is::<Option<String>>(&it.after); is::<u32>(&it.checksum); }
fn files_journal_ChangeCursor_new(a: u64, b: u64) -> files::journal::ChangeCursor { files::journal::ChangeCursor::new(a, b) }
fn files_journal_ChangeCursor_traits() where files::journal::ChangeCursor: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = files::FilesError> {}
fn files_journal_ChangeKind(it: files::journal::ChangeKind) { use files::journal::ChangeKind as Enum; match &it { Enum::Created => {} Enum::Written => {} Enum::Revealed => {} Enum::Deleted => {} Enum::MarkerCreated => {} Enum::FolderDeleted => {} Enum::VersionDeleted => {} Enum::Metadata => {} _ => {} } }
fn files_journal_ChangeKind_puts_file(a: files::journal::ChangeKind) -> bool { files::journal::ChangeKind::puts_file(a) }
fn files_journal_ChangeKind_removes_file(a: files::journal::ChangeKind) -> bool { files::journal::ChangeKind::removes_file(a) }
fn files_journal_ChangeKind_name(a: files::journal::ChangeKind) -> &'static str { files::journal::ChangeKind::name(a) }
fn files_journal_ChangeKind_traits() where files::journal::ChangeKind: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_journal_ChangePage(it: files::journal::ChangePage) { is::<Option<files::journal::Gap>>(&it.gap); is::<Vec<files::journal::FileChange>>(&it.changes); is::<files::journal::ChangeCursor>(&it.next); is::<u64>(&it.rows_behind); }
fn files_journal_ChangePage_new(a: files::journal::ChangeCursor) -> files::journal::ChangePage { files::journal::ChangePage::new(a) }
fn files_journal_ChangePage_is_idle(a: &files::journal::ChangePage) -> bool { files::journal::ChangePage::is_idle(a) }
fn files_journal_ChangePage_traits() where files::journal::ChangePage: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_journal_ChangesRequest(it: files::journal::ChangesRequest) { is::<String>(&it.bucket); is::<String>(&it.prefix); is::<Option<files::journal::ChangeCursor>>(&it.from); is::<usize>(&it.limit); is::<Duration>(&it.wait); }
fn files_journal_ChangesRequest_new(a: &str, b: &str, c: Option<files::journal::ChangeCursor>) -> files::journal::ChangesRequest { files::journal::ChangesRequest::new(a, b, c) }
fn files_journal_ChangesRequest_traits() where files::journal::ChangesRequest: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_journal_FileChange(it: files::journal::FileChange) { is::<files::journal::ChangeCursor>(&it.cursor); is::<types::Timestamp>(&it.time); is::<files::journal::ChangeKind>(&it.kind); is::<files::journal::ChangeCause>(&it.cause); is::<String>(&it.key); is::<u64>(&it.size); is::<String>(&it.etag); is::<Option<files::Version>>(&it.version); is::<String>(&it.requester); is::<bool>(&it.has_unnamed_files); }
fn files_journal_FileChange_new(a: files::journal::ChangeCursor, b: files::journal::ChangeKind, c: String) -> files::journal::FileChange { files::journal::FileChange::new(a, b, c) }
fn files_journal_FileChange_sequence(a: &files::journal::FileChange) -> u64 { files::journal::FileChange::sequence(a) }
fn files_journal_FileChange_traits() where files::journal::FileChange: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_journal_Gap(it: files::journal::Gap) { use files::journal::Gap as Enum; match &it { Enum::Trimmed(_0) => { is::<u64>(_0); } Enum::OtherEpoch => {} _ => {} } }
fn files_journal_Gap_traits() where files::journal::Gap: Clone + Copy + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const files_journal_WAIT_MAX: Duration = files::journal::WAIT_MAX;
fn files_lock_apply_default(a: &mut files::Attributes, b: &[u8], c: types::Timestamp) -> Result<(), files::FilesError> { files::lock::apply_default(a, b, c) }
fn files_methods_ChunkHolders_traits() where files::methods::ChunkHolders: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_ListFolderQuotas() -> files::methods::ListFolderQuotas { files::methods::ListFolderQuotas }
fn files_methods_ListFolderQuotas_traits() where files::methods::ListFolderQuotas: Send + Sync + Unpin + onefold_transport::Method<Request = files::FilePath, Response = Result<Vec<files::FolderQuota>, files::FilesError>> {}
fn files_methods_LocateChunk() -> files::methods::LocateChunk { files::methods::LocateChunk }
fn files_methods_LocateChunk_traits() where files::methods::LocateChunk: Send + Sync + Unpin + onefold_transport::Method<Request = files::Extent, Response = Result<files::methods::ChunkHolders, files::FilesError>> {}
fn files_methods_ReadAtHolder() -> files::methods::ReadAtHolder { files::methods::ReadAtHolder }
fn files_methods_ReadAtHolder_traits() where files::methods::ReadAtHolder: Send + Sync + Unpin + onefold_transport::Method<Request = (types::ClusterId, Vec<files::Extent>), Response = Result<(), files::FilesError>> {}
fn files_methods_ReadChanges() -> files::methods::ReadChanges { files::methods::ReadChanges }
fn files_methods_ReadChanges_traits() where files::methods::ReadChanges: Send + Sync + Unpin + onefold_transport::Method<Request = files::journal::ChangesRequest, Response = Result<files::journal::ChangePage, files::FilesError>> {}
fn files_methods_SetFolderQuota() -> files::methods::SetFolderQuota { files::methods::SetFolderQuota }
fn files_methods_SetFolderQuota_traits() where files::methods::SetFolderQuota: Send + Sync + Unpin + onefold_transport::Method<Request = (files::FilePath, files::Quota), Response = Result<(), files::FilesError>> {}
fn files_repairs_PatrolMetrics(it: files::repairs::PatrolMetrics) { is::<bool>(&it.compares_digests); is::<u64>(&it.lost_files); is::<u64>(&it.pending_nodes); is::<u64>(&it.reported_files); }
fn files_repairs_PatrolMetrics_traits() where files::repairs::PatrolMetrics: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn files_repairs_WaitingChunks(it: files::repairs::WaitingChunks) { is::<u64>(&it.chunks); is::<String>(&it.cause); is::<String>(&it.reason); }
fn files_repairs_WaitingChunks_new(a: u64, b: String, c: String) -> files::repairs::WaitingChunks { files::repairs::WaitingChunks::new(a, b, c) }
fn files_repairs_WaitingChunks_traits() where files::repairs::WaitingChunks: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_storage_ClassUsage_new(a: files::storage::Storage, b: Option<files::storage::Code>, c: Option<files::storage::Code>, d: u64) -> files::storage::ClassUsage { files::storage::ClassUsage::new(a, b, c, d) }
fn files_storage_Storage_from_setting(a: &[u8]) -> Result<files::storage::Storage, files::FilesError> { files::storage::Storage::from_setting(a) }
fn files_storage_StorageInfo_new(a: files::storage::Storage, b: Option<files::storage::Code>, c: files::storage::Tolerance, d: Option<String>) -> files::storage::StorageInfo { files::storage::StorageInfo::new(a, b, c, d) }
fn files_storage_Tolerance_new(a: u32, b: u32, c: u32, d: u32) -> files::storage::Tolerance { files::storage::Tolerance::new(a, b, c, d) }
fn kv_RemoteKv_traits() where kv::RemoteKv: Clone + Send + Sync + Unpin {}
fn mapreduce_Dialect(it: mapreduce::Dialect) { use mapreduce::Dialect as Enum; match &it { Enum::Standard => {} Enum::Spark => {} Enum::Mysql => {} Enum::Postgres => {} Enum::Unquoted => {} _ => {} } }
fn mapreduce_Dialect_traits() where mapreduce::Dialect: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Header(it: mapreduce::Header) { use mapreduce::Header as Enum; match &it { Enum::Keep => {} Enum::Skip => {} Enum::None => {} _ => {} } }
fn mapreduce_Header_traits() where mapreduce::Header: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_InputFormat_traits() where mapreduce::InputFormat: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobDefinition(it: mapreduce::JobDefinition) { is::<String>(&it.name); is::<mapreduce::JobProgram>(&it.program); is::<Vec<String>>(&it.input); is::<String>(&it.output); is::<Option<u32>>(&it.reducers); is::<bool>(&it.overwrite); is::<u64>(&it.split_bytes); is::<Duration>(&it.task_timeout); is::<mapreduce::JobSettings>(&it.settings); is::<std::collections::BTreeMap<String, String>>(&it.environment); is::<Vec<mapreduce::ShippedFile>>(&it.files); is::<Vec<mapreduce::SideFile>>(&it.side_files); is::<Option<String>>(&it.user); is::<Option<onefold_authz::Principal>>(&it.owner); }
fn mapreduce_JobDefinition_new(a: mapreduce::JobProgram, b: Vec<String>, c: impl Into<String>) -> mapreduce::JobDefinition { mapreduce::JobDefinition::new(a, b, c) }
fn mapreduce_JobDefinition_add_side_file(a: &mut mapreduce::JobDefinition, b: &str, c: &str, d: &str) { mapreduce::JobDefinition::add_side_file(a, b, c, d) }
fn mapreduce_JobDefinition_has_commands(a: &mapreduce::JobDefinition) -> bool { mapreduce::JobDefinition::has_commands(a) }
fn mapreduce_JobDefinition_set_owner(a: &mut mapreduce::JobDefinition, b: &onefold_authz::Principal) { mapreduce::JobDefinition::set_owner(a, b) }
fn mapreduce_JobDefinition_accesses(a: &mapreduce::JobDefinition) -> Vec<(onefold_authz::Action, String)> { mapreduce::JobDefinition::accesses(a) }
fn mapreduce_JobDefinition_validate(a: &mapreduce::JobDefinition) -> Result<(), mapreduce::MapReduceError> { mapreduce::JobDefinition::validate(a) }
fn mapreduce_JobDefinition_into_first_step(a: mapreduce::JobDefinition, b: &[mapreduce::StepOutline], c: &str) -> mapreduce::JobDefinition { mapreduce::JobDefinition::into_first_step(a, b, c) }
fn mapreduce_JobDefinition_next_step(a: &mapreduce::JobDefinition) -> Option<mapreduce::JobDefinition> { mapreduce::JobDefinition::next_step(a) }
fn mapreduce_JobDefinition_variables(a: &mapreduce::JobDefinition) -> std::collections::BTreeMap<String, String> { mapreduce::JobDefinition::variables(a) }
fn mapreduce_JobDefinition_traits() where mapreduce::JobDefinition: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<mapreduce::JobSpec, Error = mapreduce::MapReduceError> + Unpin + types::tagged::Record, mapreduce::JobSpec: TryFrom<&'static mapreduce::JobDefinition, Error = mapreduce::MapReduceError> {}
fn mapreduce_JobProgram(it: mapreduce::JobProgram) { use mapreduce::JobProgram as Enum; match &it { Enum::WordCount => {} Enum::Grep { pattern } => { is::<String>(pattern); } Enum::Sort => {} Enum::Convert => {} Enum::Index => {} Enum::Module { file } => { is::<String>(file); } Enum::Commands { mapper, combiner, reducer } => { is::<String>(mapper); is::<Option<String>>(combiner); is::<Option<String>>(reducer); } Enum::Python(_0) => { is::<mapreduce::PythonStep>(_0); } _ => {} } }
fn mapreduce_JobProgram_traits() where mapreduce::JobProgram: Clone + Debug + DeserializeOwned + Eq + From<mapreduce::Program> + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobSettings(it: mapreduce::JobSettings) { is::<Option<mapreduce::InputFormat>>(&it.input_format); is::<Option<String>>(&it.encoding); is::<bool>(&it.whole_tables); is::<Option<mapreduce::Words>>(&it.words); is::<Option<usize>>(&it.module_output_bytes); is::<Option<usize>>(&it.maps); is::<Option<usize>>(&it.lines_per_map); is::<bool>(&it.all_files); is::<bool>(&it.whole_files); is::<Option<String>>(&it.record_delimiter); is::<Option<String>>(&it.record_begin); is::<Option<String>>(&it.record_end); is::<Option<usize>>(&it.record_bytes); is::<Option<mapreduce::TableFormat>>(&it.table); is::<Option<mapreduce::Header>>(&it.header); is::<Option<String>>(&it.delimiter); is::<Option<String>>(&it.columns); is::<Option<String>>(&it.column_types); is::<bool>(&it.union_by_name); is::<mapreduce::Dialect>(&it.dialect); is::<Option<String>>(&it.null); is::<Option<usize>>(&it.skip_lines); is::<bool>(&it.typed_rows); is::<Option<String>>(&it.input_key_end); is::<Option<bool>>(&it.ignore_input_key); is::<Option<String>>(&it.map_input_separator); is::<bool>(&it.return_ends_line); is::<Option<usize>>(&it.map_key_fields); is::<Option<String>>(&it.map_output_separator); is::<Option<String>>(&it.key_separator); is::<Option<String>>(&it.partition_by); is::<Option<String>>(&it.sort_by); is::<Vec<String>>(&it.sort_columns); is::<bool>(&it.sort_numeric); is::<bool>(&it.sort_reverse); is::<bool>(&it.sort_unique); is::<bool>(&it.sort_stable); is::<bool>(&it.aggregate); is::<Option<String>>(&it.reduce_input_separator); is::<Option<usize>>(&it.reduce_key_fields); is::<Option<String>>(&it.reduce_output_separator); is::<Option<String>>(&it.output_separator); is::<Option<mapreduce::OutputFormat>>(&it.output_format); is::<Option<String>>(&it.output_columns); is::<Option<String>>(&it.output_folders); is::<Option<mapreduce::Load>>(&it.load); is::<bool>(&it.merge_schema); is::<Option<bool>>(&it.compress); is::<Option<String>>(&it.codec); is::<Option<mapreduce::Parts>>(&it.parts); is::<bool>(&it.short_part_names); is::<Option<bool>>(&it.exit_code_fails); is::<Option<usize>>(&it.skip_bad_records); is::<bool>(&it.resumable); is::<Option<usize>>(&it.map_attempts); is::<Option<usize>>(&it.reduce_attempts); is::<Option<bool>>(&it.map_speculative); is::<Option<bool>>(&it.reduce_speculative); is::<Vec<String>>(&it.archives); is::<Option<String>>(&it.python_environment); is::<bool>(&it.network); is::<bool>(&it.strict_sandbox); is::<Option<u64>>(&it.memory_bytes); is::<Option<u64>>(&it.processes); is::<Option<u64>>(&it.time_limit_seconds); }
fn mapreduce_JobSettings_demands(a: &mapreduce::JobSettings) -> mapreduce::Demands { mapreduce::JobSettings::demands(a) }
fn mapreduce_JobSettings_set_demands(a: &mut mapreduce::JobSettings, b: mapreduce::Demands) { mapreduce::JobSettings::set_demands(a, b) }
fn mapreduce_JobSettings_traits() where mapreduce::JobSettings: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobSpec_traits() where mapreduce::JobSpec: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<&'static mapreduce::JobDefinition, Error = mapreduce::MapReduceError> + Unpin, mapreduce::JobDefinition: TryFrom<mapreduce::JobSpec, Error = mapreduce::MapReduceError> {}
fn mapreduce_JobState(it: mapreduce::JobState) { is::<mapreduce::JobSummary>(&it.summary); is::<String>(&it.output); is::<u64>(&it.input_bytes); is::<mapreduce::Counters>(&it.counters); is::<u32>(&it.failed_attempts); is::<Vec<mapreduce::AttemptFailure>>(&it.failures); is::<u32>(&it.workers); is::<Option<String>>(&it.error); is::<mapreduce::Warnings>(&it.warnings); is::<Option<mapreduce::JobId>>(&it.next_step); }
fn mapreduce_JobState_permille(a: &mapreduce::JobState) -> u32 { mapreduce::JobState::permille(a) }
fn mapreduce_JobState_redacted(a: mapreduce::JobState) -> mapreduce::JobState { mapreduce::JobState::redacted(a) }
fn mapreduce_JobState_warning_messages(a: &mapreduce::JobState) -> Vec<String> { mapreduce::JobState::warning_messages(a) }
fn mapreduce_JobState_with_warnings_as_counters(a: mapreduce::JobState) -> mapreduce::JobState { mapreduce::JobState::with_warnings_as_counters(a) }
fn mapreduce_JobState_traits() where mapreduce::JobState: Clone + Debug + DeserializeOwned + Eq + From<mapreduce::JobStatus> + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record, mapreduce::JobStatus: From<mapreduce::JobState> {}
fn mapreduce_JobStatus_traits() where mapreduce::JobStatus: Clone + Debug + DeserializeOwned + Eq + From<mapreduce::JobState> + PartialEq + Send + Serialize + Sync + Unpin, mapreduce::JobState: From<mapreduce::JobStatus> {}
fn mapreduce_Load(it: mapreduce::Load) { use mapreduce::Load as Enum; match &it { Enum::Append => {} Enum::OverwritePartitions => {} _ => {} } }
fn mapreduce_Load_traits() where mapreduce::Load: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
struct mapreduce_MapReduce_impl_all<This>(This);
impl<This> mapreduce::MapReduce for mapreduce_MapReduce_impl_all<This> where Self: Send + Sync {
    fn submit_job<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobDefinition) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobId, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn state<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobId) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobState, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn submit<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobSpec) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobId, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn status<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobId) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobStatus, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn list<'life0, 'async_trait>(self: &'life0 Self, _: Option<mapreduce::JobId>) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobPage, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn cancel<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobId) -> Pin<Box<dyn Future<Output = Result<(), mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn logs<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::LogRequest) -> Pin<Box<dyn Future<Output = Result<Vec<mapreduce::AttemptLog>, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
}
fn mapreduce_NotedFiles(it: mapreduce::NotedFiles) { is::<u64>(&it.count); is::<std::collections::BTreeMap<String, u64>>(&it.paths); }
fn mapreduce_NotedFiles_add(a: &mut mapreduce::NotedFiles, b: &str) { mapreduce::NotedFiles::add(a, b) }
fn mapreduce_NotedFiles_traits() where mapreduce::NotedFiles: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_OutputFormat(it: mapreduce::OutputFormat) { use mapreduce::OutputFormat as Enum; match &it { Enum::Parquet => {} Enum::Csv => {} Enum::Tsv => {} Enum::Jsonl => {} _ => {} } }
fn mapreduce_OutputFormat_traits() where mapreduce::OutputFormat: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Parts(it: mapreduce::Parts) { use mapreduce::Parts as Enum; match &it { Enum::All => {} Enum::Nonempty => {} Enum::None => {} _ => {} } }
fn mapreduce_Parts_traits() where mapreduce::Parts: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Program_traits() where mapreduce::Program: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin, mapreduce::JobProgram: From<mapreduce::Program> {}
fn mapreduce_Property_named(a: &str) -> Option<&'static mapreduce::Property> { mapreduce::Property::named(a) }
fn mapreduce_Property_name(a: &mapreduce::Property) -> &'static str { mapreduce::Property::name(a) }
fn mapreduce_Property_get(a: &mapreduce::Property, b: &mapreduce::JobDefinition) -> Option<String> { mapreduce::Property::get(a, b) }
fn mapreduce_Property_set(a: &mapreduce::Property, b: &mut mapreduce::JobDefinition, c: &str) -> Result<(), mapreduce::MapReduceError> { mapreduce::Property::set(a, b, c) }
fn mapreduce_Property_allows(a: &mapreduce::Property, b: &str) -> bool { mapreduce::Property::allows(a, b) }
fn mapreduce_Property_traits() where mapreduce::Property: Debug + Send + Sync + Unpin {}
fn mapreduce_PythonStep(it: mapreduce::PythonStep) { is::<String>(&it.file); is::<usize>(&it.index); is::<usize>(&it.steps); is::<bool>(&it.has_batches); is::<bool>(&it.has_combine); }
const mapreduce_PythonStep_INTERMEDIATE: &str = mapreduce::PythonStep::INTERMEDIATE;
fn mapreduce_PythonStep_new(a: impl Into<String>) -> mapreduce::PythonStep { mapreduce::PythonStep::new(a) }
fn mapreduce_PythonStep_is_last(a: &mapreduce::PythonStep) -> bool { mapreduce::PythonStep::is_last(a) }
fn mapreduce_PythonStep_traits() where mapreduce::PythonStep: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_SideFile(it: mapreduce::SideFile) { is::<String>(&it.name); is::<String>(&it.path); is::<String>(&it.etag); }
fn mapreduce_SideFile_traits() where mapreduce::SideFile: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_StepOutline(it: mapreduce::StepOutline) { is::<bool>(&it.has_batches); is::<bool>(&it.has_combine); is::<Option<u32>>(&it.reducers); }
fn mapreduce_StepOutline_writes_tables(a: &mapreduce::StepOutline) -> bool { mapreduce::StepOutline::writes_tables(a) }
fn mapreduce_StepOutline_traits() where mapreduce::StepOutline: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_TableFormat(it: mapreduce::TableFormat) { use mapreduce::TableFormat as Enum; match &it { Enum::Csv => {} Enum::Tsv => {} Enum::Jsonl => {} Enum::Parquet => {} _ => {} } }
fn mapreduce_TableFormat_traits() where mapreduce::TableFormat: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Warnings(it: mapreduce::Warnings) { is::<mapreduce::NotedFiles>(&it.hidden); is::<mapreduce::NotedFiles>(&it.own_output); is::<mapreduce::NotedFiles>(&it.no_file); is::<mapreduce::NotedFiles>(&it.repeated); is::<mapreduce::NotedFiles>(&it.not_text); is::<mapreduce::NotedFiles>(&it.not_decoded); is::<mapreduce::NotedFiles>(&it.whole_tables); is::<u64>(&it.ignored_failures); is::<u64>(&it.ambiguous_codes); is::<u64>(&it.reduced_nothing); is::<u64>(&it.reducer_dropped); is::<u64>(&it.binary_matches); is::<u64>(&it.refused_counts); is::<u64>(&it.bytes_not_utf8); is::<u64>(&it.skipped_records); is::<u64>(&it.resumed_maps); is::<std::collections::BTreeMap<String, u64>>(&it.large_keys); is::<std::collections::BTreeMap<String, u64>>(&it.absent_members); is::<u64>(&it.not_numbers); is::<u64>(&it.unescaped_fields); }
fn mapreduce_Warnings_is_empty(a: &mapreduce::Warnings) -> bool { mapreduce::Warnings::is_empty(a) }
fn mapreduce_Warnings_merge(a: &mut mapreduce::Warnings, b: &mapreduce::Warnings) { mapreduce::Warnings::merge(a, b) }
fn mapreduce_Warnings_retain_names(a: &mut mapreduce::Warnings, b: impl Fn(&str) -> bool) { mapreduce::Warnings::retain_names(a, b) }
fn mapreduce_Warnings_traits() where mapreduce::Warnings: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Words_traits() where mapreduce::Words: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const mapreduce_limits_SORT_BYTES_RANGE: (usize, usize) = mapreduce::limits::SORT_BYTES_RANGE;
fn mapreduce_methods_StateMethod() -> mapreduce::methods::StateMethod { mapreduce::methods::StateMethod }
fn mapreduce_methods_StateMethod_traits() where mapreduce::methods::StateMethod: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<mapreduce::methods::StateRequest>, Response = types::tagged::Tagged<mapreduce::JobState>> {}
fn mapreduce_methods_StateRequest(it: mapreduce::methods::StateRequest) { is::<mapreduce::JobId>(&it.job); }
fn mapreduce_methods_StateRequest_new(a: mapreduce::JobId) -> mapreduce::methods::StateRequest { mapreduce::methods::StateRequest::new(a) }
fn mapreduce_methods_StateRequest_traits() where mapreduce::methods::StateRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn mapreduce_methods_Submission(it: mapreduce::methods::Submission) { is::<mapreduce::JobDefinition>(&it.job); }
fn mapreduce_methods_Submission_traits() where mapreduce::methods::Submission: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn mapreduce_methods_SubmitJobMethod() -> mapreduce::methods::SubmitJobMethod { mapreduce::methods::SubmitJobMethod }
fn mapreduce_methods_SubmitJobMethod_traits() where mapreduce::methods::SubmitJobMethod: Send + Sync + Unpin + onefold_transport::Method<Request = types::tagged::Tagged<mapreduce::methods::Submission>, Response = mapreduce::JobId> {}
fn mapreduce_methods_unreadable(a: types::tagged::TaggedError) -> onefold_transport::RemoteError { mapreduce::methods::unreadable(a) }
async fn mapreduce_wait_for_job(a: &dyn mapreduce::MapReduce, b: mapreduce::JobId, c: impl FnMut(&mapreduce::JobState) + Send) -> Result<mapreduce::JobState, mapreduce::MapReduceError> { mapreduce::wait_for_job(a, b, c).await }
fn types_ClusterId_traits() where types::ClusterId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_ClusterTime(it: types::ClusterTime) { is::<types::Timestamp>(&it.steady); is::<types::Timestamp>(&it.clocks); is::<bool>(&it.is_reversible); }
const types_ClusterTime_TOLERANCE_MS: u64 = types::ClusterTime::TOLERANCE_MS;
const types_ClusterTime_PROBATION_MS_MIN: u64 = types::ClusterTime::PROBATION_MS_MIN;
const types_ClusterTime_PROBATION_MS_MAX: u64 = types::ClusterTime::PROBATION_MS_MAX;
fn types_ClusterTime_new(a: types::Timestamp, b: types::Timestamp, c: bool) -> types::ClusterTime { types::ClusterTime::new(a, b, c) }
fn types_ClusterTime_probation_ms(a: u64) -> u64 { types::ClusterTime::probation_ms(a) }
fn types_ClusterTime_earliest(a: types::ClusterTime) -> types::Timestamp { types::ClusterTime::earliest(a) }
fn types_ClusterTime_latest(a: types::ClusterTime) -> types::Timestamp { types::ClusterTime::latest(a) }
fn types_ClusterTime_traits() where types::ClusterTime: Clone + Copy + Debug + DeserializeOwned + Eq + From<types::Timestamp> + PartialEq + Send + Serialize + Sync + Unpin {}
fn types_Feature(it: types::Feature) { use types::Feature as Enum; match &it { Enum::Users => {} Enum::ObjectEncryption => {} Enum::Images => {} Enum::BackupSchedule => {} Enum::ReplicaMoves => {} Enum::GuardedRecords => {} Enum::BatchedPuts => {} Enum::ServiceLogShards => {} Enum::Disks => {} Enum::ErasureCoding => {} Enum::Mounts => {} Enum::Imports => {} Enum::PolicyConditions => {} Enum::UploadIdPrefix => {} Enum::BackupRoles => {} Enum::LoggedRefusals => {} Enum::DiskTakeOver => {} Enum::ReplicaCounts => {} Enum::Revival => {} Enum::ReversibleTime => {} Enum::RebalancingPause => {} Enum::GuardedOrders => {} Enum::Reseed => {} Enum::SeparateNames => {} Enum::SessionSummaries => {} Enum::CopyOntoItself => {} Enum::TaggedRecords => {} Enum::FurtherSettings => {} Enum::WatchSubscriptions => {} Enum::NeighbourDelays => {} Enum::BatchedWrites => {} Enum::CountedLoads => {} Enum::AccountLimits => {} Enum::FolderQuotas => {} Enum::ModesOfPuts => {} Enum::Expiry => {} Enum::TableLoads => {} Enum::PythonJobs => {} Enum::TypedRows => {} Enum::WasiServices => {} Enum::ServiceOptions => {} Enum::BatchedOrders => {} Enum::ChangeJournal => {} Enum::Notifications => {} Enum::ChunkDigests => {} Enum::PackedFiles => {} Enum::ImportedVersionIds => {} Enum::ImportedPolicies => {} Enum::Federation => {} Enum::NamedKeys => {} _ => {} } }
const fn types_Feature_level(a: types::Feature) -> u32 { types::Feature::level(a) }
const fn types_Feature_is_in(a: types::Feature, b: u32) -> bool { types::Feature::is_in(a, b) }
fn types_Feature_traits() where types::Feature: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const types_LEVEL: u32 = types::LEVEL;
fn types_Locations_losses_survived(a: &types::Locations, b: &[types::NodeId], c: usize, d: types::Distance) -> u32 { types::Locations::losses_survived(a, b, c, d) }
fn types_Timestamp_traits() where types::Timestamp: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin, types::ClusterTime: From<types::Timestamp> {}
fn types_service_options_Restriction(it: types::service_options::Restriction) { use types::service_options::Restriction as Enum; match &it { Enum::Loopback => {} Enum::LinkLocal => {} Enum::Private => {} Enum::Reserved => {} Enum::Cluster => {} _ => {} } }
fn types_service_options_Restriction_of(a: std::net::IpAddr, b: bool) -> Option<types::service_options::Restriction> { types::service_options::Restriction::of(a, b) }
fn types_service_options_Restriction_traits() where types::service_options::Restriction: Clone + Copy + Debug + Display + Eq + PartialEq + Send + Sync + Unpin {}
fn types_service_options_ServiceOptions(it: types::service_options::ServiceOptions) { is::<Vec<String>>(&it.arguments); is::<std::collections::BTreeMap<String, String>>(&it.variables); is::<std::collections::BTreeMap<String, admin::SecretText>>(&it.secrets); is::<bool>(&it.is_fresh); is::<std::collections::BTreeSet<admin::Destination>>(&it.allowed); is::<std::collections::BTreeMap<admin::OriginHeader, admin::SecretText>>(&it.secret_headers); is::<std::collections::BTreeSet<admin::HostName>>(&it.hosts); }
fn types_service_options_ServiceOptions_allows(a: &types::service_options::ServiceOptions, b: &admin::Destination) -> bool { types::service_options::ServiceOptions::allows(a, b) }
fn types_service_options_ServiceOptions_summary(a: types::service_options::ServiceOptions) -> admin::OptionsSummary { types::service_options::ServiceOptions::summary(a) }
fn types_service_options_ServiceOptions_mask_secrets(a: &types::service_options::ServiceOptions, b: &str) -> String { types::service_options::ServiceOptions::mask_secrets(a, b) }
fn types_service_options_ServiceOptions_changed(a: types::service_options::ServiceOptions, b: &[admin::OptionChange]) -> Result<types::service_options::ServiceOptions, admin::InvalidOption> { types::service_options::ServiceOptions::changed(a, b) }
fn types_service_options_ServiceOptions_check_for(a: &types::service_options::ServiceOptions, b: admin::ServiceKind, c: admin::Protocol) -> Result<(), admin::InvalidOption> { types::service_options::ServiceOptions::check_for(a, b, c) }
fn types_service_options_ServiceOptions_traits() where types::service_options::ServiceOptions: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + types::tagged::Record {}
fn types_service_options_is_connection_header(a: &str) -> bool { types::service_options::is_connection_header(a) }
fn onefold_authz_Principal(name: String, role: client::Role, number: Option<u64>, address: std::net::IpAddr) -> onefold_authz::Principal { onefold_authz::Principal { name, role, number, address } }
fn onefold_authz_Principal_subject(a: &onefold_authz::Principal) -> onefold_authz::Subject { onefold_authz::Principal::subject(a) }
fn onefold_authz_Principal_to_json(a: &onefold_authz::Principal) -> String { onefold_authz::Principal::to_json(a) }
fn onefold_authz_Principal_traits() where onefold_authz::Principal: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn onefold_authz_Action(it: onefold_authz::Action) { use onefold_authz::Action as Enum; match &it { Enum::Connect => {} Enum::Discover => {} Enum::Monitor => {} Enum::Read => {} Enum::Write => {} Enum::Delete => {} Enum::Own => {} Enum::Operate => {} Enum::Administer => {} Enum::Peer => {} Enum::S3(_0) => { is::<onefold_authz::s3_action::Action>(_0); } } }
fn onefold_transport_Peers_set_slow(a: &onefold_transport::Peers, b: std::collections::BTreeSet<types::NodeId>) { onefold_transport::Peers::set_slow(a, b) }
fn onefold_transport_Peers_is_slow(a: &onefold_transport::Peers, b: types::NodeId) -> bool { onefold_transport::Peers::is_slow(a, b) }
fn onefold_authz_s3_action_Action_name(a: onefold_authz::s3_action::Action) -> &'static str { onefold_authz::s3_action::Action::name(a) }
fn onefold_authz_s3_action_Action_is_on_objects(a: onefold_authz::s3_action::Action) -> bool { onefold_authz::s3_action::Action::is_on_objects(a) }
fn onefold_authz_s3_action_Action_is_on_policy(a: onefold_authz::s3_action::Action) -> bool { onefold_authz::s3_action::Action::is_on_policy(a) }
fn onefold_authz_s3_action_Action_permission_for(a: onefold_authz::s3_action::Action, b: bool) -> Option<(onefold_authz::s3_action::Level, onefold_authz::s3_action::Permission)> { onefold_authz::s3_action::Action::permission_for(a, b) }
fn onefold_authz_s3_action_Action_on_version(a: onefold_authz::s3_action::Action) -> onefold_authz::s3_action::Action { onefold_authz::s3_action::Action::on_version(a) }
fn onefold_authz_s3_action_Action_traits() where onefold_authz::s3_action::Action: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn onefold_authz_s3_action_Level(it: onefold_authz::s3_action::Level) { use onefold_authz::s3_action::Level as Enum; match &it { Enum::Bucket => {} Enum::Object => {} } }
fn onefold_authz_s3_action_Level_traits() where onefold_authz::s3_action::Level: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn onefold_authz_s3_action_Permission(it: onefold_authz::s3_action::Permission) { use onefold_authz::s3_action::Permission as Enum; match &it { Enum::Read => {} Enum::Write => {} Enum::ReadList => {} Enum::WriteList => {} Enum::FullControl => {} } }
fn onefold_authz_s3_action_Permission_name(a: onefold_authz::s3_action::Permission) -> &'static str { onefold_authz::s3_action::Permission::name(a) }
fn onefold_authz_s3_action_Permission_traits() where onefold_authz::s3_action::Permission: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
