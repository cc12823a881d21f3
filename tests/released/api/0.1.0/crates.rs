// Written by generate.py from release 0.1.0. Never edit it: mend what broke it.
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
use onefold_client as client;
use onefold_admin as admin;
use onefold_files as files;
use onefold_kv as kv;
use onefold_mapreduce as mapreduce;
use onefold_types as types;
// A pointer, since a reference to a box would pass for one to its content.
fn is<T: ?Sized>(_: *const T) {}
fn sendable<F: Future + Send>(future: F) -> F { future }

use files::Condition as _;
use files::FilesConfig as _;
use files::FilesNode as _;
use files::LocalFiles as _;
use files::Setting as _;
use files::StoreError as _;
use kv::Export as _;
use kv::Feed as _;
use kv::Keyspaces as _;
use kv::KvOptions as _;
use kv::LocalKv as _;
use kv::register as _;
fn admin_ClusterStatus_traits() where admin::ClusterStatus: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn client_ClientError(it: client::ClientError) { use client::ClientError as Enum; match &it { Enum::NoAddress => {} Enum::BadAddress(_0) => { is::<String>(_0); } Enum::Call(_0) => { is::<onefold_transport::CallError>(_0); } } }
fn client_ClientError_traits() where client::ClientError: Debug + Display + From<onefold_transport::CallError> + Send + Sync + Unpin + std::error::Error {}
fn files_BucketInfo_traits() where files::BucketInfo: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_ChunkError(it: files::ChunkError) { use files::ChunkError as Enum; match &it { Enum::NotFound { chunk, node } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); } Enum::Stale { chunk, node, found, asked } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<types::ChunkVersion>(found); is::<types::ChunkVersion>(asked); } Enum::NotWritable { chunk, node, reason } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<String>(reason); } Enum::Full { chunk } => { is::<types::ChunkId>(chunk); } Enum::OutOfRange { chunk, node, length, asked } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<u64>(length); is::<u64>(asked); } Enum::Corrupt { chunk, node, reason } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<String>(reason); } Enum::NoSpace { chunk, node } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); } Enum::Io { chunk, node, reason } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<String>(reason); } Enum::Unreachable { chunk, node, reason } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<String>(reason); } Enum::Foreign { chunk, node, reason } => { is::<types::ChunkId>(chunk); is::<types::NodeId>(node); is::<String>(reason); } Enum::Deposed { node, current, asked } => { is::<types::NodeId>(node); is::<u64>(current); is::<u64>(asked); } } }
fn files_ChunkError_traits() where files::ChunkError: Clone + Debug + DeserializeOwned + Display + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error, files::FilesError: From<files::ChunkError> {}
fn files_ChunkRecord(version: types::ChunkVersion, state: files::ChunkState, replicas: Vec<types::NodeId>, primary: types::NodeId, writer: types::NodeId, length: u64, committed_end: u64, references: u64, referenced_bytes: u64, unreferenced_since: types::Timestamp) -> files::ChunkRecord { files::ChunkRecord { version, state, replicas, primary, writer, length, committed_end, references, referenced_bytes, unreferenced_since } }
fn files_ChunkRecord_traits() where files::ChunkRecord: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_ChunkState(it: files::ChunkState) { use files::ChunkState as Enum; match &it { Enum::Open => {} Enum::Sealing => {} Enum::Sealed => {} } }
fn files_ChunkState_traits() where files::ChunkState: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_FileInfo_traits() where files::FileInfo: Clone + Debug + DeserializeOwned + Eq + From<files::Appended> + PartialEq + Send + Serialize + Sync + Unpin {}
struct files_FileSystem_impl<This>(This);
impl<This> files::FileSystem for files_FileSystem_impl<This> where Self: Send + Sync {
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
    fn append<'life0, 'async_trait>(self: &'life0 Self, _: files::AppendRequest, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::Appended, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn append_large<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: files::CreateOptions, _: u64) -> Pin<Box<dyn Future<Output = Result<Box<dyn files::FileWriter>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn rename<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 files::FilePath, _: files::Condition) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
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
fn files_ListPage_traits() where files::ListPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Namespace() -> files::Namespace { files::Namespace }
fn files_Namespace_traits() where files::Namespace: Debug + Default + Send + Sync + Unpin + onefold_replica::StateMachine {}
struct files_NativeFiles_impl<This>(This);
impl<This> files::NativeFiles for files_NativeFiles_impl<This> where Self: files::FileSystem {
    fn records<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64, _: usize) -> Pin<Box<dyn Future<Output = Result<files::RecordPage, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn wait_for_change<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 str, _: Duration) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn write_at<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64, _: Bytes) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn truncate<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: u64) -> Pin<Box<dyn Future<Output = Result<files::FileInfo, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn snapshot<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: &'life2 files::FilePath) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn totals<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn set_quota<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Quota) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
    fn list_removed<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: Option<(String, u64)>) -> Pin<Box<dyn Future<Output = Result<Vec<files::RemovedInfo>, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
    fn restore<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 files::FilePath, _: Option<&'life2 str>) -> Pin<Box<dyn Future<Output = Result<files::Totals, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { loop {} }
}
fn files_PartPage_traits() where files::PartPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_RecordPage_traits() where files::RecordPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_SplitPage_traits() where files::SplitPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Totals_traits() where files::Totals: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin + std::ops::Add<Output = files::Totals> + std::ops::Sub<Output = files::Totals> {}
fn files_UploadPage_traits() where files::UploadPage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_Usage_traits() where files::Usage: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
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
    fn set_setting<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: files::Setting, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { loop {} }
}
fn files_core_chunk_Answer(it: files::core::chunk::Answer) { use files::core::chunk::Answer as Enum; match &it { Enum::Done => {} Enum::Appended(_0) => { is::<u64>(_0); } Enum::Fenced(_0) => { is::<files::core::chunk::ReplicaReport>(_0); } } }
fn files_core_chunk_Answer_traits() where files::core::chunk::Answer: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn files_core_chunk_At(chunk: types::ChunkId, version: types::ChunkVersion) -> files::core::chunk::At { files::core::chunk::At { chunk, version } }
fn files_core_chunk_At_traits() where files::core::chunk::At: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_Blocks(it: files::core::chunk::Blocks) { is::<u64>(&it.from); is::<u64>(&it.to); }
fn files_core_chunk_Blocks_verify(a: &files::core::chunk::Blocks, b: &[u8]) -> Result<(), String> { files::core::chunk::Blocks::verify(a, b) }
fn files_core_chunk_Blocks_traits() where files::core::chunk::Blocks: Send + Sync + Unpin {}
fn files_core_chunk_Change(writes: Vec<(u64, Bytes)>, next: files::core::chunk::Image) -> files::core::chunk::Change { files::core::chunk::Change { writes, next } }
fn files_core_chunk_Change_traits() where files::core::chunk::Change: Send + Sync + Unpin {}
fn files_core_chunk_CopyRequest(order: files::core::chunk::Order, at: files::core::chunk::At, length: u64, sources: Vec<types::NodeId>, is_urgent: bool) -> files::core::chunk::CopyRequest { files::core::chunk::CopyRequest { order, at, length, sources, is_urgent } }
fn files_core_chunk_CopyRequest_traits() where files::core::chunk::CopyRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_CreateRequest(order: files::core::chunk::Order, at: files::core::chunk::At, secondaries: Vec<types::NodeId>) -> files::core::chunk::CreateRequest { files::core::chunk::CreateRequest { order, at, secondaries } }
fn files_core_chunk_CreateRequest_traits() where files::core::chunk::CreateRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
const files_core_chunk_DATA_AT: u64 = files::core::chunk::DATA_AT;
fn files_core_chunk_DeleteRequest(order: files::core::chunk::Order, chunk: types::ChunkId) -> files::core::chunk::DeleteRequest { files::core::chunk::DeleteRequest { order, chunk } }
fn files_core_chunk_DeleteRequest_traits() where files::core::chunk::DeleteRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_FenceRequest(order: files::core::chunk::Order, at: files::core::chunk::At) -> files::core::chunk::FenceRequest { files::core::chunk::FenceRequest { order, at } }
fn files_core_chunk_FenceRequest_traits() where files::core::chunk::FenceRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_Image_new(a: types::ChunkVersion) -> files::core::chunk::Image { files::core::chunk::Image::new(a) }
fn files_core_chunk_Image_header(a: &files::core::chunk::Image, b: types::ChunkId, c: types::ClusterId) -> Vec<u8> { files::core::chunk::Image::header(a, b, c) }
fn files_core_chunk_Image_is_settled(a: &[u8], b: u64) -> bool { files::core::chunk::Image::is_settled(a, b) }
fn files_core_chunk_Image_recover<E>(a: &[u8], b: impl FnMut(u64, usize) -> Result<Vec<u8>, files::core::chunk::Unreadable<E>>) -> Result<files::core::chunk::Image, files::core::chunk::Unreadable<E>> { files::core::chunk::Image::recover::<E>(a, b) }
fn files_core_chunk_Image_summary(a: &files::core::chunk::Image) -> files::core::chunk::Summary { files::core::chunk::Image::summary(a) }
fn files_core_chunk_Image_has_failed(a: &files::core::chunk::Image) -> bool { files::core::chunk::Image::has_failed(a) }
fn files_core_chunk_Image_failed(a: &mut files::core::chunk::Image, b: &files::core::chunk::Change) { files::core::chunk::Image::failed(a, b) }
fn files_core_chunk_Image_append(a: &files::core::chunk::Image, b: &[Bytes]) -> Option<files::core::chunk::Change> { files::core::chunk::Image::append(a, b) }
fn files_core_chunk_Image_fence(a: &files::core::chunk::Image, b: types::ChunkVersion) -> Option<files::core::chunk::Change> { files::core::chunk::Image::fence(a, b) }
fn files_core_chunk_Image_is_sealed_at(a: &files::core::chunk::Image, b: types::ChunkVersion, c: u64) -> bool { files::core::chunk::Image::is_sealed_at(a, b, c) }
fn files_core_chunk_Image_seal(a: &files::core::chunk::Image, b: types::ChunkVersion, c: u64, d: &[u8]) -> files::core::chunk::Change { files::core::chunk::Image::seal(a, b, c, d) }
fn files_core_chunk_Image_damage(a: &files::core::chunk::Image) -> Option<files::core::chunk::Change> { files::core::chunk::Image::damage(a) }
fn files_core_chunk_Image_blocks(a: &files::core::chunk::Image, b: u64, c: u64) -> Option<files::core::chunk::Blocks> { files::core::chunk::Image::blocks(a, b, c) }
fn files_core_chunk_Image_traits() where files::core::chunk::Image: Clone + Send + Sync + Unpin {}
fn files_core_chunk_Input<W>(it: files::core::chunk::Input<W>) { use files::core::chunk::Input as Enum; match &it { Enum::Create(_0, _1) => { is::<files::core::chunk::CreateRequest>(_0); is::<W>(_1); } Enum::Append(_0, _1, _2) => { is::<files::core::chunk::At>(_0); is::<Bytes>(_1); is::<W>(_2); } Enum::Write(_0, _1, _2) => { is::<files::core::chunk::WriteRequest>(_0); is::<Bytes>(_1); is::<W>(_2); } Enum::Forwarded { chunk, offset, node, result } => { is::<types::ChunkId>(chunk); is::<u64>(offset); is::<types::NodeId>(node); is::<Result<(), files::ChunkError>>(result); } Enum::Fence(_0, _1) => { is::<files::core::chunk::FenceRequest>(_0); is::<W>(_1); } Enum::Seal(_0, _1) => { is::<files::core::chunk::SealRequest>(_0); is::<W>(_1); } Enum::Copy(_0, _1) => { is::<files::core::chunk::CopyRequest>(_0); is::<W>(_1); } Enum::Copied { chunk, result } => { is::<types::ChunkId>(chunk); is::<Result<(), files::ChunkError>>(result); } Enum::Delete(_0, _1) => { is::<files::core::chunk::DeleteRequest>(_0); is::<W>(_1); } Enum::Persisted { chunk, result } => { is::<types::ChunkId>(chunk); is::<Result<files::core::chunk::Summary, files::ChunkError>>(result); } Enum::Damaged(_0) => { is::<types::ChunkId>(_0); } Enum::Free { bytes } => { is::<u64>(bytes); } Enum::LeaseRenewed { sent_ms, term } => { is::<u64>(sent_ms); is::<u64>(term); } } }
fn files_core_chunk_Input_traits_0<W>(it: files::core::chunk::Input<W>) -> impl Send where W: Send { it }
fn files_core_chunk_Input_traits_1<W>(it: files::core::chunk::Input<W>) -> impl Sync where W: Sync { it }
fn files_core_chunk_Input_traits_2<W>(it: files::core::chunk::Input<W>) -> impl Unpin where W: Unpin { it }
fn files_core_chunk_Input_traits_3<W: Debug>(it: files::core::chunk::Input<W>) -> impl Debug { it }
const files_core_chunk_LEASE_MS: u64 = files::core::chunk::LEASE_MS;
fn files_core_chunk_Operation(it: files::core::chunk::Operation) { use files::core::chunk::Operation as Enum; match &it { Enum::Create { version } => { is::<types::ChunkVersion>(version); } Enum::Append { pieces } => { is::<Vec<Bytes>>(pieces); } Enum::Fence { version } => { is::<types::ChunkVersion>(version); } Enum::Seal { version, length } => { is::<types::ChunkVersion>(version); is::<u64>(length); } Enum::Install => {} Enum::MarkDamaged => {} Enum::Delete => {} } }
fn files_core_chunk_Operation_traits() where files::core::chunk::Operation: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn files_core_chunk_Order(term: u64, number: u64) -> files::core::chunk::Order { files::core::chunk::Order { term, number } }
fn files_core_chunk_Order_traits() where files::core::chunk::Order: Clone + Copy + Debug + Default + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_Output<W>(it: files::core::chunk::Output<W>) { use files::core::chunk::Output as Enum; match &it { Enum::Persist { chunk, operation } => { is::<types::ChunkId>(chunk); is::<files::core::chunk::Operation>(operation); } Enum::Forward { to, request, bytes } => { is::<Vec<types::NodeId>>(to); is::<files::core::chunk::WriteRequest>(request); is::<Bytes>(bytes); } Enum::Copy(_0) => { is::<files::core::chunk::CopyRequest>(_0); } Enum::Reply(_0, _1) => { is::<W>(_0); is::<Result<files::core::chunk::Answer, files::ChunkError>>(_1); } } }
fn files_core_chunk_Output_traits_0<W>(it: files::core::chunk::Output<W>) -> impl Send where W: Send { it }
fn files_core_chunk_Output_traits_1<W>(it: files::core::chunk::Output<W>) -> impl Sync where W: Sync { it }
fn files_core_chunk_Output_traits_2<W>(it: files::core::chunk::Output<W>) -> impl Unpin where W: Unpin { it }
fn files_core_chunk_Output_traits_3<W: Debug>(it: files::core::chunk::Output<W>) -> impl Debug { it }
fn files_core_chunk_ReadRequest(at: files::core::chunk::At, offset: u64, length: u32) -> files::core::chunk::ReadRequest { files::core::chunk::ReadRequest { at, offset, length } }
fn files_core_chunk_ReadRequest_traits() where files::core::chunk::ReadRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_ReplicaReport(chunk: types::ChunkId, version: types::ChunkVersion, length: u64, sealed: bool, damaged: bool) -> files::core::chunk::ReplicaReport { files::core::chunk::ReplicaReport { chunk, version, length, sealed, damaged } }
fn files_core_chunk_ReplicaReport_traits() where files::core::chunk::ReplicaReport: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_Replicas_new<W>(a: types::NodeId, b: impl IntoIterator<Item = (types::ChunkId, files::core::chunk::Summary)>) -> files::core::chunk::Replicas<W> { files::core::chunk::Replicas::new(a, b) }
fn files_core_chunk_Replicas_step<W>(a: &mut files::core::chunk::Replicas<W>, b: u64, c: files::core::chunk::Input<W>) -> Vec<files::core::chunk::Output<W>> { files::core::chunk::Replicas::step(a, b, c) }
fn files_core_chunk_Replicas_term<W>(a: &files::core::chunk::Replicas<W>) -> u64 { files::core::chunk::Replicas::term(a) }
fn files_core_chunk_Replicas_stat<W>(a: &files::core::chunk::Replicas<W>, b: types::ChunkId) -> Option<files::core::chunk::ReplicaReport> { files::core::chunk::Replicas::stat(a, b) }
fn files_core_chunk_Replicas_page<W>(a: &files::core::chunk::Replicas<W>, b: Option<types::ChunkId>, c: usize) -> (Vec<files::core::chunk::ReplicaReport>, bool) { files::core::chunk::Replicas::page(a, b, c) }
fn files_core_chunk_Replicas_damaged_page<W>(a: &files::core::chunk::Replicas<W>, b: usize) -> Vec<files::core::chunk::ReplicaReport> { files::core::chunk::Replicas::damaged_page(a, b) }
fn files_core_chunk_Replicas_used<W>(a: &files::core::chunk::Replicas<W>) -> (u64, u64) { files::core::chunk::Replicas::used(a) }
fn files_core_chunk_Replicas_traits_0<W>(it: files::core::chunk::Replicas<W>) -> impl Send where W: Send { it }
fn files_core_chunk_Replicas_traits_1<W>(it: files::core::chunk::Replicas<W>) -> impl Sync where W: Sync { it }
fn files_core_chunk_Replicas_traits_2<W>(it: files::core::chunk::Replicas<W>) -> impl Unpin { it }
fn files_core_chunk_SealRequest(order: files::core::chunk::Order, at: files::core::chunk::At, length: u64) -> files::core::chunk::SealRequest { files::core::chunk::SealRequest { order, at, length } }
fn files_core_chunk_SealRequest_traits() where files::core::chunk::SealRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
fn files_core_chunk_Summary(version: types::ChunkVersion, length: u64, sealed: bool, damaged: bool) -> files::core::chunk::Summary { files::core::chunk::Summary { version, length, sealed, damaged } }
const files_core_chunk_Summary_GONE: files::core::chunk::Summary = files::core::chunk::Summary::GONE;
fn files_core_chunk_Summary_traits() where files::core::chunk::Summary: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn files_core_chunk_Unreadable<E>(it: files::core::chunk::Unreadable<E>) { use files::core::chunk::Unreadable as Enum; match &it { Enum::Corrupt(_0) => { is::<String>(_0); } Enum::Failed(_0) => { is::<E>(_0); } } }
fn files_core_chunk_Unreadable_traits_0<E>(it: files::core::chunk::Unreadable<E>) -> impl Send where E: Send { it }
fn files_core_chunk_Unreadable_traits_1<E>(it: files::core::chunk::Unreadable<E>) -> impl Sync where E: Sync { it }
fn files_core_chunk_Unreadable_traits_2<E>(it: files::core::chunk::Unreadable<E>) -> impl Unpin where E: Unpin { it }
fn files_core_chunk_WriteRequest(at: files::core::chunk::At, offset: u64) -> files::core::chunk::WriteRequest { files::core::chunk::WriteRequest { at, offset } }
fn files_core_chunk_WriteRequest_traits() where files::core::chunk::WriteRequest: Clone + Debug + DeserializeOwned + Send + Serialize + Sync + Unpin {}
const files_core_master_ABANDONED_AFTER_MS: u64 = files::core::master::ABANDONED_AFTER_MS;
fn files_core_master_Action(it: files::core::master::Action) { use files::core::master::Action as Enum; match &it { Enum::None => {} Enum::Restore => {} Enum::Close => {} Enum::Seal { length } => { is::<u64>(length); } Enum::Adopt { length } => { is::<u64>(length); } Enum::Delete => {} } }
fn files_core_master_Action_traits() where files::core::master::Action: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
const files_core_master_DEAD_AFTER_MS: u64 = files::core::master::DEAD_AFTER_MS;
fn files_core_master_Grant(at: files::core::chunk::At, primary: types::NodeId) -> files::core::master::Grant { files::core::master::Grant { at, primary } }
fn files_core_master_Grant_traits() where files::core::master::Grant: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn files_core_master_Nodes_new(a: std::collections::BTreeSet<types::NodeId>, b: std::collections::BTreeSet<(types::ChunkId, types::NodeId)>) -> files::core::master::Nodes { files::core::master::Nodes::new(a, b) }
fn files_core_master_Nodes_wanted(a: &files::core::master::Nodes) -> usize { files::core::master::Nodes::wanted(a) }
fn files_core_master_Nodes_traits() where files::core::master::Nodes: Clone + Debug + Default + Send + Sync + Unpin {}
fn files_core_master_Repair(chunk: types::ChunkId, version: types::ChunkVersion, length: u64, sources: Vec<types::NodeId>, target: types::NodeId, instead_of: Option<types::NodeId>) -> files::core::master::Repair { files::core::master::Repair { chunk, version, length, sources, target, instead_of } }
fn files_core_master_Repair_traits() where files::core::master::Repair: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn files_core_master_Servers_heard(a: &mut files::core::master::Servers, b: types::NodeId, c: u64, d: u64) { files::core::master::Servers::heard(a, b, c, d) }
fn files_core_master_Servers_suspect(a: &mut files::core::master::Servers, b: types::NodeId) { files::core::master::Servers::suspect(a, b) }
fn files_core_master_Servers_alive(a: &files::core::master::Servers, b: u64) -> std::collections::BTreeSet<types::NodeId> { files::core::master::Servers::alive(a, b) }
fn files_core_master_Servers_place(a: &files::core::master::Servers, b: u64, c: types::NodeId, d: usize) -> Option<Vec<types::NodeId>> { files::core::master::Servers::place(a, b, c, d) }
fn files_core_master_Servers_candidates(a: &files::core::master::Servers, b: u64, c: &std::collections::BTreeSet<types::NodeId>) -> Vec<types::NodeId> { files::core::master::Servers::candidates(a, b, c) }
fn files_core_master_Servers_opened(a: &mut files::core::master::Servers, b: types::ChunkId, c: &[types::NodeId]) { files::core::master::Servers::opened(a, b, c) }
fn files_core_master_Servers_closed(a: &mut files::core::master::Servers, b: types::ChunkId) { files::core::master::Servers::closed(a, b) }
fn files_core_master_Servers_traits() where files::core::master::Servers: Debug + Default + Send + Sync + Unpin {}
fn files_core_master_examine(a: types::NodeId, b: &files::core::chunk::ReplicaReport, c: Option<&files::ChunkRecord>, d: &files::core::master::Nodes) -> files::core::master::Action { files::core::master::examine(a, b, c, d) }
fn files_core_master_good(a: types::ChunkId, b: &files::ChunkRecord, c: &files::core::master::Nodes) -> usize { files::core::master::good(a, b, c) }
fn files_core_master_is_wanting(a: types::ChunkId, b: &files::ChunkRecord, c: &files::core::master::Nodes) -> bool { files::core::master::is_wanting(a, b, c) }
fn files_core_master_may_finish(a: &files::ChunkRecord, b: usize, c: usize, d: u64) -> bool { files::core::master::may_finish(a, b, c, d) }
fn files_core_master_may_replace(a: types::ChunkId, b: &files::ChunkRecord, c: &files::core::master::Nodes, d: (types::NodeId, types::NodeId)) -> bool { files::core::master::may_replace(a, b, c, d) }
fn files_core_master_repair(a: types::ChunkId, b: &files::ChunkRecord, c: &files::core::master::Nodes, d: &[types::NodeId], e: bool) -> Option<files::core::master::Repair> { files::core::master::repair(a, b, c, d, e) }
fn files_core_master_seal(a: &files::ChunkRecord, b: &[(types::NodeId, files::core::chunk::ReplicaReport)], c: usize) -> Option<(u64, Vec<types::NodeId>)> { files::core::master::seal(a, b, c) }
fn files_core_master_surplus(a: types::ChunkId, b: &files::ChunkRecord, c: &files::core::master::Nodes) -> Option<types::NodeId> { files::core::master::surplus(a, b, c) }
fn files_core_namespace_Answer(it: files::core::namespace::Answer) { use files::core::namespace::Answer as Enum; match &it { Enum::Chunk { chunk, record } => { is::<types::ChunkId>(chunk); is::<Option<files::ChunkRecord>>(record); } Enum::Collected(_0) => { is::<Vec<(types::ChunkId, Vec<types::NodeId>)>>(_0); } Enum::Done => {} } }
fn files_core_namespace_Answer_traits() where files::core::namespace::Answer: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
const files_core_namespace_COMMAND_CHUNKS_MAX: usize = files::core::namespace::COMMAND_CHUNKS_MAX;
fn files_core_namespace_View<'a>(_0: &'a dyn onefold_table::View) -> files::core::namespace::View<'a> { files::core::namespace::View(_0) }
fn files_core_namespace_View_chunk(a: &files::core::namespace::View<'_>, b: types::ChunkId) -> Result<Option<files::ChunkRecord>, files::FilesError> { files::core::namespace::View::chunk(a, b) }
fn files_core_namespace_View_open_chunks(a: &files::core::namespace::View<'_>, b: Option<types::ChunkId>, c: usize) -> Result<Vec<types::ChunkId>, files::FilesError> { files::core::namespace::View::open_chunks(a, b, c) }
fn files_core_namespace_View_chunks_on(a: &files::core::namespace::View<'_>, b: types::NodeId, c: Option<types::ChunkId>, d: usize) -> Result<Vec<types::ChunkId>, files::FilesError> { files::core::namespace::View::chunks_on(a, b, c, d) }
fn files_core_namespace_View_chunks_wanting(a: &files::core::namespace::View<'_>, b: usize, c: Option<types::ChunkId>, d: usize) -> Result<Vec<types::ChunkId>, files::FilesError> { files::core::namespace::View::chunks_wanting(a, b, c, d) }
fn files_core_namespace_View_has_garbage(a: &files::core::namespace::View<'_>, b: types::Timestamp) -> Result<bool, files::FilesError> { files::core::namespace::View::has_garbage(a, b) }
fn files_core_namespace_View_files(a: &files::core::namespace::View<'_>, b: &str) -> Result<Vec<(String, files::Content)>, files::FilesError> { files::core::namespace::View::files(a, b) }
fn files_core_namespace_View_file(a: &files::core::namespace::View<'_>, b: &files::FilePath) -> Result<Option<files::Content>, files::FilesError> { files::core::namespace::View::file(a, b) }
fn files_core_namespace_View_chunk_totals(a: &files::core::namespace::View<'_>) -> Result<(u64, u64, u64), files::FilesError> { files::core::namespace::View::chunk_totals(a) }
fn files_core_namespace_View_traits() where files::core::namespace::View<'static>: Send + Sync + Unpin {}
fn files_core_namespace_add_replica(a: u64, b: types::ChunkId, c: types::ChunkVersion, d: types::NodeId, e: Option<types::NodeId>) -> Bytes { files::core::namespace::add_replica(a, b, c, d, e) }
fn files_core_namespace_allocate(a: Vec<types::NodeId>, b: types::NodeId) -> Bytes { files::core::namespace::allocate(a, b) }
fn files_core_namespace_answer(a: &[u8]) -> Result<files::core::namespace::Answer, files::FilesError> { files::core::namespace::answer(a) }
fn files_core_namespace_append(a: &files::FilePath, b: Vec<files::Extent>) -> Bytes { files::core::namespace::append(a, b) }
fn files_core_namespace_begin_seal(a: types::ChunkId) -> Bytes { files::core::namespace::begin_seal(a) }
fn files_core_namespace_collect(a: u64) -> Bytes { files::core::namespace::collect(a) }
fn files_core_namespace_copy(a: &files::FilePath, b: &files::FilePath) -> Bytes { files::core::namespace::copy(a, b) }
fn files_core_namespace_create_bucket(a: &str) -> Bytes { files::core::namespace::create_bucket(a) }
fn files_core_namespace_drop_replica(a: u64, b: types::ChunkId, c: types::ChunkVersion, d: types::NodeId) -> Bytes { files::core::namespace::drop_replica(a, b, c, d) }
fn files_core_namespace_finish_seal(a: types::ChunkId, b: types::ChunkVersion, c: u64, d: Vec<types::NodeId>) -> Bytes { files::core::namespace::finish_seal(a, b, c, d) }
fn files_core_namespace_put_file(a: &files::FilePath, b: files::Content, c: String) -> Bytes { files::core::namespace::put_file(a, b, c) }
fn files_core_namespace_remove(a: &files::FilePath) -> Bytes { files::core::namespace::remove(a) }
fn files_core_namespace_rename(a: &files::FilePath, b: &files::FilePath) -> Bytes { files::core::namespace::rename(a, b) }
fn files_core_namespace_touch(a: Vec<types::ChunkId>) -> Bytes { files::core::namespace::touch(a) }
fn files_core_write_ChunkPool_new(a: impl files::core::write::Driver) -> files::core::write::ChunkPool { files::core::write::ChunkPool::new(a) }
fn files_core_write_ChunkPool_writing(a: &files::core::write::ChunkPool) -> Vec<types::ChunkId> { files::core::write::ChunkPool::writing(a) }
fn files_core_write_ChunkPool_traits() where files::core::write::ChunkPool: Clone + Send + Sync + Unpin {}
fn files_core_write_Driver<This: files::core::write::Driver>(it: This, _: &dyn files::core::write::Driver) -> impl Send + Sync + 'static { it }
struct files_core_write_Driver_impl<This>(This);
impl<This> files::core::write::Driver for files_core_write_Driver_impl<This> where Self: Send + Sync + 'static {
    fn append<'life0, 'async_trait>(self: &'life0 Self, _: files::core::master::Grant, _: Bytes) -> Pin<Box<dyn Future<Output = Result<u64, files::ChunkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn allocate<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<files::core::master::Grant, files::FilesError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn seal(self: &Self, _: types::ChunkId) { loop {} }
    fn pause<'life0, 'async_trait>(self: &'life0 Self, _: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
}
fn files_core_write_HeldChunks_chunks(a: &files::core::write::HeldChunks) -> Vec<types::ChunkId> { files::core::write::HeldChunks::chunks(a) }
fn files_core_write_HeldChunks_traits() where files::core::write::HeldChunks: Clone + Default + Send + Sync + Unpin {}
fn files_core_write_PieceWriter_new(a: files::core::write::ChunkPool, b: &files::core::write::HeldChunks) -> files::core::write::PieceWriter { files::core::write::PieceWriter::new(a, b) }
async fn files_core_write_PieceWriter_submit(a: &mut files::core::write::PieceWriter, b: Bytes) -> Result<(), files::FilesError> { sendable(files::core::write::PieceWriter::submit(a, b)).await }
async fn files_core_write_PieceWriter_submit_small(a: &mut files::core::write::PieceWriter, b: Bytes) -> Result<(), files::FilesError> { sendable(files::core::write::PieceWriter::submit_small(a, b)).await }
async fn files_core_write_PieceWriter_submit_all(a: &mut files::core::write::PieceWriter, b: Bytes) -> Result<(), files::FilesError> { sendable(files::core::write::PieceWriter::submit_all(a, b)).await }
async fn files_core_write_PieceWriter_settle(a: &mut files::core::write::PieceWriter) -> Result<files::Content, files::FilesError> { sendable(files::core::write::PieceWriter::settle(a)).await }
fn files_core_write_PieceWriter_traits() where files::core::write::PieceWriter: Send + Unpin {}
fn files_testing_MemoryFiles_new() -> files::testing::MemoryFiles { files::testing::MemoryFiles::new() }
fn files_testing_MemoryFiles_with_hosts(a: Vec<types::NodeId>) -> files::testing::MemoryFiles { files::testing::MemoryFiles::with_hosts(a) }
fn files_testing_MemoryFiles_traits() where files::testing::MemoryFiles: Clone + Default + Send + Sync + Unpin + files::FileSystem + files::VersionedFiles {}
fn kv_AutoCompaction(it: kv::AutoCompaction) { use kv::AutoCompaction as Enum; match &it { Enum::Off => {} Enum::Periodic { retention } => { is::<Duration>(retention); } Enum::Revision { retention } => { is::<u64>(retention); } } }
fn kv_AutoCompaction_traits() where kv::AutoCompaction: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_Event_traits() where kv::Event: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync + Unpin {}
fn kv_KeySpan_to_range(a: &kv::KeySpan) -> onefold_table::KeyRange { kv::KeySpan::to_range(a) }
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
    fn export<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<kv::Export, kv::KvError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { loop {} }
    fn auth(self: &Self) -> &dyn kv::Auth { loop {} }
    fn on_behalf_of(self: &Self, _: kv::Caller) -> Arc<dyn kv::Kv> { loop {} }
}
fn kv_KvError_traits() where kv::KvError: Clone + Debug + DeserializeOwned + Display + Eq + From<kv::AuthError> + From<onefold_table::TableError> + PartialEq + Send + Serialize + Sync + Unpin + std::error::Error {}
fn kv_KvStore_traits() where kv::KvStore: Send + Unpin + onefold_replica::StateMachine {}
const kv_LEASE_CHECKPOINT_INTERVAL_DEFAULT: Duration = kv::LEASE_CHECKPOINT_INTERVAL_DEFAULT;
const kv_QUOTA_BYTES_DEFAULT: u64 = kv::QUOTA_BYTES_DEFAULT;
const kv_RETENTION_DEFAULT: Duration = kv::RETENTION_DEFAULT;
const kv_REVISIONS_KEPT_MIN: u64 = kv::REVISIONS_KEPT_MIN;
fn kv_core_Attendant_new(a: impl Fn() -> Duration + Send + Sync + 'static, b: usize) -> kv::core::Attendant { kv::core::Attendant::new(a, b) }
fn kv_core_Attendant_store(a: &kv::core::Attendant) -> kv::KvStore { kv::core::Attendant::store(a) }
fn kv_core_Attendant_take_committed(a: &kv::core::Attendant) -> Vec<kv::core::Change> { kv::core::Attendant::take_committed(a) }
fn kv_core_Attendant_compacted(a: &kv::core::Attendant) -> types::Revision { kv::core::Attendant::compacted(a) }
fn kv_core_Attendant_watch(a: &kv::core::Attendant, b: kv::WatchRequest, c: usize) -> Result<kv::core::Watching, kv::KvError> { kv::core::Attendant::watch(a, b, c) }
fn kv_core_Attendant_lead(a: &kv::core::Attendant, b: types::Term, c: Duration) { kv::core::Attendant::lead(a, b, c) }
fn kv_core_Attendant_complete(a: &kv::core::Attendant, b: &dyn onefold_table::View) -> Result<(), kv::KvError> { kv::core::Attendant::complete(a, b) }
fn kv_core_Attendant_follow(a: &kv::core::Attendant) { kv::core::Attendant::follow(a) }
fn kv_core_Attendant_tick(a: &kv::core::Attendant) { kv::core::Attendant::tick(a) }
fn kv_core_Attendant_due(a: &kv::core::Attendant, b: usize) -> Vec<kv::LeaseId> { kv::core::Attendant::due(a, b) }
fn kv_core_Attendant_to_note(a: &kv::core::Attendant, b: usize) -> Vec<(kv::LeaseId, i64)> { kv::core::Attendant::to_note(a, b) }
fn kv_core_Attendant_renew(a: &kv::core::Attendant, b: types::Term, c: kv::LeaseId) -> kv::core::Found { kv::core::Attendant::renew(a, b, c) }
fn kv_core_Attendant_left(a: &kv::core::Attendant, b: types::Term, c: kv::LeaseId) -> kv::core::Found { kv::core::Attendant::left(a, b, c) }
fn kv_core_Attendant_cleared(a: &kv::core::Attendant, b: types::Term, c: kv::LeaseId) { kv::core::Attendant::cleared(a, b, c) }
fn kv_core_Attendant_ended(a: &kv::core::Attendant, b: kv::LeaseId) { kv::core::Attendant::ended(a, b) }
fn kv_core_Attendant_is_sweep_due(a: &kv::core::Attendant) -> bool { kv::core::Attendant::is_sweep_due(a) }
fn kv_core_Attendant_upkeep(a: &kv::core::Attendant, b: &kv::KvOptions, c: u64) -> Option<Bytes> { kv::core::Attendant::upkeep(a, b, c) }
fn kv_core_Attendant_traits() where kv::core::Attendant: Clone + Send + Sync + Unpin {}
fn kv_core_Change(it: PhantomData<kv::core::Change>) -> PhantomData<(types::Revision, Vec<kv::Event>)> { it }
fn kv_core_Found(it: kv::core::Found) { use kv::core::Found as Enum; match &it { Enum::Closed => {} Enum::Over => {} Enum::Alive { left, is_noted } => { is::<Duration>(left); is::<bool>(is_noted); } } }
fn kv_core_Found_traits() where kv::core::Found: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_core_Response(it: kv::core::Response) { use kv::core::Response as Enum; match &it { Enum::Put(_0) => { is::<kv::PutResponse>(_0); } Enum::DeleteRange(_0) => { is::<kv::DeleteRangeResponse>(_0); } Enum::Txn(_0) => { is::<kv::TxnResponse>(_0); } Enum::Compact(_0) => { is::<kv::CompactResponse>(_0); } Enum::LeaseGrant(_0) => { is::<kv::LeaseGrantResponse>(_0); } Enum::LeaseRevoke(_0) => { is::<kv::LeaseRevokeResponse>(_0); } Enum::Other => {} } }
fn kv_core_Response_traits() where kv::core::Response: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {}
fn kv_core_Watching_compacted(a: &kv::core::Watching) -> Option<types::Revision> { kv::core::Watching::compacted(a) }
fn kv_core_Watching_current(a: &kv::core::Watching) -> types::Revision { kv::core::Watching::current(a) }
fn kv_core_Watching_next_revision(a: &kv::core::Watching) -> types::Revision { kv::core::Watching::next_revision(a) }
fn kv_core_Watching_next(a: &mut kv::core::Watching, b: &dyn onefold_table::View) -> Result<Vec<kv::Event>, kv::KvError> { kv::core::Watching::next(a, b) }
fn kv_core_Watching_traits() where kv::core::Watching: Send + Sync + Unpin {}
fn kv_core_compact(a: types::Revision) -> Bytes { kv::core::compact(a) }
fn kv_core_delete_range(a: kv::DeleteRangeRequest) -> Bytes { kv::core::delete_range(a) }
fn kv_core_events(a: &dyn onefold_table::View, b: types::Revision) -> Result<Vec<kv::Event>, kv::KvError> { kv::core::events(a, b) }
fn kv_core_hash_history(a: &dyn onefold_table::View) -> Result<kv::HashResponse, kv::KvError> { kv::core::hash_history(a) }
fn kv_core_lead(a: types::Term) -> Bytes { kv::core::lead(a) }
fn kv_core_lease_checkpoint(a: types::Term, b: Vec<(kv::LeaseId, i64)>) -> Bytes { kv::core::lease_checkpoint(a, b) }
fn kv_core_lease_expire(a: kv::LeaseId, b: types::Term) -> Bytes { kv::core::lease_expire(a, b) }
fn kv_core_lease_grant(a: kv::LeaseGrantRequest) -> Bytes { kv::core::lease_grant(a) }
fn kv_core_lease_revoke(a: kv::LeaseId) -> Bytes { kv::core::lease_revoke(a) }
fn kv_core_leases(a: &dyn onefold_table::View) -> Result<Vec<kv::LeaseId>, kv::KvError> { kv::core::leases(a) }
fn kv_core_put(a: kv::PutRequest) -> Bytes { kv::core::put(a) }
fn kv_core_read(a: &dyn onefold_table::View, b: &kv::RangeRequest) -> Result<kv::RangeResponse, kv::KvError> { kv::core::read(a, b) }
fn kv_core_read_txn(a: &dyn onefold_table::View, b: &kv::TxnRequest) -> Result<kv::TxnResponse, kv::KvError> { kv::core::read_txn(a, b) }
fn kv_core_response(a: &[u8]) -> Result<kv::core::Response, kv::KvError> { kv::core::response(a) }
fn kv_core_revisions(a: &dyn onefold_table::View) -> Result<(types::Revision, types::Revision), kv::KvError> { kv::core::revisions(a) }
fn kv_core_store() -> kv::KvStore { kv::core::store() }
fn kv_core_sweep(a: u32) -> Bytes { kv::core::sweep(a) }
fn kv_core_txn(a: kv::TxnRequest) -> Bytes { kv::core::txn(a) }
