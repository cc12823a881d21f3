//! The search for the leader of a group that this node hosts.

use onefold_transport::LeaderSearch;
use onefold_types::{GroupId, Leadership, NodeId};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::shared::Shared;
use crate::shared::cell::GroupCell;
use crate::wire::milliseconds;
use crate::{ChangeError, ProposeError, ReadError};

/// A [`LeaderSearch`] that also ends with the group or the node.
pub(crate) struct Search<'a> {
    shared: &'a Shared,
    cell: &'a GroupCell,
    began: Instant,
    pub(crate) leader: LeaderSearch,
}

/// Why a search is over.
pub(crate) enum GivenUp {
    NoLeader { group: GroupId, waited_ms: u64 },
    NotHosted { group: GroupId },
    Stopped { reason: String },
}

impl<'a> Search<'a> {
    pub(crate) fn new(
        shared: &'a Shared,
        cell: &'a GroupCell,
        began: Instant,
        until: Instant,
    ) -> Self {
        Self::following(cell.leadership.subscribe(), shared, cell, began, until)
    }

    /// A search that hears of the leader in another way than from the replica.
    pub(crate) fn following(
        leadership: watch::Receiver<Leadership>,
        shared: &'a Shared,
        cell: &'a GroupCell,
        began: Instant,
        until: Instant,
    ) -> Self {
        Self { shared, cell, began, leader: LeaderSearch::new(leadership, until) }
    }

    /// Whom to ask: who was named, who is known to lead, or each member in turn if this node is none.
    pub(crate) async fn next(&mut self) -> Result<NodeId, GivenUp> {
        loop {
            let attempts = self.leader.attempts();
            if attempts > 0 {
                self.check_served()?;
            }
            if !self.leader.next_attempt().await {
                let waited_ms = milliseconds(self.began.elapsed());
                return Err(GivenUp::NoLeader { group: self.cell.id, waited_ms });
            }
            if let Some(node) = self.leader.leader().or_else(|| self.cell.another_member(attempts))
            {
                return Ok(node);
            }
        }
    }

    /// Whether this node still serves the group.
    pub(crate) fn check_served(&self) -> Result<(), GivenUp> {
        if self.cell.is_destroyed() {
            return Err(GivenUp::NotHosted { group: self.cell.id });
        }
        self.shared.inbox.closed().map_or(Ok(()), |reason| Err(GivenUp::Stopped { reason }))
    }
}

/// The error of each kind of request has the same three variants.
macro_rules! from_given_up {
    ($($error:ty),*) => {$(
        impl From<GivenUp> for $error {
            fn from(why: GivenUp) -> Self {
                match why {
                    GivenUp::NoLeader { group, waited_ms } => Self::NoLeader { group, waited_ms },
                    GivenUp::NotHosted { group } => Self::NotHosted { group },
                    GivenUp::Stopped { reason } => Self::Stopped { reason },
                }
            }
        }
    )*};
}

from_given_up!(ProposeError, ReadError, ChangeError);
