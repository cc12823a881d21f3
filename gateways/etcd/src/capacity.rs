//! The limits that all keyspaces of a node share, divided by the rule of [`onefold_types::share`].

use std::sync::Arc;
use std::time::Duration;

pub(crate) use onefold_types::share::{Pool, Share, Taken};
use onefold_types::{DurationCounts, DurationHistogram};
use onefold_worker::Demand;
use tokio::sync::Semaphore;

use crate::write_sampler::WriteSampler;

/// Most bytes of requests of all keyspaces in work, unless the node says otherwise.
const REQUEST_BYTES_IN_WORK_MAX: usize = 512 << 20;

/// Most watches of all keyspaces.
const WATCHES_MAX: usize = 2_000_000;

/// Snapshots of all keyspaces that are written or sent at once.
const SNAPSHOTS_MAX: usize = 4;

/// Most ranges of all keyspaces that are streamed at once.
const RANGE_STREAMS_MAX: usize = 512;

/// Most connections at once, unless the node says otherwise.
const CONNECTIONS_MAX: usize = 20_000;

/// A node's capacity for the requests of all its keyspaces. Cheap to clone; clones share it.
#[derive(Clone)]
pub struct Capacity {
    pub(crate) request_bytes: Pool,
    /// What one keyspace may have of them.
    pub(crate) keyspace_request_bytes: usize,
    pub(crate) watches: Pool,
    pub(crate) snapshots: Pool,
    pub(crate) range_streams: Pool,
    /// Connections that may still be made.
    pub(crate) connections: Arc<Semaphore>,
    pub(crate) durations: Arc<DurationHistogram>,
    pub(crate) writes: Arc<WriteSampler>,
    pub(crate) demand: Arc<Demand>,
}

impl Default for Capacity {
    fn default() -> Self {
        Self::new(CONNECTIONS_MAX)
    }
}

impl Capacity {
    /// The capacity of a node that has at most so many connections of etcd clients at once, at all its
    /// ports together.
    pub fn new(connections_max: usize) -> Self {
        Self {
            connections: Arc::new(Semaphore::new(connections_max.min(Semaphore::MAX_PERMITS))),
            request_bytes: Pool::new(REQUEST_BYTES_IN_WORK_MAX),
            keyspace_request_bytes: REQUEST_BYTES_IN_WORK_MAX / 2,
            watches: Pool::new(WATCHES_MAX),
            snapshots: Pool::new(SNAPSHOTS_MAX),
            range_streams: Pool::new(RANGE_STREAMS_MAX),
            durations: Arc::default(),
            writes: Arc::default(),
            demand: Arc::default(),
        }
    }

    /// Sets the most bytes of requests in work. One keyspace may have half of them.
    #[must_use]
    pub fn with_request_bytes(self, bytes_max: usize) -> Self {
        Self { request_bytes: Pool::new(bytes_max), keyspace_request_bytes: bytes_max / 2, ..self }
    }

    /// Whether clients have read or written keys lately.
    pub fn demand(&self) -> &Arc<Demand> {
        &self.demand
    }

    /// Tells `observer` how long successful puts and writing transactions take, up to 50 times a second. It runs
    /// before the write is answered, and must not block. Only the first call counts.
    pub fn sample_writes(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        self.writes.report_to(Box::new(observer));
    }

    /// How long the calls with one answer took, of all keyspaces.
    pub fn durations(&self) -> DurationCounts {
        self.durations.counts()
    }
}
