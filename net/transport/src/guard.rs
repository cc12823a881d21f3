//! Who may call what on an encrypted port.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_tls::{Role, Stream, Subject};

use crate::frame::HEADER_BYTES;
use crate::router::{CallHandler, decode_request, encode_response};
use crate::{Caller, Method, MethodId, RemoteCode, RemoteError};

/// Whoever is at the other end of an encrypted connection, and is no node.
#[derive(Clone, Debug)]
pub struct Visitor {
    /// None for a stranger, who showed no certificate.
    pub subject: Option<Subject>,
    /// Where the connection came from.
    pub address: SocketAddr,
}

impl Visitor {
    /// Nothing for a node, and on a plain connection, where everybody is believed.
    pub(crate) fn at(stream: &Stream, address: SocketAddr) -> Option<Self> {
        let visitor = Self { subject: stream.subject().cloned(), address };
        (stream.is_encrypted() && visitor.role() != Some(Role::Node)).then_some(visitor)
    }

    /// The role that the certificate gives.
    pub fn role(&self) -> Option<Role> {
        self.subject.as_ref()?.role
    }
}

/// Stands between each call of a [`Visitor`] and its handler.
#[async_trait]
pub trait Guard: Send + Sync {
    /// Refuses a call, or runs it. Request and answer may be changed on the way.
    async fn pass(&self, visitor: &Visitor, call: HeldCall) -> Result<HeldAnswer, RemoteError>;
}

/// A call that its handler has not seen yet.
pub struct HeldCall {
    /// What is called.
    pub method: MethodId,
    /// The request, in postcard.
    pub head: Bytes,
    /// What travels beside it.
    pub body: Bytes,
    pub(crate) caller: Caller,
    pub(crate) handler: Arc<CallHandler>,
}

impl HeldCall {
    /// The method's name.
    pub fn name(&self) -> &'static str {
        self.handler.name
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
    pub async fn run(self) -> Result<HeldAnswer, RemoteError> {
        let (head, body) = self.handler.handle(self.caller, self.head, self.body).await?;
        Ok(HeldAnswer { head, body })
    }

    /// The same, and lets `amend` change the response and its body.
    ///
    /// # Errors
    /// The handler's.
    pub async fn amending<M: Method>(
        self,
        amend: impl FnOnce(&mut M::Response, &mut Bytes),
    ) -> Result<HeldAnswer, RemoteError> {
        let mut answer = self.run().await?;
        let mut response = answer.response::<M>()?;
        amend(&mut response, &mut answer.body);
        Ok(HeldAnswer { head: encode_response::<M>(&response)?, ..answer })
    }
}

/// An answer that its caller has not seen yet.
pub struct HeldAnswer {
    pub(crate) head: Vec<u8>,
    pub(crate) body: Bytes,
}

impl HeldAnswer {
    /// One that the guard gives itself.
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
