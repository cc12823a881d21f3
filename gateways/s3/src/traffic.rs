//! What a gateway counts.

use std::sync::atomic::AtomicU64;

use onefold_types::DurationHistogram;

/// Requests and their bytes, since it was made.
#[derive(Debug, Default)]
pub struct Traffic {
    /// From the head of each request to that of its answer: an upload's bytes come in between.
    pub durations: DurationHistogram,
    /// Bytes of the bodies of requests.
    pub received_bytes: AtomicU64,
    /// Bytes of the bodies of answers.
    pub sent_bytes: AtomicU64,
}
