//! Which call carries each operation on a keyspace that is elsewhere, and what that call needs.

use std::sync::Arc;

use async_trait::async_trait;
use onefold_transport::Method;

use super::methods::{
    AskAuth, At, Authenticate, ChangeAuth, Compact, DeleteRange, Hash, Identify, Import,
    LeaseGrant, LeaseKeepAlive, LeaseRevoke, LeaseTimeToLive, Leases, Once, Part, Put, Status,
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

/// The replica that answers a small question best.
#[derive(Clone, Copy)]
pub(crate) enum Answerer {
    Leader,
    /// One that stays the same across elections.
    Reader,
    /// Any, from what it has.
    Any,
}

/// How long a command may take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Labour {
    Little,
    GrowsWithKeyspace,
}

/// Takes calls to the replicas of a keyspace, and so is a [`Kv`]. A client asks any node, and a node ranks the holders.
pub(crate) trait Carrier: Send + Sync + 'static {
    /// The request with its keyspace and caller.
    fn at<T>(&self, request: T) -> At<T>;

    fn with_caller(&self, caller: Caller) -> Self;

    /// Sends a command until it is answered, executed once.
    fn command<M, T>(
        &self,
        request: T,
        labour: Labour,
    ) -> impl Future<Output = Result<M::Response, KvError>> + Send
    where
        M: Method<Request = Once<T>, Response: Headed>,
        T: Send + Sync;

    /// Sends a request with little work that is harmless to repeat.
    fn question<M>(
        &self,
        answerer: Answerer,
        request: &M::Request,
    ) -> impl Future<Output = Result<M::Response, KvError>> + Send
    where
        M: Method<Request: Sync, Response: Headed>;

    /// Sends a read whose work grows with the keyspace. A replica may answer a weak one from what it has.
    fn scan<M>(
        &self,
        is_weak: bool,
        request: &M::Request,
    ) -> impl Future<Output = Result<M::Response, KvError>> + Send
    where
        M: Method<Request: Sync, Response: Headed>;

    /// Reads a range of any size.
    fn carry_range(
        &self,
        request: RangeRequest,
    ) -> impl Future<Output = Result<RangeResponse, KvError>> + Send;

    /// Runs a transaction, however much it reads.
    fn carry_txn(
        &self,
        request: TxnRequest,
    ) -> impl Future<Output = Result<TxnResponse, KvError>> + Send;

    fn carry_poll(
        &self,
        request: WatchPoll,
    ) -> impl Future<Output = Result<WatchBatch, KvError>> + Send;

    fn carry_watch(
        &self,
        request: WatchRequest,
    ) -> impl Future<Output = Result<Box<dyn Watcher>, KvError>> + Send;
}

#[async_trait]
impl<C: Carrier> Kv for C {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        self.carry_range(request).await
    }

    async fn range_part(&self, request: RangePartRequest) -> Result<RangePart, KvError> {
        self.scan::<Part>(request.serializable, &self.at(request)).await
    }

    async fn put(&self, request: PutRequest) -> Result<PutResponse, KvError> {
        self.command::<Put, _>(request, Labour::Little).await
    }

    async fn delete_range(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, KvError> {
        self.command::<DeleteRange, _>(request, Labour::Little).await
    }

    async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        self.carry_txn(request).await
    }

    async fn compact(&self, request: CompactRequest) -> Result<CompactResponse, KvError> {
        let labour = if request.physical { Labour::GrowsWithKeyspace } else { Labour::Little };
        self.command::<Compact, _>(request, labour).await
    }

    async fn status(&self) -> Result<StatusResponse, KvError> {
        self.question::<Status>(Answerer::Any, &self.at(())).await.map_err(unanswered_read)
    }

    async fn hash(&self, scope: HashScope) -> Result<HashResponse, KvError> {
        self.scan::<Hash>(true, &self.at(scope)).await
    }

    async fn lease_grant(&self, request: LeaseGrantRequest) -> Result<LeaseGrantResponse, KvError> {
        self.command::<LeaseGrant, _>(request, Labour::Little).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<LeaseRevokeResponse, KvError> {
        self.command::<LeaseRevoke, _>(id, Labour::Little).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, KvError> {
        self.question::<LeaseKeepAlive>(Answerer::Leader, &self.at(id)).await
    }

    async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, KvError> {
        self.question::<LeaseTimeToLive>(Answerer::Leader, &self.at(request))
            .await
            .map_err(unanswered_read)
    }

    async fn leases(&self) -> Result<LeasesResponse, KvError> {
        self.question::<Leases>(Answerer::Reader, &self.at(())).await.map_err(unanswered_read)
    }

    async fn watch_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        self.carry_poll(request).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
        self.carry_watch(request).await
    }

    async fn import(&self, step: ImportStep) -> Result<ImportResponse, KvError> {
        self.command::<Import, _>(step, Labour::Little).await
    }

    fn auth(&self) -> &dyn Auth {
        self
    }

    fn on_behalf_of(&self, caller: Caller) -> Arc<dyn Kv> {
        Arc::new(self.with_caller(caller))
    }
}

/// Passwords and tokens go to the reader, since a token lives on only at the replica that it is shown to.
#[async_trait]
impl<C: Carrier> Auth for C {
    async fn change(&self, change: AuthChange) -> Result<Header, KvError> {
        self.command::<ChangeAuth, _>(change, Labour::Little).await
    }

    async fn ask(&self, query: AuthQuery) -> Result<AuthAnswer, KvError> {
        self.question::<AskAuth>(Answerer::Any, &self.at(query)).await.map_err(unanswered_read)
    }

    async fn authenticate(&self, name: String, password: String) -> Result<AuthToken, KvError> {
        self.question::<Authenticate>(Answerer::Reader, &self.at((name, password))).await
    }

    async fn identify(&self, token: &str) -> Result<Caller, KvError> {
        self.question::<Identify>(Answerer::Reader, &self.at(token.to_owned()))
            .await
            .map_err(unanswered_read)
    }
}

/// An answer that may say where the store stands.
pub(crate) trait Headed {
    fn header(&self) -> Option<Header> {
        None
    }
}

macro_rules! headed {
    ($($response:ty),*) => {
        $(
            impl Headed for $response {
                fn header(&self) -> Option<Header> {
                    Some(self.header)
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

impl Headed for AuthAnswer {}
impl Headed for AuthToken {}
impl Headed for Caller {}

impl Headed for Header {
    fn header(&self) -> Option<Header> {
        Some(*self)
    }
}

impl Headed for RangePage {
    fn header(&self) -> Option<Header> {
        Some(self.response.header)
    }
}

/// The answer to a batch.
impl<T> Headed for (Header, T) {
    fn header(&self) -> Option<Header> {
        Some(self.0)
    }
}

/// The error of a call that changes nothing: nobody has to look whether it did.
pub(crate) fn unanswered_read(error: KvError) -> KvError {
    match error {
        KvError::TimedOut { reason } => KvError::Unavailable { reason },
        error => error,
    }
}
