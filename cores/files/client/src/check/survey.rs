//! What the root and the holders say of the chunks of one page.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::pin::pin;
use core::time::Duration;

use futures_util::future::{Either, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use onefold_files_api::FilesError;
use onefold_files_api::content::Extent;
use onefold_files_chunkserver::read::request;
use onefold_files_chunkserver::{ChunkError, Fragments, ReadRequest, ReplicaReport, fetch};
use onefold_files_host::Host;
use onefold_files_layout::Layout;
use onefold_files_namespace::{FileExtents, Lookup};
use onefold_types::{ChunkId, NodeId};

use super::CheckHost;

/// Chunks that one call asks the root or a holder about.
const CALL_CHUNKS_MAX: usize = 256;

/// How long a holder is waited for although the others have all that is needed.
const STRAGGLER_WAIT: Duration = Duration::from_millis(50);

/// The replicas and fragments of one node.
type Reports = BTreeMap<ChunkId, ReplicaReport>;

#[derive(Default)]
pub(super) struct Survey {
    layouts: BTreeMap<ChunkId, Layout>,
    /// The nodes that have answered.
    nodes: BTreeMap<NodeId, Reports>,
    /// The holders that are no longer in the cluster.
    removed: BTreeSet<NodeId>,
}

impl Survey {
    /// A caller that reads all bytes `waits_for_all` holders, since it may find damage that only the last one can make up for.
    pub(super) async fn take(
        host: &impl CheckHost,
        files: &[FileExtents],
        waits_for_all: bool,
    ) -> Result<Self, FilesError> {
        let mut survey = Self::default();
        for batch in chunks_of(files).chunks(CALL_CHUNKS_MAX) {
            let layouts: Vec<Layout> =
                host.find(Lookup::Layouts(batch.to_vec())).await?.try_into()?;
            survey.layouts.extend(layouts.into_iter().map(|layout| (layout.chunk, layout)));
        }
        let mut expected = BTreeMap::<NodeId, Vec<ChunkId>>::new();
        for (file, node) in survey.layouts.values().flat_map(Layout::files) {
            expected.entry(node).or_default().push(file);
        }
        let mut answers = FuturesUnordered::new();
        for (node, files) in expected {
            if !host.is_member(node) {
                survey.removed.insert(node);
            }
            answers.push(ask_holder(host, node, files));
        }
        while !answers.is_empty() {
            let pause = pin!(host.sleep(STRAGGLER_WAIT));
            if let Either::Left((answer, _)) = select(answers.next(), pause).await {
                survey.nodes.extend(answer.flatten());
            } else if !waits_for_all
                && files.iter().all(|file| survey.vouches_for_all(&file.extents))
            {
                break;
            }
        }
        Ok(survey)
    }

    fn report(&self, file: ChunkId, node: NodeId) -> Option<&ReplicaReport> {
        self.nodes.get(&node)?.get(&file)
    }

    pub(super) fn vouches_for_all(&self, extents: &[Extent]) -> bool {
        extents.iter().all(|extent| self.vouches_for(*extent))
    }

    /// Whether enough replicas or fragments have the extent, and are not known to be damaged.
    pub(super) fn vouches_for(&self, extent: Extent) -> bool {
        let Some(layout) = self.layouts.get(&extent.chunk) else { return false };
        let mut intact = layout.files();
        intact.retain(|&(file, node)| self.fault(layout, extent, file, node).is_none());
        intact.len() >= layout.files_needed()
    }

    /// Why a replica or fragment cannot be relied on for an extent.
    fn fault(
        &self,
        layout: &Layout,
        extent: Extent,
        file: ChunkId,
        node: NodeId,
    ) -> Option<&'static str> {
        let Some(reports) = self.nodes.get(&node) else { return Some("unreachable") };
        let Some(report) = reports.get(&file) else { return Some("missing") };
        if report.damaged {
            return Some("damaged");
        }
        if layout.covered_by(report.length) < extent.end() {
            return Some("too short");
        }
        let is_behind = report.version < request(extent, &layout.record).at.version;
        (is_behind && layout.coding.is_none()).then_some("stale")
    }

    /// Reads a piece from the holders that have something of its chunk, block by block if it must be.
    pub(super) async fn read(&self, host: &impl Host, piece: Extent) -> Result<(), String> {
        let Some(layout) = self.layouts.get(&piece.chunk) else {
            return Err(format!("the cluster has no record of chunk {}", piece.chunk));
        };
        let read = |node, request: ReadRequest| {
            let chunk = request.at.chunk;
            let reading = async move {
                self.report(chunk, node).ok_or(ChunkError::NotFound { chunk, node })?;
                let recorded = layout.coded().and_then(|coded| coded.checksum_of(chunk, node));
                host.read_fragment(node, request, recorded).await
            };
            reading.boxed()
        };
        let outcome = if let Some(coded) = layout.coded() {
            let fragments = Fragments { coded, order: coded.indexes().collect(), read: &read };
            fragments.read(piece.offset.into()..piece.end()).await
        } else {
            let record = &layout.record;
            fetch(host.node(), &record.replicas, request(piece, record), read).await
        };
        outcome.map(drop).map_err(|_| self.explain(layout, piece))
    }

    fn explain(&self, layout: &Layout, piece: Extent) -> String {
        let mut faults = Vec::new();
        for (file, node) in layout.files() {
            if self.removed.contains(&node) {
                faults.push(format!("on the removed node {node}"));
            } else if let Some(fault) = self.fault(layout, piece, file, node) {
                faults.push(format!("{fault} on node {node}"));
            }
        }
        if faults.is_empty() {
            return format!("reads of chunk {} fail", layout.chunk);
        }
        format!("chunk {} is {}", layout.chunk, faults.join(", "))
    }
}

fn chunks_of(files: &[FileExtents]) -> Vec<ChunkId> {
    let extents = files.iter().flat_map(|file| &file.extents);
    let chunks: BTreeSet<_> = extents.map(|extent| extent.chunk).collect();
    chunks.into_iter().collect()
}

async fn ask_holder(
    host: &impl CheckHost,
    node: NodeId,
    files: Vec<ChunkId>,
) -> Option<(NodeId, Reports)> {
    let mut reports = Reports::new();
    for batch in files.chunks(CALL_CHUNKS_MAX) {
        for report in host.inspect(node, batch.to_vec()).await? {
            reports.insert(report.chunk, report);
        }
    }
    Some((node, reports))
}

#[cfg(test)]
mod tests {
    use onefold_files_layout::{ChunkRecord, ChunkState};
    use onefold_types::{ChunkVersion, Timestamp};

    use super::*;

    #[test]
    fn an_extent_needs_a_record_and_a_current_replica_that_reaches_its_end() {
        let chunk = ChunkId(7);
        let version = ChunkVersion(2);
        let record = ChunkRecord {
            version,
            state: ChunkState::Sealed,
            replicas: (1..=5).map(NodeId).collect(),
            primary: NodeId(1),
            writer: NodeId(1),
            length: 100,
            committed_end: 100,
            references: 2,
            referenced_bytes: 100,
            unreferenced_since: Timestamp(0),
        };
        let whole = ReplicaReport { chunk, version, length: 100, sealed: true, damaged: false };
        let mut survey = Survey::default();
        survey.nodes.insert(NodeId(2), Reports::new());
        for (node, report) in [
            (3, ReplicaReport { damaged: true, ..whole }),
            (4, ReplicaReport { length: 60, ..whole }),
            (5, ReplicaReport { version: ChunkVersion(1), ..whole }),
        ] {
            survey.nodes.insert(NodeId(node), [(chunk, report)].into());
        }
        let first = Extent { chunk, offset: 0, length: 60 };
        let second = Extent { chunk, offset: 60, length: 1 };
        assert!(!survey.vouches_for(first), "the root has no record");
        survey.layouts.insert(chunk, Layout::of_copies(chunk, record));
        assert!(survey.vouches_for(first) && !survey.vouches_for(second));
        assert_eq!(
            survey.explain(&survey.layouts[&chunk], second),
            "chunk 7 is unreachable on node 1, missing on node 2, damaged on node 3, too short on node 4, \
             stale on node 5"
        );
        survey.removed.insert(NodeId(1));
        let reason = survey.explain(&survey.layouts[&chunk], second);
        assert!(reason.starts_with("chunk 7 is on the removed node 1, missing"), "{reason}");
    }
}
