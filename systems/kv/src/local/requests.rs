//! Executes requests: a write goes through the log, a read is answered from a view.

use std::sync::Arc;
use std::time::Duration;

use onefold_kv_core::leader::LeaderCommand;
use onefold_kv_core::store::{Answer, Asker, Change, Question};
use onefold_replica::{AnswerSize, Consistency};
use onefold_table::SpaceView;
use onefold_types::{GroupId, NodeId, Term};
use onefold_worker::try_blocking;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use super::errors::{from_propose, from_read};
use super::{LocalKv, unfinished};
use crate::limits::{REQUEST_BYTES_LIMIT, REQUEST_TIMEOUT};
use crate::remote::methods::{At, Range};
use crate::{AuthQuery, KvError, RangeRequest, RangeResponse};

/// How long local reads and new watches wait for what clients of this node were told already. Beyond
/// it the node is cut off, and what it has is better than nothing.
pub(super) const CATCH_UP_MAX: Duration = Duration::from_secs(1);

/// How long a slow node waits for the leader before it reads its own replica after all.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

const DISKS_FULL: KvError = KvError::NoSpace { quota_bytes: 0 };

impl LocalKv {
    /// Has the group make a change, once if the request has a session.
    pub(crate) async fn write<C: Change>(&self, change: C) -> Result<C::Response, KvError> {
        if self.group() != GroupId::SYSTEM {
            let passed = self.inner.group.pass_write_deadline(REQUEST_TIMEOUT).await;
            passed.map_err(|reason| KvError::Unavailable { reason: reason.to_owned() })?;
        }
        self.propose(change).await
    }

    /// As [`write`](Self::write), also after the node's deadline for writes.
    pub(super) async fn propose<C: Change>(&self, change: C) -> Result<C::Response, KvError> {
        change.check()?;
        let size = if change.may_answer_much() { AnswerSize::Any } else { AnswerSize::Small };
        let is_refused = change.may_grow() && self.are_disks_full();
        let command = match (is_refused, self.session) {
            (false, _) => change.encode_for(&self.caller),
            (true, None) => return Err(DISKS_FULL),
            // An earlier attempt may have been carried out. A harmless command of the same name gets that one's
            // answer, or sees to it that none ever is.
            (true, Some(_)) => LeaderCommand::sweep(1).encode(),
        };
        if command.len() > REQUEST_BYTES_LIMIT {
            return Err(KvError::RequestTooLarge { bytes: command.len() });
        }
        let answer = self.inner.group.propose_sized(command, self.session, size, REQUEST_TIMEOUT);
        let mut answer = Answer::decode(&answer.await.map_err(from_propose)?)?;
        if matches!(answer, Answer::Sweep { .. }) {
            return Err(DISKS_FULL);
        }
        if let Some(header) = answer.header_mut() {
            header.raft_term = self.term();
            self.inner.shared.note_seen(header.revision);
        }
        C::response(answer)
    }

    /// Whether full data directories keep the store from growing. Nothing refuses the cluster's own records.
    pub fn are_disks_full(&self) -> bool {
        self.group() != GroupId::SYSTEM && !self.inner.group.blocked_by_full().is_empty()
    }

    /// Answers a question: here when it is small, else where it stops nobody, and not too many at once.
    pub(crate) async fn read<Q: Question>(&self, question: Q) -> Result<Q::Response, KvError> {
        question.check()?;
        let rests = (!question.is_small()).then(|| self.inner.shared.rests() as _);
        let view = self.view(question.is_serializable()).await?;
        let asker = Asker { rests, ..self.asker() };
        if question.is_small() {
            return question.ask_as(&view, &asker);
        }
        let turn = self.acquire_permit(&self.inner.ranges).await?;
        try_blocking(unfinished, move || {
            let _turn = turn;
            question.ask_as(&view, &asker)
        })
        .await
    }

    /// The leader's answer, if it comes soon and in one page. Errors are left for this replica to find.
    pub(super) async fn range_at(
        &self,
        leader: NodeId,
        request: RangeRequest,
    ) -> Option<RangeResponse> {
        let request = At { group: self.group(), caller: self.caller.clone(), request };
        let page = self.inner.peers.ask::<Range>(leader, &request, LEADER_TIMEOUT).await.ok()?;
        self.inner.shared.note_seen(page.response.header.revision);
        (!page.cut).then_some(page.response)
    }

    pub(super) fn asker(&self) -> Asker {
        let auth = &self.inner.shared.auth;
        let known = auth.is_enabled().then(|| auth.state());
        Asker { caller: self.caller.clone(), term: self.term(), known, rests: None }
    }

    pub(super) async fn view(&self, local: bool) -> Result<SpaceView, KvError> {
        if local {
            self.catch_up().await;
        }
        let consistency = if local { Consistency::Local } else { Consistency::Linearizable };
        let view = self.inner.group.read(consistency, REQUEST_TIMEOUT).await;
        view.map_err(from_read)
    }

    /// The latest view, if the caller may do everything in it.
    pub(crate) async fn view_for_root(&self) -> Result<SpaceView, KvError> {
        let view = self.view(false).await?;
        AuthQuery::IsRoot.ask_as(&view, &self.asker())?;
        Ok(view)
    }

    /// Waits until this replica has what clients of this node were told: a follower hears of a
    /// commit after the leader's answer went out. So everybody finds their own writes at the node
    /// that took them, in local reads and as the beginning of watches, as at an etcd.
    pub(super) async fn catch_up(&self) {
        self.inner.group.apply_gathered(CATCH_UP_MAX).await;
        let shared = &self.inner.shared;
        // What others are told meanwhile is none of this one's business.
        let newest_seen = shared.newest_seen();
        if shared.applied() >= newest_seen {
            return;
        }
        if self.reaches(CATCH_UP_MAX, || Ok(shared.applied() >= newest_seen)).await != Ok(true) {
            // One has waited for all.
            shared.stop_waiting();
        }
    }

    /// Waits until this replica is so far. False when time is up.
    pub(super) async fn reaches(
        &self,
        time: Duration,
        is_reached: impl Fn() -> Result<bool, KvError>,
    ) -> Result<bool, KvError> {
        let until = Instant::now() + time;
        let mut applied = self.inner.group.applied_updates();
        loop {
            applied.borrow_and_update();
            if is_reached()? {
                return Ok(true);
            }
            if !matches!(timeout_at(until, applied.changed()).await, Ok(Ok(()))) {
                return Ok(false);
            }
        }
    }

    /// Waits until not too many others do the same.
    pub(super) async fn acquire_permit(
        &self,
        turns: &Arc<Semaphore>,
    ) -> Result<OwnedSemaphorePermit, KvError> {
        match timeout(REQUEST_TIMEOUT, turns.clone().acquire_owned()).await {
            Ok(permit) => Ok(permit.expect("the semaphore is never closed")),
            Err(_) => {
                let reason = "other ranges took all the time of this one".to_owned();
                Err(KvError::Overloaded { reason })
            }
        }
    }

    pub(crate) fn knows_leader(&self) -> bool {
        self.inner.leadership.borrow().leader.is_some()
    }

    /// Waits until an election begins, or the group is gone.
    pub(crate) async fn until_next_term(&self) {
        let term = self.term();
        let mut leadership = self.inner.leadership.clone();
        let _ = leadership.wait_for(|now| now.term > term).await;
    }

    pub(crate) fn term(&self) -> Term {
        self.inner.leadership.borrow().term
    }
}
