//! One group of the namespace from this node: at its own replica if it has one, else at a node that has.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_files_namespace::{Found, Lookup, Query};
use onefold_replica::{
    AnswerSize, Consistency, Group, ProposeError, ReadError, Route, RoutedGroup,
};
use onefold_table::SpaceView;
use onefold_transport::{BATCH_BYTES_MAX, Method, Peers, RemoteCode, RemoteError};
use onefold_types::{GroupId, LogIndex, SessionTag};
use postcard::ser_flavors::Size;
use postcard::serialize_with_flavor;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep};

use super::DEADLINE;
use super::changes::await_changes;
use super::fallback::Fallback;
use super::holders::{Answer, Holders, LookUp, LookUpMany, Proposal, Propose, wait_of};
use crate::api::{FilesError, Response};
use crate::staleness::Refresher;

/// Most commands of one node under way in one group; more wait their turn.
const COMMANDS_MAX: usize = 256;

/// The shortest time between two looks for a change.
const LOOK_PAUSE: Duration = Duration::from_millis(5);

pub(crate) struct GroupAccess {
    id: GroupId,
    holders: Arc<Holders>,
    pub(super) fallback: Fallback,
    /// Of the root, which finds its own holders and leader.
    routed: Option<RoutedGroup>,
    route: watch::Receiver<Route>,
    pub(super) replica: OnceLock<Group>,
    permits: Semaphore,
    /// The last entry that a linearizable read of this node has seen. No later read shows less, whichever replica
    /// answers it: a request may begin with one such read, and go on with cheaper ones.
    seen: AtomicU64,
    refresher: Refresher,
}

impl GroupAccess {
    pub(super) fn new(id: GroupId, peers: Peers, route: watch::Receiver<Route>) -> Self {
        Self {
            id,
            holders: Arc::new(Holders::new(id, peers.clone(), route.clone())),
            fallback: Fallback::new(id, peers),
            routed: None,
            route,
            replica: OnceLock::new(),
            permits: Semaphore::new(COMMANDS_MAX),
            seen: 0.into(),
            refresher: Refresher::default(),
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
            let holders = match self.local() {
                Some(replica) if self.fallback.is_cut_off(replica) => &self.fallback.holders,
                Some(replica) => {
                    let left = until.saturating_duration_since(Instant::now());
                    break replica
                        .propose_sized(command, Some(tag), size, left)
                        .await
                        .map_err(propose_failed);
                }
                None => &self.holders,
            };
            let proposal =
                Proposal { command: command.clone(), tag, is_small: size == AnswerSize::Small };
            let forwarded = holders.propose(proposal, until).await;
            doubt = forwarded.doubt.or(doubt);
            if let Some(outcome) = forwarded.outcome {
                break outcome;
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
    pub(super) async fn serve_proposals(
        &self,
        proposals: Vec<Proposal>,
    ) -> Result<<Propose as Method>::Response, RemoteError> {
        let replica = self.local().ok_or_else(|| not_here(self.id))?;
        let propose = |Proposal { command, tag, is_small }| async move {
            let size = answer_size(is_small);
            replica.propose_sized(command, Some(tag), size, DEADLINE).await.map_err(propose_failed)
        };
        let outcomes = join_all(proposals.into_iter().map(propose)).await;
        Ok((outcomes, replica.leadership().borrow().leader))
    }

    pub(super) async fn look_up(
        &self,
        lookup: &Arc<Lookup>,
        consistency: Consistency,
    ) -> Result<Found, FilesError> {
        let seen = LogIndex(self.seen.load(Ordering::Acquire));
        let until = Instant::now() + DEADLINE + wait_of(lookup);
        let (found, applied) = loop {
            if let Some(leader) = self.local().and_then(Group::faster_leader)
                && wait_of(lookup).is_zero()
                && let Some(answer) =
                    Box::pin(self.holders.look_up_at(leader, lookup, consistency, seen)).await
            {
                break answer;
            }
            if let Some(answer) = self.answer_as_holder(lookup, consistency, seen, until).await {
                break answer;
            }
            if let Some(answer) = self.holders.look_up(lookup, consistency, seen, until).await? {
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

    /// Answers lookups of a node without a replica from one linearizable state: the first ones, if the answers are large.
    pub(super) async fn serve_lookups(
        &self,
        lookups: &[Arc<Lookup>],
    ) -> Result<<LookUpMany as Method>::Response, RemoteError> {
        let replica = self.local().ok_or_else(|| not_here(self.id))?;
        let view = self.own_view().await.map_err(|error| match error {
            FilesError::Overloaded { reason } => RemoteError::new(RemoteCode::Overloaded, reason),
            error => RemoteError::new(RemoteCode::Unavailable, error.to_string()),
        })?;
        let mut room = BATCH_BYTES_MAX;
        let answers = lookups.iter().map_while(|lookup| {
            let answer = lookup.answer(self.id, Query(&view));
            room = room.checked_sub(serialize_with_flavor(&answer, Size::default()).ok()?)?;
            Some(answer)
        });
        Ok((answers.collect(), replica.applied()))
    }

    /// The answer of this node's replica, or of another one if this one hears no leader. Nothing if the group is not
    /// served here.
    async fn answer_as_holder(
        &self,
        lookup: &Arc<Lookup>,
        consistency: Consistency,
        seen: LogIndex,
        until: Instant,
    ) -> Option<Answer> {
        let replica = self.local()?;
        // The root is where the system group is, so a node that is cut off from it loses its leases.
        let has_fallback = self.routed.is_none();
        let fallback = self.fallback.look_up(replica, lookup, consistency, seen, until);
        tokio::select! {
            biased;
            answer = self.answer_here(lookup, consistency, seen) => answer,
            answer = fallback, if has_fallback => Some(answer),
        }
    }

    /// The answer of this node's replica and how far that was, or zero if it gave no state. Nothing if it is not, or
    /// no longer, the one to read.
    async fn answer_here(
        &self,
        lookup: &Lookup,
        consistency: Consistency,
        seen: LogIndex,
    ) -> Option<Answer> {
        let replica = self.local()?;
        self.refresher.note(replica, consistency);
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
                (Ok(Ok(Found::Changes(Some(page)))), Lookup::Changes(request)) => {
                    let found = Box::pin(await_changes(replica, request, page)).await;
                    (found, replica.applied())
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

pub(super) fn answer_size(is_small: bool) -> AnswerSize {
    if is_small { AnswerSize::Small } else { AnswerSize::Any }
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
