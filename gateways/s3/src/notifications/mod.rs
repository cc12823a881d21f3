//! Events of buckets on the wire: their records, and MinIO's stream of them. `onefold-webhooks` delivers to webhooks.

mod listen;
mod record;
mod visible;

pub(crate) use listen::{ListenRoute, Listeners};
pub use record::{events_body, gap_body};
pub use visible::{action_to_see_requesters, hide_requesters, hide_versions};
