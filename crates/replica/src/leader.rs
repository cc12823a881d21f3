//! The leader, wherever it is: whom to ask next, when, and for how long.

use std::time::Duration;

use onefold_types::{GroupId, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::cell::GroupCell;
use crate::shared::Shared;
use crate::wire::milliseconds;
use crate::{ChangeError, Leadership, ProposeError, ReadError};

/// Pause before another attempt when there is no news; doubled up to the longest.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(5);
pub(crate) const PAUSE_MAX: Duration = Duration::from_millis(100);

/// One request's search for the leader of a group.
pub(crate) struct Search<'a> {
    shared: &'a Shared,
    cell: &'a GroupCell,
    leadership: watch::Receiver<Leadership>,
    began: Instant,
    until: Instant,
    pause: Duration,
    attempts: usize,
    /// Who was asked last, and who was known to lead then.
    asked: Option<NodeId>,
    known: Option<NodeId>,
    /// Whom that one named instead.
    hint: Option<NodeId>,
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
        let leadership = cell.leadership.subscribe();
        let (asked, known, hint) = (None, None, None);
        Self {
            shared,
            cell,
            leadership,
            began,
            until,
            pause: PAUSE_MIN,
            attempts: 0,
            asked,
            known,
            hint,
        }
    }

    /// Whom to ask: who was named, who is known to lead, or each member in turn if this node is none.
    /// Only the first attempt and one that follows a hint come without a pause.
    pub(crate) async fn next(&mut self) -> Result<NodeId, GivenUp> {
        if self.attempts > 0 {
            self.wait().await?;
        }
        loop {
            self.known = self.leadership.borrow_and_update().leader;
            let leader = self.hint.take().or(self.known);
            self.asked = leader.or_else(|| self.cell.another_member(self.attempts));
            if let Some(asked) = self.asked {
                self.attempts += 1;
                return Ok(asked);
            }
            self.wait().await?;
        }
    }

    /// Who was asked does not lead, and may know who does.
    pub(crate) fn redirect(&mut self, to: Option<NodeId>) {
        self.hint = to.filter(|_| to != self.asked && to != self.known);
    }

    /// Returns when another node leads than the one that was asked.
    pub(crate) async fn replaced(&mut self) {
        let is_other = |now: &Leadership| now.leader.is_some() && now.leader != self.asked;
        // The sender is in the cell.
        let _ = self.leadership.wait_for(is_other).await;
    }

    /// Whether this node still serves the group.
    pub(crate) fn check_served(&self) -> Result<(), GivenUp> {
        if self.cell.is_destroyed() {
            return Err(GivenUp::NotHosted { group: self.cell.id });
        }
        self.shared.inbox.closed().map_or(Ok(()), |reason| Err(GivenUp::Stopped { reason }))
    }

    async fn wait(&mut self) -> Result<(), GivenUp> {
        self.check_served()?;
        if self.hint.is_none() {
            let wake = (Instant::now() + self.pause).min(self.until);
            // Woken by news of the leader, or to look again.
            let _ = timeout_at(wake, self.leadership.changed()).await;
            self.pause = (2 * self.pause).min(PAUSE_MAX);
        }
        if Instant::now() >= self.until {
            let waited_ms = milliseconds(self.began.elapsed());
            return Err(GivenUp::NoLeader { group: self.cell.id, waited_ms });
        }
        Ok(())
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
