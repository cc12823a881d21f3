//! The follower's side of a transfer.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_replica_core::spool::Spool;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::GroupId;
use onefold_worker::{boxed, try_blocking};
use tokio::task::JoinError;

use super::GIVEN_UP_AFTER;
use crate::HostError;
use crate::shared::cell::GroupCell;
use crate::shared::transfers::Transfer;
use crate::shared::{Shared, lock};
use crate::state::{Piece, PieceError};
use crate::wire::{
    SnapshotBegin, SnapshotBeginRequest, SnapshotBegun, SnapshotPiece, SnapshotPieceRequest,
};

/// A transfer without a piece for this long is given up when another one needs its place.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// How long a piece waits for the next one of those before it to be written.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// Time between two looks for transfers that nobody goes on with.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// Takes up the transfers that the end of the last process interrupted, if they can go on, and
/// removes all else that transfers have left. From now on, those that nobody goes on with are given
/// up in time.
///
/// # Errors
/// When the table can't be read.
pub(crate) fn resume(shared: &Arc<Shared>) -> Result<(), HostError> {
    let mut by_group = lock(&shared.transfers.by_group);
    for cell in shared.groups.all() {
        let group = cell.id;
        let applied = *cell.applied.borrow();
        let has_room = by_group.len() < shared.config.limits.snapshots_received_max;
        let kept = cell.generations.interrupted()?;
        let kept = kept.filter(|staging| has_room && staging.mark().index > applied);
        let kept = kept.map(|staging| Arc::new(Transfer::new(staging)));
        let current = cell.generations.current();
        for generation in cell.generations.all()? {
            let is_kept = kept.as_ref().is_some_and(|kept| kept.generation == generation);
            if generation != current && !is_kept {
                shared.maintenance.wipe(group, generation);
            }
        }
        if let Some(last) = Spool(cell.generations.space()).last()? {
            shared.maintenance.trim_spool(group, last);
        }
        by_group.extend(kept.map(|kept| (group, kept)));
    }
    shared.runtime.spawn(boxed(sweep(Arc::downgrade(shared))));
    Ok(())
}

/// Gives up transfers that nobody goes on with, until the host is gone.
async fn sweep(shared: Weak<Shared>) {
    loop {
        tokio::time::sleep(SWEEP_EVERY).await;
        let Some(shared) = shared.upgrade() else { return };
        if shared.inbox.closed().is_some() {
            return;
        }
        let swept = tokio::task::spawn_blocking(move || {
            give_up_idle(&shared, &mut lock(&shared.transfers.by_group), GIVEN_UP_AFTER);
        });
        // Fails only when the runtime itself shuts down.
        let _ = swept.await;
    }
}

/// Enters the handlers of both calls.
pub(crate) fn register(shared: &Arc<Shared>, router: &mut Router) {
    let host = shared.clone();
    router.node_call::<SnapshotBegin, _, _>(move |_, request, _| {
        let shared = host.clone();
        async move {
            let begun = try_blocking(unfinished, move || begin(&shared, request)).await?;
            Ok((begun, Bytes::new()))
        }
    });
    let host = shared.clone();
    router.node_call::<SnapshotPiece, _, _>(move |_, request, body| {
        let shared = host.clone();
        async move {
            check_room(&shared)?;
            await_turn(&shared, &request).await;
            try_blocking(unfinished, move || piece(&shared, request, body)).await?;
            Ok(((), Bytes::new()))
        }
    });
}

/// Waits for the pieces before this one, as long as they keep coming. It is refused if they do not.
async fn await_turn(shared: &Shared, request: &SnapshotPieceRequest) {
    let Some(transfer) = shared.transfers.find(request.group, request.transfer) else { return };
    let mut pieces = transfer.pieces.subscribe();
    while *pieces.borrow_and_update() < request.number {
        if tokio::time::timeout(TURN_TIMEOUT, pieces.changed()).await.is_err() {
            return;
        }
    }
}

/// A snapshot lies beside the state that it replaces, and would take the room that the node's other groups need.
fn check_room(shared: &Shared) -> Result<(), RemoteError> {
    let node = shared.config.node;
    if shared.full_nodes.read().contains(&node) {
        let message = format!("the data directory of node {node} is full");
        return Err(RemoteError::new(RemoteCode::Exhausted, message));
    }
    Ok(())
}

fn unfinished(error: JoinError) -> RemoteError {
    RemoteError::new(RemoteCode::Internal, error.to_string())
}

fn begin(shared: &Shared, request: SnapshotBeginRequest) -> Result<SnapshotBegun, RemoteError> {
    let SnapshotBeginRequest { group, mark, transfer } = request;
    check_room(shared)?;
    let cell = hosted(shared, group)?;
    if mark.index <= *cell.applied.borrow() {
        let message = format!("group {group} is at {} already", *cell.applied.borrow());
        return Err(RemoteError::new(RemoteCode::Conflict, message));
    }
    let mut by_group = lock(&shared.transfers.by_group);
    if cell.is_destroyed() {
        // Since it was looked up: nothing more is written to its space.
        return Err(missing(group));
    }
    if let Some(before) = by_group.get(&group).cloned() {
        let mut received = lock(&before.received);
        if before.mark == mark && received.staging.staged().is_some() {
            return Ok(SnapshotBegun::Staged);
        }
        if before.id == transfer && before.mark == mark {
            received.last_piece_at = Instant::now();
            let position = received.staging.position().clone();
            if position.pieces > 0 {
                shared.transfers.counts.resumed.increment();
                tracing::info!(%group, pieces = position.pieces, "goes on receiving a snapshot");
            }
            return Ok(SnapshotBegun::Send(position));
        }
        drop(received);
        by_group.remove(&group);
        give_up(shared, group, &before);
    }
    make_room(shared, &mut by_group)?;
    tracing::info!(%group, index = %mark.index, "receiving a snapshot");
    let _root = lock(&cell.root);
    let staging =
        cell.generations.stage(mark, transfer).map_err(|error| failed(shared, error.into()))?;
    let position = staging.position().clone();
    by_group.insert(group, Arc::new(Transfer::new(staging)));
    Ok(SnapshotBegun::Send(position))
}

/// Gives up stalled transfers when there are as many as may be.
fn make_room(
    shared: &Shared,
    by_group: &mut BTreeMap<GroupId, Arc<Transfer>>,
) -> Result<(), RemoteError> {
    let received_max = shared.config.limits.snapshots_received_max;
    if by_group.len() >= received_max {
        give_up_idle(shared, by_group, STALLED_AFTER);
    }
    if by_group.len() < received_max {
        return Ok(());
    }
    let message = "this node receives as many snapshots as it may; try again later";
    Err(RemoteError::new(RemoteCode::Overloaded, message))
}

fn give_up_idle(shared: &Shared, by_group: &mut BTreeMap<GroupId, Arc<Transfer>>, after: Duration) {
    by_group.retain(|&group, transfer| {
        let is_idle = transfer.is_idle_for(after);
        if is_idle {
            tracing::info!(%group, "gave up a snapshot that nobody goes on sending");
            give_up(shared, group, transfer);
        }
        !is_idle
    });
}

fn give_up(shared: &Shared, group: GroupId, transfer: &Transfer) {
    lock(&transfer.received).is_over = true;
    shared.transfers.counts.given_up.increment();
    shared.maintenance.wipe(group, transfer.generation);
}

fn piece(shared: &Shared, request: SnapshotPieceRequest, body: Bytes) -> Result<(), RemoteError> {
    let SnapshotPieceRequest { group, transfer: id, number, crc32c, end } = request;
    hosted(shared, group)?;
    let gone = || RemoteError::new(RemoteCode::NotFound, "the transfer was given up; begin again");
    let transfer = shared.transfers.find(group, id).ok_or_else(gone)?;
    let mut received = lock(&transfer.received);
    if received.is_over {
        return Err(gone());
    }
    let before = received.staging.position().clone();
    let error = match received.staging.piece(&Piece { number, crc32c, end, body }) {
        Ok(()) => {
            let total = received.staging.position().total;
            received.last_piece_at = Instant::now();
            transfer.pieces.send_replace(received.staging.position().pieces);
            let counts = &shared.transfers.counts;
            counts
                .pieces_received
                .add((received.staging.position().pieces - before.pieces) as usize);
            counts.bytes_received.add((total.bytes - before.total.bytes) as usize);
            return Ok(());
        }
        Err(PieceError::Host(error)) => return Err(failed(shared, error.into())),
        Err(error) => error,
    };
    drop(received);
    shared.transfers.counts.pieces_refused.increment();
    tracing::warn!(%group, %error, "refused a piece of a snapshot");
    let code = match error {
        PieceError::OutOfOrder { .. } => RemoteCode::Conflict,
        PieceError::Damaged { .. } => RemoteCode::Corrupt,
        // Sent again it would be the same.
        _ => {
            let mut by_group = lock(&shared.transfers.by_group);
            if by_group.get(&group).is_some_and(|now| now.id == id) {
                by_group.remove(&group);
                give_up(shared, group, &transfer);
            }
            RemoteCode::Invalid
        }
    };
    Err(RemoteError::new(code, error.to_string()))
}

fn hosted(shared: &Shared, group: GroupId) -> Result<Arc<GroupCell>, RemoteError> {
    shared.group(group).ok_or_else(|| missing(group))
}

fn missing(group: GroupId) -> RemoteError {
    RemoteError::new(RemoteCode::NotFound, format!("group {group} is not on this node"))
}

/// A table that fails stops the host.
fn failed(shared: &Shared, error: HostError) -> RemoteError {
    let message = error.to_string();
    shared.fail(error);
    RemoteError::new(RemoteCode::Unavailable, message)
}
