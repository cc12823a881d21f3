//! The leader's side of a transfer.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use onefold_raft::SnapshotOutcome;
use onefold_replica_core::consensus::Report;
use onefold_table::TableError;
use onefold_transport::{CallError, Class, RemoteCode};
use onefold_types::{GroupId, NodeId};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::VIEW_KEPT_FOR;
use crate::HostError;
use crate::shared::Shared;
use crate::shared::cell::GroupCell;
use crate::state::{Export, Piece, Position};
use crate::wire::{
    SnapshotBegin, SnapshotBeginRequest, SnapshotBegun, SnapshotPiece, SnapshotPieceRequest,
};

/// How long one call may take: the follower writes a piece, or syncs its table.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause before another attempt with the same view.
const PAUSE: Duration = Duration::from_millis(200);
/// Pause after a failed transfer, so that a follower that refuses is not asked all the time.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(1);

/// Pieces on their way to a distant follower. Half of the calls of a connection stay free for other data.
const PIECES_IN_FLIGHT_MAX: usize = 16;
/// From this round trip on, a link stands idle while an acknowledgement is awaited.
const DISTANT: Duration = Duration::from_millis(2);

/// Why a snapshot did not get there.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Host(#[from] HostError),
    #[error("the reading task failed: {0}")]
    Task(#[from] tokio::task::JoinError),
    #[error("the follower has pieces that were not sent to it")]
    UnknownPosition,
    #[error("this node no longer leads the group")]
    NotLeader,
}

impl From<TableError> for SendError {
    fn from(error: TableError) -> Self {
        Self::Host(error.into())
    }
}

impl SendError {
    /// Whether another attempt with the same view may get further.
    fn may_resume(&self) -> bool {
        match self {
            Self::Call(error) => error.remote_code().is_none_or(|code| {
                matches!(
                    code,
                    RemoteCode::Corrupt
                        | RemoteCode::Overloaded
                        | RemoteCode::NotFound
                        | RemoteCode::Unavailable
                )
            }),
            Self::Host(_) | Self::Task(_) | Self::UnknownPosition | Self::NotLeader => false,
        }
    }
}

/// One state on its way to one follower.
struct Sending<'a> {
    shared: &'a Shared,
    cell: &'a GroupCell,
    to: NodeId,
    export: Export,
    /// Names the export.
    transfer: u64,
    /// After the last piece that was acknowledged.
    acknowledged: Position,
    /// After each piece that was sent behind it.
    sent: VecDeque<Position>,
    /// How many those may be.
    window: usize,
    /// When a piece was last acknowledged.
    progressed: Instant,
}

/// Sends the present state of a group to a follower, and reports how that went.
pub(crate) async fn send(
    shared: Arc<Shared>,
    cell: Arc<GroupCell>,
    to: NodeId,
    permits: Arc<Semaphore>,
) {
    let group = cell.id;
    match deliver(&shared, &cell, to, &permits).await {
        Some(Ok(outcome)) => shared.inbox.report(Report::SnapshotSent(group, to, outcome)),
        Some(Err(error)) => shared.fail(error),
        None => {}
    }
}

/// Tries until the follower has everything, or takes nothing for too long; `None` when the host
/// stops.
async fn deliver(
    shared: &Shared,
    cell: &GroupCell,
    to: NodeId,
    permits: &Semaphore,
) -> Option<Result<SnapshotOutcome, HostError>> {
    let group = cell.id;
    let mut sending: Option<Sending<'_>> = None;
    loop {
        // Not held between attempts: a follower that is gone must not keep others from theirs.
        let permit = permits.acquire().await.ok()?;
        if shared.inbox.closed().is_some() {
            return None;
        }
        let under_way = match &mut sending {
            Some(sending) => sending,
            // Not before there is a permit: the state is to be new.
            None => match cell.generations.export() {
                Ok(export) => sending.insert(Sending::new(shared, cell, to, export)),
                Err(error) => return Some(Err(error.into())),
            },
        };
        let mark = under_way.export.mark().clone();
        let Err(error) = under_way.attempt().await else {
            shared.transfers.counts.delivered.increment();
            tracing::info!(%group, %to, index = %mark.index, "delivered a snapshot");
            return Some(Ok(SnapshotOutcome::Delivered(mark)));
        };
        drop(permit);
        if shared.inbox.closed().is_some() {
            return None;
        }
        shared.transfers.counts.interrupted.increment();
        // A thin link may be too slow for a whole window in the time of one call.
        if matches!(error, SendError::Call(CallError::TimedOut { .. })) {
            under_way.window = under_way.window.div_ceil(4);
        }
        match error {
            SendError::Host(error) => return Some(Err(error)),
            // A follower up to 0.4.0 refuses a piece that has overtaken another one.
            SendError::Call(error)
                if error.remote_code() == Some(RemoteCode::Conflict) && under_way.window > 1 =>
            {
                under_way.window = 1;
                tokio::time::sleep(PAUSE).await;
            }
            error if error.may_resume() && under_way.progressed.elapsed() < VIEW_KEPT_FOR => {
                tracing::debug!(%group, %to, %error, "a snapshot was interrupted; going on soon");
                tokio::time::sleep(PAUSE).await;
            }
            error => {
                // Lets go of the view.
                drop(sending);
                tracing::warn!(%group, %to, %error, "could not deliver a snapshot");
                tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
                return Some(Ok(SnapshotOutcome::Failed));
            }
        }
    }
}

impl<'a> Sending<'a> {
    fn new(shared: &'a Shared, cell: &'a GroupCell, to: NodeId, export: Export) -> Self {
        Self {
            shared,
            cell,
            to,
            export,
            transfer: random(),
            acknowledged: Position::default(),
            sent: VecDeque::new(),
            window: if shared.peers.distance(to) < DISTANT { 1 } else { PIECES_IN_FLIGHT_MAX },
            progressed: Instant::now(),
        }
    }

    /// Sends what the follower does not have yet.
    async fn attempt(&mut self) -> Result<(), SendError> {
        let mark = self.export.mark().clone();
        let begin = SnapshotBeginRequest { group: self.cell.id, mark, transfer: self.transfer };
        let begun = self.shared.peers.call::<SnapshotBegin>(
            self.to,
            Class::Bulk,
            &begin,
            Bytes::new(),
            CALL_TIMEOUT,
        );
        let SnapshotBegun::Send(position) = begun.await?.0 else { return Ok(()) };
        self.accept(position)?;
        let sender = PieceSender {
            shared: self.shared,
            group: self.cell.id,
            to: self.to,
            transfer: self.transfer,
        };
        let mut calls = FuturesOrdered::new();
        let mut next = Some(self.acknowledged.clone());
        loop {
            let is_closed = self.shared.inbox.closed().is_some();
            if is_closed || !self.cell.leadership.borrow().is_self {
                return Err(SendError::NotLeader);
            }
            while calls.len() < self.window
                && let Some(at) = next.take()
            {
                let (piece, after) = self.read(at).await?;
                next = piece.end.is_none().then(|| after.clone());
                if self.sent.back().is_none_or(|last| last.pieces < after.pieces) {
                    self.sent.push_back(after.clone());
                }
                calls.push_back(sender.send(piece, after));
            }
            let Some(acknowledged) = calls.next().await else { return Ok(()) };
            self.acknowledge(acknowledged?);
            self.progressed = Instant::now();
        }
    }

    /// Goes on where the follower is. It may have lost pieces that were not durable, and may have
    /// some whose acknowledgements were lost, but none that was never sent.
    fn accept(&mut self, position: Position) -> Result<(), SendError> {
        let is_earlier = position.pieces < self.acknowledged.pieces;
        if is_earlier {
            self.sent.clear();
        } else if position != self.acknowledged && !self.sent.contains(&position) {
            return Err(SendError::UnknownPosition);
        }
        self.acknowledge(position);
        Ok(())
    }

    fn acknowledge(&mut self, position: Position) {
        self.sent.retain(|sent| sent.pieces > position.pieces);
        self.acknowledged = position;
    }

    async fn read(&self, at: Position) -> Result<(Piece, Position), SendError> {
        let export = self.export.clone();
        let bytes_max = self.shared.config.limits.snapshot_chunk_bytes;
        let read = tokio::task::spawn_blocking(move || export.piece(&at, bytes_max));
        Ok(read.await??)
    }
}

/// Sends the pieces of one transfer, several at once.
#[derive(Clone, Copy)]
struct PieceSender<'a> {
    shared: &'a Shared,
    group: GroupId,
    to: NodeId,
    transfer: u64,
}

impl PieceSender<'_> {
    /// Answers the position `after` the piece, once the follower is there.
    async fn send(self, piece: Piece, after: Position) -> Result<Position, SendError> {
        let Self { shared, group, to, transfer } = self;
        let Piece { number, crc32c, end, body } = piece;
        let bytes = body.len();
        let request = SnapshotPieceRequest { group, transfer, number, crc32c, end };
        shared.peers.call::<SnapshotPiece>(to, Class::Bulk, &request, body, CALL_TIMEOUT).await?;
        shared.transfers.counts.pieces_sent.increment();
        shared.transfers.counts.bytes_sent.add(bytes);
        Ok(after)
    }
}

/// A number that no other export is likely to have.
fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0_u8)
}
