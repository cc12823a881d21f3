//! The client's side: any node that answers will do.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_transport::{AnyNode, Attempts, Class, Method, Peers, Persistence, Sessions};
use onefold_types::GroupId;
use tokio::sync::Semaphore;

use super::methods::{At, Once, Poll, Txn};
use super::watcher::PollWatcher;
use super::{
    Answerer, Carrier, Headed, Labour, error_of_call, large_range, large_txn, unanswered_read,
};
use crate::limits::{REQUEST_TIMEOUT, WATCH_WAIT_MAX};
use crate::{
    Caller, KvError, RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchBatch, WatchPoll,
    WatchRequest, Watcher,
};

/// Commands of one client under way at once.
const COMMANDS_MAX: usize = 256;

/// Those of one session. Each replica rewrites the list of a session's answers with every command.
const SESSION_COMMANDS_MAX: usize = 16;

/// How long one node may take for one attempt: a node that does not answer is worth another one's
/// try within the request's time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// A keyspace reached through any of a list of nodes, as a [`Kv`](crate::Kv) and an [`Auth`](crate::Auth). Cheap to clone.
///
/// Writes carry a session, so that one which is sent again after a broken connection is executed
/// once.
#[derive(Clone)]
pub struct RemoteKv {
    inner: Arc<Inner>,
    caller: Caller,
}

struct Inner {
    nodes: AnyNode,
    group: GroupId,
    sessions: Sessions,
    commands: Semaphore,
    /// Most bytes of keys and values that are gathered for one range.
    answer_bytes_max: usize,
}

impl RemoteKv {
    /// Reaches the keyspace of `group` through the nodes at these peer addresses, `host:port`.
    pub fn new(peers: Peers, group: GroupId, addresses: Vec<String>) -> Self {
        Self::bounded(peers, group, addresses, usize::MAX)
    }

    /// As [`new`](Self::new), for a node, which refuses a range of more than so many bytes.
    pub(crate) fn bounded(
        peers: Peers,
        group: GroupId,
        addresses: Vec<String>,
        answer_bytes_max: usize,
    ) -> Self {
        let nodes = AnyNode::new(peers, addresses);
        let (sessions, commands) =
            (Sessions::new(SESSION_COMMANDS_MAX), Semaphore::new(COMMANDS_MAX));
        let inner = Arc::new(Inner { nodes, group, sessions, commands, answer_bytes_max });
        Self { inner, caller: Caller::Trusted }
    }

    /// A client whose caller is [let in](Caller::let_in).
    pub(super) fn let_in(&self) -> Self {
        Self { inner: self.inner.clone(), caller: self.caller.let_in() }
    }

    /// Calls until a node answers, or the time is over.
    async fn call<M: Method>(&self, request: &M::Request) -> Result<M::Response, KvError> {
        self.call_for::<M>(request, ATTEMPT_TIMEOUT).await
    }

    async fn call_for<M: Method>(
        &self,
        request: &M::Request,
        attempt: Duration,
    ) -> Result<M::Response, KvError> {
        let attempts = Attempts {
            class: Class::Call,
            timeout: attempt,
            persistence: Persistence::Within(REQUEST_TIMEOUT.max(attempt)),
            is_final: |error| !error_of_call(error.clone().into()).is_worth_another_try(),
        };
        let reply = self.inner.nodes.call::<M>(request, Bytes::new(), attempts).await;
        Ok(reply.map_err(error_of_call)?.response)
    }

    /// Sends a command until it is answered, executed once.
    async fn once<M, T>(&self, request: T) -> Result<M::Response, KvError>
    where
        M: Method<Request = Once<T>>,
    {
        let _room = self.inner.commands.acquire().await.expect("the semaphore is never closed");
        let turn = self.inner.sessions.turn();
        let session = Some(turn.tag());
        let (group, caller) = (self.inner.group, self.caller.clone());
        self.call::<M>(&Once { group, caller, session, request }).await
    }

    /// A poll waits as long as it was asked to, and then for the answer.
    pub(super) async fn poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        let wait = request.wait.min(WATCH_WAIT_MAX);
        self.call_for::<Poll>(&self.at(request), wait + ATTEMPT_TIMEOUT).await
    }
}

/// The node that is asked chooses the replica.
impl Carrier for RemoteKv {
    fn at<T>(&self, request: T) -> At<T> {
        At { group: self.inner.group, caller: self.caller.clone(), request }
    }

    fn with_caller(&self, caller: Caller) -> Self {
        Self { inner: self.inner.clone(), caller }
    }

    async fn command<M, T>(&self, request: T, _: Labour) -> Result<M::Response, KvError>
    where
        M: Method<Request = Once<T>, Response: Headed>,
        T: Send + Sync,
    {
        self.once::<M, T>(request).await
    }

    async fn question<M>(&self, _: Answerer, request: &M::Request) -> Result<M::Response, KvError>
    where
        M: Method<Request: Sync, Response: Headed>,
    {
        self.call::<M>(request).await
    }

    async fn scan<M>(&self, _: bool, request: &M::Request) -> Result<M::Response, KvError>
    where
        M: Method<Request: Sync, Response: Headed>,
    {
        self.call::<M>(request).await.map_err(unanswered_read)
    }

    async fn carry_range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        large_range::read(self, &request, self.inner.answer_bytes_max).await
    }

    async fn carry_txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        if !request.is_read_only() {
            return self.once::<Txn, _>(request).await;
        }
        match self.once::<Txn, _>(request.clone()).await {
            Err(KvError::AnswerTooLarge) => {}
            answer => return answer,
        }
        let run_outline = || self.once::<Txn, _>(large_txn::outline(&request));
        Box::pin(large_txn::read(self, &request, run_outline)).await
    }

    async fn carry_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        self.poll(request).await
    }

    async fn carry_watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
        Ok(Box::new(PollWatcher::start(self.clone(), request).await?))
    }
}
