//! Copies between local files and files of the cluster, several at a time.

mod fetch;
pub mod links;
mod local;
mod upload;

use std::collections::HashMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::bail;
use futures::{StreamExt, TryStreamExt, stream};
use onefold_files::{ErrorKind, FileInfo, FilePath, FileSystem, FilesError, ListRequest};
use parking_lot::Mutex;

pub use fetch::{
    Times, download, fetch_pairs, has_modified, local_name, make_folder, modified, pairs_in,
};
pub use local::{Fidelity, Found, LocalEntry, LocalWalk, find_below, initial_mode, pairs_below};
pub use upload::{upload, upload_all, upload_found, upload_until};

use crate::output::{Progress, Unit};

/// Files that are copied at the same time.
pub const PARALLEL: usize = 8;

const BUFFER_BYTES: usize = 1 << 20;

/// A local file and where it goes or comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    pub local: PathBuf,
    pub remote: FilePath,
    pub bytes: u64,
}

/// Refuses copies that would take each other's place.
pub fn check_distinct(
    copies: impl Iterator<Item = (impl Display, impl Display)>,
) -> anyhow::Result<()> {
    let mut places = HashMap::new();
    for (source, place) in copies {
        if let Some(other) = places.insert(place.to_string(), source.to_string()) {
            bail!(
                "{other} and {source} would both become {place}; put them into different folders"
            );
        }
    }
    Ok(())
}

/// How far several copies are together.
pub struct Meter {
    progress: Mutex<Progress>,
    done: AtomicU64,
    total: u64,
}

impl Meter {
    pub fn new(what: &str, total: u64) -> Self {
        let progress = Mutex::new(Progress::new(what, Unit::Bytes, total));
        Self { progress, done: AtomicU64::new(0), total }
    }

    fn add(&self, bytes: u64) {
        let done = self.done.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.show(done);
    }

    /// What was copied has to be copied again.
    fn rewind(&self, bytes: u64) {
        let done = self.done.fetch_sub(bytes, Ordering::Relaxed) - bytes;
        self.show(done);
    }

    fn show(&self, done: u64) {
        let mut progress = self.progress.lock();
        // The size of a pipe is not known, and files grow.
        progress.set(done, self.total.max(done));
    }

    pub fn finish(self) {
        self.progress.into_inner().finish();
    }
}

/// What went wrong with some of many things, while the others went on.
#[derive(Default)]
pub struct Failures(Option<anyhow::Error>);

impl Failures {
    /// Says what is wrong with one thing, and goes on unless all others would meet the same.
    pub fn note(&mut self, error: anyhow::Error) -> anyhow::Result<()> {
        if is_for_all(&error) {
            self.print_progress();
            return Err(error);
        }
        self.print_progress();
        self.0 = Some(error);
        Ok(())
    }

    /// Whether all went well so far.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Adds those that were met elsewhere.
    pub fn join(&mut self, other: Self) {
        if other.0.is_some() {
            self.print_progress();
            self.0 = other.0;
        }
    }

    fn print_progress(&mut self) {
        if let Some(earlier) = self.0.take() {
            eprintln!("error: {earlier:#}");
        }
    }

    /// The last one, if there was any: it has not been said.
    pub fn end(self) -> anyhow::Result<()> {
        self.0.map_or(Ok(()), Err)
    }
}

/// Has several things done, a few at a time, and goes on with the others where one fails.
pub async fn all(
    steps: impl Iterator<Item = impl Future<Output = anyhow::Result<()>>>,
    mut failures: Failures,
) -> anyhow::Result<()> {
    let mut steps = stream::iter(steps).buffer_unordered(PARALLEL);
    while let Some(done) = steps.next().await {
        if let Err(error) = done {
            failures.note(error)?;
        }
    }
    failures.end()
}

/// Whether something is wrong with the cluster or a disk, and not with one file.
fn is_for_all(error: &anyhow::Error) -> bool {
    let is_disk_full = error.chain().any(|cause| {
        let cause = cause.downcast_ref::<std::io::Error>();
        cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::StorageFull)
    });
    let cluster = error.downcast_ref::<FilesError>().is_some_and(|error| {
        !matches!(
            error.kind(),
            ErrorKind::NoSuchKey
                | ErrorKind::InvalidKey
                | ErrorKind::PreconditionFailed
                | ErrorKind::TooLarge
                | ErrorKind::Invalid
        )
    });
    is_disk_full || cluster
}

/// All files whose keys start with the path's key, page by page.
pub fn keys_below<'a>(
    files: &'a Arc<dyn FileSystem>,
    path: &FilePath,
) -> stream::BoxStream<'a, anyhow::Result<(String, FileInfo)>> {
    let first = ListRequest {
        bucket: path.bucket().to_owned(),
        prefix: path.key().to_owned(),
        limit: usize::MAX,
        ..ListRequest::default()
    };
    let pages = stream::try_unfold(Some(first), move |request| async move {
        let Some(request) = request else { return anyhow::Ok(None) };
        let page = files.list(request.clone()).await?;
        let next = page.next.map(|last| ListRequest { start_after: Some(last), ..request });
        let entries = page.entries.into_iter().map(|entry| Ok((entry.key, entry.info)));
        Ok(Some((stream::iter(entries), next)))
    });
    pages.try_flatten().boxed()
}
