//! The listings of both sides, merged by key. A few pages of each are in memory.

use std::collections::VecDeque;

use onefold_files::{VersionEntry, VersionsRequest};
use onefold_s3_client::{Listed, Listing};
use tokio::sync::mpsc;

use crate::Error;
use crate::importer::Job;
use crate::methods::ListVersions;

/// A key's versions are listed newest first and copied oldest first, so all of them are in memory.
const KEY_VERSIONS_MAX: usize = 1_000_000;
/// With the largest attributes, a page has 4 MiB.
const PAGE_ENTRIES: usize = 250;

/// The versions of one key on both sides, oldest first.
pub(crate) struct History {
    pub(crate) key: String,
    pub(crate) source: Vec<Listed>,
    pub(crate) target: Vec<VersionEntry>,
}

pub(crate) struct Histories<'a> {
    /// `None` marks the end, so that a listing that broke off never looks complete.
    pages: mpsc::Receiver<Option<Vec<Listed>>>,
    page: Option<VecDeque<Listed>>,
    target: TargetListing<'a>,
    greatest_key: String,
}

impl<'a> Histories<'a> {
    /// The future reads the source's listing ahead, and has to run beside [`next`](Self::next).
    pub(crate) fn new(
        job: &'a Job,
        with_versions: bool,
    ) -> (Self, impl Future<Output = Result<(), Error>>) {
        let (prefix, (sender, pages)) = (&job.source.target().prefix, mpsc::channel(1));
        let listing = async move {
            let mut listing = Listing::new(&job.source, prefix, with_versions);
            loop {
                let page = listing.next_page().await?;
                for listed in page.iter().flatten() {
                    let mut report = job.report.lock();
                    report.versions += 1;
                    report.bytes = report.bytes.saturating_add(listed.size);
                }
                let is_end = page.is_none();
                if sender.send(page).await.is_err() || is_end {
                    return Ok(());
                }
            }
        };
        let target = TargetListing::new(job, prefix);
        (Self { pages, page: Some(VecDeque::new()), target, greatest_key: String::new() }, listing)
    }

    async fn source_key(&mut self) -> Result<Option<String>, Error> {
        if self.page.as_ref().is_some_and(VecDeque::is_empty) {
            let broken = || Error::Refused("the source's listing broke off".into());
            self.page = self.pages.recv().await.ok_or_else(broken)?.map(Into::into);
        }
        Ok(self.page.as_ref().and_then(VecDeque::front).map(|it| it.key.clone()))
    }

    pub(crate) async fn next(&mut self) -> Result<Option<History>, Error> {
        let keys = [self.source_key().await?, self.target.key().await?.cloned()];
        let Some(key) = keys.into_iter().flatten().min() else { return Ok(None) };
        let mut source = Vec::new();
        while self.source_key().await?.as_ref() == Some(&key) {
            source.extend(self.page.as_mut().and_then(VecDeque::pop_front));
            check_count(&key, source.len())?;
        }
        source.reverse();
        // Under writes a store may list a version on two pages.
        let mut seen = std::collections::BTreeSet::new();
        source.retain(|it| seen.insert(it.version.clone()));
        let target = if key > self.greatest_key {
            self.greatest_key.clone_from(&key);
            self.target.take(&key).await?
        } else {
            // Stores on file systems list folder by folder, which is not quite the order of keys.
            let target = TargetListing::new(self.target.job, &key).take(&key).await?;
            self.target.job.report.lock().listed_late += u64::from(!target.is_empty());
            target
        };
        Ok(Some(History { key, source, target }))
    }
}

fn check_count(key: &str, versions: usize) -> Result<(), Error> {
    if versions <= KEY_VERSIONS_MAX {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "{key:?} has more than {KEY_VERSIONS_MAX} versions; remove some first"
    )))
}

pub(crate) struct TargetListing<'a> {
    job: &'a Job,
    next: Option<VersionsRequest>,
    page: VecDeque<VersionEntry>,
}

impl<'a> TargetListing<'a> {
    pub(crate) fn new(job: &'a Job, prefix: &str) -> Self {
        let (bucket, prefix) = (job.bucket.clone(), prefix.to_owned());
        let first = VersionsRequest { bucket, prefix, limit: PAGE_ENTRIES, ..Default::default() };
        Self { job, next: Some(first), page: VecDeque::new() }
    }

    async fn key(&mut self) -> Result<Option<&String>, Error> {
        while self.page.is_empty()
            && let Some(request) = self.next.take()
        {
            let page = self.job.cluster.ask::<ListVersions>(&request).await?;
            self.next = page.next.map(|after| VersionsRequest { after: Some(after), ..request });
            self.page = page.entries.into();
        }
        Ok(self.page.front().map(|it| &it.key))
    }

    pub(crate) async fn next(&mut self) -> Result<Option<VersionEntry>, Error> {
        self.key().await?;
        Ok(self.page.pop_front())
    }

    /// The versions of a key, oldest first, if it comes next.
    async fn take(&mut self, key: &str) -> Result<Vec<VersionEntry>, Error> {
        let mut versions = Vec::new();
        while self.key().await?.is_some_and(|next| next == key) {
            versions.extend(self.page.pop_front());
            check_count(key, versions.len())?;
        }
        versions.reverse();
        Ok(versions)
    }
}
