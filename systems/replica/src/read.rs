//! Reads of a state that is fresh enough.

use std::sync::Arc;
use std::time::Duration;

use onefold_table::SpaceView;
use onefold_types::LogIndex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::forward::proposals::{Awaited, submit};
use crate::forward::reads::forward;
use crate::leader::Search;
use crate::shared::cell::GroupCell;
use crate::shared::inbox::Inbox;
use crate::shared::{Shared, Unanswered};
use crate::{Consistency, ReadError, clock};

/// Time between two looks at a state that is being rebuilt.
const PAUSE: Duration = Duration::from_millis(20);

/// A view as fresh as asked for.
///
/// # Errors
/// See [`ReadError`].
pub(crate) async fn read(
    shared: &Arc<Shared>,
    cell: &Arc<GroupCell>,
    consistency: Consistency,
    deadline: Duration,
) -> Result<SpaceView, ReadError> {
    let until = Instant::now() + deadline;
    if let Some(reason) = shared.inbox.closed() {
        return Err(ReadError::Stopped { reason });
    }
    if cell.is_removed() || cell.is_destroyed() {
        // It hears of nothing any more.
        return Err(ReadError::NotHosted { group: cell.id });
    }
    loop {
        let losses = await_intact_state(cell, until).await?;
        let is_fresh_enough = match consistency {
            Consistency::Local => true,
            // What a confirmed read saw was all there was when it began.
            Consistency::BoundedStale(lag_max) => cell.confirmed().is_some_and(|(at, index)| {
                let age = clock::monotonic_micros().saturating_sub(at);
                Duration::from_micros(age) < lag_max && *cell.applied.borrow() >= index
            }),
            Consistency::Linearizable => false,
        };
        if !is_fresh_enough {
            linearize(shared, cell, until).await?;
        }
        let view = cell.view();
        // A state that was lost meanwhile may be what the view shows, or lack what it should show.
        if cell.published.losses() == Some(losses) {
            return Ok(view);
        }
    }
}

/// Waits while this replica has lost its state. Answers how often that happened so far.
async fn await_intact_state(cell: &GroupCell, until: Instant) -> Result<u64, ReadError> {
    loop {
        if let Some(losses) = cell.published.losses() {
            return Ok(losses);
        }
        if Instant::now() >= until {
            return Err(ReadError::StateLost { group: cell.id });
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits until this replica has applied all that was committed when it was asked.
async fn linearize(
    shared: &Arc<Shared>,
    cell: &Arc<GroupCell>,
    until: Instant,
) -> Result<(), ReadError> {
    let mut search = Search::new(shared, cell, Instant::now(), until);
    loop {
        let leader = search.next().await?;
        let attempt_began = clock::monotonic_micros();
        let confirmed = if leader == cell.node {
            confirm_here(shared, cell, until).await
        } else {
            confirm_there(shared, cell, until).await
        };
        match confirmed {
            Ok(index) => {
                applied(cell, index, until).await?;
                cell.confirm(attempt_began, index);
                return Ok(());
            }
            Err(ReadError::NotLeader { .. } | ReadError::NoLeader { .. }) => {}
            Err(error) => return Err(error),
        }
    }
}

/// What is committed, confirmed by this node as the leader (Raft dissertation, section 6.4).
///
/// # Errors
/// See [`ReadError`]; [`ReadError::NotLeader`] when another node must be asked.
pub(crate) async fn confirm_here(
    shared: &Shared,
    cell: &GroupCell,
    until: Instant,
) -> Result<LogIndex, ReadError> {
    if let Some(index) = cell.published.committed_under_lease(clock::monotonic_micros()) {
        cell.published.counters.reads_total.increment();
        return Ok(index);
    }
    let (reply, answer) = oneshot::channel();
    let put = |inbox: &Inbox| inbox.read(cell.id, reply);
    if shared.confirming.get() == 0 { submit(shared, 0, put) } else { put(&shared.inbox) }?;
    let _awaited = Awaited::new(&shared.confirming);
    answered(shared, cell, answer, until).await
}

async fn confirm_there(
    shared: &Arc<Shared>,
    cell: &Arc<GroupCell>,
    until: Instant,
) -> Result<LogIndex, ReadError> {
    let (reply, answer) = oneshot::channel();
    forward(shared, cell, reply)?;
    answered(shared, cell, answer, until).await
}

async fn answered(
    shared: &Shared,
    cell: &GroupCell,
    answer: oneshot::Receiver<Result<LogIndex, ReadError>>,
    until: Instant,
) -> Result<LogIndex, ReadError> {
    let group = cell.id;
    match shared.answer(answer, until).await {
        Ok(answer) => answer,
        Err(Unanswered::Stopped { reason }) => Err(ReadError::Stopped { reason }),
        Err(Unanswered::Late) => Err(ReadError::NotLeader { group, leader: None }),
    }
}

/// Waits until this replica has applied an index.
async fn applied(cell: &GroupCell, wanted: LogIndex, until: Instant) -> Result<(), ReadError> {
    if timeout_at(until, cell.reach(wanted)).await.is_ok() {
        return Ok(());
    }
    let applied = *cell.applied.borrow();
    Err(ReadError::Behind { group: cell.id, applied, wanted })
}
