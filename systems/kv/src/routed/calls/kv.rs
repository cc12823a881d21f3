//! A keyspace as a node without a replica serves it: what goes to which holder.

use std::sync::Arc;

use async_trait::async_trait;
use onefold_transport::Method;
use onefold_types::{NodeId, Revision, SessionTag};
use tokio::time::timeout;

use super::ranking::Choice;
use super::reads::Reading;
use super::tour::{Attempt, Persistence, Tour, Way};
use super::{Relay, barrier};
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::methods::{
    AskAuth, At, Authenticate, ChangeAuth, Compact, DeleteRange, Hash, Identify, Import,
    LeaseGrant, LeaseKeepAlive, LeaseRevoke, LeaseTimeToLive, Leases, Once, Part, Put, Status, Txn,
};
use crate::{
    Auth, AuthAnswer, AuthChange, AuthQuery, AuthToken, Caller, CompactRequest, CompactResponse,
    DeleteRangeRequest, DeleteRangeResponse, HashResponse, HashScope, Header, ImportResponse,
    ImportStep, Kv, KvError, LeaseGrantRequest, LeaseGrantResponse, LeaseId,
    LeaseKeepAliveResponse, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    LeasesResponse, PutRequest, PutResponse, RangePage, RangePart, RangePartRequest, RangeRequest,
    RangeResponse, StatusResponse, TxnRequest, TxnResponse, WatchBatch, WatchPoll, WatchRequest,
    Watcher,
};

/// An answer that says where the store stands.
pub(crate) trait Headed {
    fn header(&self) -> Header;
}

macro_rules! headed {
    ($($response:ty),*) => {
        $(
            impl Headed for $response {
                fn header(&self) -> Header {
                    self.header
                }
            }
        )*
    };
}

headed!(
    CompactResponse,
    DeleteRangeResponse,
    HashResponse,
    ImportResponse,
    LeaseGrantResponse,
    LeaseKeepAliveResponse,
    LeaseRevokeResponse,
    LeaseTimeToLiveResponse,
    LeasesResponse,
    PutResponse,
    RangePart,
    RangeResponse,
    StatusResponse,
    TxnResponse
);

impl Headed for Header {
    fn header(&self) -> Header {
        *self
    }
}

impl Headed for RangePage {
    fn header(&self) -> Header {
        self.response.header
    }
}

/// The answer to a batch.
impl<T> Headed for (Header, T) {
    fn header(&self) -> Header {
        self.0
    }
}

/// The error of a call that changes nothing: nobody has to look whether it did.
pub(super) fn unanswered_read(error: KvError) -> KvError {
    match error {
        KvError::TimedOut { reason } => KvError::Unavailable { reason },
        error => error,
    }
}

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

    pub(super) fn at<T>(&self, request: T) -> At<T> {
        At { group: self.relay.group, caller: self.caller.clone(), request }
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
    async fn send<M: Method>(
        &self,
        way: Way,
        request: &M::Request,
    ) -> Result<M::Response, KvError> {
        self.call(way, |attempt| self.relay.ask::<M>(attempt, request)).await
    }

    /// The same where the client is told a revision.
    async fn send_headed<M>(&self, way: Way, request: &M::Request) -> Result<M::Response, KvError>
    where
        M: Method<Response: Headed>,
    {
        let response = self.send::<M>(way, request).await?;
        self.relay.note_answer(response.header());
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
        let answer = self.send_headed::<M>(way, &once).await;
        self.relay.note_write();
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

    /// The way of a small question that any replica may answer.
    fn weak_way(&self) -> Way {
        Way { choice: self.relay.weak_choice(), is_long: false }
    }
}

#[async_trait]
impl Kv for RelayKv {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        self.whole_range(request).await
    }

    async fn range_part(&self, request: RangePartRequest) -> Result<RangePart, KvError> {
        let reading = Reading { is_weak: request.serializable, is_long: true };
        let request = self.at(request);
        self.read(reading, |attempt| self.relay.ask::<Part>(attempt, &request)).await
    }

    async fn put(&self, request: PutRequest) -> Result<PutResponse, KvError> {
        self.once::<Put, _>(request).await
    }

    async fn delete_range(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, KvError> {
        self.once::<DeleteRange, _>(request).await
    }

    async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        if request.is_read_only() {
            return self.read_only_txn(request).await;
        }
        self.once::<Txn, _>(request).await
    }

    async fn compact(&self, request: CompactRequest) -> Result<CompactResponse, KvError> {
        let way = Way { choice: Choice::Leader, is_long: request.physical };
        self.write::<Compact, _>(way, request).await
    }

    async fn status(&self) -> Result<StatusResponse, KvError> {
        let answer = self.send_headed::<Status>(self.weak_way(), &self.at(())).await;
        answer.map_err(unanswered_read)
    }

    async fn hash(&self, scope: HashScope) -> Result<HashResponse, KvError> {
        let reading = Reading { is_weak: true, is_long: true };
        let request = self.at(scope);
        self.read(reading, |attempt| self.relay.ask::<Hash>(attempt, &request)).await
    }

    async fn lease_grant(&self, request: LeaseGrantRequest) -> Result<LeaseGrantResponse, KvError> {
        self.once::<LeaseGrant, _>(request).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<LeaseRevokeResponse, KvError> {
        self.once::<LeaseRevoke, _>(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, KvError> {
        self.send_headed::<LeaseKeepAlive>(Way::LEADER, &self.at(id)).await
    }

    async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, KvError> {
        let answer = self.send_headed::<LeaseTimeToLive>(Way::LEADER, &self.at(request)).await;
        answer.map_err(unanswered_read)
    }

    async fn leases(&self) -> Result<LeasesResponse, KvError> {
        let answer = self.send_headed::<Leases>(Way::READER, &self.at(())).await;
        answer.map_err(unanswered_read)
    }

    async fn watch_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        self.remote().watch_poll(request).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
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

    async fn import(&self, step: ImportStep) -> Result<ImportResponse, KvError> {
        self.once::<Import, _>(step).await
    }

    fn auth(&self) -> &dyn Auth {
        self
    }

    fn on_behalf_of(&self, caller: Caller) -> Arc<dyn Kv> {
        Arc::new(Self::new(self.relay.clone(), caller))
    }
}

/// Passwords and tokens go to the reader: it stays the same across elections, and a token lives on only at the
/// holder that it is shown to.
#[async_trait]
impl Auth for RelayKv {
    async fn change(&self, change: AuthChange) -> Result<Header, KvError> {
        self.once::<ChangeAuth, _>(change).await
    }

    async fn ask(&self, query: AuthQuery) -> Result<AuthAnswer, KvError> {
        let answer = self.send::<AskAuth>(self.weak_way(), &self.at(query)).await;
        answer.map_err(unanswered_read)
    }

    async fn authenticate(&self, name: String, password: String) -> Result<AuthToken, KvError> {
        self.send::<Authenticate>(Way::READER, &self.at((name, password))).await
    }

    async fn identify(&self, token: &str) -> Result<Caller, KvError> {
        let answer = self.send::<Identify>(Way::READER, &self.at(token.to_owned())).await;
        answer.map_err(unanswered_read)
    }
}
