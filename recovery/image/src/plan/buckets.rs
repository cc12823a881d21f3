//! The steps for a bucket: both listings side by side, and the bytes of what differs.

use std::cmp::Ordering;
use std::sync::OnceLock;

use onefold_files::image::{BucketEntry, BucketImage, HIDDEN, LoadStep, StoredVersion};
use onefold_files::journal::ChangeCursor;
use onefold_files::storage::Storage;
use onefold_files::{BucketSetting, FileInfo};

use super::Plan;
use super::last_copies::LastCopies;
use super::omissions::Planned;
use super::settings::{self, Settings};
use super::steps::{Later, Steps};
use crate::changes::{Journals, Scope, Scopes};
use crate::pages::{Entries, intact};
use crate::{ImageError, Part, Sink, Source, Step};

type Listing<'a> = Entries<'a, BucketEntry>;

/// What the source and the target have in one slot.
type Pair = (Option<StoredVersion>, Option<StoredVersion>);

/// Whether a bucket has lifecycle rules. One whose settings cannot be read is restored without any.
pub(crate) async fn has_lifecycle_rules(source: &dyn Source, bucket: &str) -> bool {
    let mut listing = Listing::new(Some(source.pages(&Part::Bucket(bucket.to_owned()))));
    let Ok(Some(BucketEntry::Settings(settings))) = listing.take().await else { return false };
    settings.iter().any(|(number, _)| *number == BucketSetting::Lifecycle.number())
}

impl Plan<'_> {
    /// Comes before any version is put.
    pub(crate) async fn numbers(&self, sink: &mut dyn Sink) -> Result<(), ImageError> {
        let last = self.source.manifest().last_number;
        // The target's manifest has the greatest number of its groups, which may not be the one that is loaded.
        if self.source.manifest().buckets.is_empty() {
            return Ok(());
        }
        sink.push(Step::Files(vec![LoadStep::Numbers(last)])).await
    }

    /// Whether a bucket of the target has to stay for a file that the source cannot read under its new name.
    pub(super) async fn has_last_copy(&self, name: &str) -> Result<bool, ImageError> {
        if !self.damage.spares_any() {
            return Ok(false);
        }
        let mut has = Listing::new(Some(self.target.pages(&Part::Bucket(name.to_owned()))));
        while let Some(entry) = has.take().await? {
            if let BucketEntry::Version(file) = entry
                && self.damage.is_last_copy(&file, None)
            {
                self.damage.note_spared(name, &file, None);
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) async fn drop_bucket(
        &self,
        name: &str,
        sink: &mut dyn Sink,
    ) -> Result<(), ImageError> {
        let mut steps = Steps::new(sink, self.source);
        let mut has = Listing::new(Some(self.target.pages(&Part::Bucket(name.to_owned()))));
        while let Some(entry) = has.take().await? {
            if let BucketEntry::Version(StoredVersion { slot, .. }) = entry
                && slot.sequence.is_some()
            {
                steps.push(LoadStep::Drop(name.to_owned(), slot)).await?;
            }
        }
        steps.push(LoadStep::DropBucket(name.to_owned())).await?;
        steps.finish().await
    }

    /// Makes the target's bucket `name` have what one of the source has [within](is_within) a file or folder.
    /// If it has that as of a position in the source's journal, only the keys that changed `since` are compared.
    pub(crate) async fn bucket(
        &self,
        bucket: &BucketImage,
        folder: &str,
        name: &str,
        since: Option<&ChangeCursor>,
        sink: &mut dyn Sink,
    ) -> Result<(), ImageError> {
        let mut steps = Steps::new(sink, self.source);
        let there = self.target.manifest().bucket(name);
        let kind = |bucket: &BucketImage| (bucket.created, bucket.versioning, bucket.quota);
        if there.map(kind) != Some(kind(bucket)) {
            steps
                .push(LoadStep::Bucket(BucketImage { name: name.to_owned(), ..bucket.clone() }))
                .await?;
        }
        let scopes = match (self.source.journals(), since, there) {
            (Some(journals), Some(since), Some(_)) => journals.changed_since(bucket, since).await,
            _ => None,
        };
        let unsettled: Vec<_> =
            self.damage.unsettled(&bucket.name).cloned().map(Scope::Key).collect();
        let scopes = scopes.map(|scopes| scopes.union(Scopes::new(unsettled)));
        let gap = OnceLock::new();
        let (mut wanted, mut has) = self.listings(&bucket.name, name, scopes.as_ref(), &gap);
        let settings = self.settings(&bucket.name, &mut wanted, &gap).await?;
        let settings = self.settings_under(name, bucket, settings).await?;
        let storage = Storage::among(&settings);
        if !matches!(has.take().await?, Some(BucketEntry::Settings(present)) if present == settings)
        {
            steps.push(LoadStep::Settings(name.to_owned(), settings)).await?;
        }
        // The files that the source has, if the keys that are not compared are alike.
        let mut seen = there.filter(|_| scopes.is_some()).map_or(0, |there| there.files);
        // A file that was replaced is an older version now, with the same bytes.
        let mut latest: Option<StoredVersion> = None;
        let mut last_key = String::new();
        let mut last_copies = LastCopies::new(self, bucket, name);
        // They have the owners and modes that keep a file private, and come only with the first one.
        let mut markers_above = Vec::new();
        while let Some((new, old)) = next_pair(&mut wanted, &mut has).await? {
            seen += u64::from(new.as_ref().is_some_and(|new| new.info.is_some()));
            if scopes.is_some() && old.as_ref().is_some_and(|old| old.info.is_some()) {
                seen = seen.saturating_sub(1);
            }
            if let Some(old) = old.as_ref().filter(|old| old.slot.sequence.is_none()) {
                latest = Some(old.clone());
            }
            markers_above.extend(new.as_ref().filter(|new| is_marker_above(new, folder)).cloned());
            // The marker of a folder whose snapshot became a bucket has no key, and no load takes it.
            let new =
                new.filter(|new| !new.slot.key.is_empty() && is_within(&new.slot.key, folder));
            if new.is_some() {
                for marker in markers_above.drain(..) {
                    steps.push_later(self.copy(&bucket.name, name, storage, marker, false)).await?;
                }
            }
            if let Some(new) = new.as_ref().filter(|new| new.slot.key != last_key) {
                last_key.clone_from(&new.slot.key);
                if gap.get().is_some() && new.slot.sequence.is_some() && new.info.is_some() {
                    steps.omit_latest(&last_key).await?;
                }
            }
            let is_hole = new.is_some() && self.damage.holes.contains(&bucket.name, &last_key);
            let is_unchanged =
                new.as_ref().zip(old.as_ref()).is_some_and(|(new, old)| is_same(new, old));
            if (is_unchanged && !is_hole) || last_copies.spares(new.as_ref(), old.as_ref()).await? {
                continue;
            }
            match (new, old) {
                (None, None) => {}
                (None, Some(old)) => steps.push(LoadStep::Drop(name.to_owned(), old.slot)).await?,
                (Some(new), old) => {
                    let slot = new.slot.clone();
                    let twin =
                        old.iter().chain(&latest).find(|old| !is_hole && has_same_bytes(&new, old));
                    if let Some(twin) = twin {
                        let version = StoredVersion { content: twin.content.clone(), ..new };
                        steps.push(LoadStep::Put(name.to_owned(), version)).await?;
                    } else {
                        steps
                            .push_later(self.copy(&bucket.name, name, storage, new, old.is_some()))
                            .await?;
                    }
                    steps.push_records(name, &slot, &mut wanted).await?;
                }
            }
        }
        self.check_count(bucket, seen, gap.get())?;
        steps.finish().await
    }

    /// The settings of a bucket that is loaded into a `place`, which may be the hidden form of a name.
    async fn settings_under(
        &self,
        place: &str,
        original: &BucketImage,
        mut saved: Settings,
    ) -> Result<Settings, ImageError> {
        let name = place.trim_start_matches(HIDDEN).split(HIDDEN).next().unwrap_or(place);
        if name == original.name {
            return Ok(saved);
        }
        let live = self.target.manifest().bucket(&original.name);
        if live.is_some_and(|live| live.created == original.created) {
            let mut listing =
                Listing::new(Some(self.target.pages(&Part::Bucket(original.name.clone()))));
            if let Some(BucketEntry::Settings(present)) = listing.take().await? {
                saved = settings::narrowed(saved, present);
            }
        }
        Ok(settings::renamed(saved, &original.name, name))
    }

    /// Takes the settings with which a listing begins. If their page is lost, the bucket gets none.
    async fn settings(
        &self,
        bucket: &str,
        wanted: &mut Listing<'_>,
        gap: &OnceLock<String>,
    ) -> Result<Settings, ImageError> {
        if let Some(BucketEntry::Settings(settings)) =
            wanted.take_if(|entry| entry.key().is_none()).await?
        {
            return Ok(settings);
        }
        let what = format!("the settings of the bucket {bucket:?}");
        let reason = gap.get().ok_or_else(|| ImageError::Damaged(format!("{what} are missing")))?;
        self.damage.note_part(what, reason.clone());
        Ok(Vec::new())
    }

    /// Only a gap in its listing excuses a bucket that has shown another number of files than it should have.
    fn check_count(
        &self,
        bucket: &BucketImage,
        seen: u64,
        gap: Option<&String>,
    ) -> Result<(), ImageError> {
        let BucketImage { name, files, .. } = bucket;
        if let Some(reason) = gap {
            let lost = files.saturating_sub(seen);
            let what = format!(
                "a part of the listing of the bucket {name:?}, with {lost} of its {files} files"
            );
            self.damage.note_part(what, reason.clone());
        } else if seen != *files {
            return Err(ImageError::Damaged(format!("{name:?} has {seen} of its {files} files")));
        }
        Ok(())
    }

    /// Of a bucket of the source and one of the target.
    fn listings<'a>(
        &'a self,
        source: &'a str,
        target: &'a str,
        scopes: Option<&'a Scopes>,
        gap: &'a OnceLock<String>,
    ) -> (Listing<'a>, Listing<'a>) {
        if let Some((journals, scopes)) = self.source.journals().zip(scopes) {
            let wanted = journals.pages_within(source, scopes);
            let has = self.target.pages_within(target, scopes);
            return (Listing::new(Some(wanted)), Listing::new(Some(has)));
        }
        let wanted = intact(self.source.pages(&Part::Bucket(source.to_owned())), gap);
        let there = self.target.manifest().bucket(target);
        let has = there.map(|_| self.target.pages(&Part::Bucket(target.to_owned())));
        (Listing::new(Some(wanted)), Listing::new(has))
    }

    /// Copies a version from a bucket of the source for one of the target, whose slot may be occupied.
    fn copy<'a>(
        &'a self,
        from: &'a str,
        to: &'a str,
        storage: Storage,
        version: StoredVersion,
        is_occupied: bool,
    ) -> Later<'a> {
        Box::pin(async move {
            match self.copier.copy(self.source, version.content.clone(), storage).await {
                Ok(content) => {
                    let step = LoadStep::Put(to.to_owned(), StoredVersion { content, ..version });
                    Ok(Planned::Step(step.into()))
                }
                Err(ImageError::Unreadable(reason)) => {
                    self.damage.note_unreadable(from, &version, reason);
                    Ok(Planned::Omitted { slot: version.slot, is_occupied })
                }
                Err(error) => Err(error),
            }
        })
    }
}

/// Whether a key is `path` itself, or lies in the folder of that name. All lie within the empty path.
pub fn is_within(key: &str, path: &str) -> bool {
    let is_folder = path.is_empty() || path.ends_with('/');
    key.strip_prefix(path).is_some_and(|rest| is_folder || rest.is_empty() || rest.starts_with('/'))
}

/// Whether it is the present marker of a folder that a path leads through.
fn is_marker_above(version: &StoredVersion, path: &str) -> bool {
    let key = &version.slot.key;
    let is_present = version.slot.sequence.is_none() && version.info.is_some();
    is_present && key.ends_with('/') && path.starts_with(key) && !is_within(key, path)
}

fn is_records(entry: &BucketEntry) -> bool {
    matches!(entry, BucketEntry::Records(_))
}

/// Takes the versions in the next slot that either listing has.
pub(super) async fn next_pair(
    wanted: &mut Listing<'_>,
    has: &mut Listing<'_>,
) -> Result<Option<Pair>, ImageError> {
    let order = match (next_version(wanted).await?, next_version(has).await?) {
        (None, None) => return Ok(None),
        (Some(wanted), Some(has)) => wanted.slot.rank().cmp(&has.slot.rank()),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
    };
    let new = take_version(wanted, order.is_le()).await?;
    let old = take_version(has, order.is_ge()).await?;
    Ok(Some((new, old)))
}

/// Passes over the records of the one before.
async fn next_version<'a>(
    listing: &'a mut Listing<'_>,
) -> Result<Option<&'a StoredVersion>, ImageError> {
    while listing.take_if(is_records).await?.is_some() {}
    match listing.peek().await? {
        Some(BucketEntry::Version(version)) => Ok(Some(version)),
        Some(_) => Err(ImageError::Damaged("a bucket has its settings twice".to_owned())),
        None => Ok(None),
    }
}

async fn take_version(
    listing: &mut Listing<'_>,
    is_due: bool,
) -> Result<Option<StoredVersion>, ImageError> {
    Ok(match listing.take_if(|_| is_due).await? {
        Some(BucketEntry::Version(version)) => Some(version),
        _ => None,
    })
}

/// Where the bytes lie differs between clusters; every change of them changes the ETag.
fn is_same(a: &StoredVersion, b: &StoredVersion) -> bool {
    (a.version, a.modified, &a.info, a.records) == (b.version, b.modified, &b.info, b.records)
}

/// Whether two versions, perhaps of different clusters, are stored as the same bytes.
pub fn has_same_bytes(a: &StoredVersion, b: &StoredVersion) -> bool {
    let are_alike = |(a, b): (&FileInfo, &FileInfo)| {
        (a.size, &a.etag, a.modified) == (b.size, &b.etag, b.modified)
            && a.attributes.encryption().eq(b.attributes.encryption())
    };
    a.slot.key == b.slot.key && a.info.as_ref().zip(b.info.as_ref()).is_some_and(are_alike)
}
