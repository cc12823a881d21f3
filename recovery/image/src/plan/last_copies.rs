//! Which files of the target stay because they may be the last good copies of bytes that the source cannot read.

use std::collections::BTreeSet;

use onefold_files::Versioning;
use onefold_files::image::{BucketEntry, BucketImage, StoredVersion};

use super::Plan;
use crate::changes::{Journals, Scope, Scopes};
use crate::damage::fingerprint;
use crate::pages::Entries;
use crate::{ImageError, Source};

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
            let is_replaced = |old: &&StoredVersion| new.and_then(fingerprint) != fingerprint(old);
            old.filter(is_replaced).filter(|old| damage.is_last_copy(old, new)).cloned()
        } else {
            self.among_versions(&either.slot.key).await?
        };
        let Some(last_copy) = last_copy else { return Ok(false) };
        damage.note_spared(&self.bucket.name, &last_copy, new.filter(|new| new.info.is_some()));
        Ok(true)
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
