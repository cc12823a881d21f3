//! The steps for a bucket: both listings side by side, and the bytes of what differs.

use std::cmp::Ordering;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use onefold_files::image::{BucketEntry, BucketImage, HIDDEN, LoadStep, StoredVersion};
use onefold_files::journal::ChangeCursor;
use onefold_files::limits::FILE_BYTES_MAX;
use onefold_files::storage::Storage;
use onefold_files::{BucketSetting, FileInfo};

use super::Plan;
use crate::changes::{Journals, Scopes};
use crate::loader::{STEP_BYTES, STEP_ITEMS};
use crate::pages::Entries;
use crate::{ImageError, Part, Sink, Source, Step};

/// Files that are copied at once.
const FILES_AT_ONCE: usize = 16;

type Listing<'a> = Entries<'a, BucketEntry>;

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

    pub(crate) async fn drop_bucket(
        &self,
        name: &str,
        sink: &mut dyn Sink,
    ) -> Result<(), ImageError> {
        let mut steps = Steps::new(sink);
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
        let (mut steps, there) = (Steps::new(sink), self.target.manifest().bucket(name));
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
        let (mut wanted, mut has) = self.listings(&bucket.name, name, scopes.as_ref());
        let Some(BucketEntry::Settings(settings)) = wanted.take().await? else {
            return Err(ImageError::Damaged(format!(
                "the settings of {:?} are missing",
                bucket.name
            )));
        };
        let settings = settings_under(name, bucket, settings);
        let storage = Storage::among(&settings);
        if !matches!(has.take().await?, Some(BucketEntry::Settings(it)) if it == settings) {
            steps.push(LoadStep::Settings(name.to_owned(), settings)).await?;
        }
        // The files that the source has, if the keys that are not compared are alike.
        let mut seen = there.filter(|_| scopes.is_some()).map_or(0, |there| there.files);
        // A file that was replaced is an older version now, with the same bytes.
        let mut latest: Option<StoredVersion> = None;
        loop {
            let order = match (next_version(&mut wanted).await?, next_version(&mut has).await?) {
                (None, None) => break,
                (Some(wanted), Some(has)) => wanted.slot.rank().cmp(&has.slot.rank()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            let new = take_version(&mut wanted, order.is_le()).await?;
            let old = take_version(&mut has, order.is_ge()).await?;
            seen += u64::from(new.as_ref().is_some_and(|new| new.info.is_some()));
            if scopes.is_some() && old.as_ref().is_some_and(|old| old.info.is_some()) {
                seen = seen.saturating_sub(1);
            }
            if let Some(old) = old.as_ref().filter(|old| old.slot.sequence.is_none()) {
                latest = Some(old.clone());
            }
            // The marker of a folder whose snapshot became a bucket has no key, and no load takes it.
            let is_wanted = |key: &str| !key.is_empty() && is_within(key, folder);
            match (new.filter(|new| is_wanted(&new.slot.key)), old) {
                (None, None) => {}
                (None, Some(old)) => steps.push(LoadStep::Drop(name.to_owned(), old.slot)).await?,
                (Some(new), Some(old)) if is_same(&new, &old) => {}
                (Some(new), old) => {
                    let twin = old.iter().chain(&latest).find(|old| has_same_bytes(&new, old));
                    steps.push_later(self.put(name, storage, new, twin)).await?;
                    while let Some(BucketEntry::Records(records)) =
                        wanted.take_if(is_records).await?
                    {
                        steps.push(LoadStep::Records(name.to_owned(), records)).await?;
                    }
                }
            }
        }
        if seen != bucket.files {
            let (name, files) = (&bucket.name, bucket.files);
            return Err(ImageError::Damaged(format!("{name:?} has {seen} of its {files} files")));
        }
        steps.finish().await
    }

    /// Of a bucket of the source and one of the target.
    fn listings<'a>(
        &'a self,
        source: &'a str,
        target: &'a str,
        scopes: Option<&'a Scopes>,
    ) -> (Listing<'a>, Listing<'a>) {
        if let Some((journals, scopes)) = self.source.journals().zip(scopes) {
            let wanted = journals.pages_within(source, scopes);
            let has = self.target.pages_within(target, scopes);
            return (Listing::new(Some(wanted)), Listing::new(Some(has)));
        }
        let wanted = self.source.pages(&Part::Bucket(source.to_owned()));
        let there = self.target.manifest().bucket(target);
        let has = there.map(|_| self.target.pages(&Part::Bucket(target.to_owned())));
        (Listing::new(Some(wanted)), Listing::new(has))
    }

    fn put(
        &self,
        bucket: &str,
        storage: Storage,
        mut version: StoredVersion,
        twin: Option<&StoredVersion>,
    ) -> Later<'_> {
        let (bucket, known) = (bucket.to_owned(), twin.map(|twin| twin.content.clone()));
        Box::pin(async move {
            version.content = match known {
                Some(content) => content,
                None => self.copier.copy(self.source, version.content, storage).await?,
            };
            Ok(LoadStep::Put(bucket, version))
        })
    }
}

/// A copy under another name must not call the webhooks of its original, and its policy has to be about itself.
/// `place` may be the hidden form of a name.
fn settings_under(
    place: &str,
    original: &BucketImage,
    mut settings: Vec<(u8, Bytes)>,
) -> Vec<(u8, Bytes)> {
    let name = place.trim_start_matches(HIDDEN).split(HIDDEN).next().unwrap_or(place);
    if name == original.name {
        return settings;
    }
    settings.retain(|(number, _)| *number != BucketSetting::Notifications.number());
    for (number, value) in &mut settings {
        if *number == BucketSetting::Policy.number()
            && let Some(policy) = renamed_policy(value, &original.name, name)
        {
            *value = policy.into();
        }
    }
    settings
}

/// Nothing for a damaged policy. The resources of a bucket's policy can name no other bucket.
fn renamed_policy(policy: &[u8], from: &str, to: &str) -> Option<String> {
    // Written anew, no name has escapes.
    let text = serde_json::from_slice::<serde_json::Value>(policy).ok()?.to_string();
    Some(text.replace(&format!("\"arn:aws:s3:::{from}"), &format!("\"arn:aws:s3:::{to}")))
}

/// Whether a key is `path` itself, or lies in the folder of that name. All lie within the empty path.
pub fn is_within(key: &str, path: &str) -> bool {
    let is_folder = path.is_empty() || path.ends_with('/');
    key.strip_prefix(path).is_some_and(|rest| is_folder || rest.is_empty() || rest.starts_with('/'))
}

fn is_records(entry: &BucketEntry) -> bool {
    matches!(entry, BucketEntry::Records(_))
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

type Later<'a> = BoxFuture<'a, Result<LoadStep, ImageError>>;

/// Steps in their order: those whose bytes are on their way, and a command's worth of those that are ready.
struct Steps<'a> {
    sink: &'a mut dyn Sink,
    coming: FuturesOrdered<Later<'a>>,
    ready: Vec<LoadStep>,
    bytes: usize,
    file_bytes: u64,
}

impl<'a> Steps<'a> {
    fn new(sink: &'a mut dyn Sink) -> Self {
        Self { sink, coming: FuturesOrdered::new(), ready: Vec::new(), bytes: 0, file_bytes: 0 }
    }

    async fn push(&mut self, step: LoadStep) -> Result<(), ImageError> {
        self.push_later(ready(Ok(step)).boxed()).await
    }

    async fn push_later(&mut self, step: Later<'a>) -> Result<(), ImageError> {
        self.coming.push_back(step);
        self.settle(FILES_AT_ONCE - 1).await
    }

    async fn settle(&mut self, left: usize) -> Result<(), ImageError> {
        while self.coming.len() > left
            && let Some(step) = self.coming.next().await
        {
            let step = step?;
            let bytes = postcard::to_allocvec(&step).map_or(0, |bytes| bytes.len());
            let file_bytes = if let LoadStep::Put(_, it) = &step { it.content.size() } else { 0 };
            // A standby has one file refer to all bytes of a command.
            if self.bytes + bytes > STEP_BYTES
                || self.ready.len() >= STEP_ITEMS
                || self.file_bytes + file_bytes > FILE_BYTES_MAX
            {
                self.flush().await?;
            }
            (self.bytes, self.file_bytes) = (self.bytes + bytes, self.file_bytes + file_bytes);
            self.ready.push(step);
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), ImageError> {
        (self.bytes, self.file_bytes) = (0, 0);
        match std::mem::take(&mut self.ready) {
            none if none.is_empty() => Ok(()),
            steps => self.sink.push(Step::Files(steps)).await,
        }
    }

    async fn finish(mut self) -> Result<(), ImageError> {
        self.settle(0).await?;
        self.flush().await
    }
}
