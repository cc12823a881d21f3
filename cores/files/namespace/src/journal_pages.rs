//! Reading a journal: as changes of single files, or as the parts of the bucket that a copy has to compare.
//!
//! The row of a large folder is expanded from the files that are there when it is read. Whatever has happened to them
//! since has a later row, so a replay still ends with the bucket's listing.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::journal::{
    ChangeCursor, ChangeKind, ChangePage, ChangesRequest, FileChange,
};
use onefold_files_api::limits::PAGE_ENTRIES_MAX;
use onefold_table_core::{TableError, View};

use super::groups::Scope;
use super::journal::{Head, Row, Subject, checksum_after};
use super::query::Query;
use super::records::{BucketRecord, Directory, decode};
use super::removed::folder_removed_at;
use super::tree::{components, find_directory, get_bucket, no_such_bucket};
use super::walk::Walk;

/// Most rows that one page looks at, whether or not they are within its prefix.
const PAGE_ROWS_MAX: usize = 4096;
/// A page is full with so many bytes of keys and metadata.
const PAGE_KEY_BYTES: usize = 256 << 10;
/// The same for [`Changed`].
const CHANGED_KEY_BYTES: usize = 32 << 20;

/// The parts of a bucket that have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Keys with all their versions, and prefixes; ascending and disjoint.
    pub scopes: Vec<Scope>,
    /// Where to go on, if these are not all.
    pub next: Option<ChangeCursor>,
}

impl Query<'_> {
    fn journal_head(&self, bucket: &str) -> Result<Option<Head>, TableError> {
        get_bucket(self.0, bucket)?.map_or(Ok(None), |record| Head::read(self.0, record.id))
    }

    /// The end of a bucket's journal; nothing if there is no such bucket, or it has no journal yet.
    pub fn journal_position(&self, bucket: &str) -> Result<Option<ChangeCursor>, FilesError> {
        Ok(self.journal_head(bucket)?.map(|head| head.end()))
    }

    /// Where [`visit`](Self::visit) may show other versions than it did at a position, apart from where their bytes
    /// lie. Nothing if the journal cannot tell. A [`finished`](super::finished) view has changes beyond its position.
    pub fn changed_since(
        &self,
        bucket: &str,
        from: &ChangeCursor,
        rows_max: usize,
    ) -> Result<Option<Changed>, FilesError> {
        let Some(head) = self.journal_head(bucket)? else { return Ok(None) };
        if head.gap_after(self.0, from)?.is_some() {
            return Ok(None);
        }
        let mut changed = Changed::default();
        let mut key_bytes = 0;
        for (number, pair) in (from.row..).zip(head.rows_from(self.0, from.row)) {
            let is_full = changed.scopes.len() >= rows_max || key_bytes >= CHANGED_KEY_BYTES;
            if is_full && number < head.next {
                changed.next = Some(head.cursor(self.0, number)?);
                break;
            }
            let Row { key, subject, .. } = decode("change", &pair?.1)?;
            key_bytes += key.len();
            let is_folder = matches!(subject, Subject::Folder { .. });
            changed.scopes.push(if is_folder { Scope::Prefix(key) } else { Scope::Key(key) });
        }
        // A prefix comes before the key that equals it.
        changed.scopes.sort_unstable_by(|a, b| a.start().cmp(b.start()).then_with(|| b.cmp(a)));
        changed.scopes.dedup_by(|later, earlier| earlier.contains(later.start()));
        Ok(Some(changed))
    }

    /// A page of changes, without waiting; nothing if the bucket has no journal yet.
    pub fn changes(&self, request: &ChangesRequest) -> Result<Option<ChangePage>, FilesError> {
        let bucket = get_bucket(self.0, &request.bucket)?;
        let bucket = bucket.ok_or_else(|| no_such_bucket(&request.bucket))?;
        let Some(head) = Head::read(self.0, bucket.id)? else { return Ok(None) };
        let from = request.from.clone().unwrap_or_else(|| head.end());
        let mut page = ChangePage::new(from);
        page.gap = head.gap_after(self.0, &page.next)?;
        if page.gap.is_some() {
            page.next = head.cursor(self.0, head.row_after_gap(&page.next))?;
        } else if page.next.row < head.next {
            Pager { view: self.0, bucket, request, page: &mut page, key_bytes: 0 }.fill(&head)?;
        }
        page.rows_behind = head.next.saturating_sub(page.next.row);
        Ok(Some(page))
    }
}

/// Fills one page, whose `next` is always just after what it has.
struct Pager<'a> {
    view: &'a dyn View,
    bucket: BucketRecord,
    request: &'a ChangesRequest,
    page: &'a mut ChangePage,
    key_bytes: usize,
}

impl Pager<'_> {
    fn is_full(&self) -> bool {
        self.page.changes.len() >= self.request.limit.clamp(1, PAGE_ENTRIES_MAX)
            || self.key_bytes >= PAGE_KEY_BYTES
    }

    fn fill(&mut self, head: &Head) -> Result<(), TableError> {
        let prefix = &self.request.prefix;
        for pair in head.rows_from(self.view, self.page.next.row).take(PAGE_ROWS_MAX) {
            let (_, value) = pair?;
            let row = Row::decode(&value)?;
            let checksum = checksum_after(&value);
            let is_folder = matches!(row.subject, Subject::Folder { .. });
            let is_wanted =
                row.key.starts_with(prefix) || is_folder && prefix.starts_with(&row.key);
            if is_wanted && is_folder {
                self.expand(&row, checksum)?;
            }
            if self.is_full() {
                break;
            }
            self.page.next = ChangeCursor::new(head.epoch, self.page.next.row + 1);
            self.page.next.checksum = checksum;
            if is_wanted && !is_folder {
                self.push(row);
            } else if is_wanted && row.kind == ChangeKind::Deleted {
                self.push_folder_deleted(row)?;
            }
        }
        Ok(())
    }

    fn push_folder_deleted(&mut self, row: Row) -> Result<(), TableError> {
        let has_unnamed_files = self.files_of(&row)?.is_none();
        let prefix = &self.request.prefix;
        let key = if prefix.len() > row.key.len() { prefix.clone() } else { row.key };
        self.push(Row { kind: ChangeKind::FolderDeleted, key, ..row });
        let change = self.page.changes.last_mut().expect("it was pushed just now");
        change.has_unnamed_files = has_unnamed_files;
        Ok(())
    }

    fn push(&mut self, row: Row) {
        self.key_bytes += row.key.len() + row.details.size_bytes();
        let mut change = FileChange::new(self.page.next.clone(), row.kind, row.key);
        change.time = row.time;
        change.cause = row.cause;
        change.requester = row.requester;
        change.details = row.details;
        match row.subject {
            Subject::File { size, etag, version } => {
                change.size = size;
                change.etag = etag;
                change.version = version;
            }
            Subject::Name { version } => change.version = version,
            Subject::Folder { .. } => {}
        }
        self.page.changes.push(change);
    }

    /// Adds the files of a folder that are within the prefix, until the page is full.
    fn expand(&mut self, row: &Row, checksum: u32) -> Result<(), TableError> {
        let Some(directory) = self.files_of(row)? else { return Ok(()) };
        let within = self.request.prefix.strip_prefix(&row.key).unwrap_or_default();
        let start = match &self.page.next.after {
            Some(after) if after.as_str() >= within => format!("{after}\0"),
            _ => String::from(within),
        };
        let mut walk = Walk::starting_at(self.view, &directory, start.as_bytes())?;
        while !self.is_full()
            && let Some(found) = walk.next()?
            && found.key.starts_with(within.as_bytes())
        {
            let (name, info) = found.described()?;
            let key = format!("{}{name}", row.key);
            self.page.next.after = Some(name);
            self.page.next.checksum = checksum;
            self.push(row.for_file(key, &info));
        }
        Ok(())
    }

    /// The directory that has the files of a folder's row now, if there is one that the reader may see.
    fn files_of(&self, row: &Row) -> Result<Option<Directory>, TableError> {
        let folder = match &row.subject {
            _ if row.kind == ChangeKind::Created => &row.key,
            Subject::Folder { renamed_to: Some(to) } if to.starts_with(&self.request.prefix) => to,
            // It may have got files since then whose names are not for this reader.
            Subject::Folder { renamed_to: Some(_) } => return Ok(None),
            _ => return folder_removed_at(self.view, self.bucket.id, &row.key, row.time),
        };
        find_directory(self.view, &self.bucket.tree, &components(folder).0)
    }
}
