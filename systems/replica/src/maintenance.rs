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
use crate::state::{Wipe, presence};

/// Keys that one batch removes.
const WIPE_STEP_KEYS: usize = 1024;

/// Does maintenance until the host closes.
///
/// # Errors
/// When the table fails.
pub(crate) fn run(shared: &Arc<Shared>) -> Result<(), HostError> {
    while let Some(job) = shared.maintenance.next() {
        match job {
            Job::Sync => sync(shared)?,
            Job::Wipe(group, generation) => {
                let Some(cell) = shared.group(group) else { continue };
                remove(shared, cell.generations.wipe(generation))?;
            }
            Job::Reclaim(group) => remove(shared, presence::reclaim(&shared.table, group))?,
        }
    }
    Ok(())
}

fn sync(shared: &Shared) -> Result<(), HostError> {
    // Read first: what is applied after this moment may not be in the sync.
    let cells = shared.groups.all().into_iter();
    let applied: BTreeMap<_, _> = cells.map(|cell| (cell.id, *cell.applied.borrow())).collect();
    shared.table.sync()?;
    shared.inbox.report(Report::TableSynced(applied));
    Ok(())
}

/// Removing a large state takes minutes. Without syncs meanwhile no log could be compacted, and the node would soon
/// refuse the writes of all its groups.
fn remove(shared: &Shared, mut wipe: Wipe) -> Result<(), HostError> {
    while !shared.maintenance.is_closed() && wipe.step(WIPE_STEP_KEYS)? {
        if shared.maintenance.take_sync() {
            sync(shared)?;
        }
    }
    Ok(())
}
