//! Calls and messages between two nodes that cannot reach each other, through a third one
//! (`docs/decisions/0117-relays.md`).
//!
//! ```text
//! sender ── Forward ──▶ relay ── Deliver ──▶ target
//! ```
//!
//! This module has what travels, and the sender's side. [`search`] finds the relay, and `serve` has the other two sides.

mod search;
#[cfg(feature = "node")]
pub(crate) mod serve;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use onefold_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::call::{RawRequest, RawResponse, malformed};
use crate::frame::HEADER_BYTES;
use crate::peers::Path;
use crate::{CallError, Class, Method, MethodId, Peers, RemoteCode, RemoteError, methods};

methods! {
    /// Shows that a node answers, and that it takes what a relay delivers. The body comes back.
    30 pub(crate) Echo "transport.echo" () => (), Peer on Cluster;
    /// Has a relay make a call. The one-way message of this number has it pass a message on.
    31 pub(crate) Forward "transport.forward" Envelope => Outcome, Peer on Cluster;
}

/// The call or message by which a relay brings an envelope to its target. A call is answered as the one within.
pub(crate) const DELIVER: MethodId = MethodId(32);

/// What is relayed, without its body. In a one-way message the payload follows it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    cluster: ClusterId,
    from: NodeId,
    /// As in the sender's hello.
    process: u64,
    to: NodeId,
    class: Class,
    method: MethodId,
    timeout: Duration,
    head: Bytes,
}

/// What has become of a call between the relay and its target.
#[derive(Serialize, Deserialize)]
pub(crate) enum Outcome {
    Response { head: Bytes },
    Error(RemoteError),
    Overloaded,
    Unsent { reason: String },
    Unanswered { reason: String },
}

impl Peers {
    /// Only a member of a cluster has one.
    fn envelope(&self, to: NodeId, class: Class, method: MethodId) -> Option<Envelope> {
        let cell = &self.context.identity;
        let identity = cell.get();
        Some(Envelope {
            cluster: identity.cluster?,
            from: identity.node?,
            process: cell.process(),
            to,
            class,
            method,
            timeout: Duration::ZERO,
            head: Bytes::new(),
        })
    }

    /// Whether the message was queued for the relay.
    pub(crate) fn send_through(
        &self,
        Path { relay, to }: Path,
        class: Class,
        method: MethodId,
        payload: &[u8],
    ) -> bool {
        let Some(envelope) = self.envelope(to, class, method) else { return false };
        let mut message = postcard::to_allocvec(&envelope).expect("a plain struct serializes");
        message.extend_from_slice(payload);
        self.node_link(relay, class).is_some_and(|link| link.send(Forward::ID, message.into()))
    }

    /// Makes a call through a relay. An error says that it was not sent only if the target cannot have seen it.
    pub(crate) async fn call_through(
        &self,
        Path { relay, to }: Path,
        class: Class,
        request: RawRequest,
        timeout: Duration,
    ) -> Result<RawResponse, CallError> {
        let RawRequest { method, name, head, body } = request;
        let address = || format!("node {to} through node {relay}");
        let unsent = |reason: String| CallError::Unreachable {
            address: address(),
            source: io::Error::other(reason),
        };
        let unanswered = |reason| CallError::Disconnected {
            address: address(),
            method: name,
            reason,
            unsent: false,
        };
        let head = head.map_err(|error| malformed(&address(), name, &error, true))?;
        let Some((link, envelope)) =
            self.node_link(relay, class).zip(self.envelope(to, class, method))
        else {
            return Err(unsent("the relay is not known".to_owned()));
        };
        let envelope =
            Envelope { timeout, head: Bytes::from(head).slice(HEADER_BYTES..), ..envelope };
        let forward = RawRequest { name, ..RawRequest::new::<Forward>(&envelope, body) };
        let response = forward.send(link, timeout).await.map_err(|error| match error {
            CallError::Remote(error) if error.code == RemoteCode::Internal => {
                unanswered(error.message)
            }
            CallError::Remote(_) | CallError::Refused { .. } => unsent(error.to_string()),
            error => error,
        })?;
        match response.decode()? {
            Outcome::Response { head } => Ok(RawResponse { head, ..response }),
            Outcome::Error(error) => Err(CallError::Remote(error)),
            Outcome::Overloaded => Err(CallError::Overloaded { address: address(), method: name }),
            Outcome::Unsent { reason } => Err(unsent(reason)),
            Outcome::Unanswered { reason } => Err(unanswered(reason)),
        }
    }
}
