// Written by generate.py from release 0.3.0. Never edit it: mend what broke it.
#![cfg_attr(rustfmt, rustfmt::skip)]
#![allow(warnings, clippy::all)]
use std::sync::Arc;
use bytes::Bytes;
use std::fmt::Debug;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::time::Duration;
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

use admin::doctor::GetSupportBundle as _;
use admin::doctor::judge_mounts as _;
use files::methods::AskMount as _;
use files::methods::ChangeMount as _;
use files::methods::EvictMount as _;
use files::methods::ListMounts as _;
use files::methods::MountAnswer as _;
use files::methods::StoreForMount as _;
use kv::api::Buffered as _;
use kv::api::EventSink as _;
fn admin_AbsentNode(it: admin::AbsentNode) { is::<types::NodeId>(&it.node); is::<Option<u64>>(&it.silent_s); is::<Option<u64>>(&it.replaced_in_s); is::<Option<types::Timestamp>>(&it.maintenance_until); is::<bool>(&it.is_in_outage); }
fn admin_AbsentNode_traits() where admin::AbsentNode: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_AddDisk() -> admin::AddDisk { admin::AddDisk }
fn admin_AddDisk_traits() where admin::AddDisk: Send + Sync + Unpin + onefold_transport::Method<Request = admin::DiskName, Response = ()> {}
fn admin_BucketLoad(it: admin::BucketLoad) { is::<String>(&it.name); is::<f64>(&it.requests_per_second); is::<f64>(&it.received_bytes_per_second); is::<f64>(&it.sent_bytes_per_second); }
fn admin_BucketLoad_traits() where admin::BucketLoad: Clone + Debug + Default + DeserializeOwned + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ClusterEvent(it: admin::ClusterEvent) { is::<types::Timestamp>(&it.time); is::<String>(&it.kind); is::<types::NodeId>(&it.node); is::<Option<types::GroupId>>(&it.group); is::<String>(&it.text); }
fn admin_ClusterEvent_traits() where admin::ClusterEvent: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ClusterStatus_leaders(a: &admin::ClusterStatus) -> std::collections::BTreeMap<types::GroupId, types::NodeId> { admin::ClusterStatus::leaders(a) }
fn admin_Compilation(it: admin::Compilation) { is::<String>(&it.service); is::<types::NodeId>(&it.node); is::<u64>(&it.module_bytes); is::<u64>(&it.elapsed_s); }
fn admin_Compilation_new(a: String, b: types::NodeId, c: u64, d: u64) -> admin::Compilation { admin::Compilation::new(a, b, c, d) }
fn admin_Compilation_traits() where admin::Compilation: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_DiskName(it: admin::DiskName) { is::<types::NodeId>(&it.node); is::<String>(&it.path); }
fn admin_DiskName_new(a: types::NodeId, b: String) -> admin::DiskName { admin::DiskName::new(a, b) }
fn admin_DiskName_traits() where admin::DiskName: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_DrainDisk() -> admin::DrainDisk { admin::DrainDisk }
fn admin_DrainDisk_traits() where admin::DrainDisk: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::DiskName, bool), Response = ()> {}
fn admin_Explain() -> admin::Explain { admin::Explain }
fn admin_Explain_traits() where admin::Explain: Send + Sync + Unpin + onefold_transport::Method<Request = (String, String, String), Response = admin::Explanation> {}
fn admin_Explanation(it: admin::Explanation) { is::<bool>(&it.is_allowed); is::<String>(&it.reason); is::<Vec<String>>(&it.notes); }
fn admin_Explanation_new(a: bool, b: String) -> admin::Explanation { admin::Explanation::new(a, b) }
fn admin_Explanation_traits() where admin::Explanation: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ForcedCluster(it: admin::ForcedCluster) { is::<types::ClusterId>(&it.former); is::<types::NodeId>(&it.survivor); is::<types::Timestamp>(&it.newest_entry); }
fn admin_ForcedCluster_new(a: types::ClusterId, b: types::NodeId, c: types::Timestamp) -> admin::ForcedCluster { admin::ForcedCluster::new(a, b, c) }
fn admin_ForcedCluster_traits() where admin::ForcedCluster: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_GetBriefStatus() -> admin::GetBriefStatus { admin::GetBriefStatus }
fn admin_GetBriefStatus_traits() where admin::GetBriefStatus: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::ClusterStatus> {}
fn admin_GetBusiestBuckets() -> admin::GetBusiestBuckets { admin::GetBusiestBuckets }
fn admin_GetBusiestBuckets_traits() where admin::GetBusiestBuckets: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Option<Vec<admin::BucketLoad>>> {}
fn admin_GetCompilation() -> admin::GetCompilation { admin::GetCompilation }
fn admin_GetCompilation_traits() where admin::GetCompilation: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = Option<admin::Compilation>> {}
fn admin_GetDisks() -> admin::GetDisks { admin::GetDisks }
fn admin_GetDisks_traits() where admin::GetDisks: Send + Sync + Unpin + onefold_transport::Method<Request = types::NodeId, Response = Vec<files::DiskInfo>> {}
fn admin_GetEvents() -> admin::GetEvents { admin::GetEvents }
fn admin_GetEvents_traits() where admin::GetEvents: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::ClusterEvent>> {}
fn admin_GetPlacement() -> admin::GetPlacement { admin::GetPlacement }
fn admin_GetPlacement_traits() where admin::GetPlacement: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::PlacementStatus> {}
fn admin_GetScopedStatus() -> admin::GetScopedStatus { admin::GetScopedStatus }
fn admin_GetScopedStatus_traits() where admin::GetScopedStatus: Send + Sync + Unpin + onefold_transport::Method<Request = admin::StatusScope, Response = admin::NodeStatus> {}
fn admin_GetStatusDetails() -> admin::GetStatusDetails { admin::GetStatusDetails }
fn admin_GetStatusDetails_traits() where admin::GetStatusDetails: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::StatusDetails> {}
fn admin_GetWorkers() -> admin::GetWorkers { admin::GetWorkers }
fn admin_GetWorkers_traits() where admin::GetWorkers: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::WorkerStatus>> {}
fn admin_GiveUpNamespaceGroup() -> admin::GiveUpNamespaceGroup { admin::GiveUpNamespaceGroup }
fn admin_GiveUpNamespaceGroup_traits() where admin::GiveUpNamespaceGroup: Send + Sync + Unpin + onefold_transport::Method<Request = types::GroupId, Response = ()> {}
fn admin_Grant_traits() where admin::Grant: Clone + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + TryFrom<String, Error = onefold_authz::grants::NoGrant> + Unpin + std::str::FromStr<Err = onefold_authz::grants::NoGrant>, String: From<admin::Grant> {}
fn admin_GroupLoad(it: admin::GroupLoad) { is::<types::GroupId>(&it.group); is::<String>(&it.name); is::<types::NodeId>(&it.leader); is::<std::collections::BTreeSet<types::NodeId>>(&it.voters); is::<u64>(&it.learners); is::<u64>(&it.bytes); is::<u64>(&it.writes_per_second); }
fn admin_GroupLoad_traits() where admin::GroupLoad: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const admin_LEVEL_2: u32 = admin::LEVEL_2;
fn admin_LeaderlessGroup(it: admin::LeaderlessGroup) { is::<types::GroupId>(&it.group); is::<String>(&it.name); is::<std::collections::BTreeSet<types::NodeId>>(&it.nodes); }
fn admin_LeaderlessGroup_traits() where admin::LeaderlessGroup: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ListLogins() -> admin::ListLogins { admin::ListLogins }
fn admin_ListLogins_traits() where admin::ListLogins: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = Vec<admin::LoginInfo>> {}
fn admin_ListServiceOwners() -> admin::ListServiceOwners { admin::ListServiceOwners }
fn admin_ListServiceOwners_traits() where admin::ListServiceOwners: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::ServiceOwner>> {}
fn admin_LoginId_of_public_key(a: &[u8]) -> admin::LoginId { admin::LoginId::of_public_key(a) }
fn admin_LoginId_traits() where admin::LoginId: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + TryFrom<String, Error = onefold_authz::InvalidLoginId> + Unpin + std::str::FromStr<Err = onefold_authz::InvalidLoginId>, String: From<admin::LoginId> {}
fn admin_LoginInfo(it: admin::LoginInfo) { is::<admin::LoginId>(&it.id); is::<u64>(&it.issued_s); is::<u64>(&it.expires_s); is::<bool>(&it.is_revoked); }
fn admin_LoginInfo_new(a: admin::LoginId, b: u64, c: u64, d: bool) -> admin::LoginInfo { admin::LoginInfo::new(a, b, c, d) }
fn admin_LoginInfo_traits() where admin::LoginInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Logins(it: admin::Logins) { use admin::Logins as Enum; match &it { Enum::One(_0) => { is::<admin::LoginId>(_0); } Enum::All => {} _ => {} } }
fn admin_Logins_traits() where admin::Logins: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Maintenance(it: admin::Maintenance) { is::<types::NodeId>(&it.node); is::<u64>(&it.seconds); }
const admin_Maintenance_SECONDS_MAX: u64 = admin::Maintenance::SECONDS_MAX;
fn admin_Maintenance_new(a: types::NodeId, b: u64) -> admin::Maintenance { admin::Maintenance::new(a, b) }
fn admin_Maintenance_traits() where admin::Maintenance: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NodeLoad(it: admin::NodeLoad) { is::<types::NodeId>(&it.node); is::<u64>(&it.replicas); is::<u64>(&it.leads); is::<u64>(&it.bytes); is::<u64>(&it.writes_per_second); }
fn admin_NodeLoad_traits() where admin::NodeLoad: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Ownerless(it: admin::Ownerless) { is::<Vec<String>>(&it.services); is::<bool>(&it.backup_schedule); }
fn admin_Ownerless_traits() where admin::Ownerless: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_PlacementStatus(it: admin::PlacementStatus) { is::<bool>(&it.is_automatic); is::<Vec<admin::GroupLoad>>(&it.groups); is::<Vec<admin::LeaderlessGroup>>(&it.leaderless); is::<Vec<admin::NodeLoad>>(&it.nodes); is::<Vec<admin::ReplicaMove>>(&it.moves); is::<Vec<admin::AbsentNode>>(&it.absent); }
fn admin_PlacementStatus_traits() where admin::PlacementStatus: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_RemoveDisk() -> admin::RemoveDisk { admin::RemoveDisk }
fn admin_RemoveDisk_traits() where admin::RemoveDisk: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::DiskName, bool), Response = ()> {}
fn admin_ReplicaMove(it: admin::ReplicaMove) { is::<types::GroupId>(&it.group); is::<String>(&it.name); is::<types::NodeId>(&it.to); is::<String>(&it.reason); is::<String>(&it.waits_for); is::<u64>(&it.elapsed_s); }
fn admin_ReplicaMove_traits() where admin::ReplicaMove: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_RevokeLogins() -> admin::RevokeLogins { admin::RevokeLogins }
fn admin_RevokeLogins_traits() where admin::RevokeLogins: Send + Sync + Unpin + onefold_transport::Method<Request = (String, admin::Logins), Response = ()> {}
fn admin_ServiceOwner(it: admin::ServiceOwner) { is::<String>(&it.service); is::<Option<String>>(&it.user); is::<bool>(&it.is_removed); }
fn admin_ServiceOwner_new(a: String, b: Option<String>, c: bool) -> admin::ServiceOwner { admin::ServiceOwner::new(a, b, c) }
fn admin_ServiceOwner_finding(a: &admin::ServiceOwner) -> Option<admin::doctor::Finding> { admin::ServiceOwner::finding(a) }
fn admin_ServiceOwner_traits() where admin::ServiceOwner: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SetMaintenance() -> admin::SetMaintenance { admin::SetMaintenance }
fn admin_SetMaintenance_traits() where admin::SetMaintenance: Send + Sync + Unpin + onefold_transport::Method<Request = admin::Maintenance, Response = types::Timestamp> {}
fn admin_SetRole() -> admin::SetRole { admin::SetRole }
fn admin_SetRole_traits() where admin::SetRole: Send + Sync + Unpin + onefold_transport::Method<Request = admin::User, Response = ()> {}
fn admin_StatusDetails(it: admin::StatusDetails) { is::<std::collections::BTreeMap<types::NodeId, Vec<admin::WorkerStatus>>>(&it.workers); is::<std::collections::BTreeMap<types::NodeId, Vec<files::DiskInfo>>>(&it.disks); is::<Option<files::storage::Redundancy>>(&it.redundancy); is::<Option<admin::ForcedCluster>>(&it.forced); is::<admin::Ownerless>(&it.ownerless); }
fn admin_StatusDetails_traits() where admin::StatusDetails: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_StatusScope(it: admin::StatusScope) { use admin::StatusScope as Enum; match &it { Enum::Replicas => {} Enum::Problems => {} Enum::Keyspace(_0) => { is::<types::GroupId>(_0); } Enum::Full => {} _ => {} } }
fn admin_StatusScope_traits() where admin::StatusScope: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_TakeOverService() -> admin::TakeOverService { admin::TakeOverService }
fn admin_TakeOverService_traits() where admin::TakeOverService: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_WorkerError(it: admin::WorkerError) { is::<types::Timestamp>(&it.at); is::<String>(&it.message); }
fn admin_WorkerError_traits() where admin::WorkerError: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_WorkerState(it: admin::WorkerState) { use admin::WorkerState as Enum; match &it { Enum::Idle => {} Enum::Busy => {} Enum::Failing => {} _ => {} } }
const fn admin_WorkerState_name(a: admin::WorkerState) -> &'static str { admin::WorkerState::name(a) }
fn admin_WorkerState_traits() where admin::WorkerState: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_WorkerStatus(it: admin::WorkerStatus) { is::<String>(&it.name); is::<admin::WorkerState>(&it.state); is::<types::Timestamp>(&it.since); is::<u64>(&it.elapsed_s); is::<u64>(&it.errors_total); is::<Option<admin::WorkerError>>(&it.last_error); }
fn admin_WorkerStatus_merge(a: admin::WorkerStatus, b: admin::WorkerStatus) -> admin::WorkerStatus { admin::WorkerStatus::merge(a, b) }
fn admin_WorkerStatus_traits() where admin::WorkerStatus: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Check(it: admin::doctor::Check) { use admin::doctor::Check as Enum; match &it { Enum::Nodes => {} Enum::Leaders => {} Enum::Replicas => {} Enum::Space => {} Enum::Disk => {} Enum::Clock => {} Enum::OpenFiles => {} Enum::Ports => {} Enum::Versions => {} Enum::Certificates => {} Enum::Services => {} Enum::Backups => {} Enum::Writes => {} Enum::Workers => {} Enum::Mounts => {} _ => {} } }
fn admin_doctor_Dossier(it: PhantomData<admin::doctor::Dossier>) -> PhantomData<admin::doctor::SupportBundle> { it }
fn admin_doctor_GetBriefFacts() -> admin::doctor::GetBriefFacts { admin::doctor::GetBriefFacts }
fn admin_doctor_GetBriefFacts_traits() where admin::doctor::GetBriefFacts: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::doctor::Facts> {}
fn admin_doctor_GetDossier_traits() where admin::doctor::GetDossier: Send + Sync + Unpin + onefold_transport::Method<Request = types::NodeId, Response = admin::doctor::SupportBundle> {}
fn admin_doctor_SupportBundle(settings: std::collections::BTreeMap<String, String>, metrics: String, log: String) -> admin::doctor::SupportBundle { admin::doctor::SupportBundle { settings, metrics, log } }
fn admin_doctor_SupportBundle_traits() where admin::doctor::SupportBundle: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_judge_disks(a: &admin::StatusDetails) -> Vec<admin::doctor::Finding> { admin::doctor::judge_disks(a) }
fn admin_doctor_judge_redundancy(a: &admin::StatusDetails) -> Vec<admin::doctor::Finding> { admin::doctor::judge_redundancy(a) }
fn admin_doctor_judge_workers(a: &admin::StatusDetails) -> Vec<admin::doctor::Finding> { admin::doctor::judge_workers(a) }
fn admin_doctor_namespace_tolerance(a: &admin::ClusterStatus) -> Option<usize> { admin::doctor::namespace_tolerance(a) }
async fn client_Client_disks(a: &client::Client, b: types::NodeId) -> Result<Vec<files::DiskInfo>, client::ClientError> { sendable(client::Client::disks(a, b)).await }
async fn client_Client_add_disk(a: &client::Client, b: admin::DiskName) -> Result<(), client::ClientError> { sendable(client::Client::add_disk(a, b)).await }
async fn client_Client_drain_disk(a: &client::Client, b: admin::DiskName, c: bool) -> Result<(), client::ClientError> { sendable(client::Client::drain_disk(a, b, c)).await }
async fn client_Client_remove_disk(a: &client::Client, b: admin::DiskName, c: bool) -> Result<(), client::ClientError> { sendable(client::Client::remove_disk(a, b, c)).await }
async fn client_Client_brief_facts(a: &client::Client) -> Result<admin::doctor::Facts, client::ClientError> { sendable(client::Client::brief_facts(a)).await }
async fn client_Client_brief_status(a: &client::Client) -> Result<admin::ClusterStatus, client::ClientError> { sendable(client::Client::brief_status(a)).await }
async fn client_Client_support_bundle(a: &client::Client, b: types::NodeId) -> Result<admin::doctor::SupportBundle, client::ClientError> { sendable(client::Client::support_bundle(a, b)).await }
async fn client_Client_dossier(a: &client::Client, b: types::NodeId) -> Result<admin::doctor::SupportBundle, client::ClientError> { sendable(client::Client::dossier(a, b)).await }
async fn client_Client_status_details(a: &client::Client) -> Result<admin::StatusDetails, client::ClientError> { sendable(client::Client::status_details(a)).await }
async fn client_Client_set_role(a: &client::Client, b: &str, c: client::Role) -> Result<(), client::ClientError> { sendable(client::Client::set_role(a, b, c)).await }
async fn client_Client_logins(a: &client::Client, b: &str) -> Result<Vec<admin::LoginInfo>, client::ClientError> { sendable(client::Client::logins(a, b)).await }
async fn client_Client_revoke_logins(a: &client::Client, b: &str, c: admin::Logins) -> Result<(), client::ClientError> { sendable(client::Client::revoke_logins(a, b, c)).await }
async fn client_Client_can(a: &client::Client, b: &str, c: &str, d: &str) -> Result<admin::Explanation, client::ClientError> { sendable(client::Client::can(a, b, c, d)).await }
async fn client_Client_service_owners(a: &client::Client) -> Result<Vec<admin::ServiceOwner>, client::ClientError> { sendable(client::Client::service_owners(a)).await }
async fn client_Client_take_over_service(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::take_over_service(a, b)).await }
async fn client_Client_placement(a: &client::Client) -> Result<admin::PlacementStatus, client::ClientError> { sendable(client::Client::placement(a)).await }
async fn client_Client_busiest_buckets(a: &client::Client) -> Result<Option<Vec<admin::BucketLoad>>, client::ClientError> { sendable(client::Client::busiest_buckets(a)).await }
async fn client_Client_namespace_groups(a: &client::Client) -> Result<Result<Vec<files::NamespaceGroupInfo>, files::FilesError>, client::ClientError> { sendable(client::Client::namespace_groups(a)).await }
async fn client_Client_move_bucket(a: &client::Client, b: &str, c: types::GroupId) -> Result<Result<(), files::FilesError>, client::ClientError> { sendable(client::Client::move_bucket(a, b, c)).await }
async fn client_Client_give_up_namespace_group(a: &client::Client, b: types::GroupId) -> Result<(), client::ClientError> { sendable(client::Client::give_up_namespace_group(a, b)).await }
async fn client_Client_events(a: &client::Client) -> Result<Vec<admin::ClusterEvent>, client::ClientError> { sendable(client::Client::events(a)).await }
async fn client_Client_set_maintenance(a: &client::Client, b: admin::Maintenance) -> Result<types::Timestamp, client::ClientError> { sendable(client::Client::set_maintenance(a, b)).await }
async fn client_Client_service_compilation(a: &client::Client, b: &str) -> Result<Option<admin::Compilation>, client::ClientError> { sendable(client::Client::service_compilation(a, b)).await }
async fn client_Client_storage(a: &client::Client, b: &str) -> Result<Result<files::storage::StorageInfo, files::FilesError>, client::ClientError> { sendable(client::Client::storage(a, b)).await }
async fn client_Client_set_storage(a: &client::Client, b: &str, c: files::storage::Storage) -> Result<Result<files::storage::StorageInfo, files::FilesError>, client::ClientError> { sendable(client::Client::set_storage(a, b, c)).await }
async fn client_Client_redundancy(a: &client::Client) -> Result<Result<files::storage::Redundancy, files::FilesError>, client::ClientError> { sendable(client::Client::redundancy(a)).await }
async fn client_Client_unavailable_files(a: &client::Client, b: &str, c: Option<files::image::BucketPlace>) -> Result<Result<files::storage::FilesPage, files::FilesError>, client::ClientError> { sendable(client::Client::unavailable_files(a, b, c)).await }
fn client_Login_text(a: &[String], b: &str) -> String { client::Login::text(a, b) }
fn files_DiskInfo(it: files::DiskInfo) { is::<String>(&it.path); is::<Option<String>>(&it.id); is::<bool>(&it.is_default); is::<files::DiskState>(&it.state); is::<Option<String>>(&it.problem); is::<Option<String>>(&it.shares_with); is::<u64>(&it.size_bytes); is::<u64>(&it.free_bytes); is::<u64>(&it.replicas); is::<u64>(&it.replica_bytes); is::<u64>(&it.replicas_unread); is::<u64>(&it.replicas_damaged); is::<u64>(&it.queued); is::<u64>(&it.errors_total); is::<files::Scrub>(&it.scrub); }
fn files_DiskInfo_traits() where files::DiskInfo: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_DiskState(it: files::DiskState) { use files::DiskState as Enum; match &it { Enum::Opening => {} Enum::Active => {} Enum::Full => {} Enum::Draining => {} Enum::Drained => {} Enum::Missing => {} Enum::Hanging => {} Enum::Failed => {} _ => {} } }
const fn files_DiskState_name(a: files::DiskState) -> &'static str { files::DiskState::name(a) }
const fn files_DiskState_is_out_of_service(a: files::DiskState) -> bool { files::DiskState::is_out_of_service(a) }
fn files_DiskState_traits() where files::DiskState: Clone + Copy + Debug + Default + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
struct files_FileWriter_impl_all<This>(This);
impl<This> files::FileWriter for files_FileWriter_impl_all<This> where Self: Send {
    fn write<'life0, 'async_trait>(self: &'life0 mut Self, _: Bytes) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn finish<'async_trait>(self: Box<Self>, _: files::FinishOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait { loop {} }
    fn skip_md5(self: &mut Self) { loop {} }
    fn abort<'async_trait>(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait { loop {} }
}
fn files_NamespaceGroupInfo(it: files::NamespaceGroupInfo) { is::<types::GroupId>(&it.group); is::<Vec<types::NodeId>>(&it.nodes); is::<bool>(&it.is_wanted); is::<Vec<files::PlacedBucket>>(&it.buckets); is::<Option<String>>(&it.problem); }
fn files_NamespaceGroupInfo_traits() where files::NamespaceGroupInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_PlacedBucket(it: files::PlacedBucket) { is::<String>(&it.name); is::<u64>(&it.files); is::<u64>(&it.requests_per_second); is::<Option<types::GroupId>>(&it.moving_to); }
fn files_PlacedBucket_traits() where files::PlacedBucket: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_RemoteFiles_with_keep_alive(a: files::RemoteFiles, b: Duration) -> files::RemoteFiles { files::RemoteFiles::with_keep_alive(a, b) }
fn files_VersionEntry_traits() where files::VersionEntry: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_VersionPage_traits() where files::VersionPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
struct files_VersionedFiles_impl_all<This>(This);
impl<This> files::VersionedFiles for files_VersionedFiles_impl_all<This> where Self: files::FileSystem {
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
}
fn files_VersionsRequest_traits() where files::VersionsRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_encryption_FileKey_cipher(a: &files::encryption::FileKey) -> onefold_cipher::Sectors { files::encryption::FileKey::cipher(a) }
fn files_encryption_FileKey_encrypting_unchecked(a: &files::encryption::FileKey, b: Box<dyn files::FileWriter>, c: u16) -> Box<dyn files::FileWriter> { files::encryption::FileKey::encrypting_unchecked(a, b, c) }
fn files_import_Identity(it: files::import::Identity) { is::<types::Timestamp>(&it.modified); is::<Option<String>>(&it.etag); is::<bool>(&it.is_null); }
fn files_import_Identity_new(a: types::Timestamp, b: Option<String>, c: bool) -> files::import::Identity { files::import::Identity::new(a, b, c) }
fn files_import_Identity_traits() where files::import::Identity: Clone + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn files_import_Import(it: files::import::Import) { is::<String>(&it.bucket); is::<bool>(&it.locks_by_default); is::<Vec<(String, files::import::ImportStep)>>(&it.steps); }
fn files_import_Import_new(a: String, b: bool, c: Vec<(String, files::import::ImportStep)>) -> files::import::Import { files::import::Import::new(a, b, c) }
fn files_import_Import_traits() where files::import::Import: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_import_ImportStep(it: files::import::ImportStep) { use files::import::ImportStep as Enum; match &it { Enum::Put { after, identity, attributes, content } => { is::<Option<files::import::Identity>>(after); is::<files::import::Identity>(identity); is::<files::Attributes>(attributes); is::<files::Content>(content); } Enum::Promote { after, version } => { is::<Option<files::import::Identity>>(after); is::<files::Version>(version); } Enum::Amend(_0, _1, _2) => { is::<files::Version>(_0); is::<files::import::Identity>(_1); is::<files::HeaderChanges>(_2); } Enum::Remove(_0, _1) => { is::<files::Version>(_0); is::<files::import::Identity>(_1); } _ => {} } }
fn files_import_ImportStep_traits() where files::import::ImportStep: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_import_origin<'a>(a: &str, b: &'a files::FileInfo) -> Option<&'a str> { files::import::origin(a, b) }
fn files_import_origin_header(a: &str, b: &files::import::Identity, c: &str) -> (String, String) { files::import::origin_header(a, b, c) }
fn files_methods_Advance(it: files::methods::Advance) { is::<files::methods::Checkpoint>(&it.rest); }
fn files_methods_Advance_traits() where files::methods::Advance: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_Checkpoint(it: files::methods::Checkpoint) { is::<files::Content>(&it.content); }
fn files_methods_Checkpoint_traits() where files::methods::Checkpoint: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_GetRedundancy() -> files::methods::GetRedundancy { files::methods::GetRedundancy }
fn files_methods_GetRedundancy_traits() where files::methods::GetRedundancy: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Result<files::storage::Redundancy, files::FilesError>> {}
fn files_methods_GetStorage() -> files::methods::GetStorage { files::methods::GetStorage }
fn files_methods_GetStorage_traits() where files::methods::GetStorage: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = Result<files::storage::StorageInfo, files::FilesError>> {}
fn files_methods_KeepExtents() -> files::methods::KeepExtents { files::methods::KeepExtents }
fn files_methods_KeepExtents_traits() where files::methods::KeepExtents: Send + Sync + Unpin + onefold_transport::Method<Request = Vec<files::Extent>, Response = Result<(), files::FilesError>> {}
fn files_methods_ListGroups() -> files::methods::ListGroups { files::methods::ListGroups }
fn files_methods_ListGroups_traits() where files::methods::ListGroups: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Result<Vec<files::NamespaceGroupInfo>, files::FilesError>> {}
fn files_methods_ListUnavailable() -> files::methods::ListUnavailable { files::methods::ListUnavailable }
fn files_methods_ListUnavailable_traits() where files::methods::ListUnavailable: Send + Sync + Unpin + onefold_transport::Method<Request = (String, Option<files::image::BucketPlace>), Response = Result<files::storage::FilesPage, files::FilesError>> {}
fn files_methods_MoveBucket() -> files::methods::MoveBucket { files::methods::MoveBucket }
fn files_methods_MoveBucket_traits() where files::methods::MoveBucket: Send + Sync + Unpin + onefold_transport::Method<Request = (String, types::GroupId), Response = Result<(), files::FilesError>> {}
fn files_methods_ResumeCall(it: files::methods::ResumeCall) { is::<files::WriteTarget>(&it.target); is::<files::methods::Checkpoint>(&it.checkpoint); }
fn files_methods_ResumeCall_traits() where files::methods::ResumeCall: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_ResumeWriter() -> files::methods::ResumeWriter { files::methods::ResumeWriter }
fn files_methods_ResumeWriter_traits() where files::methods::ResumeWriter: Send + Sync + Unpin + onefold_transport::Method<Request = files::methods::ResumeCall, Response = Result<files::methods::Resumed, files::FilesError>> {}
fn files_methods_Resumed(it: files::methods::Resumed) { use files::methods::Resumed as Enum; match &it { Enum::Writer { writer, key } => { is::<u64>(writer); is::<Option<String>>(key); } Enum::Lost(_0) => { is::<files::FilesError>(_0); } _ => {} } }
fn files_methods_Resumed_traits() where files::methods::Resumed: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_SetStorage() -> files::methods::SetStorage { files::methods::SetStorage }
fn files_methods_SetStorage_traits() where files::methods::SetStorage: Send + Sync + Unpin + onefold_transport::Method<Request = (String, files::storage::Storage), Response = Result<files::storage::StorageInfo, files::FilesError>> {}
fn files_methods_StorePiece() -> files::methods::StorePiece { files::methods::StorePiece }
fn files_methods_StorePiece_traits() where files::methods::StorePiece: Send + Sync + Unpin + onefold_transport::Method<Request = files::methods::Piece, Response = Result<Option<files::methods::Advance>, files::FilesError>> {}
fn files_storage_ClassUsage(it: files::storage::ClassUsage) { is::<files::storage::Storage>(&it.storage); is::<Option<files::storage::Code>>(&it.code); is::<Option<files::storage::Code>>(&it.target); is::<u64>(&it.bytes); }
fn files_storage_ClassUsage_traits() where files::storage::ClassUsage: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const files_storage_Code_DATA_MAX: u8 = files::storage::Code::DATA_MAX;
const files_storage_Code_PARITY_MAX: u8 = files::storage::Code::PARITY_MAX;
const fn files_storage_Code_new(a: u8, b: u8) -> Option<files::storage::Code> { files::storage::Code::new(a, b) }
fn files_storage_Code_data(a: files::storage::Code) -> usize { files::storage::Code::data(a) }
fn files_storage_Code_parity(a: files::storage::Code) -> usize { files::storage::Code::parity(a) }
fn files_storage_Code_width(a: files::storage::Code) -> usize { files::storage::Code::width(a) }
fn files_storage_Code_traits() where files::storage::Code: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + TryFrom<files::storage::Storage, Error = &'static str> + Unpin, files::storage::Storage: From<files::storage::Code> {}
fn files_storage_FilesPage(it: files::storage::FilesPage) { is::<Vec<String>>(&it.paths); is::<Option<files::image::BucketPlace>>(&it.next); }
fn files_storage_FilesPage_traits() where files::storage::FilesPage: Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_storage_Redundancy(it: files::storage::Redundancy) { is::<Option<files::storage::Tolerance>>(&it.tolerance); is::<u64>(&it.unavailable_chunks); is::<Vec<files::storage::ClassUsage>>(&it.classes); is::<Vec<String>>(&it.problems); }
fn files_storage_Redundancy_bytes_to_recode(a: &files::storage::Redundancy) -> u64 { files::storage::Redundancy::bytes_to_recode(a) }
fn files_storage_Redundancy_traits() where files::storage::Redundancy: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_storage_Storage(it: files::storage::Storage) { use files::storage::Storage as Enum; match &it { Enum::Copies => {} Enum::Auto => {} Enum::Code(_0) => { is::<files::storage::Code>(_0); } _ => {} } }
fn files_storage_Storage_among(a: &[(u8, Bytes)]) -> files::storage::Storage { files::storage::Storage::among(a) }
fn files_storage_Storage_traits() where files::storage::Storage: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<Option<files::storage::Code>> + From<files::storage::Code> + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + TryFrom<String, Error = files::FilesError> + Unpin + std::str::FromStr<Err = files::FilesError>, files::storage::Code: TryFrom<files::storage::Storage, Error = &'static str>, String: From<files::storage::Storage> {}
fn files_storage_StorageInfo(it: files::storage::StorageInfo) { is::<files::storage::Storage>(&it.storage); is::<Option<files::storage::Code>>(&it.code); is::<files::storage::Tolerance>(&it.tolerance); is::<Option<String>>(&it.problem); }
fn files_storage_StorageInfo_traits() where files::storage::StorageInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_storage_Tolerance(it: files::storage::Tolerance) { is::<u32>(&it.disks); is::<u32>(&it.nodes); is::<u32>(&it.racks); is::<u32>(&it.zones); }
fn files_storage_Tolerance_and(a: files::storage::Tolerance, b: files::storage::Tolerance) -> files::storage::Tolerance { files::storage::Tolerance::and(a, b) }
fn files_storage_Tolerance_covers(a: files::storage::Tolerance, b: files::storage::Tolerance) -> bool { files::storage::Tolerance::covers(a, b) }
fn files_storage_Tolerance_traits() where files::storage::Tolerance: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn kv_Buffered(it: kv::Buffered) { use kv::Buffered as Enum; match &it { Enum::Delivered => {} Enum::Behind => {} Enum::Unsupported => {} _ => {} } }
fn kv_Buffered_traits() where kv::Buffered: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_EventSink<'a>(it: PhantomData<kv::EventSink<'a>>) -> PhantomData<dyn FnMut(kv::Header, &mut dyn Iterator<Item = kv::EventRef<'_>>) + 'a> { it }
fn kv_Tell<'a>(it: PhantomData<kv::Tell<'a>>) -> PhantomData<kv::EventSink<'a>> { it }
struct kv_Watcher_impl_all<This>(This);
impl<This> kv::Watcher for kv_Watcher_impl_all<This> where Self: Send {
    fn next<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn poll_buffered(self: &mut Self, _: &mut std::task::Context<'_>, _: &mut kv::EventSink<'_>) -> std::task::Poll<Result<kv::Buffered, kv::KvError>> { loop {} }
    fn poll_at_hand(self: &mut Self, _: &mut std::task::Context<'_>, _: &mut kv::EventSink<'_>) -> std::task::Poll<Result<kv::AtHand, kv::KvError>> { loop {} }
    fn catch_up<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn next_revision(self: &Self) -> types::Revision { loop {} }
    fn header(self: &Self) -> kv::Header { loop {} }
}
fn kv_methods_At_traits_0<T>(it: kv::methods::At<T>) -> impl Send where T: Send { it }
fn kv_methods_At_traits_1<T>(it: kv::methods::At<T>) -> impl Sync where T: Sync { it }
fn kv_methods_At_traits_2<T>(it: kv::methods::At<T>) -> impl Unpin where T: Unpin { it }
fn kv_methods_At_traits_3<T: Clone>(it: kv::methods::At<T>) -> impl Clone { it }
fn kv_methods_At_traits_4<T: Debug>(it: kv::methods::At<T>) -> impl Debug { it }
fn kv_methods_At_traits_5<T>(it: kv::methods::At<T>) -> impl Serialize where T: Serialize { it }
fn kv_methods_At_traits_6<'de, T>(it: kv::methods::At<T>) -> impl serde::Deserialize<'de> where T: serde::Deserialize<'de> { it }
fn kv_methods_At_traits_7<T>(it: kv::methods::At<T>) -> impl kv::methods::KeyspaceRequest { it }
fn kv_methods_KeyspaceRequest<This: kv::methods::KeyspaceRequest>(it: This, _: &dyn kv::methods::KeyspaceRequest) -> impl Sized { it }
struct kv_methods_KeyspaceRequest_impl<This>(This);
impl<This> kv::methods::KeyspaceRequest for kv_methods_KeyspaceRequest_impl<This> {
    fn keyspace(self: &Self) -> types::GroupId { loop {} }
    fn set_caller(self: &mut Self, _: kv::Caller) { loop {} }
}
fn kv_methods_Once_traits_0<T>(it: kv::methods::Once<T>) -> impl Send where T: Send { it }
fn kv_methods_Once_traits_1<T>(it: kv::methods::Once<T>) -> impl Sync where T: Sync { it }
fn kv_methods_Once_traits_2<T>(it: kv::methods::Once<T>) -> impl Unpin where T: Unpin { it }
fn kv_methods_Once_traits_3<T: Clone>(it: kv::methods::Once<T>) -> impl Clone { it }
fn kv_methods_Once_traits_4<T: Debug>(it: kv::methods::Once<T>) -> impl Debug { it }
fn kv_methods_Once_traits_5<T>(it: kv::methods::Once<T>) -> impl Serialize where T: Serialize { it }
fn kv_methods_Once_traits_6<'de, T>(it: kv::methods::Once<T>) -> impl serde::Deserialize<'de> where T: serde::Deserialize<'de> { it }
fn kv_methods_Once_traits_7<T>(it: kv::methods::Once<T>) -> impl kv::methods::KeyspaceRequest { it }
const mapreduce_Counters_FILES_PREFIX: &'static str = mapreduce::Counters::FILES_PREFIX;
const mapreduce_Counters_LARGE_KEYS: &'static str = mapreduce::Counters::LARGE_KEYS;
fn mapreduce_Counters_is_about_data(a: &str) -> bool { mapreduce::Counters::is_about_data(a) }
fn mapreduce_JobDescription(it: mapreduce::JobDescription) { is::<Option<String>>(&it.user); is::<Vec<(String, String)>>(&it.commands); is::<Vec<String>>(&it.input); }
fn mapreduce_JobDescription_traits() where mapreduce::JobDescription: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobSpec_configure(a: &mut mapreduce::JobSpec, b: mapreduce::Setting, c: &str) { mapreduce::JobSpec::configure(a, b, c) }
fn mapreduce_JobSpec_setting<'s>(a: &'s mapreduce::JobSpec, b: mapreduce::Setting) -> Option<&'s str> { mapreduce::JobSpec::setting(a, b) }
fn mapreduce_JobSpec_of_module(a: &str, b: Vec<String>, c: impl Into<String>) -> mapreduce::JobSpec { mapreduce::JobSpec::of_module(a, b, c) }
fn mapreduce_JobSpec_set_owner(a: &mut mapreduce::JobSpec, b: &onefold_authz::Principal) { mapreduce::JobSpec::set_owner(a, b) }
fn mapreduce_JobSpec_accesses(a: &mapreduce::JobSpec) -> Vec<(onefold_authz::Action, String)> { mapreduce::JobSpec::accesses(a) }
fn mapreduce_JobSpec_keep_tables_whole(a: &mut mapreduce::JobSpec) { mapreduce::JobSpec::keep_tables_whole(a) }
async fn mapreduce_MapReduceNode_start_authorized(a: mapreduce::Protection, b: Option<Arc<dyn onefold_authz::Authorizer>>, c: types::NodeId, d: std::path::PathBuf, e: Arc<dyn kv::Kv>, f: Arc<dyn files::FileSystem>, g: onefold_transport::Peers) -> Result<mapreduce::MapReduceNode, mapreduce::MapReduceError> { sendable(mapreduce::MapReduceNode::start_authorized(a, b, c, d, e, f, g)).await }
async fn mapreduce_MapReduceNode_is_owner(a: &mapreduce::MapReduceNode, b: mapreduce::JobId, c: &onefold_authz::Principal) -> Result<bool, mapreduce::MapReduceError> { sendable(mapreduce::MapReduceNode::is_owner(a, b, c)).await }
fn mapreduce_MapReduceNode_workers<'s>(a: &'s mapreduce::MapReduceNode) -> &'s [onefold_worker::Worker] { mapreduce::MapReduceNode::workers(a) }
fn mapreduce_Setting(it: mapreduce::Setting) { use mapreduce::Setting as Enum; match &it { Enum::Builtin => {} Enum::Module => {} Enum::ModuleOutputBytes => {} Enum::Maps => {} Enum::LinesPerMap => {} Enum::WholeFiles => {} Enum::RecordDelimiter => {} Enum::RecordBegin => {} Enum::RecordEnd => {} Enum::RecordBytes => {} Enum::Table => {} Enum::Header => {} Enum::Delimiter => {} Enum::Columns => {} Enum::InputKeyEnd => {} Enum::IgnoreInputKey => {} Enum::MapInputSeparator => {} Enum::ReturnEndsLine => {} Enum::MapKeyFields => {} Enum::MapOutputSeparator => {} Enum::KeySeparator => {} Enum::PartitionBy => {} Enum::SortBy => {} Enum::Aggregate => {} Enum::ReduceInputSeparator => {} Enum::ReduceKeyFields => {} Enum::ReduceOutputSeparator => {} Enum::OutputSeparator => {} Enum::OutputFormat => {} Enum::OutputColumns => {} Enum::OutputFolders => {} Enum::Compress => {} Enum::Codec => {} Enum::Parts => {} Enum::ShortPartNames => {} Enum::ExitCodeFails => {} Enum::SkipBadRecords => {} Enum::Resumable => {} Enum::MapAttempts => {} Enum::ReduceAttempts => {} Enum::MapSpeculative => {} Enum::ReduceSpeculative => {} Enum::Archives => {} Enum::PythonEnvironment => {} _ => {} } }
fn mapreduce_Setting_named(a: &str) -> Option<mapreduce::Setting> { mapreduce::Setting::named(a) }
fn mapreduce_Setting_property(a: mapreduce::Setting) -> &'static str { mapreduce::Setting::property(a) }
fn mapreduce_Setting_traits() where mapreduce::Setting: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
const mapreduce_TASK_SOCKET: &str = mapreduce::TASK_SOCKET;
fn mapreduce_decompress<'a>(a: Box<dyn std::io::Read + Send + 'a>, b: &'a str) -> std::io::Result<Box<dyn std::io::Read + 'a>> { mapreduce::decompress(a, b) }
const mapreduce_limits_FILES_NAMED_MAX: usize = mapreduce::limits::FILES_NAMED_MAX;
const mapreduce_limits_FILES_RETRY_TIMEOUT: Duration = mapreduce::limits::FILES_RETRY_TIMEOUT;
const mapreduce_limits_SPARE_SLOTS_MAX: usize = mapreduce::limits::SPARE_SLOTS_MAX;
fn mapreduce_methods_DescribeMethod() -> mapreduce::methods::DescribeMethod { mapreduce::methods::DescribeMethod }
fn mapreduce_methods_DescribeMethod_traits() where mapreduce::methods::DescribeMethod: Send + Sync + Unpin + onefold_transport::Method<Request = mapreduce::JobId, Response = mapreduce::JobDescription> {}
fn mapreduce_open_in_task(a: &std::path::Path, b: &str) -> std::io::Result<Box<dyn std::io::Read + Send>> { mapreduce::open_in_task(a, b) }
fn mapreduce_warnings(a: &mapreduce::JobStatus) -> Vec<String> { mapreduce::warnings(a) }
const fn types_GroupId_is_in_catalog(a: types::GroupId) -> bool { types::GroupId::is_in_catalog(a) }
const fn types_GroupId_of_namespace(a: u8, b: u32) -> types::GroupId { types::GroupId::of_namespace(a, b) }
const fn types_GroupId_namespace_index(a: types::GroupId) -> Option<u8> { types::GroupId::namespace_index(a) }
const fn types_GroupId_is_namespace(a: types::GroupId) -> bool { types::GroupId::is_namespace(a) }
const fn types_GroupId_catalog_number(a: types::GroupId) -> u64 { types::GroupId::catalog_number(a) }
fn types_address_without_brackets(a: &str) -> &str { types::address::without_brackets(a) }
fn onefold_tls_Keys_subject(a: &onefold_tls::Keys) -> Option<onefold_authz::Subject> { onefold_tls::Keys::subject(a) }
fn onefold_transport_AnyNode_call<'s, M: onefold_transport::Method>(a: &'s onefold_transport::AnyNode, b: &M::Request, c: Bytes, d: onefold_transport::Attempts) -> onefold_transport::ResponseFuture<'s, onefold_transport::Reply<M::Response>> { onefold_transport::AnyNode::call::<M>(a, b, c, d) }
fn onefold_cipher_Sectors_encrypt(a: &onefold_cipher::Sectors, b: u64, c: &mut [u8]) { onefold_cipher::Sectors::encrypt(a, b, c) }
fn onefold_cipher_Sectors_decrypt(a: &onefold_cipher::Sectors, b: u64, c: &mut [u8]) { onefold_cipher::Sectors::decrypt(a, b, c) }
fn onefold_cipher_Sectors_traits() where onefold_cipher::Sectors: Send + Sync + Unpin {}
fn onefold_authz_Action(it: onefold_authz::Action) { use onefold_authz::Action as Enum; match &it { Enum::Connect => {} Enum::Discover => {} Enum::Monitor => {} Enum::Read => {} Enum::Write => {} Enum::Delete => {} Enum::Own => {} Enum::Operate => {} Enum::Administer => {} Enum::Peer => {} Enum::S3(_0) => { is::<onefold_authz::s3::Action>(_0); } } }
fn onefold_authz_Action_traits() where onefold_authz::Action: Clone + Copy + Debug + Display + Eq + PartialEq + Send + Sync + Unpin + std::str::FromStr<Err = onefold_authz::UnknownAction> {}
fn onefold_worker_Worker_busy(a: &onefold_worker::Worker) -> onefold_worker::Busy { onefold_worker::Worker::busy(a) }
fn onefold_worker_Worker_fail(a: &onefold_worker::Worker, b: &dyn Display) { onefold_worker::Worker::fail(a, b) }
fn onefold_worker_Worker_recover(a: &onefold_worker::Worker) { onefold_worker::Worker::recover(a) }
fn onefold_worker_Worker_record<T, E: Display>(a: &onefold_worker::Worker, b: &Result<T, E>) { onefold_worker::Worker::record::<T, E>(a, b) }
fn onefold_worker_Worker_status(a: &onefold_worker::Worker) -> admin::WorkerStatus { onefold_worker::Worker::status(a) }
fn onefold_worker_Worker_traits() where onefold_worker::Worker: Clone + Debug + Send + Sync + Unpin {}
fn onefold_sandbox_Sandbox_hiding_disks(a: onefold_sandbox::Sandbox, b: impl Fn() -> Vec<std::path::PathBuf> + Send + Sync + 'static) -> onefold_sandbox::Sandbox { onefold_sandbox::Sandbox::hiding_disks(a, b) }
fn onefold_sandbox_Sandbox_limits(a: &onefold_sandbox::Sandbox) -> onefold_sandbox::Limits { onefold_sandbox::Sandbox::limits(a) }
fn onefold_sandbox_Sandbox_session(a: &onefold_sandbox::Sandbox, b: &onefold_sandbox::Job<'_>) -> Result<Option<onefold_sandbox::Session>, String> { onefold_sandbox::Sandbox::session(a, b) }
fn onefold_authz_Subject(name: String, role: Option<client::Role>, user: Option<u64>, login: Option<admin::LoginId>, generation: u32) -> onefold_authz::Subject { onefold_authz::Subject { name, role, user, login, generation } }
fn onefold_authz_Subject_traits() where onefold_authz::Subject: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn onefold_transport_Peers_in_process(a: &onefold_transport::Peers, b: Arc<onefold_transport::Router>, c: onefold_authz::RequestContext) -> onefold_transport::Peers { onefold_transport::Peers::in_process(a, b, c) }
fn onefold_transport_Peers_within(a: &onefold_transport::Peers, b: Arc<onefold_transport::Router>, c: onefold_authz::RequestContext) -> onefold_transport::Peers { onefold_transport::Peers::within(a, b, c) }
fn onefold_transport_Peers_call<'s, M: onefold_transport::Method>(a: &'s onefold_transport::Peers, b: types::NodeId, c: onefold_transport::Class, d: &M::Request, e: Bytes, f: Duration) -> onefold_transport::ResponseFuture<'s, (M::Response, Bytes)> { onefold_transport::Peers::call::<M>(a, b, c, d, e, f) }
fn onefold_transport_Peers_ask<'s, M: onefold_transport::Method>(a: &'s onefold_transport::Peers, b: types::NodeId, c: &M::Request, d: Duration) -> onefold_transport::ResponseFuture<'s, M::Response> { onefold_transport::Peers::ask::<M>(a, b, c, d) }
fn onefold_transport_Peers_call_address<'s, M: onefold_transport::Method>(a: &'s onefold_transport::Peers, b: &str, c: onefold_transport::Class, d: &M::Request, e: Bytes, f: Duration) -> onefold_transport::ResponseFuture<'s, (M::Response, Bytes)> { onefold_transport::Peers::call_address::<M>(a, b, c, d, e, f) }
fn onefold_transport_ResponseFuture_traits_0<'a, T>(it: onefold_transport::ResponseFuture<'a, T>) -> impl Send { it }
fn onefold_transport_ResponseFuture_traits_1<'a, T>(it: onefold_transport::ResponseFuture<'a, T>) -> impl Unpin { it }
fn onefold_transport_ResponseFuture_traits_2<T>(it: onefold_transport::ResponseFuture<'static, T>) -> impl Future<Output = Result<T, client::CallError>> { it }
fn onefold_authz_s3_Action_name(a: onefold_authz::s3::Action) -> &'static str { onefold_authz::s3::Action::name(a) }
fn onefold_authz_s3_Action_is_on_objects(a: onefold_authz::s3::Action) -> bool { onefold_authz::s3::Action::is_on_objects(a) }
fn onefold_authz_s3_Action_is_on_policy(a: onefold_authz::s3::Action) -> bool { onefold_authz::s3::Action::is_on_policy(a) }
fn onefold_authz_s3_Action_permission_for(a: onefold_authz::s3::Action, b: bool) -> Option<(onefold_authz::s3::Level, onefold_authz::s3::acl::Permission)> { onefold_authz::s3::Action::permission_for(a, b) }
fn onefold_authz_s3_Action_on_version(a: onefold_authz::s3::Action) -> onefold_authz::s3::Action { onefold_authz::s3::Action::on_version(a) }
fn onefold_authz_s3_Action_sees_existing_tags(a: onefold_authz::s3::Action) -> bool { onefold_authz::s3::Action::sees_existing_tags(a) }
fn onefold_authz_s3_Action_traits() where onefold_authz::s3::Action: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn onefold_worker_Busy_traits() where onefold_worker::Busy: Debug + Send + Sync + Unpin + std::ops::Drop {}
fn onefold_cipher_VaultFile_read_direct_at(a: &onefold_cipher::VaultFile, b: u64, c: usize) -> std::io::Result<Bytes> { onefold_cipher::VaultFile::read_direct_at(a, b, c) }
fn onefold_cipher_VaultFile_write_direct_at<'a>(a: &onefold_cipher::VaultFile, b: impl IntoIterator<Item = &'a [u8]>, c: u64) -> std::io::Result<()> { onefold_cipher::VaultFile::write_direct_at(a, b, c) }
fn onefold_cipher_VaultFile_read_vec_at(a: &onefold_cipher::VaultFile, b: u64, c: usize) -> std::io::Result<Vec<u8>> { onefold_cipher::VaultFile::read_vec_at(a, b, c) }
fn onefold_cipher_VaultFile_read_cached_at(a: &onefold_cipher::VaultFile, b: u64, c: usize) -> Option<Vec<u8>> { onefold_cipher::VaultFile::read_cached_at(a, b, c) }
fn onefold_sandbox_Limits(memory_bytes: u64, processes: u64, seconds: u64) -> onefold_sandbox::Limits { onefold_sandbox::Limits { memory_bytes, processes, seconds } }
fn onefold_sandbox_Limits_grant(a: onefold_sandbox::Limits, b: mapreduce::Demands) -> Result<onefold_sandbox::Limits, String> { onefold_sandbox::Limits::grant(a, b) }
fn onefold_sandbox_Limits_traits() where onefold_sandbox::Limits: Clone + Copy + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn onefold_sandbox_Session(it: onefold_sandbox::Session) { is::<onefold_sandbox::Cgroup>(&it.cgroup); }
fn onefold_sandbox_Session_group(a: &onefold_sandbox::Session) -> u32 { onefold_sandbox::Session::group(a) }
fn onefold_sandbox_Session_start(a: &mut onefold_sandbox::Session, b: &onefold_sandbox::Job<'_>) -> std::io::Result<(std::io::PipeWriter, std::io::PipeReader, std::io::PipeReader)> { onefold_sandbox::Session::start(a, b) }
fn onefold_sandbox_Session_wait(a: &mut onefold_sandbox::Session) -> Option<onefold_sandbox::Ended> { onefold_sandbox::Session::wait(a) }
fn onefold_sandbox_Session_cause_of_death(a: &mut onefold_sandbox::Session) -> std::io::Result<(std::process::ExitStatus, Vec<u8>)> { onefold_sandbox::Session::cause_of_death(a) }
fn onefold_sandbox_Session_traits() where onefold_sandbox::Session: Send + Sync + Unpin + std::ops::Drop {}
fn onefold_authz_s3_Level(it: onefold_authz::s3::Level) { use onefold_authz::s3::Level as Enum; match &it { Enum::Bucket => {} Enum::Object => {} } }
fn onefold_authz_s3_Level_traits() where onefold_authz::s3::Level: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn onefold_authz_s3_acl_Permission(it: onefold_authz::s3::acl::Permission) { use onefold_authz::s3::acl::Permission as Enum; match &it { Enum::Read => {} Enum::Write => {} Enum::ReadList => {} Enum::WriteList => {} Enum::FullControl => {} } }
fn onefold_authz_s3_acl_Permission_name(a: onefold_authz::s3::acl::Permission) -> &'static str { onefold_authz::s3::acl::Permission::name(a) }
fn onefold_authz_s3_acl_Permission_traits() where onefold_authz::s3::acl::Permission: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn onefold_sandbox_Ended(status: std::process::ExitStatus, is_clean: bool) -> onefold_sandbox::Ended { onefold_sandbox::Ended { status, is_clean } }
fn onefold_sandbox_Ended_traits() where onefold_sandbox::Ended: Send + Sync + Unpin {}
