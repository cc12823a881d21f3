//! Who serves: the one fact that all agree on, kept in the store.

use core::fmt;

use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

/// The number of a [`View`]; each change of a service's view raises it by one.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The next one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The one before, if there is one.
    #[must_use]
    pub const fn before(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What a service survives, chosen when it is deployed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// The loss of one machine: an answer leaves when the backup holds what caused it in memory.
    #[default]
    Pair,
    /// The loss of power everywhere: an answer leaves when a majority has on disk what caused it.
    Durable,
}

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
