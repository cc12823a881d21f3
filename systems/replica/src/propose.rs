//! Proposals: here when this node leads, else through the node that does.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_types::Leadership;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::ProposeError;
use crate::command::Command;
use crate::forward::proposals::{forward, outcome, submit};
use crate::leader::Search;
use crate::shared::Shared;
use crate::shared::cell::GroupCell;
use crate::shared::inbox::Proposal;

/// Replicates a command, wherever `leadership` says that the leader is.
///
/// # Errors
/// See [`ProposeError`].
pub(crate) async fn via_leader(
    shared: &Arc<Shared>,
    cell: &Arc<GroupCell>,
    leadership: watch::Receiver<Leadership>,
    command: Command,
    deadline: Duration,
) -> Result<Bytes, ProposeError> {
    let began = Instant::now();
    let has_session = command.session.is_some();
    let until = began + deadline;
    let mut search = Search::following(leadership, shared, cell, began, until);
    // Set once an attempt may have got through: from then on a refusal says nothing about it.
    let mut doubt: Option<ProposeError> = None;
    loop {
        let leader = search.next().await.map_err(|why| doubt.take().unwrap_or(why.into()))?;
        let outcome = if leader == cell.node {
            as_leader(shared, cell, &command, until).await
        } else if has_session {
            // The one that was asked may be gone; with a session it does no harm to ask another.
            let answer = forward(shared, cell, leader, &command, until);
            search.leader.unless_deposed(leader, answer).await.unwrap_or_else(|| {
                let reason = format!("node {leader} lost leadership before it answered");
                Err(ProposeError::Unknown { group: cell.id, reason })
            })
        } else {
            forward(shared, cell, leader, &command, until).await
        };
        match outcome {
            Err(error @ ProposeError::Unknown { .. }) if has_session => doubt = Some(error),
            Err(ProposeError::NotLeader { leader: hint, .. }) => {
                search.leader.redirect(leader, hint)
            }
            // Another node or moment may take it.
            Err(ProposeError::NoLeader { .. } | ProposeError::NotHosted { .. }) => {}
            Err(error) if error.is_not_executed() => return Err(doubt.unwrap_or(error)),
            outcome => return outcome,
        }
    }
}

/// Replicates a command if this node leads the group.
///
/// # Errors
/// See [`ProposeError`]; [`ProposeError::NotLeader`] when another node must be asked.
async fn as_leader(
    shared: &Shared,
    cell: &GroupCell,
    command: &Command,
    until: Instant,
) -> Result<Bytes, ProposeError> {
    cell.pauses.pass().await;
    let (reply, answer) = oneshot::channel();
    let command = cell.seal(shared, command.session, &command.bytes)?;
    let proposal = Proposal { group: cell.id, command, reply };
    submit(shared, proposal.command.len(), |inbox| inbox.propose(proposal))?;
    outcome(shared, cell, answer, until).await
}
