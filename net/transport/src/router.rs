//! Which handler takes which method.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use onefold_types::NodeId;

use crate::{Guard, Method, MethodId, RemoteCode, RemoteError};

/// Who made a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The calling node; none for a client.
    pub node: Option<NodeId>,
    /// Where the connection came from.
    pub address: SocketAddr,
}

/// A handler's answer: the response as postcard (after `HEADER_BYTES` left free) and its body.
pub(crate) type Answer = Result<(Vec<u8>, Bytes), RemoteError>;
pub(crate) type AnswerFuture = Pin<Box<dyn Future<Output = Answer> + Send>>;
type Handle = dyn Fn(Caller, Bytes, Bytes) -> AnswerFuture + Send + Sync;
pub(crate) type OneWayHandler = Arc<dyn Fn(NodeId, Bytes) + Send + Sync>;

/// What answers one method's calls.
pub(crate) struct CallHandler {
    pub(crate) name: &'static str,
    handle: Box<Handle>,
    /// The largest of the responses lately, which fades with each smaller one.
    response_bytes: AtomicUsize,
}

impl CallHandler {
    pub(crate) fn handle(&self, caller: Caller, head: Bytes, body: Bytes) -> AnswerFuture {
        (self.handle)(caller, head, body)
    }

    /// How large the next response is likely to be at most.
    pub(crate) fn expected_bytes(&self) -> usize {
        self.response_bytes.load(Ordering::Relaxed)
    }

    /// Learns how large a response was.
    pub(crate) fn answered(&self, bytes: usize) {
        let faded = |before: usize| Some(bytes.max(before - before / 8));
        // The closure never refuses.
        let _ = self.response_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, faded);
    }
}

pub(crate) fn decode_request<M: Method>(head: &[u8]) -> Result<M::Request, RemoteError> {
    postcard::from_bytes(head).map_err(|error| {
        RemoteError::new(
            RemoteCode::Invalid,
            format!("the request of {} does not decode: {error}", M::NAME),
        )
    })
}

pub(crate) fn encode_response<M: Method>(response: &M::Response) -> Result<Vec<u8>, RemoteError> {
    crate::frame::head_after_header(response).map_err(|error| {
        RemoteError::new(
            RemoteCode::Internal,
            format!("the response of {} does not encode: {error}", M::NAME),
        )
    })
}

/// The handlers of a server.
#[derive(Clone, Default)]
pub struct Router {
    calls: BTreeMap<MethodId, Arc<CallHandler>>,
    one_ways: BTreeMap<MethodId, OneWayHandler>,
    guard: Option<Arc<dyn Guard>>,
}

impl Router {
    /// Has `handler` answer calls of the method `M`.
    ///
    /// Each call runs in a task of its own. The task is dropped at its next `.await` when the
    /// caller's deadline passes, the caller cancels, or the connection ends: work that must not
    /// stop half-way belongs in a task that the handler spawns. A panic is answered as an internal
    /// error.
    ///
    /// Small heads and bodies are slices of a read buffer of 64 KiB: a handler that keeps one for
    /// long copies it.
    ///
    /// # Panics
    /// When the method already has a handler.
    pub fn call<M, F, Fut>(&mut self, handler: F)
    where
        M: Method,
        F: Fn(Caller, M::Request, Bytes) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(M::Response, Bytes), RemoteError>> + Send + 'static,
    {
        let handle: Box<Handle> = Box::new(move |caller, head: Bytes, body| {
            let future = decode_request::<M>(&head).map(|request| handler(caller, request, body));
            Box::pin(async move {
                let (response, body) = future?.await?;
                Ok((encode_response::<M>(&response)?, body))
            })
        });
        self.insert(M::ID, M::NAME, handle);
    }

    fn insert(&mut self, method: MethodId, name: &'static str, handle: Box<Handle>) {
        let handler = CallHandler { name, handle, response_bytes: AtomicUsize::new(0) };
        let before = self.calls.insert(method, Arc::new(handler));
        assert!(before.is_none(), "method {method} ({name}) has two handlers");
    }

    /// Has `handler` answer a method without bodies, whoever calls it, with a clone of `service` each
    /// time. All else is as for [`call`](Self::call).
    ///
    /// # Panics
    /// When the method already has a handler.
    pub fn answer<M, S, F, Fut>(&mut self, _method: M, service: &S, handler: F)
    where
        M: Method,
        S: Clone + Send + Sync + 'static,
        F: Fn(S, M::Request) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<M::Response, RemoteError>> + Send + 'static,
    {
        let service = service.clone();
        self.call::<M, _, _>(move |_, request, _| {
            let response = handler(service.clone(), request);
            async move { Ok((response.await?, Bytes::new())) }
        });
    }

    /// Has `handler` answer the calls of the method `M` that nodes of the cluster make, with the node
    /// that made each. Clients' calls are denied: what nodes tell each other is believed. All else is
    /// as for [`call`](Self::call).
    ///
    /// # Panics
    /// When the method already has a handler.
    pub fn node_call<M, F, Fut>(&mut self, handler: F)
    where
        M: Method,
        F: Fn(NodeId, M::Request, Bytes) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(M::Response, Bytes), RemoteError>> + Send + 'static,
    {
        self.call::<M, _, _>(move |caller, request, body| {
            let answer = caller.node.map(|node| handler(node, request, body));
            async move {
                let denied = || {
                    let reason = format!("only nodes of the cluster may call {}", M::NAME);
                    RemoteError::new(RemoteCode::Denied, reason)
                };
                answer.ok_or_else(denied)?.await
            }
        });
    }

    /// As [`answer`](Self::answer), for the calls that [only nodes](Self::node_call) may make.
    ///
    /// # Panics
    /// When the method already has a handler.
    pub fn answer_node<M, S, F, Fut>(&mut self, _method: M, service: &S, handler: F)
    where
        M: Method,
        S: Clone + Send + Sync + 'static,
        F: Fn(S, NodeId, M::Request) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<M::Response, RemoteError>> + Send + 'static,
    {
        let service = service.clone();
        self.node_call::<M, _, _>(move |from, request, _| {
            let response = handler(service.clone(), from, request);
            async move { Ok((response.await?, Bytes::new())) }
        });
    }

    /// Has `handler` take the one-way messages numbered `method`, with the node that sent each.
    ///
    /// It runs on the connection's reading task, in the order of arrival, and must not block: it
    /// passes the message on to a bounded queue or drops it.
    ///
    /// # Panics
    /// When the number already has a handler.
    pub fn one_way(
        &mut self,
        method: MethodId,
        handler: impl Fn(NodeId, Bytes) + Send + Sync + 'static,
    ) {
        let before = self.one_ways.insert(method, Arc::new(handler));
        assert!(before.is_none(), "one-way message {method} has two handlers");
    }

    /// Has `guard` decide about visitors. Without one, an encrypted port answers only nodes.
    pub fn set_guard(&mut self, guard: Arc<dyn Guard>) {
        self.guard = Some(guard);
    }

    pub(crate) fn guard(&self) -> Result<Arc<dyn Guard>, RemoteError> {
        self.guard
            .clone()
            .ok_or_else(|| RemoteError::new(RemoteCode::Denied, "only nodes are answered here"))
    }

    pub(crate) fn call_handler(&self, method: MethodId) -> Option<&Arc<CallHandler>> {
        self.calls.get(&method)
    }

    pub(crate) fn one_way_handler(&self, method: MethodId) -> Option<&OneWayHandler> {
        self.one_ways.get(&method)
    }
}
