//! Pages: entries behind each other, each as postcard.
//!
//! Whether a page ends with an entry depends on that entry alone, so that a change leaves all other pages as they
//! were, and a backup knows them again.

use std::collections::VecDeque;
use std::future::ready;
use std::sync::OnceLock;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use onefold_files::image::BucketEntry;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

use crate::{Blob, ImageError, Part};

/// Most bytes of a page.
pub const PAGE_BYTES_MAX: usize = 16 << 20;

/// Bytes of a page on average.
const PAGE_BYTES_USUAL: u64 = 128 << 10;

/// Bytes at which a page ends whatever its entries are; and the pages of one answer.
const FULL_BYTES: usize = 2 << 20;

/// Makes the pages of one answer.
#[derive(Default)]
pub struct Pager {
    pages: Vec<Bytes>,
    page: Vec<u8>,
}

impl Pager {
    /// The pages of all these entries, however many they are.
    pub fn all(entries: &[impl Serialize]) -> Vec<Bytes> {
        let mut pager = Self::default();
        for entry in entries {
            pager.push(entry);
        }
        pager.finish()
    }

    /// Adds an entry; says whether there is room for another.
    pub fn push(&mut self, entry: &impl Serialize) -> bool {
        let bytes = postcard::to_allocvec(entry).expect("plain data always serializes");
        self.page.extend_from_slice(&bytes);
        if xxh3_64(&bytes) % PAGE_BYTES_USUAL >= bytes.len() as u64 && self.page.len() < FULL_BYTES
        {
            return true;
        }
        self.pages.push(std::mem::take(&mut self.page).into());
        self.pages.iter().map(Bytes::len).sum::<usize>() < FULL_BYTES
    }

    /// The pages.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.pages.extend((!self.page.is_empty()).then(|| self.page.into()));
        self.pages
    }
}

/// What stands behind each other in some bytes.
///
/// # Errors
/// When it does not decode.
pub fn decode<T: DeserializeOwned>(mut page: &[u8]) -> Result<VecDeque<T>, ImageError> {
    let mut entries = VecDeque::new();
    while !page.is_empty() {
        let (entry, rest) = postcard::take_from_bytes(page)
            .map_err(|error| ImageError::Damaged(format!("a page does not decode ({error})")))?;
        entries.push_back(entry);
        page = rest;
    }
    Ok(entries)
}

/// The blobs that a page refers to, in the order in which a load asks for them. Some may come twice.
///
/// # Errors
/// When the page does not decode.
pub fn blobs(part: &Part, page: &[u8]) -> Result<Vec<Blob>, ImageError> {
    let mut blobs = Vec::new();
    if let Part::Bucket(_) = part {
        for entry in decode(page)? {
            if let BucketEntry::Version(version) = entry {
                blobs.extend(version.content.extents.into_iter().flat_map(Blob::all_of));
            }
        }
    }
    Ok(blobs)
}

/// Passes over the pages that are unreadable, and leaves the first reason in `gap`.
pub fn intact<'a>(
    pages: BoxStream<'a, Result<Bytes, ImageError>>,
    gap: &'a OnceLock<String>,
) -> BoxStream<'a, Result<Bytes, ImageError>> {
    let is_passed_on = move |page: &Result<Bytes, ImageError>| {
        let Err(ImageError::Unreadable(reason)) = page else { return ready(true) };
        gap.get_or_init(|| reason.clone());
        ready(false)
    };
    pages.filter(is_passed_on).boxed()
}

/// The entries of a part, one after the other.
pub struct Entries<'a, T> {
    pages: Option<BoxStream<'a, Result<Bytes, ImageError>>>,
    page: VecDeque<T>,
}

impl<'a, T: DeserializeOwned> Entries<'a, T> {
    /// Those of these pages; none without any.
    pub fn new(pages: Option<BoxStream<'a, Result<Bytes, ImageError>>>) -> Self {
        Self { pages, page: VecDeque::new() }
    }

    /// The next one, which stays that.
    ///
    /// # Errors
    /// When its page cannot be read.
    pub async fn peek(&mut self) -> Result<Option<&T>, ImageError> {
        while let (true, Some(pages)) = (self.page.is_empty(), &mut self.pages) {
            match pages.next().await {
                Some(page) => self.page = decode(&page?)?,
                None => self.pages = None,
            }
        }
        Ok(self.page.front())
    }

    /// Takes the next one if it is wanted.
    ///
    /// # Errors
    /// When its page cannot be read.
    pub async fn take_if(
        &mut self,
        is_wanted: impl FnOnce(&T) -> bool,
    ) -> Result<Option<T>, ImageError> {
        let is_wanted = self.peek().await?.is_some_and(is_wanted);
        Ok(is_wanted.then(|| self.page.pop_front()).flatten())
    }

    /// Takes the next one.
    ///
    /// # Errors
    /// When its page cannot be read.
    pub async fn take(&mut self) -> Result<Option<T>, ImageError> {
        self.take_if(|_| true).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pages(entries: &[(u64, String)]) -> Vec<Bytes> {
        let (mut pages, mut pager) = (Vec::new(), Pager::default());
        for entry in entries {
            if !pager.push(entry) {
                pages.extend(std::mem::take(&mut pager).finish());
            }
        }
        [pages, pager.finish()].concat()
    }

    #[test]
    fn a_change_leaves_the_other_pages_as_they_were() {
        let mut entries: Vec<_> = (0..20_000).map(|number| (number, "x".repeat(300))).collect();
        let before = pages(&entries);
        entries.remove(7);
        let after = pages(&entries);
        assert!(before.len() > 20, "{}", before.len());
        assert_eq!(after.iter().filter(|page| !before.contains(page)).count(), 1);
        let read: Vec<(u64, String)> =
            after.iter().flat_map(|it| decode(it).expect("whole")).collect();
        assert_eq!(read, entries);
        assert!(matches!(decode::<(u64, String)>(&after[0][..9]), Err(ImageError::Damaged(_))));
    }
}
