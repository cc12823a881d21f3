//! The client's side: any node that answers will do.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{BufMut, Bytes, BytesMut};
use onefold_transport::{AnyNode, Attempts, Class, Method, Peers, Persistence, Sessions};
use onefold_types::{GroupId, Revision};
use tokio::sync::Semaphore;

use super::methods::{
    AskAuth, At, Authenticate, ChangeAuth, Compact, DeleteRange, Hash, Identify, Import,
    LeaseGrant, LeaseKeepAlive, LeaseRevoke, LeaseTimeToLive, Leases, Once, Part, Poll, Put, Range,
    Status, Txn,
};
use super::watcher::PollWatcher;
use super::{error_of_call, large_txn};
use crate::limits::{REQUEST_TIMEOUT, WATCH_WAIT_MAX};
use crate::{
    Auth, AuthAnswer, AuthChange, AuthQuery, AuthToken, Caller, CompactRequest, CompactResponse,
    DeleteRangeRequest, DeleteRangeResponse, HashResponse, HashScope, Header, ImportResponse,
    ImportStep, KeyValue, Kv, KvError, LeaseGrantRequest, LeaseGrantResponse, LeaseId,
    LeaseKeepAliveResponse, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    LeasesResponse, PutRequest, PutResponse, RangePage, RangePart, RangePartRequest, RangeRequest,
    RangeResponse, SortOrder, SortTarget, StatusResponse, TxnRequest, TxnResponse, WatchBatch,
    WatchPoll, WatchRequest, Watcher,
};

/// Commands of one client under way at once.
const COMMANDS_MAX: usize = 256;

/// Those of one session. Each replica rewrites the list of a session's answers with every command.
const SESSION_COMMANDS_MAX: usize = 16;

/// How long one node may take for one attempt: a node that does not answer is worth another one's
/// try within the request's time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a range of the present is begun whose pages a compaction overtakes.
const RANGE_ATTEMPTS: usize = 3;

/// A keyspace reached through any of a list of nodes. Cheap to clone.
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

    fn at<T>(&self, request: T) -> At<T> {
        At { group: self.inner.group, caller: self.caller.clone(), request }
    }

    /// Calls for what changes nothing: nobody has to look whether it did.
    async fn read<M: Method>(&self, request: &M::Request) -> Result<M::Response, KvError> {
        self.call::<M>(request).await.map_err(|error| match error {
            KvError::TimedOut { reason } => KvError::Unavailable { reason },
            error => error,
        })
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

    /// Reads a range, page by page if it is large.
    async fn all_pages(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        let page = self.read::<Range>(&self.at(request.clone())).await?;
        if !page.cut {
            return Ok(page.response);
        }
        let in_key_order =
            request.sort_target == SortTarget::Key && request.sort_order != SortOrder::Descend;
        if !in_key_order {
            return Err(KvError::AnswerTooLarge);
        }
        self.rest_of_range(request, page).await
    }

    /// Fetches what did not fit into the first page, from the same revision.
    async fn rest_of_range(
        &self,
        request: RangeRequest,
        first: RangePage,
    ) -> Result<RangeResponse, KvError> {
        let mut response = first.response;
        let mut is_cut = first.cut;
        let limit = request.limit;
        // Another replica may answer the next page: it must have the revision.
        let is_present = request.revision == Revision::ZERO;
        let revision = if is_present { response.header.revision } else { request.revision };
        let mut request = RangeRequest { revision, serializable: false, ..request };
        let size =
            |kvs: &[KeyValue]| kvs.iter().map(|it| it.key.len() + it.value.len()).sum::<usize>();
        let mut bytes = size(&response.kvs);
        while is_cut {
            let Some(last) = response.kvs.last() else { break };
            request.key = after(&last.key);
            if limit > 0 {
                request.limit = limit - response.kvs.len() as u64;
            }
            let page = self.read::<Range>(&self.at(request.clone())).await?;
            bytes += size(&page.response.kvs);
            if bytes > self.inner.answer_bytes_max {
                return Err(KvError::AnswerTooLarge);
            }
            is_cut = page.cut;
            response.kvs.extend(page.response.kvs);
        }
        Ok(response)
    }
}

#[async_trait]
impl Kv for RemoteKv {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        for _ in 0..RANGE_ATTEMPTS {
            match self.all_pages(request.clone()).await {
                // The present is never compacted: that was the revision of the first page.
                Err(KvError::Compacted { .. }) if request.revision == Revision::ZERO => {}
                answer => return answer,
            }
        }
        let reason = "compactions have overtaken the pages of a large range".to_owned();
        Err(KvError::Unavailable { reason })
    }

    async fn range_part(&self, request: RangePartRequest) -> Result<RangePart, KvError> {
        self.read::<Part>(&self.at(request)).await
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

    async fn compact(&self, request: CompactRequest) -> Result<CompactResponse, KvError> {
        self.once::<Compact, _>(request).await
    }

    async fn status(&self) -> Result<StatusResponse, KvError> {
        self.read::<Status>(&self.at(())).await
    }

    async fn hash(&self, scope: HashScope) -> Result<HashResponse, KvError> {
        self.read::<Hash>(&self.at(scope)).await
    }

    async fn lease_grant(&self, request: LeaseGrantRequest) -> Result<LeaseGrantResponse, KvError> {
        self.once::<LeaseGrant, _>(request).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<LeaseRevokeResponse, KvError> {
        self.once::<LeaseRevoke, _>(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, KvError> {
        self.call::<LeaseKeepAlive>(&self.at(id)).await
    }

    async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, KvError> {
        self.read::<LeaseTimeToLive>(&self.at(request)).await
    }

    async fn leases(&self) -> Result<LeasesResponse, KvError> {
        self.read::<Leases>(&self.at(())).await
    }

    async fn watch_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        self.poll(request).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
        Ok(Box::new(PollWatcher::start(self.clone(), request).await?))
    }

    async fn import(&self, step: ImportStep) -> Result<ImportResponse, KvError> {
        self.once::<Import, _>(step).await
    }

    fn auth(&self) -> &dyn Auth {
        self
    }

    fn on_behalf_of(&self, caller: Caller) -> Arc<dyn Kv> {
        Arc::new(Self { inner: self.inner.clone(), caller })
    }
}

#[async_trait]
impl Auth for RemoteKv {
    async fn change(&self, change: AuthChange) -> Result<Header, KvError> {
        self.once::<ChangeAuth, _>(change).await
    }

    async fn ask(&self, query: AuthQuery) -> Result<AuthAnswer, KvError> {
        self.read::<AskAuth>(&self.at(query)).await
    }

    async fn authenticate(&self, name: String, password: String) -> Result<AuthToken, KvError> {
        self.call::<Authenticate>(&self.at((name, password))).await
    }

    async fn identify(&self, token: &str) -> Result<Caller, KvError> {
        self.read::<Identify>(&self.at(token.to_owned())).await
    }
}

/// The smallest key after this one.
fn after(key: &Bytes) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}
