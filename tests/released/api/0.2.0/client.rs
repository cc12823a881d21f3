// Written by generate.py from release 0.2.0. Never edit it: mend what broke it.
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

use client::Bytes as _;
use client::Members as _;
use files::etag::has_appended as _;
use kv::api::Account as _;
use kv::api::Accounts as _;
use kv::api::AtHand as _;
use kv::api::Auth as _;
use kv::api::AuthAnswer as _;
use kv::api::AuthChange as _;
use kv::api::AuthError as _;
use kv::api::AuthQuery as _;
use kv::api::AuthToken as _;
use kv::api::Caller as _;
use kv::api::Closure as _;
use kv::api::CompactRequest as _;
use kv::api::CompactResponse as _;
use kv::api::Compare as _;
use kv::api::CompareResult as _;
use kv::api::CompareTarget as _;
use kv::api::DeleteRangeRequest as _;
use kv::api::DeleteRangeResponse as _;
use kv::api::Event as _;
use kv::api::EventKind as _;
use kv::api::EventRef as _;
use kv::api::HashResponse as _;
use kv::api::HashScope as _;
use kv::api::Header as _;
use kv::api::ImportBegin as _;
use kv::api::ImportId as _;
use kv::api::ImportProgress as _;
use kv::api::ImportRecord as _;
use kv::api::ImportResponse as _;
use kv::api::ImportStep as _;
use kv::api::KeySpan as _;
use kv::api::KeyValue as _;
use kv::api::Kv as _;
use kv::api::KvError as _;
use kv::api::LeaseGrantRequest as _;
use kv::api::LeaseGrantResponse as _;
use kv::api::LeaseId as _;
use kv::api::LeaseKeepAliveResponse as _;
use kv::api::LeaseRevokeResponse as _;
use kv::api::LeaseTimeToLiveRequest as _;
use kv::api::LeaseTimeToLiveResponse as _;
use kv::api::LeasesResponse as _;
use kv::api::Line as _;
use kv::api::Load as _;
use kv::api::LoadStep as _;
use kv::api::Operation as _;
use kv::api::OperationResponse as _;
use kv::api::Password as _;
use kv::api::Permission as _;
use kv::api::PermissionKind as _;
use kv::api::Proof as _;
use kv::api::PutRequest as _;
use kv::api::PutResponse as _;
use kv::api::ROOT as _;
use kv::api::RangePage as _;
use kv::api::RangePart as _;
use kv::api::RangePartRequest as _;
use kv::api::RangeRequest as _;
use kv::api::RangeResponse as _;
use kv::api::SortOrder as _;
use kv::api::SortTarget as _;
use kv::api::StatusResponse as _;
use kv::api::StoreEntry as _;
use kv::api::StoreHead as _;
use kv::api::Tell as _;
use kv::api::TxnRequest as _;
use kv::api::TxnResponse as _;
use kv::api::WatchBatch as _;
use kv::api::WatchFilters as _;
use kv::api::WatchPoll as _;
use kv::api::WatchRequest as _;
use kv::api::Watcher as _;
use kv::api::limits as _;
fn admin_Access(it: admin::Access) { use admin::Access as Enum; match &it { Enum::Read => {} Enum::Write => {} Enum::Own => {} } }
fn admin_Access_traits() where admin::Access: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {}
fn admin_AddNode() -> admin::AddNode { admin::AddNode }
fn admin_AddNode_traits() where admin::AddNode: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NewNode, Response = admin::Invitation> {}
fn admin_AddUser() -> admin::AddUser { admin::AddUser }
fn admin_AddUser_traits() where admin::AddUser: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::User, Duration), Response = String> {}
fn admin_BackupFailure(at: types::Timestamp, node: types::NodeId, reason: String) -> admin::BackupFailure { admin::BackupFailure { at, node, reason } }
fn admin_BackupFailure_traits() where admin::BackupFailure: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_BackupPlan(target: admin::BackupTarget, key: Option<admin::Secret>, first: Option<types::Timestamp>, interval: Duration, retention: Option<admin::Retention>, bytes_per_second: u64) -> admin::BackupPlan { admin::BackupPlan { target, key, first, interval, retention, bytes_per_second } }
fn admin_BackupPlan_traits() where admin::BackupPlan: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_BackupSchedule(target: String, encrypted: bool, interval_seconds: u64, retention: Option<admin::Retention>, bytes_per_second: u64, since: types::Timestamp, next: types::Timestamp, running_on: Option<types::NodeId>, last_success: Option<admin::BackupSuccess>, last_failure: Option<admin::BackupFailure>) -> admin::BackupSchedule { admin::BackupSchedule { target, encrypted, interval_seconds, retention, bytes_per_second, since, next, running_on, last_success, last_failure } }
fn admin_BackupSchedule_traits() where admin::BackupSchedule: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_BackupSuccess(backup: String, began: types::Timestamp, duration_ms: u64, stored_bytes: u64) -> admin::BackupSuccess { admin::BackupSuccess { backup, began, duration_ms, stored_bytes } }
fn admin_BackupSuccess_traits() where admin::BackupSuccess: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_BackupTarget(it: admin::BackupTarget) { use admin::BackupTarget as Enum; match &it { Enum::Folder(_0) => { is::<String>(_0); } Enum::S3(_0) => { is::<Box<admin::S3Target>>(_0); } } }
fn admin_BackupTarget_traits() where admin::BackupTarget: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ChangeRights() -> admin::ChangeRights { admin::ChangeRights }
fn admin_ChangeRights_traits() where admin::ChangeRights: Send + Sync + Unpin + onefold_transport::Method<Request = (admin::Holder, admin::RightsChange), Response = ()> {}
fn admin_Claim(secret: [u8; 16], claimant: admin::Claimant) -> admin::Claim { admin::Claim { secret, claimant } }
fn admin_Claim_traits() where admin::Claim: DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_Claimant(it: admin::Claimant) { use admin::Claimant as Enum; match &it { Enum::Node(_0) => { is::<[u8; 16]>(_0); } Enum::User(_0) => { is::<Vec<u8>>(_0); } } }
fn admin_Claimant_traits() where admin::Claimant: DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_ClientPort(group: types::GroupId, address: String, problem: Option<String>) -> admin::ClientPort { admin::ClientPort { group, address, problem } }
fn admin_ClientPort_traits() where admin::ClientPort: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ClusterStatus(cluster: types::ClusterId, answered_by: types::NodeId, nodes: Vec<admin::NodeReport>, files: Option<files::Usage>, keyspaces: std::collections::BTreeMap<types::GroupId, String>) -> admin::ClusterStatus { admin::ClusterStatus { cluster, answered_by, nodes, files, keyspaces } }
fn admin_ClusterStatus_leader(a: &admin::ClusterStatus, b: types::GroupId) -> Option<types::NodeId> { admin::ClusterStatus::leader(a, b) }
fn admin_ClusterStatus_group_name(a: &admin::ClusterStatus, b: types::GroupId) -> String { admin::ClusterStatus::group_name(a, b) }
fn admin_ClusterStatus_groups(a: &admin::ClusterStatus) -> Vec<types::GroupId> { admin::ClusterStatus::groups(a) }
fn admin_ClusterStatus_traits() where admin::ClusterStatus: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin, admin::doctor::Facts: From<admin::ClusterStatus> {}
fn admin_ConsoleLink(url: String, user: String, valid_s: u64) -> admin::ConsoleLink { admin::ConsoleLink { url, user, valid_s } }
fn admin_ConsoleLink_traits() where admin::ConsoleLink: Clone + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_CreateAccountKey() -> admin::CreateAccountKey { admin::CreateAccountKey }
fn admin_CreateAccountKey_traits() where admin::CreateAccountKey: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NewAccountKey, Response = admin::S3Key> {}
fn admin_CreateKeyspace() -> admin::CreateKeyspace { admin::CreateKeyspace }
fn admin_CreateKeyspace_traits() where admin::CreateKeyspace: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NewKeyspace, Response = admin::KeyspaceInfo> {}
fn admin_CreateS3Key() -> admin::CreateS3Key { admin::CreateS3Key }
fn admin_CreateS3Key_traits() where admin::CreateS3Key: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NewS3Key, Response = admin::S3Key> {}
fn admin_CreateUserKey() -> admin::CreateUserKey { admin::CreateUserKey }
fn admin_CreateUserKey_traits() where admin::CreateUserKey: Send + Sync + Unpin + onefold_transport::Method<Request = (String, admin::NewS3Key), Response = admin::S3Key> {}
fn admin_DeleteKeyspace() -> admin::DeleteKeyspace { admin::DeleteKeyspace }
fn admin_DeleteKeyspace_traits() where admin::DeleteKeyspace: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_DeployService() -> admin::DeployService { admin::DeployService }
fn admin_DeployService_traits() where admin::DeployService: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NewService, Response = admin::ServiceInfo> {}
fn admin_DrainNode() -> admin::DrainNode { admin::DrainNode }
fn admin_DrainNode_traits() where admin::DrainNode: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NodeDrain, Response = ()> {}
fn admin_Epoch(_0: u64) -> admin::Epoch { admin::Epoch(_0) }
const fn admin_Epoch_next(a: admin::Epoch) -> admin::Epoch { admin::Epoch::next(a) }
const fn admin_Epoch_before(a: admin::Epoch) -> admin::Epoch { admin::Epoch::before(a) }
fn admin_Epoch_traits() where admin::Epoch: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_FindKeyspace() -> admin::FindKeyspace { admin::FindKeyspace }
fn admin_FindKeyspace_traits() where admin::FindKeyspace: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = types::GroupId> {}
fn admin_FinishUpgrade() -> admin::FinishUpgrade { admin::FinishUpgrade }
fn admin_FinishUpgrade_traits() where admin::FinishUpgrade: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::Upgrade> {}
fn admin_GetBackupSchedule() -> admin::GetBackupSchedule { admin::GetBackupSchedule }
fn admin_GetBackupSchedule_traits() where admin::GetBackupSchedule: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Option<admin::BackupSchedule>> {}
fn admin_GetClusterStatus() -> admin::GetClusterStatus { admin::GetClusterStatus }
fn admin_GetClusterStatus_traits() where admin::GetClusterStatus: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::ClusterStatus> {}
fn admin_GetKeyspaceUsage() -> admin::GetKeyspaceUsage { admin::GetKeyspaceUsage }
fn admin_GetKeyspaceUsage_traits() where admin::GetKeyspaceUsage: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::KeyspaceUsage>> {}
fn admin_GetLevel() -> admin::GetLevel { admin::GetLevel }
fn admin_GetLevel_traits() where admin::GetLevel: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = u32> {}
fn admin_GetMembers() -> admin::GetMembers { admin::GetMembers }
fn admin_GetMembers_traits() where admin::GetMembers: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::Members> {}
fn admin_GetNodeStatus() -> admin::GetNodeStatus { admin::GetNodeStatus }
fn admin_GetNodeStatus_traits() where admin::GetNodeStatus: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::NodeStatus> {}
fn admin_GetServiceLog() -> admin::GetServiceLog { admin::GetServiceLog }
fn admin_GetServiceLog_traits() where admin::GetServiceLog: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = Vec<admin::ServiceLine>> {}
fn admin_GetUpgrade() -> admin::GetUpgrade { admin::GetUpgrade }
fn admin_GetUpgrade_traits() where admin::GetUpgrade: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::Upgrade> {}
fn admin_Grant(kind: admin::Kind, names: String, access: admin::Access) -> admin::Grant { admin::Grant { kind, names, access } }
fn admin_Grant_new(a: admin::Access, b: admin::Kind, c: &str) -> admin::Grant { admin::Grant::new(a, b, c) }
fn admin_Grant_gives(a: &admin::Grant, b: admin::Access, c: admin::Kind, d: &str) -> bool { admin::Grant::gives(a, b, c, d) }
fn admin_Grant_traits() where admin::Grant: Clone + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + TryFrom<String, Error = onefold_node_core::grants::NoGrant> + Unpin + std::str::FromStr<Err = onefold_node_core::grants::NoGrant>, String: From<admin::Grant> {}
fn admin_GroupMembers(voters: std::collections::BTreeSet<types::NodeId>, outgoing: std::collections::BTreeSet<types::NodeId>, learners: std::collections::BTreeSet<types::NodeId>, joining: std::collections::BTreeSet<types::NodeId>) -> admin::GroupMembers { admin::GroupMembers { voters, outgoing, learners, joining } }
fn admin_GroupMembers_contains(a: &admin::GroupMembers, b: types::NodeId) -> bool { admin::GroupMembers::contains(a, b) }
fn admin_GroupMembers_traits() where admin::GroupMembers: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_GroupReport(group: types::GroupId, role: admin::Role, term: types::Term, leader: Option<types::NodeId>, commit: types::LogIndex, applied: types::LogIndex, members: admin::GroupMembers, is_state_lost: bool) -> admin::GroupReport { admin::GroupReport { group, role, term, leader, commit, applied, members, is_state_lost } }
fn admin_GroupReport_traits() where admin::GroupReport: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_GroupSeat(group: types::GroupId, seat: admin::Seat, leads: bool, lag: Option<u64>) -> admin::GroupSeat { admin::GroupSeat { group, seat, leads, lag } }
fn admin_GroupSeat_traits() where admin::GroupSeat: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_History(it: admin::History) { use admin::History as Enum; match &it { Enum::All => {} Enum::Seconds(_0) => { is::<u64>(_0); } Enum::Revisions(_0) => { is::<u64>(_0); } } }
fn admin_History_traits() where admin::History: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Holder(it: admin::Holder) { use admin::Holder as Enum; match &it { Enum::User(_0) => { is::<String>(_0); } Enum::Group(_0) => { is::<String>(_0); } } }
fn admin_Holder_traits() where admin::Holder: Clone + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_HolderInfo(holder: admin::Holder, role: Option<client::Role>, rights: admin::Rights, memberships: Vec<String>, access_keys: Vec<String>) -> admin::HolderInfo { admin::HolderInfo { holder, role, rights, memberships, access_keys } }
fn admin_HolderInfo_traits() where admin::HolderInfo: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_Invitation(cluster: types::ClusterId, node: types::NodeId, join: Vec<String>) -> admin::Invitation { admin::Invitation { cluster, node, join } }
fn admin_Invitation_traits() where admin::Invitation: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_InviteNode() -> admin::InviteNode { admin::InviteNode }
fn admin_InviteNode_traits() where admin::InviteNode: Send + Sync + Unpin + onefold_transport::Method<Request = Duration, Response = String> {}
fn admin_KeyspaceEndpoint(node: types::NodeId, address: String, problem: Option<String>) -> admin::KeyspaceEndpoint { admin::KeyspaceEndpoint { node, address, problem } }
fn admin_KeyspaceEndpoint_traits() where admin::KeyspaceEndpoint: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_KeyspaceInfo(name: String, state: admin::KeyspaceState, group: types::GroupId, port: Option<u16>, members: std::collections::BTreeSet<types::NodeId>, leader: Option<types::NodeId>, endpoints: Vec<admin::KeyspaceEndpoint>, unready: std::collections::BTreeSet<types::NodeId>, limits: admin::KeyspaceLimits, usage: Option<admin::KeyspaceUsage>) -> admin::KeyspaceInfo { admin::KeyspaceInfo { name, state, group, port, members, leader, endpoints, unready, limits, usage } }
fn admin_KeyspaceInfo_addresses<'s>(a: &'s admin::KeyspaceInfo) -> impl Iterator<Item = &'s str> { admin::KeyspaceInfo::addresses(a) }
fn admin_KeyspaceInfo_traits() where admin::KeyspaceInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_KeyspaceLimits(quota_bytes: Option<u64>, history: Option<admin::History>) -> admin::KeyspaceLimits { admin::KeyspaceLimits { quota_bytes, history } }
fn admin_KeyspaceLimits_traits() where admin::KeyspaceLimits: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_KeyspaceState(it: admin::KeyspaceState) { use admin::KeyspaceState as Enum; match &it { Enum::Creating => {} Enum::Active => {} Enum::Deleting => {} } }
const fn admin_KeyspaceState_name(a: admin::KeyspaceState) -> &'static str { admin::KeyspaceState::name(a) }
fn admin_KeyspaceState_traits() where admin::KeyspaceState: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_KeyspaceUsage(group: types::GroupId, keys: u64, revision: u64, compacted: u64, live_bytes: u64, history_bytes: u64, quota_bytes: u64, is_full: bool, watchers: u64, leases: u64) -> admin::KeyspaceUsage { admin::KeyspaceUsage { group, keys, revision, compacted, live_bytes, history_bytes, quota_bytes, is_full, watchers, leases } }
fn admin_KeyspaceUsage_traits() where admin::KeyspaceUsage: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Kind(it: admin::Kind) { use admin::Kind as Enum; match &it { Enum::Keyspace => {} Enum::Bucket => {} Enum::Service => {} } }
fn admin_Kind_traits() where admin::Kind: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {}
const admin_LEVEL: u32 = admin::LEVEL;
fn admin_LimitsChange(name: String, quota_bytes: Option<Option<u64>>, history: Option<Option<admin::History>>) -> admin::LimitsChange { admin::LimitsChange { name, quota_bytes, history } }
fn admin_LimitsChange_traits() where admin::LimitsChange: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ListKeyspaces() -> admin::ListKeyspaces { admin::ListKeyspaces }
fn admin_ListKeyspaces_traits() where admin::ListKeyspaces: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::KeyspaceInfo>> {}
fn admin_ListNodes() -> admin::ListNodes { admin::ListNodes }
fn admin_ListNodes_traits() where admin::ListNodes: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::NodeInfo>> {}
fn admin_ListRights() -> admin::ListRights { admin::ListRights }
fn admin_ListRights_traits() where admin::ListRights: Send + Sync + Unpin + onefold_transport::Method<Request = Option<admin::Holder>, Response = Vec<admin::HolderInfo>> {}
fn admin_ListS3Accounts() -> admin::ListS3Accounts { admin::ListS3Accounts }
fn admin_ListS3Accounts_traits() where admin::ListS3Accounts: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::S3Account>> {}
fn admin_ListS3Keys() -> admin::ListS3Keys { admin::ListS3Keys }
fn admin_ListS3Keys_traits() where admin::ListS3Keys: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::S3KeyName>> {}
fn admin_ListServices() -> admin::ListServices { admin::ListServices }
fn admin_ListServices_traits() where admin::ListServices: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::ServiceInfo>> {}
fn admin_ListUsers() -> admin::ListUsers { admin::ListUsers }
fn admin_ListUsers_traits() where admin::ListUsers: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = Vec<admin::User>> {}
fn admin_Members(cluster: types::ClusterId, addresses: Vec<String>) -> admin::Members { admin::Members { cluster, addresses } }
fn admin_Members_traits() where admin::Members: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Mode(it: admin::Mode) { use admin::Mode as Enum; match &it { Enum::Pair => {} Enum::Durable => {} } }
fn admin_Mode_traits() where admin::Mode: Clone + Copy + Debug + Default + DeserializeOwned + Eq + Hash + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ModuleId(_0: [u8; 32]) -> admin::ModuleId { admin::ModuleId(_0) }
fn admin_ModuleId_traits() where admin::ModuleId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_MoveService() -> admin::MoveService { admin::MoveService }
fn admin_MoveService_traits() where admin::MoveService: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = admin::ServiceInfo> {}
fn admin_NewAccountKey(account: String, key: admin::NewS3Key) -> admin::NewAccountKey { admin::NewAccountKey { account, key } }
fn admin_NewAccountKey_traits() where admin::NewAccountKey: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NewKeyspace(name: String, port: Option<u16>, limits: admin::KeyspaceLimits) -> admin::NewKeyspace { admin::NewKeyspace { name, port, limits } }
fn admin_NewKeyspace_traits() where admin::NewKeyspace: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NewNode(address: String, replaces: Option<types::NodeId>) -> admin::NewNode { admin::NewNode { address, replaces } }
fn admin_NewNode_traits() where admin::NewNode: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NewS3Key(access_key: Option<String>, secret_key: Option<String>, loopback_only: bool, policy: Option<String>) -> admin::NewS3Key { admin::NewS3Key { access_key, secret_key, loopback_only, policy } }
fn admin_NewS3Key_traits() where admin::NewS3Key: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NewService(name: String, port: u16, mode: admin::Mode, protocol: admin::Protocol, memory_bytes_max: Option<u64>, token: u64) -> admin::NewService { admin::NewService { name, port, mode, protocol, memory_bytes_max, token } }
fn admin_NewService_traits() where admin::NewService: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NodeDrain(node: types::NodeId, undo: bool) -> admin::NodeDrain { admin::NodeDrain { node, undo } }
fn admin_NodeDrain_traits() where admin::NodeDrain: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NodeInfo(node: types::NodeId, address: String, state: admin::NodeState, replaces: Option<types::NodeId>, location: types::Location, up: bool, groups: Vec<admin::GroupSeat>, chunks_left: Option<u64>) -> admin::NodeInfo { admin::NodeInfo { node, address, state, replaces, location, up, groups, chunks_left } }
fn admin_NodeInfo_leads(a: &admin::NodeInfo) -> usize { admin::NodeInfo::leads(a) }
fn admin_NodeInfo_traits() where admin::NodeInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NodeRemoval(node: types::NodeId, force: bool) -> admin::NodeRemoval { admin::NodeRemoval { node, force } }
fn admin_NodeRemoval_traits() where admin::NodeRemoval: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NodeReport(node: types::NodeId, address: String, status: Option<admin::NodeStatus>, error: Option<String>) -> admin::NodeReport { admin::NodeReport { node, address, status, error } }
fn admin_NodeReport_traits() where admin::NodeReport: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_NodeState(it: admin::NodeState) { use admin::NodeState as Enum; match &it { Enum::Invited => {} Enum::Joining => {} Enum::Active => {} Enum::Draining => {} Enum::Removing => {} Enum::Removed => {} } }
const fn admin_NodeState_is_member(a: admin::NodeState) -> bool { admin::NodeState::is_member(a) }
const fn admin_NodeState_is_staying(a: admin::NodeState) -> bool { admin::NodeState::is_staying(a) }
const fn admin_NodeState_name(a: admin::NodeState) -> &'static str { admin::NodeState::name(a) }
fn admin_NodeState_traits() where admin::NodeState: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_NodeStatus(node: types::NodeId, version: String, uptime_s: u64, etcd: String, s3: String, http: String, groups: Vec<admin::GroupReport>, client_ports: Vec<admin::ClientPort>, serving: std::collections::BTreeSet<types::GroupId>, held: std::collections::BTreeSet<types::GroupId>, log_bytes: u64, log_writing_s: u64, table_bytes: u64) -> admin::NodeStatus { admin::NodeStatus { node, version, uptime_s, etcd, s3, http, groups, client_ports, serving, held, log_bytes, log_writing_s, table_bytes } }
fn admin_NodeStatus_traits() where admin::NodeStatus: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_OpenConsole() -> admin::OpenConsole { admin::OpenConsole }
fn admin_OpenConsole_traits() where admin::OpenConsole: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::ConsoleLink> {}
fn admin_Position(_0: u64) -> admin::Position { admin::Position(_0) }
const admin_Position_ZERO: admin::Position = admin::Position::ZERO;
const fn admin_Position_next(a: admin::Position) -> admin::Position { admin::Position::next(a) }
fn admin_Position_traits() where admin::Position: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_Protocol(it: admin::Protocol) { use admin::Protocol as Enum; match &it { Enum::Any => {} Enum::Http => {} Enum::Tcp => {} } }
fn admin_Protocol_traits() where admin::Protocol: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Redeem() -> admin::Redeem { admin::Redeem }
fn admin_Redeem_traits() where admin::Redeem: Send + Sync + Unpin + onefold_transport::Method<Request = admin::Claim, Response = String> {}
fn admin_RemoveBackupSchedule() -> admin::RemoveBackupSchedule { admin::RemoveBackupSchedule }
fn admin_RemoveBackupSchedule_traits() where admin::RemoveBackupSchedule: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = bool> {}
fn admin_RemoveGroup() -> admin::RemoveGroup { admin::RemoveGroup }
fn admin_RemoveGroup_traits() where admin::RemoveGroup: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = bool> {}
fn admin_RemoveNode() -> admin::RemoveNode { admin::RemoveNode }
fn admin_RemoveNode_traits() where admin::RemoveNode: Send + Sync + Unpin + onefold_transport::Method<Request = admin::NodeRemoval, Response = ()> {}
fn admin_RemoveS3Key() -> admin::RemoveS3Key { admin::RemoveS3Key }
fn admin_RemoveS3Key_traits() where admin::RemoveS3Key: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = bool> {}
fn admin_RemoveService() -> admin::RemoveService { admin::RemoveService }
fn admin_RemoveService_traits() where admin::RemoveService: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = ()> {}
fn admin_RemoveUser() -> admin::RemoveUser { admin::RemoveUser }
fn admin_RemoveUser_traits() where admin::RemoveUser: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = bool> {}
fn admin_Retention(last: u32, daily: u32, weekly: u32, monthly: u32) -> admin::Retention { admin::Retention { last, daily, weekly, monthly } }
fn admin_Retention_traits() where admin::Retention: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Rights(grants: std::collections::BTreeSet<admin::Grant>, policy: Option<String>) -> admin::Rights { admin::Rights { grants, policy } }
fn admin_Rights_traits() where admin::Rights: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_RightsChange(it: admin::RightsChange) { use admin::RightsChange as Enum; match &it { Enum::Grant(_0) => { is::<Vec<admin::Grant>>(_0); } Enum::Revoke(_0) => { is::<Vec<admin::Grant>>(_0); } Enum::Policy(_0) => { is::<Option<String>>(_0); } Enum::Join(_0) => { is::<Vec<String>>(_0); } Enum::Leave(_0) => { is::<Vec<String>>(_0); } } }
fn admin_RightsChange_traits() where admin::RightsChange: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_Role(it: admin::Role) { use admin::Role as Enum; match &it { Enum::Leader => {} Enum::Follower => {} Enum::Candidate => {} } }
fn admin_Role_traits() where admin::Role: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_S3Account(name: String, canonical_id: String, access_keys: Vec<String>) -> admin::S3Account { admin::S3Account { name, canonical_id, access_keys } }
fn admin_S3Account_traits() where admin::S3Account: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_S3Key(access_key: String, secret_key: String, loopback_only: bool, policy: Option<String>) -> admin::S3Key { admin::S3Key { access_key, secret_key, loopback_only, policy } }
fn admin_S3Key_traits() where admin::S3Key: Clone + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_S3KeyName(access_key: String, loopback_only: bool, policy: Option<String>) -> admin::S3KeyName { admin::S3KeyName { access_key, loopback_only, policy } }
fn admin_S3KeyName_traits() where admin::S3KeyName: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_S3Target(bucket: String, prefix: String, endpoint: Option<String>, region: String, access_key: String, secret_key: admin::Secret, session_token: Option<admin::Secret>, authorities: Option<String>) -> admin::S3Target { admin::S3Target { bucket, prefix, endpoint, region, access_key, secret_key, session_token, authorities } }
fn admin_S3Target_traits() where admin::S3Target: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ScrubFiles() -> admin::ScrubFiles { admin::ScrubFiles }
fn admin_ScrubFiles_traits() where admin::ScrubFiles: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = std::collections::BTreeMap<types::NodeId, types::Timestamp>> {}
fn admin_Seat(it: admin::Seat) { use admin::Seat as Enum; match &it { Enum::Voter => {} Enum::Joining => {} Enum::Learner => {} } }
fn admin_Seat_traits() where admin::Seat: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_Secret(_0: String) -> admin::Secret { admin::Secret(_0) }
fn admin_Secret_traits() where admin::Secret: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceEndpoint(node: types::NodeId, address: String, problem: Option<String>) -> admin::ServiceEndpoint { admin::ServiceEndpoint { node, address, problem } }
fn admin_ServiceEndpoint_traits() where admin::ServiceEndpoint: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceInfo(name: String, state: admin::ServiceState, mode: admin::Mode, port: u16, protocol: admin::Protocol, module: admin::ModuleId, deployed: types::Timestamp, epoch: admin::Epoch, primary: types::NodeId, backup: Option<types::NodeId>, endpoints: Vec<admin::ServiceEndpoint>, running: Option<admin::ServiceReport>, problem: Option<String>) -> admin::ServiceInfo { admin::ServiceInfo { name, state, mode, port, protocol, module, deployed, epoch, primary, backup, endpoints, running, problem } }
fn admin_ServiceInfo_traits() where admin::ServiceInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceLine(time: types::Timestamp, text: String) -> admin::ServiceLine { admin::ServiceLine { time, text } }
fn admin_ServiceLine_traits() where admin::ServiceLine: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceReport(position: admin::Position, lag_bytes: u64, memory_bytes: u64, connections: u64, faults: u64, fail_overs: u64, snapshot: Option<types::Timestamp>) -> admin::ServiceReport { admin::ServiceReport { position, lag_bytes, memory_bytes, connections, faults, fail_overs, snapshot } }
fn admin_ServiceReport_traits() where admin::ServiceReport: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_ServiceState(it: admin::ServiceState) { use admin::ServiceState as Enum; match &it { Enum::Starting => {} Enum::Protected => {} Enum::Alone => {} Enum::Unavailable => {} } }
const fn admin_ServiceState_name(a: admin::ServiceState) -> &'static str { admin::ServiceState::name(a) }
fn admin_ServiceState_traits() where admin::ServiceState: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_SetBackupSchedule() -> admin::SetBackupSchedule { admin::SetBackupSchedule }
fn admin_SetBackupSchedule_traits() where admin::SetBackupSchedule: Send + Sync + Unpin + onefold_transport::Method<Request = admin::BackupPlan, Response = ()> {}
fn admin_SetKeyspace() -> admin::SetKeyspace { admin::SetKeyspace }
fn admin_SetKeyspace_traits() where admin::SetKeyspace: Send + Sync + Unpin + onefold_transport::Method<Request = admin::LimitsChange, Response = ()> {}
fn admin_SetObjectOwnership() -> admin::SetObjectOwnership { admin::SetObjectOwnership }
fn admin_SetObjectOwnership_traits() where admin::SetObjectOwnership: Send + Sync + Unpin + onefold_transport::Method<Request = Option<String>, Response = String> {}
const admin_TOKEN_LIFETIME_MAX: Duration = admin::TOKEN_LIFETIME_MAX;
fn admin_Upgrade(level: u32, nodes: std::collections::BTreeMap<types::NodeId, Option<u32>>) -> admin::Upgrade { admin::Upgrade { level, nodes } }
fn admin_Upgrade_traits() where admin::Upgrade: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_UpgradeService() -> admin::UpgradeService { admin::UpgradeService }
fn admin_UpgradeService_traits() where admin::UpgradeService: Send + Sync + Unpin + onefold_transport::Method<Request = String, Response = admin::ServiceInfo> {}
fn admin_User(name: String, role: client::Role) -> admin::User { admin::User { name, role } }
fn admin_User_traits() where admin::User: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Certificate(left_s: u64, own_lifetime_s: u64) -> admin::doctor::Certificate { admin::doctor::Certificate { left_s, own_lifetime_s } }
fn admin_doctor_Certificate_traits() where admin::doctor::Certificate: Clone + Copy + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Check(it: admin::doctor::Check) { use admin::doctor::Check as Enum; match &it { Enum::Nodes => {} Enum::Leaders => {} Enum::Replicas => {} Enum::Space => {} Enum::Disk => {} Enum::Clock => {} Enum::OpenFiles => {} Enum::Ports => {} Enum::Versions => {} Enum::Certificates => {} Enum::Services => {} Enum::Backups => {} Enum::Writes => {} _ => {} } }
const admin_doctor_Check_ALL: &[admin::doctor::Check] = admin::doctor::Check::ALL;
const fn admin_doctor_Check_name(a: admin::doctor::Check) -> &'static str { admin::doctor::Check::name(a) }
fn admin_doctor_Check_traits() where admin::doctor::Check: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_doctor_ClosedPort(node: types::NodeId, purpose: String, address: String, reason: String) -> admin::doctor::ClosedPort { admin::doctor::ClosedPort { node, purpose, address, reason } }
fn admin_doctor_ClosedPort_traits() where admin::doctor::ClosedPort: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Disk(size_bytes: u64, free_bytes: u64) -> admin::doctor::Disk { admin::doctor::Disk { size_bytes, free_bytes } }
fn admin_doctor_Disk_traits() where admin::doctor::Disk: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Dossier(settings: std::collections::BTreeMap<String, String>, metrics: String, log: String) -> admin::doctor::Dossier { admin::doctor::Dossier { settings, metrics, log } }
fn admin_doctor_Dossier_traits() where admin::doctor::Dossier: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Examined(health: admin::doctor::Health, asked_ms: u64, answered_ms: u64) -> admin::doctor::Examined { admin::doctor::Examined { health, asked_ms, answered_ms } }
fn admin_doctor_Examined_traits() where admin::doctor::Examined: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Facts(status: admin::ClusterStatus, members: Vec<admin::NodeInfo>, health: std::collections::BTreeMap<types::NodeId, admin::doctor::Examined>, services: Vec<admin::ServiceInfo>, backups: Option<admin::BackupSchedule>, refusal: Option<String>, buckets_being_restored: Vec<String>, standby: Option<(Duration, Option<String>)>, level: Option<u32>, visitor: Option<admin::doctor::Visitor>) -> admin::doctor::Facts { admin::doctor::Facts { status, members, health, services, backups, refusal, buckets_being_restored, standby, level, visitor } }
fn admin_doctor_Facts_traits() where admin::doctor::Facts: Clone + Debug + DeserializeOwned + From<admin::ClusterStatus> + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Finding(severity: admin::doctor::Severity, check: admin::doctor::Check, node: Option<types::NodeId>, problem: String, remedy: String) -> admin::doctor::Finding { admin::doctor::Finding { severity, check, node, problem, remedy } }
fn admin_doctor_Finding_new(a: admin::doctor::Severity, b: admin::doctor::Check, c: String, d: &str) -> admin::doctor::Finding { admin::doctor::Finding::new(a, b, c, d) }
fn admin_doctor_Finding_traits() where admin::doctor::Finding: Clone + Debug + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_doctor_GetDossier() -> admin::doctor::GetDossier { admin::doctor::GetDossier }
fn admin_doctor_GetDossier_traits() where admin::doctor::GetDossier: Send + Sync + Unpin + onefold_transport::Method<Request = types::NodeId, Response = admin::doctor::Dossier> {}
fn admin_doctor_GetFacts() -> admin::doctor::GetFacts { admin::doctor::GetFacts }
fn admin_doctor_GetFacts_traits() where admin::doctor::GetFacts: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::doctor::Facts> {}
fn admin_doctor_GetHealth() -> admin::doctor::GetHealth { admin::doctor::GetHealth }
fn admin_doctor_GetHealth_traits() where admin::doctor::GetHealth: Send + Sync + Unpin + onefold_transport::Method<Request = (), Response = admin::doctor::Health> {}
fn admin_doctor_Health(clock_ms: u64, level: u32, machine: admin::doctor::Machine, certificate: Option<admin::doctor::Certificate>, unheard: std::collections::BTreeSet<types::NodeId>, replicas_damaged: u64, keyspaces: Vec<admin::KeyspaceUsage>, keyspaces_closed: Vec<types::GroupId>) -> admin::doctor::Health { admin::doctor::Health { clock_ms, level, machine, certificate, unheard, replicas_damaged, keyspaces, keyspaces_closed } }
fn admin_doctor_Health_traits() where admin::doctor::Health: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Machine(disk: Option<admin::doctor::Disk>, filled: Option<(u64, Duration)>, syncs: admin::doctor::Syncs, open_files: admin::doctor::OpenFiles) -> admin::doctor::Machine { admin::doctor::Machine { disk, filled, syncs, open_files } }
fn admin_doctor_Machine_traits() where admin::doctor::Machine: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
const admin_doctor_OPEN_FILES_SCARCE: usize = admin::doctor::OPEN_FILES_SCARCE;
const admin_doctor_OPEN_FILES_WANTED: usize = admin::doctor::OPEN_FILES_WANTED;
fn admin_doctor_OpenFiles(open: u64, limit: Option<u64>) -> admin::doctor::OpenFiles { admin::doctor::OpenFiles { open, limit } }
fn admin_doctor_OpenFiles_traits() where admin::doctor::OpenFiles: Clone + Copy + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
const admin_doctor_SLOW_SYNC: Duration = admin::doctor::SLOW_SYNC;
fn admin_doctor_Severity(it: admin::doctor::Severity) { use admin::doctor::Severity as Enum; match &it { Enum::Note => {} Enum::Warning => {} Enum::Failure => {} } }
const fn admin_doctor_Severity_name(a: admin::doctor::Severity) -> &'static str { admin::doctor::Severity::name(a) }
fn admin_doctor_Severity_traits() where admin::doctor::Severity: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Syncs(count: u64, slow: u64, time: Duration) -> admin::doctor::Syncs { admin::doctor::Syncs { count, slow, time } }
fn admin_doctor_Syncs_since(a: admin::doctor::Syncs, b: admin::doctor::Syncs) -> admin::doctor::Syncs { admin::doctor::Syncs::since(a, b) }
fn admin_doctor_Syncs_mean_ms(a: admin::doctor::Syncs) -> f64 { admin::doctor::Syncs::mean_ms(a) }
fn admin_doctor_Syncs_traits() where admin::doctor::Syncs: Clone + Copy + Debug + Default + DeserializeOwned + Eq + From<types::DurationCounts> + PartialEq + Send + Serialize + Sync + Unpin {}
fn admin_doctor_Visitor(login_left_s: Option<u64>, closed_ports: Vec<admin::doctor::ClosedPort>) -> admin::doctor::Visitor { admin::doctor::Visitor { login_left_s, closed_ports } }
fn admin_doctor_Visitor_traits() where admin::doctor::Visitor: Clone + Debug + Default + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn admin_doctor_judge(a: &admin::doctor::Facts) -> Vec<admin::doctor::Finding> { admin::doctor::judge(a) }
fn admin_doctor_judge_machine(a: &str, b: &admin::doctor::Machine) -> Vec<admin::doctor::Finding> { admin::doctor::judge_machine(a, b) }
fn admin_doctor_judge_status(a: &admin::ClusterStatus) -> Vec<admin::doctor::Finding> { admin::doctor::judge_status(a) }
fn admin_group_name(a: types::GroupId) -> String { admin::group_name(a) }
async fn admin_redeem(a: &onefold_tls::Token, b: admin::Claimant) -> Result<String, client::CallError> { sendable(admin::redeem(a, b)).await }
fn admin_words_bytes(a: u64) -> String { admin::words::bytes(a) }
fn admin_words_duration(a: u64) -> String { admin::words::duration(a) }
fn client_CallError(it: client::CallError) { use client::CallError as Enum; match &it { Enum::Unreachable { address, source } => { is::<String>(address); is::<std::io::Error>(source); } Enum::Disconnected { address, method, reason, unsent } => { is::<String>(address); is::<&'static str>(method); is::<String>(reason); is::<bool>(unsent); } Enum::TimedOut { address, method, timeout, unsent } => { is::<String>(address); is::<&'static str>(method); is::<Duration>(timeout); is::<bool>(unsent); } Enum::Refused { address, reason } => { is::<String>(address); is::<onefold_transport::Refusal>(reason); } Enum::Overloaded { address, method } => { is::<String>(address); is::<&'static str>(method); } Enum::Remote(_0) => { is::<onefold_transport::RemoteError>(_0); } Enum::Protocol { address, method, reason, unsent } => { is::<String>(address); is::<&'static str>(method); is::<String>(reason); is::<bool>(unsent); } } }
fn client_CallError_is_unsent(a: &client::CallError) -> bool { client::CallError::is_unsent(a) }
fn client_CallError_remote_code(a: &client::CallError) -> Option<client::RemoteCode> { client::CallError::remote_code(a) }
fn client_CallError_traits() where client::CallError: Debug + Display + From<onefold_transport::RemoteError> + Send + Sync + Unpin + std::error::Error {}
async fn client_Client_facts(a: &client::Client) -> Result<admin::doctor::Facts, client::ClientError> { sendable(client::Client::facts(a)).await }
async fn client_Client_dossier(a: &client::Client, b: types::NodeId) -> Result<admin::doctor::Dossier, client::ClientError> { sendable(client::Client::dossier(a, b)).await }
fn client_Client_new(a: Vec<String>) -> Result<client::Client, client::ClientError> { client::Client::new(a) }
fn client_Client_of_cluster(a: types::ClusterId, b: Vec<String>) -> Result<client::Client, client::ClientError> { client::Client::of_cluster(a, b) }
fn client_Client_with_login(a: &client::Client, b: &client::Login) -> Result<client::Client, client::TlsError> { client::Client::with_login(a, b) }
fn client_Client_keys<'s>(a: &'s client::Client) -> Option<&'s onefold_tls::Keys> { client::Client::keys(a) }
fn client_Client_at(a: &client::Client, b: Option<types::ClusterId>, c: Vec<String>) -> Result<client::Client, client::ClientError> { client::Client::at(a, b, c) }
async fn client_Client_connect(a: Vec<String>) -> Result<client::Client, client::ClientError> { sendable(client::Client::connect(a)).await }
fn client_Client_among(a: &client::Client, b: &admin::Members) -> Result<client::Client, client::ClientError> { client::Client::among(a, b) }
fn client_Client_addresses<'s>(a: &'s client::Client) -> &'s [String] { client::Client::addresses(a) }
fn client_Client_any_node<'s>(a: &'s client::Client) -> &'s onefold_transport::AnyNode { client::Client::any_node(a) }
fn client_Client_kv(a: &client::Client) -> Arc<dyn kv::Kv> { client::Client::kv(a) }
async fn client_Client_keyspace(a: &client::Client, b: &str) -> Result<Arc<dyn kv::Kv>, client::ClientError> { sendable(client::Client::keyspace(a, b)).await }
fn client_Client_files(a: &client::Client) -> Arc<dyn files::NativeFiles> { client::Client::files(a) }
fn client_Client_mapreduce(a: &client::Client) -> Arc<dyn mapreduce::MapReduce> { client::Client::mapreduce(a) }
async fn client_Client_status(a: &client::Client) -> Result<admin::ClusterStatus, client::ClientError> { sendable(client::Client::status(a)).await }
async fn client_Client_node_status(a: &client::Client) -> Result<admin::NodeStatus, client::ClientError> { sendable(client::Client::node_status(a)).await }
async fn client_Client_members(a: &client::Client) -> Result<admin::Members, client::ClientError> { sendable(client::Client::members(a)).await }
async fn client_Client_nodes(a: &client::Client) -> Result<Vec<admin::NodeInfo>, client::ClientError> { sendable(client::Client::nodes(a)).await }
async fn client_Client_add_node(a: &client::Client, b: admin::NewNode) -> Result<admin::Invitation, client::ClientError> { sendable(client::Client::add_node(a, b)).await }
async fn client_Client_invite_node(a: &client::Client, b: Duration) -> Result<String, client::ClientError> { sendable(client::Client::invite_node(a, b)).await }
async fn client_Client_add_user(a: &client::Client, b: admin::User, c: Duration) -> Result<String, client::ClientError> { sendable(client::Client::add_user(a, b, c)).await }
async fn client_Client_users(a: &client::Client) -> Result<Vec<admin::User>, client::ClientError> { sendable(client::Client::users(a)).await }
async fn client_Client_remove_user(a: &client::Client, b: &str) -> Result<bool, client::ClientError> { sendable(client::Client::remove_user(a, b)).await }
async fn client_Client_change_rights(a: &client::Client, b: admin::Holder, c: admin::RightsChange) -> Result<(), client::ClientError> { sendable(client::Client::change_rights(a, b, c)).await }
async fn client_Client_rights(a: &client::Client) -> Result<Vec<admin::HolderInfo>, client::ClientError> { sendable(client::Client::rights(a)).await }
async fn client_Client_remove_group(a: &client::Client, b: &str) -> Result<bool, client::ClientError> { sendable(client::Client::remove_group(a, b)).await }
async fn client_Client_create_user_key(a: &client::Client, b: &str, c: admin::NewS3Key) -> Result<admin::S3Key, client::ClientError> { sendable(client::Client::create_user_key(a, b, c)).await }
async fn client_Client_upgrade(a: &client::Client) -> Result<admin::Upgrade, client::ClientError> { sendable(client::Client::upgrade(a)).await }
async fn client_Client_finish_upgrade(a: &client::Client) -> Result<admin::Upgrade, client::ClientError> { sendable(client::Client::finish_upgrade(a)).await }
async fn client_Client_backup_schedule(a: &client::Client) -> Result<Option<admin::BackupSchedule>, client::ClientError> { sendable(client::Client::backup_schedule(a)).await }
async fn client_Client_set_backup_schedule(a: &client::Client, b: admin::BackupPlan) -> Result<(), client::ClientError> { sendable(client::Client::set_backup_schedule(a, b)).await }
async fn client_Client_remove_backup_schedule(a: &client::Client) -> Result<bool, client::ClientError> { sendable(client::Client::remove_backup_schedule(a)).await }
async fn client_Client_remove_node(a: &client::Client, b: admin::NodeRemoval) -> Result<(), client::ClientError> { sendable(client::Client::remove_node(a, b)).await }
async fn client_Client_drain_node(a: &client::Client, b: admin::NodeDrain) -> Result<(), client::ClientError> { sendable(client::Client::drain_node(a, b)).await }
async fn client_Client_keyspaces(a: &client::Client) -> Result<Vec<admin::KeyspaceInfo>, client::ClientError> { sendable(client::Client::keyspaces(a)).await }
async fn client_Client_create_keyspace(a: &client::Client, b: admin::NewKeyspace) -> Result<admin::KeyspaceInfo, client::ClientError> { sendable(client::Client::create_keyspace(a, b)).await }
async fn client_Client_set_keyspace(a: &client::Client, b: admin::LimitsChange) -> Result<(), client::ClientError> { sendable(client::Client::set_keyspace(a, b)).await }
async fn client_Client_delete_keyspace(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::delete_keyspace(a, b)).await }
async fn client_Client_scrub_files(a: &client::Client) -> Result<std::collections::BTreeMap<types::NodeId, types::Timestamp>, client::ClientError> { sendable(client::Client::scrub_files(a)).await }
async fn client_Client_create_s3_key(a: &client::Client, b: admin::NewS3Key) -> Result<admin::S3Key, client::ClientError> { sendable(client::Client::create_s3_key(a, b)).await }
async fn client_Client_create_account_key(a: &client::Client, b: admin::NewAccountKey) -> Result<admin::S3Key, client::ClientError> { sendable(client::Client::create_account_key(a, b)).await }
async fn client_Client_s3_accounts(a: &client::Client) -> Result<Vec<admin::S3Account>, client::ClientError> { sendable(client::Client::s3_accounts(a)).await }
async fn client_Client_object_ownership(a: &client::Client, b: Option<String>) -> Result<String, client::ClientError> { sendable(client::Client::object_ownership(a, b)).await }
async fn client_Client_s3_keys(a: &client::Client) -> Result<Vec<admin::S3KeyName>, client::ClientError> { sendable(client::Client::s3_keys(a)).await }
async fn client_Client_remove_s3_key(a: &client::Client, b: &str) -> Result<bool, client::ClientError> { sendable(client::Client::remove_s3_key(a, b)).await }
async fn client_Client_deploy_service(a: &client::Client, b: admin::NewService, c: Bytes) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::deploy_service(a, b, c)).await }
async fn client_Client_services(a: &client::Client) -> Result<Vec<admin::ServiceInfo>, client::ClientError> { sendable(client::Client::services(a)).await }
async fn client_Client_service_log(a: &client::Client, b: &str) -> Result<Vec<admin::ServiceLine>, client::ClientError> { sendable(client::Client::service_log(a, b)).await }
async fn client_Client_upgrade_service(a: &client::Client, b: &str, c: Bytes) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::upgrade_service(a, b, c)).await }
async fn client_Client_move_service(a: &client::Client, b: &str) -> Result<admin::ServiceInfo, client::ClientError> { sendable(client::Client::move_service(a, b)).await }
async fn client_Client_remove_service(a: &client::Client, b: &str) -> Result<(), client::ClientError> { sendable(client::Client::remove_service(a, b)).await }
async fn client_Client_console_link(a: &client::Client) -> Result<admin::ConsoleLink, client::ClientError> { sendable(client::Client::console_link(a)).await }
fn client_Client_traits() where client::Client: Clone + Send + Sync + Unpin {}
fn client_ClientError(it: client::ClientError) { use client::ClientError as Enum; match &it { Enum::NoAddress => {} Enum::BadAddress(_0) => { is::<String>(_0); } Enum::Call(_0) => { is::<client::CallError>(_0); } } }
fn client_ClientError_traits() where client::ClientError: Debug + Display + From<client::CallError> + Send + Sync + Unpin + std::error::Error {}
fn client_Login(addresses: Vec<String>, keys: onefold_tls::Keys) -> client::Login { client::Login { addresses, keys } }
fn client_Login_read(a: impl AsRef<std::path::Path>) -> Result<client::Login, client::TlsError> { client::Login::read(a) }
fn client_Login_write(a: &std::path::Path, b: &[String], c: &str) -> Result<(), client::TlsError> { client::Login::write(a, b, c) }
fn client_Login_traits() where client::Login: Clone + Send + Sync + Unpin {}
fn client_RemoteCode(it: client::RemoteCode) { use client::RemoteCode as Enum; match &it { Enum::Unknown(_0) => { is::<u16>(_0); } Enum::Internal => {} Enum::Invalid => {} Enum::NotFound => {} Enum::AlreadyExists => {} Enum::Conflict => {} Enum::Stale => {} Enum::NotLeader => {} Enum::Unavailable => {} Enum::Overloaded => {} Enum::Exhausted => {} Enum::Denied => {} Enum::Corrupt => {} Enum::Unsupported => {} Enum::DeadlineExceeded => {} } }
fn client_RemoteCode_traits() where client::RemoteCode: Clone + Copy + Debug + DeserializeOwned + Eq + From<u16> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin, u16: From<client::RemoteCode> {}
fn client_Role(it: client::Role) { use client::Role as Enum; match &it { Enum::Node => {} Enum::Admin => {} Enum::Operator => {} Enum::Client => {} Enum::Reader => {} Enum::Member => {} } }
const fn client_Role_name(a: client::Role) -> &'static str { client::Role::name(a) }
fn client_Role_named(a: &str) -> Option<client::Role> { client::Role::named(a) }
fn client_Role_traits() where client::Role: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn client_TlsError(it: client::TlsError) { use client::TlsError as Enum; match &it { Enum::File { path, source } => { is::<std::path::PathBuf>(path); is::<Box<client::TlsError>>(source); } Enum::Io(_0) => { is::<std::io::Error>(_0); } Enum::Exposed(_0) => { is::<u32>(_0); } Enum::Missing(_0) => { is::<&'static str>(_0); } Enum::Mismatch => {} Enum::NotNow { from, until } => { is::<String>(from); is::<String>(until); } Enum::Token => {} Enum::Unusable(_0) => { is::<rustls::Error>(_0); } Enum::Issue(_0) => { is::<rcgen::Error>(_0); } } }
fn client_TlsError_traits() where client::TlsError: Debug + Display + From<rcgen::Error> + From<rustls::Error> + From<std::io::Error> + Send + Sync + Unpin + std::error::Error {}
fn files_AppendRequest(bucket: String, key: String, lengths: Vec<u64>, options: files::CreateOptions, offset: Option<u64>) -> files::AppendRequest { files::AppendRequest { bucket, key, lengths, options, offset } }
fn files_AppendRequest_traits() where files::AppendRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Appended(first: u64, offset: u64, size: u64, etag: String, modified: types::Timestamp) -> files::Appended { files::Appended { first, offset, size, etag, modified } }
fn files_Appended_traits() where files::Appended: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin, files::FileInfo: From<files::Appended> {}
fn files_Attributes(content_type: Option<String>, headers: std::collections::BTreeMap<String, String>, metadata: std::collections::BTreeMap<String, String>) -> files::Attributes { files::Attributes { content_type, headers, metadata } }
const files_Attributes_ENCRYPTION_HEADERS: &str = files::Attributes::ENCRYPTION_HEADERS;
fn files_Attributes_encryption(a: &files::Attributes) -> impl Iterator<Item = (String, String)> { files::Attributes::encryption(a) }
fn files_Attributes_is_encrypted(a: &files::Attributes) -> bool { files::Attributes::is_encrypted(a) }
fn files_Attributes_forget_encryption(a: &mut files::Attributes) { files::Attributes::forget_encryption(a) }
fn files_Attributes_size_bytes(a: &files::Attributes) -> usize { files::Attributes::size_bytes(a) }
fn files_Attributes_version(a: &files::Attributes) -> files::Version { files::Attributes::version(a) }
fn files_Attributes_traits() where files::Attributes: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_BucketInfo(name: String, created: types::Timestamp, used: files::Totals, quota: files::Quota, versioning: files::Versioning) -> files::BucketInfo { files::BucketInfo { name, created, used, quota, versioning } }
fn files_BucketInfo_traits() where files::BucketInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_ByteStream(it: PhantomData<files::ByteStream>) -> PhantomData<futures::stream::BoxStream<'static, Result<Bytes, files::FilesError>>> { it }
fn files_Condition(it: files::Condition) { use files::Condition as Enum; match &it { Enum::Always => {} Enum::IfAbsent => {} Enum::IfMatch(_0) => { is::<String>(_0); } Enum::InTree => {} } }
fn files_Condition_make_former(a: &mut files::Condition) -> bool { files::Condition::make_former(a) }
fn files_Condition_traits() where files::Condition: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Content(inline: Bytes, extents: Vec<files::Extent>) -> files::Content { files::Content { inline, extents } }
fn files_Content_inline(a: Bytes) -> files::Content { files::Content::inline(a) }
fn files_Content_in_chunks(a: Vec<files::Extent>) -> files::Content { files::Content::in_chunks(a) }
fn files_Content_size(a: &files::Content) -> u64 { files::Content::size(a) }
fn files_Content_push(a: &mut files::Content, b: files::Extent) -> bool { files::Content::push(a, b) }
fn files_Content_traits() where files::Content: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_CopyOptions(attributes: Option<files::Attributes>, condition: files::Condition, source_etag: Option<String>) -> files::CopyOptions { files::CopyOptions { attributes, condition, source_etag } }
fn files_CopyOptions_traits() where files::CopyOptions: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_CreateOptions(attributes: files::Attributes, condition: files::Condition) -> files::CreateOptions { files::CreateOptions { attributes, condition } }
fn files_CreateOptions_traits() where files::CreateOptions: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_ErrorKind(it: files::ErrorKind) { use files::ErrorKind as Enum; match &it { Enum::NoSuchBucket => {} Enum::BucketExists => {} Enum::BucketNotEmpty => {} Enum::InvalidBucketName => {} Enum::NoSuchKey => {} Enum::InvalidKey => {} Enum::PreconditionFailed => {} Enum::NoSuchUpload => {} Enum::InvalidPart => {} Enum::InvalidPartOrder => {} Enum::PartTooSmall => {} Enum::BadDigest => {} Enum::TooLarge => {} Enum::Invalid => {} Enum::Unavailable => {} Enum::Unknown => {} Enum::Overloaded => {} Enum::NoSpace => {} Enum::Corrupt => {} Enum::Internal => {} Enum::NoSuchVersion => {} Enum::DeleteMarker => {} Enum::Protected => {} Enum::QuotaExceeded => {} Enum::WrongOffset => {} } }
fn files_ErrorKind_traits() where files::ErrorKind: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {}
fn files_Extent(chunk: types::ChunkId, offset: u32, length: u32) -> files::Extent { files::Extent { chunk, offset, length } }
fn files_Extent_zeros(a: u32) -> files::Extent { files::Extent::zeros(a) }
fn files_Extent_is_zeros(a: &files::Extent) -> bool { files::Extent::is_zeros(a) }
fn files_Extent_end(a: &files::Extent) -> u64 { files::Extent::end(a) }
fn files_Extent_traits() where files::Extent: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn files_FileInfo(size: u64, etag: String, modified: types::Timestamp, attributes: files::Attributes) -> files::FileInfo { files::FileInfo { size, etag, modified, attributes } }
fn files_FileInfo_traits() where files::FileInfo: Clone + Debug + DeserializeOwned + Eq + From<files::Appended> + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_FilePath_new(a: &str, b: &str) -> Result<files::FilePath, files::FilesError> { files::FilePath::new(a, b) }
fn files_FilePath_bucket<'s>(a: &'s files::FilePath) -> &'s str { files::FilePath::bucket(a) }
fn files_FilePath_key<'s>(a: &'s files::FilePath) -> &'s str { files::FilePath::key(a) }
fn files_FilePath_is_bucket(a: &files::FilePath) -> bool { files::FilePath::is_bucket(a) }
fn files_FilePath_is_directory(a: &files::FilePath) -> bool { files::FilePath::is_directory(a) }
fn files_FilePath_file_name<'s>(a: &'s files::FilePath) -> &'s str { files::FilePath::file_name(a) }
fn files_FilePath_join(a: &files::FilePath, b: &str) -> Result<files::FilePath, files::FilesError> { files::FilePath::join(a, b) }
fn files_FilePath_traits() where files::FilePath: Clone + Debug + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = files::FilesError> {}
fn files_FileReader_new(a: files::FileInfo, b: Arc<dyn files::RangeSource>) -> files::FileReader { files::FileReader::new(a, b) }
fn files_FileReader_with_key(a: files::FileReader, b: Option<files::encryption::FileKey>) -> files::FileReader { files::FileReader::with_key(a, b) }
fn files_FileReader_info<'s>(a: &'s files::FileReader) -> &'s files::FileInfo { files::FileReader::info(a) }
fn files_FileReader_read(a: &files::FileReader, b: std::ops::Range<u64>) -> files::ByteStream { files::FileReader::read(a, b) }
async fn files_FileReader_read_bytes(a: &files::FileReader, b: std::ops::Range<u64>) -> Result<Bytes, files::FilesError> { sendable(files::FileReader::read_bytes(a, b)).await }
fn files_FileReader_traits() where files::FileReader: Clone + Debug + Send + Sync + Unpin {}
fn files_FileSystem<This: files::FileSystem>(it: This, _: &dyn files::FileSystem) -> impl Send + Sync { it }
struct files_FileSystem_impl<This>(This);
impl<This> files::FileSystem for files_FileSystem_impl<This> where Self: Send + Sync {
    fn append<'life0, 'async_trait>(self: &'life0 Self, _: files::AppendRequest, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::Appended, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
}
struct files_FileSystem_impl_all<This>(This);
impl<This> files::FileSystem for files_FileSystem_impl_all<This> where Self: Send + Sync {
    fn call<'life0, 'async_trait>(self: &'life0 Self, _: files::Request) -> Pin<Box<dyn Future<Output = Result<files::Response, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn writer<'life0, 'async_trait>(self: &'life0 Self, _: files::WriteTarget) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn source(self: &Self, _: files::Content) -> Result<Arc<dyn files::RangeSource>, files::FilesError> { loop {} }
    fn append<'life0, 'async_trait>(self: &'life0 Self, _: files::AppendRequest, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::Appended, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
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
fn files_FileWriter<This: files::FileWriter>(it: This, _: &dyn files::FileWriter) -> impl Send { it }
struct files_FileWriter_impl<This>(This);
impl<This> files::FileWriter for files_FileWriter_impl<This> where Self: Send {
    fn write<'life0, 'async_trait>(self: &'life0 mut Self, _: Bytes) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn finish<'async_trait>(self: Box<Self>, _: files::FinishOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait { loop {} }
    fn abort<'async_trait>(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait { loop {} }
}
fn files_FilesError(it: files::FilesError) { use files::FilesError as Enum; match &it { Enum::NoSuchBucket { bucket } => { is::<String>(bucket); } Enum::BucketExists { bucket } => { is::<String>(bucket); } Enum::BucketNotEmpty { bucket } => { is::<String>(bucket); } Enum::InvalidBucketName { bucket, reason } => { is::<String>(bucket); is::<String>(reason); } Enum::NoSuchKey { bucket, key } => { is::<String>(bucket); is::<String>(key); } Enum::InvalidKey { key, reason } => { is::<String>(key); is::<String>(reason); } Enum::PreconditionFailed { bucket, key, reason } => { is::<String>(bucket); is::<String>(key); is::<String>(reason); } Enum::NoSuchUpload { upload } => { is::<String>(upload); } Enum::InvalidPart { number, reason } => { is::<u16>(number); is::<String>(reason); } Enum::InvalidPartOrder => {} Enum::PartTooSmall { number, bytes, minimum } => { is::<u16>(number); is::<u64>(bytes); is::<u64>(minimum); } Enum::BadDigest { expected, actual } => { is::<String>(expected); is::<String>(actual); } Enum::TooLarge { what, bytes, maximum } => { is::<String>(what); is::<u64>(bytes); is::<u64>(maximum); } Enum::Invalid { reason } => { is::<String>(reason); } Enum::Unavailable { reason } => { is::<String>(reason); } Enum::Unknown { reason } => { is::<String>(reason); } Enum::Overloaded { reason } => { is::<String>(reason); } Enum::NoSpace { reason } => { is::<String>(reason); } Enum::Corrupt { chunk, node, reason } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<String>(reason); } Enum::Internal { reason } => { is::<String>(reason); } Enum::NoSuchVersion { bucket, key, version } => { is::<String>(bucket); is::<String>(key); is::<String>(version); } Enum::DeleteMarker { bucket, key, version, modified } => { is::<String>(bucket); is::<String>(key); is::<files::Version>(version); is::<types::Timestamp>(modified); } Enum::Protected { bucket, key, reason } => { is::<String>(bucket); is::<String>(key); is::<String>(reason); } Enum::QuotaExceeded { bucket, reason } => { is::<String>(bucket); is::<String>(reason); } Enum::WrongOffset { bucket, key, asked, size } => { is::<String>(bucket); is::<String>(key); is::<u64>(asked); is::<u64>(size); } } }
fn files_FilesError_closed(a: &str) -> files::FilesError { files::FilesError::closed(a) }
fn files_FilesError_is_closed(a: &files::FilesError) -> bool { files::FilesError::is_closed(a) }
const fn files_FilesError_kind(a: &files::FilesError) -> files::ErrorKind { files::FilesError::kind(a) }
const fn files_FilesError_is_retryable(a: &files::FilesError) -> bool { files::FilesError::is_retryable(a) }
fn files_FilesError_traits() where files::FilesError: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error {}
fn files_FilesMetrics(replicas: u64, replica_bytes: u64, replicas_damaged: u64, copied_bytes: u64, scrub_began_s: u64, scrub_verified_bytes: u64, scrub_damaged: u64, reads: u64, reads_hedged: u64, hedges_won: u64, chunks_short: u64, chunks_unavailable: u64, missing_bytes: u64, uneven_bytes: u64) -> files::FilesMetrics { files::FilesMetrics { replicas, replica_bytes, replicas_damaged, copied_bytes, scrub_began_s, scrub_verified_bytes, scrub_damaged, reads, reads_hedged, hedges_won, chunks_short, chunks_unavailable, missing_bytes, uneven_bytes } }
fn files_FilesMetrics_each(a: &files::FilesMetrics) -> [(&'static str, &'static str, u64); 14] { files::FilesMetrics::each(a) }
fn files_FilesMetrics_traits() where files::FilesMetrics: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn files_FinishOptions(etag: Option<String>, expected_md5: Option<[u8; 16]>, headers: std::collections::BTreeMap<String, String>) -> files::FinishOptions { files::FinishOptions { etag, expected_md5, headers } }
fn files_FinishOptions_traits() where files::FinishOptions: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_HeaderChanges(it: PhantomData<files::HeaderChanges>) -> PhantomData<Vec<(String, Option<String>)>> { it }
fn files_ListEntry(key: String, info: files::FileInfo) -> files::ListEntry { files::ListEntry { key, info } }
fn files_ListEntry_traits() where files::ListEntry: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_ListPage(entries: Vec<files::ListEntry>, common_prefixes: Vec<String>, next: Option<String>) -> files::ListPage { files::ListPage { entries, common_prefixes, next } }
fn files_ListPage_traits() where files::ListPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_ListRequest(bucket: String, prefix: String, delimiter: Option<String>, start_after: Option<String>, limit: usize) -> files::ListRequest { files::ListRequest { bucket, prefix, delimiter, start_after, limit } }
fn files_ListRequest_traits() where files::ListRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_NativeFiles<This: files::NativeFiles>(it: This, _: &dyn files::NativeFiles) -> impl files::FileSystem { it }
struct files_NativeFiles_impl<This>(This);
impl<This> files::NativeFiles for files_NativeFiles_impl<This> where Self: files::FileSystem {
    fn write_at<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
struct files_NativeFiles_impl_all<This>(This);
impl<This> files::NativeFiles for files_NativeFiles_impl_all<This> where Self: files::FileSystem {
    fn records<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64, _: usize) -> Pin<Box<dyn Future<Output = Result<files::RecordPage, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn wait_for_change<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 str, _: Duration) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn write_at<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn truncate<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn snapshot<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 files::FilePath) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn totals<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_quota<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Quota) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn list_removed<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<(String, u64)>) -> Pin<Box<dyn Future<Output = Result<Vec<files::RemovedInfo>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn restore<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: Option<&'life2 str>) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn exchange<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
fn files_PartInfo(number: u16, size: u64, etag: String, modified: types::Timestamp, headers: std::collections::BTreeMap<String, String>) -> files::PartInfo { files::PartInfo { number, size, etag, modified, headers } }
fn files_PartInfo_traits() where files::PartInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_PartPage(parts: Vec<files::PartInfo>, next: Option<u16>, options: files::CreateOptions) -> files::PartPage { files::PartPage { parts, next, options } }
fn files_PartPage_traits() where files::PartPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_Quota(files: Option<u64>, bytes: Option<u64>) -> files::Quota { files::Quota { files, bytes } }
fn files_Quota_traits() where files::Quota: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_RangeSource<This: files::RangeSource>(it: This, _: &dyn files::RangeSource) -> impl Send + Sync { it }
struct files_RangeSource_impl<This>(This);
impl<This> files::RangeSource for files_RangeSource_impl<This> where Self: Send + Sync {
    fn read(self: &Self, _: std::ops::Range<u64>) -> files::ByteStream { loop {} }
}
fn files_RecordPage(first: u64, offset: u64, lengths: Vec<u64>, total: u64, identity: u64) -> files::RecordPage { files::RecordPage { first, offset, lengths, total, identity } }
fn files_RecordPage_traits() where files::RecordPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_RemoteFiles_new(a: onefold_transport::Peers, b: Vec<String>) -> files::RemoteFiles { files::RemoteFiles::new(a, b) }
fn files_RemoteFiles_traits() where files::RemoteFiles: Clone + Send + Sync + Unpin + files::FileSystem + files::NativeFiles {}
fn files_Removal(it: files::Removal) { use files::Removal as Enum; match &it { Enum::Undoable => {} Enum::Final => {} } }
fn files_Removal_traits() where files::Removal: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_RemoveCondition(etag: Option<String>, size: Option<u64>, modified_s: Option<u64>) -> files::RemoveCondition { files::RemoveCondition { etag, size, modified_s } }
fn files_RemoveCondition_is_empty(a: &files::RemoveCondition) -> bool { files::RemoveCondition::is_empty(a) }
fn files_RemoveCondition_holds(a: &files::RemoveCondition, b: &files::FileInfo) -> bool { files::RemoveCondition::holds(a, b) }
fn files_RemoveCondition_traits() where files::RemoveCondition: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_RemoveTarget(key: String, version: Option<files::Version>, condition: files::RemoveCondition, bypass_governance: bool) -> files::RemoveTarget { files::RemoveTarget { key, version, condition, bypass_governance } }
fn files_RemoveTarget_traits() where files::RemoveTarget: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Removed(existed: bool, version: Option<files::Version>, is_marker: bool) -> files::Removed { files::Removed { existed, version, is_marker } }
fn files_Removed_traits() where files::Removed: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_RemovedInfo(key: String, number: u64, removed: types::Timestamp, totals: files::Totals) -> files::RemovedInfo { files::RemovedInfo { key, number, removed, totals } }
fn files_RemovedInfo_traits() where files::RemovedInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Request(it: files::Request) { use files::Request as Enum; match &it { Enum::CreateBucket { bucket } => { is::<String>(bucket); } Enum::DeleteBucket { bucket } => { is::<String>(bucket); } Enum::ListBuckets => {} Enum::HeadBucket { bucket } => { is::<String>(bucket); } Enum::Open { bucket, key } => { is::<String>(bucket); is::<String>(key); } Enum::Stat { bucket, key } => { is::<String>(bucket); is::<String>(key); } Enum::List(_0) => { is::<files::ListRequest>(_0); } Enum::Remove { bucket, keys, removal } => { is::<String>(bucket); is::<Vec<String>>(keys); is::<files::Removal>(removal); } Enum::RemoveSome { bucket, prefix, removal } => { is::<String>(bucket); is::<String>(prefix); is::<files::Removal>(removal); } Enum::Rename { from, to, condition } => { is::<files::FilePath>(from); is::<files::FilePath>(to); is::<files::Condition>(condition); } Enum::Copy { from, to, options } => { is::<files::FilePath>(from); is::<files::FilePath>(to); is::<files::CopyOptions>(options); } Enum::MakeDirectory { bucket, key } => { is::<String>(bucket); is::<String>(key); } Enum::CreateUpload { bucket, key, options } => { is::<String>(bucket); is::<String>(key); is::<files::CreateOptions>(options); } Enum::CompleteUpload { bucket, key, upload, parts, condition, options } => { is::<String>(bucket); is::<String>(key); is::<String>(upload); is::<Vec<(u16, String)>>(parts); is::<files::Condition>(condition); is::<files::FinishOptions>(options); } Enum::AbortUpload { bucket, key, upload } => { is::<String>(bucket); is::<String>(key); is::<String>(upload); } Enum::ListParts { bucket, key, upload, after, limit } => { is::<String>(bucket); is::<String>(key); is::<String>(upload); is::<u16>(after); is::<usize>(limit); } Enum::ListUploads { bucket, prefix, after, limit } => { is::<String>(bucket); is::<String>(prefix); is::<Option<(String, Option<String>)>>(after); is::<usize>(limit); } Enum::Splits(_0) => { is::<files::SplitRequest>(_0); } Enum::Usage => {} Enum::Records { file, from, limit } => { is::<files::FilePath>(file); is::<u64>(from); is::<usize>(limit); } Enum::WaitForChange { file, etag, timeout } => { is::<files::FilePath>(file); is::<String>(etag); is::<Duration>(timeout); } Enum::Truncate { file, size } => { is::<files::FilePath>(file); is::<u64>(size); } Enum::Snapshot { from, to } => { is::<files::FilePath>(from); is::<files::FilePath>(to); } Enum::Totals(_0) => { is::<files::FilePath>(_0); } Enum::SetQuota { bucket, quota } => { is::<String>(bucket); is::<files::Quota>(quota); } Enum::ListRemoved { bucket, prefix, after } => { is::<String>(bucket); is::<String>(prefix); is::<Option<(String, u64)>>(after); } Enum::Restore { path, to } => { is::<files::FilePath>(path); is::<Option<String>>(to); } Enum::Replace { from, to } => { is::<files::FilePath>(from); is::<files::FilePath>(to); } Enum::Exchange(_0) => { is::<files::FilePath>(_0); } } }
fn files_Request_make_former(a: &mut files::Request) -> bool { files::Request::make_former(a) }
fn files_Request_traits() where files::Request: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_Response(it: files::Response) { use files::Response as Enum; match &it { Enum::Done => {} Enum::Buckets(_0) => { is::<Vec<files::BucketInfo>>(_0); } Enum::Bucket(_0) => { is::<files::BucketInfo>(_0); } Enum::Opened(_0, _1) => { is::<files::FileInfo>(_0); is::<files::Content>(_1); } Enum::File(_0) => { is::<files::FileInfo>(_0); } Enum::List(_0) => { is::<files::ListPage>(_0); } Enum::Removed(_0) => { is::<Vec<bool>>(_0); } Enum::RemovedSome(_0, _1) => { is::<u64>(_0); is::<bool>(_1); } Enum::Upload(_0) => { is::<String>(_0); } Enum::Parts(_0) => { is::<files::PartPage>(_0); } Enum::Uploads(_0) => { is::<files::UploadPage>(_0); } Enum::Splits(_0) => { is::<files::SplitPage>(_0); } Enum::Usage(_0) => { is::<files::Usage>(_0); } Enum::Records(_0) => { is::<files::RecordPage>(_0); } Enum::Totals(_0) => { is::<files::Totals>(_0); } Enum::RemovedList(_0) => { is::<Vec<files::RemovedInfo>>(_0); } } }
fn files_Response_traits() where files::Response: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin, (): TryFrom<files::Response, Error = files::FilesError>, (files::FileInfo, files::Content): TryFrom<files::Response, Error = files::FilesError>, (u64, bool): TryFrom<files::Response, Error = files::FilesError>, Vec<files::BucketInfo>: TryFrom<files::Response, Error = files::FilesError>, files::BucketInfo: TryFrom<files::Response, Error = files::FilesError>, files::FileInfo: TryFrom<files::Response, Error = files::FilesError>, files::ListPage: TryFrom<files::Response, Error = files::FilesError>, Vec<bool>: TryFrom<files::Response, Error = files::FilesError>, String: TryFrom<files::Response, Error = files::FilesError>, files::PartPage: TryFrom<files::Response, Error = files::FilesError>, files::UploadPage: TryFrom<files::Response, Error = files::FilesError>, files::SplitPage: TryFrom<files::Response, Error = files::FilesError>, files::Usage: TryFrom<files::Response, Error = files::FilesError>, files::RecordPage: TryFrom<files::Response, Error = files::FilesError>, files::Totals: TryFrom<files::Response, Error = files::FilesError>, Vec<files::RemovedInfo>: TryFrom<files::Response, Error = files::FilesError> {}
fn files_Scrub(began: types::Timestamp, runs: bool, bytes: u64, verified_bytes: u64, damaged: u64) -> files::Scrub { files::Scrub { began, runs, bytes, verified_bytes, damaged } }
fn files_Scrub_traits() where files::Scrub: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_ServerUsage(node: types::NodeId, alive: bool, free_bytes: u64, used_bytes: u64, is_full: bool, chunks: u64, scrub: files::Scrub) -> files::ServerUsage { files::ServerUsage { node, alive, free_bytes, used_bytes, is_full, chunks, scrub } }
fn files_ServerUsage_traits() where files::ServerUsage: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Setting(it: files::Setting) { use files::Setting as Enum; match &it { Enum::Tagging => {} Enum::Cors => {} Enum::Lifecycle => {} Enum::ObjectLock => {} Enum::Policy => {} Enum::PublicAccess => {} Enum::Ownership => {} Enum::Owner => {} Enum::Grants => {} Enum::Encryption => {} } }
fn files_Setting_traits() where files::Setting: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn files_Split(file: files::FilePath, etag: String, offset: u64, length: u64, hosts: Vec<types::NodeId>) -> files::Split { files::Split { file, etag, offset, length, hosts } }
fn files_Split_traits() where files::Split: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_SplitPage(splits: Vec<files::Split>, next: Option<String>) -> files::SplitPage { files::SplitPage { splits, next } }
fn files_SplitPage_traits() where files::SplitPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_SplitRequest(bucket: String, prefix: String, exact: bool, target_bytes: u64, start_after: Option<String>, limit: usize) -> files::SplitRequest { files::SplitRequest { bucket, prefix, exact, target_bytes, start_after, limit } }
fn files_SplitRequest_traits() where files::SplitRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Totals(files: u64, bytes: u64) -> files::Totals { files::Totals { files, bytes } }
fn files_Totals_traits() where files::Totals: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin + std::ops::Add<Output = files::Totals> + std::ops::Sub<Output = files::Totals> {}
fn files_UploadInfo(key: String, upload: String, created: types::Timestamp) -> files::UploadInfo { files::UploadInfo { key, upload, created } }
fn files_UploadInfo_traits() where files::UploadInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_UploadPage(uploads: Vec<files::UploadInfo>, next: Option<(String, String)>) -> files::UploadPage { files::UploadPage { uploads, next } }
fn files_UploadPage_traits() where files::UploadPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
fn files_Usage(buckets: u64, files: u64, file_bytes: u64, chunks: u64, live_bytes: u64, removed: files::Totals, garbage_bytes: u64, chunks_under_replicated: u64, chunks_unavailable: u64, repairs_running: u64, moves_running: u64, missing_bytes: u64, uneven_bytes: u64, copied_bytes_per_second: u64, servers: Vec<files::ServerUsage>, leaving: std::collections::BTreeMap<types::NodeId, u64>) -> files::Usage { files::Usage { buckets, files, file_bytes, chunks, live_bytes, removed, garbage_bytes, chunks_under_replicated, chunks_unavailable, repairs_running, moves_running, missing_bytes, uneven_bytes, copied_bytes_per_second, servers, leaving } }
fn files_Usage_traits() where files::Usage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + TryFrom<files::Response, Error = files::FilesError> + Unpin {}
const files_VERSION_HEADER: &str = files::VERSION_HEADER;
fn files_Version(it: files::Version) { use files::Version as Enum; match &it { Enum::Null => {} Enum::Number(_0) => { is::<u64>(_0); } } }
fn files_Version_parse(a: &str) -> Option<files::Version> { files::Version::parse(a) }
fn files_Version_traits() where files::Version: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn files_VersionEntry(key: String, version: files::Version, is_latest: bool, modified: types::Timestamp, file: Option<files::FileInfo>) -> files::VersionEntry { files::VersionEntry { key, version, is_latest, modified, file } }
fn files_VersionEntry_traits() where files::VersionEntry: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn files_VersionPage(entries: Vec<files::VersionEntry>, common_prefixes: Vec<String>, next: Option<(String, Option<files::Version>)>) -> files::VersionPage { files::VersionPage { entries, common_prefixes, next } }
fn files_VersionPage_traits() where files::VersionPage: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn files_VersionedFiles<This: files::VersionedFiles>(it: This, _: &dyn files::VersionedFiles) -> impl files::FileSystem { it }
struct files_VersionedFiles_impl<This>(This);
impl<This> files::VersionedFiles for files_VersionedFiles_impl<This> where Self: files::FileSystem {
    fn versioning<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<files::Versioning, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_versioning<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Versioning) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn open_version<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>) -> Pin<Box<dyn Future<Output = Result<files::FileReader, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn list_versions<'life0, 'async_trait>(self: &'life0 Self, _: files::VersionsRequest) -> Pin<Box<dyn Future<Output = Result<files::VersionPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn remove_versions<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::RemoveTarget]) -> Pin<Box<dyn Future<Output = Result<Vec<Result<files::Removed, files::FilesError>>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn copy_version<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: Option<files::Version>, _: &'life2 files::FilePath, _: files::CopyOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn change_headers<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>, _: files::HeaderChanges, _: files::HeaderChanges) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
struct files_VersionedFiles_impl_all<This>(This);
impl<This> files::VersionedFiles for files_VersionedFiles_impl_all<This> where Self: files::FileSystem {
    fn versioning<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<files::Versioning, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_versioning<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Versioning) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn open_version<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>) -> Pin<Box<dyn Future<Output = Result<files::FileReader, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn list_versions<'life0, 'async_trait>(self: &'life0 Self, _: files::VersionsRequest) -> Pin<Box<dyn Future<Output = Result<files::VersionPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn remove_versions<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::RemoveTarget]) -> Pin<Box<dyn Future<Output = Result<Vec<Result<files::Removed, files::FilesError>>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn copy_version<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: Option<files::Version>, _: &'life2 files::FilePath, _: files::CopyOptions) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn change_headers<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<files::Version>, _: files::HeaderChanges, _: files::HeaderChanges) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn recent_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting, _: Duration) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn settings<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 [files::Setting], _: Option<Duration>) -> Pin<Box<dyn Future<Output = Result<Vec<Option<Bytes>>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn buckets_with<'life0, 'async_trait>(self: &'life0 Self, _: files::Setting) -> Pin<Box<dyn Future<Output = Result<Vec<(files::BucketInfo, Option<Bytes>)>, files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait { loop {} }
    fn create_bucket_with<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: Vec<(files::Setting, Bytes)>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: Sync + 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
fn files_Versioning(it: files::Versioning) { use files::Versioning as Enum; match &it { Enum::Never => {} Enum::Enabled => {} Enum::Suspended => {} } }
fn files_Versioning_traits() where files::Versioning: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_VersionsRequest(bucket: String, prefix: String, delimiter: Option<String>, after: Option<(String, Option<files::Version>)>, limit: usize) -> files::VersionsRequest { files::VersionsRequest { bucket, prefix, delimiter, after, limit } }
fn files_VersionsRequest_traits() where files::VersionsRequest: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn files_WriteTarget(it: files::WriteTarget) { use files::WriteTarget as Enum; match &it { Enum::File { bucket, key, options } => { is::<String>(bucket); is::<String>(key); is::<files::CreateOptions>(options); } Enum::Part { bucket, key, upload, number } => { is::<String>(bucket); is::<String>(key); is::<String>(upload); is::<u16>(number); } Enum::Record { bucket, key, options, offset } => { is::<String>(bucket); is::<String>(key); is::<files::CreateOptions>(options); is::<u64>(offset); } } }
fn files_WriteTarget_make_former(a: &mut files::WriteTarget) -> bool { files::WriteTarget::make_former(a) }
fn files_WriteTarget_traits() where files::WriteTarget: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_encryption_FileKey_create(a: &mut files::Attributes, b: Option<&onefold_cipher::Key>) -> files::encryption::FileKey { files::encryption::FileKey::create(a, b) }
fn files_encryption_FileKey_keep(a: &files::encryption::FileKey, b: &mut files::Attributes, c: Option<&onefold_cipher::Key>) { files::encryption::FileKey::keep(a, b, c) }
fn files_encryption_FileKey_of(a: &files::Attributes, b: Option<&onefold_cipher::Key>) -> Option<files::encryption::FileKey> { files::encryption::FileKey::of(a, b) }
fn files_encryption_FileKey_encrypting(a: &files::encryption::FileKey, b: Box<dyn files::FileWriter>, c: u16) -> Box<dyn files::FileWriter> { files::encryption::FileKey::encrypting(a, b, c) }
fn files_encryption_FileKey_traits() where files::encryption::FileKey: Clone + Debug + Send + Sync + Unpin {}
const files_encryption_WHOLE: u16 = files::encryption::WHOLE;
fn files_encryption_needs_customer_key(a: &files::Attributes) -> bool { files::encryption::needs_customer_key(a) }
fn files_encryption_no_appends() -> files::FilesError { files::encryption::no_appends() }
fn files_encryption_parts_header(a: &[&files::PartInfo]) -> Result<(String, String), files::FilesError> { files::encryption::parts_header(a) }
fn files_etag_check(a: Option<[u8; 16]>, b: [u8; 16]) -> Result<(), files::FilesError> { files::etag::check(a, b) }
fn files_etag_from_hexadecimal<const BYTES: usize>(a: &str) -> Option<[u8; BYTES]> { files::etag::from_hexadecimal(a) }
fn files_etag_hexadecimal(a: &[u8]) -> String { files::etag::hexadecimal(a) }
fn files_etag_multipart<'a>(a: impl Iterator<Item = &'a str>) -> String { files::etag::multipart(a) }
fn files_etag_plain(a: [u8; 16]) -> String { files::etag::plain(a) }
fn files_has_appended(a: &str) -> bool { files::has_appended(a) }
fn files_image_BucketEntry(it: files::image::BucketEntry) { use files::image::BucketEntry as Enum; match &it { Enum::Settings(_0) => { is::<Vec<(u8, Bytes)>>(_0); } Enum::Version(_0) => { is::<files::image::StoredVersion>(_0); } Enum::Records(_0) => { is::<files::image::StoredRecords>(_0); } } }
fn files_image_BucketEntry_place(a: &files::image::BucketEntry) -> files::image::BucketPlace { files::image::BucketEntry::place(a) }
fn files_image_BucketEntry_traits() where files::image::BucketEntry: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_image_BucketImage(name: String, created: types::Timestamp, versioning: files::Versioning, quota: files::Quota, files: u64, bytes: u64) -> files::image::BucketImage { files::image::BucketImage { name, created, versioning, quota, files, bytes } }
fn files_image_BucketImage_traits() where files::image::BucketImage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_image_BucketPlace(it: files::image::BucketPlace) { use files::image::BucketPlace as Enum; match &it { Enum::Versions => {} Enum::Records(_0, _1) => { is::<files::image::Slot>(_0); is::<u64>(_1); } } }
fn files_image_BucketPlace_traits() where files::image::BucketPlace: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const files_image_HIDDEN: char = files::image::HIDDEN;
fn files_image_Load(epoch: u64, steps: Vec<files::image::LoadStep>) -> files::image::Load { files::image::Load { epoch, steps } }
fn files_image_Load_traits() where files::image::Load: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_image_LoadStep(it: files::image::LoadStep) { use files::image::LoadStep as Enum; match &it { Enum::Close(_0) => { is::<String>(_0); } Enum::Open => {} Enum::Numbers(_0) => { is::<u64>(_0); } Enum::Bucket(_0) => { is::<files::image::BucketImage>(_0); } Enum::Settings(_0, _1) => { is::<String>(_0); is::<Vec<(u8, Bytes)>>(_1); } Enum::Put(_0, _1) => { is::<String>(_0); is::<files::image::StoredVersion>(_1); } Enum::Records(_0, _1) => { is::<String>(_0); is::<files::image::StoredRecords>(_1); } Enum::Drop(_0, _1) => { is::<String>(_0); is::<files::image::Slot>(_1); } Enum::DropBucket(_0) => { is::<String>(_0); } Enum::Reveal(_0, _1) => { is::<String>(_0); is::<String>(_1); } } }
fn files_image_LoadStep_traits() where files::image::LoadStep: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_image_Slot(key: String, sequence: Option<u64>) -> files::image::Slot { files::image::Slot { key, sequence } }
fn files_image_Slot_rank<'s>(a: &'s files::image::Slot) -> (&'s str, Option<u64>) { files::image::Slot::rank(a) }
fn files_image_Slot_traits() where files::image::Slot: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_image_StoredRecords(slot: files::image::Slot, first: u64, offset: u64, lengths: Vec<u64>) -> files::image::StoredRecords { files::image::StoredRecords { slot, first, offset, lengths } }
fn files_image_StoredRecords_traits() where files::image::StoredRecords: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_image_StoredVersion(slot: files::image::Slot, version: files::Version, modified: types::Timestamp, info: Option<files::FileInfo>, content: files::Content, records: u64) -> files::image::StoredVersion { files::image::StoredVersion { slot, version, modified, info, content, records } }
fn files_image_StoredVersion_traits() where files::image::StoredVersion: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const files_limits_APPEND_BYTES_MAX: usize = files::limits::APPEND_BYTES_MAX;
const files_limits_APPEND_RECORDS_MAX: usize = files::limits::APPEND_RECORDS_MAX;
const files_limits_ATTRIBUTE_BYTES_MAX: usize = files::limits::ATTRIBUTE_BYTES_MAX;
const files_limits_FILE_BYTES_MAX: u64 = files::limits::FILE_BYTES_MAX;
const files_limits_INLINE_BYTES_MAX: usize = files::limits::INLINE_BYTES_MAX;
const files_limits_KEY_BYTES_MAX: usize = files::limits::KEY_BYTES_MAX;
const files_limits_PAGE_ENTRIES_MAX: usize = files::limits::PAGE_ENTRIES_MAX;
const files_limits_PART_BYTES_MAX: u64 = files::limits::PART_BYTES_MAX;
const files_limits_PART_BYTES_MIN: u64 = files::limits::PART_BYTES_MIN;
const files_limits_PART_NUMBER_MAX: u16 = files::limits::PART_NUMBER_MAX;
const files_limits_PIECE_BYTES_MAX: usize = files::limits::PIECE_BYTES_MAX;
const files_limits_REMOVE_KEYS_MAX: usize = files::limits::REMOVE_KEYS_MAX;
const files_limits_REPLACE_FILES_MAX: usize = files::limits::REPLACE_FILES_MAX;
const files_limits_SETTING_BYTES_MAX: usize = files::limits::SETTING_BYTES_MAX;
fn files_lock_BucketLock(default: Option<files::lock::DefaultLock>) -> files::lock::BucketLock { files::lock::BucketLock { default } }
fn files_lock_BucketLock_traits() where files::lock::BucketLock: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const files_lock_COMPLIANCE: &str = files::lock::COMPLIANCE;
fn files_lock_DefaultLock(mode: String, days: Option<i32>, years: Option<i32>) -> files::lock::DefaultLock { files::lock::DefaultLock { mode, days, years } }
fn files_lock_DefaultLock_days_long(a: &files::lock::DefaultLock) -> u64 { files::lock::DefaultLock::days_long(a) }
fn files_lock_DefaultLock_headers(a: &files::lock::DefaultLock, b: types::Timestamp) -> [(String, String); 2] { files::lock::DefaultLock::headers(a, b) }
fn files_lock_DefaultLock_traits() where files::lock::DefaultLock: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const files_lock_GOVERNANCE: &str = files::lock::GOVERNANCE;
const files_lock_HOLD_HEADER: &str = files::lock::HOLD_HEADER;
const files_lock_MODE_HEADER: &str = files::lock::MODE_HEADER;
const files_lock_ON: &str = files::lock::ON;
const files_lock_UNTIL_HEADER: &str = files::lock::UNTIL_HEADER;
fn files_lock_reason(a: &files::Attributes, b: types::Timestamp, c: bool) -> Option<String> { files::lock::reason(a, b, c) }
fn files_lock_retention(a: &files::Attributes, b: types::Timestamp) -> Option<(&str, u64)> { files::lock::retention(a, b) }
fn files_methods_AbortWriter() -> files::methods::AbortWriter { files::methods::AbortWriter }
fn files_methods_AbortWriter_traits() where files::methods::AbortWriter: Send + Sync + Unpin + onefold_transport::Method<Request = u64, Response = ()> {}
fn files_methods_Answer(it: files::methods::Answer) { is::<Result<files::Response, files::FilesError>>(&it.answer); }
fn files_methods_Answer_traits() where files::methods::Answer: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_Append() -> files::methods::Append { files::methods::Append }
fn files_methods_Append_traits() where files::methods::Append: Send + Sync + Unpin + onefold_transport::Method<Request = files::methods::AppendCall, Response = Result<files::Appended, files::FilesError>> {}
fn files_methods_AppendCall(it: files::methods::AppendCall) { is::<files::AppendRequest>(&it.request); }
fn files_methods_AppendCall_traits() where files::methods::AppendCall: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_Call() -> files::methods::Call { files::methods::Call }
fn files_methods_Call_traits() where files::methods::Call: Send + Sync + Unpin {}
fn files_methods_FinishWriter() -> files::methods::FinishWriter { files::methods::FinishWriter }
fn files_methods_FinishWriter_traits() where files::methods::FinishWriter: Send + Sync + Unpin + onefold_transport::Method<Request = (u64, files::FinishOptions), Response = Result<files::FileInfo, files::FilesError>> {}
fn files_methods_OpenWriter() -> files::methods::OpenWriter { files::methods::OpenWriter }
fn files_methods_OpenWriter_traits() where files::methods::OpenWriter: Send + Sync + Unpin {}
fn files_methods_Piece_traits() where files::methods::Piece: Clone + Copy + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_ReadExtents() -> files::methods::ReadExtents { files::methods::ReadExtents }
fn files_methods_ReadExtents_traits() where files::methods::ReadExtents: Send + Sync + Unpin + onefold_transport::Method<Request = Vec<files::Extent>, Response = Result<(), files::FilesError>> {}
fn files_methods_Settle() -> files::methods::Settle { files::methods::Settle }
fn files_methods_Settle_traits() where files::methods::Settle: Send + Sync + Unpin {}
fn files_methods_WriteAt() -> files::methods::WriteAt { files::methods::WriteAt }
fn files_methods_WriteAt_traits() where files::methods::WriteAt: Send + Sync + Unpin + onefold_transport::Method<Request = files::methods::WriteAtCall, Response = Result<files::FileInfo, files::FilesError>> {}
fn files_methods_WriteAtCall(it: files::methods::WriteAtCall) { is::<files::FilePath>(&it.file); }
fn files_methods_WriteAtCall_traits() where files::methods::WriteAtCall: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_methods_WritePiece() -> files::methods::WritePiece { files::methods::WritePiece }
fn files_methods_WritePiece_traits() where files::methods::WritePiece: Send + Sync + Unpin + onefold_transport::Method<Request = files::methods::Piece, Response = Result<(), files::FilesError>> {}
fn files_pieces(a: Arc<files::Content>, b: std::ops::Range<u64>) -> (Bytes, onefold_files_core::content::Pieces) { files::pieces(a, b) }
fn files_validate_bucket_name(a: &str) -> Result<(), files::FilesError> { files::validate_bucket_name(a) }
fn files_validate_key(a: &str) -> Result<(), files::FilesError> { files::validate_key(a) }
fn files_vouchers_Issuer_new(a: &onefold_cipher::Key, b: &str) -> files::vouchers::Issuer { files::vouchers::Issuer::new(a, b) }
fn files_vouchers_Issuer_issue(a: &files::vouchers::Issuer, b: &files::Content) -> Bytes { files::vouchers::Issuer::issue(a, b) }
fn files_vouchers_Issuer_accepts(a: &files::vouchers::Issuer, b: &[files::Extent], c: &[u8]) -> bool { files::vouchers::Issuer::accepts(a, b, c) }
fn files_vouchers_Issuer_traits() where files::vouchers::Issuer: Send + Sync + Unpin {}
fn kv_Account(name: String, password: kv::Password, roles: Vec<String>) -> kv::Account { kv::Account { name, password, roles } }
fn kv_Account_traits() where kv::Account: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_Accounts(is_enabled: bool, revision: u64, users: Vec<kv::Account>, roles: Vec<(String, Vec<kv::Permission>)>) -> kv::Accounts { kv::Accounts { is_enabled, revision, users, roles } }
fn kv_Accounts_into_changes(a: kv::Accounts) -> Vec<kv::AuthChange> { kv::Accounts::into_changes(a) }
fn kv_Accounts_traits() where kv::Accounts: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_AtHand(it: kv::AtHand) { use kv::AtHand as Enum; match &it { Enum::Told => {} Enum::Behind => {} Enum::Never => {} } }
fn kv_AtHand_traits() where kv::AtHand: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_Auth<This: kv::Auth>(it: This, _: &dyn kv::Auth) -> impl Send + Sync { it }
struct kv_Auth_impl<This>(This);
impl<This> kv::Auth for kv_Auth_impl<This> where Self: Send + Sync {
    fn change<'life0, 'async_trait>(self: &'life0 Self, _: kv::AuthChange) -> Pin<Box<dyn Future<Output = Result<kv::Header, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn ask<'life0, 'async_trait>(self: &'life0 Self, _: kv::AuthQuery) -> Pin<Box<dyn Future<Output = Result<kv::AuthAnswer, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn authenticate<'life0, 'async_trait>(self: &'life0 Self, _: String, _: String) -> Pin<Box<dyn Future<Output = Result<kv::AuthToken, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn identify<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<kv::Caller, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
fn kv_AuthAnswer(header: kv::Header, is_enabled: bool, revision: u64, names: Vec<String>, permissions: Vec<kv::Permission>) -> kv::AuthAnswer { kv::AuthAnswer { header, is_enabled, revision, names, permissions } }
fn kv_AuthAnswer_traits() where kv::AuthAnswer: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_AuthChange(it: kv::AuthChange) { use kv::AuthChange as Enum; match &it { Enum::Enable => {} Enum::Disable => {} Enum::UserAdd { name, password } => { is::<String>(name); is::<kv::Password>(password); } Enum::UserDelete { name } => { is::<String>(name); } Enum::UserChangePassword { name, password } => { is::<String>(name); is::<kv::Password>(password); } Enum::UserGrantRole { user, role } => { is::<String>(user); is::<String>(role); } Enum::UserRevokeRole { user, role } => { is::<String>(user); is::<String>(role); } Enum::RoleAdd { name } => { is::<String>(name); } Enum::RoleDelete { name } => { is::<String>(name); } Enum::RoleGrantPermission { role, permission } => { is::<String>(role); is::<kv::Permission>(permission); } Enum::RoleRevokePermission { role, key, range_end } => { is::<String>(role); is::<Bytes>(key); is::<Bytes>(range_end); } } }
fn kv_AuthChange_password<'s>(a: &'s kv::AuthChange) -> Option<&'s kv::Password> { kv::AuthChange::password(a) }
fn kv_AuthChange_traits() where kv::AuthChange: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_AuthError(it: kv::AuthError) { use kv::AuthError as Enum; match &it { Enum::RootUserNotFound => {} Enum::RootRoleNotGranted => {} Enum::UserExists => {} Enum::UserEmpty => {} Enum::UserNotFound => {} Enum::RoleExists => {} Enum::RoleNotFound => {} Enum::RoleEmpty => {} Enum::PermissionNotGiven => {} Enum::WrongPassword => {} Enum::NoPassword => {} Enum::PermissionDenied => {} Enum::RoleNotGranted => {} Enum::PermissionNotGranted => {} Enum::NotEnabled => {} Enum::InvalidToken => {} Enum::InvalidManagement => {} Enum::TooManyRecords => {} Enum::RecordTooLarge => {} Enum::PasswordTooLong => {} Enum::EmptyPermission => {} } }
fn kv_AuthError_traits() where kv::AuthError: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error, kv::KvError: From<kv::AuthError> {}
fn kv_AuthQuery(it: kv::AuthQuery) { use kv::AuthQuery as Enum; match &it { Enum::Status => {} Enum::User(_0) => { is::<String>(_0); } Enum::Users => {} Enum::Role(_0) => { is::<String>(_0); } Enum::Roles => {} Enum::IsUser => {} Enum::IsRoot => {} } }
fn kv_AuthQuery_traits() where kv::AuthQuery: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_AuthToken(header: kv::Header, token: String) -> kv::AuthToken { kv::AuthToken { header, token } }
fn kv_AuthToken_traits() where kv::AuthToken: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Caller(it: kv::Caller) { use kv::Caller as Enum; match &it { Enum::Trusted => {} Enum::Anonymous => {} Enum::User(_0) => { is::<kv::Proof>(_0); } } }
fn kv_Caller_let_in(a: &kv::Caller) -> kv::Caller { kv::Caller::let_in(a) }
fn kv_Caller_traits() where kv::Caller: Clone + Debug + Default + DeserializeOwned + Eq + Hash + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Closure(reason: String, prefixes: Vec<Bytes>) -> kv::Closure { kv::Closure { reason, prefixes } }
fn kv_Closure_traits() where kv::Closure: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_CompactRequest(revision: types::Revision, physical: bool) -> kv::CompactRequest { kv::CompactRequest { revision, physical } }
fn kv_CompactRequest_traits() where kv::CompactRequest: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_CompactResponse(header: kv::Header) -> kv::CompactResponse { kv::CompactResponse { header } }
fn kv_CompactResponse_traits() where kv::CompactResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Compare(result: kv::CompareResult, target: kv::CompareTarget, key: Bytes, range_end: Bytes) -> kv::Compare { kv::Compare { result, target, key, range_end } }
fn kv_Compare_new(a: impl Into<Bytes>, b: kv::CompareResult, c: kv::CompareTarget) -> kv::Compare { kv::Compare::new(a, b, c) }
fn kv_Compare_absent(a: impl Into<Bytes>) -> kv::Compare { kv::Compare::absent(a) }
fn kv_Compare_span(a: &kv::Compare) -> kv::KeySpan { kv::Compare::span(a) }
fn kv_Compare_traits() where kv::Compare: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_CompareResult(it: kv::CompareResult) { use kv::CompareResult as Enum; match &it { Enum::Equal => {} Enum::Greater => {} Enum::Less => {} Enum::NotEqual => {} } }
fn kv_CompareResult_traits() where kv::CompareResult: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_CompareTarget(it: kv::CompareTarget) { use kv::CompareTarget as Enum; match &it { Enum::Version(_0) => { is::<i64>(_0); } Enum::CreateRevision(_0) => { is::<i64>(_0); } Enum::ModRevision(_0) => { is::<i64>(_0); } Enum::Value(_0) => { is::<Bytes>(_0); } Enum::Lease(_0) => { is::<kv::LeaseId>(_0); } } }
fn kv_CompareTarget_traits() where kv::CompareTarget: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_DeleteRangeRequest(key: Bytes, range_end: Bytes, prev_kv: bool) -> kv::DeleteRangeRequest { kv::DeleteRangeRequest { key, range_end, prev_kv } }
fn kv_DeleteRangeRequest_key(a: impl Into<Bytes>) -> kv::DeleteRangeRequest { kv::DeleteRangeRequest::key(a) }
fn kv_DeleteRangeRequest_prefix(a: impl Into<Bytes>) -> kv::DeleteRangeRequest { kv::DeleteRangeRequest::prefix(a) }
fn kv_DeleteRangeRequest_span(a: &kv::DeleteRangeRequest) -> kv::KeySpan { kv::DeleteRangeRequest::span(a) }
fn kv_DeleteRangeRequest_traits() where kv::DeleteRangeRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_DeleteRangeResponse(header: kv::Header, deleted: u64, prev_kvs: Vec<kv::KeyValue>) -> kv::DeleteRangeResponse { kv::DeleteRangeResponse { header, deleted, prev_kvs } }
fn kv_DeleteRangeResponse_traits() where kv::DeleteRangeResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Event(kind: kv::EventKind, kv: kv::KeyValue, prev_kv: Option<kv::KeyValue>) -> kv::Event { kv::Event { kind, kv, prev_kv } }
fn kv_Event_traits() where kv::Event: Clone + Debug + DeserializeOwned + Eq + From<kv::EventRef<'static>> + PartialEq + Send + Serialize + Sync + Unpin, kv::EventRef<'static>: From<&'static kv::Event> {}
fn kv_EventKind(it: kv::EventKind) { use kv::EventKind as Enum; match &it { Enum::Put => {} Enum::Delete => {} } }
fn kv_EventKind_traits() where kv::EventKind: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_EventRef<'a>(kind: kv::EventKind, kv: &'a kv::KeyValue, prev_kv: Option<&'a kv::KeyValue>) -> kv::EventRef<'a> { kv::EventRef { kind, kv, prev_kv } }
fn kv_EventRef_traits() where kv::EventRef<'static>: Clone + Copy + Debug + From<&'static kv::Event> + Send + Sync + Unpin, kv::Event: From<kv::EventRef<'static>> {}
fn kv_HashResponse(header: kv::Header, hash: u32, compacted: types::Revision, revision: types::Revision) -> kv::HashResponse { kv::HashResponse { header, hash, compacted, revision } }
fn kv_HashResponse_traits() where kv::HashResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_HashScope(it: kv::HashScope) { use kv::HashScope as Enum; match &it { Enum::History(_0) => { is::<types::Revision>(_0); } Enum::Everything => {} } }
fn kv_HashScope_traits() where kv::HashScope: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Header(revision: types::Revision, raft_term: types::Term) -> kv::Header { kv::Header { revision, raft_term } }
fn kv_Header_traits() where kv::Header: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_ImportBegin(id: kv::ImportId, revision: types::Revision, compacted: types::Revision) -> kv::ImportBegin { kv::ImportBegin { id, revision, compacted } }
fn kv_ImportBegin_traits() where kv::ImportBegin: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_ImportId(it: PhantomData<kv::ImportId>) -> PhantomData<[u8; 32]> { it }
fn kv_ImportProgress(leases: u64, records: u64) -> kv::ImportProgress { kv::ImportProgress { leases, records } }
fn kv_ImportProgress_traits() where kv::ImportProgress: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_ImportRecord(sub: u32, kv: kv::KeyValue, is_deletion: bool) -> kv::ImportRecord { kv::ImportRecord { sub, kv, is_deletion } }
fn kv_ImportRecord_traits() where kv::ImportRecord: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_ImportResponse(header: kv::Header, progress: kv::ImportProgress, is_open: bool) -> kv::ImportResponse { kv::ImportResponse { header, progress, is_open } }
fn kv_ImportResponse_traits() where kv::ImportResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_ImportStep(it: kv::ImportStep) { use kv::ImportStep as Enum; match &it { Enum::Begin(_0) => { is::<kv::ImportBegin>(_0); } Enum::Leases { id, after, leases } => { is::<kv::ImportId>(id); is::<u64>(after); is::<Vec<(kv::LeaseId, i64)>>(leases); } Enum::Records { id, after, records } => { is::<kv::ImportId>(id); is::<u64>(after); is::<Vec<kv::ImportRecord>>(records); } Enum::End { id, expected } => { is::<kv::ImportId>(id); is::<kv::ImportProgress>(expected); } Enum::Abort { entries_max } => { is::<u32>(entries_max); } } }
fn kv_ImportStep_traits() where kv::ImportStep: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_KeySpan(it: kv::KeySpan) { use kv::KeySpan as Enum; match &it { Enum::One(_0) => { is::<Bytes>(_0); } Enum::From(_0) => { is::<Bytes>(_0); } Enum::Between { start, end } => { is::<Bytes>(start); is::<Bytes>(end); } } }
fn kv_KeySpan_parse(a: &Bytes, b: &Bytes) -> kv::KeySpan { kv::KeySpan::parse(a, b) }
fn kv_KeySpan_prefix_end(a: &[u8]) -> Bytes { kv::KeySpan::prefix_end(a) }
fn kv_KeySpan_contains(a: &kv::KeySpan, b: &[u8]) -> bool { kv::KeySpan::contains(a, b) }
fn kv_KeySpan_start<'s>(a: &'s kv::KeySpan) -> &'s Bytes { kv::KeySpan::start(a) }
fn kv_KeySpan_traits() where kv::KeySpan: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_KeyValue(key: Bytes, create_revision: types::Revision, mod_revision: types::Revision, version: u64, value: Bytes, lease: kv::LeaseId) -> kv::KeyValue { kv::KeyValue { key, create_revision, mod_revision, version, value, lease } }
fn kv_KeyValue_traits() where kv::KeyValue: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Kv<This: kv::Kv>(it: This, _: &dyn kv::Kv) -> impl Send + Sync { it }
struct kv_Kv_impl<This>(This);
impl<This> kv::Kv for kv_Kv_impl<This> where Self: Send + Sync {
    fn range<'life0, 'async_trait>(self: &'life0 Self, _: kv::RangeRequest) -> Pin<Box<dyn Future<Output = Result<kv::RangeResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn range_part<'life0, 'async_trait>(self: &'life0 Self, _: kv::RangePartRequest) -> Pin<Box<dyn Future<Output = Result<kv::RangePart, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn put<'life0, 'async_trait>(self: &'life0 Self, _: kv::PutRequest) -> Pin<Box<dyn Future<Output = Result<kv::PutResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn delete_range<'life0, 'async_trait>(self: &'life0 Self, _: kv::DeleteRangeRequest) -> Pin<Box<dyn Future<Output = Result<kv::DeleteRangeResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn txn<'life0, 'async_trait>(self: &'life0 Self, _: kv::TxnRequest) -> Pin<Box<dyn Future<Output = Result<kv::TxnResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn compact<'life0, 'async_trait>(self: &'life0 Self, _: kv::CompactRequest) -> Pin<Box<dyn Future<Output = Result<kv::CompactResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn status<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<kv::StatusResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn hash<'life0, 'async_trait>(self: &'life0 Self, _: kv::HashScope) -> Pin<Box<dyn Future<Output = Result<kv::HashResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_grant<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseGrantRequest) -> Pin<Box<dyn Future<Output = Result<kv::LeaseGrantResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_revoke<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseId) -> Pin<Box<dyn Future<Output = Result<kv::LeaseRevokeResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_keep_alive<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseId) -> Pin<Box<dyn Future<Output = Result<kv::LeaseKeepAliveResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_time_to_live<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseTimeToLiveRequest) -> Pin<Box<dyn Future<Output = Result<kv::LeaseTimeToLiveResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn leases<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<kv::LeasesResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn watch_poll<'life0, 'async_trait>(self: &'life0 Self, _: kv::WatchPoll) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn watch<'life0, 'async_trait>(self: &'life0 Self, _: kv::WatchRequest) -> Pin<Box<dyn Future<Output = Result<Box<dyn kv::Watcher>, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn auth(self: &Self) -> &dyn kv::Auth { loop {} }
    fn on_behalf_of(self: &Self, _: kv::Caller) -> Arc<dyn kv::Kv> { loop {} }
}
struct kv_Kv_impl_all<This>(This);
impl<This> kv::Kv for kv_Kv_impl_all<This> where Self: Send + Sync {
    fn range<'life0, 'async_trait>(self: &'life0 Self, _: kv::RangeRequest) -> Pin<Box<dyn Future<Output = Result<kv::RangeResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn range_part<'life0, 'async_trait>(self: &'life0 Self, _: kv::RangePartRequest) -> Pin<Box<dyn Future<Output = Result<kv::RangePart, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn put<'life0, 'async_trait>(self: &'life0 Self, _: kv::PutRequest) -> Pin<Box<dyn Future<Output = Result<kv::PutResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn delete_range<'life0, 'async_trait>(self: &'life0 Self, _: kv::DeleteRangeRequest) -> Pin<Box<dyn Future<Output = Result<kv::DeleteRangeResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn txn<'life0, 'async_trait>(self: &'life0 Self, _: kv::TxnRequest) -> Pin<Box<dyn Future<Output = Result<kv::TxnResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn compact<'life0, 'async_trait>(self: &'life0 Self, _: kv::CompactRequest) -> Pin<Box<dyn Future<Output = Result<kv::CompactResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn status<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<kv::StatusResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn hash<'life0, 'async_trait>(self: &'life0 Self, _: kv::HashScope) -> Pin<Box<dyn Future<Output = Result<kv::HashResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_grant<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseGrantRequest) -> Pin<Box<dyn Future<Output = Result<kv::LeaseGrantResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_revoke<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseId) -> Pin<Box<dyn Future<Output = Result<kv::LeaseRevokeResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_keep_alive<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseId) -> Pin<Box<dyn Future<Output = Result<kv::LeaseKeepAliveResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn lease_time_to_live<'life0, 'async_trait>(self: &'life0 Self, _: kv::LeaseTimeToLiveRequest) -> Pin<Box<dyn Future<Output = Result<kv::LeaseTimeToLiveResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn leases<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<kv::LeasesResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn watch_poll<'life0, 'async_trait>(self: &'life0 Self, _: kv::WatchPoll) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn watch<'life0, 'async_trait>(self: &'life0 Self, _: kv::WatchRequest) -> Pin<Box<dyn Future<Output = Result<Box<dyn kv::Watcher>, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn import<'life0, 'async_trait>(self: &'life0 Self, _: kv::ImportStep) -> Pin<Box<dyn Future<Output = Result<kv::ImportResponse, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn auth(self: &Self) -> &dyn kv::Auth { loop {} }
    fn on_behalf_of(self: &Self, _: kv::Caller) -> Arc<dyn kv::Kv> { loop {} }
}
fn kv_KvError(it: kv::KvError) { use kv::KvError as Enum; match &it { Enum::EmptyKey => {} Enum::KeyNotFound => {} Enum::ValueProvided => {} Enum::LeaseProvided => {} Enum::TooManyOperations => {} Enum::DuplicateKey => {} Enum::Compacted { requested, compacted } => { is::<types::Revision>(requested); is::<types::Revision>(compacted); } Enum::FutureRevision { requested, current } => { is::<types::Revision>(requested); is::<types::Revision>(current); } Enum::LeaseNotFound { id } => { is::<kv::LeaseId>(id); } Enum::LeaseExists { id } => { is::<kv::LeaseId>(id); } Enum::LeaseTtlTooLarge { ttl_seconds } => { is::<i64>(ttl_seconds); } Enum::RequestTooLarge { bytes } => { is::<usize>(bytes); } Enum::KeyTooLong { bytes } => { is::<usize>(bytes); } Enum::AnswerTooLarge => {} Enum::DeletionTooLarge => {} Enum::NoSpace { quota_bytes } => { is::<u64>(quota_bytes); } Enum::TimedOut { reason } => { is::<String>(reason); } Enum::Unavailable { reason } => { is::<String>(reason); } Enum::Overloaded { reason } => { is::<String>(reason); } Enum::Internal { reason } => { is::<String>(reason); } Enum::Importing => {} Enum::ImportRefused { reason } => { is::<String>(reason); } Enum::EmptyWatchRange => {} Enum::Auth(_0) => { is::<kv::AuthError>(_0); } } }
fn kv_KvError_closed(a: &str) -> kv::KvError { kv::KvError::closed(a) }
fn kv_KvError_is_closed(a: &kv::KvError) -> bool { kv::KvError::is_closed(a) }
fn kv_KvError_is_worth_another_try(a: &kv::KvError) -> bool { kv::KvError::is_worth_another_try(a) }
fn kv_KvError_traits() where kv::KvError: Clone + Debug + DeserializeOwned + Display + Eq + From<kv::AuthError> + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error {}
fn kv_LeaseGrantRequest(id: kv::LeaseId, ttl_seconds: i64) -> kv::LeaseGrantRequest { kv::LeaseGrantRequest { id, ttl_seconds } }
fn kv_LeaseGrantRequest_traits() where kv::LeaseGrantRequest: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LeaseGrantResponse(header: kv::Header, id: kv::LeaseId, ttl_seconds: i64) -> kv::LeaseGrantResponse { kv::LeaseGrantResponse { header, id, ttl_seconds } }
fn kv_LeaseGrantResponse_traits() where kv::LeaseGrantResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LeaseId(_0: i64) -> kv::LeaseId { kv::LeaseId(_0) }
const kv_LeaseId_NONE: kv::LeaseId = kv::LeaseId::NONE;
const fn kv_LeaseId_is_some(a: kv::LeaseId) -> bool { kv::LeaseId::is_some(a) }
fn kv_LeaseId_traits() where kv::LeaseId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn kv_LeaseKeepAliveResponse(header: kv::Header, id: kv::LeaseId, ttl_seconds: i64) -> kv::LeaseKeepAliveResponse { kv::LeaseKeepAliveResponse { header, id, ttl_seconds } }
fn kv_LeaseKeepAliveResponse_traits() where kv::LeaseKeepAliveResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LeaseRevokeResponse(header: kv::Header) -> kv::LeaseRevokeResponse { kv::LeaseRevokeResponse { header } }
fn kv_LeaseRevokeResponse_traits() where kv::LeaseRevokeResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LeaseTimeToLiveRequest(id: kv::LeaseId, keys: bool) -> kv::LeaseTimeToLiveRequest { kv::LeaseTimeToLiveRequest { id, keys } }
fn kv_LeaseTimeToLiveRequest_traits() where kv::LeaseTimeToLiveRequest: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LeaseTimeToLiveResponse(header: kv::Header, id: kv::LeaseId, ttl_seconds: i64, granted_ttl_seconds: i64, keys: Vec<Bytes>) -> kv::LeaseTimeToLiveResponse { kv::LeaseTimeToLiveResponse { header, id, ttl_seconds, granted_ttl_seconds, keys } }
fn kv_LeaseTimeToLiveResponse_traits() where kv::LeaseTimeToLiveResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LeasesResponse(header: kv::Header, leases: Vec<kv::LeaseId>) -> kv::LeasesResponse { kv::LeasesResponse { header, leases } }
fn kv_LeasesResponse_traits() where kv::LeasesResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Line(it: PhantomData<kv::Line>) -> PhantomData<u64> { it }
fn kv_Load(epoch: u64, step: kv::LoadStep) -> kv::Load { kv::Load { epoch, step } }
fn kv_Load_traits() where kv::Load: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_LoadStep(it: kv::LoadStep) { use kv::LoadStep as Enum; match &it { Enum::Close(_0) => { is::<kv::Closure>(_0); } Enum::Open(_0) => { is::<kv::Line>(_0); } Enum::Begin { line, revision, compacted } => { is::<kv::Line>(line); is::<types::Revision>(revision); is::<types::Revision>(compacted); } Enum::Entries { line, entries, whole_until } => { is::<kv::Line>(line); is::<Vec<kv::StoreEntry>>(entries); is::<types::Revision>(whole_until); } Enum::Forget(_0) => { is::<Vec<kv::StoreEntry>>(_0); } Enum::End { line, revision, compacted } => { is::<kv::Line>(line); is::<types::Revision>(revision); is::<types::Revision>(compacted); } Enum::Txn(_0) => { is::<kv::TxnRequest>(_0); } } }
fn kv_LoadStep_traits() where kv::LoadStep: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Operation(it: kv::Operation) { use kv::Operation as Enum; match &it { Enum::Range(_0) => { is::<kv::RangeRequest>(_0); } Enum::Put(_0) => { is::<kv::PutRequest>(_0); } Enum::DeleteRange(_0) => { is::<kv::DeleteRangeRequest>(_0); } Enum::Txn(_0) => { is::<kv::TxnRequest>(_0); } } }
fn kv_Operation_traits() where kv::Operation: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_OperationResponse(it: kv::OperationResponse) { use kv::OperationResponse as Enum; match &it { Enum::Range(_0) => { is::<kv::RangeResponse>(_0); } Enum::Put(_0) => { is::<kv::PutResponse>(_0); } Enum::DeleteRange(_0) => { is::<kv::DeleteRangeResponse>(_0); } Enum::Txn(_0) => { is::<kv::TxnResponse>(_0); } } }
fn kv_OperationResponse_traits() where kv::OperationResponse: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Password(it: kv::Password) { use kv::Password as Enum; match &it { Enum::None => {} Enum::Plain(_0) => { is::<String>(_0); } Enum::Hashed(_0) => { is::<String>(_0); } } }
fn kv_Password_traits() where kv::Password: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Permission(kind: kv::PermissionKind, key: Bytes, range_end: Bytes) -> kv::Permission { kv::Permission { kind, key, range_end } }
fn kv_Permission_span(a: &kv::Permission) -> kv::KeySpan { kv::Permission::span(a) }
fn kv_Permission_traits() where kv::Permission: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_PermissionKind(it: kv::PermissionKind) { use kv::PermissionKind as Enum; match &it { Enum::Read => {} Enum::Write => {} Enum::ReadWrite => {} } }
fn kv_PermissionKind_traits() where kv::PermissionKind: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Proof(name: String, revision: u64) -> kv::Proof { kv::Proof { name, revision } }
fn kv_Proof_traits() where kv::Proof: Clone + Debug + DeserializeOwned + Eq + Hash + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_PutRequest(key: Bytes, value: Bytes, lease: kv::LeaseId, prev_kv: bool, ignore_value: bool, ignore_lease: bool) -> kv::PutRequest { kv::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease } }
fn kv_PutRequest_new(a: impl Into<Bytes>, b: impl Into<Bytes>) -> kv::PutRequest { kv::PutRequest::new(a, b) }
fn kv_PutRequest_traits() where kv::PutRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_PutResponse(header: kv::Header, prev_kv: Option<kv::KeyValue>) -> kv::PutResponse { kv::PutResponse { header, prev_kv } }
fn kv_PutResponse_traits() where kv::PutResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
const kv_ROOT: &str = kv::ROOT;
fn kv_RangePage(response: kv::RangeResponse, cut: bool) -> kv::RangePage { kv::RangePage { response, cut } }
fn kv_RangePage_traits() where kv::RangePage: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_RangePart(header: kv::Header, kvs: Vec<kv::KeyValue>, next: Option<Bytes>) -> kv::RangePart { kv::RangePart { header, kvs, next } }
fn kv_RangePart_traits() where kv::RangePart: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_RangePartRequest(key: Bytes, range_end: Bytes, limit: u64, bytes_max: u64, revision: types::Revision, serializable: bool, keys_only: bool) -> kv::RangePartRequest { kv::RangePartRequest { key, range_end, limit, bytes_max, revision, serializable, keys_only } }
fn kv_RangePartRequest_span(a: &kv::RangePartRequest) -> kv::KeySpan { kv::RangePartRequest::span(a) }
fn kv_RangePartRequest_traits() where kv::RangePartRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_RangeRequest(key: Bytes, range_end: Bytes, limit: u64, revision: types::Revision, sort_order: kv::SortOrder, sort_target: kv::SortTarget, serializable: bool, keys_only: bool, count_only: bool, min_mod_revision: Option<types::Revision>, max_mod_revision: Option<types::Revision>, min_create_revision: Option<types::Revision>, max_create_revision: Option<types::Revision>) -> kv::RangeRequest { kv::RangeRequest { key, range_end, limit, revision, sort_order, sort_target, serializable, keys_only, count_only, min_mod_revision, max_mod_revision, min_create_revision, max_create_revision } }
fn kv_RangeRequest_key(a: impl Into<Bytes>) -> kv::RangeRequest { kv::RangeRequest::key(a) }
fn kv_RangeRequest_prefix(a: impl Into<Bytes>) -> kv::RangeRequest { kv::RangeRequest::prefix(a) }
fn kv_RangeRequest_span(a: &kv::RangeRequest) -> kv::KeySpan { kv::RangeRequest::span(a) }
fn kv_RangeRequest_traits() where kv::RangeRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_RangeResponse(header: kv::Header, kvs: Vec<kv::KeyValue>, more: bool, count: u64) -> kv::RangeResponse { kv::RangeResponse { header, kvs, more, count } }
fn kv_RangeResponse_traits() where kv::RangeResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_RemoteKv_new(a: onefold_transport::Peers, b: types::GroupId, c: Vec<String>) -> kv::RemoteKv { kv::RemoteKv::new(a, b, c) }
fn kv_RemoteKv_traits() where kv::RemoteKv: Clone + Send + Sync + Unpin + kv::Auth + kv::Kv {}
fn kv_SortOrder(it: kv::SortOrder) { use kv::SortOrder as Enum; match &it { Enum::None => {} Enum::Ascend => {} Enum::Descend => {} } }
fn kv_SortOrder_traits() where kv::SortOrder: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_SortTarget(it: kv::SortTarget) { use kv::SortTarget as Enum; match &it { Enum::Key => {} Enum::Version => {} Enum::Create => {} Enum::Mod => {} Enum::Value => {} } }
fn kv_SortTarget_traits() where kv::SortTarget: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_StatusResponse(header: kv::Header, compacted: types::Revision, keys: u64, live_bytes: u64, history_bytes: u64, quota_bytes: u64, is_full: bool) -> kv::StatusResponse { kv::StatusResponse { header, compacted, keys, live_bytes, history_bytes, quota_bytes, is_full } }
fn kv_StatusResponse_bytes(a: &kv::StatusResponse) -> u64 { kv::StatusResponse::bytes(a) }
fn kv_StatusResponse_traits() where kv::StatusResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_StoreEntry(it: kv::StoreEntry) { use kv::StoreEntry as Enum; match &it { Enum::Account(_0, _1) => { is::<Bytes>(_0); is::<Bytes>(_1); } Enum::Lease(_0, _1) => { is::<kv::LeaseId>(_0); is::<i64>(_1); } Enum::Settled(_0) => { is::<kv::KeyValue>(_0); } Enum::Record(_0) => { is::<kv::ImportRecord>(_0); } } }
fn kv_StoreEntry_size_bytes(a: &kv::StoreEntry) -> usize { kv::StoreEntry::size_bytes(a) }
fn kv_StoreEntry_place(a: kv::StoreEntry) -> kv::StoreEntry { kv::StoreEntry::place(a) }
fn kv_StoreEntry_traits() where kv::StoreEntry: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_StoreHead(revision: types::Revision, compacted: types::Revision, keys: u64, bytes: u64, line: Option<kv::Line>, parent: Option<(kv::Line, types::Revision)>, digest: u64, times: Vec<(types::Timestamp, types::Revision)>, is_closed: bool, is_copy: bool, is_filling: bool) -> kv::StoreHead { kv::StoreHead { revision, compacted, keys, bytes, line, parent, digest, times, is_closed, is_copy, is_filling } }
fn kv_StoreHead_traits() where kv::StoreHead: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Tell<'a>(it: PhantomData<kv::Tell<'a>>) -> PhantomData<dyn FnMut(kv::Header, &mut dyn Iterator<Item = kv::EventRef<'_>>) + 'a> { it }
fn kv_TxnRequest(compare: Vec<kv::Compare>, success: Vec<kv::Operation>, failure: Vec<kv::Operation>) -> kv::TxnRequest { kv::TxnRequest { compare, success, failure } }
fn kv_TxnRequest_operations(a: &kv::TxnRequest) -> usize { kv::TxnRequest::operations(a) }
fn kv_TxnRequest_is_read_only(a: &kv::TxnRequest) -> bool { kv::TxnRequest::is_read_only(a) }
fn kv_TxnRequest_is_serializable(a: &kv::TxnRequest) -> bool { kv::TxnRequest::is_serializable(a) }
fn kv_TxnRequest_traits() where kv::TxnRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_TxnResponse(header: kv::Header, succeeded: bool, responses: Vec<kv::OperationResponse>) -> kv::TxnResponse { kv::TxnResponse { header, succeeded, responses } }
fn kv_TxnResponse_traits() where kv::TxnResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_WatchBatch(header: kv::Header, events: Vec<kv::Event>, next_revision: types::Revision, compacted: Option<types::Revision>) -> kv::WatchBatch { kv::WatchBatch { header, events, next_revision, compacted } }
fn kv_WatchBatch_traits() where kv::WatchBatch: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_WatchFilters(no_put: bool, no_delete: bool) -> kv::WatchFilters { kv::WatchFilters { no_put, no_delete } }
fn kv_WatchFilters_pass(a: kv::WatchFilters, b: kv::EventKind) -> bool { kv::WatchFilters::pass(a, b) }
fn kv_WatchFilters_traits() where kv::WatchFilters: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_WatchPoll(watch: kv::WatchRequest, wait: Duration, bytes_max: usize) -> kv::WatchPoll { kv::WatchPoll { watch, wait, bytes_max } }
fn kv_WatchPoll_traits() where kv::WatchPoll: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_WatchRequest(key: Bytes, range_end: Bytes, from_revision: types::Revision, filters: kv::WatchFilters, prev_kv: bool) -> kv::WatchRequest { kv::WatchRequest { key, range_end, from_revision, filters, prev_kv } }
fn kv_WatchRequest_prefix(a: impl Into<Bytes>) -> kv::WatchRequest { kv::WatchRequest::prefix(a) }
fn kv_WatchRequest_span(a: &kv::WatchRequest) -> kv::KeySpan { kv::WatchRequest::span(a) }
fn kv_WatchRequest_traits() where kv::WatchRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_Watcher<This: kv::Watcher>(it: This, _: &dyn kv::Watcher) -> impl Send { it }
struct kv_Watcher_impl<This>(This);
impl<This> kv::Watcher for kv_Watcher_impl<This> where Self: Send {
    fn next<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn next_revision(self: &Self) -> types::Revision { loop {} }
    fn header(self: &Self) -> kv::Header { loop {} }
}
struct kv_Watcher_impl_all<This>(This);
impl<This> kv::Watcher for kv_Watcher_impl_all<This> where Self: Send {
    fn next<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn poll_at_hand(self: &mut Self, _: &mut std::task::Context<'_>, _: &mut kv::Tell<'_>) -> std::task::Poll<Result<kv::AtHand, kv::KvError>> { loop {} }
    fn catch_up<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<kv::WatchBatch, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn next_revision(self: &Self) -> types::Revision { loop {} }
    fn header(self: &Self) -> kv::Header { loop {} }
}
const kv_limits_ANSWER_BYTES_MAX: usize = kv::limits::ANSWER_BYTES_MAX;
const kv_limits_AUTH_RECORDS_MAX: usize = kv::limits::AUTH_RECORDS_MAX;
const kv_limits_AUTH_RECORD_BYTES_MAX: usize = kv::limits::AUTH_RECORD_BYTES_MAX;
const kv_limits_DELETION_BYTES_MAX: usize = kv::limits::DELETION_BYTES_MAX;
const kv_limits_DELETION_VALUES_BYTES_MAX: usize = kv::limits::DELETION_VALUES_BYTES_MAX;
const kv_limits_KEY_BYTES_MAX: usize = kv::limits::KEY_BYTES_MAX;
const kv_limits_LEASE_TTL_SECONDS_MAX: i64 = kv::limits::LEASE_TTL_SECONDS_MAX;
const kv_limits_LEASE_TTL_SECONDS_MIN: i64 = kv::limits::LEASE_TTL_SECONDS_MIN;
const kv_limits_LOADED_REVISION_MAX: types::Revision = kv::limits::LOADED_REVISION_MAX;
const kv_limits_REQUEST_BYTES_LIMIT: usize = kv::limits::REQUEST_BYTES_LIMIT;
const kv_limits_REQUEST_BYTES_MAX: usize = kv::limits::REQUEST_BYTES_MAX;
const kv_limits_REQUEST_TIMEOUT: Duration = kv::limits::REQUEST_TIMEOUT;
const kv_limits_TXN_LEVELS_MAX: usize = kv::limits::TXN_LEVELS_MAX;
const kv_limits_TXN_OPERATIONS_LIMIT: usize = kv::limits::TXN_OPERATIONS_LIMIT;
const kv_limits_TXN_OPERATIONS_MAX: usize = kv::limits::TXN_OPERATIONS_MAX;
const kv_limits_WATCH_BATCH_BYTES: usize = kv::limits::WATCH_BATCH_BYTES;
const kv_limits_WATCH_WAIT_MAX: Duration = kv::limits::WATCH_WAIT_MAX;
fn kv_methods_Addressed(it: PhantomData<kv::methods::Addressed>) -> PhantomData<(types::GroupId, kv::Caller)> { it }
fn kv_methods_AskAuth() -> kv::methods::AskAuth { kv::methods::AskAuth }
fn kv_methods_AskAuth_traits() where kv::methods::AskAuth: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::AuthQuery>, Response = kv::AuthAnswer> {}
fn kv_methods_At<T>(it: kv::methods::At<T>) { is::<T>(&it.request); }
fn kv_methods_At_traits_0<T>(it: kv::methods::At<T>) -> impl Send where T: Send { it }
fn kv_methods_At_traits_1<T>(it: kv::methods::At<T>) -> impl Sync where T: Sync { it }
fn kv_methods_At_traits_2<T>(it: kv::methods::At<T>) -> impl Unpin where T: Unpin { it }
fn kv_methods_At_traits_3<T: Clone>(it: kv::methods::At<T>) -> impl Clone { it }
fn kv_methods_At_traits_4<T: Debug>(it: kv::methods::At<T>) -> impl Debug { it }
fn kv_methods_At_traits_5<T>(it: kv::methods::At<T>) -> impl Serialize where T: Serialize { it }
fn kv_methods_At_traits_6<'de, T>(it: kv::methods::At<T>) -> impl serde::Deserialize<'de> where T: serde::Deserialize<'de> { it }
fn kv_methods_Authenticate() -> kv::methods::Authenticate { kv::methods::Authenticate }
fn kv_methods_Authenticate_traits() where kv::methods::Authenticate: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<(String, String)>, Response = kv::AuthToken> {}
fn kv_methods_ChangeAuth() -> kv::methods::ChangeAuth { kv::methods::ChangeAuth }
fn kv_methods_ChangeAuth_traits() where kv::methods::ChangeAuth: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::AuthChange>, Response = kv::Header> {}
fn kv_methods_Compact() -> kv::methods::Compact { kv::methods::Compact }
fn kv_methods_Compact_traits() where kv::methods::Compact: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::CompactRequest>, Response = kv::CompactResponse> {}
fn kv_methods_DeleteRange() -> kv::methods::DeleteRange { kv::methods::DeleteRange }
fn kv_methods_DeleteRange_traits() where kv::methods::DeleteRange: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::DeleteRangeRequest>, Response = kv::DeleteRangeResponse> {}
fn kv_methods_Hash() -> kv::methods::Hash { kv::methods::Hash }
fn kv_methods_Hash_traits() where kv::methods::Hash: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::HashScope>, Response = kv::HashResponse> {}
fn kv_methods_Identify() -> kv::methods::Identify { kv::methods::Identify }
fn kv_methods_Identify_traits() where kv::methods::Identify: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<String>, Response = kv::Caller> {}
fn kv_methods_Import() -> kv::methods::Import { kv::methods::Import }
fn kv_methods_Import_traits() where kv::methods::Import: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::ImportStep>, Response = kv::ImportResponse> {}
fn kv_methods_KeepAliveHere() -> kv::methods::KeepAliveHere { kv::methods::KeepAliveHere }
fn kv_methods_KeepAliveHere_traits() where kv::methods::KeepAliveHere: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::LeaseId>, Response = kv::LeaseKeepAliveResponse> {}
fn kv_methods_LeaseGrant() -> kv::methods::LeaseGrant { kv::methods::LeaseGrant }
fn kv_methods_LeaseGrant_traits() where kv::methods::LeaseGrant: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::LeaseGrantRequest>, Response = kv::LeaseGrantResponse> {}
fn kv_methods_LeaseKeepAlive() -> kv::methods::LeaseKeepAlive { kv::methods::LeaseKeepAlive }
fn kv_methods_LeaseKeepAlive_traits() where kv::methods::LeaseKeepAlive: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::LeaseId>, Response = kv::LeaseKeepAliveResponse> {}
fn kv_methods_LeaseRevoke() -> kv::methods::LeaseRevoke { kv::methods::LeaseRevoke }
fn kv_methods_LeaseRevoke_traits() where kv::methods::LeaseRevoke: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::LeaseId>, Response = kv::LeaseRevokeResponse> {}
fn kv_methods_LeaseTimeToLive() -> kv::methods::LeaseTimeToLive { kv::methods::LeaseTimeToLive }
fn kv_methods_LeaseTimeToLive_traits() where kv::methods::LeaseTimeToLive: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::LeaseTimeToLiveRequest>, Response = kv::LeaseTimeToLiveResponse> {}
fn kv_methods_Leases() -> kv::methods::Leases { kv::methods::Leases }
fn kv_methods_Leases_traits() where kv::methods::Leases: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<()>, Response = kv::LeasesResponse> {}
fn kv_methods_LeftHere() -> kv::methods::LeftHere { kv::methods::LeftHere }
fn kv_methods_LeftHere_traits() where kv::methods::LeftHere: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::LeaseId>, Response = Option<Duration>> {}
fn kv_methods_Once<T>(it: kv::methods::Once<T>) { is::<T>(&it.request); }
fn kv_methods_Once_traits_0<T>(it: kv::methods::Once<T>) -> impl Send where T: Send { it }
fn kv_methods_Once_traits_1<T>(it: kv::methods::Once<T>) -> impl Sync where T: Sync { it }
fn kv_methods_Once_traits_2<T>(it: kv::methods::Once<T>) -> impl Unpin where T: Unpin { it }
fn kv_methods_Once_traits_3<T: Clone>(it: kv::methods::Once<T>) -> impl Clone { it }
fn kv_methods_Once_traits_4<T: Debug>(it: kv::methods::Once<T>) -> impl Debug { it }
fn kv_methods_Once_traits_5<T>(it: kv::methods::Once<T>) -> impl Serialize where T: Serialize { it }
fn kv_methods_Once_traits_6<'de, T>(it: kv::methods::Once<T>) -> impl serde::Deserialize<'de> where T: serde::Deserialize<'de> { it }
fn kv_methods_Part() -> kv::methods::Part { kv::methods::Part }
fn kv_methods_Part_traits() where kv::methods::Part: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::RangePartRequest>, Response = kv::RangePart> {}
fn kv_methods_Poll() -> kv::methods::Poll { kv::methods::Poll }
fn kv_methods_Poll_traits() where kv::methods::Poll: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::WatchPoll>, Response = kv::WatchBatch> {}
fn kv_methods_Put() -> kv::methods::Put { kv::methods::Put }
fn kv_methods_Put_traits() where kv::methods::Put: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::PutRequest>, Response = kv::PutResponse> {}
fn kv_methods_Range() -> kv::methods::Range { kv::methods::Range }
fn kv_methods_Range_traits() where kv::methods::Range: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<kv::RangeRequest>, Response = kv::RangePage> {}
fn kv_methods_RenewHere() -> kv::methods::RenewHere { kv::methods::RenewHere }
fn kv_methods_RenewHere_traits() where kv::methods::RenewHere: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<Vec<kv::LeaseId>>, Response = (kv::Header, Vec<i64>)> {}
fn kv_methods_Renewed(it: PhantomData<kv::methods::Renewed>) -> PhantomData<(kv::Header, Vec<i64>)> { it }
fn kv_methods_Status() -> kv::methods::Status { kv::methods::Status }
fn kv_methods_Status_traits() where kv::methods::Status: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::At<()>, Response = kv::StatusResponse> {}
fn kv_methods_Txn() -> kv::methods::Txn { kv::methods::Txn }
fn kv_methods_Txn_traits() where kv::methods::Txn: Send + Sync + Unpin + onefold_transport::Method<Request = kv::methods::Once<kv::TxnRequest>, Response = kv::TxnResponse> {}
fn mapreduce_AttemptFailure(task: mapreduce::TaskName, attempt: String, node: types::NodeId, reason: String) -> mapreduce::AttemptFailure { mapreduce::AttemptFailure { task, attempt, node, reason } }
fn mapreduce_AttemptFailure_traits() where mapreduce::AttemptFailure: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_AttemptLog(task: mapreduce::TaskName, attempt: String, node: types::NodeId, text: String) -> mapreduce::AttemptLog { mapreduce::AttemptLog { task, attempt, node, text } }
fn mapreduce_AttemptLog_traits() where mapreduce::AttemptLog: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_AttemptOutcome(it: mapreduce::AttemptOutcome) { use mapreduce::AttemptOutcome as Enum; match &it { Enum::Running => {} Enum::Succeeded => {} Enum::Failed => {} Enum::Stopped => {} } }
fn mapreduce_AttemptOutcome_traits() where mapreduce::AttemptOutcome: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_AttemptSpan(task: mapreduce::TaskName, attempt: String, node: types::NodeId, started: types::Timestamp, ended: Option<types::Timestamp>, outcome: mapreduce::AttemptOutcome) -> mapreduce::AttemptSpan { mapreduce::AttemptSpan { task, attempt, node, started, ended, outcome } }
fn mapreduce_AttemptSpan_traits() where mapreduce::AttemptSpan: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Counters(_0: std::collections::BTreeMap<String, std::collections::BTreeMap<String, u64>>) -> mapreduce::Counters { mapreduce::Counters(_0) }
const mapreduce_Counters_TASK: &'static str = mapreduce::Counters::TASK;
fn mapreduce_Counters_add(a: &mut mapreduce::Counters, b: &str, c: &str, d: u64) { mapreduce::Counters::add(a, b, c, d) }
fn mapreduce_Counters_merge(a: &mut mapreduce::Counters, b: &mapreduce::Counters) { mapreduce::Counters::merge(a, b) }
fn mapreduce_Counters_get(a: &mapreduce::Counters, b: &str, c: &str) -> u64 { mapreduce::Counters::get(a, b, c) }
fn mapreduce_Counters_len(a: &mapreduce::Counters) -> usize { mapreduce::Counters::len(a) }
fn mapreduce_Counters_is_empty(a: &mapreduce::Counters) -> bool { mapreduce::Counters::is_empty(a) }
fn mapreduce_Counters_traits() where mapreduce::Counters: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Demands(network: bool, strict: bool, memory_bytes: Option<u64>, processes: Option<u64>, seconds: Option<u64>) -> mapreduce::Demands { mapreduce::Demands { network, strict, memory_bytes, processes, seconds } }
fn mapreduce_Demands_traits() where mapreduce::Demands: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn mapreduce_InputFormat(it: mapreduce::InputFormat) { use mapreduce::InputFormat as Enum; match &it { Enum::Text => {} Enum::Raw => {} } }
fn mapreduce_InputFormat_traits() where mapreduce::InputFormat: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn mapreduce_JobId(_0: u64) -> mapreduce::JobId { mapreduce::JobId(_0) }
fn mapreduce_JobId_traits() where mapreduce::JobId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = mapreduce::MapReduceError> {}
fn mapreduce_JobPage(jobs: Vec<mapreduce::JobSummary>, next: Option<mapreduce::JobId>) -> mapreduce::JobPage { mapreduce::JobPage { jobs, next } }
fn mapreduce_JobPage_traits() where mapreduce::JobPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobSpec(name: String, program: mapreduce::Program, input: Vec<String>, output: String, reducers: Option<u32>, overwrite: bool, split_bytes: u64, environment: std::collections::BTreeMap<String, String>, files: Vec<mapreduce::ShippedFile>, task_timeout: Duration) -> mapreduce::JobSpec { mapreduce::JobSpec { name, program, input, output, reducers, overwrite, split_bytes, environment, files, task_timeout } }
fn mapreduce_JobSpec_set_input_format(a: &mut mapreduce::JobSpec, b: mapreduce::InputFormat) { mapreduce::JobSpec::set_input_format(a, b) }
fn mapreduce_JobSpec_set_encoding(a: &mut mapreduce::JobSpec, b: &str) { mapreduce::JobSpec::set_encoding(a, b) }
fn mapreduce_JobSpec_set_words(a: &mut mapreduce::JobSpec, b: mapreduce::Words) { mapreduce::JobSpec::set_words(a, b) }
fn mapreduce_JobSpec_add_side_file(a: &mut mapreduce::JobSpec, b: &str, c: &str, d: &str) { mapreduce::JobSpec::add_side_file(a, b, c, d) }
fn mapreduce_JobSpec_set_demands(a: &mut mapreduce::JobSpec, b: &mapreduce::Demands) { mapreduce::JobSpec::set_demands(a, b) }
fn mapreduce_JobSpec_demands(a: &mapreduce::JobSpec) -> mapreduce::Demands { mapreduce::JobSpec::demands(a) }
fn mapreduce_JobSpec_set_user(a: &mut mapreduce::JobSpec, b: &str) { mapreduce::JobSpec::set_user(a, b) }
fn mapreduce_JobSpec_reads(a: &mapreduce::JobSpec) -> Vec<String> { mapreduce::JobSpec::reads(a) }
fn mapreduce_JobSpec_changes(a: &mapreduce::JobSpec) -> Vec<String> { mapreduce::JobSpec::changes(a) }
fn mapreduce_JobSpec_new(a: mapreduce::Program, b: Vec<String>, c: impl Into<String>) -> mapreduce::JobSpec { mapreduce::JobSpec::new(a, b, c) }
fn mapreduce_JobSpec_validate(a: &mapreduce::JobSpec) -> Result<(), mapreduce::MapReduceError> { mapreduce::JobSpec::validate(a) }
fn mapreduce_JobSpec_traits() where mapreduce::JobSpec: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobStatus(summary: mapreduce::JobSummary, output: String, input_bytes: u64, counters: mapreduce::Counters, failed_attempts: u32, failures: Vec<mapreduce::AttemptFailure>, workers: u32, error: Option<String>) -> mapreduce::JobStatus { mapreduce::JobStatus { summary, output, input_bytes, counters, failed_attempts, failures, workers, error } }
fn mapreduce_JobStatus_permille(a: &mapreduce::JobStatus) -> u32 { mapreduce::JobStatus::permille(a) }
fn mapreduce_JobStatus_traits() where mapreduce::JobStatus: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobSummary(job: mapreduce::JobId, name: String, phase: mapreduce::Phase, maps: mapreduce::TaskCounts, reduces: mapreduce::TaskCounts, submitted: types::Timestamp, started: Option<types::Timestamp>, ended: Option<types::Timestamp>) -> mapreduce::JobSummary { mapreduce::JobSummary { job, name, phase, maps, reduces, submitted, started, ended } }
fn mapreduce_JobSummary_traits() where mapreduce::JobSummary: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_JobTimeline(attempts: Vec<mapreduce::AttemptSpan>, left_out: u64, silent: Vec<types::NodeId>, now: types::Timestamp) -> mapreduce::JobTimeline { mapreduce::JobTimeline { attempts, left_out, silent, now } }
fn mapreduce_JobTimeline_traits() where mapreduce::JobTimeline: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_LocalOptions(threads: usize, scratch: Option<std::path::PathBuf>, cancel: Arc<std::sync::atomic::AtomicBool>) -> mapreduce::LocalOptions { mapreduce::LocalOptions { threads, scratch, cancel } }
fn mapreduce_LocalOptions_traits() where mapreduce::LocalOptions: Clone + Debug + Default + Send + Sync + Unpin {}
fn mapreduce_LogRequest(job: mapreduce::JobId, task: Option<mapreduce::TaskName>) -> mapreduce::LogRequest { mapreduce::LogRequest { job, task } }
fn mapreduce_LogRequest_traits() where mapreduce::LogRequest: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_MapReduce<This: mapreduce::MapReduce>(it: This, _: &dyn mapreduce::MapReduce) -> impl Send + Sync { it }
struct mapreduce_MapReduce_impl<This>(This);
impl<This> mapreduce::MapReduce for mapreduce_MapReduce_impl<This> where Self: Send + Sync {
    fn submit<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobSpec) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobId, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn status<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobId) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobStatus, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn list<'life0, 'async_trait>(self: &'life0 Self, _: Option<mapreduce::JobId>) -> Pin<Box<dyn Future<Output = Result<mapreduce::JobPage, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn cancel<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::JobId) -> Pin<Box<dyn Future<Output = Result<(), mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn logs<'life0, 'async_trait>(self: &'life0 Self, _: mapreduce::LogRequest) -> Pin<Box<dyn Future<Output = Result<Vec<mapreduce::AttemptLog>, mapreduce::MapReduceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
}
fn mapreduce_MapReduceError(it: mapreduce::MapReduceError) { use mapreduce::MapReduceError as Enum; match &it { Enum::Invalid { reason } => { is::<String>(reason); } Enum::NoInput { path } => { is::<String>(path); } Enum::OutputExists { path } => { is::<String>(path); } Enum::NoSuchJob { job } => { is::<mapreduce::JobId>(job); } Enum::JobEnded { job } => { is::<mapreduce::JobId>(job); } Enum::Overloaded { active } => { is::<usize>(active); } Enum::Unavailable { reason } => { is::<String>(reason); } Enum::Files(_0) => { is::<files::FilesError>(_0); } Enum::Folder { path, reason } => { is::<String>(path); is::<String>(reason); } Enum::Internal { reason } => { is::<String>(reason); } } }
fn mapreduce_MapReduceError_invalid(a: impl Into<String>) -> mapreduce::MapReduceError { mapreduce::MapReduceError::invalid(a) }
fn mapreduce_MapReduceError_internal(a: impl std::string::ToString) -> mapreduce::MapReduceError { mapreduce::MapReduceError::internal(a) }
fn mapreduce_MapReduceError_unavailable(a: impl std::string::ToString) -> mapreduce::MapReduceError { mapreduce::MapReduceError::unavailable(a) }
fn mapreduce_MapReduceError_is_retryable(a: &mapreduce::MapReduceError) -> bool { mapreduce::MapReduceError::is_retryable(a) }
fn mapreduce_MapReduceError_traits() where mapreduce::MapReduceError: Clone + Debug + DeserializeOwned + Display + Eq + From<files::FilesError> + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error {}
async fn mapreduce_MapReduceNode_start(a: types::NodeId, b: std::path::PathBuf, c: Arc<dyn kv::Kv>, d: Arc<dyn files::FileSystem>, e: onefold_transport::Peers) -> Result<mapreduce::MapReduceNode, mapreduce::MapReduceError> { sendable(mapreduce::MapReduceNode::start(a, b, c, d, e)).await }
async fn mapreduce_MapReduceNode_start_in(a: mapreduce::Protection, b: types::NodeId, c: std::path::PathBuf, d: Arc<dyn kv::Kv>, e: Arc<dyn files::FileSystem>, f: onefold_transport::Peers) -> Result<mapreduce::MapReduceNode, mapreduce::MapReduceError> { sendable(mapreduce::MapReduceNode::start_in(a, b, c, d, e, f)).await }
async fn mapreduce_MapReduceNode_user_of(a: &mapreduce::MapReduceNode, b: mapreduce::JobId) -> Result<Option<String>, mapreduce::MapReduceError> { sendable(mapreduce::MapReduceNode::user_of(a, b)).await }
fn mapreduce_MapReduceNode_mapreduce(a: &mapreduce::MapReduceNode) -> Arc<dyn mapreduce::MapReduce> { mapreduce::MapReduceNode::mapreduce(a) }
fn mapreduce_MapReduceNode_register(a: &mapreduce::MapReduceNode, b: &mut onefold_transport::Router) { mapreduce::MapReduceNode::register(a, b) }
async fn mapreduce_MapReduceNode_shutdown(a: &mapreduce::MapReduceNode) { sendable(mapreduce::MapReduceNode::shutdown(a)).await }
fn mapreduce_MapReduceNode_traits() where mapreduce::MapReduceNode: Send + Sync + Unpin {}
fn mapreduce_Phase(it: mapreduce::Phase) { use mapreduce::Phase as Enum; match &it { Enum::Preparing => {} Enum::Mapping => {} Enum::Reducing => {} Enum::Succeeded => {} Enum::Failed => {} Enum::Cancelled => {} } }
const fn mapreduce_Phase_is_ended(a: mapreduce::Phase) -> bool { mapreduce::Phase::is_ended(a) }
fn mapreduce_Phase_traits() where mapreduce::Phase: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn mapreduce_Program(it: mapreduce::Program) { use mapreduce::Program as Enum; match &it { Enum::WordCount => {} Enum::Grep { pattern } => { is::<String>(pattern); } Enum::Streaming { mapper, combiner, reducer } => { is::<String>(mapper); is::<Option<String>>(combiner); is::<Option<String>>(reducer); } } }
fn mapreduce_Program_traits() where mapreduce::Program: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_Protection(vault: onefold_cipher::Vault, sandbox: Option<Arc<onefold_sandbox::Sandbox>>) -> mapreduce::Protection { mapreduce::Protection { vault, sandbox } }
fn mapreduce_Protection_traits() where mapreduce::Protection: Clone + Debug + Default + Send + Sync + Unpin {}
fn mapreduce_RemoteMapReduce_new(a: onefold_transport::Peers, b: Vec<String>) -> mapreduce::RemoteMapReduce { mapreduce::RemoteMapReduce::new(a, b) }
fn mapreduce_RemoteMapReduce_traits() where mapreduce::RemoteMapReduce: Send + Sync + Unpin + mapreduce::MapReduce {}
fn mapreduce_ShippedFile(name: String, content: Bytes) -> mapreduce::ShippedFile { mapreduce::ShippedFile { name, content } }
fn mapreduce_ShippedFile_traits() where mapreduce::ShippedFile: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_TaskCounts(total: u32, done: u32, running: u32, permille: u32) -> mapreduce::TaskCounts { mapreduce::TaskCounts { total, done, running, permille } }
fn mapreduce_TaskCounts_traits() where mapreduce::TaskCounts: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn mapreduce_TaskKind(it: mapreduce::TaskKind) { use mapreduce::TaskKind as Enum; match &it { Enum::Map => {} Enum::Reduce => {} } }
fn mapreduce_TaskKind_traits() where mapreduce::TaskKind: Clone + Copy + Debug + DeserializeOwned + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn mapreduce_TaskName(kind: mapreduce::TaskKind, index: u32) -> mapreduce::TaskName { mapreduce::TaskName { kind, index } }
const fn mapreduce_TaskName_map(a: u32) -> mapreduce::TaskName { mapreduce::TaskName::map(a) }
const fn mapreduce_TaskName_reduce(a: u32) -> mapreduce::TaskName { mapreduce::TaskName::reduce(a) }
fn mapreduce_TaskName_traits() where mapreduce::TaskName: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin + std::str::FromStr<Err = mapreduce::MapReduceError> {}
fn mapreduce_Words(it: mapreduce::Words) { use mapreduce::Words as Enum; match &it { Enum::Unicode => {} Enum::Ascii => {} } }
fn mapreduce_Words_traits() where mapreduce::Words: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn mapreduce_leads_through_hidden(a: &str) -> bool { mapreduce::leads_through_hidden(a) }
const mapreduce_limits_ATTEMPTS_FAILED_MAX: u32 = mapreduce::limits::ATTEMPTS_FAILED_MAX;
const mapreduce_limits_COUNTERS_MAX: usize = mapreduce::limits::COUNTERS_MAX;
const mapreduce_limits_COUNTER_NAME_BYTES_MAX: usize = mapreduce::limits::COUNTER_NAME_BYTES_MAX;
const mapreduce_limits_COUNT_BYTES_DEFAULT: usize = mapreduce::limits::COUNT_BYTES_DEFAULT;
const mapreduce_limits_FAILURES_KEPT_MAX: usize = mapreduce::limits::FAILURES_KEPT_MAX;
const mapreduce_limits_FETCHES_MAX: usize = mapreduce::limits::FETCHES_MAX;
const mapreduce_limits_FETCH_BYTES_DEFAULT: usize = mapreduce::limits::FETCH_BYTES_DEFAULT;
const mapreduce_limits_FETCH_FAILURES_MAX: u32 = mapreduce::limits::FETCH_FAILURES_MAX;
const mapreduce_limits_FETCH_PIECE_BYTES_MAX: usize = mapreduce::limits::FETCH_PIECE_BYTES_MAX;
const mapreduce_limits_FILES_PATIENCE: Duration = mapreduce::limits::FILES_PATIENCE;
const mapreduce_limits_HEARTBEAT_INTERVAL: Duration = mapreduce::limits::HEARTBEAT_INTERVAL;
const mapreduce_limits_INPUT_PATHS_MAX: usize = mapreduce::limits::INPUT_PATHS_MAX;
const mapreduce_limits_JOBS_ACTIVE_MAX: usize = mapreduce::limits::JOBS_ACTIVE_MAX;
const mapreduce_limits_JOBS_KEPT_MAX: usize = mapreduce::limits::JOBS_KEPT_MAX;
const mapreduce_limits_LOGS_ANSWER_BYTES_MAX: usize = mapreduce::limits::LOGS_ANSWER_BYTES_MAX;
const mapreduce_limits_LOGS_BYTES_MAX: u64 = mapreduce::limits::LOGS_BYTES_MAX;
const mapreduce_limits_LOG_BYTES_MAX: usize = mapreduce::limits::LOG_BYTES_MAX;
const mapreduce_limits_LOG_TAIL_BYTES_MAX: usize = mapreduce::limits::LOG_TAIL_BYTES_MAX;
const mapreduce_limits_MAP_TASKS_MAX: usize = mapreduce::limits::MAP_TASKS_MAX;
const mapreduce_limits_MERGE_WAYS_MAX: usize = mapreduce::limits::MERGE_WAYS_MAX;
const mapreduce_limits_REASON_BYTES_MAX: usize = mapreduce::limits::REASON_BYTES_MAX;
const mapreduce_limits_RECORD_BYTES_MAX: usize = mapreduce::limits::RECORD_BYTES_MAX;
const mapreduce_limits_REDUCE_TASKS_MAX: u32 = mapreduce::limits::REDUCE_TASKS_MAX;
const mapreduce_limits_SHIPPED_BYTES_MAX: usize = mapreduce::limits::SHIPPED_BYTES_MAX;
const mapreduce_limits_SORT_BYTES_DEFAULT: usize = mapreduce::limits::SORT_BYTES_DEFAULT;
const mapreduce_limits_SPEC_BYTES_MAX: usize = mapreduce::limits::SPEC_BYTES_MAX;
const mapreduce_limits_SPLIT_BYTES_MAX: u64 = mapreduce::limits::SPLIT_BYTES_MAX;
const mapreduce_limits_SPLIT_FILES_MAX: usize = mapreduce::limits::SPLIT_FILES_MAX;
const mapreduce_limits_TASK_TIMEOUT_DEFAULT: Duration = mapreduce::limits::TASK_TIMEOUT_DEFAULT;
const mapreduce_limits_USER_COUNTERS_MAX: usize = mapreduce::limits::USER_COUNTERS_MAX;
const mapreduce_limits_WORKER_TIMEOUT: Duration = mapreduce::limits::WORKER_TIMEOUT;
fn mapreduce_local_etag(a: &std::path::Path) -> std::io::Result<String> { mapreduce::local_etag(a) }
fn mapreduce_methods_CancelMethod() -> mapreduce::methods::CancelMethod { mapreduce::methods::CancelMethod }
fn mapreduce_methods_CancelMethod_traits() where mapreduce::methods::CancelMethod: Send + Sync + Unpin + onefold_transport::Method<Request = mapreduce::JobId, Response = ()> {}
fn mapreduce_methods_ListMethod() -> mapreduce::methods::ListMethod { mapreduce::methods::ListMethod }
fn mapreduce_methods_ListMethod_traits() where mapreduce::methods::ListMethod: Send + Sync + Unpin + onefold_transport::Method<Request = Option<mapreduce::JobId>, Response = mapreduce::JobPage> {}
fn mapreduce_methods_LogsMethod() -> mapreduce::methods::LogsMethod { mapreduce::methods::LogsMethod }
fn mapreduce_methods_LogsMethod_traits() where mapreduce::methods::LogsMethod: Send + Sync + Unpin + onefold_transport::Method<Request = mapreduce::LogRequest, Response = Vec<mapreduce::AttemptLog>> {}
fn mapreduce_methods_StatusMethod() -> mapreduce::methods::StatusMethod { mapreduce::methods::StatusMethod }
fn mapreduce_methods_StatusMethod_traits() where mapreduce::methods::StatusMethod: Send + Sync + Unpin + onefold_transport::Method<Request = mapreduce::JobId, Response = mapreduce::JobStatus> {}
fn mapreduce_methods_SubmitMethod() -> mapreduce::methods::SubmitMethod { mapreduce::methods::SubmitMethod }
fn mapreduce_methods_SubmitMethod_traits() where mapreduce::methods::SubmitMethod: Send + Sync + Unpin + onefold_transport::Method<Request = mapreduce::methods::SubmitRequest, Response = mapreduce::JobId> {}
fn mapreduce_methods_SubmitRequest(it: mapreduce::methods::SubmitRequest) { is::<mapreduce::JobSpec>(&it.spec); }
fn mapreduce_methods_SubmitRequest_traits() where mapreduce::methods::SubmitRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn mapreduce_methods_TimelineMethod() -> mapreduce::methods::TimelineMethod { mapreduce::methods::TimelineMethod }
fn mapreduce_methods_TimelineMethod_traits() where mapreduce::methods::TimelineMethod: Send + Sync + Unpin + onefold_transport::Method<Request = mapreduce::JobId, Response = mapreduce::JobTimeline> {}
fn mapreduce_run_local(a: mapreduce::JobSpec, b: &mapreduce::LocalOptions, c: impl FnMut(&mapreduce::JobStatus)) -> Result<mapreduce::JobStatus, mapreduce::MapReduceError> { mapreduce::run_local(a, b, c) }
async fn mapreduce_wait(a: &dyn mapreduce::MapReduce, b: mapreduce::JobId, c: impl FnMut(&mapreduce::JobStatus) + Send) -> Result<mapreduce::JobStatus, mapreduce::MapReduceError> { mapreduce::wait(a, b, c).await }
const fn types_AdaptiveTimeout_new(a: u32, b: u32) -> types::AdaptiveTimeout { types::AdaptiveTimeout::new(a, b) }
const fn types_AdaptiveTimeout_ticks(a: types::AdaptiveTimeout) -> u32 { types::AdaptiveTimeout::ticks(a) }
const fn types_AdaptiveTimeout_ticks_min(a: types::AdaptiveTimeout) -> u32 { types::AdaptiveTimeout::ticks_min(a) }
const fn types_AdaptiveTimeout_doublings(a: types::AdaptiveTimeout) -> u32 { types::AdaptiveTimeout::doublings(a) }
const fn types_AdaptiveTimeout_doublings_max(a: types::AdaptiveTimeout) -> u32 { types::AdaptiveTimeout::doublings_max(a) }
fn types_AdaptiveTimeout_double(a: &mut types::AdaptiveTimeout) { types::AdaptiveTimeout::double(a) }
fn types_AdaptiveTimeout_halve(a: &mut types::AdaptiveTimeout) { types::AdaptiveTimeout::halve(a) }
fn types_AdaptiveTimeout_is_calm(a: types::AdaptiveTimeout, b: u64) -> bool { types::AdaptiveTimeout::is_calm(a, b) }
fn types_AdaptiveTimeout_calm_ticks(a: types::AdaptiveTimeout) -> u64 { types::AdaptiveTimeout::calm_ticks(a) }
fn types_AdaptiveTimeout_traits() where types::AdaptiveTimeout: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
const types_BUCKET_BOUNDS_SECONDS: [f64; 14] = types::BUCKET_BOUNDS_SECONDS;
fn types_ChunkId(_0: u64) -> types::ChunkId { types::ChunkId(_0) }
const types_ChunkId_ZERO: types::ChunkId = types::ChunkId::ZERO;
const fn types_ChunkId_get(a: types::ChunkId) -> u64 { types::ChunkId::get(a) }
const fn types_ChunkId_next(a: types::ChunkId) -> types::ChunkId { types::ChunkId::next(a) }
fn types_ChunkId_traits() where types::ChunkId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_ChunkVersion(_0: u64) -> types::ChunkVersion { types::ChunkVersion(_0) }
const types_ChunkVersion_ZERO: types::ChunkVersion = types::ChunkVersion::ZERO;
const fn types_ChunkVersion_get(a: types::ChunkVersion) -> u64 { types::ChunkVersion::get(a) }
const fn types_ChunkVersion_next(a: types::ChunkVersion) -> types::ChunkVersion { types::ChunkVersion::next(a) }
fn types_ChunkVersion_traits() where types::ChunkVersion: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_ClusterId(_0: u64) -> types::ClusterId { types::ClusterId(_0) }
fn types_ClusterId_traits() where types::ClusterId: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_Distance(it: types::Distance) { use types::Distance as Enum; match &it { Enum::Same => {} Enum::Rack => {} Enum::Zone => {} Enum::Far => {} } }
fn types_Distance_traits() where types::Distance: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {}
fn types_DurationCounts(buckets: [u64; 15], sum: Duration) -> types::DurationCounts { types::DurationCounts { buckets, sum } }
fn types_DurationCounts_traits() where types::DurationCounts: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn types_DurationHistogram_add(a: &types::DurationHistogram, b: Duration) { types::DurationHistogram::add(a, b) }
fn types_DurationHistogram_counts(a: &types::DurationHistogram) -> types::DurationCounts { types::DurationHistogram::counts(a) }
fn types_DurationHistogram_traits() where types::DurationHistogram: Debug + Default + Send + Sync + Unpin {}
fn types_GroupId(_0: u64) -> types::GroupId { types::GroupId(_0) }
const types_GroupId_ZERO: types::GroupId = types::GroupId::ZERO;
const fn types_GroupId_get(a: types::GroupId) -> u64 { types::GroupId::get(a) }
const fn types_GroupId_next(a: types::GroupId) -> types::GroupId { types::GroupId::next(a) }
const types_GroupId_SYSTEM: types::GroupId = types::GroupId::SYSTEM;
const types_GroupId_KV: types::GroupId = types::GroupId::KV;
const types_GroupId_NAMESPACE: types::GroupId = types::GroupId::NAMESPACE;
const types_GroupId_FIRST_KEYSPACE: types::GroupId = types::GroupId::FIRST_KEYSPACE;
const fn types_GroupId_is_keyspace(a: types::GroupId) -> bool { types::GroupId::is_keyspace(a) }
fn types_GroupId_traits() where types::GroupId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
const types_LOCATION_NAME_CHARACTERS_MAX: usize = types::LOCATION_NAME_CHARACTERS_MAX;
fn types_Leadership(leader: Option<types::NodeId>, term: types::Term, is_self: bool) -> types::Leadership { types::Leadership { leader, term, is_self } }
fn types_Leadership_traits() where types::Leadership: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn types_Location(zone: String, rack: String) -> types::Location { types::Location { zone, rack } }
fn types_Location_is_name(a: &str) -> bool { types::Location::is_name(a) }
fn types_Location_traits() where types::Location: Clone + Debug + Default + DeserializeOwned + Display + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_Locations_new(a: &std::collections::BTreeMap<types::NodeId, types::Location>) -> types::Locations { types::Locations::new(a) }
fn types_Locations_of(a: &[&str]) -> types::Locations { types::Locations::of(a) }
fn types_Locations_spread(a: &types::Locations, b: impl IntoIterator<Item = types::NodeId>) -> types::Spread { types::Locations::spread(a, b) }
fn types_Locations_farthest(a: &types::Locations, b: &[types::NodeId], c: &[types::NodeId]) -> Option<types::NodeId> { types::Locations::farthest(a, b, c) }
fn types_Locations_choose(a: &types::Locations, b: &[types::NodeId], c: &[types::NodeId], d: usize) -> Vec<types::NodeId> { types::Locations::choose(a, b, c, d) }
fn types_Locations_distance(a: &types::Locations, b: types::NodeId, c: types::NodeId) -> types::Distance { types::Locations::distance(a, b, c) }
fn types_Locations_traits() where types::Locations: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {}
fn types_LogIndex(_0: u64) -> types::LogIndex { types::LogIndex(_0) }
const types_LogIndex_ZERO: types::LogIndex = types::LogIndex::ZERO;
const fn types_LogIndex_get(a: types::LogIndex) -> u64 { types::LogIndex::get(a) }
const fn types_LogIndex_next(a: types::LogIndex) -> types::LogIndex { types::LogIndex::next(a) }
fn types_LogIndex_traits() where types::LogIndex: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_NodeId(_0: u64) -> types::NodeId { types::NodeId(_0) }
const types_NodeId_ZERO: types::NodeId = types::NodeId::ZERO;
const fn types_NodeId_get(a: types::NodeId) -> u64 { types::NodeId::get(a) }
const fn types_NodeId_next(a: types::NodeId) -> types::NodeId { types::NodeId::next(a) }
fn types_NodeId_traits() where types::NodeId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_Revision(_0: u64) -> types::Revision { types::Revision(_0) }
const types_Revision_ZERO: types::Revision = types::Revision::ZERO;
const fn types_Revision_get(a: types::Revision) -> u64 { types::Revision::get(a) }
const fn types_Revision_next(a: types::Revision) -> types::Revision { types::Revision::next(a) }
fn types_Revision_traits() where types::Revision: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
const fn types_Seldom_new() -> types::Seldom { types::Seldom::new() }
fn types_Seldom_is_due(a: &types::Seldom) -> bool { types::Seldom::is_due(a) }
fn types_Seldom_traits() where types::Seldom: Debug + Default + Send + Sync + Unpin {}
fn types_SessionId(_0: u64) -> types::SessionId { types::SessionId(_0) }
const types_SessionId_ZERO: types::SessionId = types::SessionId::ZERO;
const fn types_SessionId_get(a: types::SessionId) -> u64 { types::SessionId::get(a) }
const fn types_SessionId_next(a: types::SessionId) -> types::SessionId { types::SessionId::next(a) }
fn types_SessionId_traits() where types::SessionId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_SessionTag(session: types::SessionId, sequence: u64, acknowledged_below: u64) -> types::SessionTag { types::SessionTag { session, sequence, acknowledged_below } }
fn types_SessionTag_traits() where types::SessionTag: Clone + Copy + Debug + DeserializeOwned + Eq + Hash + PartialEq + Send + Serialize + Sync + Unpin {}
fn types_Spread_traits() where types::Spread: Clone + Copy + Debug + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {}
fn types_Term(_0: u64) -> types::Term { types::Term(_0) }
const types_Term_ZERO: types::Term = types::Term::ZERO;
const fn types_Term_get(a: types::Term) -> u64 { types::Term::get(a) }
const fn types_Term_next(a: types::Term) -> types::Term { types::Term::next(a) }
fn types_Term_traits() where types::Term: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_Timestamp(_0: u64) -> types::Timestamp { types::Timestamp(_0) }
const types_Timestamp_ZERO: types::Timestamp = types::Timestamp::ZERO;
const fn types_Timestamp_get(a: types::Timestamp) -> u64 { types::Timestamp::get(a) }
const fn types_Timestamp_next(a: types::Timestamp) -> types::Timestamp { types::Timestamp::next(a) }
fn types_Timestamp_traits() where types::Timestamp: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + From<u64> + Hash + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn types_address_bare_host(a: &str) -> &str { types::address::bare_host(a) }
fn types_address_host(a: &str) -> &str { types::address::host(a) }
fn types_address_split(a: &str) -> Option<(&str, u16)> { types::address::split(a) }
const types_limits_CHUNK_BLOCK_BYTES: u64 = types::limits::CHUNK_BLOCK_BYTES;
const types_limits_CHUNK_BYTES_MAX: u64 = types::limits::CHUNK_BYTES_MAX;
const types_limits_CHUNK_REPLICAS: usize = types::limits::CHUNK_REPLICAS;
const types_limits_COMMAND_BYTES_MAX: usize = types::limits::COMMAND_BYTES_MAX;
const types_limits_FRAME_BYTES_MAX: usize = types::limits::FRAME_BYTES_MAX;
fn types_serialize_after<T: Serialize + ?Sized>(a: Vec<u8>, b: &T) -> postcard::Result<Vec<u8>> { types::serialize_after::<T>(a, b) }
fn types_share_Pool_new(a: usize) -> types::share::Pool { types::share::Pool::new(a) }
fn types_share_Pool_share(a: &types::share::Pool) -> types::share::Share { types::share::Pool::share(a) }
fn types_share_Pool_traits() where types::share::Pool: Clone + Debug + Send + Sync + Unpin {}
fn types_share_Share_take(a: &types::share::Share, b: usize) -> Option<types::share::Taken> { types::share::Share::take(a, b) }
fn types_share_Share_has_room(a: &types::share::Share) -> bool { types::share::Share::has_room(a) }
fn types_share_Share_hold(a: &types::share::Share, b: usize) -> types::share::Taken { types::share::Share::hold(a, b) }
fn types_share_Share_taken(a: &types::share::Share) -> usize { types::share::Share::taken(a) }
fn types_share_Share_traits() where types::share::Share: Clone + Debug + Send + Sync + Unpin {}
fn types_share_Taken_resize(a: &mut types::share::Taken, b: usize) { types::share::Taken::resize(a, b) }
fn types_share_Taken_traits() where types::share::Taken: Debug + Send + Sync + Unpin + std::ops::Drop {}
const fn types_share_allows(a: usize, b: usize, c: usize, d: usize) -> bool { types::share::allows(a, b, c, d) }
fn onefold_transport_Refusal(it: onefold_transport::Refusal) { use onefold_transport::Refusal as Enum; match &it { Enum::OtherCluster { dialler, listener } => { is::<types::ClusterId>(dialler); is::<types::ClusterId>(listener); } Enum::WrongNode { expected, actual } => { is::<types::NodeId>(expected); is::<Option<types::NodeId>>(actual); } Enum::DuplicateNode { node } => { is::<types::NodeId>(node); } Enum::Full { connections_max } => { is::<u64>(connections_max); } Enum::OtherVersion { dialler, listener } => { is::<u16>(dialler); is::<u16>(listener); } Enum::Removed { node } => { is::<types::NodeId>(node); } Enum::Unknown(_0) => { is::<String>(_0); } Enum::Untrusted(_0) => { is::<String>(_0); } } }
const fn onefold_transport_Refusal_kind(a: &onefold_transport::Refusal) -> &'static str { onefold_transport::Refusal::kind(a) }
fn onefold_transport_Refusal_traits() where onefold_transport::Refusal: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error {}
fn onefold_transport_RemoteError(code: client::RemoteCode, message: String, detail: Bytes) -> onefold_transport::RemoteError { onefold_transport::RemoteError { code, message, detail } }
fn onefold_transport_RemoteError_with_detail<T: Serialize>(a: onefold_transport::RemoteError, b: &T) -> onefold_transport::RemoteError { onefold_transport::RemoteError::with_detail::<T>(a, b) }
fn onefold_transport_RemoteError_detail<T: DeserializeOwned>(a: &onefold_transport::RemoteError) -> Option<T> { onefold_transport::RemoteError::detail::<T>(a) }
fn onefold_transport_RemoteError_traits() where onefold_transport::RemoteError: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error, client::CallError: From<onefold_transport::RemoteError> {}
fn onefold_tls_Keys_without_trust(a: onefold_tls::Keys) -> onefold_tls::Keys { onefold_tls::Keys::without_trust(a) }
fn onefold_tls_Keys_subject(a: &onefold_tls::Keys) -> Option<onefold_tls::Subject> { onefold_tls::Keys::subject(a) }
fn onefold_tls_Keys_is_valid_at(a: &onefold_tls::Keys, b: &str) -> bool { onefold_tls::Keys::is_valid_at(a, b) }
fn onefold_tls_Keys_expiry(a: &onefold_tls::Keys) -> Option<i64> { onefold_tls::Keys::expiry(a) }
fn onefold_tls_Keys_trusted_pem(a: &onefold_tls::Keys) -> String { onefold_tls::Keys::trusted_pem(a) }
fn onefold_tls_Keys_traits() where onefold_tls::Keys: Clone + PartialEq + Send + Sync + Unpin {}
fn onefold_transport_AnyNode_peers<'s>(a: &'s onefold_transport::AnyNode) -> &'s onefold_transport::Peers { onefold_transport::AnyNode::peers(a) }
fn onefold_transport_AnyNode_addresses<'s>(a: &'s onefold_transport::AnyNode) -> &'s [String] { onefold_transport::AnyNode::addresses(a) }
fn onefold_transport_AnyNode_preferred(a: &onefold_transport::AnyNode) -> usize { onefold_transport::AnyNode::preferred(a) }
async fn onefold_transport_AnyNode_call<M: onefold_transport::Method>(a: &onefold_transport::AnyNode, b: &M::Request, c: Bytes, d: onefold_transport::Attempts) -> Result<onefold_transport::Reply<M::Response>, client::CallError> { onefold_transport::AnyNode::call::<M>(a, b, c, d).await }
fn onefold_transport_AnyNode_prefer_leader(a: &onefold_transport::AnyNode, b: usize, c: bool) { onefold_transport::AnyNode::prefer_leader(a, b, c) }
fn onefold_transport_AnyNode_traits() where onefold_transport::AnyNode: Clone + Send + Sync + Unpin {}
fn onefold_files_core_content_Pieces_traits() where onefold_files_core::content::Pieces: Iterator<Item = files::Extent> + Send + Sync + Unpin {}
fn onefold_cipher_Vault_key<'s>(a: &'s onefold_cipher::Vault) -> Option<&'s onefold_cipher::Key> { onefold_cipher::Vault::key(a) }
fn onefold_cipher_Vault_seal(a: &onefold_cipher::Vault, b: &[u8], c: Bytes) -> Bytes { onefold_cipher::Vault::seal(a, b, c) }
fn onefold_cipher_Vault_open(a: &onefold_cipher::Vault, b: &[u8], c: Bytes) -> Option<Bytes> { onefold_cipher::Vault::open(a, b, c) }
fn onefold_cipher_Vault_create_file(a: &onefold_cipher::Vault, b: &std::path::Path) -> std::io::Result<onefold_cipher::VaultFile> { onefold_cipher::Vault::create_file(a, b) }
fn onefold_cipher_Vault_open_file(a: &onefold_cipher::Vault, b: &std::path::Path) -> std::io::Result<onefold_cipher::VaultFile> { onefold_cipher::Vault::open_file(a, b) }
fn onefold_cipher_Vault_traits() where onefold_cipher::Vault: Clone + Debug + Default + Send + Sync + Unpin {}
fn onefold_sandbox_Sandbox_prepare(a: &onefold_sandbox::Sandbox, b: &onefold_sandbox::Job<'_>) -> Result<(std::process::Command, onefold_sandbox::Cgroup), String> { onefold_sandbox::Sandbox::prepare(a, b) }
fn onefold_sandbox_Sandbox_traits() where onefold_sandbox::Sandbox: Debug + Send + Sync + Unpin {}
fn onefold_tls_Subject(it: onefold_tls::Subject) { is::<String>(&it.name); is::<Option<client::Role>>(&it.role); is::<Option<u64>>(&it.user); }
fn onefold_tls_Subject_traits() where onefold_tls::Subject: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn onefold_transport_Peers_within(a: &onefold_transport::Peers, b: Arc<onefold_transport::Router>, c: onefold_transport::Visitor) -> onefold_transport::Peers { onefold_transport::Peers::within(a, b, c) }
fn onefold_transport_Peers_set_address(a: &onefold_transport::Peers, b: types::NodeId, c: impl Into<String>) { onefold_transport::Peers::set_address(a, b, c) }
fn onefold_transport_Peers_remove_address(a: &onefold_transport::Peers, b: types::NodeId) { onefold_transport::Peers::remove_address(a, b) }
fn onefold_transport_Peers_address(a: &onefold_transport::Peers, b: types::NodeId) -> Option<String> { onefold_transport::Peers::address(a, b) }
fn onefold_transport_Peers_addresses(a: &onefold_transport::Peers) -> std::collections::BTreeMap<types::NodeId, String> { onefold_transport::Peers::addresses(a) }
fn onefold_transport_Peers_is_connected(a: &onefold_transport::Peers, b: types::NodeId, c: onefold_transport::Class) -> bool { onefold_transport::Peers::is_connected(a, b, c) }
fn onefold_transport_Peers_send(a: &onefold_transport::Peers, b: types::NodeId, c: onefold_transport::MethodId, d: Bytes) -> bool { onefold_transport::Peers::send(a, b, c, d) }
fn onefold_transport_Peers_send_by(a: &onefold_transport::Peers, b: types::NodeId, c: onefold_transport::Class, d: onefold_transport::MethodId, e: Bytes) -> bool { onefold_transport::Peers::send_by(a, b, c, d, e) }
async fn onefold_transport_Peers_call<M: onefold_transport::Method>(a: &onefold_transport::Peers, b: types::NodeId, c: onefold_transport::Class, d: &M::Request, e: Bytes, f: Duration) -> Result<(M::Response, Bytes), client::CallError> { onefold_transport::Peers::call::<M>(a, b, c, d, e, f).await }
async fn onefold_transport_Peers_ask<M: onefold_transport::Method>(a: &onefold_transport::Peers, b: types::NodeId, c: &M::Request, d: Duration) -> Result<M::Response, client::CallError> { onefold_transport::Peers::ask::<M>(a, b, c, d).await }
async fn onefold_transport_Peers_call_address<M: onefold_transport::Method>(a: &onefold_transport::Peers, b: &str, c: onefold_transport::Class, d: &M::Request, e: Bytes, f: Duration) -> Result<(M::Response, Bytes), client::CallError> { onefold_transport::Peers::call_address::<M>(a, b, c, d, e, f).await }
fn onefold_transport_Peers_status(a: &onefold_transport::Peers) -> Arc<onefold_transport::TransportStatus> { onefold_transport::Peers::status(a) }
fn onefold_transport_Peers_traits() where onefold_transport::Peers: Clone + Send + Sync + Unpin {}
fn onefold_transport_Reply<R>(response: R, body: Bytes, place: usize) -> onefold_transport::Reply<R> { onefold_transport::Reply { response, body, place } }
fn onefold_transport_Reply_traits_0<R>(it: onefold_transport::Reply<R>) -> impl Send where R: Send { it }
fn onefold_transport_Reply_traits_1<R>(it: onefold_transport::Reply<R>) -> impl Sync where R: Sync { it }
fn onefold_transport_Reply_traits_2<R>(it: onefold_transport::Reply<R>) -> impl Unpin where R: Unpin { it }
fn onefold_transport_Reply_traits_3<R: Debug>(it: onefold_transport::Reply<R>) -> impl Debug { it }
fn onefold_cipher_Key_reveal(a: &onefold_cipher::Key) -> String { onefold_cipher::Key::reveal(a) }
fn onefold_cipher_Key_derive(a: &onefold_cipher::Key, b: &'static str, c: &[u8]) -> [u8; 32] { onefold_cipher::Key::derive(a, b, c) }
fn onefold_cipher_Key_seal(a: &onefold_cipher::Key, b: &[u8], c: &[u8]) -> Vec<u8> { onefold_cipher::Key::seal(a, b, c) }
fn onefold_cipher_Key_open(a: &onefold_cipher::Key, b: &[u8], c: &[u8]) -> Option<Vec<u8>> { onefold_cipher::Key::open(a, b, c) }
fn onefold_cipher_Key_wrap(a: &onefold_cipher::Key, b: &onefold_cipher::Key) -> String { onefold_cipher::Key::wrap(a, b) }
fn onefold_cipher_Key_unwrap_key(a: &onefold_cipher::Key, b: &str) -> Option<onefold_cipher::Key> { onefold_cipher::Key::unwrap_key(a, b) }
fn onefold_cipher_Key_traits() where onefold_cipher::Key: Clone + Debug + Send + Sync + Unpin {}
fn onefold_cipher_VaultFile_raw<'s>(a: &'s onefold_cipher::VaultFile) -> &'s std::fs::File { onefold_cipher::VaultFile::raw(a) }
fn onefold_cipher_VaultFile_raw_offset(a: &onefold_cipher::VaultFile, b: u64) -> u64 { onefold_cipher::VaultFile::raw_offset(a, b) }
fn onefold_cipher_VaultFile_size(a: &onefold_cipher::VaultFile) -> std::io::Result<u64> { onefold_cipher::VaultFile::size(a) }
fn onefold_cipher_VaultFile_set_len(a: &onefold_cipher::VaultFile, b: u64) -> std::io::Result<()> { onefold_cipher::VaultFile::set_len(a, b) }
fn onefold_cipher_VaultFile_try_clone(a: &onefold_cipher::VaultFile) -> std::io::Result<onefold_cipher::VaultFile> { onefold_cipher::VaultFile::try_clone(a) }
fn onefold_cipher_VaultFile_traits() where onefold_cipher::VaultFile: Debug + Send + Sync + Unpin + std::io::Read + std::io::Seek + std::io::Write + std::os::unix::fs::FileExt {}
fn onefold_sandbox_Cgroup_limit_met(a: &onefold_sandbox::Cgroup) -> Option<&'static str> { onefold_sandbox::Cgroup::limit_met(a) }
fn onefold_sandbox_Cgroup_traits() where onefold_sandbox::Cgroup: Default + Send + Sync + Unpin + std::ops::Drop {}
fn onefold_transport_TransportStatus(connections_open: onefold_transport::Counter, connections_total: onefold_transport::Counter, connect_failures_total: onefold_transport::Counter, handshakes_refused_total: onefold_transport::KindCounter, connections_silent_total: onefold_transport::Counter, frames_malformed_total: onefold_transport::KindCounter, frames_sent_total: onefold_transport::Counter, bytes_sent_total: onefold_transport::Counter, frames_received_total: onefold_transport::Counter, bytes_received_total: onefold_transport::Counter, one_way_total: onefold_transport::Counter, one_way_dropped_total: onefold_transport::Counter, calls_total: onefold_transport::Counter, calls_in_flight: onefold_transport::Counter, calls_timed_out_total: onefold_transport::Counter, calls_cancelled_total: onefold_transport::Counter, calls_overloaded_total: onefold_transport::Counter, response_bytes: onefold_transport::Counter, handlers_panicked_total: onefold_transport::Counter, nodes: onefold_transport::Traffic) -> onefold_transport::TransportStatus { onefold_transport::TransportStatus { connections_open, connections_total, connect_failures_total, handshakes_refused_total, connections_silent_total, frames_malformed_total, frames_sent_total, bytes_sent_total, frames_received_total, bytes_received_total, one_way_total, one_way_dropped_total, calls_total, calls_in_flight, calls_timed_out_total, calls_cancelled_total, calls_overloaded_total, response_bytes, handlers_panicked_total, nodes } }
fn onefold_transport_TransportStatus_traits() where onefold_transport::TransportStatus: Debug + Default + Send + Sync + Unpin {}
fn onefold_transport_Counter_get(a: &onefold_transport::Counter) -> u64 { onefold_transport::Counter::get(a) }
fn onefold_transport_Counter_traits() where onefold_transport::Counter: Debug + Default + Send + Sync + Unpin {}
fn onefold_transport_KindCounter_get(a: &onefold_transport::KindCounter) -> u64 { onefold_transport::KindCounter::get(a) }
fn onefold_transport_KindCounter_kinds(a: &onefold_transport::KindCounter) -> impl Iterator<Item = (&'static str, u64)> { onefold_transport::KindCounter::kinds(a) }
fn onefold_transport_KindCounter_traits() where onefold_transport::KindCounter: Debug + Send + Sync + Unpin {}
fn onefold_transport_Traffic_of(a: &onefold_transport::Traffic, b: types::NodeId) -> Option<Arc<onefold_transport::NodeTraffic>> { onefold_transport::Traffic::of(a, b) }
fn onefold_transport_Traffic_traits() where onefold_transport::Traffic: Debug + Default + Send + Sync + Unpin {}
fn onefold_transport_NodeTraffic(sent_bytes: onefold_transport::Counter, received_bytes: onefold_transport::Counter, failures_total: onefold_transport::Counter, round_trips: types::DurationHistogram) -> onefold_transport::NodeTraffic { onefold_transport::NodeTraffic { sent_bytes, received_bytes, failures_total, round_trips } }
fn onefold_transport_NodeTraffic_traits() where onefold_transport::NodeTraffic: Debug + Default + Send + Sync + Unpin {}
