//! The step between a client's call and its handler, where a node authorizes and audits the call.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use onefold_authz::{Action, RequestContext, ResourceKind, Role};
use onefold_tls::Stream;

use crate::frame::HEADER_BYTES;
use crate::router::{CallHandler, decode_request, encode_response};
use crate::{Caller, Method, MethodId, RemoteCode, RemoteError};

/// The context of a client's calls. None for a node, and on a plain connection, where everybody is trusted.
pub(crate) fn client_context(stream: &Stream, address: SocketAddr) -> Option<RequestContext> {
    let context = RequestContext::new(stream.subject().cloned(), address);
    (stream.is_encrypted() && context.role() != Some(Role::Node)).then_some(context)
}

/// Sees each call that a client makes over an encrypted connection, before its handler does.
pub trait Interceptor: Send + Sync {
    /// Refuses a call, or runs it. Request and answer may be changed on the way.
    fn intercept<'a>(
        &'a self,
        context: &'a RequestContext,
        call: PendingCall,
    ) -> BoxFuture<'a, Result<EncodedAnswer, RemoteError>>;
}

/// A call that its handler has not seen yet.
pub struct PendingCall {
    /// What is called.
    pub method: MethodId,
    /// The request, in postcard.
    pub(crate) head: Bytes,
    /// What travels beside it.
    pub body: Bytes,
    pub(crate) caller: Caller,
    pub(crate) handler: Arc<CallHandler>,
}

impl PendingCall {
    /// The method's name.
    pub fn name(&self) -> &'static str {
        self.handler.name
    }

    /// The action that the method declares.
    pub fn action(&self) -> Action {
        self.handler.action
    }

    /// The kind of resource that the method declares.
    pub fn resource_kind(&self) -> ResourceKind {
        self.handler.resource
    }

    /// The request as the handler will read it.
    ///
    /// # Errors
    /// When it is none.
    pub fn request<M: Method>(&self) -> Result<M::Request, RemoteError> {
        assert_eq!(self.method, M::ID, "a request is read as what it is");
        decode_request::<M>(&self.head)
    }

    /// Puts another request in its place.
    pub fn replace<M: Method>(&mut self, request: &M::Request) {
        assert_eq!(self.method, M::ID, "a request stays what it is");
        self.head = postcard::to_allocvec(request).expect("what was read can be written").into();
    }

    /// Has the handler answer.
    ///
    /// # Errors
    /// The handler's.
    pub async fn run(self) -> Result<EncodedAnswer, RemoteError> {
        let (head, body) = self.handler.handle(self.caller, self.head, self.body).await?;
        Ok(EncodedAnswer { head, body })
    }

    /// Has the handler answer, and lets `amend` change the response and its body.
    ///
    /// # Errors
    /// The handler's.
    pub async fn run_and_amend<M: Method>(
        self,
        amend: impl FnOnce(&mut M::Response, &mut Bytes),
    ) -> Result<EncodedAnswer, RemoteError> {
        let mut answer = self.run().await?;
        let mut response = answer.response::<M>()?;
        amend(&mut response, &mut answer.body);
        Ok(EncodedAnswer { head: encode_response::<M>(&response)?, ..answer })
    }
}

/// An answer that its caller has not seen yet.
pub struct EncodedAnswer {
    pub(crate) head: Vec<u8>,
    pub(crate) body: Bytes,
}

impl EncodedAnswer {
    /// One that the interceptor gives itself.
    ///
    /// # Errors
    /// When it cannot be encoded.
    pub fn new<M: Method>(response: &M::Response) -> Result<Self, RemoteError> {
        Ok(Self { head: encode_response::<M>(response)?, body: Bytes::new() })
    }

    /// Its response.
    ///
    /// # Errors
    /// When it is another method's.
    pub fn response<M: Method>(&self) -> Result<M::Response, RemoteError> {
        postcard::from_bytes(&self.head[HEADER_BYTES..])
            .map_err(|error| RemoteError::new(RemoteCode::Internal, error.to_string()))
    }
}
