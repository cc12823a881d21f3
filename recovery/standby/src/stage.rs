//! The steps of a round, kept in a hidden bucket until all of them are there.
//!
//! ```text
//! steps/NUMBER   some steps behind each other, each as postcard
//! bytes/NUMBER   refers to the bytes that one step gives to files, so that they are not taken for garbage
//! ```

use std::collections::BTreeSet;

use async_trait::async_trait;
use bytes::BytesMut;
use onefold_files::image::{BucketEntry, LoadStep, Slot, StoredVersion};
use onefold_files::limits::INLINE_BYTES_MAX;
use onefold_files::storage::Storage;
use onefold_files::{Content, FileInfo, Version};
use onefold_image::pages::{Entries, decode};
use onefold_image::{
    Blob, BucketImage, Copier, Image, ImageError, Loader, Part, Sink, Source, Step,
};
use onefold_types::{Feature, Timestamp};

pub(crate) const BUCKET: &str = "~~round";
const STEPS: &str = "steps/";

/// Bytes of steps at which a file is written.
const FILE_BYTES: usize = 2 << 20;

pub(crate) struct Stage<'a> {
    loader: &'a Loader,
    copier: &'a Copier,
    steps: Vec<u8>,
    files: u64,
}

impl<'a> Stage<'a> {
    /// The bucket must not be there.
    pub(crate) fn new(loader: &'a Loader, copier: &'a Copier) -> Self {
        Self { loader, copier, steps: Vec::new(), files: 0 }
    }

    /// Says whether there was any step.
    pub(crate) async fn finish(mut self) -> Result<bool, ImageError> {
        self.flush().await?;
        Ok(self.files > 0)
    }

    async fn flush(&mut self) -> Result<(), ImageError> {
        if self.steps.is_empty() {
            return Ok(());
        }
        let steps = std::mem::take(&mut self.steps);
        // A small round then needs no room for chunks. Earlier releases look for steps only there.
        let is_inline = steps.len() <= INLINE_BYTES_MAX
            && self.loader.cluster().has(Feature::PartialImages).await?;
        let content = if is_inline {
            Content::inline(steps.into())
        } else {
            self.copier.store(Storage::Copies, steps.into()).await?
        };
        self.put(STEPS, content).await
    }

    async fn put(&mut self, folder: &str, content: Content) -> Result<(), ImageError> {
        let (slot, modified) =
            (Slot { key: format!("{folder}{:016x}", self.files), sequence: None }, Timestamp::ZERO);
        let info = FileInfo {
            size: content.size(),
            etag: String::new(),
            modified,
            attributes: Default::default(),
        };
        let file = StoredVersion {
            slot,
            version: Version::Null,
            modified,
            info: Some(info),
            content,
            records: 0,
        };
        let bucket = BucketImage { name: BUCKET.to_owned(), ..BucketImage::default() };
        self.files += 1;
        self.loader
            .apply(Step::Files(vec![
                LoadStep::Bucket(bucket),
                LoadStep::Put(BUCKET.to_owned(), file),
            ]))
            .await
    }
}

#[async_trait]
impl Sink for Stage<'_> {
    async fn push(&mut self, step: Step) -> Result<(), ImageError> {
        let mut extents = BTreeSet::new();
        for step in if let Step::Files(steps) = &step { &steps[..] } else { &[] } {
            if let LoadStep::Put(_, version) = step {
                extents.extend(version.content.extents.iter().copied());
            }
        }
        if !extents.is_empty() {
            self.put("bytes/", Content::in_chunks(extents.into_iter().collect())).await?;
        }
        self.steps.extend(postcard::to_allocvec(&step).expect("plain data always serializes"));
        if self.steps.len() >= FILE_BYTES {
            self.flush().await?;
        }
        Ok(())
    }
}

/// Takes all steps that are staged in the loader's cluster, from the first.
pub(crate) async fn play(loader: &Loader) -> Result<(), ImageError> {
    let own = Image::look(loader.cluster()).await?;
    let mut files = Entries::new(Some(own.pages(&Part::Bucket(BUCKET.to_owned()))));
    while let Some(entry) = files.take().await? {
        let BucketEntry::Version(file) = entry else { continue };
        if !file.slot.key.starts_with(STEPS) {
            continue;
        }
        let mut steps = BytesMut::from(&file.content.inline[..]);
        let blobs: Vec<_> = file.content.extents.into_iter().flat_map(Blob::all_of).collect();
        for blob in blobs {
            steps.extend_from_slice(&own.blob(blob).await?);
        }
        for step in decode(&steps)? {
            loader.apply(step).await?;
        }
    }
    Ok(())
}

/// Removes them.
pub(crate) fn clear() -> Step {
    Step::Files(vec![LoadStep::DropBucket(BUCKET.to_owned())])
}
