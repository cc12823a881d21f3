//! Calls that a process makes to its own handlers for somebody else, and that are authorized as theirs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::RequestContext;

use crate::frame::HEADER_BYTES;
use crate::{CallError, Caller, Method, MethodId, PendingCall, RemoteCode, RemoteError, Router};

/// What errors call the other side.
const ADDRESS: &str = "this node";

/// A router, and for whom it is called.
pub(crate) struct InProcess {
    pub(crate) router: Arc<Router>,
    pub(crate) client: RequestContext,
}

impl InProcess {
    pub(crate) async fn call<M: Method>(
        &self,
        request: &M::Request,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(M::Response, Bytes), CallError> {
        let misfit = |error: postcard::Error, unsent| CallError::Protocol {
            address: ADDRESS.to_owned(),
            method: M::NAME,
            reason: error.to_string(),
            unsent,
        };
        let head = postcard::to_allocvec(request).map_err(|error| misfit(error, true))?;
        let (head, body) = self.dispatch(M::ID, M::NAME, head.into(), body, timeout).await?;
        let response = postcard::from_bytes(&head[HEADER_BYTES..]);
        Ok((response.map_err(|error| misfit(error, false))?, body))
    }

    async fn dispatch(
        &self,
        method: MethodId,
        name: &'static str,
        head: Bytes,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(Vec<u8>, Bytes), CallError> {
        let unknown = || {
            RemoteError::new(RemoteCode::Unsupported, format!("{ADDRESS} does not serve {name}"))
        };
        let handler = self.router.call_handler(method).ok_or_else(unknown)?.clone();
        let caller = Caller { node: None, address: self.client.origin.address() };
        let (interceptor, call) =
            (self.router.interceptor()?, PendingCall { method, head, body, caller, handler });
        let late = |_| CallError::TimedOut {
            address: ADDRESS.to_owned(),
            method: name,
            timeout,
            unsent: false,
        };
        let answer = tokio::time::timeout(timeout, interceptor.intercept(&self.client, call));
        let answer = answer.await.map_err(late)??;
        Ok((answer.head, answer.body))
    }
}
