//! Groups that come to a running host, and groups that go.
//!
//! A group exists on a node once its root is durable in the table, and has ceased to exist once its
//! tombstone is; everything else follows from these two records, before a crash or after it. What
//! a destroyed group had in log and table is removed in its own time. The tombstone stays: whoever
//! voted in a group and forgot it must never vote in it again.

use std::sync::Arc;

use onefold_types::GroupId;
use tokio::sync::oneshot;

use crate::shared::cell::GroupCell;
use crate::shared::inbox::Event;
use crate::shared::{Shared, lock};
use crate::start::restore;
use crate::state::presence;
use crate::{GroupError, GroupSpec, HostError};

/// Creates a group, and returns when the host takes part in it. Waits for the disk.
///
/// # Errors
/// See [`GroupError`].
pub(crate) fn create(shared: &Arc<Shared>, spec: GroupSpec) -> Result<Arc<GroupCell>, GroupError> {
    let _one_at_a_time = lock(&shared.lifecycle);
    let group = spec.id;
    check_running(shared)?;
    if shared.groups.is_destroyed(group) {
        return Err(GroupError::Destroyed { group });
    }
    if shared.groups.get(group).is_some() {
        return Err(GroupError::Exists { group });
    }
    let groups_max = shared.config.limits.groups_max;
    if shared.groups.count() >= groups_max {
        return Err(GroupError::Full { group, groups_max });
    }
    // What was formed and is now told to others must not be formed differently after a crash.
    let restored = restore(&shared.config, &shared.table, spec, None)
        .and_then(|restored| Ok(shared.table.sync().map(|()| restored)?));
    let restored = restored.map_err(|error| failed(shared, error))?;
    let cell = restored.seat.handle.clone();
    shared.groups.host(cell.clone());
    let (taken, is_taken) = oneshot::channel();
    shared.inbox.report(Event::GroupCreated { restored: Box::new(restored), taken });
    match is_taken.blocking_recv() {
        Ok(()) => Ok(cell),
        Err(_) => Err(stopped(shared)),
    }
}

/// Destroys a group, and returns when that is durable and the host takes no more part in it. Says
/// whether the group was here. Waits for the disk.
///
/// # Errors
/// See [`GroupError`].
pub(crate) fn destroy(shared: &Arc<Shared>, group: GroupId) -> Result<bool, GroupError> {
    let _one_at_a_time = lock(&shared.lifecycle);
    check_running(shared)?;
    let Some(cell) = shared.groups.get(group) else { return Ok(false) };
    presence::write_tombstone(&shared.table, group)
        .map_err(|error| failed(shared, error.into()))?;
    shared.groups.destroy(group);
    cell.set_destroyed();
    shared.transfers.forget(group);
    let (gone, is_gone) = oneshot::channel();
    shared.inbox.report(Event::GroupDestroyed { group, gone });
    match is_gone.blocking_recv() {
        Ok(()) => Ok(true),
        Err(_) => Err(stopped(shared)),
    }
}

fn check_running(shared: &Shared) -> Result<(), GroupError> {
    match shared.inbox.closed() {
        Some(reason) => Err(GroupError::Stopped { reason }),
        None => Ok(()),
    }
}

fn stopped(shared: &Shared) -> GroupError {
    GroupError::Stopped { reason: shared.inbox.closed().unwrap_or_default() }
}

/// A table that fails stops the host.
fn failed(shared: &Shared, error: HostError) -> GroupError {
    let reason = error.to_string();
    shared.fail(error);
    GroupError::Stopped { reason }
}
