//! The steps that give one key the versions that the source has, in the source's order.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering;

use futures::FutureExt;
use onefold_copy::{Deletions, Depth};
use onefold_files::attributes::{EncodedTags, Field, Value};
use onefold_files::import::{Identity, ImportStep, KeepsId, MarkerIds, origin_header};
use onefold_files::lock::{LegalHold, Retention};
use onefold_files::{Version, VersionEntry};
use onefold_s3_client::{Error as SourceError, Listed};
use onefold_types::Timestamp;

use crate::Error;
use crate::commit::action_of;
use crate::histories::History;
use crate::importer::Pass;
use crate::markers::KeptMarkers;
use crate::source::VersionError;

/// With more versions that fail all retries in one pass, the source as a whole counts as failed.
const EXHAUSTED_MAX: u32 = 20;
const NULL: &str = "null";

pub(crate) fn version_id(listed: &Listed) -> &str {
    listed.version.as_deref().unwrap_or(NULL)
}

pub(crate) fn source_identity(listed: &Listed) -> Identity {
    let modified = Timestamp(listed.modified_ms.try_into().unwrap_or_default());
    Identity::new(modified, listed.etag.clone(), version_id(listed) == NULL)
}

fn target_identity(entry: &VersionEntry) -> Identity {
    let etag = entry.file.as_ref().map(|file| file.etag.clone());
    Identity::new(entry.modified, etag, entry.version == Version::Null)
}

impl Pass {
    pub(crate) async fn reconcile(
        &self,
        History { key, source, target, .. }: History,
    ) -> Result<(), Error> {
        if target.iter().any(|it| it.file.is_some() && self.source_id(it).is_none()) {
            let reason = "a file that was not imported from there has this key, and stays; move it away to get the source's";
            self.leave(&key, &source, reason.into());
            return Ok(());
        }
        if let Some(store) = self.other_store(&source, &target) {
            let reason = format!(
                "what was imported from {store} is neither replaced nor removed; if that is the same store, use that address"
            );
            self.job.run.report().warn(&reason);
            self.leave(&key, &source, reason);
            return Ok(());
        }
        self.removals.lock().present += target.len() as u64;
        let mut unmatched: BTreeMap<_, VecDeque<usize>> = BTreeMap::new();
        for (at, entry) in target.iter().enumerate() {
            unmatched
                .entry((target_identity(entry), self.source_id(entry)))
                .or_default()
                .push_back(at);
        }
        let mut latest = target.last().map(target_identity);
        // A version at a lower place than this lies below one that should be older.
        let mut floor = 0;
        let marker_ids = self.marker_ids(&source);
        for (place, listed) in source.iter().enumerate() {
            let wanted =
                (source_identity(listed), listed.etag.as_ref().map(|_| version_id(listed)));
            let step = match unmatched.get_mut(&wanted).and_then(VecDeque::pop_front) {
                Some(at) => {
                    if self.depth > Depth::Listing {
                        let compared = self.compare(listed, &target[at]).boxed().await;
                        self.judge(&key, listed.version.as_deref(), compared).await?;
                    }
                    self.update_marker_ids(&target[at], marker_ids.above(place)).await;
                    floor = floor.max(at);
                    (at < floor).then(|| ImportStep::Promote {
                        after: latest.clone(),
                        version: target[at].version,
                    })
                }
                None => {
                    let put = self.put(listed, latest.clone(), marker_ids.above(place)).await;
                    if put.is_err() {
                        self.removals.lock().note_unfetched(listed.size);
                    }
                    self.judge(&key, listed.version.as_deref(), put).await?
                }
            };
            if let Some(step) = step {
                self.submit(&key, step, listed.size).await;
                (latest, floor) = (Some(wanted.0), target.len());
            }
            self.job.run.report().done += 1;
        }
        // A new null version replaces the old one.
        let has_null = source.iter().any(|it| version_id(it) == NULL);
        let mut surplus = Vec::from_iter(unmatched.into_values().flatten().map(|at| &target[at]));
        surplus.retain(|it| !has_null || it.version != Version::Null);
        self.remove(&key, surplus, source.last().is_some_and(|it| it.etag.is_some())).await
    }

    fn leave(&self, key: &str, source: &[Listed], reason: String) {
        let mut report = self.job.run.report();
        report.done += source.len() as u64;
        if !source.is_empty() {
            report.fail(Some(key), None, reason);
        }
    }

    /// Another address that one of these versions came from, unless this source has that version too.
    fn other_store<'a>(&self, source: &[Listed], target: &'a [VersionEntry]) -> Option<&'a str> {
        let listed = LazyCell::new(|| BTreeSet::from_iter(source.iter().map(source_identity)));
        target.iter().find_map(|entry| {
            let (store, _) = self.job.origin_of(entry)?;
            (store != self.job.store_name() && !listed.contains(&target_identity(entry)))
                .then_some(store)
        })
    }

    pub(crate) async fn submit(&self, key: &str, step: ImportStep, bytes: u64) {
        let path = || format!("/{}/{key}", self.job.bucket);
        if !self.job.run.may_change(action_of(&step), bytes, path) {
            return;
        }
        // Without a receiver the pass has failed, and this task is about to be dropped.
        drop(self.steps.send((key.to_owned(), step)).await);
    }

    /// The source's id of a file that was imported from this source.
    fn source_id<'a>(&self, entry: &'a VersionEntry) -> Option<&'a str> {
        self.job.origin_of(entry).map(|(_, id)| id)
    }

    fn marker_ids(&self, source: &[Listed]) -> KeptMarkers {
        if !self.mode.keeps_ids {
            return KeptMarkers::default();
        }
        let ids = KeptMarkers::of(source);
        if ids.is_incomplete {
            let warning = "some delete markers lose their version ids, such as those that hide no version; list a key's versions for the new ids";
            self.job.run.report().warn(warning);
        }
        ids
    }

    /// Delete markers come and go after the version below them was imported.
    async fn update_marker_ids(&self, entry: &VersionEntry, wanted: Option<&MarkerIds>) {
        let Some(file) = &entry.file else { return };
        // Without any in the source, those that stay here keep their ids.
        if wanted.is_some() && wanted != MarkerIds::of(&file.attributes).as_ref() {
            let changes = MarkerIds::change_to(wanted.cloned());
            let step = ImportStep::Amend(entry.version, target_identity(entry), changes);
            self.submit(&entry.key, step, 0).await;
        }
    }

    async fn put(
        &self,
        listed: &Listed,
        after: Option<Identity>,
        marker_ids: Option<&MarkerIds>,
    ) -> Result<ImportStep, VersionError> {
        let (identity, (mut attributes, mut content)) =
            (source_identity(listed), Default::default());
        if listed.etag.is_some() && !self.job.run.options.is_dry_run {
            (attributes, content) = self.job.transfer(listed, self.mode.encrypts).await?;
            let origin = self.job.origin(version_id(listed));
            attributes.complete([origin_header(&listed.key, &identity, &origin)]);
            MarkerIds::replace(marker_ids.cloned(), &mut attributes);
        }
        if self.mode.keeps_ids && !identity.is_null && listed.etag.is_some() {
            if Version::parse(version_id(listed)).is_some() {
                let warning = "the source's version ids have the form of this cluster's own and are not kept, so a stored one may name another version here; between clusters of Onefold, use a backup or a standby";
                self.job.run.report().warn(warning);
            } else {
                KeepsId::default().store(&mut attributes);
            }
        }
        Ok(ImportStep::Put { after, identity, attributes, content })
    }

    /// Tags and locks change without a trace in listings.
    async fn compare(&self, listed: &Listed, entry: &VersionEntry) -> Result<(), VersionError> {
        let Some(file) = &entry.file else { return Ok(()) };
        let (here, headers) = (&file.attributes, self.job.head(listed).await?);
        let there = self.job.attributes(listed, &headers, here.has(Field::Tags)).await?;
        if (file.size, &here.content_type, &here.metadata)
            != (listed.size, &there.content_type, &there.metadata)
        {
            return Err(VersionError::Unfit(format!(
                "its size or metadata differs; save and remove version {} here, and import again",
                entry.version
            )));
        }
        if self.depth == Depth::Content {
            self.job.compare_content(listed, entry.version).await?;
        }
        // A policy may hide the locks of only some keys.
        for (field, name) in [(Field::Retention, "retention"), (Field::LegalHold, "legal-hold")] {
            if self.mode.has_locks && !there.has(field) && self.job.is_hidden(listed, name).await {
                return Err(VersionError::Unfit(format!("the access key may not read its {name}")));
            }
        }
        // A step for each, since a weaker lock is refused.
        let mut wanted = vec![EncodedTags::as_stored(&there)];
        if self.mode.has_locks {
            wanted.extend([Retention::as_stored(&there), LegalHold::as_stored(&there)]);
        }
        for changes in wanted.into_iter().filter(|changes| !here.matches(changes)) {
            let step = ImportStep::Amend(entry.version, target_identity(entry), changes);
            self.submit(&entry.key, step, 0).await;
        }
        Ok(())
    }

    /// A listing may lack what the source has, so each file is asked for before it is removed. A delete marker
    /// has no id here; if the listing ends with a file (`is_live`), the source has to serve that key.
    async fn remove(
        &self,
        key: &str,
        surplus: Vec<&VersionEntry>,
        is_live: bool,
    ) -> Result<(), Error> {
        {
            let mut removals = self.removals.lock();
            if removals.is_full() {
                removals.missing += surplus.len() as u64;
                return Ok(());
            }
        }
        for entry in surplus.iter().filter(|it| is_live || it.file.is_some()) {
            let id = self.source_id(entry).filter(|_| self.mode.has_versions);
            let is_gone = self.job.is_gone(key, id).boxed().await.map_err(Into::into);
            match self.judge(key, id, is_gone).await? {
                Some(is_gone) if is_gone == entry.file.is_some() => continue,
                Some(_) => {
                    self.unlisted.fetch_add(1, Ordering::Relaxed);
                }
                None => {}
            }
            return Ok(());
        }
        let count = surplus.len() as u64;
        let removal =
            |entry: &VersionEntry| ImportStep::Remove(entry.version, target_identity(entry));
        let size_of = |entry: &VersionEntry| entry.file.as_ref().map_or(0, |file| file.size);
        match self.job.run.options.deletions {
            Deletions::Keep => self.job.run.report().surplus += count,
            Deletions::Always => {
                for entry in surplus {
                    self.submit(key, removal(entry), size_of(entry)).await;
                }
            }
            Deletions::UnlessMany | Deletions::UnlessManyOrAll | Deletions::UnlessSourceIsEmpty => {
                let mut removals = self.removals.lock();
                removals.missing += count;
                for entry in surplus {
                    removals.waiting.push(((key.to_owned(), removal(entry)), size_of(entry)));
                }
            }
        }
        Ok(())
    }

    /// Reports the failure of one version, and passes on that of a whole side.
    async fn judge<T>(
        &self,
        key: &str,
        version: Option<&str>,
        outcome: Result<T, VersionError>,
    ) -> Result<Option<T>, Error> {
        let reason = match outcome {
            Ok(value) => return Ok(Some(value)),
            Err(VersionError::Cluster(error)) => return Err(error.into()),
            Err(VersionError::Changed) => None,
            Err(VersionError::Unfit(reason)) => Some(reason),
            Err(VersionError::Source(error)) => {
                let (status, _) = error.refusal();
                let was_retried =
                    matches!(error, SourceError::Connection(_)) || matches!(status, 429 | 500..);
                if was_retried && self.exhausted.fetch_add(1, Ordering::Relaxed) >= EXHAUSTED_MAX {
                    return Err(error.into());
                }
                self.job.source.probe().boxed().await?;
                (status != 404).then(|| error.to_string())
            }
        };
        let mut report = self.job.run.report();
        report.differences += u64::from(reason.is_none());
        report.fail(
            Some(key),
            version,
            reason.unwrap_or_else(|| VersionError::Changed.to_string()),
        );
        Ok(None)
    }
}
