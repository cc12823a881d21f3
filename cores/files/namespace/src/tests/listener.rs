//! What a reader of the journal learns, against what the bucket has. Every command of every test is checked so.

use onefold_files_api::image::BucketEntry;
use onefold_files_api::journal::{ChangeCursor, ChangeKind, ChangesRequest};

use super::*;

/// Snapshots of snapshots make more files than anybody can list.
const CHECKED_FILES_MAX: u64 = 100;

/// The size and the ETag of each key.
type Listing = BTreeMap<String, (u64, String)>;

fn listing(query: &Query<'_>, prefix: &str) -> Listing {
    let files = query.files_under(BUCKET, prefix, None, usize::MAX).unwrap();
    files.into_iter().map(|(key, file)| (key, (file.info.size, file.info.etag))).collect()
}

pub(super) struct Listener {
    request: ChangesRequest,
    files: Listing,
}

impl Listener {
    pub(super) fn new(query: &Query<'_>, prefix: &str) -> Self {
        let from = query.journal_position(BUCKET).unwrap();
        Self { request: ChangesRequest::new(BUCKET, prefix, from), files: listing(query, prefix) }
    }

    /// Says whether more is left.
    pub(super) fn read(&mut self, query: &Query<'_>, limit: usize) -> bool {
        self.request.limit = limit;
        let page = query.changes(&self.request).unwrap().unwrap();
        assert!(page.gap.is_none() && page.changes.len() <= limit, "{page:?}");
        for change in page.changes {
            assert!(change.key.starts_with(&self.request.prefix), "{change:?}");
            if change.kind.puts_file() {
                self.files.insert(change.key, (change.size, change.etag));
            } else if change.kind.removes_file() {
                self.files.remove(&change.key);
            } else if change.kind == ChangeKind::FolderDeleted {
                self.files.retain(|key, _| !key.starts_with(&change.key));
            }
        }
        self.request.from = Some(page.next);
        page.rows_behind > 0
    }

    pub(super) fn finish(mut self, query: &Query<'_>) {
        while self.read(query, 7) {}
        assert_eq!(self.files, listing(query, &self.request.prefix), "a replay gives the listing");
    }
}

/// All that an image has of each key, but for where its bytes lie.
fn image(query: &Query<'_>) -> BTreeMap<String, Vec<BucketEntry>> {
    let mut image = BTreeMap::<_, Vec<_>>::new();
    let mut take = |mut entry| {
        let key = match &mut entry {
            BucketEntry::Settings(_) => return true,
            BucketEntry::Records(records) => records.slot.key.clone(),
            BucketEntry::Version(version) => {
                version.content = Content::default();
                version.slot.key.clone()
            }
        };
        image.entry(key).or_default().push(entry);
        true
    };
    query.visit(BUCKET, None, &mut take).unwrap();
    image
}

fn checked_position(query: &Query<'_>) -> Option<ChangeCursor> {
    let position = query.journal_position(BUCKET).unwrap()?;
    (query.bucket(BUCKET).unwrap().used.files <= CHECKED_FILES_MAX).then_some(position)
}

/// The journal tells all that differs between two states.
pub(super) fn check_journal(before: &Query<'_>, after: &Query<'_>) {
    let Some(from) = checked_position(before) else { return };
    if checked_position(after).is_none_or(|position| position.epoch != from.epoch) {
        return;
    }
    let scopes = after.changed_since(BUCKET, &from, usize::MAX).unwrap().unwrap().scopes;
    let untold = |query| {
        let mut image = image(query);
        image.retain(|key, _| !scopes.iter().any(|scope| scope.contains(key)));
        image
    };
    assert_eq!(untold(before), untold(after), "only {scopes:?} have changed");
    if !scopes.is_empty() {
        Listener::new(before, "").finish(after);
    }
}
