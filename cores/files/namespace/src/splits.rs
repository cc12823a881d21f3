//! Cutting files into ranges that are read where their bytes are.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::content::{Content, Extent};
use onefold_files_api::{FilePath, FilesError, Split, SplitPage, SplitRequest, limits, sectors};
use onefold_types::{ChunkId, NodeId};
use serde::{Deserialize, Serialize};

use super::Query;

/// About the most splits of one file.
const SPLITS_MAX: u64 = 100_000;

/// A page of files, before they are cut. Only the root knows where their chunks are.
#[derive(Debug, Serialize, Deserialize)]
pub struct SplitFiles {
    /// The path, ETag and content of each.
    files: Vec<(FilePath, String, Content)>,
    target_bytes: u64,
    next: Option<String>,
}

impl SplitFiles {
    /// The chunks that they lie in.
    pub fn chunks(&self) -> Vec<ChunkId> {
        let extents = self.files.iter().flat_map(|(_, _, content)| &content.extents);
        let chunks = extents.filter(|extent| !extent.is_zeros()).map(|extent| extent.chunk);
        Vec::from_iter(chunks.collect::<BTreeSet<_>>())
    }

    /// Their ranges, given the nodes of each chunk.
    pub fn cut(self, replicas: &BTreeMap<ChunkId, Vec<NodeId>>) -> SplitPage {
        let splits = self.files.iter().flat_map(|(path, etag, content)| {
            split(path, etag, content, self.target_bytes, replicas)
        });
        SplitPage { splits: splits.collect(), next: self.next }
    }
}

impl Query<'_> {
    /// The ranges of a page of files of the root.
    pub fn splits(&self, request: SplitRequest) -> Result<SplitPage, FilesError> {
        let (files, mut replicas) = (self.split_files(request)?, BTreeMap::new());
        for chunk in files.chunks() {
            replicas.extend(self.chunk(chunk)?.map(|record| (chunk, record.replicas)));
        }
        Ok(files.cut(&replicas))
    }

    /// The files of such a page.
    pub fn split_files(&self, request: SplitRequest) -> Result<SplitFiles, FilesError> {
        let SplitRequest { bucket, prefix, exact, target_bytes, start_after, limit } = request;
        let after = start_after.as_deref();
        let limit = limit.min(limits::PAGE_ENTRIES_MAX);
        let mut files = if exact {
            let file = self.find_file(&bucket, &prefix)?;
            let is_wanted = after.is_none_or(|after| after < prefix.as_str());
            file.filter(|_| is_wanted).map(|file| (prefix, file)).into_iter().collect()
        } else {
            self.files_under(&bucket, &prefix, after, limit + 1)?
        };
        let is_more = files.len() > limit;
        files.truncate(limit);
        let next = files.last().filter(|_| is_more).map(|(key, _)| key.clone());
        let files = files.into_iter().map(|(key, file)| {
            let is_sealed = sectors::key_id(&file.info.attributes).is_some();
            let content = if is_sealed { without_seals(file.content) } else { file.content };
            (FilePath::existing(&bucket, &key), file.info.etag, content)
        });
        Ok(SplitFiles { files: files.collect(), target_bytes, next })
    }
}

/// Shortens the content of sealed sectors to the plain bytes, which is what ranges count.
fn without_seals(mut content: Content) -> Content {
    let mut start = content.inline.len() as u64;
    content.inline.truncate(sectors::plain_size(start) as usize);
    for extent in &mut content.extents {
        let end = start + u64::from(extent.length);
        extent.length = (sectors::plain_size(end) - sectors::plain_size(start)) as u32;
        start = end;
    }
    content
}

/// The ranges of one file. A range ends with a chunk when that makes it between a half and one and a
/// half of the target.
fn split(
    file: &FilePath,
    etag: &str,
    content: &Content,
    target: u64,
    replicas: &BTreeMap<ChunkId, Vec<NodeId>>,
) -> Vec<Split> {
    // However small the splits are to be, their number is bounded.
    let target = target.max(content.size() / SPLITS_MAX).max(1);
    let make = |offset, length, hosts| Split {
        file: file.clone(),
        etag: etag.to_owned(),
        offset,
        length,
        hosts,
    };
    let mut splits = Vec::new();
    // What is in the description can be read anywhere, as one split: it is small.
    let (mut start, mut length) = (0, content.inline.len() as u64);
    let mut inside: Vec<Extent> = Vec::new();
    for extent in &content.extents {
        let mut rest = *extent;
        while rest.length > 0 {
            let missing = target.saturating_sub(length).max(1);
            // The rest of this extent goes along whole when it is not much more than is missing.
            let all = u64::from(rest.length) <= missing.saturating_add(target / 2);
            let take = if all { rest.length } else { missing as u32 };
            inside.push(Extent { length: take, ..rest });
            rest = Extent { offset: rest.offset + take, length: rest.length - take, ..rest };
            length += u64::from(take);
            if length >= target {
                splits.push(make(start, length, hosts(&inside, replicas)));
                (start, length) = (start + length, 0);
                inside.clear();
            }
        }
    }
    if length > 0 {
        splits.push(make(start, length, hosts(&inside, replicas)));
    }
    splits
}

/// The nodes with the most of the bytes, best first.
fn hosts(extents: &[Extent], replicas: &BTreeMap<ChunkId, Vec<NodeId>>) -> Vec<NodeId> {
    let mut bytes: BTreeMap<NodeId, u64> = BTreeMap::new();
    for extent in extents {
        for node in replicas.get(&extent.chunk).into_iter().flatten() {
            *bytes.entry(*node).or_default() += u64::from(extent.length);
        }
    }
    let mut hosts: Vec<_> = bytes.into_iter().collect();
    hosts.sort_by_key(|(node, bytes)| (core::cmp::Reverse(*bytes), *node));
    hosts.into_iter().map(|(node, _)| node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn splits(lengths: &[u32], target: u64) -> Vec<(u64, u64)> {
        let extent = |(place, length): (usize, &u32)| Extent {
            chunk: ChunkId(place as u64),
            offset: 0,
            length: *length,
        };
        let content = Content::in_chunks(lengths.iter().enumerate().map(extent).collect());
        let file = "/bucket/key".parse().unwrap();
        let splits = split(&file, "e", &content, target, &BTreeMap::new());
        splits.into_iter().map(|split| (split.offset, split.length)).collect()
    }

    #[test]
    fn splits_follow_chunks_and_cover_the_file() {
        assert_eq!(splits(&[100, 100, 20], 100), vec![(0, 100), (100, 100), (200, 20)]);
        assert_eq!(splits(&[140, 100], 100), vec![(0, 140), (140, 100)]);
        assert_eq!(splits(&[250], 100), vec![(0, 100), (100, 150)]);
        assert_eq!(splits(&[30, 30, 30, 30], 60), vec![(0, 60), (60, 60)]);
        assert_eq!(splits(&[1, 1], 1), vec![(0, 1), (1, 1)]);
        assert_eq!(splits(&[], 10), vec![]);
    }

    #[test]
    fn hosts_are_ordered_by_the_bytes_they_hold() {
        let extents = [
            Extent { chunk: ChunkId(1), offset: 0, length: 10 },
            Extent { chunk: ChunkId(2), offset: 0, length: 30 },
        ];
        let replicas = BTreeMap::from([
            (ChunkId(1), vec![NodeId(1), NodeId(2)]),
            (ChunkId(2), vec![NodeId(2), NodeId(3)]),
        ]);
        assert_eq!(hosts(&extents, &replicas), vec![NodeId(2), NodeId(3), NodeId(1)]);
    }
}
