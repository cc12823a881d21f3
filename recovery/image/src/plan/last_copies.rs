//! Which files of the target stay because they may be the last good copies of bytes that the source cannot read.

use std::collections::BTreeSet;

use bytes::Bytes;
use onefold_files::image::{BucketEntry, BucketImage, StoredVersion};
use onefold_files::{Content, Versioning};

use super::Plan;
use crate::changes::{Journals, Scope, Scopes};
use crate::damage::fingerprint;
use crate::pages::Entries;
use crate::{Blob, ImageError, Source};

/// Judges the slots of one bucket that differ, in their order.
pub(super) struct LastCopies<'a> {
    plan: &'a Plan<'a>,
    bucket: &'a BucketImage,
    /// The bucket's name in the target.
    name: &'a str,
    /// The key with versions that was looked at last, and the last copy among them if there is one.
    judged: Option<(String, Option<StoredVersion>)>,
}

impl<'a> LastCopies<'a> {
    pub(super) fn new(plan: &'a Plan<'a>, bucket: &'a BucketImage, name: &'a str) -> Self {
        Self { plan, bucket, name, judged: None }
    }

    /// Whether a slot of the target keeps `old` in place of `new`. That is noted among the plan's gaps.
    pub(super) async fn spares(
        &mut self,
        new: Option<&StoredVersion>,
        old: Option<&StoredVersion>,
    ) -> Result<bool, ImageError> {
        let damage = &self.plan.damage;
        let Some(either) = old.or(new).filter(|_| damage.spares_any()) else { return Ok(false) };
        let last_copy = if self.bucket.versioning == Versioning::Never {
            self.without_versions(new, old).await?
        } else {
            self.among_versions(&either.slot.key).await?
        };
        let Some(last_copy) = last_copy else { return Ok(false) };
        damage.note_spared(&self.bucket.name, &last_copy, new.filter(|new| new.info.is_some()));
        Ok(true)
    }

    /// The target's file, if it is a last copy that `new` would replace.
    async fn without_versions(
        &self,
        new: Option<&StoredVersion>,
        old: Option<&StoredVersion>,
    ) -> Result<Option<StoredVersion>, ImageError> {
        let Plan { source, target, damage, .. } = *self.plan;
        let Some(old) = old.filter(|old| new.and_then(fingerprint) != fingerprint(old)) else {
            return Ok(None);
        };
        if damage.is_last_copy(old, new) {
            return Ok(Some(old.clone()));
        }
        let Some(new) = new.filter(|_| damage.suspects_all()) else { return Ok(None) };
        // The successor of a rotated log may have outgrown it, but does not begin like it.
        let (Some(before), Some(now)) =
            (first_bytes(target, old).await?, first_bytes(source, new).await?)
        else {
            return Ok(None);
        };
        let has_grown = before.starts_with(&now) || now.starts_with(&before);
        Ok((!has_grown).then(|| old.clone()))
    }

    /// Bytes change slots when a key gets a version, and no version can stay without the delete marker above it. So
    /// a key is judged, and stays, as a whole.
    async fn among_versions(&mut self, key: &str) -> Result<Option<StoredVersion>, ImageError> {
        if let Some((judged, last_copy)) = &self.judged
            && judged == key
        {
            return Ok(last_copy.clone());
        }
        let last_copy = self.find_vanishing(key).await?;
        self.judged = Some((key.to_owned(), last_copy.clone()));
        Ok(last_copy)
    }

    /// A last copy among the target's versions of a key whose bytes none of the source's versions has.
    async fn find_vanishing(&self, key: &str) -> Result<Option<StoredVersion>, ImageError> {
        let Plan { source, target, damage, .. } = self.plan;
        let Some(journals) = source.journals() else { return Ok(None) };
        if target.manifest().bucket(self.name).is_none() {
            return Ok(None);
        }
        let scopes = Scopes::new(vec![Scope::Key(key.to_owned())]);
        let mut kept = BTreeSet::new();
        let mut wanted = Entries::new(Some(journals.pages_within(&self.bucket.name, &scopes)));
        while let Some(entry) = wanted.take().await? {
            if let BucketEntry::Version(version) = entry {
                kept.extend(fingerprint(&version));
            }
        }
        let mut has = Entries::new(Some(target.pages_within(self.name, &scopes)));
        while let Some(entry) = has.take().await? {
            if let BucketEntry::Version(version) = entry
                && fingerprint(&version).is_some_and(|bytes| !kept.contains(&bytes))
                && damage.is_last_copy(&version, None)
            {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }
}

/// The beginning of a file; nothing if that cannot be read.
async fn first_bytes(
    image: &dyn Source,
    file: &StoredVersion,
) -> Result<Option<Bytes>, ImageError> {
    let Content { inline, extents } = &file.content;
    let first = extents.first().and_then(|extent| Blob::all_of(*extent).next());
    let Some(blob) = first.filter(|_| inline.is_empty()) else { return Ok(Some(inline.clone())) };
    match image.blob(blob).await {
        Err(ImageError::Unreadable(_)) => Ok(None),
        read => read.map(Some),
    }
}
