//! Makes what is left of a group's log one that goes on from the state in the table.

use std::sync::Arc;

use onefold_log::{GroupState, HardState, SnapshotMark};
use onefold_table::Table;
use onefold_types::LogIndex;

use crate::start::open_state;
use crate::state::encode;
use crate::{GroupSpec, HostError};

/// Closes the gaps in `logged`, and counts the entries that this is known to cost. The table stands in for entries that
/// it has applied. At any later gap the log ends, since a command means something else without those before it.
///
/// # Errors
/// When the table fails.
pub fn fit_to_table(
    table: &Arc<dyn Table>,
    spec: GroupSpec,
    logged: &mut GroupState,
) -> Result<u64, HostError> {
    let mark = open_state(table, spec)?.mark();
    let applied =
        SnapshotMark { index: mark.index, term: mark.term, data: encode(&mark.membership) };
    let stored = logged.hard_state.unwrap_or_default();
    let mut known_end = stored.commit;
    let mut term = stored.term.max(applied.term);
    for entry in &logged.entries {
        known_end = known_end.max(entry.index);
        term = term.max(entry.term);
    }
    if contiguous_end(logged) < applied.index {
        logged.entries.retain(|entry| entry.index > applied.index);
        logged.snapshot = Some(applied);
    }
    let end = contiguous_end(logged);
    logged.entries.retain(|entry| entry.index <= end);
    let vote = stored.vote.filter(|_| term == stored.term);
    logged.hard_state = Some(HardState { term, vote, commit: stored.commit.min(end) });
    Ok(known_end.get().saturating_sub(end.get()))
}

/// The last index that is reached from the snapshot mark without a gap.
fn contiguous_end(logged: &GroupState) -> LogIndex {
    let SnapshotMark { mut index, mut term, .. } = logged.snapshot.clone().unwrap_or_default();
    for entry in &logged.entries {
        if entry.index != index.next() || entry.term < term {
            break;
        }
        index = entry.index;
        term = entry.term;
    }
    index
}
