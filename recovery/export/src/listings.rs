//! Both listings side by side, with one page of each in memory.
//!
//! Some stores list in another order, or leave keys out. A name then comes twice or with a side missing, so a missing
//! side is only a reason to ask for that key.

use std::cmp::Ordering;
use std::collections::VecDeque;

use futures::stream::{self, LocalBoxStream, StreamExt};
use onefold_files::{FileInfo, ListEntry, ListRequest};
use onefold_s3_client::{Listed, Listing};

use crate::{Error, Exporter};

/// What the two listings have under one name.
pub(crate) struct Pair {
    pub(crate) name: String,
    pub(crate) file: Option<FileInfo>,
    pub(crate) object: Option<Listed>,
    /// Whether the target lists nothing at all.
    pub(crate) is_target_empty: bool,
}

struct Listings<'a> {
    exporter: &'a Exporter,
    next_files: Option<ListRequest>,
    files: VecDeque<ListEntry>,
    next_objects: Listing<'a>,
    objects: VecDeque<Listed>,
    is_target_empty: bool,
}

/// The names in a folder, whose key in the target is `prefix`.
pub(crate) fn side_by_side<'a>(
    exporter: &'a Exporter,
    folder: &str,
    prefix: &'a str,
) -> LocalBoxStream<'a, Result<Pair, Error>> {
    let listings = Listings {
        exporter,
        next_files: Some(exporter.list_request(folder)),
        files: VecDeque::new(),
        next_objects: Listing::new(&exporter.target.0, prefix, false),
        objects: VecDeque::new(),
        is_target_empty: true,
    };
    let pairs = stream::try_unfold(listings, move |mut listings| async move {
        while let Some(pair) = listings.next().await? {
            if exporter.is_exported(&pair.name) {
                return Ok(Some((pair, listings)));
            }
        }
        Ok(None)
    });
    pairs.boxed_local()
}

impl Listings<'_> {
    async fn fill(&mut self) -> Result<(), Error> {
        while self.files.is_empty()
            && let Some(request) = self.next_files.take()
        {
            let page = self.exporter.files.list(request.clone()).await?;
            self.files = page.entries.into();
            self.next_files =
                page.next.map(|last| ListRequest { start_after: Some(last), ..request });
        }
        if self.objects.is_empty()
            && let Some(page) = self.next_objects.next_page().await?
        {
            self.objects = page.into();
            self.is_target_empty = false;
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<Option<Pair>, Error> {
        self.fill().await?;
        let Exporter { source, target, .. } = self.exporter;
        let here = self.files.front().map(|file| &file.key[source.key().len()..]);
        let there =
            self.objects.front().map(|object| &object.key[target.0.target().prefix.len()..]);
        let (name, order) = match (here, there) {
            (None, None) => return Ok(None),
            (Some(here), None) => (here, Ordering::Less),
            (None, Some(there)) => (there, Ordering::Greater),
            (Some(here), Some(there)) => (here.min(there), here.cmp(there)),
        };
        Ok(Some(Pair {
            name: name.to_owned(),
            file: self.files.pop_front_if(|_| order.is_le()).map(|file| file.info),
            object: self.objects.pop_front_if(|_| order.is_ge()),
            is_target_empty: self.is_target_empty,
        }))
    }
}
