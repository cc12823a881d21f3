//! The steps that only delete, for a target that has no room for the others.

use std::collections::BTreeSet;

use onefold_files::image::{BucketEntry, HIDDEN, LoadStep, StoredVersion};

use super::Plan;
use super::buckets::{has_same_bytes, next_pair};
use super::steps::Steps;
use crate::damage::{fingerprint, is_edited, size};
use crate::pages::Entries;
use crate::{ImageError, Part, Sink, Source, Step};

/// The most files that may wait to be copied. Beyond that, a deletion cannot be told from a rename.
const AWAITED_MAX: usize = 4_000_000;

/// The source's files that the target lacks in their places.
#[derive(Default)]
struct Awaited {
    identities: BTreeSet<u64>,
    /// Their fingerprints, as long as no file of the target stays for them.
    contents: BTreeSet<u64>,
    /// The size of the largest one that has grown in place, but not from the target's file of its name.
    grown_bytes: u64,
}

impl Awaited {
    fn add(&mut self, new: &StoredVersion, old: Option<&StoredVersion>) {
        self.identities.extend(identity(new));
        self.contents.extend(fingerprint(new));
        if is_edited(new) && old.is_none_or(|old| size(old) > size(new)) {
            self.grown_bytes = self.grown_bytes.max(size(new));
        }
    }

    /// Whether a file of the target stays, since one of them may be that file, or begin with it as a rotated log does.
    ///
    /// S3 clients rename by copying, which looks like another upload of the same bytes. So one file with those bytes
    /// stays. If all did, a bucket of equal files could never make room.
    fn keeps(&mut self, file: &StoredVersion) -> bool {
        let is_first_of_its_bytes =
            fingerprint(file).is_some_and(|bytes| self.contents.remove(&bytes));
        is_first_of_its_bytes
            || size(file) <= self.grown_bytes
            || identity(file).is_none_or(|identity| self.identities.contains(&identity))
    }
}

impl Plan<'_> {
    /// The steps that remove the keyspaces and files which the source has deleted. A file that was only renamed, or
    /// has become an older version, stays until it can be put in its new place.
    ///
    /// # Errors
    /// When an image cannot be read, or the sink fails.
    pub async fn deletions(&self, sink: &mut dyn Sink) -> Result<(), ImageError> {
        for keyspace in &self.target.manifest().keyspaces {
            if self.source.manifest().keyspace(&keyspace.name).is_none() {
                sink.push(Step::DeleteKeyspace(keyspace.name.clone())).await?;
            }
        }
        let Some(mut awaited) = self.awaited().await? else { return Ok(()) };
        for bucket in &self.target.manifest().buckets {
            // A first copy fills buckets under hidden names.
            let mut wanted = versions(self.source, bucket.name.trim_start_matches(HIDDEN)).await?;
            let mut has = versions(self.target, &bucket.name).await?;
            let mut steps = Steps::new(sink, self.source);
            while let Some(pair) = next_pair(&mut wanted, &mut has).await? {
                if let (None, Some(old)) = pair
                    && !awaited.keeps(&old)
                    && !self.damage.is_last_copy(&old, None)
                {
                    steps.push(LoadStep::Drop(bucket.name.clone(), old.slot)).await?;
                }
            }
            steps.finish().await?;
        }
        Ok(())
    }

    /// Nothing if too many files are awaited.
    async fn awaited(&self) -> Result<Option<Awaited>, ImageError> {
        let mut awaited = Awaited::default();
        for bucket in &self.source.manifest().buckets {
            let mut wanted = versions(self.source, &bucket.name).await?;
            let mut has = versions(self.target, &bucket.name).await?;
            while let Some(pair) = next_pair(&mut wanted, &mut has).await? {
                if let (Some(new), old) = pair
                    && old.as_ref().is_none_or(|old| !has_same_bytes(&new, old))
                {
                    awaited.add(&new, old.as_ref());
                }
                if awaited.identities.len() > AWAITED_MAX {
                    return Ok(None);
                }
            }
        }
        Ok(Some(awaited))
    }
}

/// What a renamed file keeps, and another upload of the same bytes does not share.
fn identity(file: &StoredVersion) -> Option<u64> {
    Some(fingerprint(file)? ^ file.info.as_ref()?.modified.get())
}

/// A bucket's listing after its settings. It is empty if the image lacks the bucket.
async fn versions<'a>(
    image: &'a dyn Source,
    bucket: &str,
) -> Result<Entries<'a, BucketEntry>, ImageError> {
    let pages =
        image.manifest().bucket(bucket).map(|_| image.pages(&Part::Bucket(bucket.to_owned())));
    let mut listing = Entries::new(pages);
    listing.take().await?;
    Ok(listing)
}
