//! What surrounds every gRPC call of a keyspace: metrics, authorization and the audit log.
//!
//! The fast path and tonic's services both put a call between [`Interceptor::begin`] and its end, so neither
//! can let in what the other refuses.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::http::{Extensions, Request, Response};
use futures::future::{Either, Ready};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::service::Routes;
use tonic::{Code, Status};

use crate::authorization::{Authorization, CallContext};
use crate::metrics::{Call, Metrics};

/// Counts and authorizes the calls of one keyspace. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Interceptor {
    metrics: Arc<Metrics>,
    authorization: Option<Arc<Authorization>>,
}

impl Interceptor {
    pub(crate) fn new(metrics: Arc<Metrics>, authorization: Option<Arc<Authorization>>) -> Self {
        Self { metrics, authorization }
    }

    /// Begins a call of the method at `path`, for the client that `extensions` name. A request that is no gRPC
    /// call is neither counted nor authorized.
    ///
    /// # Errors
    /// The client lacks what the method needs. That call is counted and audited already.
    pub(crate) fn begin(
        &self,
        path: &str,
        extensions: &mut Extensions,
    ) -> Result<OpenCall, Status> {
        let counted = Call::begin(&self.metrics, path);
        let call_context =
            self.authorization.as_ref().and_then(|it| CallContext::begin(it, path, extensions));
        let admitted = call_context.as_ref().map_or(Ok(()), |it| it.admit(extensions));
        let call = OpenCall { counted, call_context };
        match admitted {
            Ok(()) => Ok(call),
            Err(status) => {
                call.end(Some(&status));
                Err(status)
            }
        }
    }

    /// Passes a request to `routes` if it is let in.
    pub(crate) fn call(&self, routes: &Routes, request: Request<Body>) -> ResponseFuture {
        let (mut head, body) = request.into_parts();
        match self.begin(head.uri.path(), &mut head.extensions) {
            Ok(call) => {
                // Routes are always ready.
                let response = routes.clone().call(Request::from_parts(head, body));
                ResponseFuture { response: Either::Left(response), call: Some(call) }
            }
            Err(status) => ResponseFuture::ready(status.into_http()),
        }
    }
}

/// A call that was let in. Dropping it before its end records that the client left.
pub(crate) struct OpenCall {
    counted: Option<Call>,
    call_context: Option<Arc<CallContext>>,
}

impl OpenCall {
    /// Ends a call that has one answer, or that failed with `error`.
    pub(crate) fn end(mut self, error: Option<&Status>) {
        if let Some(counted) = &mut self.counted {
            counted.ends_with(error.map_or(Code::Ok, Status::code));
        }
        if let Some(call_context) = self.call_context.take() {
            call_context.end(error);
        }
    }

    /// Ends a call by the head of its response. A stream is counted until its body ends.
    fn respond(mut self, response: Response<Body>) -> Response<Body> {
        // A call with one answer has failed in its headers, or not at all.
        let status = Status::from_header_map(response.headers());
        let stream = self.counted.take_if(|counted| status.is_none() && !counted.is_unary());
        self.end(status.as_ref());
        match stream {
            Some(counted) => response.map(|body| counted.until_end_of(body)),
            None => response,
        }
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        if let Some(call_context) = self.call_context.take() {
            call_context
                .end(Some(&Status::cancelled("the client left; it may be done all the same")));
        }
    }
}

type Routed = <Routes as Service<Request<Body>>>::Future;

/// The head of the response to a request.
pub(crate) struct ResponseFuture {
    response: Either<Routed, Ready<Result<Response<Body>, Infallible>>>,
    call: Option<OpenCall>,
}

impl ResponseFuture {
    /// For a request that no service sees.
    pub(crate) fn ready(response: Response<Body>) -> Self {
        Self { response: Either::Right(futures::future::ok(response)), call: None }
    }
}

impl Future for ResponseFuture {
    type Output = Response<Body>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Response<Body>> {
        let Ok(response) = ready!(Pin::new(&mut self.response).poll(context));
        Poll::Ready(match self.call.take() {
            Some(call) => call.respond(response),
            None => response,
        })
    }
}
