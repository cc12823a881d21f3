//! The calls of a client of the file system. Numbers 158 to 175. Those of mounts have 200 to 204 and 241, and quotas of folders
//! 205 and 206. The journal has 207, the check 217, direct reads 218 and 219, removed buckets 235 to 237, and copies
//! 238 to 240.

use std::time::Duration;

use bytes::Bytes;
use onefold_transport::methods;
use onefold_types::{ClusterId, GroupId};
use serde::{Deserialize, Serialize};

use crate::api::{
    AppendRequest, Appended, FileInfo, FilePath, FilesError, FinishOptions, FolderQuota,
    NamespaceGroupInfo, Quota, RemovedBucket, Request, Response, WriteTarget,
};
use crate::check::{CheckPage, CheckRequest};
use crate::content::{Content, Extent};
use crate::image::BucketPlace;
use crate::journal::{ChangePage, ChangesRequest};
use crate::mount::{MountCommand, MountId, Mounts, Outcome, Question};
use crate::sessions::Once;
use crate::storage::{FilesPage, Redundancy, Storage, StorageInfo};

/// Most bytes of a piece that travels between client and node.
pub(crate) const TRANSFER_BYTES_MAX: usize = 4 << 20;

/// Most bytes between two checkpoints. One is made where a piece and a stripe end together, which happens within
/// seven pieces for codes of up to eight data fragments. Else a part of a stripe is written as copies.
pub(crate) const CHECKPOINT_BYTES_MAX: usize = 7 * TRANSFER_BYTES_MAX;

/// Most extents in one call that reads or keeps them.
pub(crate) const CALL_EXTENTS_MAX: usize = 8192;

/// One piece of a file being written; its bytes are the body.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Piece {
    /// Which file, as the node named it.
    pub(crate) writer: u64,
    /// 0, 1, 2, …: a repeated piece is recognised by it.
    pub(crate) sequence: u64,
}

/// The beginning of a file that is on disk: all that another node needs to go on behind it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checkpoint {
    /// Where its bytes are.
    pub content: Content,
    /// The state of their MD5.
    pub(crate) digest: Bytes,
}

/// How the checkpoint of a file has advanced; the body vouches for its extents.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Advance {
    /// Extents of the checkpoint before that stay as they are.
    pub(crate) kept: usize,
    /// The extents behind those, and the new state of the MD5.
    pub rest: Checkpoint,
}

/// A file to be started, or resumed from its checkpoint; the body vouches for the checkpoint's extents.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ResumeCall {
    /// What it becomes.
    pub target: WriteTarget,
    /// What is stored already; no extents at the start.
    pub checkpoint: Checkpoint,
    /// The key that the first node gave the file.
    pub(crate) key: Option<String>,
    /// The name of the command that makes it visible.
    pub(crate) once: Once,
}

/// What became of a [`ResumeCall`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Resumed {
    /// The node takes pieces.
    Writer {
        /// The writer's number.
        writer: u64,
        /// In a bucket that encrypts: the key with which the client encrypts what it sends.
        key: Option<String>,
    },
    /// Bytes of the checkpoint are lost, so no node can go on from it.
    Lost(FilesError),
}

/// What a node answers to a call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    /// What the namespace said.
    pub answer: Result<Response, FilesError>,
    /// Whether the node leads the namespace: calls need no further node then.
    pub(crate) is_leader: bool,
}

/// Records to be appended; their bytes are the body.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendCall {
    /// Where they go.
    pub request: AppendRequest,
    pub(crate) once: Once,
    /// A node sends it to the one where appends to the file meet.
    pub(crate) is_forwarded: bool,
}

/// Bytes to be written into a file; they are the body.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteAtCall {
    /// Into which.
    pub file: FilePath,
    pub(crate) offset: u64,
    pub(crate) once: Once,
}

methods! {
    /// How file data is kept, and what it survives.
    158 pub GetRedundancy "files.redundancy" () => Result<Redundancy, FilesError>, Monitor on Cluster;
    /// The files of a bucket that cannot be read now, from a place on.
    159 pub ListUnavailable "files.unavailable" (String, Option<BucketPlace>) => Result<FilesPage, FilesError>, Read on Files;
    /// One page of a check. Nodes up to 0.4.0 do not know the call.
    217 pub CheckFiles "files.check" CheckRequest => Result<CheckPage, FilesError>, Read on Files;
    /// Everything that carries no file content.
    160 pub Call "files.call" (Request, Once) => Answer, Own on Files;
    /// Starts a file, to become visible by the command of this name; answers the writer's number.
    161 pub OpenWriter "files.open_writer" (WriteTarget, Once) => Result<u64, FilesError>, Write on Files;
    /// Appends the body to a file being written.
    162 pub WritePiece "files.write" Piece => Result<(), FilesError>, Write on Files;
    /// Makes the file visible.
    163 pub FinishWriter "files.finish" (u64, FinishOptions) => Result<FileInfo, FilesError>, Write on Files;
    /// Gives a file up.
    164 pub AbortWriter "files.abort" u64 => (), Write on Files;
    /// The bytes of these extents, at most `TRANSFER_BYTES_MAX`, as the body.
    165 pub ReadExtents "files.read" Vec<Extent> => Result<(), FilesError>, Read on Files;
    /// Appends the body to a file, once.
    166 pub Append "files.append" AppendCall => Result<Appended, FilesError>, Write on Files;
    /// What became of the command of this name; after `None` it is never carried out.
    168 pub Settle "files.settle" Once => Result<Option<FileInfo>, FilesError>, Write on Files;
    /// Writes the body into a file.
    167 pub WriteAt "files.write_at" WriteAtCall => Result<FileInfo, FilesError>, Write on Files;
    /// As `OpenWriter`, for a file that can go on at another node.
    169 pub ResumeWriter "files.resume_writer" ResumeCall => Result<Resumed, FilesError>, Write on Files;
    /// As `WritePiece`, for such a file. An answer is the checkpoint of all pieces before this one.
    170 pub StorePiece "files.store" Piece => Result<Option<Advance>, FilesError>, Write on Files;
    /// A reader still needs the chunks of these extents; the body vouches for them.
    171 pub KeepExtents "files.keep" Vec<Extent> => Result<(), FilesError>, Read on Files;
    /// The groups of the namespace, with their buckets.
    172 pub ListGroups "files.list_groups" () => Result<Vec<NamespaceGroupInfo>, FilesError>, Administer on Cluster;
    /// Moves a bucket to a group of the namespace, and answers when it is there.
    173 pub MoveBucket "files.move_bucket" (String, GroupId) => Result<(), FilesError>, Administer on Cluster;
    /// A bucket's storage setting, and what it means now.
    174 pub GetStorage "files.storage" String => Result<StorageInfo, FilesError>, Read on Files;
    /// Changes it; the data follows in the background.
    175 pub SetStorage "files.set_storage" (String, Storage) => Result<StorageInfo, FilesError>, Administer on Cluster;
}

methods! {
    /// The buckets that can be brought back; with a name, the last one that had it.
    235 pub ListRemovedBuckets "files.removed_buckets" Option<String> => Result<Vec<RemovedBucket>, FilesError>, Read on Files;
    /// Brings back a bucket, so that its files can be undeleted. Answers whether there was one.
    236 pub UndeleteBucket "files.undelete_bucket" String => Result<bool, FilesError>, Own on Files;
    /// Deletes an empty bucket with all that was removed from it. A bucket that does not exist is no error.
    237 pub PurgeBucket "files.purge_bucket" String => Result<(), FilesError>, Own on Files;
}

methods! {
    /// Removes a file if it is still as it was read, so that it can be undeleted.
    /// From level 5 on, a file that is gone is no error.
    238 pub RemoveUnchanged "files.remove_unchanged" (FilePath, FileInfo) => Result<(), FilesError>, Own on Files;
    /// Whether a snapshot of the first folder at the second place is what copies of its files would be.
    239 pub CanShare "files.can_share" (FilePath, FilePath) => Result<bool, FilesError>, Read on Files;
    /// As [`Call`], for a request that shares bytes. Nodes up to 0.4.0, which heed no default key there, do not know it.
    240 pub Share "files.share" (Request, Once) => Answer, Own on Files;
}

/// What a node answers to a mount.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MountAnswer {
    /// What the namespace said.
    pub outcome: Outcome,
    /// Where the node has stored the bytes that came with the call.
    pub(crate) stored: Content,
    /// As in [`Answer`].
    pub(crate) is_leader: bool,
}

impl MountAnswer {
    /// What the caller may read now. The body vouches for it.
    pub fn content(&self) -> &Content {
        if let Outcome::Opened { content, .. } = &self.outcome { content } else { &self.stored }
    }
}

methods! {
    /// A read of a mount of this bucket.
    200 pub AskMount "files.mount_ask" (String, Question) => Result<MountAnswer, FilesError>, Write on Files;
    /// A read of a mount, from a state that may be so old. Nodes up to 0.4.0 do not know the call.
    241 pub AskMountStale "files.mount_ask_stale" (String, Question, Duration) => Result<MountAnswer, FilesError>, Write on Files;
    /// A change of a mount; the body vouches for its extents.
    201 pub ChangeMount "files.mount_change" (MountCommand, Once) => Result<MountAnswer, FilesError>, Own on Files;
    /// Stores the body for the file of this bucket and key.
    202 pub StoreForMount "files.mount_store" (String, String) => Result<MountAnswer, FilesError>, Write on Files;
    /// All mounts.
    203 pub ListMounts "files.list_mounts" () => Result<Mounts, FilesError>, Monitor on Cluster;
    /// Ends the lease of a mount of this bucket for good.
    204 pub EvictMount "files.evict_mount" (String, MountId) => Result<(), FilesError>, Administer on Cluster;
}

methods! {
    /// The quotas of a folder, of those above it, and of those below it.
    205 pub ListFolderQuotas "files.folder_quotas" FilePath => Result<Vec<FolderQuota>, FilesError>, Read on Files;
    /// Bounds what a folder may hold.
    206 pub SetFolderQuota "files.set_folder_quota" (FilePath, Quota) => Result<(), FilesError>, Administer on Cluster;
}

methods! {
    /// A page of the changes of a bucket, as soon as there are any.
    207 pub ReadChanges "files.changes" ChangesRequest => Result<ChangePage, FilesError>, Read on Files;
}

/// Where the pieces of a chunk can be read without a second hop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChunkHolders {
    /// The cluster that the chunk belongs to.
    pub(crate) cluster: ClusterId,
    /// Peer addresses: piece N is at place N modulo their number. Without one, the node that was asked is as good.
    pub(crate) addresses: Vec<Option<String>>,
}

methods! {
    /// The holders of an extent's chunk; the body vouches for the extent.
    218 pub LocateChunk "files.locate_chunk" Extent => Result<ChunkHolders, FilesError>, Read on Files;
    /// As `ReadExtents`, at an address that a node has named. From the client it may lead to another cluster.
    219 pub ReadAtHolder "files.read_at_holder" (ClusterId, Vec<Extent>) => Result<(), FilesError>, Read on Files;
}
