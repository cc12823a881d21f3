//! Holding up a group's commands for an instant, so that several groups can be read at one moment.
//!
//! Whoever has paused each of some groups, and then [views](Pause::view) each, has a consistent cut: a
//! command in one of the views was proposed before the last pause began, and what was acknowledged before
//! that is in every view.

use std::sync::Arc;
use std::time::Duration;

use onefold_table::SpaceView;
use tokio::time::Instant;

use crate::shared::Shared;
use crate::shared::cell::GroupCell;
use crate::{Consistency, Leadership, ReadError, read};

/// While it lives, and no longer than it was asked for, the leader takes no commands: they wait.
pub struct Pause {
    shared: Arc<Shared>,
    cell: Arc<GroupCell>,
    leadership: Leadership,
    until: Instant,
}

impl Pause {
    /// Nothing where this node does not lead.
    pub(crate) fn begin(
        shared: &Arc<Shared>,
        cell: &Arc<GroupCell>,
        time_max: Duration,
    ) -> Option<Self> {
        let until = Instant::now() + time_max;
        cell.pauses.begin(until);
        let leadership = *cell.leadership.borrow();
        let pause = Self { shared: shared.clone(), cell: cell.clone(), leadership, until };
        leadership.is_self.then_some(pause)
    }

    /// Ends the pause with a view that has all that was acknowledged before this call, and nothing that was
    /// proposed since the pause began. Nothing if the pause ran out first, or another node led meanwhile.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn view(self) -> Result<Option<SpaceView>, ReadError> {
        let Self { leadership, until, .. } = self;
        let (shared, cell) = (self.shared.clone(), self.cell.clone());
        let left = until.saturating_duration_since(Instant::now());
        let view = read::read(&shared, &cell, Consistency::Linearizable, left).await?;
        let is_in_time = Instant::now() < until;
        drop(self);
        // A successor would not know of the pause.
        read::confirm_here(&shared, &cell, Instant::now() + left).await?;
        Ok((is_in_time && *cell.leadership.borrow() == leadership).then_some(view))
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.cell.pauses.end(self.until);
    }
}
