//! Framed messages and calls between Onefold processes, over TCP or TLS on a node's peer port.
//!
//! ```text
//!   Peers ── Link (node, class) ── Connection ═══ TCP ═══ session ── Router ── handler
//!     address book   backoff        pending calls          admission    one task a request
//! ```
//!
//! A [`Server`] answers what its [`Router`] knows; [`Peers`] sends one-way messages and makes
//! calls. Calls are multiplexed on one connection for each (peer, [`Class`]) and answered in any
//! order. A service declares a call as a [`Method`]: its head is postcard, its body is bulk bytes
//! that are never copied between the socket and the handler. The wire format is
//! `docs/formats/transport.md`.
//!
//! ```
//! use std::{sync::Arc, time::Duration};
//! use bytes::Bytes;
//! use onefold_transport::*;
//!
//! methods! {
//!     1 Greet "example.greet" String => String, Discover on Cluster;
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let mut router = Router::default();
//! router.call::<Greet, _, _>(|_caller, name, body| async move {
//!     Ok((format!("hello, {name}"), body))
//! });
//! let server = Server::bind("127.0.0.1:0").await?;
//! let address = server.local_address().to_string();
//! let identity = Arc::new(IdentityCell::new(Identity::CLIENT));
//! tokio::spawn(server.serve(Arc::clone(&identity), router, Default::default()));
//!
//! let peers = Peers::new(identity, Limits::default());
//! let (name, timeout) = ("world".to_owned(), Duration::from_secs(10));
//! let (answer, _body) =
//!     peers.call_address::<Greet>(&address, Class::Call, &name, Bytes::new(), timeout).await?;
//! assert_eq!(answer, "hello, world");
//! # Ok(())
//! # }
//! ```
//!
//! Two nodes that cannot reach each other talk through a third ([`Peers::keep_relays`]), and a call to a distant node
//! gets more time ([`Peers::set_distances`]). Callers notice neither.
//!
//! Callers that outlive a node do so with [`AnyNode`], [`LeaderSearch`] and [`Sessions`].
//!
//! Without the feature `node` there is no [`Server`].
//!
//! What this crate must never do: retry a call unasked (only the caller knows whether that is
//! safe; see [`CallError::is_unsent`]), hold an unbounded queue, or let a malformed frame do more
//! than end the connection that it came on.
//!
//! Internal to Onefold: this crate has no stable API.

// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "node"), allow(dead_code, unused_imports))]

mod call;
mod connection;
mod error;
mod frame;
mod hello;
mod identity;
mod in_process;
mod interceptor;
mod limits;
mod link;
mod log_throttle;
mod method;
mod peers;
mod random;
mod reach;
#[cfg(feature = "node")]
mod registry;
mod relay;
mod router;
#[cfg(feature = "node")]
mod scheduler;
#[cfg(feature = "node")]
mod server;
#[cfg(feature = "node")]
mod session;
mod status;
mod sync;
mod traffic;
mod trouble;
mod wire;

pub use call::ResponseFuture;
pub use error::{CallError, RemoteCode, RemoteError, ServeError};
pub use hello::Refusal;
pub use identity::{Identity, IdentityCell};
pub use interceptor::{EncodedAnswer, Interceptor, PendingCall};
pub use limits::Limits;
pub use log_throttle::LogThrottle;
pub use method::{Class, Method, MethodId};
pub use onefold_authz::{Action, RequestContext, ResourceKind};
pub use peers::{Peers, Routes};
pub use random::random_id;
pub use reach::{
    AnyNode, Attempts, BATCH_BYTES_MAX, Batch, Batcher, LeaderSearch, Persistence, Replies, Reply,
    Sessions, Turn,
};
pub use router::{Caller, Router};
#[cfg(feature = "node")]
pub use scheduler::Scheduler;
#[cfg(feature = "node")]
pub use server::Server;
pub use status::{Counter, KindCounter, TransportStatus};
pub use traffic::{NodeTraffic, Traffic};

/// The former name of [`RequestContext`].
#[deprecated(since = "0.3.0", note = "use `RequestContext`")]
pub type Visitor = RequestContext;
