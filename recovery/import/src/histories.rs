//! The listings of both sides, with all versions of a key together. A few pages of each are in memory.

use std::collections::BTreeSet;

use futures::stream::{self, LocalBoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use onefold_copy::{Merge, Pair};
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
    /// Whether the source has listed the key after greater ones.
    pub(crate) is_late: bool,
}

pub(crate) struct Histories<'a> {
    job: &'a Job,
    merge: Merge<'a, Vec<Listed>, Vec<VersionEntry>, Error>,
    greatest_key: String,
}

impl<'a> Histories<'a> {
    /// The future reads the source's listing ahead, and has to run beside [`next`](Self::next).
    pub(crate) fn new(
        job: &'a Job,
        with_versions: bool,
    ) -> (Self, impl Future<Output = Result<(), Error>>) {
        let prefix = &job.source.target().prefix;
        // `None` marks the end, so that a listing that broke off never looks complete.
        let (sender, pages) = mpsc::channel(1);
        let listing = async move {
            let mut listing = Listing::new(&job.source, prefix, with_versions);
            loop {
                let page = listing.next_page().await?;
                for listed in page.iter().flatten() {
                    job.run.report().list(listed.size);
                }
                let is_end = page.is_none();
                if sender.send(page).await.is_err() || is_end {
                    return Ok(());
                }
            }
        };
        let pages = stream::try_unfold(pages, |mut pages| async move {
            let page: Option<Vec<Listed>> = pages
                .recv()
                .await
                .ok_or_else(|| Error::Refused("the source's listing broke off".into()))?;
            Ok::<_, Error>(page.map(|page| (stream::iter(page).map(Ok), pages)))
        });
        let source = by_key(pages.try_flatten(), |listed: &Listed| &listed.key);
        let target = by_key(versions_here(job, prefix), |entry| &entry.key);
        (Self { job, merge: Merge::new(source, target), greatest_key: String::new() }, listing)
    }

    pub(crate) async fn next(&mut self) -> Result<Option<History>, Error> {
        let Some(Pair { name: key, source, mut target, .. }) = self.merge.next_pair().await? else {
            return Ok(None);
        };
        let mut source = source.unwrap_or_default();
        // Under writes a store may list a version on two pages.
        let mut seen = BTreeSet::new();
        source.retain(|listed| seen.insert(listed.version.clone()));
        let is_late = key <= self.greatest_key;
        if is_late {
            // Stores on file systems list folder by folder, which is not quite the order of keys.
            let first =
                by_key(versions_here(self.job, &key), |entry| &entry.key).try_next().await?;
            target = first.filter(|(found, _)| *found == key).map(|(_, versions)| versions);
        } else {
            self.greatest_key.clone_from(&key);
        }
        Ok(Some(History { key, source, target: target.unwrap_or_default(), is_late }))
    }
}

/// Each key of a listing with its versions, oldest first.
fn by_key<'a, V: 'a>(
    versions: impl Stream<Item = Result<V, Error>> + 'a,
    key_of: fn(&V) -> &String,
) -> LocalBoxStream<'a, Result<(String, Vec<V>), Error>> {
    let keys = stream::try_unfold(Box::pin(versions.peekable()), move |mut rest| async move {
        let Some(newest) = rest.try_next().await? else { return Ok(None) };
        let key = key_of(&newest).clone();
        let mut versions = vec![newest];
        // An error is taken too, or some of a key's versions would pass for all.
        let belongs =
            |next: &Result<V, Error>| next.as_ref().map_or(true, |next| *key_of(next) == key);
        while let Some(version) = rest.as_mut().next_if(belongs).await {
            if versions.len() >= KEY_VERSIONS_MAX {
                return Err(Error::Refused(format!(
                    "{key:?} has more than {KEY_VERSIONS_MAX} versions; remove some first"
                )));
            }
            versions.push(version?);
        }
        versions.reverse();
        Ok(Some(((key, versions), rest)))
    });
    keys.boxed_local()
}

/// The versions in the bucket here whose keys begin with a prefix.
pub(crate) fn versions_here<'a>(
    job: &'a Job,
    prefix: &str,
) -> LocalBoxStream<'a, Result<VersionEntry, Error>> {
    let bucket = job.bucket.clone();
    let first = VersionsRequest {
        bucket,
        prefix: prefix.to_owned(),
        limit: PAGE_ENTRIES,
        ..Default::default()
    };
    let pages = stream::try_unfold(Some(first), move |request| async move {
        let Some(request) = request else { return Ok::<_, Error>(None) };
        let page = job.cluster.ask::<ListVersions>(&request).await?;
        let next = page.next.map(|after| VersionsRequest { after: Some(after), ..request });
        Ok(Some((stream::iter(page.entries).map(Ok), next)))
    });
    pages.try_flatten().boxed_local()
}
