//! Renewals and remaining times of leases, which only the leader knows; other nodes forward to it.

use std::time::Duration;

use onefold_kv_core::leader::{Found, LeaderCommand};
use onefold_kv_core::store::question::{Question, Status};
use onefold_table::SpaceView;
use onefold_transport::{LeaderSearch, Method, RemoteCode};
use onefold_types::Term;
use tokio::time::Instant;

use super::{LocalKv, propose};
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::error_of_call;
use crate::remote::methods::{At, Renewed};
use crate::{Caller, KvError, LeaseId, LeaseKeepAliveResponse};

impl LocalKv {
    /// Renews leases in this node's book; it must lead. Answers the seconds that each has now.
    pub(crate) async fn renew_here(&self, ids: &[LeaseId]) -> Result<Renewed, KvError> {
        let (term, view) = self.lead_here().await?;
        if self.inner.shared.position().is_closed {
            // The site that takes writes would not hear of it, and end the lease all the same.
            return Err(KvError::closed("leases are renewed at the site that takes them"));
        }
        let header = Status.ask_as(&view, &self.asker())?.header;
        let (mut seconds, mut noted) = (Vec::with_capacity(ids.len()), Vec::new());
        let now = self.inner.shared.now();
        for &id in ids {
            let left = match self.inner.shared.book().renew(term, id, now) {
                Found::Closed => return Err(not_leader()),
                Found::Over => Duration::ZERO,
                Found::Alive { left, is_noted } => {
                    noted.extend(is_noted.then_some(id));
                    left
                }
            };
            seconds.push(i64::try_from(left.as_secs()).unwrap_or(i64::MAX));
        }
        if !noted.is_empty() {
            self.clear_notes(term, &noted).await?;
        }
        Ok((header, seconds))
    }

    /// Renews one lease on this node, which must lead.
    pub(crate) async fn keep_alive_here(
        &self,
        id: LeaseId,
    ) -> Result<LeaseKeepAliveResponse, KvError> {
        let (header, seconds) = self.renew_here(&[id]).await?;
        Ok(LeaseKeepAliveResponse { header, id, ttl_seconds: seconds[0] })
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

    /// Has the log forget that leases had less time, before their clients hear that they have all of it:
    /// the next leader would go on from the note. Fails when that leader may have gone on already.
    async fn clear_notes(&self, term: Term, ids: &[LeaseId]) -> Result<(), KvError> {
        let _not_while_noting = self.inner.shared.notes.read().await;
        let cleared = ids.iter().map(|id| (*id, 0)).collect();
        propose(&self.inner.group, LeaderCommand::checkpoint(term, cleared)).await?;
        // A later leader to whom the command was sent on has found it out of date, and the note as it
        // was. That this one has led all the while says that it was not sent on.
        let now = *self.inner.leadership.borrow();
        if !now.is_self || now.term != term {
            return Err(not_leader());
        }
        ids.iter().for_each(|id| self.inner.shared.book().cleared(term, *id));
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

    /// Asks the leader, wherever it is, and waits for one up to the request's time. Nothing if it is of a
    /// version without the method.
    pub(super) async fn at_leader<M, T, F>(
        &self,
        request: T,
        here: impl Fn() -> F,
    ) -> Result<Option<M::Response>, KvError>
    where
        M: Method<Request = At<T>>,
        F: Future<Output = Result<M::Response, KvError>>,
    {
        let request = At { group: self.group(), caller: Caller::Trusted, request };
        let until = Instant::now() + REQUEST_TIMEOUT;
        let mut last = KvError::Unavailable { reason: "no leader is known".to_owned() };
        let mut search = LeaderSearch::new(self.inner.leadership.clone(), until);
        while search.next_attempt().await {
            let Some(leader) = search.leader() else { continue };
            if self.inner.leadership.borrow().is_self {
                match here().await {
                    // It may have lost the leadership meanwhile, and another one has it.
                    Err(error) if error.is_worth_another_try() => last = error,
                    answer => return answer.map(Some),
                }
            } else {
                let asked = self.inner.peers.ask::<M>(leader, &request, search.time_left());
                match search.unless_deposed(leader, asked).await {
                    Some(Ok(answer)) => return Ok(Some(answer)),
                    Some(Err(error)) if error.remote_code() == Some(RemoteCode::Unsupported) => {
                        return Ok(None);
                    }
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
