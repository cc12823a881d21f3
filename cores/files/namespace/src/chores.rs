//! Work that a group's leader has done in the background, a bounded step at a time.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ClusterTime, Timestamp};

use super::redate::Dated;
use super::{COMMAND_CHUNKS_MAX, Command, GroupCommand, Query, keys};

/// What one command does at most.
const STEP: u32 = COMMAND_CHUNKS_MAX as u32;

/// What is dated before this has certainly had its grace. Without a grace, the time does not matter.
pub(super) fn grace_began_before(now: ClusterTime, grace_ms: u64) -> Timestamp {
    if grace_ms == 0 { now.latest() } else { Timestamp(now.earliest().0.saturating_sub(grace_ms)) }
}

/// The rows of up to `limit` unused chunks that have had their grace.
///
/// Each goes by the time that dated it: the steady one, or clocks that are ahead of that. So a jump takes no chunk
/// from a reader or writer, and what becomes unused after it does not wait for the end of a probation.
pub(super) fn due_garbage(
    view: &dyn View,
    now: ClusterTime,
    grace_ms: u64,
    limit: usize,
) -> Result<Vec<Bytes>, TableError> {
    let due_by = |time: Timestamp| Timestamp(time.0.saturating_sub(grace_ms));
    let (start, end) = keys::garbage_until(due_by(now.steady));
    let mut ranges = vec![KeyRange::half_open(start, end)];
    if due_by(now.clocks) > now.steady {
        let (_, start) = keys::garbage_until(Timestamp(now.steady.0 + 1));
        let (_, end) = keys::garbage_until(due_by(now.clocks));
        ranges.push(KeyRange::half_open(start, end));
    }
    let rows = ranges.into_iter().flat_map(|range| view.scan(range, Order::Ascending));
    rows.take(limit).map(|row| row.map(|(key, _)| key)).collect()
}

/// A kind of work that a group's leader has done in the background. Each leaves work for those after it.
#[derive(Clone, Copy, Debug)]
pub enum Chore {
    /// Gives up what was removed longer ago than this.
    Purge(Duration),
    /// Removes the versions of buckets that were given up.
    Sweep,
    /// Removes the rows of what nobody owns any more.
    Reclaim,
    /// Merges the layers of directories that have too many.
    Merge,
    /// Counts the hard links of buckets whose directories or quotas have changed.
    CountLinks,
    /// Tells the journals of the files that dead mounts have left open.
    CloseAbandoned,
    /// Forgets chunks that nothing has referred to for so long.
    Collect(Duration),
    /// The same by clocks that are ahead of the steady time, for a cluster that lacks room.
    CollectEarly(Duration),
}

impl Chore {
    /// All that are repeated while they answer [`Reply::Progress`](super::Reply::Progress).
    pub fn on_rows(undelete_grace: Duration) -> [Self; 6] {
        [
            Self::Purge(undelete_grace),
            Self::Sweep,
            Self::Reclaim,
            Self::Merge,
            Self::CountLinks,
            Self::CloseAbandoned,
        ]
    }

    /// Its next step, if there is anything to do: a group in which nothing happens gets no commands.
    ///
    /// # Errors
    /// When the namespace cannot be read.
    pub fn step(self, query: &Query<'_>, now: ClusterTime) -> Result<Option<Command>, FilesError> {
        let grace_ms = match self {
            Self::Purge(grace) | Self::Collect(grace) | Self::CollectEarly(grace) => {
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
            // Recounts begin only at level 5, so every replica knows the command.
            Self::CountLinks => (!query.recounts()?.is_empty(), Command::CountLinks),
            Self::CloseAbandoned => {
                let mount = query.abandoned_mount(now.earliest())?;
                return Ok(mount.map(|mount| Command::CloseAbandoned {
                    bucket: mount.bucket,
                    mount: mount.id,
                }));
            }
            Self::Collect(_) => (
                !due_garbage(query.0, now, grace_ms, 1)?.is_empty()
                    || has_misdated(Dated::Garbage)?,
                Command::Collect { grace_ms, limit },
            ),
            // Two times differ only from level 4 on, so every replica knows the command.
            Self::CollectEarly(_) => (
                now.is_reversible
                    && now.clocks > now.steady
                    && !due_garbage(query.0, now.clocks.into(), grace_ms, 1)?.is_empty(),
                Command::CollectEarly { grace_ms, limit },
            ),
        };
        Ok(is_due.then_some(command))
    }
}
