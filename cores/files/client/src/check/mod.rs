//! The check of files: which of them can be read now.
//!
//! ```text
//! a page of names ─▶ their extents ─▶ the root's records ─▶ what each holder has ─▶ enough intact? ─▶ readable
//!                                                                                        │ no
//!                                                                    read the bytes as a reader would
//! ```
//!
//! A file whose named key is lost is unreadable too. The check relies on nothing that the master believes, and keeps
//! nothing from one page to the next.

mod schedule;
mod survey;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_api::check::{CheckCursor, CheckPage, CheckRequest, UnreadableFile};
use onefold_files_api::content::{Content, pieces};
use onefold_files_chunkserver::ReplicaReport;
use onefold_files_host::Host;
use onefold_files_namespace::{ExtentsPage, FileExtents, Found, KeyVersion, Lookup};
use onefold_types::{ChunkId, NodeId};

pub use self::schedule::Round;
use self::survey::Survey;

/// A page ends early when it has read bytes for this long.
const READING_TIME: Duration = Duration::from_secs(2);

/// Pieces of a file that are read at once.
const READS_MAX: usize = 4;

/// The most times that a page is checked.
const ATTEMPTS_MAX: usize = 3;

/// What the check needs of a node beside what readers do.
pub trait CheckHost: Host {
    /// Answers a lookup from a state that shows everything acknowledged before the call.
    fn find(&self, lookup: Lookup) -> impl Future<Output = Result<Found, FilesError>> + Send;

    /// Whether a node is still in the cluster, running or not.
    fn is_member(&self, node: NodeId) -> bool;

    /// Those of the replicas and fragments that a node has; nothing if it does not answer.
    fn inspect(
        &self,
        node: NodeId,
        files: Vec<ChunkId>,
    ) -> impl Future<Output = Option<Vec<ReplicaReport>>> + Send;
}

/// What the check needs to know of the cluster's named keys.
pub trait CheckKeys: Sync {
    /// Whether a version is gone although nobody has removed it.
    fn has_lost(&self, key: &KeyVersion) -> impl Future<Output = Result<bool, FilesError>> + Send;
}

/// What has become of one file.
enum Verdict {
    Readable,
    Unreadable(String),
    /// The page's time has ended after so many of the file's bytes in chunks.
    Unfinished(u64),
}

/// Checks one page. A file that is deleted, recoded or moved meanwhile may look unreadable, so a page with such
/// files is checked again.
///
/// # Errors
/// When there is no such bucket, or its group or the root does not answer.
pub async fn check(
    host: &impl CheckHost,
    keys: &impl CheckKeys,
    request: &CheckRequest,
) -> Result<CheckPage, FilesError> {
    let mut suspects = BTreeSet::new();
    for _ in 1..ATTEMPTS_MAX {
        let page = check_once(host, keys, request).await?;
        let names: BTreeSet<_> = page.unreadable.iter().map(UnreadableFile::name).collect();
        if names.is_subset(&suspects) {
            return Ok(page);
        }
        suspects = names;
    }
    check_once(host, keys, request).await
}

async fn check_once(
    host: &impl CheckHost,
    keys: &impl CheckKeys,
    request: &CheckRequest,
) -> Result<CheckPage, FilesError> {
    let lookup = Lookup::Extents(request.path.clone(), request.from.place.clone());
    let mut listed: ExtentsPage = host.find(lookup).await?.try_into()?;
    if request.is_latest_only {
        listed.files.retain(|file| file.slot.sequence.is_none());
    }
    let survey = Survey::take(host, &listed.files, request.reads_bytes).await?;
    let lost_keys = lost_keys(keys, &listed.files).await?;
    let deadline = host.now() + READING_TIME;
    let mut page = CheckPage::default();
    for (index, file) in listed.files.iter().enumerate() {
        let needs_reading = request.reads_bytes || !survey.vouches_for_all(&file.extents);
        if let Some(key) = file.named_key.as_ref().filter(|key| lost_keys.contains(key)) {
            let reason = format!("the cluster has lost its version of the key {}", key.key_id);
            page.unreadable.push(file.unreadable(request.path.bucket(), reason));
        } else if needs_reading {
            match read_file(host, &survey, request, file, deadline).await {
                Verdict::Readable => {}
                Verdict::Unreadable(reason) => {
                    page.unreadable.push(file.unreadable(request.path.bucket(), reason));
                }
                Verdict::Unfinished(done) => {
                    let previous = listed.files[..index].last().map(FileExtents::place);
                    let place = previous.or_else(|| request.from.place.clone());
                    let within = Some((file.slot.clone(), done));
                    page.next = Some(CheckCursor::new(place, within));
                    return Ok(page);
                }
            }
        }
        page.checked.files += 1;
        page.checked.bytes += file.size;
        if needs_reading && host.now() >= deadline {
            page.next = Some(CheckCursor::new(Some(file.place()), None));
            return Ok(page);
        }
    }
    page.next = listed.next.map(|place| CheckCursor::new(Some(place), None));
    Ok(page)
}

async fn lost_keys<'a>(
    keys: &impl CheckKeys,
    files: &'a [FileExtents],
) -> Result<BTreeSet<&'a KeyVersion>, FilesError> {
    let used: BTreeSet<_> = files.iter().filter_map(|file| file.named_key.as_ref()).collect();
    let mut lost = BTreeSet::new();
    for key in used {
        if keys.has_lost(key).await? {
            lost.insert(key);
        }
    }
    Ok(lost)
}

async fn read_file(
    host: &impl Host,
    survey: &Survey,
    request: &CheckRequest,
    file: &FileExtents,
    deadline: Duration,
) -> Verdict {
    let mut done = match &request.from.within {
        Some((slot, done)) if *slot == file.slot => *done,
        _ => 0,
    };
    let content = Content::in_chunks(file.extents.clone());
    let size = content.size();
    let (_, mut rest) = pieces(content.into(), done..size);
    loop {
        let mut reads = Vec::new();
        for piece in rest.by_ref().take(READS_MAX) {
            done += u64::from(piece.length);
            if request.reads_bytes || !survey.vouches_for(piece) {
                reads.push(survey.read(host, piece));
            }
        }
        if let Some(reason) = join_all(reads).await.into_iter().find_map(Result::err) {
            return Verdict::Unreadable(reason);
        }
        if done >= size {
            return Verdict::Readable;
        }
        if host.now() >= deadline {
            return Verdict::Unfinished(done);
        }
    }
}
