//! The maintenance thread: slow work that no request waits for.
//!
//! It makes the table durable, so that the log can be compacted, and removes generations of a
//! group's state that no longer count, and what is left of destroyed groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_replica_core::consensus::Report;

use crate::HostError;
use crate::shared::Shared;
use crate::shared::maintenance::Job;
use crate::state::presence;

/// Keys that one batch removes.
const WIPE_STEP_KEYS: usize = 1024;

/// Does maintenance until the host closes.
///
/// # Errors
/// When the table fails.
pub(crate) fn run(shared: &Arc<Shared>) -> Result<(), HostError> {
    while let Some(job) = shared.maintenance.next() {
        match job {
            Job::Sync => {
                // Read first: what is applied after this moment may not be in the sync.
                let cells = shared.groups.all().into_iter();
                let applied: BTreeMap<_, _> =
                    cells.map(|cell| (cell.id, *cell.applied.borrow())).collect();
                shared.table.sync()?;
                shared.inbox.report(Report::TableSynced(applied));
            }
            Job::Wipe(group, generation) => {
                let Some(cell) = shared.group(group) else { continue };
                while !shared.maintenance.is_closed()
                    && cell.generations.wipe(generation, WIPE_STEP_KEYS)?
                {}
            }
            Job::Reclaim(group) => {
                while !shared.maintenance.is_closed()
                    && presence::reclaim(&shared.table, group, WIPE_STEP_KEYS)?
                {}
            }
        }
    }
    Ok(())
}
