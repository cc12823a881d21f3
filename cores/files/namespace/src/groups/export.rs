//! Pages of a bucket, for a transfer.
//!
//! Each page may be read from another state. What changes between two of them is in the journal of the move and is
//! exported again; the source of any other transfer does not change.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::attributes::Value;
use onefold_files_api::content::Extent;
use onefold_files_api::image::{BucketEntry, BucketImage, BucketPlace, Slot};
use onefold_files_api::{FilesError, Version};
use onefold_table_core::{KeyRange, Order};
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::super::journal::JournalPart;
use super::super::keys;
use super::super::query::Query;
use super::super::records::{
    BucketId, BucketRecord, Directory, PartRecord, RemovedEntry, UploadId, UploadRecord, corrupt,
    decode,
};
use super::super::removed;
use super::super::tree::{find_file, get_any_bucket, get_bucket, no_such_bucket};
use super::super::uploads::parts;
use super::super::versions::{VersionRecord, get_version};
use super::{IntentKind, Scope, TransferId};

/// A page is full with so many items, or so many bytes.
const PAGE_ITEMS: usize = 512;
const PAGE_BYTES: usize = 512 << 10;

/// Entries of a journal that are read at once.
const JOURNAL_PAGE: usize = 4096;

/// What the keys of a removed file or folder are put below while it is put together.
pub(super) const SCRATCH_FOLDER: &str = "r/";

/// Asks for a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Export {
    /// The bucket, which may be one of a transfer.
    pub bucket: String,
    /// The parts of it.
    pub scopes: Vec<Scope>,
    /// What of these parts.
    pub selection: Selection,
    /// Where the page begins.
    pub cursor: Cursor,
}

/// What is exported of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// All there is. The importer first removes what it has of each scope.
    Everything,
    /// The file that readers get, as if the bucket had no versions.
    Latest,
    /// The same of one version, or of the latest. Unlike the others it is a user's read.
    Version(Option<Version>),
}

/// A place in an export.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    scope: usize,
    phase: Phase,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Phase {
    #[default]
    Start,
    Files(Option<BucketPlace>),
    /// After this part of an upload; the upload itself is part 0.
    Uploads(Option<(String, UploadId, u16)>),
    /// Within the thing of this key and number, or after it.
    Removed(Option<(String, u64, Option<BucketPlace>)>),
}

/// Some items, and where the next ones begin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// In the order in which they are imported.
    pub items: Vec<Item>,
    /// Nothing after the last page.
    pub next: Option<Cursor>,
}

/// One step of an import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item(pub(super) Step);

/// The order of the variants is the format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    /// Numbers up to this one name versions already.
    Numbers(u64),
    Bucket(BucketImage),
    Clear(Scope),
    /// Of the bucket, or with `true` of the removed thing that was begun last. A file with records comes with the
    /// number by which readers who follow it know it.
    Entry(bool, BucketEntry, Option<u64>),
    Upload(String, UploadId, UploadRecord),
    Part(UploadId, u16, PartRecord),
    BeginRemoved,
    /// The entries since `BeginRemoved` were removed under this key at this time; `true` for a folder.
    EndRemoved(String, Timestamp, bool),
    /// All rows of the leases and locks of its mounts.
    Leases(Vec<(Bytes, Bytes)>),
    /// Of format level 4.
    Journal(JournalPart),
}

impl From<JournalPart> for Item {
    fn from(part: JournalPart) -> Self {
        Self(Step::Journal(part))
    }
}

impl Item {
    pub(crate) fn extents(&self) -> &[Extent] {
        match &self.0 {
            Step::Entry(_, BucketEntry::Version(version), _) => &version.content.extents,
            Step::Part(_, _, part) => &part.content.extents,
            _ => &[],
        }
    }
}

type Answer<T> = Result<T, FilesError>;

/// Fills one page. Each phase answers where the next page goes on with it, or nothing when it is done.
struct Exporter<'a> {
    query: &'a Query<'a>,
    bucket: BucketRecord,
    selection: Selection,
    items: Vec<Item>,
    bytes: usize,
}

impl Query<'_> {
    /// A page of a bucket.
    pub fn export(&self, export: &Export) -> Answer<Page> {
        let (name, selection) = (&export.bucket, export.selection);
        let bucket = match selection {
            Selection::Version(_) => {
                get_bucket(self.0, name)?.ok_or_else(|| no_such_bucket(name))?
            }
            _ => get_any_bucket(self.0, name)?.ok_or_else(ended)?,
        };
        let mut exporter = Exporter { query: self, bucket, selection, items: Vec::new(), bytes: 0 };
        if selection == Selection::Everything {
            exporter.push(Step::Numbers(self.counters()?.last_id));
        }
        let mut phase = export.cursor.phase.clone();
        for (place, scope) in export.scopes.iter().enumerate().skip(export.cursor.scope) {
            let rest = match exporter.is_full() {
                true => Some(Phase::Start),
                false => exporter.scope(&export.bucket, scope, core::mem::take(&mut phase))?,
            };
            if let Some(phase) = rest {
                let next = Some(Cursor { scope: place, phase });
                return Ok(Page { items: exporter.items, next });
            }
        }
        Ok(Page { items: exporter.items, next: None })
    }

    /// Entries of the journal of a move from one on, and how many it has in all.
    pub fn journal(&self, id: TransferId, from: u64) -> Answer<(Vec<Scope>, u64)> {
        let intent = self.group_state()?.intents.into_iter().find(|intent| intent.id == id);
        let Some(IntentKind::Move { journal, entries, .. }) = intent.map(|it| it.kind) else {
            return Err(ended());
        };
        let start = keys::journal_entry(journal, from);
        let end = entries.min(from + JOURNAL_PAGE as u64);
        let range = KeyRange::half_open(start, keys::journal_entry(journal, end));
        let rows = self.0.scan(range, Order::Ascending);
        let scopes: Vec<_> =
            rows.map(|pair| decode("journal", &pair?.1)).collect::<Result<_, _>>()?;
        // A full journal only counts the changes.
        if from + (scopes.len() as u64) < end {
            let reason =
                format!("the bucket had {entries} changes while it moved, which are too many");
            return Err(FilesError::Overloaded { reason });
        }
        Ok((scopes, entries))
    }
}

fn ended() -> FilesError {
    FilesError::Unavailable { reason: "a transfer between two groups was given up".to_owned() }
}

impl Exporter<'_> {
    fn push(&mut self, step: Step) {
        self.bytes += postcard::experimental::serialized_size(&step).unwrap_or_default();
        self.items.push(Item(step));
    }

    fn is_full(&self) -> bool {
        self.items.len() >= PAGE_ITEMS || self.bytes >= PAGE_BYTES
    }

    fn scope(&mut self, name: &str, scope: &Scope, mut phase: Phase) -> Answer<Option<Phase>> {
        if *scope == Scope::Settings {
            return self.settings().map(|()| None);
        }
        if let Selection::Version(version) = self.selection {
            return self.version(name, scope.start(), version);
        }
        let is_all = self.selection == Selection::Everything;
        loop {
            phase = match phase {
                Phase::Start => {
                    if is_all {
                        self.push(Step::Clear(scope.clone()));
                    } else if let Scope::Prefix(folder) = scope
                        && let Some(quotas) = self.query.quotas_within(self.bucket.id, folder)?
                    {
                        self.push(Step::Entry(false, BucketEntry::Settings(vec![quotas]), None));
                    }
                    Phase::Files(None)
                }
                Phase::Files(from) => {
                    let bucket = match is_all {
                        true => self.bucket.clone(),
                        false => self.only(self.bucket.tree.clone()),
                    };
                    match self.files(&bucket, scope, from.as_ref(), false)? {
                        Some(place) => return Ok(Some(Phase::Files(Some(place)))),
                        None if is_all => Phase::Uploads(None),
                        None => return Ok(None),
                    }
                }
                Phase::Uploads(after) => match self.uploads(scope, after)? {
                    Some(last) => return Ok(Some(Phase::Uploads(Some(last)))),
                    None => Phase::Removed(None),
                },
                Phase::Removed(from) => {
                    return Ok(self.removed(scope, from)?.map(|at| Phase::Removed(Some(at))));
                }
            }
        }
    }

    fn settings(&mut self) -> Answer<()> {
        let BucketRecord { id, created, versioning, quota, .. } = self.bucket;
        self.push(Step::Bucket(BucketImage { created, versioning, quota, ..Default::default() }));
        self.push(Step::Entry(false, self.query.settings_entry(id)?, None));
        let leases = self.query.lease_rows(id)?;
        if !leases.is_empty() {
            self.push(Step::Leases(leases));
        }
        Ok(())
    }

    /// A bucket that has this tree and no versions: no bucket has the number 0.
    fn only(&self, tree: Directory) -> BucketRecord {
        BucketRecord { id: BucketId(0), tree, ..self.bucket.clone() }
    }

    /// Enters an entry, and says whether the page takes more.
    fn entry(&mut self, mut entry: BucketEntry, is_removed: bool, identity: Option<u64>) -> bool {
        let slot = match &mut entry {
            BucketEntry::Version(version) => {
                if self.selection != Selection::Everything {
                    version.version = Version::Null;
                    if let Some(info) = &mut version.info {
                        Version::replace(None, &mut info.attributes);
                    }
                }
                &mut version.slot
            }
            BucketEntry::Records(records) => &mut records.slot,
            BucketEntry::Settings(_) => unreachable!("settings are exported by themselves"),
        };
        if is_removed {
            slot.key.insert_str(0, SCRATCH_FOLDER);
        }
        self.push(Step::Entry(is_removed, entry, identity));
        !self.is_full()
    }

    /// One page is all that a copy without a transfer can take, so this has no place to go on from.
    fn version(
        &mut self,
        name: &str,
        key: &str,
        version: Option<Version>,
    ) -> Answer<Option<Phase>> {
        let query = self.query;
        let file = get_version(query.0, &self.bucket, (name, key), version)?;
        let slot = Slot { key: key.to_owned(), sequence: None };
        let is_whole = query
            .show(slot, VersionRecord::of(file), None, &mut |it| self.entry(it, false, None))?;
        Ok((!is_whole).then_some(Phase::Start))
    }

    fn files(
        &mut self,
        bucket: &BucketRecord,
        scope: &Scope,
        from: Option<&BucketPlace>,
        is_removed: bool,
    ) -> Answer<Option<BucketPlace>> {
        let (query, mut rest, mut failure) = (self.query, None, None);
        query.visit_versions(bucket, scope.start(), from, &mut |entry| {
            let mut identity = None;
            if let BucketEntry::Version(version) = &entry {
                if !scope.contains(&version.slot.key) {
                    return false;
                }
                if version.records > 0 && version.slot.sequence.is_none() {
                    match find_file(query.0, &bucket.tree, &version.slot.key) {
                        Ok(file) => {
                            identity =
                                file.and_then(|it| it.records.first().map(|run| run.identity()))
                        }
                        Err(error) => failure = Some(error),
                    }
                }
            }
            let place = entry.place();
            rest = (!self.entry(entry, is_removed, identity)).then_some(place);
            rest.is_none()
        })?;
        failure.map_or(Ok(rest), |error| Err(error.into()))
    }

    fn uploads(
        &mut self,
        scope: &Scope,
        after: Option<(String, UploadId, u16)>,
    ) -> Answer<Option<(String, UploadId, u16)>> {
        let (view, bucket) = (self.query.0, self.bucket.id);
        let mut range = KeyRange::prefix(&keys::uploads_under(bucket, scope.start()));
        if let Some((key, upload, part)) = after {
            if let Some(last) = self.parts(upload, part)? {
                return Ok(Some((key, upload, last)));
            }
            range = range.rest_after(keys::upload(bucket, &key, upload));
        }
        for pair in view.scan(range, Order::Ascending) {
            let (row, value) = pair?;
            let (key, upload) = keys::parse_upload(&row).ok_or_else(|| corrupt("upload", "key"))?;
            if !scope.contains(&key) {
                break;
            }
            self.push(Step::Upload(key.clone(), upload, decode("upload", &value)?));
            if let Some(last) = self.parts(upload, 0)? {
                return Ok(Some((key, upload, last)));
            }
        }
        Ok(None)
    }

    /// Enters the parts after one; answers the last of them if the page is full.
    fn parts(&mut self, upload: UploadId, mut last: u16) -> Answer<Option<u16>> {
        for part in parts(self.query.0, upload, last) {
            if self.is_full() {
                break;
            }
            let (number, part) = part?;
            self.push(Step::Part(upload, number, part));
            last = number;
        }
        Ok(self.is_full().then_some(last))
    }

    fn removed(
        &mut self,
        scope: &Scope,
        from: Option<(String, u64, Option<BucketPlace>)>,
    ) -> Answer<Option<(String, u64, Option<BucketPlace>)>> {
        let (view, bucket) = (self.query.0, self.bucket.id);
        let mut range = KeyRange::prefix(&keys::removed_under(bucket, scope.start()));
        let mut begun = None;
        if let Some((key, number, place)) = from {
            let row = keys::removed_name(bucket, &key, number);
            range = match place {
                Some(_) => KeyRange { start: core::ops::Bound::Included(row.into()), ..range },
                None => range.rest_after(row),
            };
            begun = place.map(|place| (number, place));
        }
        for pair in view.scan(range, Order::Ascending) {
            let (row, since) = pair?;
            let (key, number) =
                keys::parse_removed_name(&row).ok_or_else(|| corrupt("removed", "key"))?;
            if !scope.contains(&key) {
                break;
            }
            let since = decode("removed", &since)?;
            let from = begun.take().filter(|(it, _)| *it == number).map(|(_, place)| place);
            if from.is_none() {
                self.push(Step::BeginRemoved);
            }
            let what = removed::get(view, since, number)?.what;
            let is_folder = matches!(what, RemovedEntry::Directory(_));
            if let Some(place) = self.removed_entry(what, from)? {
                return Ok(Some((key, number, Some(place))));
            }
            self.push(Step::EndRemoved(key.clone(), since, is_folder));
            if self.is_full() {
                return Ok(Some((key, number, None)));
            }
        }
        Ok(None)
    }

    fn removed_entry(
        &mut self,
        what: RemovedEntry,
        from: Option<BucketPlace>,
    ) -> Answer<Option<BucketPlace>> {
        let file = match what {
            RemovedEntry::Directory(tree) => {
                let all = Scope::Prefix(String::new());
                return self.files(&self.only(tree), &all, from.as_ref(), true);
            }
            RemovedEntry::File(file) => file,
        };
        let first =
            if let Some(BucketPlace::Records(_, first)) = from { Some(first) } else { None };
        let (query, mut rest) = (self.query, None);
        let slot = Slot { key: String::new(), sequence: None };
        query.show(slot, VersionRecord::of(file), first, &mut |entry| {
            let place = entry.place();
            rest = (!self.entry(entry, true, None)).then_some(place);
            rest.is_none()
        })?;
        Ok(rest)
    }
}
