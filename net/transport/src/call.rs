//! A call as its caller awaits it. Only encoding and decoding depend on the method; all else is behind a box, so
//! that it is compiled once and is no part of each caller's future.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};

use crate::connection::Request;
use crate::frame::head_after_header;
use crate::link::Link;
use crate::{CallError, Method, MethodId};

/// Longest time that a call can be given: what the header's milliseconds can say.
const TIMEOUT_MAX: Duration = Duration::from_millis(u32::MAX as u64);

/// What errors call the other side of a call within the process.
pub(crate) const OWN_ADDRESS: &str = "this node";

pub(crate) type Exchange<'a> = BoxFuture<'a, Result<RawResponse, CallError>>;

/// A call that answers a `T`. It is sent when first polled; dropping it cancels it.
#[must_use = "a call is sent only when it is awaited"]
pub struct ResponseFuture<'a, T> {
    pub(crate) exchange: Exchange<'a>,
    pub(crate) decode: fn(RawResponse) -> Result<T, CallError>,
}

impl<T> Future for ResponseFuture<'_, T> {
    type Output = Result<T, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.exchange.as_mut().poll(context).map(|response| (self.decode)(response?))
    }
}

#[derive(Clone)]
pub(crate) struct RawRequest {
    pub(crate) method: MethodId,
    pub(crate) name: &'static str,
    /// After room for the header.
    pub(crate) head: postcard::Result<Vec<u8>>,
    pub(crate) body: Bytes,
}

impl RawRequest {
    pub(crate) fn new<M: Method>(request: &M::Request, body: Bytes) -> Self {
        Self { method: M::ID, name: M::NAME, head: head_after_header(request), body }
    }

    pub(crate) async fn send(
        self,
        link: Arc<Link>,
        timeout: Duration,
    ) -> Result<RawResponse, CallError> {
        let Self { method, name, head, body } = self;
        let deadline = Instant::now() + timeout.min(TIMEOUT_MAX);
        let head = head.map_err(|error| malformed(link.address(), name, &error, true))?;
        let connection = timeout_at(deadline, link.connection()).await.unwrap_or_else(|_| {
            let source =
                io::Error::new(io::ErrorKind::TimedOut, "no connection in the time allowed");
            Err(CallError::Unreachable { address: link.address().to_owned(), source })
        })?;
        let (head, body) =
            connection.call(Request { method, name, head, body, deadline, timeout }).await?;
        Ok(RawResponse { name, link: Some(link), place: 0, head, body })
    }
}

pub(crate) struct RawResponse {
    pub(crate) name: &'static str,
    /// None within the process.
    pub(crate) link: Option<Arc<Link>>,
    /// Which of several addresses has answered.
    pub(crate) place: usize,
    pub(crate) head: Bytes,
    pub(crate) body: Bytes,
}

impl RawResponse {
    pub(crate) fn decode<R: DeserializeOwned>(&self) -> Result<R, CallError> {
        let address = self.link.as_ref().map_or(OWN_ADDRESS, |link| link.address());
        postcard::from_bytes(&self.head)
            .map_err(|error| malformed(address, self.name, &error, false))
    }

    pub(crate) fn with_body<R: DeserializeOwned>(self) -> Result<(R, Bytes), CallError> {
        Ok((self.decode()?, self.body))
    }

    pub(crate) fn without_body<R: DeserializeOwned>(self) -> Result<R, CallError> {
        self.decode()
    }
}

pub(crate) fn malformed(
    address: &str,
    method: &'static str,
    error: &postcard::Error,
    unsent: bool,
) -> CallError {
    let what = if unsent { "the request does not encode" } else { "the response does not decode" };
    let (address, reason) = (address.to_owned(), format!("{what}: {error}"));
    CallError::Protocol { address, method, reason, unsent }
}
