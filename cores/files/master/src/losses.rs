//! Files that nodes have lost, as the root has logged them. They take no memory here, and outlast a leader.

use alloc::collections::BTreeSet;
use core::fmt;

use onefold_files_api::FilesError;
use onefold_files_host::Host;
use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Query, StorageCommand};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId};

use super::Master;

/// The lost files in one state of the root.
#[derive(Clone, Default)]
pub(super) struct Losses {
    /// The nodes that have some. Only their files are looked up.
    pub(super) nodes: BTreeSet<NodeId>,
    view: Option<SpaceView>,
}

impl Losses {
    /// If the root cannot tell which nodes have losses, any of the `members` may.
    pub(super) fn read(view: SpaceView, members: &BTreeSet<NodeId>) -> Self {
        let nodes = match Query(&view).digest_state() {
            Ok(state) => state.lost.into_keys().collect(),
            Err(_) => members.clone(),
        };
        Self { view: (!nodes.is_empty()).then_some(view), nodes }
    }

    /// In doubt a file is lost, so that no other file is given up for it.
    pub(super) fn contains(&self, file: ChunkId, node: NodeId) -> bool {
        let Some(view) = &self.view else { return false };
        self.nodes.contains(&node) && Query(view).is_lost(node, file).unwrap_or(true)
    }
}

impl fmt::Debug for Losses {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Losses").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

/// Views cannot be compared, so only empty sets are known to be equal.
impl PartialEq for Losses {
    fn eq(&self, other: &Self) -> bool {
        self.nodes.is_empty() && other.nodes.is_empty()
    }
}

impl<H: Host> Master<H> {
    /// Logs that files of a node are lost, or whole again.
    pub(super) async fn set_lost(
        &self,
        term: u64,
        node: NodeId,
        files: &[ChunkId],
        is_lost: bool,
    ) -> Result<(), FilesError> {
        for files in files.chunks(COMMAND_CHUNKS_MAX) {
            let command = StorageCommand::SetLost { node, files: files.to_vec(), is_lost };
            let outcome = self.decide(term, command.into()).await;
            self.state(term).nodes = None;
            outcome?;
        }
        Ok(())
    }

    /// A node has made a file, which may be one that it had lost.
    pub(super) async fn clear_loss(
        &self,
        term: u64,
        node: NodeId,
        file: ChunkId,
    ) -> Result<(), FilesError> {
        if Query(&self.host.view()).is_lost(node, file)? {
            self.set_lost(term, node, &[file], false).await?;
        }
        Ok(())
    }
}
