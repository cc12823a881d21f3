//! Who serves: the one fact that all agree on, kept in the store.

use onefold_types::NodeId;
use onefold_types::service::Epoch;
use serde::{Deserialize, Serialize};

/// Who serves in one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct View {
    /// Its number.
    pub epoch: Epoch,
    /// Whose answers count.
    pub primary: NodeId,
    /// Who may take over.
    pub backup: Option<NodeId>,
}

impl View {
    /// The primary, then the backup.
    pub fn members(self) -> impl Iterator<Item = NodeId> {
        core::iter::once(self.primary).chain(self.backup)
    }

    /// Whether a node is the primary or the backup.
    pub fn names(self, node: NodeId) -> bool {
        self.members().any(|member| member == node)
    }

    /// The view after this one.
    #[must_use]
    pub const fn succeeded_by(self, primary: NodeId, backup: Option<NodeId>) -> Self {
        Self { epoch: self.epoch.next(), primary, backup }
    }
}
