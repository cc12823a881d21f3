//! The webhooks of a cluster, and the delivery of buckets' events to them.
//!
//! ```text
//! supervisor   one sender for each bucket that this node leads and each webhook that the bucket names
//! sender       drives `onefold_notifications::Delivery`: reads the journal, posts, stores the cursor
//! targets      the webhooks in the system keyspace, and this node's copy of them
//! metrics      what this node has sent, and what waits
//! endpoint     the HTTP client of one webhook
//! ```
//!
//! What this crate must never do: make a write wait, call an address that no administrator has named, or put a token,
//! a URL's path or a receiver's answer into an error.
//!
//! Internal to Onefold: this crate has no stable API.

mod endpoint;
pub mod metrics;
mod sender;
mod supervisor;
mod targets;

use std::fmt::Display;
use std::time::UNIX_EPOCH;

use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::Timestamp;

pub use supervisor::{WebhookMetrics, Webhooks};
pub use targets::Targets;

fn unavailable(error: impl Display) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

fn invalid(error: impl Display) -> RemoteError {
    RemoteError::new(RemoteCode::Invalid, error.to_string())
}

/// Only for what the status shows. No delivery depends on this clock.
fn now() -> Timestamp {
    Timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64)
}
