//! Finding a restored cluster's file data in the backup of the cluster that it replaces.
//!
//! A restore puts the same bytes into other chunks, where they are cut into other blobs. Files keep their keys,
//! times and ETags, so both listings side by side say which stored bytes each new blob has.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_files_api::content::{Content, pieces};
use onefold_files_api::image::{BucketEntry, StoredVersion};
use onefold_image::pages::Entries;
use onefold_image::{Blob, ImageError, Part, Source, has_same_bytes};

use crate::index::{Place, cover};
use crate::listing::Listings;

/// Where the pieces of `former` have the bytes of the source's chunks.
pub(crate) async fn translate(
    former: Listings<'_>,
    source: &dyn Source,
) -> Result<BTreeMap<Blob, Place>, ImageError> {
    let mut found = BTreeMap::new();
    for bucket in &source.manifest().buckets {
        let part = Part::Bucket(bucket.name.clone());
        let Some(pages) = former.pages(&part) else { continue };
        let (mut olds, mut news) =
            (Entries::new(Some(pages)), Entries::new(Some(source.pages(&part))));
        // A file that was replaced since is an older version now.
        let mut latest: Option<StoredVersion> = None;
        while let Some(entry) = news.take().await? {
            let BucketEntry::Version(new) = entry else { continue };
            let is_due = |it: &BucketEntry| !matches!(it, BucketEntry::Version(old) if old.slot.rank() > new.slot.rank());
            let mut older = None;
            while let Some(entry) = olds.take_if(is_due).await? {
                match entry {
                    BucketEntry::Version(old) if old.slot.sequence.is_none() => latest = Some(old),
                    BucketEntry::Version(old) => older = Some(old),
                    _ => {}
                }
            }
            if let Some(old) = older.iter().chain(&latest).find(|old| has_same_bytes(old, &new)) {
                translate_file(&former.index.blobs, &old.content, new.content, &mut found);
            }
        }
    }
    Ok(found)
}

/// Cuts two layouts of the same bytes wherever either has a border.
fn translate_file(
    former: &BTreeMap<Blob, Place>,
    old: &Content,
    new: Content,
    found: &mut BTreeMap<Blob, Place>,
) {
    let range = old.inline.len().max(new.inline.len()) as u64..u64::MAX;
    let [mut olds, mut news] =
        [old.clone(), new].map(|it| pieces(Arc::new(it), range.clone()).1.peekable());
    while let (Some(old), Some(new)) = (olds.peek_mut(), news.peek_mut()) {
        let length = old.length.min(new.length);
        let stored = cover(former, Blob { chunk: old.chunk.0, offset: old.offset, length });
        for (span, place) in stored.into_iter().flatten().filter(|_| !new.is_zeros()) {
            let offset = new.offset + (span.offset - old.offset);
            found.insert(Blob { chunk: new.chunk.0, offset, length: span.length }, place);
        }
        for extent in [old, new] {
            (extent.offset, extent.length) = (extent.offset + length, extent.length - length);
        }
        olds.next_if(|it| it.length == 0);
        news.next_if(|it| it.length == 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blob_that_is_cut_elsewhere_is_found_in_two_pieces() {
        const MIB: u32 = 1 << 20;
        let blob = |chunk, offset, length| Blob { chunk, offset, length };
        let place = |piece, offset| Place { piece, offset };
        let content = |blob: Blob| Content::in_chunks(vec![blob.extent()]);
        let former = [(blob(1, MIB - 30, 30), place(0, 5)), (blob(1, MIB, 70), place(1, 0))].into();
        let mut found = BTreeMap::new();
        translate_file(
            &former,
            &content(blob(1, MIB - 30, 100)),
            content(blob(2, MIB - 10, 100)),
            &mut found,
        );
        let spans = vec![(blob(2, MIB, 20), place(0, 15)), (blob(2, MIB + 20, 70), place(1, 0))];
        assert!(cover(&found, blob(2, MIB, 90)) == Some(spans));
        assert!(cover(&found, blob(2, MIB, 91)).is_none());
    }
}
