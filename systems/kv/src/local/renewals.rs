//! Keep-alives: all that come while some are under way share the next call to the leader, and its confirmation.

use futures::future::try_join_all;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::LocalKv;
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::methods::{KeepAliveHere, RenewHere};
use crate::{Caller, KvError, LeaseId, LeaseKeepAliveResponse};

/// Most keep-alives of a keyspace that wait on one node, and so most in one call.
const WAITING_MAX: usize = 64 << 10;

type Reply = oneshot::Sender<Result<LeaseKeepAliveResponse, KvError>>;

#[derive(Default)]
pub(super) struct Renewals(Mutex<State>);

#[derive(Default)]
struct State {
    waiting: Vec<(LeaseId, Reply)>,
    /// Whether a task takes what waits.
    is_renewing: bool,
}

impl Renewals {
    fn add(&self, id: LeaseId, reply: Reply) -> Result<bool, KvError> {
        let mut state = self.0.lock();
        if state.waiting.len() >= WAITING_MAX {
            return Err(KvError::Overloaded { reason: "too many keep-alives wait".to_owned() });
        }
        state.waiting.push((id, reply));
        Ok(!std::mem::replace(&mut state.is_renewing, true))
    }

    /// Those whose clients still wait; nothing once there are none, and then the task must end.
    fn take(&self) -> Option<(Vec<LeaseId>, Vec<Reply>)> {
        let mut state = self.0.lock();
        state.waiting.retain(|(_, reply)| !reply.is_closed());
        state.is_renewing = !state.waiting.is_empty();
        state.is_renewing.then(|| std::mem::take(&mut state.waiting).into_iter().unzip())
    }
}

impl LocalKv {
    /// Renews a lease, wherever the leader is.
    pub(super) async fn renew(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, KvError> {
        let (reply, answer) = oneshot::channel();
        let is_first = self.inner.renewals.add(id, reply)?;
        if is_first {
            spawn(self.for_caller(Caller::Trusted, None).renew_waiting());
        }
        match timeout(REQUEST_TIMEOUT, answer).await {
            Ok(Ok(answer)) => answer,
            _ => Err(KvError::Unavailable { reason: "no leader has renewed the lease".to_owned() }),
        }
    }

    async fn renew_waiting(self) {
        while let Some((ids, replies)) = self.inner.renewals.take() {
            let renewed = self.renew_all(&ids).await;
            for (at, reply) in replies.into_iter().enumerate() {
                // Who asked may have given up.
                match renewed.as_ref().map(|answers| answers.get(at)) {
                    Ok(Some(answer)) => drop(reply.send(Ok(*answer))),
                    Ok(None) => {}
                    Err(error) => drop(reply.send(Err(error.clone()))),
                }
            }
        }
    }

    async fn renew_all(&self, ids: &[LeaseId]) -> Result<Vec<LeaseKeepAliveResponse>, KvError> {
        let asked = self.at_leader::<RenewHere, _, _>(ids.to_vec(), || self.renew_here(ids));
        if let Some((header, seconds)) = asked.await? {
            let answer = |(&id, ttl_seconds)| LeaseKeepAliveResponse { header, id, ttl_seconds };
            return Ok(ids.iter().zip(seconds).map(answer).collect());
        }
        // A leader of version 0.1.0 renews one at a time.
        let one = |&id| self.at_leader::<KeepAliveHere, _, _>(id, move || self.keep_alive_here(id));
        Ok(try_join_all(ids.iter().map(one)).await?.into_iter().map_while(|it| it).collect())
    }
}
