//! Work that a group's leader has done in the background, a bounded step at a time.

use core::time::Duration;

use onefold_types::{ClusterTime, Timestamp};

use super::redate::Dated;
use super::{COMMAND_CHUNKS_MAX, Command, GroupCommand, Query};
use crate::api::FilesError;

/// What one command does at most.
const STEP: u32 = COMMAND_CHUNKS_MAX as u32;

/// What is dated before this has certainly had its grace. Without a grace, the time does not matter.
pub(super) fn grace_began_before(now: ClusterTime, grace_ms: u64) -> Timestamp {
    if grace_ms == 0 { now.latest() } else { Timestamp(now.earliest().0.saturating_sub(grace_ms)) }
}

/// Unused chunks go by the time that dates them. Their grace only spares readers and writers an error, which is no
/// reason to keep a full cluster waiting for as long as its clocks are in doubt.
pub(super) fn unused_before(now: ClusterTime, grace_ms: u64) -> Timestamp {
    Timestamp(now.latest().0.saturating_sub(grace_ms))
}

/// A kind of such work. Each leaves work for those after it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Chore {
    /// Gives up what was removed longer ago than this.
    Purge(Duration),
    Sweep,
    Reclaim,
    Merge,
    /// Forgets chunks that nothing has referred to for so long.
    Collect(Duration),
}

impl Chore {
    /// All that are repeated while they answer [`Reply::Progress`](super::Reply::Progress).
    pub(crate) fn on_rows(undelete_grace: Duration) -> [Self; 4] {
        [Self::Purge(undelete_grace), Self::Sweep, Self::Reclaim, Self::Merge]
    }

    /// Its next step, if there is anything to do: a group in which nothing happens gets no commands.
    pub(crate) fn step(
        self,
        query: &Query<'_>,
        now: ClusterTime,
    ) -> Result<Option<Command>, FilesError> {
        let grace_ms = match self {
            Self::Purge(grace) | Self::Collect(grace) => {
                u64::try_from(grace.as_millis()).unwrap_or(u64::MAX)
            }
            _ => 0,
        };
        let limit = STEP;
        let has_misdated =
            |rows: Dated| rows.in_future(query.0, now, 1).map(|keys| !keys.is_empty());
        let (is_due, command) = match self {
            Self::Purge(_) => (
                query.has_removed(grace_began_before(now, grace_ms))?
                    || has_misdated(Dated::Removed)?,
                Command::Purge { grace_ms, limit },
            ),
            Self::Sweep => (query.has_discarded()?, GroupCommand::Sweep { limit }.into()),
            Self::Reclaim => (query.has_ownerless()?, Command::Reclaim { limit }),
            Self::Merge => (query.has_merges()?, Command::Merge { limit }),
            Self::Collect(_) => (
                query.has_garbage(unused_before(now, grace_ms))? || has_misdated(Dated::Garbage)?,
                Command::Collect { grace_ms, limit },
            ),
        };
        Ok(is_due.then_some(command))
    }
}
