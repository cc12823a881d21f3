//! The state that all gRPC services of one keyspace share, and the admission of their calls.

use std::sync::Arc;
use std::time::Duration;

use onefold_authz::Action;
use onefold_kv::{AuthQuery, AuthToken, Caller, Header, Kv, KvError, Proof, RangeRequest};
use onefold_types::Revision;
use prost::Message;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Response, Status, Streaming};

use crate::admission::{Admission, Permit};
use crate::authorization::CallContext;
use crate::capacity::Capacity;
use crate::client::Client;
use crate::convert::number;
use crate::interceptor::Interceptor;
use crate::metrics::Metrics;
use crate::proto::etcdserverpb::ResponseHeader;
use crate::{ClusterControl, ClusterView, Options, errors};

/// Metadata in which clients show their token, in the order of their weight.
const TOKEN: [&str; 2] = ["token", "authorization"];

/// What stands before a token in an `authorization`, if anything does.
pub(crate) const TOKEN_SCHEME: &str = "Bearer ";

/// Metadata by which clients ask to be refused rather than kept waiting without a leader.
const REQUIRE_LEADER: &str = "hasleader";

/// How long such a client is kept waiting all the same, and how often the node looks for a leader meanwhile.
const LEADER_WAIT: Duration = Duration::from_millis(300);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// What a gRPC method returns.
pub(crate) type Reply<T> = Result<Response<T>, Status>;

/// The store, the cluster and the bounds, behind every service. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Gateway {
    /// For callers who do not say who they are. Calls take theirs from [`Admitted`].
    kv: Arc<dyn Kv>,
    /// For the node itself, which may read whatever the users of the store may.
    own: Arc<dyn Kv>,
    pub(crate) cluster: Arc<dyn ClusterView>,
    pub(crate) control: Arc<dyn ClusterControl>,
    pub(crate) admission: Admission,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) interceptor: Interceptor,
    pub(crate) options: Options,
    pub(crate) shutdown: CancellationToken,
    /// Held by the one call that asks other nodes for the leader. Further calls wait behind it.
    leader_search: Arc<Mutex<()>>,
}

impl Gateway {
    pub(crate) fn new(
        kv: Arc<dyn Kv>,
        cluster: Arc<dyn ClusterView>,
        control: Arc<dyn ClusterControl>,
        (options, capacity): (Options, &Capacity),
        shutdown: CancellationToken,
    ) -> Self {
        let own = kv.on_behalf_of(Caller::Trusted);
        let kv = kv.on_behalf_of(Caller::Anonymous);
        let (admission, metrics) = (Admission::new(capacity), Arc::new(Metrics::new(capacity)));
        let interceptor = Interceptor::new(Arc::clone(&metrics), options.authorization.clone());
        Self {
            kv,
            own,
            cluster,
            control,
            admission,
            metrics,
            interceptor,
            options,
            shutdown,
            leader_search: Arc::default(),
        }
    }

    /// The node's own store, for what no call asks for.
    pub(crate) fn own_store(&self) -> &dyn Kv {
        &*self.own
    }

    /// A token for a user's password.
    pub(crate) async fn authenticate(
        &self,
        name: String,
        password: String,
    ) -> Result<AuthToken, KvError> {
        self.kv.auth().authenticate(name, password).await
    }

    /// The header of an answer of the store.
    pub(crate) fn header(&self, header: Header) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.cluster.cluster_id(),
            member_id: self.cluster.member_id(),
            revision: number(header.revision.get()),
            raft_term: header.raft_term.get(),
        })
    }

    /// The header of an answer that does not concern the store.
    pub(crate) fn cluster_header(&self) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.cluster.cluster_id(),
            member_id: self.cluster.member_id(),
            revision: 0,
            raft_term: self.cluster.status().raft_term,
        })
    }

    /// Takes a call in: whether it may be served now, and by which store for whom.
    pub(crate) async fn admit<T: Message>(
        &self,
        request: Request<T>,
    ) -> Result<Admitted<T>, Status> {
        let (metadata, extensions, request) = request.into_parts();
        let kv = self.enter(&metadata, &extensions).await?;
        let kv = identified(kv, &metadata, &extensions).await.map_err(errors::status)?;
        self.count(&extensions, request, kv)
    }

    /// Admits a call without identifying its caller, as a login needs.
    pub(crate) async fn admit_unauthenticated<T: Message>(
        &self,
        request: Request<T>,
    ) -> Result<Admitted<T>, Status> {
        let (metadata, extensions, request) = request.into_parts();
        let kv = self.enter(&metadata, &extensions).await?;
        self.count(&extensions, request, kv)
    }

    /// Takes a stream of requests in. What each of them costs is counted where it is served.
    ///
    /// As in etcd, one with a token that is not valid comes in, and each of its requests is refused.
    /// One that requires a leader comes in without one, too: clients give up for good what is refused
    /// for that, and mostly there is another leader in a moment.
    pub(crate) async fn admit_stream<T>(
        &self,
        request: Request<Streaming<T>>,
    ) -> Result<AdmittedStream<T>, Status> {
        let (metadata, extensions, requests) = request.into_parts();
        let kv = self.store(&extensions);
        let kv = match identified(kv.clone(), &metadata, &extensions).await {
            Err(KvError::Auth(_)) => kv.on_behalf_of(nobody()),
            result => result.map_err(errors::status)?,
        };
        Ok(AdmittedStream { requests, kv, requires_leader: requires_leader(&metadata) })
    }

    /// The entry of every call: what is known of it beside its message decides whether it comes
    /// in and which store serves it.
    async fn enter(
        &self,
        metadata: &MetadataMap,
        connection: &Extensions,
    ) -> Result<Arc<dyn Kv>, Status> {
        if requires_leader(metadata) && self.cluster.leader().is_none() {
            // Boxed, so that its timer does not enlarge the future of every call.
            Box::pin(self.await_leader()).await?;
        }
        Ok(self.store(connection))
    }

    /// Outlasts a planned move of the leadership, which no client should notice.
    async fn await_leader(&self) -> Result<(), Status> {
        let found = async {
            let _alone = self.leader_search.lock().await;
            while self.cluster.leader().is_none() {
                sleep(LEADER_POLL_INTERVAL).await;
                self.cluster.catch_up().await;
            }
        };
        timeout(LEADER_WAIT, found).await.map_err(|_| errors::no_leader())
    }

    /// The store that serves a call, for those that are let in whatever state this node is in; so
    /// far for whom the connection's certificate names, or for a caller who does not say who it is.
    pub(crate) fn store(&self, connection: &Extensions) -> Arc<dyn Kv> {
        let name =
            connection.get::<Client>().and_then(|client| Some(&*client.subject.as_ref()?.name));
        match name.filter(|_| self.options.certificates_name_users) {
            // A certificate does not end with a password.
            Some(name) => self
                .kv
                .on_behalf_of(Caller::User(Proof { name: name.to_owned(), revision: 0 }).let_in()),
            None => self.kv.clone(),
        }
    }

    fn count<T: Message>(
        &self,
        extensions: &Extensions,
        request: T,
        kv: Arc<dyn Kv>,
    ) -> Result<Admitted<T>, Status> {
        let bytes = request.encoded_len();
        if bytes > self.options.request_bytes_max {
            return Err(errors::request_too_large());
        }
        let client = extensions.get::<Client>().map(|client| client.address);
        let call_context =
            CallContext::of(extensions).inspect(|it| it.note_request(&request)).cloned();
        let _permit = self.admission.request(client, bytes)?;
        Ok(Admitted { request, kv, call_context, _permit })
    }
}

/// The store for whom the token says, if there is one.
pub(crate) async fn identified(
    kv: Arc<dyn Kv>,
    metadata: &MetadataMap,
    extensions: &Extensions,
) -> Result<Arc<dyn Kv>, KvError> {
    let Some(token) = TOKEN.iter().find_map(|name| metadata.get(*name)) else { return Ok(kv) };
    // What is not text is nobody's token.
    let token = token.to_str().unwrap_or_default();
    let token = token.strip_prefix(TOKEN_SCHEME).unwrap_or(token);
    let caller = kv.auth().identify(token).await?;
    if let Some(call_context) = CallContext::of(extensions) {
        call_context.note_caller(&caller);
    }
    Ok(kv.on_behalf_of(caller))
}

/// A caller whose token is not valid.
fn nobody() -> Caller {
    Caller::User(Proof { name: String::new(), revision: 0 })
}

/// A call that was let in.
pub(crate) struct Admitted<T> {
    pub(crate) request: T,
    /// The store that the call is for.
    pub(crate) kv: Arc<dyn Kv>,
    call_context: Option<Arc<CallContext>>,
    /// Counts the call as in work.
    _permit: Permit,
}

impl<T> Admitted<T> {
    /// Refuses whoever lacks a right on the keyspace.
    pub(crate) fn require(&self, action: Action) -> Result<(), Status> {
        self.call_context.as_ref().map_or(Ok(()), |it| it.require(action))
    }

    /// Refuses whoever may not do everything.
    pub(crate) async fn root(&self) -> Result<(), Status> {
        require(&*self.kv, AuthQuery::IsRoot).await
    }

    /// Refuses whoever is nobody.
    pub(crate) async fn user(&self) -> Result<(), Status> {
        require(&*self.kv, AuthQuery::IsUser).await
    }
}

/// Refuses a caller of whom the question is not answered with yes.
pub(crate) async fn require(kv: &dyn Kv, question: AuthQuery) -> Result<(), Status> {
    kv.auth().ask(question).await.map(drop).map_err(errors::status)
}

/// A stream that was let in.
pub(crate) struct AdmittedStream<T> {
    pub(crate) requests: Streaming<T>,
    /// The store that the stream is for.
    pub(crate) kv: Arc<dyn Kv>,
    /// Whether the stream is to end when there is no leader.
    pub(crate) requires_leader: bool,
}

/// Where a store stands as far as the nearest replica knows.
pub(crate) async fn current_header(kv: &dyn Kv) -> Result<Header, KvError> {
    header_at(kv, Revision::ZERO).await
}

/// As [`current_header`], but fails if the history at `start` is compacted.
pub(crate) async fn current_header_from(kv: &dyn Kv, start: Revision) -> Result<Header, KvError> {
    match header_at(kv, start).await {
        Err(KvError::FutureRevision { .. }) => current_header(kv).await,
        result => result,
    }
}

async fn header_at(kv: &dyn Kv, revision: Revision) -> Result<Header, KvError> {
    let nothing = RangeRequest {
        revision,
        serializable: true,
        count_only: true,
        ..RangeRequest::key(&[0][..])
    };
    // Where the store stands is everybody's to know.
    let kv = kv.on_behalf_of(Caller::Trusted);
    Ok(kv.range(nothing).await?.header)
}

/// Whether a client wants to be refused when there is no leader.
fn requires_leader(metadata: &MetadataMap) -> bool {
    metadata.get(REQUIRE_LEADER).is_some_and(|value| value.as_bytes() == b"true")
}
