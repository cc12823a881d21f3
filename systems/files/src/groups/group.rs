//! One group of the namespace from this node: at its own replica if it has one, else at a node that has.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use onefold_replica::{
    AnswerSize, Consistency, Group, ProposeError, ReadError, Route, RoutedGroup,
};
use onefold_table::SpaceView;
use onefold_transport::{CallError, Method, Peers, RemoteCode, RemoteError, methods};
use onefold_types::{GroupId, LogIndex, NodeId, SessionTag};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep};

use crate::api::{FilesError, Response};
use crate::commands::DEADLINE;
use crate::content::class;
use crate::namespace::{Found, Lookup, Query};

/// Most commands of one node under way in one group; more wait their turn.
const COMMANDS_MAX: usize = 256;

/// Pause after every holder has failed to answer.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How long one holder is waited for before the next is asked. Nobody watches the holders of a further group for
/// this node, so only a call finds out that one hangs.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(3);

/// The shortest time between two looks for a change.
const LOOK_PAUSE: Duration = Duration::from_millis(5);

methods! {
    /// Reads a state that has at least this entry applied; also answers how far the replica then was.
    149 pub(super) LookUp "files.look_up" (GroupId, Arc<Lookup>, Consistency, LogIndex) => (Result<Found, FilesError>, LogIndex), Peer on Cluster;
    /// Proposes the body, whose answer is small or not. Answers in the body, and names the group's leader.
    150 pub(super) Propose "files.propose" (GroupId, SessionTag, bool) => (Result<(), FilesError>, Option<NodeId>), Peer on Cluster;
}

pub(crate) struct GroupAccess {
    id: GroupId,
    peers: Peers,
    /// Of the root, which finds its own holders and leader.
    routed: Option<RoutedGroup>,
    route: watch::Receiver<Route>,
    pub(super) replica: OnceLock<Group>,
    permits: Semaphore,
    /// The last entry that a linearizable read of this node has seen. No later read shows less, whichever replica
    /// answers it: a request may begin with one such read, and go on with cheaper ones.
    seen: AtomicU64,
    /// The holders that are asked first: for reads one that has answered, for commands the leader.
    reader: AtomicU64,
    leader: AtomicU64,
}

impl GroupAccess {
    pub(super) fn new(id: GroupId, peers: Peers, route: watch::Receiver<Route>) -> Self {
        Self {
            id,
            peers,
            routed: None,
            route,
            replica: OnceLock::new(),
            permits: Semaphore::new(COMMANDS_MAX),
            seen: 0.into(),
            reader: 0.into(),
            leader: 0.into(),
        }
    }

    pub(super) fn root(group: RoutedGroup, peers: Peers) -> Self {
        let (replica, route) = (group.replica().clone(), group.route());
        let access = Self::new(replica.id(), peers, route);
        Self { routed: Some(group), replica: replica.into(), ..access }
    }

    pub(crate) fn id(&self) -> GroupId {
        self.id
    }

    /// This node's replica, if it leads.
    pub(crate) fn led(&self) -> Option<&Group> {
        self.replica.get().filter(|replica| replica.is_leader())
    }

    /// Whether any node is known to hold it.
    pub(super) fn has_holders(&self) -> bool {
        !matches!(&*self.route.borrow(), Route::Remote(holders) if holders.is_empty())
    }

    /// Waits until nothing is served from this node's replica.
    pub(super) async fn until_released(&self) {
        let _ = self.route.clone().wait_for(|route| *route != Route::Local).await;
    }

    pub(super) async fn propose(
        &self,
        command: Bytes,
        tag: SessionTag,
        size: AnswerSize,
    ) -> Result<Bytes, FilesError> {
        let _permit = self.permits.acquire().await.expect("the semaphore is never closed");
        if let Some(root) = &self.routed {
            return root
                .propose_sized(command, Some(tag), size, DEADLINE)
                .await
                .map_err(propose_failed);
        }
        let (until, mut doubt) = (Instant::now() + DEADLINE, None);
        let outcome = loop {
            if let Some(replica) = self.local() {
                let left = until.saturating_duration_since(Instant::now());
                break replica
                    .propose_sized(command, Some(tag), size, left)
                    .await
                    .map_err(propose_failed);
            }
            let request = (self.id, tag, size == AnswerSize::Small);
            let call = Call {
                request: &request,
                body: &command,
                first: &self.leader,
                wait: Duration::ZERO,
                until,
            };
            match Box::pin(self.ask::<Propose>(call, &mut doubt)).await {
                Ok(Some(((outcome, leader), answer))) => {
                    self.leader.store(leader.unwrap_or_default().get(), Ordering::Relaxed);
                    break outcome.map(|()| answer);
                }
                Ok(None) => {}
                Err(error) => break Err(error),
            }
        };
        match (outcome, doubt) {
            (Err(error), Some(node)) if error.is_retryable() => Err(FilesError::Unknown {
                reason: format!("node {node} of the group {} did not answer", self.id),
            }),
            (outcome, _) => outcome,
        }
    }

    /// Proposes for a node without a replica.
    pub(super) async fn serve_proposal(
        &self,
        command: Bytes,
        tag: SessionTag,
        size: AnswerSize,
    ) -> Result<(<Propose as Method>::Response, Bytes), RemoteError> {
        let replica = self.local().ok_or_else(|| not_here(self.id))?;
        let outcome = replica.propose_sized(command, Some(tag), size, DEADLINE).await;
        let leader = replica.leadership().borrow().leader;
        Ok(match outcome.map_err(propose_failed) {
            Ok(answer) => ((Ok(()), leader), answer),
            Err(error) => ((Err(error), None), Bytes::new()),
        })
    }

    pub(super) async fn look_up(
        &self,
        lookup: &Arc<Lookup>,
        consistency: Consistency,
    ) -> Result<Found, FilesError> {
        let seen = LogIndex(self.seen.load(Ordering::Acquire));
        let wait =
            if let Lookup::Change(.., timeout) = **lookup { timeout } else { Duration::ZERO };
        let until = Instant::now() + DEADLINE + wait;
        let (found, applied) = loop {
            if let Some(answer) = self.answer_here(lookup, consistency, seen).await {
                break answer;
            }
            let request = (self.id, lookup.clone(), consistency, seen);
            let call =
                Call { request: &request, body: &Bytes::new(), first: &self.reader, wait, until };
            if let Some((answer, _)) = Box::pin(self.ask::<LookUp>(call, &mut None)).await? {
                break answer;
            }
        };
        if consistency == Consistency::Linearizable && applied > seen {
            self.seen.fetch_max(applied.get(), Ordering::AcqRel);
        }
        found
    }

    /// Reads for a node without a replica.
    pub(super) async fn serve_lookup(
        &self,
        lookup: &Lookup,
        consistency: Consistency,
        seen: LogIndex,
    ) -> Result<<LookUp as Method>::Response, RemoteError> {
        match self.answer_here(lookup, consistency, seen).await.ok_or_else(|| not_here(self.id))? {
            // Another holder may be better off.
            (Err(FilesError::Unavailable { reason }), LogIndex::ZERO) => {
                Err(RemoteError::new(RemoteCode::Unavailable, reason))
            }
            answer => Ok(answer),
        }
    }

    /// The answer of this node's replica and how far that was, or zero if it gave no state. Nothing if it is not, or
    /// no longer, the one to read.
    async fn answer_here(
        &self,
        lookup: &Lookup,
        consistency: Consistency,
        seen: LogIndex,
    ) -> Option<(Result<Found, FilesError>, LogIndex)> {
        let replica = self.local()?;
        let answering = async {
            let found = view(replica, consistency, seen)
                .await
                .map(|view| lookup.answer(self.id, Query(&view)));
            match (found, lookup) {
                (Ok(found), Lookup::Change(_, etag, timeout)) => {
                    let changed =
                        Box::pin(self.await_change(replica, lookup, etag, *timeout, found)).await;
                    (changed, replica.applied())
                }
                (Ok(found), _) => (found, replica.applied()),
                (Err(error), _) => (Err(error), LogIndex::ZERO),
            }
        };
        self.while_local(answering).await
    }

    async fn await_change(
        &self,
        replica: &Group,
        lookup: &Lookup,
        etag: &str,
        timeout: Duration,
        mut found: Result<Found, FilesError>,
    ) -> Result<Found, FilesError> {
        let (until, mut applied) = (Instant::now() + timeout, replica.applied_updates());
        applied.mark_changed();
        while matches!(&found, Ok(Found::Response(Response::File(info))) if info.etag == etag)
            && matches!(tokio::time::timeout_at(until, applied.changed()).await, Ok(Ok(())))
            && Instant::now() < until
        {
            sleep(LOOK_PAUSE).await;
            applied.mark_unchanged();
            // What this node has applied is enough to hear of a change soon.
            found = lookup.answer(self.id, Query(&replica.view()));
        }
        found
    }

    /// A state of this node's replica that shows everything acknowledged before the call. For the leader's work:
    /// it fails on a node without a replica.
    pub(crate) async fn own_view(&self) -> Result<SpaceView, FilesError> {
        let moved = || FilesError::Unavailable { reason: not_here(self.id).message };
        let reading =
            view(self.local().ok_or_else(moved)?, Consistency::Linearizable, LogIndex::ZERO);
        self.while_local(reading).await.ok_or_else(moved)?
    }

    /// The replica, if the group is served from it.
    fn local(&self) -> Option<&Group> {
        self.replica.get().filter(|_| *self.route.borrow() == Route::Local)
    }

    /// Awaits work on this node's replica; nothing if that is not, or no longer, the one to read.
    async fn while_local<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.until_released() => None,
        }
    }

    /// Asks the holders in turn until one answers; nothing as soon as the route is another. Sets `doubt` to a node
    /// that a call may have reached, and that has not answered.
    async fn ask<M: Method>(
        &self,
        Call { request, body, first, wait, until }: Call<'_, M::Request>,
        doubt: &mut Option<NodeId>,
    ) -> Result<Option<(M::Response, Bytes)>, FilesError> {
        let mut route = self.route.clone();
        let Route::Remote(holders) = route.borrow_and_update().clone() else { return Ok(None) };
        let asking = async {
            let mut reason = "no node that holds it is known yet".to_owned();
            // The root's route already begins with a holder that answers.
            let first_node = first.load(Ordering::Relaxed);
            let start =
                holders.iter().position(|it| self.routed.is_none() && it.get() == first_node);
            while Instant::now() < until {
                for &holder in holders.iter().cycle().skip(start.unwrap_or(0)).take(holders.len()) {
                    let left = until.saturating_duration_since(Instant::now());
                    let timeout =
                        if self.routed.is_some() { left } else { left.min(wait + HOLDER_TIMEOUT) };
                    let before = doubt.replace(holder);
                    match self
                        .peers
                        .call::<M>(holder, class(body.len()), request, body.clone(), timeout)
                        .await
                    {
                        Ok(answer) => {
                            first.store(holder.get(), Ordering::Relaxed);
                            *doubt = before;
                            return Ok(Some(answer));
                        }
                        Err(error) => {
                            if error.is_unsent()
                                || error.remote_code() == Some(RemoteCode::Unavailable)
                                || is_overload(&error)
                            {
                                *doubt = before;
                            }
                            if is_overload(&error) {
                                return Err(FilesError::Overloaded { reason: error.to_string() });
                            }
                            reason = error.to_string();
                        }
                    }
                }
                sleep(RETRY_PAUSE).await;
            }
            Err(FilesError::Unavailable { reason: format!("the group {}: {reason}", self.id) })
        };
        tokio::select! {
            biased;
            answer = asking => answer,
            _ = route.changed() => Ok(None),
        }
    }
}

/// A call to whichever holder answers.
struct Call<'a, R> {
    request: &'a R,
    body: &'a Bytes,
    /// The holder to begin with; it becomes the one that answers.
    first: &'a AtomicU64,
    /// How long a holder may wait on purpose.
    wait: Duration,
    until: Instant,
}

async fn view(
    replica: &Group,
    mut wanted: Consistency,
    seen: LogIndex,
) -> Result<SpaceView, FilesError> {
    if wanted != Consistency::Local && replica.applied() < seen {
        wanted = Consistency::Linearizable;
    }
    replica.read(wanted, DEADLINE).await.map_err(read_failed)
}

fn is_overload(error: &CallError) -> bool {
    matches!(error, CallError::Overloaded { .. })
        || error.remote_code() == Some(RemoteCode::Overloaded)
}

pub(super) fn not_here(group: GroupId) -> RemoteError {
    RemoteError::new(
        RemoteCode::Unavailable,
        format!("this node has no replica of the group {group}"),
    )
}

fn read_failed(error: ReadError) -> FilesError {
    let reason = error.to_string();
    match error {
        ReadError::Overloaded { .. } => FilesError::Overloaded { reason },
        _ => FilesError::Unavailable { reason },
    }
}

fn propose_failed(error: ProposeError) -> FilesError {
    let reason = error.to_string();
    match error {
        ProposeError::Overloaded { .. } => FilesError::Overloaded { reason },
        ProposeError::TooLarge { bytes, bytes_max } => FilesError::TooLarge {
            what: "the file's description".to_owned(),
            bytes: bytes as u64,
            maximum: bytes_max as u64,
        },
        error if error.is_not_executed() => FilesError::Unavailable { reason },
        _ => FilesError::Unknown { reason },
    }
}
