//! The chunks that cannot be read without some nodes, by the records of the namespace's root. Blocks.

use std::collections::BTreeSet;

use onefold_files::{FilesError, Layout, Query};
use onefold_table::SpaceView;
use onefold_types::NodeId;

use crate::missing::CHUNKS_PAGE;

/// How many chunks of files have too few replicas or fragments on other nodes than the `lost` ones.
pub(crate) fn count(root: &SpaceView, lost: &BTreeSet<NodeId>) -> Result<u64, FilesError> {
    let query = Query(root);
    let mut stranded = 0;
    let mut after = None;
    loop {
        let page = query.chunks(after, CHUNKS_PAGE)?;
        let Some(last) = page.last() else { return Ok(stranded) };
        after = Some(*last);
        for chunk in page {
            if query.layout(chunk)?.is_some_and(|layout| is_stranded(&layout, lost)) {
                stranded += 1;
            }
        }
    }
}

fn is_stranded(layout: &Layout, lost: &BTreeSet<NodeId>) -> bool {
    let left = layout.files().into_iter().filter(|(_, node)| !lost.contains(node)).count();
    layout.record.references > 0 && left < layout.files_needed()
}

#[cfg(test)]
mod tests {
    use onefold_files::{ChunkRecord, ChunkState};
    use onefold_types::{ChunkId, ChunkVersion, Timestamp};

    use super::*;

    fn on_three_nodes(references: u64) -> Layout {
        let record = ChunkRecord {
            version: ChunkVersion(2),
            state: ChunkState::Sealed,
            replicas: vec![NodeId(1), NodeId(2), NodeId(3)],
            primary: NodeId(1),
            writer: NodeId(1),
            length: 100,
            committed_end: 100,
            references,
            referenced_bytes: 100 * references,
            unreferenced_since: Timestamp(0),
        };
        Layout::of_copies(ChunkId(9), record)
    }

    #[test]
    fn a_chunk_is_stranded_if_a_file_needs_it_and_no_replica_is_left() {
        let all = BTreeSet::from([1, 2, 3].map(NodeId));
        let some = BTreeSet::from([2, 3, 4].map(NodeId));
        assert!(is_stranded(&on_three_nodes(1), &all));
        assert!(!is_stranded(&on_three_nodes(1), &some));
        assert!(!is_stranded(&on_three_nodes(0), &all));
    }
}
