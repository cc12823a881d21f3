//! The keyspaces and files that a cluster's records name, and that some of its nodes lack. Blocks.

use std::collections::{BTreeMap, BTreeSet};

use onefold_admin::KeyspaceState;
use onefold_files::image::{BucketEntry, StoredVersion};
use onefold_files::{Extent, Layout, Query, StoredChunks};
use onefold_node_core::catalog::Catalog;
use onefold_types::{ChunkId, GroupId};
use serde::{Deserialize, Serialize};

use crate::error::RecoveryError;
use crate::namespace::Namespaces;

/// How many incomplete files a report names unless it is asked for more.
pub(crate) const FILES_NAMED: usize = 10;

/// Chunks that are read from the namespace at once.
pub(crate) const CHUNKS_PAGE: usize = 1_000;

/// What is known to have existed and is not there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    /// Keyspaces without a replica.
    pub keyspaces: Vec<String>,
    /// Buckets whose group has no replica.
    #[serde(default)]
    pub buckets: Vec<String>,
    /// Chunks that are referred to, and have no replica with all those bytes.
    pub chunks: u64,
    /// Files and versions with bytes in these chunks.
    pub files: u64,
    /// The paths of the first of them.
    pub paths: Vec<String>,
}

impl Missing {
    /// What nodes lack that have the groups in `held` and these chunks. Names up to `paths_max` files.
    pub(crate) fn find(
        catalog: &Catalog,
        held: &BTreeSet<GroupId>,
        namespace: &Namespaces,
        chunks: &[StoredChunks],
        paths_max: usize,
    ) -> Result<Self, RecoveryError> {
        let active = catalog.keyspaces().filter(|it| it.state == KeyspaceState::Active);
        let keyspaces = active.filter(|it| !held.contains(&it.group)).map(|it| it.name.clone());
        let short = ShortChunks::find(namespace, chunks)?;
        let elsewhere = namespace.elsewhere.keys();
        let unheld = namespace.buckets.iter().filter(|(_, group)| !held.contains(group));
        let mut missing = Self {
            keyspaces: keyspaces.collect(),
            buckets: elsewhere.chain(unheld.map(|(bucket, _)| bucket)).cloned().collect(),
            chunks: short.lengths.len() as u64,
            ..Self::default()
        };
        short.visit(namespace, &mut |bucket, version, is_incomplete| {
            missing.files += u64::from(is_incomplete);
            if is_incomplete && missing.paths.len() < paths_max {
                let older = if version.slot.sequence.is_some() { " (older version)" } else { "" };
                missing.paths.push(format!("/{bucket}/{}{older}", version.slot.key));
            }
        })?;
        Ok(missing)
    }
}

/// How the chunks on some disks compare with the namespace.
#[derive(Default)]
pub(crate) struct ShortChunks {
    /// The chunks of which bytes are missing, each with the bytes that are there.
    lengths: BTreeMap<ChunkId, u64>,
    /// The chunks that the disks have although the root has no record of them, as when it is of another history.
    pub(crate) orphans: BTreeMap<ChunkId, Layout>,
}

impl ShortChunks {
    /// Compares the namespace with the headers of the chunk files in some directories.
    pub(crate) fn find(
        namespace: &Namespaces,
        data_dirs: &[StoredChunks],
    ) -> Result<Self, RecoveryError> {
        let mut short = Self::default();
        let root = Query(&namespace.views[&GroupId::NAMESPACE]);
        for view in namespace.views.values() {
            short.add(&Query(view), &root, data_dirs)?;
        }
        Ok(short)
    }

    /// Each group knows how much of a chunk its own files need.
    fn add(
        &mut self,
        query: &Query<'_>,
        root: &Query<'_>,
        data_dirs: &[StoredChunks],
    ) -> Result<(), RecoveryError> {
        let mut after = None;
        loop {
            let page = query.chunks(after, CHUNKS_PAGE).map_err(RecoveryError::data)?;
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(*last);
            for chunk in page {
                let record = query.chunk(chunk).map_err(RecoveryError::data)?;
                let Some(record) =
                    record.filter(|record| record.references > 0 && record.committed_end > 0)
                else {
                    continue;
                };
                let needed = record.committed_end;
                let mut layout = root.layout(chunk).map_err(RecoveryError::data)?;
                if layout.is_none() {
                    layout = StoredChunks::layout_among(data_dirs, chunk, record)
                        .map_err(RecoveryError::data)?;
                    self.orphans.extend(layout.clone().map(|layout| (chunk, layout)));
                }
                let length = layout.map_or(Ok(0), |it| StoredChunks::length_among(data_dirs, &it));
                let length = length.map_err(RecoveryError::data)?;
                if length < needed {
                    self.lengths.insert(chunk, length);
                }
            }
        }
    }

    /// Shows each version of each bucket in order, and whether it lacks bytes. Shows nothing if no chunk
    /// does.
    pub(crate) fn visit(
        &self,
        namespace: &Namespaces,
        visitor: &mut dyn FnMut(&str, &StoredVersion, bool),
    ) -> Result<(), RecoveryError> {
        if self.lengths.is_empty() {
            return Ok(());
        }
        for (bucket, group) in &namespace.buckets {
            let visiting = Query(&namespace.views[group]).visit(bucket, None, &mut |entry| {
                if let BucketEntry::Version(version) = entry {
                    let is_incomplete = version.content.extents.iter().any(|it| self.lacks(it));
                    visitor(bucket, &version, is_incomplete);
                }
                true
            });
            visiting.map_err(RecoveryError::data)?;
        }
        Ok(())
    }

    fn lacks(&self, extent: &Extent) -> bool {
        let end = u64::from(extent.offset) + u64::from(extent.length);
        !extent.is_zeros() && self.lengths.get(&extent.chunk).is_some_and(|length| *length < end)
    }
}
