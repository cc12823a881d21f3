//! What only the leader knows of leases, asked from any node.

use std::time::Duration;

use onefold_kv_core::leader::{Duty, Found};
use onefold_kv_core::store::question::{Question, Status};
use onefold_table::SpaceView;
use onefold_transport::{LeaderSearch, Method};
use onefold_types::Term;
use tokio::time::Instant;

use super::{LocalKv, propose};
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::error_of_call;
use crate::remote::methods::At;
use crate::{Caller, KvError, LeaseId, LeaseKeepAliveResponse};

impl LocalKv {
    /// Renews a lease in this node's book; it must lead.
    pub(crate) async fn keep_alive_here(
        &self,
        id: LeaseId,
    ) -> Result<LeaseKeepAliveResponse, KvError> {
        let (term, view) = self.lead_here().await?;
        if self.inner.shared.position().is_closed {
            // The site that takes writes would not hear of it, and end the lease all the same.
            let reason = "leases are renewed at the site that takes them".to_owned();
            return Err(KvError::Closed { reason });
        }
        let header = Status.ask_as(&view, &self.asker())?.header;
        let found = self.inner.shared.book().renew(term, id, self.inner.shared.now());
        let ttl = match found {
            Found::Closed => return Err(not_leader()),
            Found::Over => Duration::ZERO,
            Found::Alive { left, is_noted: false } => left,
            Found::Alive { left, is_noted: true } => {
                self.clear_note(term, id).await?;
                left
            }
        };
        let ttl_seconds = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
        Ok(LeaseKeepAliveResponse { header, id, ttl_seconds })
    }

    /// The time that a lease has left by this node's book; it must lead.
    pub(crate) async fn left_here(&self, id: LeaseId) -> Result<Option<Duration>, KvError> {
        let (term, _) = self.lead_here().await?;
        match self.inner.shared.book().left(term, id, self.inner.shared.now()) {
            Found::Closed => Err(not_leader()),
            Found::Over => Ok(None),
            Found::Alive { left, .. } => Ok(Some(left)),
        }
    }

    /// Has the log forget that a lease had less time, before its client hears that it has all of it:
    /// the next leader would go on from the note. Fails when that leader may have gone on already.
    async fn clear_note(&self, term: Term, id: LeaseId) -> Result<(), KvError> {
        let _not_while_noting = self.inner.shared.notes.read().await;
        propose(&self.inner.group, Duty::checkpoint(term, vec![(id, 0)])).await?;
        // A later leader to whom the command was sent on has found it out of date, and the note as it
        // was. That this one has led all the while says that it was not sent on.
        let now = *self.inner.leadership.borrow();
        if !now.is_self || now.term != term {
            return Err(not_leader());
        }
        self.inner.shared.book().cleared(term, id);
        Ok(())
    }

    /// The term in which this node leads, confirmed by a majority after the call began, and a view
    /// of then.
    ///
    /// A deposed leader that does not know it yet must not renew leases: its successor counts them.
    async fn lead_here(&self) -> Result<(Term, SpaceView), KvError> {
        let before = *self.inner.leadership.borrow();
        if !before.is_self {
            return Err(not_leader());
        }
        let view = self.view(false).await?;
        let after = *self.inner.leadership.borrow();
        if before == after { Ok((after.term, view)) } else { Err(not_leader()) }
    }

    /// Asks the leader, wherever it is, and waits for one up to the request's time.
    pub(super) async fn at_leader<M, F>(
        &self,
        id: LeaseId,
        here: impl Fn() -> F,
    ) -> Result<M::Response, KvError>
    where
        M: Method<Request = At<LeaseId>>,
        F: Future<Output = Result<M::Response, KvError>>,
    {
        let until = Instant::now() + REQUEST_TIMEOUT;
        let mut last = KvError::Unavailable { reason: "no leader is known".to_owned() };
        let mut search = LeaderSearch::new(self.inner.leadership.clone(), until);
        while search.next_attempt().await {
            let Some(leader) = search.leader() else { continue };
            if self.inner.leadership.borrow().is_self {
                match here().await {
                    // It may have lost the leadership meanwhile, and another one has it.
                    Err(error) if error.is_worth_another_try() => last = error,
                    answer => return answer,
                }
            } else {
                let request = At { group: self.group(), caller: Caller::Trusted, request: id };
                let asked = self.inner.peers.ask::<M>(leader, &request, search.time_left());
                match search.unless_deposed(leader, asked).await {
                    Some(Ok(answer)) => return Ok(answer),
                    Some(Err(error)) => last = error_of_call(error),
                    None => {}
                }
            }
        }
        Err(last)
    }
}

fn not_leader() -> KvError {
    KvError::Unavailable { reason: "the node that was asked does not lead".to_owned() }
}
