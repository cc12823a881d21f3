//! What a data directory remembers of `--force-new-cluster`.

use std::collections::BTreeSet;

use onefold_types::{ClusterId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

use super::{DataDir, DataDirError, FORCED_FORMAT, Formed};

/// That part of the identity file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Forced {
    /// Whether the flag was given at the last start, too. Then it was left in a unit file.
    is_flag_spent: bool,
    /// The cluster that the directory's chunk files name: the one that it belonged to first.
    pub(crate) chunk_cluster: Option<ClusterId>,
    unfinished: Option<Forcing>,
}

impl Forced {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

/// A new cluster whose logs and records may still be those of the former one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forcing {
    /// The cluster that is replaced.
    pub former: ClusterId,
    /// The other nodes of that cluster, as far as this one knew them.
    pub lost: BTreeSet<NodeId>,
    /// When the last command was proposed that this node got.
    pub newest_entry: Timestamp,
}

impl DataDir {
    /// Whether the last start had the flag already.
    pub fn is_force_flag_spent(&self) -> bool {
        self.identity.forced.is_flag_spent
    }

    /// Notes whether this start has the flag. Writes only on a change: a node has to start on a full disk.
    ///
    /// # Errors
    /// When the identity file could not be written.
    pub fn set_force_flag_spent(&mut self, is_spent: bool) -> Result<(), DataDirError> {
        if self.is_force_flag_spent() == is_spent {
            return Ok(());
        }
        self.change(|identity| identity.forced.is_flag_spent = is_spent)
    }

    /// The cluster that the chunk files name, if that is a former one.
    pub fn chunk_cluster(&self) -> Option<ClusterId> {
        self.identity.forced.chunk_cluster
    }

    /// What was begun and is not finished.
    pub fn forcing(&self) -> Option<&Forcing> {
        self.identity.forced.unfinished.as_ref()
    }

    /// Makes the directory the only member of a new cluster. From here on there is no way back: every start,
    /// with the flag or without, goes on until [`end_forcing`](Self::end_forcing).
    pub fn begin_forcing(&mut self, formed: Formed, forcing: Forcing) -> Result<(), DataDirError> {
        assert_ne!(formed.cluster, forcing.former, "former members must be refused");
        assert!(formed.member(self.incarnation()).is_some(), "the directory must be a member");
        self.change(|identity| {
            identity.format = identity.format.max(FORCED_FORMAT);
            identity.formed = Some(formed);
            identity.forced = Forced {
                is_flag_spent: true,
                chunk_cluster: identity.forced.chunk_cluster.or(Some(forcing.former)),
                unfinished: Some(forcing),
            };
        })
    }

    /// Notes that logs and records are those of the new cluster.
    pub fn end_forcing(&mut self) -> Result<(), DataDirError> {
        self.change(|identity| identity.forced.unfinished = None)
    }
}
