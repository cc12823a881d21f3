//! A keyspace as a node without a replica serves it: what goes to which holder.

use std::sync::Arc;

use onefold_transport::Method;
use onefold_types::{NodeId, Revision, SessionTag};
use tokio::time::timeout;

use super::ranking::Choice;
use super::reads::Reading;
use super::tour::{Attempt, Persistence, Tour, Way};
use super::{Relay, barrier};
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::methods::{At, Once, Txn};
use crate::remote::{Answerer, Carrier, Headed, Labour, unanswered_read};
use crate::{
    Caller, Kv, KvError, RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchBatch,
    WatchPoll, WatchRequest, Watcher,
};

/// A keyspace through its holders. Cheap to clone.
///
/// Every attempt at a write carries the same session, so it is executed once however many holders are asked.
#[derive(Clone)]
pub(crate) struct RelayKv {
    pub(super) relay: Arc<Relay>,
    pub(super) caller: Caller,
    persistence: Persistence,
    /// Of the request of another process that this handle was made for.
    session: Option<SessionTag>,
}

impl RelayKv {
    /// For this node, and the clients of its gateways.
    pub(crate) fn new(relay: Arc<Relay>, caller: Caller) -> Self {
        Self { relay, caller, persistence: Persistence::WholeTime, session: None }
    }

    /// For one request of another process, which repeats it with the same session if it has to.
    pub(crate) fn for_request(
        relay: Arc<Relay>,
        caller: Caller,
        session: Option<SessionTag>,
    ) -> Self {
        Self { relay, caller, persistence: Persistence::OneRound, session }
    }

    /// The keyspace as a client from outside asks the same holders.
    pub(super) fn remote(&self) -> Arc<dyn Kv> {
        self.relay.state().remote.on_behalf_of(self.caller.clone())
    }

    /// Has `ask` try one holder after the other. It must be harmless to repeat, and to drop.
    pub(super) async fn call<T, F>(
        &self,
        way: Way,
        ask: impl Fn(Attempt) -> F,
    ) -> Result<T, KvError>
    where
        F: Future<Output = Result<T, KvError>>,
    {
        let mut tour = Tour::begin(&self.relay, way, self.persistence);
        loop {
            let attempt = tour.next_attempt().await?;
            let answer = tokio::select! {
                biased;
                answer = ask(attempt) => Some(answer),
                () = tour.until_hopeless(attempt.node) => None,
            };
            match answer {
                None => tour.note_left(attempt.node),
                Some(Err(error)) if error.is_worth_another_try() => {
                    tour.note_failed(attempt.node, error);
                }
                Some(answer) => return answer,
            }
        }
    }

    /// Sends a request that is harmless to repeat.
    async fn send<M>(&self, way: Way, request: &M::Request) -> Result<M::Response, KvError>
    where
        M: Method<Response: Headed>,
    {
        let response = self.call(way, |attempt| self.relay.ask::<M>(attempt, request)).await?;
        if let Some(header) = response.header() {
            self.relay.note_answer(header);
        }
        Ok(response)
    }

    /// Sends a command until it is answered, executed once.
    pub(super) async fn write<M, T>(&self, way: Way, request: T) -> Result<M::Response, KvError>
    where
        M: Method<Request = Once<T>, Response: Headed>,
    {
        let Ok(room) = timeout(REQUEST_TIMEOUT, self.relay.commands.acquire()).await else {
            let reason = "too many writes wait for the nodes of their keyspace".to_owned();
            return Err(KvError::Overloaded { reason });
        };
        let _room = room.expect("the semaphore is never closed");
        let turn = self.relay.sessions.turn();
        let session = Some(self.session.unwrap_or(turn.tag()));
        let once = Once { group: self.relay.group, caller: self.caller.clone(), session, request };
        let answer = self.send::<M>(way, &once).await;
        self.relay.note_write(answer.as_ref().is_err_and(KvError::is_worth_another_try));
        answer
    }

    /// Sends a command with little work to the leader until it is answered, executed once.
    pub(crate) async fn once<M, T>(&self, request: T) -> Result<M::Response, KvError>
    where
        M: Method<Request = Once<T>, Response: Headed>,
    {
        self.write::<M, T>(Way::LEADER, request).await
    }

    /// Has the first holder that can answer a linearizable read answer this one, and tells which that was.
    pub(crate) async fn read_at_any<M, T>(
        &self,
        request: &M::Request,
    ) -> Result<(NodeId, T), KvError>
    where
        M: Method<Response = Result<T, KvError>>,
    {
        let answer = self.call(Way::READER, |attempt| self.ask_for::<M, T>(attempt, request)).await;
        answer.map_err(unanswered_read)
    }

    async fn ask_for<M, T>(
        &self,
        attempt: Attempt,
        request: &M::Request,
    ) -> Result<(NodeId, T), KvError>
    where
        M: Method<Response = Result<T, KvError>>,
    {
        let response = self.relay.ask::<M>(attempt, request).await?;
        Ok((attempt.node, response?))
    }
}

impl Carrier for RelayKv {
    fn at<T>(&self, request: T) -> At<T> {
        At { group: self.relay.group, caller: self.caller.clone(), request }
    }

    fn with_caller(&self, caller: Caller) -> Self {
        Self::new(self.relay.clone(), caller)
    }

    async fn command<M, T>(&self, request: T, labour: Labour) -> Result<M::Response, KvError>
    where
        M: Method<Request = Once<T>, Response: Headed>,
        T: Send + Sync,
    {
        let way = Way { choice: Choice::Leader, is_long: labour == Labour::GrowsWithKeyspace };
        self.write::<M, T>(way, request).await
    }

    async fn question<M>(
        &self,
        answerer: Answerer,
        request: &M::Request,
    ) -> Result<M::Response, KvError>
    where
        M: Method<Request: Sync, Response: Headed>,
    {
        let choice = match answerer {
            Answerer::Leader => Choice::Leader,
            Answerer::Reader => Choice::Reader,
            Answerer::Any => self.relay.weak_choice(),
        };
        self.send::<M>(Way { choice, is_long: false }, request).await
    }

    async fn scan<M>(&self, is_weak: bool, request: &M::Request) -> Result<M::Response, KvError>
    where
        M: Method<Request: Sync, Response: Headed>,
    {
        let reading = Reading { is_weak, is_long: true };
        self.read(reading, |attempt| self.relay.ask::<M>(attempt, request)).await
    }

    async fn carry_range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        self.whole_range(request).await
    }

    async fn carry_txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        if request.is_read_only() {
            return self.read_only_txn(request).await;
        }
        self.once::<Txn, _>(request).await
    }

    async fn carry_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        self.remote().watch_poll(request).await
    }

    async fn carry_watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
        let remote = self.remote();
        let floor = self.relay.seen();
        let watcher = remote.watch(request.clone()).await?;
        if request.from_revision != Revision::ZERO || watcher.header().revision >= floor {
            return Ok(watcher);
        }
        // Writes go to the leader, so "from now on" at this holder would include some that were acknowledged.
        let trusted = Self { caller: Caller::Trusted, ..self.clone() };
        let latest = trusted.page(barrier(self.relay.group).request).await?;
        let from_revision = latest.response.header.revision.next();
        remote.watch(WatchRequest { from_revision, ..request }).await
    }
}
