//! Commands of a follower: those that come while a few calls are under way share the next one.
//!
//! A call for each command would cost more than the command itself, on both sides. A lonely command
//! leaves at once; under load the calls grow and their number does not.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use onefold_replica_core::metrics::Counter;
use onefold_transport::{CallError, Class};
use onefold_types::{GroupId, Leadership, NodeId};
use onefold_worker::boxed;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

use crate::ProposeError;
use crate::command::{AnswerSize, Command};
use crate::shared::cell::GroupCell;
use crate::shared::forwarding::Item;
use crate::shared::inbox::{Inbox, Proposal};
use crate::shared::rounds::submit_inline;
use crate::shared::{Shared, Unanswered, lock};
use crate::wire::{
    self, ProposeItem, ProposeManyRequest, ProposeManyResponse, ReadIndex, ReadIndexRequest,
    milliseconds, split_body,
};

/// Calls of one group that are under way at once: enough that a command need not wait for a whole
/// round of the leader's disk, few enough that calls are shared.
const CALLS_MAX: usize = 4;

/// How long a leader may be silent about what it was asked once another node leads. One that handed over
/// still has the answers to what was committed; one that is frozen or cut off will not answer.
const LATE_ANSWER_MAX: Duration = Duration::from_secs(1);

/// Most bytes of an answer that shares its call with others: all of them fit into one frame.
const SHARED_ANSWER_BYTES_MAX: usize = 16 << 10;

/// Has the leader execute a command.
///
/// # Errors
/// What the leader says, or what became of the call.
pub(crate) async fn forward(
    shared: &Arc<Shared>,
    cell: &Arc<GroupCell>,
    leader: NodeId,
    command: &Command,
    until: Instant,
) -> Result<Bytes, ProposeError> {
    let group = cell.id;
    let (reply, answer) = oneshot::channel();
    let Command { bytes: command, session, answer: size } = command.clone();
    let is_sharing = size == AnswerSize::Small;
    {
        let limits = &shared.config.limits;
        let mut state = lock(&cell.forwarding_proposals);
        let bytes = state.bytes + command.len();
        if state.waiting.len() >= limits.proposals_waiting_max
            || bytes > limits.proposals_waiting_bytes_max
        {
            return Err(ProposeError::Overloaded { group });
        }
        state.bytes = bytes;
        state.waiting.push(Item { command, session, leader, until, is_sharing, reply });
        if state.calls < CALLS_MAX {
            state.calls += 1;
            shared.runtime.spawn(boxed(run(shared.clone(), cell.clone())));
        }
    }
    match timeout_at(until, answer).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => {
            Err(unknown(cell, &format!("node {leader} lost leadership before it answered")))
        }
        Err(_) => Err(unknown(cell, "it was not committed in time")),
    }
}

/// Makes calls until no command waits.
async fn run(shared: Arc<Shared>, cell: Arc<GroupCell>) {
    // Whatever else is ready to run may have commands for the same call.
    tokio::task::yield_now().await;
    let (mut leadership, mut routed) =
        (cell.leadership.subscribe(), cell.routed_leadership.subscribe());
    loop {
        let items = {
            let mut state = lock(&cell.forwarding_proposals);
            let items = state.take();
            if items.is_empty() {
                state.calls -= 1;
                return;
            }
            items
        };
        let leader = items[0].leader;
        leadership.mark_unchanged();
        routed.mark_unchanged();
        let is_replaced = async {
            tokio::select! {
                () = replaced(leader, &mut leadership) => {}
                () = replaced(leader, &mut routed) => {}
            }
        };
        let mut call = Box::pin(call(shared.clone(), cell.clone(), items));
        tokio::select! {
            () = &mut call => {}
            // The one that was asked may be gone. It holds up nobody who has a command for the next.
            () = is_replaced => {
                // Sent to it, these would take up every call again until a connection times out.
                let unsent = lock(&cell.forwarding_proposals).withdraw(leader);
                for item in unsent {
                    let _ = item.reply.send(Err(ProposeError::NotLeader { group: cell.id, leader: None }));
                }
                shared.runtime.spawn(boxed(await_deposed_leader(shared.clone(), cell.id, leader, call)));
            }
        }
    }
}

/// Waits for the answer of a node that leads no more, for as long as it gives signs of life.
async fn await_deposed_leader(
    shared: Arc<Shared>,
    group: GroupId,
    leader: NodeId,
    mut call: impl Future<Output = ()> + Unpin,
) {
    loop {
        let sign = async {
            tokio::time::sleep(LATE_ANSWER_MAX).await;
            let deadline_ms = milliseconds(LATE_ANSWER_MAX);
            let (request, nothing) = (ReadIndexRequest { group, deadline_ms }, Bytes::new());
            let peers = &shared.peers;
            peers.call::<ReadIndex>(leader, Class::Call, &request, nothing, LATE_ANSWER_MAX).await
        };
        tokio::select! {
            () = &mut call => return,
            sign = sign => match sign {
                // That it does not lead, or has enough to do, is one.
                Ok(_) | Err(CallError::Remote(_) | CallError::Overloaded { .. }) => {}
                Err(_) => return,
            },
        }
    }
}

/// Returns when it becomes known that another node leads.
async fn replaced(leader: NodeId, leadership: &mut watch::Receiver<Leadership>) {
    while leadership.changed().await.is_ok() {
        if leadership.borrow_and_update().leader.is_some_and(|now| now != leader) {
            return;
        }
    }
    // The group is gone; so is whoever would have told us.
    std::future::pending::<()>().await;
}

/// One call for commands to the same leader.
async fn call(shared: Arc<Shared>, cell: Arc<GroupCell>, items: Vec<Item>) {
    let now = Instant::now();
    let leader = items[0].leader;
    let until = items.iter().map(|item| item.until).max().unwrap_or(now);
    let left = until.saturating_duration_since(now);
    let mut body = BytesMut::with_capacity(items.iter().map(|item| item.command.len()).sum());
    let mut described = Vec::with_capacity(items.len());
    for item in &items {
        body.extend_from_slice(&item.command);
        described.push(ProposeItem { session: item.session, bytes: item.command.len() as u64 });
    }
    let deadline_ms = milliseconds(left);
    let request = ProposeManyRequest { group: cell.id, deadline_ms, items: described };
    let answered = shared
        .peers
        .call::<wire::ProposeMany>(leader, Class::Call, &request, body.freeze(), left)
        .await;
    let answers = match answered {
        Ok((response, body)) => answers(&cell, response, body, items.len()),
        Err(error) => vec![Err(from_call(&cell, error)); items.len()],
    };
    for (item, answer) in items.into_iter().zip(answers) {
        // Who waited may have given up.
        let _ = item.reply.send(answer);
    }
}

/// The answers to so many commands.
fn answers(
    cell: &GroupCell,
    response: ProposeManyResponse,
    body: Bytes,
    count: usize,
) -> Vec<Result<Bytes, ProposeError>> {
    let lengths = response.answers.iter().map(|answer| answer.as_ref().map_or(0, |bytes| *bytes));
    let bodies = split_body(body, lengths).filter(|bodies| bodies.len() == count);
    let Some(bodies) = bodies else {
        return vec![Err(unknown(cell, "the leader's answer makes no sense")); count];
    };
    let answers = response.answers.into_iter().zip(bodies);
    answers.map(|(answer, body)| answer.map(|_| body).map_err(|error| of(cell, error))).collect()
}

/// What an error of the leader means here.
fn of(cell: &GroupCell, error: ProposeError) -> ProposeError {
    match error {
        // That host took nothing any more; another one may.
        ProposeError::Stopped { .. } => ProposeError::NotLeader { group: cell.id, leader: None },
        error => error,
    }
}

fn from_call(cell: &GroupCell, error: CallError) -> ProposeError {
    let group = cell.id;
    match error {
        CallError::Remote(remote) => match remote.detail() {
            Some(error) => of(cell, error),
            None => unknown(cell, &remote.to_string()),
        },
        CallError::Overloaded { .. } => ProposeError::Overloaded { group },
        error if error.is_unsent() => ProposeError::NotLeader { group, leader: None },
        error => unknown(cell, &error.to_string()),
    }
}

fn unknown(cell: &GroupCell, reason: &str) -> ProposeError {
    ProposeError::Unknown { group: cell.id, reason: reason.to_owned() }
}

/// Answers a call of a follower: proposes all commands at once and waits for all.
///
/// # Errors
/// When the request makes no sense; what becomes of single commands is in the response.
pub(crate) async fn answer(
    shared: &Shared,
    cell: &GroupCell,
    request: ProposeManyRequest,
    body: Bytes,
) -> Result<(ProposeManyResponse, Bytes), ProposeError> {
    let group = cell.id;
    let until = Instant::now() + Duration::from_millis(request.deadline_ms);
    let lengths = request.items.iter().map(|item| item.bytes);
    let commands = split_body(body, lengths).ok_or_else(|| ProposeError::Unknown {
        group,
        reason: "the lengths of the commands do not fit their bytes".to_owned(),
    })?;
    cell.pauses.pass().await;
    let mut proposals = Vec::with_capacity(commands.len());
    let mut waiting = Vec::with_capacity(commands.len());
    for (item, command) in request.items.iter().zip(&commands) {
        let (reply, answer) = oneshot::channel();
        match cell.seal(shared, item.session, command) {
            Ok(command) => {
                proposals.push(Proposal { group, command, reply });
                waiting.push(Ok(answer));
            }
            Err(error) => waiting.push(Err(error)),
        }
    }
    let bytes = proposals.iter().map(|proposal| proposal.command.len()).sum();
    submit(shared, bytes, |inbox| inbox.propose_all(proposals));
    let is_shared = waiting.len() > 1;
    let mut answers = Vec::with_capacity(waiting.len());
    let mut body = BytesMut::new();
    for answer in waiting {
        let answer = match answer {
            Ok(answer) => outcome(shared, cell, answer, until).await,
            Err(error) => Err(error),
        };
        answers.push(match answer {
            Ok(answer) if is_shared && answer.len() > SHARED_ANSWER_BYTES_MAX => {
                Err(unknown(cell, "its answer is larger than the proposer said"))
            }
            Ok(answer) => {
                body.extend_from_slice(&answer);
                Ok(answer.len() as u64)
            }
            Err(error) => Err(error),
        });
    }
    Ok((ProposeManyResponse { answers }, body.freeze()))
}

/// Puts commands of so many bytes into the inbox. Where others are under way, more will come to share the round.
pub(crate) fn submit<T>(shared: &Shared, bytes: usize, put: impl FnOnce(&Inbox) -> T) -> T {
    if shared.awaited.get() == 0 { submit_inline(shared, bytes, put) } else { put(&shared.inbox) }
}

/// What became of a proposal of this node.
pub(crate) async fn outcome(
    shared: &Shared,
    cell: &GroupCell,
    answer: oneshot::Receiver<Result<Bytes, ProposeError>>,
    until: Instant,
) -> Result<Bytes, ProposeError> {
    let _awaited = Awaited::new(&shared.awaited);
    match shared.answer(answer, until).await {
        Ok(answer) => answer,
        Err(Unanswered::Stopped { reason }) => Err(unknown(cell, &reason)),
        Err(Unanswered::Late) => Err(unknown(cell, "it was not committed in time")),
    }
}

/// Counts somebody who waits for consensus.
pub(crate) struct Awaited<'a>(&'a Counter);

impl<'a> Awaited<'a> {
    pub(crate) fn new(awaited: &'a Counter) -> Self {
        awaited.increment();
        Self(awaited)
    }
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        self.0.subtract(1);
    }
}
