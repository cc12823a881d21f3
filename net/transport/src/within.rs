//! Calls that a process makes to its own handlers for somebody else, and that its guard judges as theirs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::frame::HEADER_BYTES;
use crate::{
    CallError, Caller, HeldCall, Method, MethodId, RemoteCode, RemoteError, Router, Visitor,
};

/// What errors call the other side.
const ADDRESS: &str = "this node";

/// A router, and for whom it is called.
pub(crate) struct Within {
    pub(crate) router: Arc<Router>,
    pub(crate) visitor: Visitor,
}

impl Within {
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
        let (head, body) = self.pass(M::ID, M::NAME, head.into(), body, timeout).await?;
        let response = postcard::from_bytes(&head[HEADER_BYTES..]);
        Ok((response.map_err(|error| misfit(error, false))?, body))
    }

    async fn pass(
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
        let caller = Caller { node: None, address: self.visitor.address };
        let (guard, call) =
            (self.router.guard()?, HeldCall { method, head, body, caller, handler });
        let late = |_| CallError::TimedOut {
            address: ADDRESS.to_owned(),
            method: name,
            timeout,
            unsent: false,
        };
        let answer = tokio::time::timeout(timeout, guard.pass(&self.visitor, call));
        let answer = answer.await.map_err(late)??;
        Ok((answer.head, answer.body))
    }
}
