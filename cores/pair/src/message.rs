//! What the members of a pair tell each other.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Epoch, Mark, Position, View};

/// One replica in the memory of one process, drawn at random where it is installed. A view only names
/// nodes; what a node says of a replica that it had before it restarted must not count for the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ReplicaId(pub u64);

impl ReplicaId {
    /// The replica that handed over to the primary of an epoch: there is one at most.
    pub(crate) const fn of_predecessor(epoch: Epoch) -> Self {
        Self(epoch.0)
    }
}

/// A replica that was just installed: who invites it has to know which, and what it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// The replica.
    pub replica: ReplicaId,
    /// Its state.
    pub mark: Mark,
}

/// Entries on their way to a backup, or a word without any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Records {
    /// Who sends it, and in which view it serves.
    pub view: View,
    /// For whom it is.
    pub replica: ReplicaId,
    /// Up to where a majority has the log on disk, in [`Mode::Durable`](crate::Mode::Durable).
    pub durable: Position,
    /// The last [`Held::call`] that came while it could serve.
    pub heard: u64,
    /// The log before the first of these.
    pub after: Mark,
    /// The entries.
    pub entries: Vec<Bytes>,
}

/// What a backup has, or a node that becomes one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The latest view that it knows.
    pub view: View,
    /// Who says so.
    pub replica: ReplicaId,
    /// Up to where it holds the log.
    pub held: Position,
    /// Up to where it has run it.
    pub run: Position,
    /// What came last did not follow: something before it is missing.
    pub lacks: bool,
    /// Numbers its questions whether the primary is there. Each new one wants a word.
    pub call: u64,
}

/// A message between the members of a pair. They may be lost, doubled, late and in any order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// From the primary.
    Records(Records),
    /// From the backup, or from who becomes one.
    Held(Held),
    /// The sender cannot do its part: a backup that ended, a primary that cannot reach the store, or a
    /// node that does not have the replica.
    Withdrawn {
        /// The latest view that it knows.
        view: View,
        /// The backup of the two.
        replica: ReplicaId,
    },
}

impl Message {
    /// The latest view that the sender knows.
    pub const fn view(&self) -> View {
        match self {
            Self::Records(Records { view, .. })
            | Self::Held(Held { view, .. })
            | Self::Withdrawn { view, .. } => *view,
        }
    }

    /// What a node answers that has no replica of the service: it restarted, or ended its own. So the
    /// other member does not wait for it.
    pub const fn declined(&self) -> Option<Self> {
        match self {
            Self::Records(Records { view, replica, .. })
            | Self::Held(Held { view, replica, .. }) => {
                Some(Self::Withdrawn { view: *view, replica: *replica })
            }
            Self::Withdrawn { .. } => None,
        }
    }
}
