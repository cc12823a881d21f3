//! The pages of a stored part. Those of a bucket with layers are merged into the listing that the cluster had.

use std::sync::OnceLock;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_files_api::image::BucketEntry;
use onefold_image::changes::Scopes;
use onefold_image::pages::{Entries, Pager, decode, intact};
use onefold_image::{Blob, ImageError, Missing, Part};

use crate::index::{Index, Layer, Number};
use crate::repository::IS_ARCHIVED;
use crate::{Error, Meter, Repository};

/// Of a whole listing. Layers are short, and are read a page at a time.
const PAGES_AHEAD: usize = 8;

type Pages<'a> = BoxStream<'a, Result<Bytes, ImageError>>;

/// Reads the parts of one backup.
#[derive(Clone, Copy)]
pub(crate) struct Listings<'a> {
    pub(crate) repository: &'a Repository,
    pub(crate) index: &'a Index,
    pub(crate) meter: &'a Meter,
}

impl<'a> Listings<'a> {
    /// Nothing if the backup lacks the part.
    pub(crate) fn pages(self, part: &Part) -> Option<Pages<'a>> {
        let base = self.read(self.index.pages.get(part)?, PAGES_AHEAD);
        let Some(layers) = self.index.layers.get(part) else { return Some(base) };
        let merged = async move {
            let mut merge = Merge { listings: vec![Entries::new(Some(base))], scopes: Vec::new() };
            for layer in layers {
                merge.scopes.push(self.scopes(layer).await?);
                merge.listings.push(Entries::new(Some(self.read(&layer.pages, 1))));
            }
            Ok::<_, ImageError>(merge.into_pages())
        };
        Some(stream::once(merged).try_flatten().boxed())
    }

    /// Adds the files of a bucket for some blob of which `why_lost` has a reason, and a gap in its listing.
    pub(crate) async fn add_lost_files(
        self,
        bucket: &str,
        why_lost: &(dyn Fn(Blob) -> Option<String> + Sync),
        missing: &mut Missing,
    ) -> Result<(), ImageError> {
        let part = Part::Bucket(bucket.to_owned());
        let gap = OnceLock::new();
        let mut entries = Entries::new(self.pages(&part).map(|pages| intact(pages, &gap)));
        while let Some(entry) = entries.take().await? {
            let BucketEntry::Version(file) = entry else { continue };
            let mut blobs = file.content.extents.iter().copied().flat_map(Blob::all_of);
            if let Some(reason) = blobs.find_map(why_lost) {
                missing.add_file(bucket, &file, reason);
            }
        }
        if let Some(reason) = gap.get() {
            missing.add(format!("a part of the listing of {part}"), reason.clone());
        }
        Ok(())
    }

    /// The keys for which a layer replaces all below it.
    pub(crate) async fn scopes(self, layer: &Layer) -> Result<Scopes, ImageError> {
        let mut scopes = Vec::new();
        let mut pages = self.read(&layer.scopes, PAGES_AHEAD);
        while let Some(page) = pages.try_next().await? {
            scopes.append(&mut decode(&page)?.into());
        }
        Ok(Scopes::new(scopes))
    }

    fn read(self, numbers: &[Number], ahead: usize) -> Pages<'a> {
        let read = move |number: Number| async move {
            let piece = self.index.pieces.get(number);
            self.meter.pass(piece.plain_bytes.into()).await;
            self.repository.read(piece).await.map_err(for_loader)
        };
        stream::iter(Vec::from(numbers)).map(read).buffered(ahead).boxed()
    }
}

/// A load goes on beside what is damaged. It stops for what can be had later, so that it can be run again.
pub(crate) fn for_loader(error: Error) -> ImageError {
    match error {
        Error::Damaged { problem, .. } if problem != IS_ARCHIVED => {
            ImageError::Unreadable(error.to_string())
        }
        _ => ImageError::Source(error.to_string()),
    }
}

/// A whole listing and its layers, side by side.
struct Merge<'a> {
    /// The whole one, and then the layers from the oldest on.
    listings: Vec<Entries<'a, BucketEntry>>,
    /// Of each layer.
    scopes: Vec<Scopes>,
}

impl<'a> Merge<'a> {
    fn into_pages(self) -> Pages<'a> {
        let batches = stream::unfold(self, |mut merge| async move {
            let mut pager = Pager::default();
            let failure = merge.fill(&mut pager).await.err();
            // The entries before an unreadable page are good, and so are those after it.
            let pages: Vec<_> =
                pager.finish().into_iter().map(Ok).chain(failure.map(Err)).collect();
            (!pages.is_empty()).then(|| (stream::iter(pages), merge))
        });
        batches.flatten().boxed()
    }

    async fn fill(&mut self, pager: &mut Pager) -> Result<(), ImageError> {
        while self.next().await?.is_some_and(|entry| pager.push(&entry)) {}
        Ok(())
    }

    /// All entries of a key come from the last listing that covers it, and the settings from the last of all.
    async fn next(&mut self) -> Result<Option<BucketEntry>, ImageError> {
        loop {
            let mut least = None;
            for (place, listing) in self.listings.iter_mut().enumerate() {
                let Some(entry) = listing.peek().await? else { continue };
                let candidate = (entry.key(), place);
                if least.is_none_or(|least| candidate < least) {
                    least = Some(candidate);
                }
            }
            let Some((key, place)) = least else { return Ok(None) };
            let above = &self.scopes[place..];
            let is_replaced = above.iter().any(|scopes| key.is_none_or(|key| scopes.contains(key)));
            let entry = self.listings[place].take().await?;
            if !is_replaced {
                return Ok(entry);
            }
        }
    }
}
