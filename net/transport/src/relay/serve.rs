//! What the relay and the target do with an envelope.

use bytes::Bytes;
use onefold_types::NodeId;

use super::{DELIVER, Echo, Envelope, Forward, Outcome};
use crate::call::RawRequest;
use crate::registry::Registry;
use crate::{
    CallError, Identity, IdentityCell, Method, MethodId, Peers, RemoteCode, RemoteError, Router,
};

impl Peers {
    /// Has this node relay for others. It passes on only over its direct links, so nothing goes in a circle.
    pub fn register_relay(&self, router: &mut Router) {
        router.node_call::<Echo, _, _>(|_, (), body| async { Ok(((), body)) });
        let peers = self.clone();
        router.node_call::<Forward, _, _>(move |_, envelope, body| {
            let peers = peers.clone();
            async move { Ok(peers.forward_call(envelope, body).await) }
        });
        let peers = self.clone();
        router.one_way(Forward::ID, move |_, message| peers.forward_message(message));
    }

    async fn forward_call(&self, envelope: Envelope, body: Bytes) -> (Outcome, Bytes) {
        let Some(link) = self.node_link(envelope.to, envelope.class) else {
            let reason = "the relay does not know its address".to_owned();
            return (Outcome::Unsent { reason }, Bytes::new());
        };
        let request = RawRequest { method: DELIVER, ..RawRequest::new::<Forward>(&envelope, body) };
        let outcome = match request.send(link, envelope.timeout).await {
            Ok(response) => return (Outcome::Response { head: response.head }, response.body),
            Err(CallError::Remote(error)) => Outcome::Error(error),
            Err(CallError::Overloaded { .. }) => Outcome::Overloaded,
            Err(error) if error.is_unsent() => Outcome::Unsent { reason: error.to_string() },
            Err(error) => Outcome::Unanswered { reason: error.to_string() },
        };
        (outcome, Bytes::new())
    }

    fn forward_message(&self, message: Bytes) {
        let Ok((envelope, _)) = postcard::take_from_bytes::<Envelope>(&message) else { return };
        let link = self.node_link(envelope.to, envelope.class);
        if !link.is_some_and(|link| link.send(DELIVER, message)) {
            self.context.status.one_way_dropped_total.increment();
        }
    }
}

/// A call or a message that was taken out of its envelope.
pub(crate) struct Delivery {
    pub(crate) from: NodeId,
    pub(crate) method: MethodId,
    /// The head of a call.
    pub(crate) head: Bytes,
    /// What follows the envelope: the payload of a message.
    pub(crate) rest: Bytes,
}

impl Delivery {
    /// Opens an envelope, if a hello of its sender would be accepted.
    pub(crate) fn open(
        bytes: &Bytes,
        own: &IdentityCell,
        registry: &Registry,
    ) -> Result<Self, RemoteError> {
        let (envelope, rest) = postcard::take_from_bytes::<Envelope>(bytes).map_err(|error| {
            RemoteError::new(RemoteCode::Invalid, format!("an envelope does not decode: {error}"))
        })?;
        let Envelope { cluster, from, process, to, method, head, .. } = envelope;
        let is_for_this_node = own.get() == Identity::node(cluster, to);
        if !is_for_this_node || own.is_removed(from) || registry.has_other_process(from, process) {
            let reason = format!("node {from} is no member here, or runs twice");
            return Err(RemoteError::new(RemoteCode::Unavailable, reason));
        }
        Ok(Self { from, method, head, rest: bytes.slice(bytes.len() - rest.len()..) })
    }
}
