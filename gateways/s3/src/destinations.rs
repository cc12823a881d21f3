//! Where the events of buckets may go.

use std::fmt;

use futures::future::BoxFuture;

/// The webhooks that administrators have added.
pub trait Destinations: fmt::Debug + Send + Sync {
    /// Checks that a bucket may send its events to the webhook with this name.
    fn check<'a>(
        &'a self,
        webhook: &'a str,
        bucket: &'a str,
    ) -> BoxFuture<'a, Result<(), DestinationError>>;
}

/// Why a bucket cannot name a webhook.
#[derive(Clone, Debug)]
pub enum DestinationError {
    /// There is none of that name for this bucket.
    Unknown,
    /// The webhooks cannot be read now, for this reason.
    Unavailable(String),
}
