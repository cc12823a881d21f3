//! Changes of a group's members, driven until they are done.
//!
//! The core takes one change at a time, and a change of voters is two entries (Raft paper, section
//! 6). Asking for what is already so is answered as done. So whoever wants a change asks for it
//! again and again, whichever node leads meanwhile, until the answer is that nothing is left to do:
//! no attempt needs to be remembered, and a lost answer costs nothing.

use std::time::Duration;

use bytes::Bytes;
use onefold_raft::MembershipChange;
use onefold_replica_core::consensus::ChangeStep;
use onefold_transport::{CallError, Class};
use onefold_types::NodeId;
use onefold_types::retry::RetryPolicy;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::ChangeError;
use crate::leader::{GivenUp, Search};
use crate::shared::cell::GroupCell;
use crate::shared::inbox::Event;
use crate::shared::{Shared, Unanswered};
use crate::wire::{self, ChangeMembershipRequest, milliseconds};

/// Changes the members, wherever the leader is.
///
/// # Errors
/// See [`ChangeError`].
pub(crate) async fn via_leader(
    shared: &Shared,
    cell: &GroupCell,
    change: MembershipChange,
    deadline: Duration,
) -> Result<(), ChangeError> {
    check(cell, &change)?;
    let began = Instant::now();
    let until = began + deadline;
    let mut search = Search::new(shared, cell, began, until);
    search.check_served()?;
    // What a leader said tells more than that the time is over.
    let mut last = None;
    loop {
        let leader = search.next().await.map_err(|why| match (why, last.take()) {
            (GivenUp::NoLeader { .. }, Some(last)) => last,
            (why, _) => why.into(),
        })?;
        let outcome = if leader == cell.node {
            as_leader(shared, cell, &change, until).await
        } else {
            forward(shared, cell, &change, leader, until).await
        };
        match outcome {
            Err(ChangeError::NotLeader { leader: hint, .. }) => {
                search.leader.redirect(leader, hint)
            }
            Err(
                error @ (ChangeError::NoLeader { .. }
                | ChangeError::Busy { .. }
                | ChangeError::Unfinished { .. }),
            ) => last = Some(error),
            outcome => return outcome,
        }
    }
}

fn check(cell: &GroupCell, change: &MembershipChange) -> Result<(), ChangeError> {
    let MembershipChange { join, learn, remove } = change;
    let twice = join.intersection(learn).chain(join.intersection(remove));
    match twice.chain(learn.intersection(remove)).next() {
        Some(node) => {
            let reason = format!("node {node} cannot become two things at once");
            Err(ChangeError::Refused { group: cell.id, reason })
        }
        None => Ok(()),
    }
}

/// Changes the members if this node leads the group, and waits until that is committed.
///
/// # Errors
/// See [`ChangeError`]; [`ChangeError::NotLeader`] when another node must be asked.
pub(crate) async fn as_leader(
    shared: &Shared,
    cell: &GroupCell,
    change: &MembershipChange,
    until: Instant,
) -> Result<(), ChangeError> {
    let group = cell.id;
    check(cell, change)?;
    let began = Instant::now();
    let mut is_begun = false;
    let mut backoff = RetryPolicy::ELECTION.backoff();
    loop {
        let step = ask(shared, cell, change, until).await?;
        let wake = (Instant::now() + backoff.next_pause()).min(until);
        match step {
            ChangeStep::Done => return Ok(()),
            ChangeStep::Begun(index) => {
                is_begun = true;
                backoff.reset();
                let _ = timeout_at(wake, cell.reach(index)).await;
            }
            ChangeStep::Busy => tokio::time::sleep_until(wake).await,
        }
        if Instant::now() >= until {
            let waited_ms = milliseconds(began.elapsed());
            return Err(if is_begun {
                ChangeError::Unfinished { group, waited_ms }
            } else {
                ChangeError::Busy { group, waited_ms }
            });
        }
    }
}

async fn ask(
    shared: &Shared,
    cell: &GroupCell,
    change: &MembershipChange,
    until: Instant,
) -> Result<ChangeStep, ChangeError> {
    let (reply, answer) = oneshot::channel();
    let group = cell.id;
    shared.inbox.report(Event::ChangeMembership { group, change: change.clone(), reply });
    match shared.answer(answer, until).await {
        Ok(answer) => answer,
        Err(Unanswered::Stopped { reason }) => Err(ChangeError::Stopped { reason }),
        Err(Unanswered::Late) => Ok(ChangeStep::Busy),
    }
}

async fn forward(
    shared: &Shared,
    cell: &GroupCell,
    change: &MembershipChange,
    leader: NodeId,
    until: Instant,
) -> Result<(), ChangeError> {
    let group = cell.id;
    let left = until.saturating_duration_since(Instant::now());
    let deadline_ms = milliseconds(left);
    let request = ChangeMembershipRequest { group, change: change.clone(), deadline_ms };
    let call = shared.peers.call::<wire::ChangeMembership>(
        leader,
        Class::Call,
        &request,
        Bytes::new(),
        left,
    );
    match call.await {
        Ok(((), _)) => Ok(()),
        Err(CallError::Remote(error)) => Err(match error.detail() {
            // Another node may still serve.
            Some(ChangeError::Stopped { .. } | ChangeError::NotHosted { .. }) | None => {
                ChangeError::NotLeader { group, leader: None }
            }
            Some(error) => error,
        }),
        // Whatever became of it: asking again does no harm.
        Err(_) => Err(ChangeError::NotLeader { group, leader: None }),
    }
}
