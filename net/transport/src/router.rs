//! Which handler takes which method.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::FutureExt;
use onefold_authz::{Action, ResourceKind};
use onefold_types::NodeId;

use crate::{Interceptor, Method, MethodId, RemoteCode, RemoteError};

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
    pub(crate) action: Action,
    pub(crate) resource: ResourceKind,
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
        let _ = self.response_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, faded);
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

type Responding<R> = Pin<Box<dyn Future<Output = Result<(R, Bytes), RemoteError>> + Send>>;
type TypedHandle<Q, R> = Box<dyn Fn(Caller, Q, Bytes) -> Responding<R> + Send + Sync>;

/// A handler's response on its way to being encoded. Methods with the same response share this type.
struct Encoding<R> {
    response: Responding<R>,
    encode: fn(&R) -> Result<Vec<u8>, RemoteError>,
}

impl<R> Future for Encoding<R> {
    type Output = Answer;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Answer> {
        let (response, body) = ready!(self.response.as_mut().poll(context))?;
        Poll::Ready(Ok(((self.encode)(&response)?, body)))
    }
}

fn failed<R: Send + 'static>(error: RemoteError) -> Responding<R> {
    Box::pin(std::future::ready(Err(error)))
}

fn without_body<R>(response: Result<R, RemoteError>) -> Result<(R, Bytes), RemoteError> {
    Ok((response?, Bytes::new()))
}

fn only_for_nodes(method: &str) -> RemoteError {
    RemoteError::new(RemoteCode::Denied, format!("only nodes of the cluster may call {method}"))
}

/// The handlers of a server.
#[derive(Clone, Default)]
pub struct Router {
    calls: BTreeMap<MethodId, Arc<CallHandler>>,
    one_ways: BTreeMap<MethodId, OneWayHandler>,
    interceptor: Option<Arc<dyn Interceptor>>,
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
        self.register::<M>(Box::new(move |caller, request, body| {
            Box::pin(handler(caller, request, body))
        }));
    }

    /// Takes a boxed handler, so that decoding and encoding are compiled once for a method, and no future of this
    /// crate contains a handler's.
    fn register<M: Method>(&mut self, handler: TypedHandle<M::Request, M::Response>) {
        let handle: Box<Handle> =
            Box::new(move |caller, head, body| match decode_request::<M>(&head) {
                Ok(request) => {
                    let response = handler(caller, request, body);
                    Box::pin(Encoding { response, encode: encode_response::<M> }) as AnswerFuture
                }
                Err(error) => failed(error),
            });
        let (name, action, resource, response_bytes) =
            (M::NAME, M::ACTION, M::RESOURCE, AtomicUsize::new(0));
        self.insert(M::ID, CallHandler { name, action, resource, handle, response_bytes });
    }

    fn insert(&mut self, method: MethodId, handler: CallHandler) {
        let name = handler.name;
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
        self.register::<M>(Box::new(move |_, request, _| {
            Box::pin(handler(service.clone(), request).map(without_body))
        }));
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
        self.register::<M>(Box::new(move |caller, request, body| match caller.node {
            Some(node) => Box::pin(handler(node, request, body)) as Responding<M::Response>,
            None => failed(only_for_nodes(M::NAME)),
        }));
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
            handler(service.clone(), from, request).map(without_body)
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

    /// Passes the calls of clients on encrypted connections through `interceptor`. Without one,
    /// an encrypted port answers only nodes.
    pub fn set_interceptor(&mut self, interceptor: Arc<dyn Interceptor>) {
        self.interceptor = Some(interceptor);
    }

    pub(crate) fn interceptor(&self) -> Result<Arc<dyn Interceptor>, RemoteError> {
        self.interceptor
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
