//! Where the bytes of files lie, page by page, for the check of files.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use onefold_files_api::check::UnreadableFile;
use onefold_files_api::content::Extent;
use onefold_files_api::image::{BucketEntry, BucketPlace, Slot, StoredVersion};
use onefold_files_api::storage::FilesPage;
use onefold_files_api::{Attributes, FilePath, FilesError, Version};
use onefold_types::ChunkId;
use serde::{Deserialize, Serialize};

use super::groups::Scope;
use super::query::Query;

/// A page is full after so many entries, or so many bytes of keys and extents.
const PAGE_ENTRIES: usize = 2048;
const PAGE_BYTES: usize = 256 << 10;

/// One version of a file.
#[derive(Debug, Serialize, Deserialize)]
pub struct FileExtents {
    /// Where it is in its bucket.
    pub slot: Slot,
    version: Version,
    /// Its stored bytes.
    pub size: u64,
    /// Its bytes in chunks, without the holes.
    pub extents: Vec<Extent>,
    /// The named key without which it cannot be read.
    pub named_key: Option<KeyVersion>,
}

/// A version of a named key.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyVersion {
    /// The key, as the file's writer spelled it.
    pub key_id: String,
    /// The id of the version.
    pub version: String,
}

impl KeyVersion {
    fn of(attributes: &Attributes) -> Option<Self> {
        let (key_id, version) = attributes.named_key()?;
        Some(Self { key_id: key_id.into(), version: version.into() })
    }
}

impl FileExtents {
    fn of(stored: StoredVersion) -> Self {
        let StoredVersion { slot, version, info, content, .. } = stored;
        let size = content.size();
        let mut extents = content.extents;
        extents.retain(|extent| !extent.is_zeros());
        let named_key = info.and_then(|info| KeyVersion::of(&info.attributes));
        Self { slot, version, size, extents, named_key }
    }

    /// Where the files after it begin.
    pub fn place(&self) -> BucketPlace {
        place_after(&self.slot)
    }

    /// What users are told if it cannot be read.
    pub fn unreadable(&self, bucket: &str, reason: String) -> UnreadableFile {
        let mut file = UnreadableFile::default();
        file.path = format!("/{bucket}/{}", self.slot.key);
        file.version = self.slot.sequence.map(|_| self.version.to_string());
        file.reason = reason;
        file
    }
}

/// Some files, by key and then the newest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ExtentsPage {
    /// The files. Delete markers are left out.
    pub files: Vec<FileExtents>,
    /// Where the next page begins, if there is one.
    pub next: Option<BucketPlace>,
}

/// The place behind a version and all its records.
fn place_after(slot: &Slot) -> BucketPlace {
    BucketPlace::Records(slot.clone(), u64::MAX)
}

impl Query<'_> {
    /// The versions of a file, or of all files below a folder, from a place on.
    pub fn extents(
        &self,
        path: &FilePath,
        from: Option<&BucketPlace>,
    ) -> Result<ExtentsPage, FilesError> {
        let mut page = ExtentsPage::default();
        let mut entries = 0;
        let mut bytes = 0;
        self.visit_scopes(path.bucket(), &[Scope::of(path.key())], from, &mut |entry| {
            let (slot, extents) = match &entry {
                BucketEntry::Settings(_) => return true,
                BucketEntry::Version(version) => (&version.slot, version.content.extents.len()),
                BucketEntry::Records(records) => (&records.slot, 0),
            };
            entries += 1;
            bytes += slot.key.len() + extents * size_of::<Extent>();
            if entries == PAGE_ENTRIES || bytes >= PAGE_BYTES {
                page.next = Some(place_after(slot));
            }
            if let BucketEntry::Version(version) = entry
                && version.info.is_some()
            {
                let file = FileExtents::of(version);
                bytes += file.named_key.as_ref().map_or(0, |it| it.key_id.len() + it.version.len());
                page.files.push(file);
            }
            page.next.is_none()
        })?;
        Ok(page)
    }

    /// The files and versions of a bucket, from a place on, that have bytes in one of the chunks. Below level 5
    /// this stands in for the check.
    pub fn files_in(
        &self,
        bucket: &str,
        chunks: &BTreeSet<ChunkId>,
        from: Option<&BucketPlace>,
    ) -> Result<FilesPage, FilesError> {
        let listed = self.extents(&FilePath::existing(bucket, ""), from)?;
        let mut page = FilesPage::default();
        page.next = listed.next;
        for file in listed.files {
            if file.extents.iter().any(|extent| chunks.contains(&extent.chunk)) {
                page.paths.push(file.unreadable(bucket, String::new()).name());
            }
        }
        Ok(page)
    }
}
