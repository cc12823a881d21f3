//! What the namespace's group replicates, and what it answers.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::content::{Content, Extent};
use onefold_files_api::image::Load;
use onefold_files_api::import::Import;
use onefold_files_api::journal::ReaderStep;
use onefold_files_api::mount::{MountCommand, MountId, Outcome, Target};
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{
    Appended, Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FilesError, FinishOptions,
    HeaderChanges, Quota, Removal, RemoveTarget, Removed, Totals, Version, Versioning,
};
use onefold_files_layout::ChunkRecord;
use onefold_types::{ChunkId, ChunkVersion, Feature, NodeId, Term, serialize_after};
use serde::{Deserialize, Serialize};

use super::envelope::{Origin, Presumption};
use super::groups::{Arrived, Declined, GroupCommand, SessionSummary};
use super::guards::GuardSwap;
use super::packed::{PackedFile, PassProgress};
use super::pin::Pin;
use super::sectors::SectorWrite;
use super::storage::StorageCommand;

/// The format of commands and answers that this version writes.
const COMMAND_FORMAT: u8 = 2;

/// The first byte of a command from level 5 on. The cluster's level follows, and then the command as in the format before.
const LEVELLED_FORMAT: u8 = 3;

/// Most chunks that one command names.
pub const COMMAND_CHUNKS_MAX: usize = 1000;

/// One change of the namespace, carried out whole or not at all. Only nodes make these: no call of a
/// client takes one. The order of variants and fields is the format of the log, so new ones go last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are the arguments of the call of the same name")]
pub enum Command {
    CreateBucket {
        bucket: String,
    },
    DeleteBucket {
        bucket: String,
    },
    /// Makes a file visible.
    PutFile {
        bucket: String,
        key: String,
        content: Content,
        etag: String,
        options: CreateOptions,
    },
    MakeDirectory {
        bucket: String,
        key: String,
        etag: String,
    },
    Remove {
        bucket: String,
        keys: Vec<String>,
        removal: Removal,
    },
    /// Removes up to `limit` files whose keys start with `prefix`, or a whole folder.
    RemovePrefix {
        bucket: String,
        prefix: String,
        limit: u32,
        removal: Removal,
    },
    Rename {
        from: FilePath,
        to: FilePath,
        condition: Condition,
    },
    Copy {
        from: FilePath,
        to: FilePath,
        options: CopyOptions,
    },
    CreateUpload {
        bucket: String,
        key: String,
        options: CreateOptions,
    },
    PutPart {
        bucket: String,
        key: String,
        upload: String,
        number: u16,
        content: Content,
        etag: String,
        options: FinishOptions,
    },
    CompleteUpload {
        bucket: String,
        key: String,
        upload: String,
        parts: Vec<(u16, String)>,
        condition: Condition,
        options: FinishOptions,
    },
    AbortUpload {
        bucket: String,
        key: String,
        upload: String,
    },
    /// A new open chunk on these nodes, the first of which is the primary.
    Allocate {
        replicas: Vec<NodeId>,
        writer: NodeId,
    },
    /// Fences an open chunk: its version rises, so that no append counts any more.
    BeginSeal {
        chunk: ChunkId,
    },
    /// Ends the sealing that raised the version to `version`: the survivors all have `length` bytes
    /// and refuse older versions.
    FinishSeal {
        chunk: ChunkId,
        version: ChunkVersion,
        length: u64,
        survivors: Vec<NodeId>,
    },
    /// A verified copy of a sealed chunk exists on `node`; `instead_of` is forgotten.
    AddReplica {
        chunk: ChunkId,
        version: ChunkVersion,
        node: NodeId,
        instead_of: Option<NodeId>,
    },
    /// The replica on `node` of a sealed chunk is missing or corrupt. The last one is never dropped.
    DropReplica {
        chunk: ChunkId,
        version: ChunkVersion,
        node: NodeId,
    },
    /// A writer still needs these chunks although no file refers to them yet.
    Touch {
        chunks: Vec<ChunkId>,
    },
    /// Forgets up to `limit` chunks that are without references for longer than this.
    Collect {
        grace_ms: u64,
        limit: u32,
    },
    SetVersioning {
        bucket: String,
        versioning: Versioning,
    },
    SetSetting {
        bucket: String,
        setting: BucketSetting,
        value: Option<Bytes>,
    },
    RemoveVersions {
        bucket: String,
        targets: Vec<RemoveTarget>,
    },
    CopyVersion {
        from: FilePath,
        version: Option<Version>,
        to: FilePath,
        options: CopyOptions,
    },
    ChangeHeaders {
        bucket: String,
        key: String,
        version: Option<Version>,
        expected: HeaderChanges,
        changes: HeaderChanges,
    },
    /// Makes `to` a folder with everything that `from` has now.
    Snapshot {
        from: FilePath,
        to: FilePath,
    },
    SetQuota {
        bucket: String,
        quota: Quota,
    },
    /// Brings back what was removed last under the key, under that or another one.
    Restore {
        path: FilePath,
        to: Option<String>,
    },
    /// Gives up to `limit` things up that were removed longer ago than this.
    Purge {
        grace_ms: u64,
        limit: u32,
    },
    /// Removes up to `limit` rows of what nobody owns any more.
    Reclaim {
        limit: u32,
    },
    /// Makes one layer of a directory's many, for up to `limit` entries.
    Merge {
        limit: u32,
    },
    /// Puts records of these lengths, whose bytes lie in these extents, at the end of a file.
    Append {
        bucket: String,
        key: String,
        extents: Vec<Extent>,
        lengths: Vec<u64>,
        /// Of a file that this creates.
        options: CreateOptions,
        /// Only if they start there.
        offset: Option<u64>,
    },
    /// Puts the bytes of these extents into a file, over what is there, and zeros before them if the
    /// file ends earlier. The bytes that a file has in its record can only be replaced to their end, and
    /// by who says which ETag the file had when they were read.
    WriteAt {
        bucket: String,
        key: String,
        offset: u64,
        extents: Vec<Extent>,
        etag: Option<String>,
    },
    /// Cuts a file off, or makes it longer with zeros.
    Truncate {
        file: FilePath,
        size: u64,
    },
    /// The bytes of these extents of a file, whose record is this row, lie elsewhere too: it refers to
    /// them there from now on.
    Relocate {
        row: Bytes,
        moves: Vec<(Extent, Vec<Extent>)>,
    },
    /// Changes nothing. Sent under the name of a command whose fate is unknown, it gets that one's
    /// answer, or sees to it that it is never carried out.
    Settle,
    /// What the leader of this term decided about replicas, from what it knew of their nodes. In the log
    /// of a later one it changes nothing: the next leader may have removed the replica since.
    Decision {
        term: Term,
        command: Box<Command>,
    },
    /// Puts a folder in the place of what `to` has, which is kept as removed.
    Replace {
        from: FilePath,
        to: FilePath,
    },
    /// Carries out a command that puts a file in the place of another one, and keeps that as removed.
    /// Logs also have such commands by themselves, which keep nothing.
    Keeping(Box<Command>),
    /// Brings back what was removed last under a key, in the place of what is there, which is kept as
    /// removed.
    Exchange(FilePath),
    CreateBucketWith {
        bucket: String,
        settings: Vec<(BucketSetting, Bytes)>,
    },
    Load(Load),
    Group(GroupCommand),
    /// Of format level 3.
    Import(Import),
    Storage(StorageCommand),
    Mount(Box<MountCommand>),
    /// As `Relocate`, for extents and holes at certain places of the file.
    Join {
        row: Bytes,
        joined: super::Joined,
    },
    /// Carries out a command and changes a guard, or does neither. Of format level 4.
    Guarded {
        swap: GuardSwap,
        command: Box<Command>,
    },
    /// Makes each other name of a file a file of its own, except those that are `kept`. Of format level 4.
    SeparateNames {
        bucket: String,
        file: Target,
        kept: Vec<String>,
    },
    /// As `Collect`, by the later of the group's two times. Of format level 4.
    CollectEarly {
        grace_ms: u64,
        limit: u32,
    },
    /// As `CopyVersion` to the same path, but a copy of the latest version stays the same inode. Of format level 4.
    CopyOntoItself {
        file: FilePath,
        version: Option<Version>,
        options: CopyOptions,
    },
    /// A quota without bounds lifts the one that the folder has. Of format level 4.
    SetFolderQuota {
        folder: FilePath,
        quota: Quota,
    },
    /// As `RemoveVersions`, but leaves out the markers that hold the modes of directories in use. Of format level 4.
    Expire {
        bucket: String,
        targets: Vec<RemoveTarget>,
    },
    /// Moves all files from the folder of `marker` into the folder `to` of the same bucket, if the marker exists. Only
    /// the marker may replace a file. With `replaces_folders`, each folder below `to` that gets a file first loses
    /// what it had. Of format level 4.
    Publish {
        marker: FilePath,
        to: String,
        replaces_folders: bool,
    },
    /// Starts a bucket's journal unless it has one, changes the reader of this name, and trims the journal. Answers
    /// whether more is left to trim. Of format level 4.
    Journal {
        bucket: String,
        reader: Option<(String, ReaderStep)>,
    },
    /// These files refer to copies of their inline bytes from now on, unless they have changed. Of format level 4.
    Pack(Vec<PackedFile>),
    /// Notes how far a bucket's files were looked at for packing. Of format level 4.
    AdvancePacking {
        bucket: String,
        progress: PassProgress,
    },
    /// Carries out a command, and names who asked for it in the journal. Of format level 4.
    Requested {
        requester: String,
        command: Box<Command>,
    },
    /// Tells the journal that the files which a mount has open are complete. Of format level 4.
    CloseAbandoned {
        bucket: String,
        mount: MountId,
    },
    /// Deletes an empty bucket, and leaves a tombstone if files that were removed from it are kept. Of format level 5.
    RemoveBucket {
        bucket: String,
    },
    /// Gives a bucket some of the removed files of the tombstone `former`. Answers whether more are left. Of format
    /// level 5.
    Inherit {
        bucket: String,
        former: u64,
        with_settings: bool,
    },
    /// Carries out a command, and keeps its requester, address and action in the journal. It needs format level 5.
    Originated {
        origin: Origin,
        command: Box<Command>,
    },
    /// Sets or removes a setting, if it is still `former`. It needs format level 5.
    ReplaceSetting {
        bucket: String,
        setting: BucketSetting,
        former: Bytes,
        value: Option<Bytes>,
    },
    /// Removes a file if it is still as it was read. It needs format level 5.
    RemoveUnchanged {
        file: FilePath,
        read: FileInfo,
    },
    /// Carries out a command if some settings of a bucket are as presumed. It needs format level 5.
    Presuming {
        presumption: Presumption,
        command: Box<Command>,
    },
    /// `Append`, `WriteAt` and `Truncate` for an encrypted file. It needs format level 5.
    WriteSectors(Box<SectorWrite>),
    /// Keeps other writers of sectors away from a file for a moment. During another one's turn it is `Outdated`.
    TakeTurn {
        bucket: String,
        key: String,
        writer: u64,
    },
    /// Takes a step in counting the hard links of a bucket. Of format level 5.
    CountLinks,
}

/// What a command answers when it was carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are the arguments of the call of the same name")]
pub enum Reply {
    Done,
    File(FileInfo),
    Upload(String),
    /// For each key whether there was a file.
    Removed(Vec<bool>),
    /// How many files went, and whether there may be more.
    RemovedSome {
        count: u64,
        more: bool,
    },
    /// The chunk as it is now, if it exists, and whether this command changed it.
    Chunk {
        chunk: ChunkId,
        record: Option<ChunkRecord>,
        changed: bool,
    },
    /// The chunks that are gone and where their replicas were; for a coded one, each of its fragments.
    Collected(Vec<(ChunkId, Vec<NodeId>)>),
    /// For each target what became of it.
    RemovedVersions(Vec<Result<Removed, FilesError>>),
    /// What there is more of now.
    Totals(Totals),
    /// Whether there may be more to do.
    Progress {
        more: bool,
    },
    Appended(Appended),
    /// It was not carried out, and may be sent again.
    Declined(Declined),
    Number(u64),
    Pinned(Vec<Pin>),
    /// The pins that a group has given up, by chunk and number.
    Unpinned(Vec<(ChunkId, u64)>),
    /// What a transfer has committed; nothing if it is aborted.
    Resolved(Option<Arrived>),
    /// The steps that were not taken, by their places.
    Imported {
        refused: Vec<(u32, FilesError)>,
    },
    Mount(Box<Outcome>),
    /// Nothing if the group has too many sessions.
    Summary(Option<SessionSummary>),
    /// The file is no longer as the writer has read it. Another command may be sent under the same name.
    Outdated,
}

/// How every [`Reply::Declined`] begins: the format, `Ok`, and the number of the variant.
pub(super) const DECLINED: [u8; 3] = [COMMAND_FORMAT, 0, 11];

/// The same of [`Reply::Outdated`].
pub(super) const OUTDATED: [u8; 3] = [COMMAND_FORMAT, 0, 19];

impl From<GroupCommand> for Command {
    fn from(command: GroupCommand) -> Self {
        Self::Group(command)
    }
}

impl Command {
    /// The form that keeps the inode, if it copies a file onto itself.
    pub fn as_copy_onto_itself(&self) -> Option<Self> {
        let (from, version, to, options) = match self {
            Self::Keeping(command) => return command.as_copy_onto_itself().map(Self::keeping),
            Self::Copy { from, to, options } => (from, None, to, options),
            Self::CopyVersion { from, version, to, options } => (from, *version, to, options),
            _ => return None,
        };
        (from == to).then(|| Self::CopyOntoItself {
            file: to.clone(),
            version,
            options: options.clone(),
        })
    }

    /// Its bytes in the log.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Its bytes in the log of a cluster of this level. From level 5 on they name the level, so that all replicas
    /// change what a command does at the same entry.
    pub fn encode_at(&self, level: u32) -> Bytes {
        if !Feature::LevelledCommands.is_in(level) {
            return self.encode();
        }
        let bytes = serialize_after(vec![LEVELLED_FORMAT], &(level, self));
        bytes.expect("commands have no unserializable parts").into()
    }

    /// Reads a command, and the level if it names one.
    pub(crate) fn decode_with_level(bytes: &[u8]) -> Result<(Option<u32>, Self), FilesError> {
        let Some((&LEVELLED_FORMAT, body)) = bytes.split_first() else {
            return Ok((None, decode("command", bytes)?));
        };
        let (level, command) = decode_body("command", body)?;
        Ok((Some(level), command))
    }
}

pub(crate) fn encode_answer(answer: &Result<Reply, FilesError>) -> Bytes {
    encode(answer)
}

/// Reads what a command was answered.
pub fn decode_answer(bytes: &[u8]) -> Result<Reply, FilesError> {
    decode::<Result<Reply, FilesError>>("answer", bytes)?
}

fn encode<T: Serialize>(value: &T) -> Bytes {
    let bytes = serialize_after(vec![COMMAND_FORMAT], value);
    bytes.expect("commands have no unserializable parts").into()
}

fn decode_body<T: for<'de> Deserialize<'de>>(what: &str, body: &[u8]) -> Result<T, FilesError> {
    postcard::from_bytes(body).map_err(|error| FilesError::Invalid {
        reason: format!("the namespace's {what} does not decode: {error}"),
    })
}

fn decode<T: for<'de> Deserialize<'de>>(what: &str, bytes: &[u8]) -> Result<T, FilesError> {
    let invalid = |reason: String| FilesError::Invalid { reason };
    match bytes.split_first() {
        Some((&COMMAND_FORMAT, body)) => decode_body(what, body),
        Some((format, _)) => Err(invalid(format!(
            "the namespace's {what} has format {format}, which this version does not know; \
             upgrade all nodes to one version"
        ))),
        None => Err(invalid(format!("the namespace's {what} is empty"))),
    }
}
