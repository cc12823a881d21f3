//! The reads of the namespace, as values: a node without a replica sends them to one that has it.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use onefold_files_api::content::Content;
use onefold_files_api::image::BucketPlace;
use onefold_files_api::journal::{
    ChangeCursor, ChangeDetails, ChangePage, ChangesRequest, ReaderInfo,
};
use onefold_files_api::mount::{MountInfo, Outcome, Question, Target};
use onefold_files_api::request::{Request, Response, WriteTarget};
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::storage::{FilesPage, Storage};
use onefold_files_api::{
    BucketInfo, FilePath, FilesError, FolderQuota, RemovedBucket, SplitRequest, Version,
    VersionPage, Versioning, VersionsRequest,
};
use onefold_files_layout::{ChunkRecord, Layout, Wanted};
use onefold_types::{ChunkId, GroupId, SessionTag, Timestamp};
use serde::{Deserialize, Serialize};

use super::extents::ExtentsPage;
use super::groups::Access;
use super::journal::JournalPart;
use super::pin::pins_of;
use super::posix::question_access;
use super::state::Stop;
use super::target::WriteTargetExt;
use super::{
    BucketSummary, Counters, Declined, Enrolled, Export, FileRecord, GroupState, Ledgers, Located,
    OtherName, Page, Pin, Query, Route, Scope, Selection, SplitFiles, Tombstone, TransferId, Work,
};

/// A read of one state of the namespace. Nodes send it to each other, so variants are only appended.
#[derive(Debug, Serialize, Deserialize)]
pub enum Lookup {
    /// A client's request that only reads.
    Request(Request),
    /// A file, by bucket and key.
    File(String, String),
    /// A version of a file, or the latest.
    Version(String, String, Option<Version>),
    /// A page of versions.
    Versions(VersionsRequest),
    /// Whether a bucket has versions.
    Versioning(String),
    /// Settings of a bucket.
    Settings(String, Vec<BucketSetting>),
    /// The buckets of one group, each with a setting.
    Buckets(Option<BucketSetting>),
    /// Whether a write would be taken, and then what `WriteSettings` finds.
    Target(WriteTarget),
    /// Whether a bucket encrypts by default; false if there is none.
    Encrypts(String),
    /// The parts of an upload, by bucket, key and upload.
    Parts(String, String, String),
    /// A file with the key of its record.
    Row(String, String),
    /// The layout of a chunk.
    Chunk(ChunkId),
    /// Those of the chunks that wait for garbage collection.
    Garbage(Vec<ChunkId>),
    /// Whether the namespace takes writes.
    Open,
    /// The names that buckets will have once their restore has ended.
    BucketsBeingRestored,
    /// How a file is once it has another ETag than this, or after this time. The driver does the waiting.
    Change(FilePath, String, Duration),
    /// The files of a page of splits.
    SplitFiles(SplitRequest),
    /// The records of chunks, each with the groups that have pinned it.
    Chunks(Vec<ChunkId>),
    /// A page of pins, after that of a chunk and a group.
    Pins(Option<(ChunkId, GroupId)>),
    /// Where a bucket is.
    Route(String),
    /// The groups beside the root.
    Groups,
    /// Those, all routes, and the root's own buckets with a setting.
    Directory(Option<BucketSetting>),
    /// The buckets of one group, for the balancer.
    Summaries,
    /// The totals of one group.
    Counters,
    /// The transfers of one group.
    State,
    /// A page of a bucket.
    Export(Export),
    /// Entries of the journal of a move, from one on.
    Journal(TransferId, u64),
    /// A bucket, although it may be frozen.
    Frozen(String),
    /// Settings of a bucket, and a file of it if there is one.
    SettingsAndFile(String, Vec<BucketSetting>, String),
    /// Whether a bucket encrypts by default, and its storage setting.
    WriteSettings(String),
    /// Those of a group's claims that the root does not have.
    NewClaims(GroupId, Vec<(ChunkId, Wanted)>),
    /// The files of a bucket that have bytes in these chunks, from a place on. Only sent below level 5.
    FilesIn(String, BTreeSet<ChunkId>, Option<BucketPlace>),
    /// What a mount of this bucket asks.
    Mount(String, Question),
    /// The mounts of one group at this time.
    Mounts(Timestamp),
    /// A guard, by bucket and owner.
    Guard(String, u64),
    /// The other names of a file in this bucket; nothing if the target is stale.
    OtherNames(String, Target),
    /// Those former groups of a bucket's route that may have answered a command of this name.
    PossibleAnswerers(String, Route, SessionTag),
    /// The buckets of one group, and the most parity fragments that the code of one of them has.
    SummariesAndParity,
    /// What one group knows of the accounts that have a quota.
    Ledgers,
    /// The quotas of a folder, of those above it, and of those below it.
    FolderQuotas(FilePath),
    /// A page of a bucket's journal, if it has one. The driver does the waiting.
    Changes(ChangesRequest),
    /// The named readers of a bucket's journal.
    JournalReaders(String),
    /// A part of that journal from a place on, although the bucket may be frozen.
    JournalPart(String, Option<ChangeCursor>),
    /// The extents of the files at a path, from a place on. Needs level 5.
    Extents(FilePath, Option<BucketPlace>),
    /// The layouts of those of the chunks that have a record. Needs level 5.
    Layouts(Vec<ChunkId>),
    /// The last bucket of this name that one group has removed and can bring back.
    Tombstone(String),
    /// The buckets that one group can bring back.
    RemovedBuckets,
}

/// What the root knows of all buckets, at one moment.
#[derive(Debug, Serialize, Deserialize)]
pub struct Directory {
    /// The groups beside it.
    pub groups: Vec<Enrolled>,
    /// By name.
    pub routes: Vec<(String, Route)>,
    /// Its own, by name, each with the setting that was asked for.
    pub buckets: Vec<(BucketInfo, Option<Bytes>)>,
}

/// Declares [`Found`], and lets a caller take out of it what it expects there.
macro_rules! found {
    ($($variant:ident($type:ty),)*) => {
        /// The answer to a [`Lookup`]. Variants are only appended.
        #[derive(Debug, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "each is described at its lookup")]
        pub enum Found {
            $($variant($type),)*
        }

        $(impl TryFrom<Found> for $type {
            type Error = FilesError;

            fn try_from(found: Found) -> Result<Self, FilesError> {
                match found {
                    Found::$variant(value) => Ok(value),
                    other => Err(other.unexpected()),
                }
            }
        })*
    };
}

found! {
    Response(Response),
    File(FileRecord),
    Versions(VersionPage),
    Versioning(Versioning),
    Settings(Vec<Option<Bytes>>),
    Buckets(Vec<(BucketInfo, Option<Bytes>)>),
    Encrypts(bool),
    Parts(BTreeMap<u16, Content>),
    Row(Option<(Bytes, FileRecord)>),
    Chunk(Option<Layout>),
    Chunks(Vec<ChunkId>),
    Open(()),
    Names(Vec<String>),
    Declined(Declined),
    SplitFiles(SplitFiles),
    PinnedChunks(BTreeMap<ChunkId, (ChunkRecord, Vec<GroupId>)>),
    Pins(Vec<Pin>),
    Route(Located),
    Groups(Vec<Enrolled>),
    Directory(Directory),
    Summaries(Vec<BucketSummary>),
    Counters(Counters),
    State(GroupState),
    Page(Page),
    Journal((Vec<Scope>, u64)),
    Bucket(BucketInfo),
    SettingsAndFile((Vec<Option<Bytes>>, Option<FileRecord>)),
    WriteSettings((bool, Storage)),
    Claims(Vec<(ChunkId, Wanted)>),
    Files(FilesPage),
    Mount(Box<Outcome>),
    Mounts(Vec<MountInfo>),
    Guard(Option<Bytes>),
    OtherNames(Option<Vec<OtherName>>),
    GroupIds(Vec<GroupId>),
    SummariesAndParity((Vec<BucketSummary>, usize)),
    Ledgers(Ledgers),
    FolderQuotas(Vec<FolderQuota>),
    Changes(Option<ChangePage>),
    JournalReaders(Vec<ReaderInfo>),
    JournalPart(Option<JournalPart>),
    Extents(ExtentsPage),
    Layouts(Vec<Layout>),
    Tombstone(Option<Tombstone>),
    RemovedBuckets(Vec<RemovedBucket>),
    DetailedChanges((ChangePage, Vec<ChangeDetails>)),
}

impl Found {
    /// The answer that takes a page to another node. The details of changes travel beside the page, whose released form
    /// has no room for them.
    pub fn changes(mut page: ChangePage) -> Self {
        // Only a cluster of level 5 has details, so no earlier release gets the new form.
        if page.changes.iter().all(|change| change.details == ChangeDetails::default()) {
            return Self::Changes(Some(page));
        }
        let details = page.changes.iter_mut().map(|change| core::mem::take(&mut change.details));
        let details = details.collect();
        Self::DetailedChanges((page, details))
    }

    /// The page of either form; nothing if the bucket has no journal.
    pub fn into_changes(self) -> Result<Option<ChangePage>, FilesError> {
        let Self::DetailedChanges((mut page, details)) = self else { return self.try_into() };
        for (change, details) in page.changes.iter_mut().zip(details) {
            change.details = details;
        }
        Ok(Some(page))
    }

    fn unexpected(&self) -> FilesError {
        FilesError::Internal { reason: format!("the namespace answered {self:?}") }
    }
}

impl Lookup {
    /// What a user's read touches; nothing for one that is about a whole group.
    fn access(&self) -> Option<Access<'_>> {
        Some(match self {
            Self::Request(request) => return request_access(request),
            Self::File(bucket, key)
            | Self::Version(bucket, key, _)
            | Self::Parts(bucket, key, _)
            | Self::Row(bucket, key)
            | Self::SettingsAndFile(bucket, _, key)
            | Self::Target(
                WriteTarget::File { bucket, key, .. }
                | WriteTarget::Part { bucket, key, .. }
                | WriteTarget::Record { bucket, key, .. },
            ) => Access::key(bucket, key),
            Self::Change(file, ..) => Access::key(file.bucket(), file.key()),
            Self::Versions(request) => Access::prefix(&request.bucket, &request.prefix),
            Self::SplitFiles(request) => Access::prefix(&request.bucket, &request.prefix),
            Self::Versioning(bucket)
            | Self::Settings(bucket, _)
            | Self::Encrypts(bucket)
            | Self::WriteSettings(bucket)
            | Self::Guard(bucket, _)
            | Self::Changes(ChangesRequest { bucket, .. })
            | Self::JournalReaders(bucket)
            | Self::FilesIn(bucket, ..) => Access::settings(bucket),
            Self::Export(Export { bucket, scopes, selection: Selection::Version(_), .. }) => {
                Access::key(bucket, scopes.first()?.start())
            }
            Self::Mount(bucket, question) => question_access(bucket, question),
            Self::OtherNames(bucket, file) => Access::key(bucket, &file.key),
            Self::FolderQuotas(path) | Self::Extents(path, _) => Access::path(path),
            Self::Buckets(_)
            | Self::Tombstone(_)
            | Self::RemovedBuckets
            | Self::Mounts(_)
            | Self::Chunk(_)
            | Self::Layouts(_)
            | Self::Garbage(_)
            | Self::Open
            | Self::BucketsBeingRestored
            | Self::Chunks(_)
            | Self::Pins(_)
            | Self::Route(_)
            | Self::Groups
            | Self::Directory(_)
            | Self::Summaries
            | Self::Counters
            | Self::State
            | Self::Export(_)
            | Self::Journal(..)
            | Self::JournalPart(..)
            | Self::NewClaims(..)
            | Self::PossibleAnswerers(..)
            | Self::SummariesAndParity
            | Self::Ledgers
            | Self::Frozen(_) => return None,
        })
    }

    /// The bucket whose group answers it.
    pub fn bucket(&self) -> Option<&str> {
        self.access().map(|access| access.bucket)
    }

    /// Answers it from a state of a group, or [declines](Found::Declined) it.
    ///
    /// # Errors
    /// Those of the query.
    pub fn answer(&self, group: GroupId, query: Query<'_>) -> Result<Found, FilesError> {
        if let Some(access) = self.access() {
            match access.check((group, &query.group_state()?), query.0) {
                Err(Stop::Declined(why)) => return Ok(Found::Declined(why)),
                checked => checked?,
            }
        }
        Ok(match self {
            Self::Request(request) => {
                let Work::Question(ask) = request.clone().into() else {
                    let reason = "that request is not a read".to_owned();
                    return Err(FilesError::Invalid { reason });
                };
                Found::Response(ask(query)?)
            }
            Self::File(bucket, key) => Found::File(query.file(bucket, key)?),
            Self::Version(bucket, key, version) => {
                Found::File(query.version(bucket, key, *version)?)
            }
            Self::Versions(request) => Found::Versions(query.list_versions(request)?),
            Self::Versioning(bucket) => Found::Versioning(query.versioning(bucket)?),
            Self::Settings(bucket, settings) => Found::Settings(query.settings(bucket, settings)?),
            Self::Buckets(setting) => Found::Buckets(buckets_with(&query, *setting)?),
            Self::Target(target) => {
                target.check(&query)?;
                let bucket = self.bucket().expect("a target is in a bucket");
                Found::WriteSettings(query.write_settings(bucket)?)
            }
            Self::Encrypts(bucket) => Found::Encrypts(query.encrypts(bucket)?),
            Self::WriteSettings(bucket) => Found::WriteSettings(query.write_settings(bucket)?),
            Self::NewClaims(group, claims) => Found::Claims(query.new_claims(*group, claims)?),
            Self::FilesIn(bucket, chunks, from) => {
                Found::Files(query.files_in(bucket, chunks, from.as_ref())?)
            }
            Self::Parts(bucket, key, upload) => {
                Found::Parts(query.part_contents((bucket, key, upload))?)
            }
            Self::Row(bucket, key) => Found::Row(query.row(bucket, key)?),
            Self::Chunk(chunk) => Found::Chunk(query.layout(*chunk)?),
            Self::Extents(path, from) => Found::Extents(query.extents(path, from.as_ref())?),
            Self::Layouts(chunks) => {
                let layouts = chunks.iter().filter_map(|chunk| query.layout(*chunk).transpose());
                Found::Layouts(layouts.collect::<Result<_, _>>()?)
            }
            Self::Garbage(chunks) => Found::Chunks(query.garbage_among(chunks)?),
            Self::Open => Found::Open(query.check_open()?),
            Self::BucketsBeingRestored => Found::Names(query.buckets_being_restored()?),
            Self::Change(file, ..) => {
                Found::Response(Response::File(query.file(file.bucket(), file.key())?.info))
            }
            Self::SplitFiles(request) => Found::SplitFiles(query.split_files(request.clone())?),
            Self::Chunks(chunks) => {
                let mut found = BTreeMap::new();
                for &chunk in chunks {
                    let groups = pins_of(query.0, chunk)?.iter().map(|pin| pin.group).collect();
                    found.extend(query.chunk(chunk)?.map(|record| (chunk, (record, groups))));
                }
                Found::PinnedChunks(found)
            }
            Self::Pins(after) => Found::Pins(query.pins(*after)?),
            Self::Route(bucket) => Found::Route(query.locate(bucket)?),
            Self::Groups => Found::Groups(query.groups()?),
            Self::Directory(setting) => Found::Directory(Directory {
                groups: query.groups()?,
                routes: query.routes()?,
                buckets: buckets_with(&query, *setting)?,
            }),
            Self::Summaries => Found::Summaries(query.summaries()?),
            Self::Counters => Found::Counters(query.users_counters()?),
            Self::State => Found::State(query.group_state()?),
            Self::Export(export) => Found::Page(query.export(export)?),
            Self::Journal(id, from) => Found::Journal(query.journal(*id, *from)?),
            Self::SettingsAndFile(bucket, settings, key) => Found::SettingsAndFile((
                query.settings(bucket, settings)?,
                query.find_file(bucket, key)?,
            )),
            Self::Mount(bucket, question) => {
                Found::Mount(query.answer_mount(bucket, question)?.into())
            }
            Self::Tombstone(bucket) => Found::Tombstone(query.tombstone(bucket)?),
            Self::RemovedBuckets => Found::RemovedBuckets(query.removed_buckets()?),
            Self::Mounts(now) => Found::Mounts(query.mounts(*now)?),
            Self::Guard(bucket, owner) => Found::Guard(query.guard(bucket, *owner)?),
            Self::OtherNames(bucket, file) => Found::OtherNames(query.other_names(bucket, file)?),
            Self::PossibleAnswerers(bucket, route, tag) => {
                Found::GroupIds(query.possible_answerers(bucket, route, *tag)?)
            }
            Self::SummariesAndParity => Found::SummariesAndParity(query.summaries_and_parity()?),
            Self::Ledgers => Found::Ledgers(query.ledgers()?),
            Self::FolderQuotas(folder) => Found::FolderQuotas(query.folder_quotas(folder)?),
            Self::Changes(request) => Found::Changes(query.changes(request)?),
            Self::JournalReaders(bucket) => Found::JournalReaders(query.journal_readers(bucket)?),
            Self::JournalPart(bucket, from) => {
                Found::JournalPart(query.journal_part(bucket, from.as_ref())?)
            }
            Self::Frozen(bucket) => Found::Bucket(query.frozen_bucket(bucket)?),
        })
    }
}

fn buckets_with(
    query: &Query<'_>,
    setting: Option<BucketSetting>,
) -> Result<Vec<(BucketInfo, Option<Bytes>)>, FilesError> {
    let with = |bucket: BucketInfo| {
        let value = setting.map(|setting| query.setting(&bucket.name, setting)).transpose()?;
        Ok((bucket, value.flatten()))
    };
    query.buckets()?.into_iter().map(with).collect()
}

fn request_access(request: &Request) -> Option<Access<'_>> {
    Some(match request {
        // Its totals count every file, also one that has been renamed into another group.
        Request::HeadBucket { bucket } => Access::prefix(bucket, ""),
        Request::ListParts { bucket, .. }
        | Request::ListUploads { bucket, .. }
        | Request::ListRemoved { bucket, .. } => Access::settings(bucket),
        Request::Open { bucket, key } | Request::Stat { bucket, key } => Access::key(bucket, key),
        Request::Records { file, .. } => Access::key(file.bucket(), file.key()),
        Request::List(request) => Access::prefix(&request.bucket, &request.prefix),
        Request::Splits(request) => Access::prefix(&request.bucket, &request.prefix),
        Request::Totals(path) => Access::path(path),
        _ => return None,
    })
}
